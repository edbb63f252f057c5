//! The output and the exit status of `dohle mirror`.

use std::io::Write;
use std::process::ExitCode;

use anyhow::Result;
use dohle_mirror::summary::{self, Condition, Summary};
use dohle_protocol::messages::mirror::{MirrorStatus, PartitionStatus, TopicStatus};
use serde_json::Value;

use super::args::Action;
use crate::listing::{Format, Listing, known, row};
use crate::output::{plain, stdout};
use crate::time_text::span_text;

type Partitions<'a> = [(&'a TopicStatus, &'a PartitionStatus)];

pub(super) fn print(action: &Action, mirrors: &[MirrorStatus]) -> Result<ExitCode> {
    let (format, partitions) = (
        action.common().0.format,
        Vec::from_iter(mirrors.iter().flat_map(summary::partitions)),
    );
    match action {
        Action::List(_) => list(mirrors, format)?,
        _ if format == Format::Json => line(&Value::from_iter(mirrors.iter().map(|it| summary::to_json(it, true))).to_string())?,
        Action::Delete { name, .. } => line(&format!("Deleted mirror {name}."))?,
        Action::Describe { .. } if mirrors.is_empty() => progress(&[])?,
        _ => mirrors.iter().try_for_each(|mirror| text(action, mirror))?,
    }
    let has_failed = match action {
        Action::Verify(_) => partitions.iter().any(|(_, it)| it.verified_records < 0),
        Action::Promote { .. } => partitions
            .iter()
            .any(|(topic, it)| Condition::of(topic, it) == Condition::Promoted && has_loss(it)),
        _ => false,
    };
    Ok(if has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn line(text: &str) -> Result<()> {
    let mut out = stdout();
    writeln!(out, "{text}")?;
    Ok(out.flush()?)
}

fn has_loss(it: &PartitionStatus) -> bool {
    it.source_end > it.stored.end_offset || !it.stored.aborted_producers.is_empty()
}

/// One line on a mirror.
pub(crate) fn headline(mirror: &MirrorStatus) -> String {
    let (sum, source) = (Summary::of_mirror(mirror), plain(&mirror.settings.source));
    let mut text = format!(
        "Mirror {} of {source}: {}; topics: {}",
        mirror.name,
        sum.condition.name(),
        mirror.topics.len()
    );
    if sum.follows {
        let lag = sum
            .lag
            .zip(sum.percent())
            .map_or("unknown".to_owned(), |(lag, percent)| format!("{lag} records ({percent}% copied)"));
        let time = sum.lag_ms.filter(|ms| *ms >= 1000).map(|ms| format!(", {} behind", span_text(ms)));
        text = format!("{text}; lag: {lag}{}", time.unwrap_or_default());
    }
    text
}

fn text(action: &Action, mirror: &MirrorStatus) -> Result<()> {
    let (name, partitions) = (&mirror.name, Vec::from_iter(summary::partitions(mirror)));
    let scope = format!("topics: {}, partitions: {}", mirror.topics.len(), partitions.len());
    let mut problems = mirror.errors.clone();
    match action {
        Action::Create(_) => line(&format!(
            "Mirror {name} is copying ({scope}). dohle mirror describe shows its progress."
        ))?,
        Action::Pause(_) => line(&format!("Paused mirror {name} ({scope})."))?,
        Action::Resume(_) => line(&format!("Resumed mirror {name} ({scope})."))?,
        Action::Verify(_) => verified(&partitions)?,
        Action::Promote { .. } | Action::Failover { .. } => switched(&partitions, &scope)?,
        _ => {
            line(&headline(mirror))?;
            progress(&partitions)?;
            problems = summary::problems(mirror);
        }
    }
    let notes = partitions.iter().flat_map(|(topic, it)| notes(topic, it));
    let messages = problems
        .iter()
        .map(|it| format!("Error: {it}"))
        .chain(mirror.warnings.iter().map(|it| format!("Warning: {it}")));
    messages.chain(notes).try_for_each(|message| line(&plain(&message)))
}

fn notes(topic: &TopicStatus, PartitionStatus { stored, .. }: &PartitionStatus) -> Vec<String> {
    let (name, start) = (format!("{}-{}", topic.name, stored.index), stored.restart_offset);
    let mut notes = Vec::from_iter(stored.set_aside.iter().map(|place| format!("Set aside from {name}: {place}")));
    if stored.has_skipped {
        notes.push(format!(
            "Warning: {name} restarted at offset {start}, because the source had deleted the records before."
        ));
    }
    if stored.needs_comparison {
        notes.push(format!(
            "Warning: {name} has not been checked for missed tombstones, and may hold deleted keys."
        ));
    }
    notes
}

fn list(mirrors: &[MirrorStatus], format: Format) -> Result<()> {
    let rows = mirrors.iter().map(|it| {
        let sum = Summary::of_mirror(it);
        row![
            it.name,
            it.settings.source,
            sum.condition.name(),
            it.topics.len(),
            sum.partitions,
            sum.lag,
            sum.lag_ms,
            summary::problems(it).len()
        ]
    });
    Listing::new(
        ["name", "source", "state", "topics", "partitions", "lag", "lag_ms", "problems"],
        rows,
    )
    .print(format)
}

fn progress(partitions: &Partitions<'_>) -> Result<()> {
    let rows = partitions.iter().map(|(topic, it)| {
        let (state, seconds) = (
            Condition::of(topic, it).name(),
            known(it.lag_ms).map(|ms| ms.unsigned_abs().div_ceil(1000)),
        );
        row![
            topic.name,
            it.stored.index,
            state,
            known(it.log_start),
            known(it.high_watermark),
            known(it.source_end),
            known(it.lag),
            seconds
        ]
    });
    Listing::new(
        ["topic", "partition", "state", "start", "end", "source_end", "lag", "lag_seconds"],
        rows,
    )
    .print(Format::Table)
}

fn verified(partitions: &Partitions<'_>) -> Result<()> {
    let rows = partitions.iter().map(|(topic, it)| {
        let (records, error) = (known(it.verified_records), it.error.as_deref().unwrap_or("see below"));
        let result = match (&it.difference, records) {
            (Some(difference), _) => format!("DIFFERENT: {difference}"),
            (None, Some(_)) => "equal".to_owned(),
            (None, None) => format!("NOT COMPARED: {error}"),
        };
        row![
            topic.name,
            it.stored.index,
            records,
            records.map(|_| format!("{:08x}", it.checksum)),
            known(it.lag),
            result
        ]
    });
    Listing::new(["topic", "partition", "records", "checksum", "lag", "result"], rows).print(Format::Table)?;
    let equal = partitions.iter().filter(|(_, it)| it.verified_records >= 0).count();
    line(&format!(
        "{equal} of {} partitions are equal, as far as they are copied.",
        partitions.len()
    ))
}

fn switched(partitions: &Partitions<'_>, scope: &str) -> Result<()> {
    if partitions
        .iter()
        .all(|(topic, it)| Condition::of(topic, it) == Condition::Promoted && !has_loss(it))
    {
        return line(&format!("Promoted with all records ({scope}). Start the clients on this cluster."));
    }
    let rows = partitions.iter().map(|(topic, it)| {
        let (stored, lost) = (&it.stored, known(it.source_end).map(|end| (end - it.stored.end_offset).max(0)));
        row![
            topic.name,
            stored.index,
            stored.end_offset,
            known(it.source_end),
            lost,
            known(stored.synced_ms),
            stored.aborted_producers,
            stored.failure
        ]
    });
    Listing::new(
        [
            "topic",
            "partition",
            "copied_to",
            "source_end",
            "lost",
            "in_sync_at_ms",
            "aborted_producers",
            "failure",
        ],
        rows,
    )
    .print(Format::Table)?;
    let lost = Summary::of(partitions.iter().copied()).left_behind;
    line(&format!(
        "The topics accept writes ({scope}). At least {lost} offsets of the source are not here, and anything written there after IN_SYNC may \
         be lost.\nA transaction that the source committed may be here in part, above all one of ABORTED_PRODUCERS. Restart all clients."
    ))
}
