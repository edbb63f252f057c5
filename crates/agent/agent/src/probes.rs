//! `dohle agent check --connect`: probes all destinations at once, and prints a line for each.
//!
//! No probe stores an event. Search clusters, `avro` and `exec` get an empty batch, and OpenSearch's security plugin a write that cannot
//! succeed. HBase deletes a cell of a row that does not exist. S3 gets an object with a wrong checksum, and must respond with `BadDigest`.
//! A directory gets a hidden file that is deleted again, a group a heartbeat of an unknown member, and an `http` server OPTIONS.

use std::io::Write;
use std::sync::Arc;

use futures_util::future::join_all;

use crate::failure::Failure;
use crate::installation::Access;
use crate::kafka::Claim;
use crate::limits::PROBE_MAX;
use crate::plan::Plan;

/// Probes the sources, the sinks, the named channels, and the topics for their dead letters. Fails if any probe does.
pub(crate) async fn run(mut plan: Plan, channels: &[String], out: &mut dyn Write) -> Result<(), String> {
    Claim::check_all(&plan.claims, Access::Read).await?;
    let mut opened = Vec::new();
    for channel in plan.channels.iter().filter(|channel| channels.contains(&channel.name)) {
        let has_source = plan.sources.iter().any(|source| source.channels.contains(&channel.name));
        let channel = (channel.open)(Arc::default()).await.map_err(|failure| failure.to_string())?;
        opened.push((channel.replay_target().filter(|_| has_source), channel));
    }
    let sources = Vec::from_iter(
        plan.sources
            .iter()
            .filter_map(|source| Some((&source.name, (source.make)(&mut source.settings.clone())?))),
    );
    let mut probes = Vec::from_iter(
        sources
            .iter()
            .filter_map(|(name, source)| Some((format!("source {name}"), source.probe()?))),
    );
    for (target, channel) in &mut opened {
        let title = format!("channel {}", channel.name());
        if let Some(target) = target {
            probes.push((title.clone(), target.sink.probe()));
            probes.extend(target.dead_letters.probe().map(|probe| (format!("dead letters of {title}"), probe)));
        }
        if plan.deliveries.iter().any(|delivery| delivery.channel == channel.name()) {
            probes.extend(channel.probe_reading().map(|probe| (title, probe)));
        }
    }
    for sink in plan.deliveries.iter_mut().flat_map(|delivery| &mut delivery.sinks) {
        probes.push((format!("sink {}", sink.name), sink.sink.probe()));
        probes.extend(
            sink.dead_letters
                .probe()
                .map(|probe| (format!("dead letters of sink {}", sink.name), probe)),
        );
    }
    let outcomes = join_all(probes.iter_mut().map(|(_, probe)| tokio::time::timeout(PROBE_MAX, probe))).await;
    let mut failed = Vec::new();
    for ((title, _), outcome) in probes.iter().zip(outcomes) {
        let line = match outcome.unwrap_or_else(|_| Err(Failure::new(format!("no response within {} s", PROBE_MAX.as_secs())))) {
            Ok(finding) => format!("{title}: {finding}"),
            Err(failure) => {
                failed.push(title.as_str());
                format!("error: {title}: {failure}")
            }
        };
        // A server's text must not control the terminal.
        let _ = writeln!(out, "{}", line.replace(char::is_control, " "));
    }
    for possible in plan.possible_loops.iter().filter(|_| failed.is_empty()) {
        if let Ok(Ok(Some(warning))) = tokio::time::timeout(PROBE_MAX, possible.confirm()).await {
            let _ = writeln!(out, "warning: {warning}");
        }
    }
    failed.dedup();
    if failed.is_empty() {
        Ok(())
    } else {
        Err(format!("the check failed for {}", failed.join(", ")))
    }
}
