//! A drill is a failover that can be undone: the leaders truncate what was written, the groups go back, and copying resumes.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use dohle_metadata::config::tiering;
use dohle_mirror::Findings;
use dohle_mirror::copy::Failure;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::alter_mirror::{self, AlterMirrorRequest, MirrorPartition};
use dohle_protocol::messages::mirror::{self, MirrorRequest, MirrorStatus, PartitionStatus, TopicState, TopicStatus};
use dohle_service::system;
use tokio::time::{Instant, sleep, timeout};

use crate::link::Link;
use crate::operations::{millis, on_all_coordinators};
use crate::partition::Partition;
use crate::{limits, status, switch, sync};

async fn alter(link: &Link, operation: i8, topics: &[String]) -> Result<()> {
    let change = AlterMirrorRequest {
        topic_names: topics.to_vec(),
        ..Default::default()
    };
    link.alter(operation, change).await.map(drop)
}

pub(crate) async fn start(link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
    let deadline = Instant::now() + millis(request.timeout_ms);
    let topics = link.topic_names(request.topics.as_deref(), |topic| !topic.has_moved());
    ensure!(!topics.is_empty(), "None of these topics is being mirrored.");
    let image = link.host.image();
    let is_tiered = |name: &&String| {
        image
            .topic_config(name)
            .get(tiering::ENABLE)
            .is_some_and(|it| it.eq_ignore_ascii_case("true"))
    };
    if let Some(name) = topics.iter().find(is_tiered) {
        ensure!(
            request.accepts_loss,
            "Topic {name} is tiered. If records of the drill or of a transaction that it aborts are uploaded, undoing it copies the whole \
             topic again. Add --allow-tiered, or choose other topics."
        );
    }
    let request = MirrorRequest {
        topics: Some(topics.clone()),
        ..request.clone()
    };
    let findings = switch::last_findings(link, &request).await;
    alter(link, alter_mirror::START_DRILL, &topics).await?;
    switch::finish(link, &request, deadline, findings).await
}

/// Works without the source too, because a real outage may come during a drill.
pub(crate) async fn undo(link: &Link, request: &MirrorRequest) -> Result<MirrorStatus> {
    let deadline = Instant::now() + millis(request.timeout_ms);
    let topics = link.topic_names(request.topics.as_deref(), |topic| topic.is_drill);
    let mut findings = Findings::default();
    if topics.is_empty() {
        findings.warnings.push("No topic was in a drill.".to_owned());
    } else {
        alter(link, alter_mirror::UNDO_DRILL, &topics).await?;
        let (failed, rewound) = wait_for_leaders(link, &topics, deadline).await?;
        findings = reset_groups(link, request, &rewound, deadline).await?;
        findings.merge(replace_copies(link, &topics, &failed).await?);
        alter(link, alter_mirror::END_DRILL, &topics).await?;
    }
    let mut status = status::collect(link, Some(topics)).await;
    Findings::take_from(&mut status);
    findings.add_to(&mut status);
    Ok(status)
}

/// Returns the topics that cannot be rewound, and those that are.
async fn wait_for_leaders(link: &Link, topics: &[String], deadline: Instant) -> Result<(Vec<String>, Vec<String>)> {
    let has_failed = |topic: &TopicStatus| topic.partitions.iter().any(|it| it.stored.failure.is_some());
    let is_rewound = |it: &PartitionStatus| it.high_watermark == it.stored.drill_offset && can_be_undone(&it.stored, it.log_start);
    loop {
        let copies = status::collect(link, Some(topics.to_vec())).await.topics;
        let (failed, others): (Vec<_>, Vec<_>) = copies.into_iter().partition(has_failed);
        let Some(waiting) = others.iter().find(|topic| !topic.partitions.iter().all(is_rewound)) else {
            let names = |topics: Vec<TopicStatus>| Vec::from_iter(topics.into_iter().map(|topic| topic.name));
            return Ok((names(failed), names(others)));
        };
        ensure!(
            Instant::now() < deadline,
            "Topic {} is not truncated yet. Repeat the command once its replicas are up.",
            waiting.name
        );
        sleep(limits::TICK / 4).await;
    }
}

async fn reset_groups(link: &Link, request: &MirrorRequest, topics: &[String], deadline: Instant) -> Result<Findings> {
    loop {
        let findings = on_all_coordinators(link, request, mirror::RESET_GROUPS, topics).await;
        if findings.errors.is_empty() || Instant::now() >= deadline {
            findings
                .check()
                .context("The topics are read-only again, but the command has to be repeated")?;
            return Ok(findings);
        }
        sleep(limits::TICK).await;
    }
}

/// Starts new copies of the `failed` topics, and of those that the drill has deleted. A copy is deleted only if the source has the topic.
async fn replace_copies(link: &Link, topics: &[String], failed: &[String]) -> Result<Findings> {
    let mut findings = Findings::default();
    let deleted = link.topic_names(Some(topics), |topic| topic.state() != TopicState::Paused);
    if failed.is_empty() && deleted.is_empty() {
        return Ok(findings);
    }
    let mut replaced = Vec::new();
    if let Ok(Ok(metadata)) = timeout(limits::OPTIONAL_SOURCE_TIMEOUT, async { link.source().await?.metadata().await }).await {
        replaced = link.topic_names(Some(failed), |copy| {
            metadata.topic(&copy.name).is_some_and(|it| copy.is_copy_of(it.id))
        });
        alter(link, alter_mirror::RECONFIGURE, &replaced).await?;
        findings.errors = sync::topics::copy_again(link, &metadata, &deleted).await?;
    } else {
        findings.errors.extend(
            deleted
                .iter()
                .map(|name| format!("The drill has deleted topic {name}. Copy it again with dohle mirror add.")),
        );
    }
    for name in failed {
        let cause = Failure::CannotUndoDrill;
        match replaced.binary_search(name) {
            Ok(_) => findings.warnings.push(format!("Topic {name} is copied anew: {cause}.")),
            Err(_) => findings
                .errors
                .push(format!("Topic {name} keeps the drill's changes until you delete it here: {cause}.")),
        }
    }
    Ok(findings)
}

/// Whether the partition existed before the drill, and the drill has deleted none of its records.
pub(crate) fn can_be_undone(stored: &MirrorPartition, log_start: i64) -> bool {
    stored.drill_offset >= 0 && log_start <= stored.drill_log_start
}

/// Truncates the records of a drill on the partition's leader. The followers then do the same.
pub(crate) async fn rewind(link: &Link, partition: &Arc<Partition>) -> Result<()> {
    let node = Arc::clone(&link.host.node);
    let partition = Arc::clone(partition);
    system::spawn_blocking(move || {
        let offset = Offset(partition.state.lock().stored.drill_offset);
        let Some(plan) = partition.plan_rewind(offset, &Failure::CannotUndoDrill)? else {
            return Ok(());
        };
        tracing::info!(
            "mirror {}: {partition} is truncated to offset {offset} after a drill",
            partition.topic.mirror
        );
        partition.rewind(&node, plan)
    })
    .await?
}
