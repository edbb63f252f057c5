//! Looks up the initial positions of partitions, while fetches for other partitions continue.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::task::JoinError;

use super::gap::Gap;
use super::group::Coordinator;
use super::offsets::Offsets;
use super::{ConsumeError, Consumer, StartAt};
use crate::admin::Admin;
use crate::admin::offsets::{FoundOffsets, at};
use crate::cluster::{Cluster, Topics};
use crate::cluster_metadata::{Topic, TopicPartition};
use crate::config::{IsolationLevel, OffsetReset};
use crate::error::ClientError;
use crate::heartbeat_member::Tenure;

/// The answer to one lookup. One that was overtaken by a seek or another assignment is not the last of its partition any more.
pub(super) struct Lookup {
    number: u64,
    found: Result<Found, ClientError>,
}

struct Found {
    /// As they were just before the offsets were looked up.
    topics: Vec<Topic>,
    offsets: FoundOffsets,
    committed: Offsets,
    /// Asked for, but nothing is committed.
    uncommitted: Vec<TopicPartition>,
}

impl Consumer {
    /// Starts to look up all positions that are not known, in one go.
    pub(super) fn start_lookups(&mut self) {
        let mut wanted = BTreeMap::new();
        let mut by_group = Vec::new();
        let number = self.next_lookup;
        let unknown =
            |progress: &super::Progress| progress.next_fetch.is_none() && progress.lookup.is_none() && progress.not_before.is_none();
        for (tp, progress) in self.partitions.iter_mut().filter(|(_, progress)| unknown(progress)) {
            let timestamp = match progress.start {
                StartAt::Offset(offset) => {
                    progress.begin(offset, -1);
                    continue;
                }
                StartAt::Committed => {
                    progress.lookup = Some(number);
                    by_group.push(tp.clone());
                    continue;
                }
                StartAt::Earliest => at::EARLIEST,
                StartAt::Latest => at::LATEST,
                StartAt::Timestamp(timestamp_ms) => timestamp_ms,
            };
            progress.lookup = Some(number);
            wanted.insert(tp.clone(), timestamp);
        }
        if wanted.is_empty() && by_group.is_empty() {
            return;
        }
        self.next_lookup += 1;
        let cluster = self.cluster.clone();
        let isolation = self.config.isolation;
        let coordinator = self.group.as_ref().map(|group| (group.coordinator.clone(), group.tenure()));
        let earlier_commits = self
            .group
            .as_ref()
            .filter(|_| !by_group.is_empty())
            .map(|group| group.committer.flush());
        self.lookups.spawn(Box::pin(async move {
            if let Some(mut commits) = earlier_commits {
                commits.done().await;
            }
            let found = look_up(cluster, coordinator, wanted, by_group, isolation).await;
            Lookup { number, found }
        }));
    }

    pub(super) fn take_lookup(&mut self, joined: Result<Lookup, JoinError>) -> Result<(), ConsumeError> {
        let lookup = finished(joined)?;
        self.replan();
        let number = lookup.number;
        let Found {
            topics,
            offsets,
            committed,
            uncommitted,
        } = match lookup.found {
            Ok(found) => found,
            Err(error) => {
                self.retry_lookup(number);
                return if error.is_retriable() { Ok(()) } else { Err(error.into()) };
            }
        };
        topics.iter().for_each(|topic| self.adopt_topic(topic));
        // This voids the lookup for a topic that has been recreated.
        self.follow_topics();
        // One that fails keeps no other from being read.
        let mut outcome = Ok(());
        for (tp, result) in offsets {
            outcome = outcome.and(self.take_found(number, tp, result));
        }
        for (tp, committed) in committed {
            if let Some(progress) = self.partitions.get_mut(&tp).filter(|progress| progress.lookup == Some(number)) {
                progress.begin(committed.offset, committed.leader_epoch);
                progress.committed = Some(committed.offset);
            }
        }
        for tp in uncommitted {
            let start = self.start_without_position(&tp);
            if let Some(progress) = self.partitions.get_mut(&tp).filter(|progress| progress.lookup == Some(number)) {
                progress.lookup = None;
                match start {
                    Ok(StartAt::Latest) => progress.start = progress.instead_of_latest.map_or(StartAt::Latest, StartAt::Offset),
                    Ok(start) => progress.start = start,
                    Err(error) => outcome = outcome.and(Err(error)),
                }
            }
        }
        outcome
    }

    fn take_found(
        &mut self,
        number: u64,
        tp: TopicPartition,
        result: Result<crate::admin::offsets::FoundOffset, ClientError>,
    ) -> Result<(), ConsumeError> {
        let Some(progress) = self.partitions.get_mut(&tp).filter(|progress| progress.lookup == Some(number)) else {
            return Ok(());
        };
        match result {
            // No record is that late.
            Ok(found) if found.offset == -1 && matches!(progress.start, StartAt::Timestamp(_)) => {
                progress.lookup = None;
                progress.start = StartAt::Latest;
                Ok(())
            }
            Ok(found) => {
                progress.begin(found.offset, -1);
                if let Some(from) = progress.out_of_range.take().filter(|from| *from != found.offset) {
                    let (partition, to) = (tp, found.offset);
                    self.report(&Gap::OutOfRange { partition, from, to });
                }
                Ok(())
            }
            Err(reason) => {
                progress.lookup = None;
                if reason.is_retriable() {
                    progress.back_off(&self.config.client.backoff());
                    return Ok(());
                }
                Err(ConsumeError::Partition { partition: tp, reason })
            }
        }
    }

    /// `auto.offset.reset`.
    pub(super) fn start_without_position(&self, partition: &TopicPartition) -> Result<StartAt, ConsumeError> {
        match self.config.offset_reset {
            OffsetReset::Earliest => Ok(StartAt::Earliest),
            OffsetReset::Latest if self.is_new(partition) => Ok(StartAt::Earliest),
            OffsetReset::Latest => Ok(StartAt::Latest),
            OffsetReset::Fail => Err(ConsumeError::NoOffset {
                partition: partition.clone(),
            }),
        }
    }

    /// The lookup has tried for as long as it may; the next one begins after a while.
    fn retry_lookup(&mut self, number: u64) {
        let backoff = self.config.client.backoff();
        for progress in self.partitions.values_mut().filter(|progress| progress.lookup == Some(number)) {
            progress.lookup = None;
            progress.back_off(&backoff);
        }
    }
}

/// The result of a task of the consumer. Its panic is passed on.
pub(super) fn finished<T>(joined: Result<T, JoinError>) -> Result<T, ClientError> {
    joined.map_err(|error| match error.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        Err(_) => ClientError::Incomplete("the runtime is shutting down".to_owned()),
    })
}

async fn look_up(
    cluster: Arc<Cluster>,
    coordinator: Option<(Arc<Coordinator>, Option<Tenure>)>,
    wanted: BTreeMap<TopicPartition, i64>,
    by_group: Vec<TopicPartition>,
    isolation: IsolationLevel,
) -> Result<Found, ClientError> {
    let topics = current_topics(&cluster, wanted.keys().chain(&by_group).map(|tp| tp.topic.clone()).collect()).await?;
    let committed = match coordinator {
        Some((coordinator, tenure)) => coordinator.committed(&by_group, tenure).await?,
        None => Offsets::new(),
    };
    let offsets = if wanted.is_empty() {
        FoundOffsets::new()
    } else {
        Admin::new(cluster).list_offsets(&wanted, isolation).await?
    };
    Ok(Found {
        topics,
        offsets,
        uncommitted: by_group.into_iter().filter(|tp| !committed.contains_key(tp)).collect(),
        committed,
    })
}

/// Offsets are looked up by name, so the ids that they belong to are requested first.
async fn current_topics(cluster: &Cluster, names: BTreeSet<Arc<str>>) -> Result<Vec<Topic>, ClientError> {
    let cached = cluster.metadata();
    if names.iter().all(|name| cached.topic(name).is_some_and(|topic| topic.id.is_nil())) {
        // This cluster has no topic ids.
        return Ok(Vec::new());
    }
    let names: Vec<Arc<str>> = names.into_iter().collect();
    let topics = Topics::Named {
        names: &names,
        create_missing: false,
    };
    let metadata = cluster.refresh(topics).await?;
    Ok(names.iter().filter_map(|name| metadata.topic(name).cloned()).collect())
}
