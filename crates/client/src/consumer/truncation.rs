//! Detects that a new leader has lost records that were fetched from an earlier one (KIP-320).
//!
//! Its log may have grown beyond the position again, and a fetch would then silently skip the new records. So before the first fetch from
//! a new leader, the consumer asks it where the epoch of the last fetched batch ends.

use std::collections::BTreeMap;

use dohle_protocol::ErrorCode;
use tokio::task::JoinError;

use super::gap::Gap;
use super::positions::finished;
use super::{ConsumeError, Consumer};
use crate::admin::Admin;
use crate::admin::epochs::{EpochEnds, EpochQuery};
use crate::cluster_metadata::TopicPartition;
use crate::config::OffsetReset;
use crate::error::ClientError;

/// What is known of the leader epochs at a partition's next fetch. An epoch is -1 if it is unknown.
#[derive(Debug, Clone, Copy)]
pub(super) struct FetchEpochs {
    /// The epoch of the batch before the next fetch.
    pub(super) last_batch: i32,
    /// The epoch of a leader that is known to have that batch.
    confirmed_by: i32,
    in_flight: Option<EpochQuery>,
}

/// The response of one leader.
pub(super) struct Validation {
    queries: BTreeMap<TopicPartition, EpochQuery>,
    ends: Result<EpochEnds, ClientError>,
}

impl FetchEpochs {
    pub(super) fn new(last_batch: i32, confirmed_by: i32) -> FetchEpochs {
        FetchEpochs {
            last_batch,
            confirmed_by,
            in_flight: None,
        }
    }

    /// Whether the leader of this epoch may be sent a fetch.
    pub(super) fn is_valid_for(&self, leader_epoch: i32) -> bool {
        self.last_batch < 0 || leader_epoch <= self.last_batch.max(self.confirmed_by)
    }

    /// What to ask the leader of this epoch, unless it has been asked already.
    pub(super) fn start_query(&mut self, leader_epoch: i32) -> Option<EpochQuery> {
        let query = EpochQuery {
            current_leader_epoch: leader_epoch,
            leader_epoch: self.last_batch,
        };
        (self.in_flight.replace(query) != Some(query)).then_some(query)
    }
}

impl Consumer {
    pub(super) fn start_validation(&mut self, node: i32, queries: BTreeMap<TopicPartition, EpochQuery>) {
        let admin = Admin::new(self.cluster.clone());
        self.validations.spawn(Box::pin(async move {
            let ends = admin.epoch_ends(node, &queries).await;
            Validation { queries, ends }
        }));
    }

    pub(super) fn take_validation(&mut self, joined: Result<Validation, JoinError>) -> Result<(), ConsumeError> {
        let Validation { queries, mut ends } = finished(joined)?;
        self.replan();
        // This voids the response for a topic that has been recreated.
        self.follow_topics();
        // One partition's error keeps no other from being read.
        let mut outcome = Ok(());
        for (tp, query) in queries {
            let end = match &mut ends {
                Ok(ends) => ends.remove(&tp).expect("each query has a result"),
                Err(error) => Err(error.clone()),
            };
            outcome = outcome.and(self.take_epoch_end(tp, query, end));
        }
        outcome
    }

    fn take_epoch_end(
        &mut self,
        partition: TopicPartition,
        query: EpochQuery,
        end: Result<Option<i64>, ClientError>,
    ) -> Result<(), ConsumeError> {
        let Some(progress) = self.partitions.get_mut(&partition) else {
            return Ok(());
        };
        let (Some(_), Some(from)) = (progress.epochs.in_flight.take_if(|latest| *latest == query), progress.next_fetch) else {
            // The position or the leader has changed since.
            return Ok(());
        };
        let backoff = self.config.client.backoff();
        match end.map(|end| end.filter(|end| *end < from)) {
            Ok(None) => progress.epochs.confirmed_by = query.current_leader_epoch,
            Ok(Some(_)) if self.config.offset_reset == OffsetReset::Fail => {
                progress.back_off(&backoff);
                return Err(ConsumeError::OutOfRange { partition, offset: from });
            }
            Ok(Some(to)) => {
                progress.begin(to, query.leader_epoch);
                progress.epochs.confirmed_by = query.current_leader_epoch;
                // If the position gets back to the committed offset, it is committed again with the new epoch.
                progress.committed = None;
                self.report(&Gap::OutOfRange { partition, from, to });
            }
            Err(reason) => {
                progress.back_off(&backoff);
                if !reason.is_retriable() && reason.code() != Some(ErrorCode::UnknownServerError) {
                    return Err(ConsumeError::Partition { partition, reason });
                }
                self.refresh();
            }
        }
        Ok(())
    }
}
