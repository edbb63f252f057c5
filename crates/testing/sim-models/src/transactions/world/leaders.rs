//! Handles batches, markers, replication and leader changes at the partition leaders.

use dohle_coordinator::Producer;
use dohle_coordinator::txn::{MarkerResult, Partitions, Protocol, TxnRequest};
use dohle_protocol::ErrorCode;
use dohle_replication::{JoinRule, Marker, Ticket};

use super::{Asker, Event, MarkerCall, Produce, REQUEST_TIMEOUT_MS, Waiter, World, offsets, topic_partition};
use crate::transactions::Mutant;
use crate::transactions::partition::Reply;
use crate::violation::Violation;

impl World {
    // --- markers

    pub(super) fn send_marker(&mut self, id: &str, partition: usize, marker: Marker, committed: bool) {
        if self.marker_connections[partition] == 0 {
            self.marker_connections[partition] = self.number();
        }
        let number = self.number();
        let producer = Producer {
            id: marker.producer_id,
            epoch: marker.epoch,
        };
        self.marked
            .insert(number, (id.to_owned(), producer, partition, self.coordinator.incarnation));
        let connection = self.marker_connections[partition];
        let marker = Marker { connection, ..marker };
        let call = MarkerCall {
            number,
            partition,
            marker,
            committed,
        };
        if !self.is_healed && self.random.chance(self.plan.queued_per_mille) {
            let free_at_ms = self.queue.now_ms() + self.random.between(0..=REQUEST_TIMEOUT_MS / 2);
            let last_ms = self.connections.entry(connection).or_default();
            *last_ms = free_at_ms.max(*last_ms);
        }
        self.send_on(connection, Event::Mark(call));
        let result = MarkerResult::Refused(ErrorCode::RequestTimedOut);
        self.queue.after(REQUEST_TIMEOUT_MS, Event::Marked { number, result });
    }

    pub(super) fn on_mark(&mut self, call: MarkerCall) {
        let partition = &mut self.partitions[call.partition];
        if !partition.has_leader {
            let result = MarkerResult::Refused(ErrorCode::NotLeaderOrFollower);
            return self.send(Event::Marked {
                number: call.number,
                result,
            });
        }
        match partition.write_marker(call.marker, call.committed, self.next_number, self.mutant) {
            Reply::After(_) if self.mutant == Some(Mutant::MarkerLostWithLeader) => {
                self.replicate(call.partition);
                let result = MarkerResult::Written;
                self.send(Event::Marked {
                    number: call.number,
                    result,
                });
            }
            Reply::After(end) => self.wait_for(call.partition, end, Waiter::Marker(call.number)),
            Reply::No(error) => {
                let result = MarkerResult::Refused(error);
                self.send(Event::Marked {
                    number: call.number,
                    result,
                });
            }
            Reply::Ask(_) => unreachable!("nobody is asked about markers"),
        }
    }

    /// Only the first answer counts, and only for the load that sent the marker; after a timeout, the next marker takes another connection.
    pub(super) fn on_marked(&mut self, number: u64, result: MarkerResult) {
        let Some((id, producer, partition, incarnation)) = self.marked.remove(&number) else {
            return;
        };
        if result == MarkerResult::Refused(ErrorCode::RequestTimedOut) {
            self.marker_connections[partition] = self.number();
        }
        if incarnation != self.coordinator.incarnation && self.mutant != Some(Mutant::ResultOfEarlierLoad) {
            return;
        }
        let request = TxnRequest::Markers {
            id,
            producer,
            results: vec![(topic_partition(partition), result)],
        };
        self.coordinate(Asker::Nobody, request);
    }

    // --- partitions

    pub(super) fn on_produce(&mut self, produce: Produce) {
        let partition = &mut self.partitions[produce.partition];
        if !partition.has_leader {
            let error = ErrorCode::NotLeaderOrFollower;
            return self.send(Event::Produced { call: produce.call, error });
        }
        let rule = match produce.protocol {
            Protocol::V2 if self.mutant != Some(Mutant::JoinsAcrossProtocols) => JoinRule::AddedByLeader,
            _ => JoinRule::SameEpoch,
        };
        let reply = partition.produce(produce.batch, rule, self.mutant);
        self.on_admitted(produce, reply);
    }

    pub(super) fn on_verified(&mut self, epoch: u32, ticket: Ticket, produce: Produce, reply: ErrorCode) {
        let partition = &mut self.partitions[produce.partition];
        if partition.epoch == epoch && partition.has_leader {
            let reply = partition.produce_verified(produce.batch, ticket, reply, self.mutant);
            self.on_admitted(produce, reply);
        }
    }

    pub(super) fn on_admitted(&mut self, produce: Produce, reply: Reply) {
        match reply {
            Reply::After(end) => self.wait_for(produce.partition, end, Waiter::Client(produce.call)),
            Reply::No(error) => self.send(Event::Produced { call: produce.call, error }),
            Reply::Ask(ticket) => {
                let id = format!("id{}", self.clients[produce.call.client].id);
                let producer = produce.batch.producer;
                let partitions = Partitions::from_iter([topic_partition(produce.partition)]);
                let request = match produce.protocol {
                    Protocol::V1 => TxnRequest::Verify { id, producer, partitions },
                    Protocol::V2 => TxnRequest::AddPartitions {
                        id,
                        producer,
                        partitions,
                        protocol: Protocol::V2,
                        connection: 0,
                    },
                };
                let epoch = self.partitions[produce.partition].epoch;
                let asker = Asker::Leader { epoch, ticket, produce };
                self.send(Event::Coordinate { asker, request });
            }
        }
    }

    pub(super) fn wait_for(&mut self, partition: usize, end: i64, waiter: Waiter) {
        self.waiting[partition].push((end, waiter));
        self.replicate(partition);
    }

    pub(super) fn replicate(&mut self, partition: usize) {
        let (epoch, end) = (self.partitions[partition].epoch, self.partitions[partition].end());
        let delay_ms = self.random.between(0..=self.plan.commit_delay_ms_max);
        self.queue.after(delay_ms, Event::Replicated { partition, epoch, end });
    }

    pub(super) fn on_replicated(&mut self, index: usize, epoch: u32, end: i64) -> Result<(), Violation> {
        let partition = &mut self.partitions[index];
        if partition.epoch != epoch || !partition.has_leader {
            return Ok(());
        }
        partition.commit_to(end, &mut self.random);
        let committed = partition.high_watermark;
        for value in partition.read(self.mutant) {
            self.checker.on_read(index, value, partition.groups.is_some())?;
        }
        if committed == partition.end() {
            for (client, transaction) in offsets(partition) {
                self.checker.on_offset_seen(client, transaction);
            }
        }
        let (ready, rest) = self.waiting[index].drain(..).partition(|(end, _)| *end <= committed);
        self.waiting[index] = rest;
        let ready: Vec<(i64, Waiter)> = ready;
        for (_, waiter) in ready {
            match waiter {
                Waiter::Client(call) => self.send(Event::Produced {
                    call,
                    error: ErrorCode::None,
                }),
                Waiter::Marker(number) => self.send(Event::Marked {
                    number,
                    result: MarkerResult::Written,
                }),
            }
        }
        Ok(())
    }

    pub(super) fn lose_leader(&mut self) {
        let partition = self.random.below(self.partitions.len());
        if self.partitions[partition].has_leader {
            self.partitions[partition].lose_leader(&mut self.random);
            self.waiting[partition].clear();
            let after_ms = self.random.between(0..=2_000);
            self.queue.after(after_ms, Event::LeaderElected(partition));
        }
        self.again(self.plan.leaders_change_every_ms, Event::LeaderLost);
    }
}
