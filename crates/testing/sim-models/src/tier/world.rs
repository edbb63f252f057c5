//! The state of a run, and its events. Faults happen for a while; then the system has to converge.

mod cleaner;
mod faults;
mod readers;
mod replication;
mod task;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use dohle_protocol::id::{LeaderEpoch, Offset};
use dohle_sim_core::outcome::Outcome;
use dohle_sim_core::queue::Queue;
use dohle_sim_core::random::Random;
use dohle_sim_core::trace::Trace;
use dohle_sim_core::violation::{Violation, demand};
use dohle_tier::{ObjectId, Pointer, Policy, Put};

use crate::tier::batch::{Batch, end_of};
use crate::tier::check::Checker;
use crate::tier::log::Log;
use crate::tier::plan::Plan;
use crate::tier::store::Store;
use cleaner::Round;
use task::Job;

const START_MS: i64 = 100_000;
const FAULTS_END_MS: i64 = START_MS + 8_000;
/// Of a pause, a restart, an outage, or a delayed message.
const DELAY_MS_MAX: i64 = 1_500;
const CONVERGED_BY_MS: i64 = FAULTS_END_MS + 60_000;

#[derive(Debug, Clone, Copy)]
struct Metadata {
    version: usize,
    leader: Option<usize>,
    epoch: LeaderEpoch,
    pointer: Pointer,
    policy: Policy,
}

#[derive(Debug)]
struct Node {
    log: Log,
    applied: Metadata,
    is_down: bool,
    paused_until_ms: i64,
    /// Until then it cannot fetch, though it gets the metadata.
    cut_off_until_ms: i64,
    /// Counts the kills. A job dies with its process.
    incarnation: u32,
    /// The epoch in which it has taken up its role, as leader or by a fetch.
    role_epoch: LeaderEpoch,
    has_job: bool,
    cleaning: Option<Round>,
    roll_at_ms: i64,
    sweep_at_ms: i64,
    /// Objects to delete, and when.
    obsolete: Vec<(ObjectId, i64)>,
}

#[derive(Debug)]
enum Event {
    Produce,
    Fetch(usize),
    Consume(usize),
    /// The controller shrinks the ISR, and replaces a leader that is down or paused.
    Heartbeat,
    Fault,
    Restart(usize),
    Elect(usize),
    /// A node gets a version of the metadata.
    Apply(usize, usize),
    Round(usize),
    /// A job writes its next object, or proposes its pointer.
    Step(Box<Job>),
    /// A proposal reaches the controller. The job is absent if it has timed out.
    Propose(Pointer, LeaderEpoch, Option<Box<Job>>),
    /// A job learns whether its pointer is committed.
    Respond(Box<Job>, bool),
    /// A request takes effect in the store.
    Put(Put),
    Delete(ObjectId),
    CheckConvergence,
}

pub(crate) struct World {
    plan: Plan,
    random: Random,
    queue: Queue<Event>,
    trace: Trace,
    events: u64,
    seen: BTreeMap<(&'static str, i16), u64>,
    /// All versions that the controller has committed.
    versions: Vec<Metadata>,
    isr: BTreeSet<usize>,
    /// From an unclean election until a leader has taken up its role.
    is_unclean: bool,
    nodes: Vec<Node>,
    /// The position of each.
    consumers: [Offset; 2],
    store: Store,
    store_down_until_ms: i64,
    checker: Checker,
}

impl Node {
    fn new(applied: Metadata) -> Node {
        Node {
            log: Log::after(Vec::new()),
            applied,
            is_down: false,
            paused_until_ms: 0,
            cut_off_until_ms: 0,
            incarnation: 0,
            role_epoch: LeaderEpoch::NONE,
            has_job: false,
            cleaning: None,
            roll_at_ms: 0,
            sweep_at_ms: 0,
            obsolete: Vec::new(),
        }
    }
}

impl World {
    pub(crate) fn new(seed: u64, print: bool) -> World {
        let mut random = Random::new(seed);
        let plan = Plan::new(seed, &mut random);
        let first = Metadata {
            version: 0,
            leader: Some(0),
            epoch: LeaderEpoch(0),
            pointer: Pointer::default(),
            policy: plan.policy,
        };
        World {
            isr: (0..plan.segment_bytes.len()).collect(),
            nodes: plan.segment_bytes.iter().map(|_| Node::new(first)).collect(),
            plan,
            random,
            queue: Queue::starting_at(START_MS),
            trace: Trace::new(print),
            events: 0,
            seen: BTreeMap::new(),
            versions: vec![first],
            is_unclean: false,
            consumers: Default::default(),
            store: Store::default(),
            store_down_until_ms: 0,
            checker: Checker::default(),
        }
    }

    pub(crate) fn outcome(self, violation: Option<String>) -> Outcome {
        Outcome {
            hash: self.trace.hash(),
            events: self.events,
            seen: self.seen,
            violation,
        }
    }

    pub(crate) fn run(&mut self) -> Result<(), Violation> {
        self.trace.line(START_MS, format_args!("{:?}", self.plan));
        let of_nodes = (0..self.nodes.len()).flat_map(|node| [Event::Fetch(node), Event::Round(node)]);
        for event in of_nodes.chain([Event::Produce, Event::Consume(0), Event::Consume(1), Event::Heartbeat, Event::Fault]) {
            self.queue.after(0, event);
        }
        // By then no delayed request is left that could still change the store.
        self.queue.at(FAULTS_END_MS + DELAY_MS_MAX + 1, Event::CheckConvergence);
        while let Some(event) = self.queue.pop() {
            self.events += 1;
            if !matches!(event, Event::CheckConvergence) {
                self.handle(event)?;
            } else if let Some(what) = self.unfinished() {
                demand!(self.now_ms() < CONVERGED_BY_MS, "a minute after the last fault, {what}");
                self.queue.after(300, Event::CheckConvergence);
            } else {
                break;
            }
        }
        if self.plan.cleaner.is_some() {
            self.checker.check_compacted(self.metadata().pointer.start)?;
        }
        self.read_everything()
    }

    fn handle(&mut self, event: Event) -> Result<(), Violation> {
        if let Some(paused_until_ms) = self.held_until(&event) {
            self.queue.at(paused_until_ms, event);
            return Ok(());
        }
        match event {
            Event::Produce => self.again(50, Event::Produce).produce(),
            Event::Fetch(node) => self.again(100, Event::Fetch(node)).fetch(node),
            Event::Consume(consumer) => self.again(150, Event::Consume(consumer)).consume(consumer)?,
            Event::Heartbeat => self.again(200, Event::Heartbeat).heartbeat(),
            Event::Fault => self.fault()?,
            Event::Restart(node) => self.restart(node),
            Event::Elect(node) => self.elect(Some(node)),
            Event::Apply(node, version) => self.apply(node, version),
            Event::Round(node) => self.again(120, Event::Round(node)).round(node)?,
            Event::Step(job) => self.step(job),
            Event::Propose(pointer, epoch, job) => self.decide(pointer, epoch, job)?,
            Event::Respond(job, is_committed) => self.finish(&job, is_committed),
            Event::Put(put) => {
                self.note("put", format_args!("{}", put.id));
                self.store.put(&put)?;
            }
            Event::Delete(id) => {
                self.note("deleted", format_args!("{id}"));
                demand!(
                    !self.checker.named.contains(&id),
                    "{id} is deleted, and the committed pointer names it"
                );
                self.store.objects.remove(&id);
            }
            Event::CheckConvergence => {}
        }
        Ok(())
    }

    /// The end of the pause, if the event is for a paused node.
    fn held_until(&self, event: &Event) -> Option<i64> {
        let node = match event {
            Event::Fetch(node) | Event::Apply(node, _) | Event::Round(node) => *node,
            Event::Step(job) | Event::Respond(job, _) => job.node,
            _ => return None,
        };
        Some(self.nodes[node].paused_until_ms).filter(|until_ms| *until_ms > self.now_ms())
    }

    /// Schedules the next occurrence of a periodic event.
    fn again(&mut self, interval_ms: i64, event: Event) -> &mut World {
        let delay_ms = self.random.between(1..=2 * interval_ms);
        self.queue.after(delay_ms, event);
        self
    }

    /// What keeps the system from having converged.
    fn unfinished(&self) -> Option<&'static str> {
        let Metadata { pointer, policy, .. } = self.metadata();
        let (committed, first_bytes) = (&self.checker.committed, self.checker.data.first().map_or(0, |first| first.bytes));
        let has_segments = |node: &Node| node.log.local_start() < node.log.end();
        let first_dirty = self
            .store
            .chain(pointer)
            .map_or(pointer.start, |chain| chain.compaction().first_dirty.max(pointer.start));
        let checks = [
            (self.leader().is_none(), "there is no leader"),
            (self.nodes.iter().any(|node| node.log.end() != end_of(committed)), "a replica lags"),
            (Batch::marker(committed, LeaderEpoch::NONE, 0).is_some(), "a transaction is open"),
            (pointer.end < end_of(committed), "records are not uploaded"),
            (
                self.plan.cleaner.is_some() && first_dirty < pointer.end,
                "records are not compacted",
            ),
            (policy.retention_ms >= 0 && pointer.head.is_some(), "old objects do not expire"),
            (
                (0..(pointer.bytes - first_bytes) as i64).contains(&policy.retention_bytes),
                "the chain exceeds retention.bytes",
            ),
            (
                policy.local_retention_bytes == 0 && self.nodes.iter().any(has_segments),
                "tiered segments stay on a disk",
            ),
            (
                !self.store.objects.keys().eq(&self.checker.named),
                "the store holds objects that the chain does not name",
            ),
        ];
        checks.into_iter().find(|(holds, _)| *holds).map(|(_, what)| what)
    }

    fn now_ms(&self) -> i64 {
        self.queue.now_ms()
    }

    /// The controller's.
    fn metadata(&self) -> Metadata {
        self.versions[self.versions.len() - 1]
    }

    /// Commits a new version, which reaches each node after a delay of its own.
    fn publish(&mut self, change: impl FnOnce(&mut Metadata)) {
        let mut next = self.metadata();
        change(&mut next);
        next.version += 1;
        self.versions.push(next);
        for node in 0..self.nodes.len() {
            let delay_ms = self.delay_ms();
            self.queue.after(delay_ms, Event::Apply(node, next.version));
        }
    }

    fn apply(&mut self, node: usize, version: usize) {
        let node = &mut self.nodes[node];
        if !node.is_down && version > node.applied.version {
            node.applied = self.versions[version];
        }
    }

    /// Counts an occurrence, and adds it to the trace.
    fn note(&mut self, what: &'static str, details: fmt::Arguments<'_>) {
        self.count(what);
        self.trace.line(self.queue.now_ms(), format_args!("{what}: {details}"));
    }

    fn count(&mut self, what: &'static str) {
        *self.seen.entry((what, 0)).or_default() += 1;
    }
}
