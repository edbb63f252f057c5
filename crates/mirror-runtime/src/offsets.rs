//! Copies the committed offsets of the groups that this broker coordinates. No offset is stored beyond what has been copied.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context, Result, anyhow, bail};
use dohle_client_core::cluster_metadata::ClusterMetadata;
use dohle_client_core::error::ClientError;
use dohle_coordinator::{Caller, GroupRequest, GroupResponse};
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::list_groups::{ListGroupsRequest, ListedGroup};
use dohle_protocol::messages::mirror::{TopicState, TopicStatus};
use dohle_protocol::messages::offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use dohle_protocol::messages::offset_fetch::{OffsetFetchRequest, OffsetFetchResponseTopic};
use futures_util::future::join_all;
use futures_util::{FutureExt, StreamExt, stream};

use crate::limits::{GROUPS_IN_FLIGHT, OFFSETS_PER_COMMIT};
use crate::link::{Job, Link};
use crate::source::SourceConnection;
use crate::status;
use crate::topics::fail_with_first;

/// The version of OffsetFetch that every source has, for one group and with `require_stable`.
pub(crate) const OFFSET_FETCH_VERSION: i16 = 7;

/// One pass over all groups.
struct Copier<'a> {
    link: &'a Link,
    /// The topics of a promote, for which every offset has to be copied.
    promoted: Option<BTreeSet<&'a String>>,
}

struct Group {
    listed: ListedGroup,
    topics: Vec<OffsetFetchResponseTopic>,
}

pub(crate) async fn run(link: Arc<Link>) {
    let mut last = None;
    loop {
        let snapshot = link.next_round(&mut last).await;
        let image = link.host.node.quorum.image();
        let is_mirroring = image
            .mirrors()
            .topics_of(&link.config.name)
            .any(|topic| topic.state() == TopicState::Mirroring);
        link.note(
            Job::Offsets,
            if is_mirroring {
                copy(&link, &snapshot.metadata, None).await
            } else {
                Ok(Vec::new())
            },
        );
    }
}

/// Returns the warnings. One group's error does not hold up the others.
pub(crate) async fn copy(link: &Link, metadata: &ClusterMetadata, promoted: Option<&[String]>) -> Result<Vec<String>> {
    let _guard = link.offsets_lock.lock().await;
    if promoted.is_some() {
        link.source().await?.reconnect();
    }
    let copier = Copier {
        link,
        promoted: promoted.map(BTreeSet::from_iter),
    };
    let (mut groups, mut warnings, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    let reads = Vec::from_iter(metadata.brokers.keys().map(|broker| copier.read_broker(*broker)));
    for read in join_all(reads)
        .await
        .into_iter()
        .flat_map(|read| read.unwrap_or_else(|error| vec![Err(error)]))
    {
        match read {
            Ok(group) => groups.push(group),
            Err(error) => errors.push(format!("Cannot read group offsets at the source: {error:#}")),
        }
    }
    let distinct = BTreeSet::from_iter(groups.iter().map(|group| &group.listed.group_id)).len();
    if distinct < groups.len() {
        link.source().await?.reconnect();
        errors.push(
            "Two brokers of the source list the same group: a coordinator is moving, or their addresses lead to one broker".to_owned(),
        );
    }
    // After the offsets, so that a partition which has diverged by now does not get those of another history.
    let names = BTreeSet::from_iter(groups.iter().flat_map(|group| &group.topics).map(|topic| topic.name.clone()));
    let topics = if names.is_empty() {
        Vec::new()
    } else {
        status::describe(link, Some(Vec::from_iter(names))).await.topics
    };
    let topics = BTreeMap::from_iter(topics.into_iter().map(|topic| (topic.name.clone(), topic)));
    let writes = Vec::from_iter(groups.iter().map(|group| copier.write_group(group, &topics).boxed()));
    let written: Vec<_> = stream::iter(writes).buffered(GROUPS_IN_FLIGHT).collect().await;
    for (group, written) in groups.iter().zip(written) {
        let id = group.listed.group_id.escape_debug();
        match written {
            Ok(warning) => warnings.extend(warning.map(|warning| format!("Group {id} {warning}."))),
            Err(error) => errors.push(format!("Cannot store the offsets of group {id}: {error:#}")),
        }
    }
    fail_with_first(&errors).map(|()| warnings)
}

impl Copier<'_> {
    /// A broker lists the groups that it coordinates.
    async fn read_broker(&self, broker: i32) -> Result<Vec<Result<Group>>> {
        let (host, selection) = (&self.link.host, self.link.selection().await?);
        let connection = self.link.source().await?.broker(broker).await?;
        let listed = connection.call(&ListGroupsRequest::default(), i16::MAX).await?;
        ClientError::check(listed.error_code, None)?;
        let (image, mut reads) = (host.node.quorum.image(), Vec::new());
        for group in listed.groups.into_iter().filter(|group| selection.has_group(&group.group_id)) {
            match host.groups.shards.coordinator_of(&image, &group.group_id) {
                Ok(coordinator) if coordinator == host.node.services.me => reads.push(self.read_group(&connection, group).boxed()),
                Err(error) if self.promoted.is_some() => bail!("group {} has no coordinator here: {error}", group.group_id.escape_debug()),
                _ => {}
            }
        }
        Ok(stream::iter(reads).buffered(GROUPS_IN_FLIGHT).collect().await)
    }

    async fn read_group(&self, connection: &SourceConnection, listed: ListedGroup) -> Result<Group> {
        if listed.protocol_type == "share" {
            return Ok(Group {
                listed,
                topics: Vec::new(),
            });
        }
        let request = OffsetFetchRequest {
            group_id: listed.group_id.clone(),
            topics: None,
            require_stable: self.promoted.is_some(),
            ..Default::default()
        };
        let mut response = connection.call(&request, OFFSET_FETCH_VERSION).await?;
        let image = self.link.host.node.quorum.image();
        response.topics.retain(|topic| {
            image.mirrors().owner(&topic.name) == Some(&self.link.config.name)
                && self.promoted.as_ref().is_none_or(|names| names.contains(&topic.name))
        });
        let codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code);
        for code in codes.chain([response.error_code]) {
            ClientError::check(code, None).with_context(|| format!("group {}", listed.group_id.escape_debug()))?;
        }
        Ok(Group {
            listed,
            topics: response.topics,
        })
    }

    /// Returns the end of a warning that begins with the group's name.
    async fn write_group(&self, group: &Group, local: &BTreeMap<String, TopicStatus>) -> Result<Option<&'static str>> {
        let is_active = !group.topics.is_empty() && !matches!(group.listed.group_state.as_str(), "Empty" | "Dead");
        let mut warning = match group.listed.protocol_type.as_str() {
            "share" => Some("is a share group, whose state is not copied"),
            _ if is_active && self.promoted.is_some() => {
                Some("still has members at the source; what they commit from now on is not copied")
            }
            _ => None,
        };
        for topic in &group.topics {
            let local = local
                .get(&topic.name)
                .filter(|it| TopicState::from_code(it.state) == TopicState::Mirroring);
            let mut offsets = Vec::new();
            for it in topic.partitions.iter().filter(|it| it.committed_offset >= 0) {
                match local
                    .and_then(|local| local.partitions.get(it.partition_index as usize))
                    .filter(|status| status.lag >= 0)
                {
                    Some(status) => {
                        if it.committed_offset < status.stored.start_offset {
                            warning = Some("is behind --start-time, and would miss the records before it");
                        }
                        offsets.push(OffsetCommitRequestPartition {
                            partition_index: it.partition_index,
                            committed_offset: it.committed_offset.max(status.stored.start_offset).min(status.high_watermark),
                            committed_metadata: it.metadata.clone(),
                            ..Default::default()
                        });
                    }
                    None if self.promoted.is_some() => bail!("{}-{} is not being copied", topic.name, it.partition_index),
                    None => {}
                }
            }
            for partitions in offsets.chunks(OFFSETS_PER_COMMIT) {
                match self.commit(&group.listed.group_id, &topic.name, partitions.to_vec()).await {
                    ErrorCode::None => {}
                    ErrorCode::UnknownMemberId => warning = Some("has consumed here, and keeps its own offsets"),
                    ErrorCode::CoordinatorLoadInProgress | ErrorCode::NotCoordinator if self.promoted.is_none() => {}
                    error => return Err(anyhow!("{error}")),
                }
            }
        }
        Ok(warning)
    }

    /// Returns the first error.
    async fn commit(&self, group: &str, topic: &str, partitions: Vec<OffsetCommitRequestPartition>) -> ErrorCode {
        let topics = vec![OffsetCommitRequestTopic {
            name: topic.to_owned(),
            partitions,
            ..Default::default()
        }];
        let request = GroupRequest::CopyOffsets {
            request: OffsetCommitRequest {
                group_id: group.to_owned(),
                topics,
                ..Default::default()
            },
            since_ms: self.link.config.created_ms,
        };
        let caller = Caller {
            client_id: String::new(),
            client_host: String::new(),
            api_version: 0,
        };
        match self.link.host.groups.ask(&caller, group, request).await {
            Ok(GroupResponse::CommitOffsets(response)) => {
                let mut codes = response.topics.iter().flat_map(|topic| &topic.partitions).map(|it| it.error_code);
                ErrorCode::from_code(codes.find(|code| *code != 0).unwrap_or(0))
            }
            Ok(other) => unreachable!("the response to CopyOffsets is not {other:?}"),
            Err(error) => error,
        }
    }
}
