//! Looks up the outcome of open transactions for partition leaders: in the shards' state, and for completed ones in their logs.

use std::sync::Arc;

use dohle_coordinator::txn::{OpenTransaction, OutcomeSearch, TopicPartition, TxnProgress, TxnRequest, TxnResponse, TxnShard};
use dohle_coordinator::{Origin, Producer};
use dohle_metadata::topic_name::TRANSACTION_STATE;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{Offset, ProducerEpoch, ProducerId};
use dohle_protocol::messages::look_up_transactions::{
    COMMITTED, IN_PROGRESS, LookUpTransactionsRequest, LookUpTransactionsResponse, NOT_COMMITTED,
};
use dohle_protocol::transaction_records::TransactionRecord;
use dohle_service::system;

use crate::limits;
use crate::loader::{Loader, Replay};
use crate::shard_runtime::Shard;
use crate::transaction_coordinator::TransactionCoordinator;

impl TransactionCoordinator {
    pub async fn look_up(&self, request: LookUpTransactionsRequest) -> LookUpTransactionsResponse {
        let open = request.transactions.into_iter().map(|open| OpenTransaction {
            producer: Producer {
                id: ProducerId(open.producer_id),
                epoch: ProducerEpoch(open.producer_epoch),
            },
            partition: TopicPartition {
                topic: open.topic,
                partition: open.partition,
            },
            last_timestamp: open.last_timestamp,
        });
        let response = self.outcomes(open.collect(), request.searches_log).await;
        response.unwrap_or_else(|error| LookUpTransactionsResponse {
            error_code: error.code(),
            ..LookUpTransactionsResponse::default()
        })
    }

    async fn outcomes(&self, open: Vec<OpenTransaction>, searches: bool) -> Result<LookUpTransactionsResponse, ErrorCode> {
        if searches {
            // The leader ends transactions on this response. With stale metadata, this broker would respond for shards that have moved.
            let caught_up = tokio::time::timeout(limits::LOOKUP_CATCH_UP_TIMEOUT, self.controller.catch_up()).await;
            caught_up.map_err(|_| ErrorCode::CoordinatorNotAvailable)?;
        }
        let (mut outcomes, mut shards) = (vec![NOT_COMMITTED; open.len()], Vec::new());
        for shard in self.shards.all_led()? {
            let image = self.shards.node.quorum.image();
            let partition = image.partition(TRANSACTION_STATE, shard.replica.partition);
            // The shard follows the metadata with a delay, and another broker may have led in between.
            if partition.is_none_or(|partition| partition.leader_epoch != shard.leader_epoch) {
                return Err(ErrorCode::CoordinatorLoadInProgress);
            }
            let request = TxnRequest::LookUp {
                open: open.clone(),
                searches,
            };
            let (pending, end) = shard.ask_with_log_end(request)?;
            let TxnResponse::LookUp(known) = pending.response().await? else {
                unreachable!("LookUp has its own response")
            };
            shards.push(shard.replica.partition.0);
            let mut finished = Vec::new();
            for (index, knowledge) in known.into_iter().enumerate() {
                match knowledge {
                    TxnProgress::Unknown => {}
                    TxnProgress::InProgress => outcomes[index] = IN_PROGRESS,
                    TxnProgress::Finished => finished.push(index),
                }
            }
            if finished.is_empty() {
                continue;
            }
            let searches = finished.iter().map(|index| OutcomeSearch::new(open[*index].clone())).collect();
            for (index, search) in finished.into_iter().zip(search_log(shard, Searches { searches, end }).await?) {
                if search.is_committed() {
                    outcomes[index] = COMMITTED;
                }
            }
        }
        Ok(LookUpTransactionsResponse {
            shards,
            outcomes,
            ..LookUpTransactionsResponse::default()
        })
    }
}

async fn search_log(shard: Arc<Shard<TxnShard>>, searches: Searches) -> Result<Vec<OutcomeSearch>, ErrorCode> {
    let search = move || {
        let loader = Loader {
            replica: &shard.replica,
            leader_epoch: shard.leader_epoch,
            chunk_bytes: shard.services.environment.load_chunk_bytes(),
            environment: &*shard.services.environment,
            stop: &shard.services.stop,
            machine: searches,
        };
        let searched = loader
            .load()
            .inspect_err(|error| tracing::debug!("cannot search the transaction log: {error}"));
        searched.ok().map(|(Searches { searches, .. }, _)| searches)
    };
    let searched = system::spawn_blocking(search).await;
    searched.ok().flatten().ok_or(ErrorCode::CoordinatorNotAvailable)
}

struct Searches {
    searches: Vec<OutcomeSearch>,
    /// The log's end when the shard was asked. Later records may be of the next v1 transaction, which has the same epoch and partition.
    end: Offset,
}

impl Replay<TxnShard> for Searches {
    fn record(&mut self, origin: Origin, record: &TransactionRecord) {
        if let Some(value) = record.value.as_ref().filter(|_| origin.offset < self.end) {
            self.searches.iter_mut().for_each(|search| search.on_record(value));
        }
    }

    fn marker(&mut self, _: Producer, _: bool) {}
}

#[cfg(test)]
mod tests {
    use dohle_protocol::transaction_records::{PartitionsSchema, TransactionLogValue, TransactionStatus};

    use super::*;

    /// Searches the log of a v1 producer that has committed a transaction, and begun another one in the same partition.
    fn is_committed(end: Offset) -> bool {
        use TransactionStatus::{CompleteCommit, Ongoing, PrepareCommit};
        let open = OpenTransaction {
            producer: Producer {
                id: ProducerId(7),
                epoch: ProducerEpoch(0),
            },
            partition: TopicPartition {
                topic: "t".to_owned(),
                partition: 0,
            },
            last_timestamp: 0,
        };
        let searches = vec![OutcomeSearch::new(open)];
        let mut searches = Searches { searches, end };
        for (status, offset) in [Ongoing, PrepareCommit, CompleteCommit, Ongoing].into_iter().zip(0..) {
            let partitions = (status != CompleteCommit).then(|| PartitionsSchema {
                topic: "t".to_owned(),
                partition_ids: vec![0],
                ..PartitionsSchema::default()
            });
            let value = TransactionLogValue {
                producer_id: 7,
                transaction_status: status as i8,
                transaction_partitions: Some(Vec::from_iter(partitions)),
                ..TransactionLogValue::default()
            };
            let record = TransactionRecord {
                transactional_id: "id".to_owned(),
                value: Some(value),
            };
            let origin = Origin {
                offset: Offset(offset),
                transaction: None,
            };
            searches.record(origin, &record);
        }
        searches.searches[0].is_committed()
    }

    #[test]
    fn a_transaction_that_begins_after_the_shard_was_asked_does_not_hide_the_commit() {
        assert!(is_committed(Offset(3)));
        assert!(!is_committed(Offset(4)));
    }
}
