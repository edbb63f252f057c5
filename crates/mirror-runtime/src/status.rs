//! Assembles the status of a mirror from the metadata and the parts that the brokers report.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result};
use dohle_client_core::error::ClientError;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::record::MirrorTopicRecord;
use dohle_node::{expected_node, inter_broker_address};
use dohle_protocol::id::{BrokerId, TopicId};
use dohle_protocol::messages::mirror::{self, MirrorRequest, MirrorStatus, PartitionStatus, TopicStatus};
use futures_util::future::join_all;

use crate::limits;
use crate::link::{Job, Link};
use crate::service::Host;

fn topic_status(topic: &MirrorTopicRecord, partitions: Vec<PartitionStatus>) -> TopicStatus {
    TopicStatus {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        source_id: topic.source_id,
        state: topic.state,
        partitions,
        ..Default::default()
    }
}

/// This broker's part: the partitions that it leads, and the outcomes of its jobs.
pub(crate) fn local(link: &Link, topics: Option<&[String]>) -> MirrorStatus {
    let (mut outcomes, mut status) = (link.outcomes.lock().clone(), MirrorStatus::default());
    let source_error = outcomes.get(&Job::Metadata).cloned().and_then(Result::err);
    if link
        .host
        .node
        .quorum
        .image()
        .mirrors()
        .get(&link.config.name)
        .is_none_or(|it| it.link.is_stopped)
    {
        // The source may be gone for good.
        outcomes.retain(|job, _| matches!(job, Job::Reports | Job::LeftOut));
    }
    for (job, outcome) in outcomes {
        match outcome {
            Ok(warnings) => status.warnings.extend(warnings),
            // These jobs wait for the source now.
            Err(error) if source_error.is_some() && !matches!(job, Job::Metadata | Job::Reports) => status.warnings.push(error),
            Err(error) => status.errors.push(error),
        }
    }
    let (names, partitions) = (topics.map(BTreeSet::from_iter), link.partitions());
    let wanted = Vec::from_iter(
        partitions
            .values()
            .filter(|it| names.as_ref().is_none_or(|names| names.contains(&it.topic.name))),
    );
    for led in wanted.chunk_by(|one, other| one.key.0 == other.key.0) {
        status.topics.push(topic_status(
            &led[0].topic,
            led.iter().map(|it| it.status(source_error.as_ref())).collect(),
        ));
    }
    status
}

/// The status of these topics, or of all. What a broker does not report is unknown.
pub(crate) async fn describe(link: &Link, topics: Option<Vec<String>>) -> MirrorStatus {
    let request = MirrorRequest {
        name: link.config.name.clone(),
        topics,
        ..Default::default()
    };
    let mut parts = ask_peers(&link.host, &request, limits::PEER_TIMEOUT).await;
    parts.push(Ok(local(link, request.topics.as_deref())));
    merge(link, request.topics.as_deref(), parts)
}

/// Sends a request to all other unfenced brokers, for their parts.
pub(crate) async fn ask_peers(host: &Host, request: &MirrorRequest, timeout: Duration) -> Vec<Result<MirrorStatus>> {
    let version = host.node.quorum.version();
    let request = MirrorRequest {
        is_local: true,
        metadata_offset: version.offset.0,
        ..request.clone()
    };
    let peers = Vec::from_iter(
        version
            .image
            .brokers()
            .iter()
            .filter(|it| !it.fenced && it.id != host.node.services.me)
            .map(|it| it.id),
    );
    let asked = Vec::from_iter(peers.iter().map(|id| ask_peer(host, &version.image, *id, &request, timeout)));
    join_all(asked)
        .await
        .into_iter()
        .zip(peers)
        .map(|(part, id)| part.with_context(|| format!("broker {id}")))
        .collect()
}

async fn ask_peer(host: &Host, image: &ClusterImage, id: BrokerId, request: &MirrorRequest, timeout: Duration) -> Result<MirrorStatus> {
    let address = inter_broker_address(image, &host.node.config, id).context("it has no inter-broker listener")?;
    let mut response = if request.operation == mirror::DESCRIBE {
        host.peers.call(&address, expected_node(image, id), request, 0, timeout).await?
    } else {
        // Responses come in order, and this one may take long.
        let connection = Box::pin(host.peers.open(&address, expected_node(image, id))).await?;
        connection.start(request, 0, timeout).await?.wait().await?
    };
    ClientError::check(response.error_code, response.error_message)?;
    Ok(response.mirrors.pop().unwrap_or_default())
}

pub(crate) fn merge(link: &Link, topics: Option<&[String]>, parts: Vec<Result<MirrorStatus>>) -> MirrorStatus {
    let (image, names) = (link.host.node.quorum.image(), topics.map(BTreeSet::from_iter));
    let config = image.mirrors().get(&link.config.name).map_or(&link.config, |mirror| &mirror.link);
    let (mut errors, mut warnings, mut reported) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
    for part in parts {
        let part = part.unwrap_or_else(|error| MirrorStatus {
            errors: vec![format!("{error:#}")],
            ..Default::default()
        });
        errors.extend(part.errors);
        warnings.extend(part.warnings);
        for topic in part.topics {
            reported.extend(topic.partitions.into_iter().map(|it| ((topic.topic_id, it.stored.index), it)));
        }
    }
    let wanted = image
        .mirrors()
        .topics_of(&config.name)
        .filter(|it| names.as_ref().is_none_or(|names| names.contains(&it.name)));
    let topics = wanted.filter_map(|topic| {
        let local = image.topic_by_id(TopicId(topic.topic_id))?;
        let partitions = local.partitions.keys().map(|index| {
            let stored = image.mirrors().partition(local.id, index.0);
            let unknown = || PartitionStatus {
                source_end: stored.source_end,
                error: Some("no local leader reports on the partition".to_owned()),
                ..Default::default()
            };
            let status = reported.remove(&(topic.topic_id, index.0)).unwrap_or_else(unknown);
            PartitionStatus { stored, ..status }
        });
        Some(topic_status(topic, partitions.collect()))
    });
    MirrorStatus {
        name: config.name.clone(),
        source_cluster_id: config.source_cluster_id.clone(),
        settings: config.settings.clone(),
        is_paused: config.is_paused,
        is_stopped: config.is_stopped,
        errors: errors.into_iter().take(limits::MESSAGES_MAX).collect(),
        warnings: warnings.into_iter().take(limits::MESSAGES_MAX).collect(),
        topics: topics.collect(),
        ..Default::default()
    }
}
