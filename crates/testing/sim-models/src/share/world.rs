//! The event loop, the network to the share coordinator, the faults and the operator.

use std::collections::BTreeMap;

use dohle_coordinator::share_group::{ShareRequest, ShareResponse, StateWork};
use dohle_coordinator::share_state::{
    ShareKey, StateAction, StateConfig, StateError, StateOperation, StateRequest, StateResult, StateShard,
};
use dohle_coordinator::{
    Cluster, Effect, EffectiveGroupSettings, FixedCluster, GroupAction, GroupConfig, GroupRequest, GroupResponse, GroupShard, Machine,
    MetadataChange,
};
use dohle_protocol::ErrorCode;
use dohle_protocol::messages::alter_share_group_offsets as alter;
use dohle_protocol::messages::delete_share_group_offsets as delete;
use dohle_share::{ShareConfig, WriteId};
use uuid::Uuid;

use super::check::{self, Checker};
use super::leaders::Leader;
use super::node::Node;
use super::workers::Worker;
use crate::queue::Queue;
use crate::random::Random;
use crate::trace::Trace;
use crate::violation::{Violation, demand};

pub(super) const GROUP: &str = "g";
pub(super) const TOPIC: &str = "t";
pub(super) const TIMED_OUT: StateResult = Err(StateError::Code(ErrorCode::CoordinatorNotAvailable));
const TOPIC_ID: Uuid = Uuid::from_u128(7);
const TICK_MS: i64 = 20;
const CALL_TIMEOUT_MS: i64 = 150;
/// Faults and new records end then. Every record has to be settled by the second time.
const CALM_FROM_MS: i64 = 4_000;
const END_MS: i64 = 30_000;

type Operations = Vec<(ShareKey, StateOperation)>;

enum Event {
    Tick,
    Arrives(u64, Operations),
    Returns(u64, Vec<StateResult>),
}

/// Who waits for a response of the share coordinator.
#[derive(Debug)]
pub(super) enum Call {
    Read(u64),
    Write(u64, WriteId),
    Work(StateWork),
}

#[derive(Default)]
pub(super) struct Partition {
    /// The base offsets of its batches, and its end.
    pub(super) boundaries: Vec<i64>,
    pub(super) leader_epoch: i32,
    /// It was added while the group was reading the topic.
    pub(super) is_added: bool,
}

impl Partition {
    pub(super) fn end(&self) -> i64 {
        self.boundaries.last().copied().unwrap_or(0)
    }
}

pub(super) struct World {
    pub(super) random: Random,
    pub(super) trace: Trace,
    pub(super) events: u64,
    pub(super) checker: Checker,
    pub(super) config: ShareConfig,
    queue: Queue<Event>,
    groups: Node<GroupShard>,
    pub(super) state: Node<StateShard>,
    pub(super) partitions: Vec<Partition>,
    pub(super) leaders: BTreeMap<u64, Leader>,
    pub(super) workers: BTreeMap<u64, Worker>,
    /// Each with the number of failovers before it.
    calls: BTreeMap<u64, (Call, u32)>,
    /// Of either coordinator.
    failovers: u32,
    /// Whether responses may be late enough to outlive a load of their coordinator, or of the group's.
    has_late_responses: bool,
    last_id: u64,
    pub(super) has_assigned: bool,
    /// The operator has stopped the workers until then.
    paused_until_ms: i64,
    may_delete: bool,
}

pub(super) fn key(partition: i32) -> ShareKey {
    ShareKey {
        group: GROUP.into(),
        topic_id: TOPIC_ID,
        partition,
    }
}

impl World {
    pub(super) fn new(seed: u64, print: bool) -> World {
        let mut random = Random::new(seed);
        let config = ShareConfig {
            lock_duration_ms: 300,
            delivery_count_limit: random.between(2..=5) as i16,
            record_locks_max: random.between(4..=20),
            limits_span: random.chance(300),
            dead_letters_enabled: random.chance(400),
            backoff_ms: *random.pick(&[0, 0, 30]),
            ..ShareConfig::default()
        };
        let mut checker = Checker::default();
        (checker.has_dead_letters, checker.delivery_limit) = (config.dead_letters_enabled, config.delivery_count_limit);
        World {
            state: Node::new(StateConfig {
                updates_per_snapshot: random.below(8),
                prune_interval_ms: 200,
                ..StateConfig::default()
            }),
            may_delete: random.chance(300),
            random,
            trace: Trace::new(print),
            events: 0,
            checker,
            config,
            queue: Queue::starting_at(0),
            groups: Node::new(GroupConfig::default()),
            partitions: Vec::new(),
            leaders: BTreeMap::new(),
            workers: BTreeMap::new(),
            calls: BTreeMap::new(),
            failovers: 0,
            // Not drawn, so that the seeds which tests name keep their runs.
            has_late_responses: seed % 5 < 2,
            last_id: 0,
            has_assigned: false,
            paused_until_ms: 0,
        }
    }

    pub(super) fn run(&mut self) -> Result<(), Violation> {
        self.add_partition();
        self.queue.after(0, Event::Tick);
        while let Some(event) = self.queue.pop() {
            self.events += 1;
            match event {
                Event::Tick if self.now_ms() > CALM_FROM_MS + 2_000 && self.is_settled() => break,
                Event::Tick => self.tick()?,
                Event::Arrives(id, operations) => self.state.request(self.queue.now_ms(), id, StateRequest::Operations(operations)),
                Event::Returns(id, results) => self.on_results(id, results)?,
            }
        }
        self.fail_over_state()
    }

    pub(super) fn now_ms(&self) -> i64 {
        self.queue.now_ms()
    }

    pub(super) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(super) fn fault(&mut self, per_mille: u32) -> bool {
        self.now_ms() < CALM_FROM_MS && self.random.chance(per_mille)
    }

    pub(super) fn ask_group(&mut self, token: u64, request: ShareRequest) {
        self.groups.request(self.queue.now_ms(), token, GroupRequest::Share(request));
    }

    /// The request may arrive any number of times, also long after its timeout.
    pub(super) fn call(&mut self, call: Call, operations: &[(ShareKey, StateOperation)]) {
        let id = self.next_id();
        self.trace.line(self.now_ms(), format_args!("call {id}: {operations:?}"));
        self.calls.insert(id, (call, self.failovers));
        self.queue
            .after(CALL_TIMEOUT_MS, Event::Returns(id, vec![TIMED_OUT; operations.len()]));
        for _ in 0..1 + usize::from(self.fault(250)) - usize::from(self.fault(60)) {
            let delay_ms = if self.fault(150) { 1_500 } else { 10 };
            self.queue
                .after(self.random.between(1..=delay_ms), Event::Arrives(id, operations.to_vec()));
        }
    }

    fn on_results(&mut self, id: u64, results: Vec<StateResult>) -> Result<(), Violation> {
        let Some((call, failovers)) = self.calls.remove(&id) else {
            return Ok(());
        };
        if failovers < self.failovers && results.iter().all(Result::is_ok) {
            self.checker.count("ResultAfterFailover", i16::from(matches!(call, Call::Work(_))));
        }
        self.trace.line(self.now_ms(), format_args!("call {id} returns {results:?}"));
        match call {
            Call::Read(leader) => self.on_read(leader, &results[0]),
            Call::Write(leader, write) => self.on_written(leader, write, &results[0]),
            Call::Work(work) => {
                self.ask_group(0, ShareRequest::WorkDone(work, results));
                Ok(())
            }
        }
    }

    fn tick(&mut self) -> Result<(), Violation> {
        let now_ms = self.now_ms();
        demand!(
            now_ms < END_MS,
            "not all records get settled: {:?}",
            self.state.committed.states().collect::<Vec<_>>()
        );
        self.queue.after(TICK_MS, Event::Tick);
        self.inject_faults()?;
        self.operate();
        while self.workers.len() < 3 && now_ms >= self.paused_until_ms {
            let id = self.next_id();
            self.workers.insert(id, Worker::default());
        }
        for id in self.workers.keys().copied().collect::<Vec<_>>() {
            self.step_worker(id)?;
        }
        self.leaders
            .keys()
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .for_each(|id| self.drive_leader(id));
        self.groups.run_timers(now_ms);
        self.state.run_timers(now_ms);
        self.commit_groups()?;
        self.commit_state()
    }

    fn commit_groups(&mut self) -> Result<(), Violation> {
        while !self.fault(150)
            && let Some((_, effects)) = self.groups.commit()
        {
            for effect in effects {
                match effect {
                    Effect::Do(GroupAction::ShareState(work)) => {
                        for (key, operation) in &work.operations {
                            if let StateOperation::Initialize { state_epoch, start_offset } = operation {
                                self.checker.begins_at((key.partition, *state_epoch), *start_offset);
                            }
                        }
                        self.call(Call::Work(work.clone()), &work.operations);
                    }
                    Effect::Reply {
                        token,
                        response: GroupResponse::Share(response),
                    } => match response {
                        ShareResponse::Heartbeat(response) => self.on_heartbeat(token.0, &response)?,
                        ShareResponse::AlterOffsets(response) => self.checker.count("AlterOffsets", response.error_code),
                        ShareResponse::DeleteOffsets(response) => self.checker.count("DeleteOffsets", response.error_code),
                        _ => {}
                    },
                    _ => {}
                }
            }
        }
        Ok(())
    }

    fn commit_state(&mut self) -> Result<(), Violation> {
        while !self.fault(150)
            && let Some((has_written, effects)) = self.state.commit()
        {
            if has_written {
                self.checker.committed(&self.state.committed)?;
            }
            for effect in effects {
                match effect {
                    Effect::Reply { token, response } => {
                        let codes = response
                            .iter()
                            .map(|result| result.as_ref().err().map_or(0, |error| error.code().code()));
                        codes.for_each(|code| self.checker.count("State", code));
                        if !self.fault(60) {
                            let delay_ms = if self.has_late_responses && self.fault(300) {
                                CALL_TIMEOUT_MS
                            } else {
                                10
                            };
                            self.queue
                                .after(self.random.between(1..=delay_ms), Event::Returns(token.0, response));
                        }
                    }
                    Effect::Do(StateAction::Prune(below)) => self.state.prune(below),
                    Effect::Do(StateAction::CheckTopics(_)) => {}
                }
            }
        }
        Ok(())
    }

    fn inject_faults(&mut self) -> Result<(), Violation> {
        let (now_ms, index) = (self.now_ms(), self.random.below(self.partitions.len()));
        if self.fault(250) {
            let end = self.partitions[index].end() + self.random.between(1..=4);
            self.partitions[index].boundaries.push(end);
        }
        if self.fault(15) {
            self.trace.line(now_ms, format_args!("partition {index} gets a new leader"));
            self.partitions[index].leader_epoch += 1;
        }
        if self.partitions.len() < 3 && self.fault(15) {
            self.add_partition();
        }
        if let Some(id) = self.workers.keys().next().copied().filter(|_| self.fault(20)) {
            let closes = self.random.chance(600);
            self.trace
                .line(now_ms, format_args!("worker {id} crashes; connections closed: {closes}"));
            self.crash_worker(id, closes);
        }
        if self.fault(10) {
            self.trace.line(now_ms, format_args!("the group coordinator fails over"));
            self.groups.compact(&mut self.random);
            self.failovers += 1;
            self.groups.fail_over(&mut self.random);
            let (loaded, committed) = (self.groups.machine.durable_state(), self.groups.committed.durable_state());
            demand!(loaded == committed, "the compacted log gives {loaded:?} instead of {committed:?}");
            drop((loaded, committed));
            self.groups.resume(now_ms);
        }
        if self.fault(15) { self.fail_over_state() } else { Ok(()) }
    }

    fn fail_over_state(&mut self) -> Result<(), Violation> {
        self.trace.line(self.now_ms(), format_args!("the share coordinator fails over"));
        self.failovers += 1;
        self.state.fail_over(&mut self.random);
        demand!(
            self.state.machine.states().eq(self.state.committed.states()),
            "the pruned log gives another state"
        );
        self.state.resume(self.queue.now_ms());
        self.checker.committed(&self.state.committed)
    }

    fn add_partition(&mut self) {
        self.partitions.push(Partition {
            boundaries: vec![0],
            leader_epoch: 0,
            is_added: self.has_assigned && !self.may_delete,
        });
        let count = self.partitions.len() as i32;
        let settings = EffectiveGroupSettings {
            session_timeout_ms: 600,
            heartbeat_interval_ms: 200,
            ..EffectiveGroupSettings::default()
        };
        self.groups.config.cluster = Cluster::new(FixedCluster {
            version: count.into(),
            settings: Some(settings),
            ..FixedCluster::with_topics(&[(TOPIC, TOPIC_ID, count)])
        });
        let change = MetadataChange {
            cluster: Some(self.groups.config.cluster.clone()),
            ..MetadataChange::default()
        };
        let decision = self.groups.machine.on_metadata(self.queue.now_ms(), &change);
        self.groups.append(decision);
    }

    /// Stops the workers, and resets or deletes the offsets. Their leaders drop the share partitions with the last session.
    fn operate(&mut self) {
        if self.now_ms() < self.paused_until_ms || !self.fault(6) {
            return;
        }
        self.paused_until_ms = self.now_ms() + self.random.between(20..=400);
        std::mem::take(&mut self.workers).into_keys().for_each(|id| self.heartbeat(id, -1));
        self.leaders.clear();
        let (group_id, topic_name) = (GROUP.to_owned(), TOPIC.to_owned());
        let request = if self.may_delete {
            let topics = vec![delete::DeleteShareGroupOffsetsRequestTopic {
                topic_name,
                ..Default::default()
            }];
            ShareRequest::DeleteOffsets(delete::DeleteShareGroupOffsetsRequest {
                group_id,
                topics,
                ..Default::default()
            })
        } else {
            let partitions = vec![alter::AlterShareGroupOffsetsRequestPartition {
                start_offset: self.random.between(0..=self.partitions[0].end()),
                ..Default::default()
            }];
            let topics = vec![alter::AlterShareGroupOffsetsRequestTopic {
                topic_name,
                partitions,
                ..Default::default()
            }];
            ShareRequest::AlterOffsets(alter::AlterShareGroupOffsetsRequest {
                group_id,
                topics,
                ..Default::default()
            })
        };
        self.trace.line(self.now_ms(), format_args!("{request:?}"));
        self.ask_group(0, request);
    }

    fn is_settled(&self) -> bool {
        // A write that its leader took for failed can leave settled records at the start offset.
        let states = self.state.committed.states();
        states
            .map(|(_, state)| check::first_unsettled(state))
            .eq(self.partitions.iter().map(Partition::end))
    }
}
