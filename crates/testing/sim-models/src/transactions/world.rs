//! The event loop of a run: a phase with faults, then one without, in which there are no clients and every transaction has to complete.

use std::collections::BTreeMap;

use dohle_coordinator::txn::{
    MarkerResult, Partitions, Protocol, TopicPartition, TxnAction, TxnConfig, TxnDecision, TxnEffect, TxnRequest, TxnResponse,
};
use dohle_coordinator::{Caller, Effect, Machine, Producer, ReplyToken};
use dohle_protocol::ErrorCode;
use dohle_replication::{Marker, Ticket};
use uuid::Uuid;

use super::Mutant;
use super::check::Checker;
use super::client::{Ask, Client, ClientOutcome, Step};
use super::coordinator::Coordinator;
use super::partition::{Batch, Partition, Value};
use super::plan::Plan;
use crate::queue::Queue;
use crate::random::Random;
use crate::trace::Trace;
use crate::violation::{Violation, demand};

mod leaders;

const START_MS: i64 = 1_000_000;
/// A run that takes more is caught in a loop.
const EVENTS_MAX: u64 = 500_000;
/// After so long a client, or a coordinator that sends markers, gives a connection up.
const REQUEST_TIMEOUT_MS: i64 = 500;
/// What is late arrives within this time.
const DELAYED_MS_MAX: i64 = 5_000;
/// Producers of one run, with those that have stopped.
const CLIENTS_MAX: usize = 30;
/// Longer than any timeout.
const REST_MS: i64 = 90_000;

/// Who sent a client's request, and which of its requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Call {
    client: usize,
    attempt: u64,
}

#[derive(Debug, Clone, Copy)]
struct Produce {
    call: Call,
    partition: usize,
    batch: Batch,
    protocol: Protocol,
}

#[derive(Debug, Clone, Copy)]
struct MarkerCall {
    number: u64,
    partition: usize,
    marker: Marker,
    committed: bool,
}

/// Whom an answer of the coordinator is for.
#[derive(Debug, Clone, Copy)]
enum Asker {
    Client(Call),
    Leader { epoch: u32, ticket: Ticket, produce: Produce },
    Nobody,
}

/// Who waits until a log is committed.
#[derive(Debug, Clone, Copy)]
enum Waiter {
    Client(Call),
    Marker(u64),
}

#[derive(Debug, Clone)]
enum Event {
    Coordinate {
        asker: Asker,
        request: TxnRequest,
    },
    Reply {
        call: Call,
        response: TxnResponse,
    },
    Produce(Produce),
    Produced {
        call: Call,
        error: ErrorCode,
    },
    Verified {
        epoch: u32,
        ticket: Ticket,
        produce: Produce,
        reply: ErrorCode,
    },
    /// Nobody has answered in time, or the connection was closed.
    GiveUp(Call),
    Wake(usize),
    Mark(MarkerCall),
    Marked {
        number: u64,
        result: MarkerResult,
    },
    Decided {
        incarnation: u32,
        end: usize,
    },
    Replicated {
        partition: usize,
        epoch: u32,
        end: i64,
    },
    Timers {
        incarnation: u32,
    },
    CoordinatorLost,
    CoordinatorLoaded,
    CoordinatorReloads,
    LeaderLost,
    LeaderElected(usize),
    ClientDies,
    Heal,
    Inspect,
}

pub(super) struct World {
    pub(super) trace: Trace,
    pub(super) checker: Checker,
    pub(super) events: u64,
    mutant: Option<Mutant>,
    random: Random,
    queue: Queue<Event>,
    plan: Plan,
    config: TxnConfig,
    coordinator: Coordinator,
    partitions: Vec<Partition>,
    waiting: Vec<Vec<(i64, Waiter)>>,
    clients: Vec<Client>,
    askers: BTreeMap<ReplyToken, Asker>,
    /// Markers without an answer: of which transaction, where, and from which load of the coordinator. They outlive that load.
    marked: BTreeMap<u64, (String, Producer, usize, u32)>,
    marker_connections: Vec<u64>,
    /// When the last message on each arrives; never, if it is broken.
    connections: BTreeMap<u64, i64>,
    /// Connections, tokens, markers and producer ids are numbered together.
    next_number: u64,
    timers_at_ms: Option<i64>,
    is_healed: bool,
    is_done: bool,
}

impl World {
    pub(super) fn new(seed: u64, mutant: Option<Mutant>, print: bool) -> World {
        let mut random = Random::new(seed);
        let plan = Plan::draw(&mut random);
        let count = plan.partitions + 1;
        let mut world = World {
            trace: Trace::new(print),
            checker: Checker::default(),
            events: 0,
            mutant,
            random,
            queue: Queue::starting_at(START_MS),
            config: TxnConfig::default(),
            coordinator: Coordinator::default(),
            partitions: (0..count).map(|index| Partition::new(index == plan.partitions)).collect(),
            waiting: vec![Vec::new(); count],
            clients: Vec::new(),
            askers: BTreeMap::new(),
            marked: BTreeMap::new(),
            marker_connections: vec![0; count],
            connections: BTreeMap::new(),
            next_number: 0,
            timers_at_ms: None,
            is_healed: false,
            is_done: false,
            plan,
        };
        world.queue.after(0, Event::CoordinatorLoaded);
        world.queue.after(world.plan.chaos_ms, Event::Heal);
        for id in 0..world.plan.ids {
            world.start_client(id);
        }
        world.again(world.plan.leaders_change_every_ms, Event::LeaderLost);
        world.again(world.plan.clients_die_every_ms, Event::ClientDies);
        world
    }

    pub(super) fn run(&mut self) -> Result<(), Violation> {
        while !self.is_done {
            let Some(event) = self.queue.pop() else { break };
            self.events += 1;
            demand!(self.events < EVENTS_MAX, "there is no end to it");
            self.trace.line(self.queue.now_ms(), format_args!("{event:?}"));
            self.on_event(event)?;
        }
        Ok(())
    }

    fn on_event(&mut self, event: Event) -> Result<(), Violation> {
        match event {
            Event::Coordinate { asker, request } => self.coordinate(asker, request),
            Event::Reply { call, response } => return self.on_reply(call, &response),
            Event::Produce(produce) => self.on_produce(produce),
            Event::Produced { call, error } => return self.on_produced(call, error),
            Event::Verified {
                epoch,
                ticket,
                produce,
                reply,
            } => self.on_verified(epoch, ticket, produce, reply),
            Event::GiveUp(call) => self.on_give_up(call),
            Event::Wake(client) => self.wake(client),
            Event::Mark(call) => self.on_mark(call),
            Event::Marked { number, result } => self.on_marked(number, result),
            Event::Decided { incarnation, end } => {
                if incarnation == self.coordinator.incarnation {
                    self.coordinator.commit_to(end);
                    let ready = self.coordinator.release();
                    self.carry_out(ready);
                }
            }
            Event::Replicated { partition, epoch, end } => return self.on_replicated(partition, epoch, end),
            Event::Timers { incarnation } => self.on_timers(incarnation),
            Event::CoordinatorLost | Event::LeaderLost | Event::ClientDies if self.is_healed => {}
            Event::CoordinatorLost => self.lose_coordinator(),
            Event::CoordinatorLoaded => {
                self.load()?;
                self.again(self.plan.coordinator_changes_every_ms, Event::CoordinatorLost);
            }
            Event::CoordinatorReloads if self.is_healed || self.coordinator.shard.is_none() => {}
            Event::CoordinatorReloads => {
                self.coordinator.lose(false, &mut self.random);
                return self.load();
            }
            Event::LeaderLost => self.lose_leader(),
            Event::LeaderElected(partition) => {
                self.partitions[partition].elect_leader(self.next_number, self.mutant);
                self.replicate(partition);
            }
            Event::ClientDies => self.replace_client(),
            Event::Heal => {
                self.is_healed = true;
                self.clients.iter_mut().for_each(|client| client.step = Step::Stopped);
                self.queue.after(REST_MS, Event::Inspect);
            }
            Event::Inspect => return self.inspect(),
        }
        Ok(())
    }

    // --- the network

    fn number(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number
    }

    fn again(&mut self, every_ms: Option<i64>, event: Event) {
        if let Some(every_ms) = every_ms {
            let after_ms = self.random.between(1..=2 * every_ms);
            self.queue.after(after_ms, event);
        }
    }

    /// Arrives, or not, or so late that its sender has given up waiting. In the healed world everything arrives.
    fn send(&mut self, event: Event) {
        if let Some(delay_ms) = self.delay() {
            self.queue.after(delay_ms, event);
        }
    }

    fn delay(&mut self) -> Option<i64> {
        if self.is_healed {
            return Some(0);
        }
        if self.random.chance(self.plan.drop_per_mille) {
            return None;
        }
        let is_delayed = self.random.chance(self.plan.delayed_per_mille);
        let least_ms = if is_delayed { REQUEST_TIMEOUT_MS + 1 } else { 0 };
        let most_ms = if is_delayed { DELAYED_MS_MAX } else { self.plan.delay_ms_max };
        Some(self.random.between(least_ms..=most_ms))
    }

    /// On one connection nothing overtakes, and what follows something lost is lost, too.
    fn send_on(&mut self, connection: u64, event: Event) {
        let delay_ms = self.delay();
        let earliest_ms = self.connections.get(&connection).copied().unwrap_or_default();
        let at_ms = delay_ms.map_or(i64::MAX, |delay_ms| earliest_ms.max(self.queue.now_ms() + delay_ms));
        self.connections.insert(connection, at_ms);
        if at_ms < i64::MAX {
            self.queue.at(at_ms, event);
        }
    }

    // --- clients

    fn start_client(&mut self, id: usize) {
        let connection = self.number();
        let protocol = self.plan.protocols[id];
        self.clients.push(Client::new(id, protocol, self.partitions.len(), connection));
        let after_ms = self.random.between(0..=500);
        self.queue.after(after_ms, Event::Wake(self.clients.len() - 1));
    }

    /// Another one comes for its id; the old one may not be as dead as it seems.
    fn replace_client(&mut self) {
        let client = self.random.below(self.clients.len());
        if self.random.chance(700) {
            self.clients[client].step = Step::Stopped;
        }
        let id = self.clients[client].id;
        if self.clients.len() < CLIENTS_MAX {
            self.start_client(id);
        }
        self.again(self.plan.clients_die_every_ms, Event::ClientDies);
    }

    fn wake(&mut self, index: usize) {
        if self.clients[index].step == Step::Idle {
            if self.random.chance(self.plan.switch_per_mille) {
                self.clients[index].switch_protocol();
            }
            let partition_count = self.partitions.len();
            let plan = (0..1 + self.random.below(4)).map(|_| self.random.below(partition_count)).collect();
            let commits = self.random.chance(800);
            self.clients[index].begin(self.queue.now_ms(), plan, commits);
        }
        let Some(ask) = self.clients[index].ask() else { return };
        self.clients[index].attempt += 1;
        let client = self.clients[index].clone();
        let call = Call {
            client: index,
            attempt: client.attempt,
        };
        if let Some(event) = self.message(call, &client, ask) {
            self.send_on(client.connection, event);
        }
        self.queue.after(REQUEST_TIMEOUT_MS, Event::GiveUp(call));
    }

    fn message(&mut self, call: Call, client: &Client, ask: Ask) -> Option<Event> {
        let id = format!("id{}", client.id);
        let (connection, protocol) = (client.connection, client.protocol);
        let request = match ask {
            Ask::Init(known) => {
                self.checker.on_init_sent(call.client, client.id, self.queue.now_ms());
                TxnRequest::InitProducerId {
                    id,
                    timeout_ms: self.plan.timeout_ms,
                    known,
                    connection,
                }
            }
            Ask::Add(partition) => TxnRequest::AddPartitions {
                id,
                producer: client.producer?,
                partitions: Partitions::from_iter([topic_partition(partition)]),
                protocol,
                connection,
            },
            Ask::End(committed) => {
                if committed {
                    self.checker.on_asked_to_commit(call.client, client.transaction);
                }
                TxnRequest::EndTxn {
                    id,
                    producer: client.producer?,
                    committed,
                    protocol,
                    connection,
                }
            }
            Ask::Produce(partition) => {
                let value = Value {
                    client: call.client,
                    transaction: client.transaction,
                    nth: client.written as u32,
                };
                let batch = Batch {
                    producer: client.producer?,
                    sequence: client.sequence(partition),
                    value,
                    connection: (protocol == Protocol::V1).then_some(connection),
                };
                return Some(Event::Produce(Produce {
                    call,
                    partition,
                    batch,
                    protocol,
                }));
            }
        };
        let asker = Asker::Client(call);
        Some(Event::Coordinate { asker, request })
    }

    fn is_awaited(&self, call: Call) -> bool {
        let client = &self.clients[call.client];
        client.attempt == call.attempt && client.step != Step::Stopped
    }

    fn on_reply(&mut self, call: Call, response: &TxnResponse) -> Result<(), Violation> {
        if !self.is_awaited(call) {
            return Ok(());
        }
        let outcome = self.clients[call.client].on_response(response);
        self.on_client_outcome(call, outcome)
    }

    fn on_produced(&mut self, call: Call, error: ErrorCode) -> Result<(), Violation> {
        self.checker.count("Produce", error);
        if !self.is_awaited(call) {
            return Ok(());
        }
        let outcome = self.clients[call.client].on_produced(error);
        self.on_client_outcome(call, outcome)
    }

    fn on_client_outcome(&mut self, call: Call, outcome: ClientOutcome) -> Result<(), Violation> {
        let index = call.client;
        let client = &mut self.clients[index];
        client.attempt += 1;
        client.retries = 0;
        let (transaction, age_ms) = (client.transaction, self.queue.now_ms() - client.begun_ms);
        let has_timed_out = transaction > 0 && age_ms >= i64::from(self.plan.timeout_ms);
        let mut delay_ms = 0;
        match outcome {
            ClientOutcome::Nothing => {}
            ClientOutcome::Written(partition) => {
                let nth = client.written as u32 - 1;
                let value = Value {
                    client: index,
                    transaction,
                    nth,
                };
                self.checker.on_written(partition, value);
                delay_ms = if self.random.chance(200) { self.plan.think_ms_max } else { 0 };
            }
            ClientOutcome::Ended(committed) => self.checker.on_ended(index, transaction, committed),
            ClientOutcome::Lost(error) => demand!(
                has_timed_out || self.checker.has_successor(index),
                "{index} is told {error} after {age_ms} ms, and nobody has taken its place"
            ),
            // As on Kafka, the application has to make a new producer.
            ClientOutcome::Fatal(error) if has_timed_out || error == ErrorCode::InvalidTxnState && client.has_added_nothing() => {
                let id = client.id;
                if !self.checker.has_successor(index) && self.clients.len() < CLIENTS_MAX {
                    self.start_client(id);
                }
            }
            ClientOutcome::Fatal(error) => self.checker.on_fatal(index, error)?,
            ClientOutcome::Again => delay_ms = 100,
        }
        let after_ms = self.random.between(0..=delay_ms);
        self.queue.after(after_ms, Event::Wake(index));
        Ok(())
    }

    /// The same again on another connection. A batch is given up at some time, and its transaction with it.
    fn on_give_up(&mut self, call: Call) {
        if !self.is_awaited(call) {
            return;
        }
        let connection = self.number();
        let retries_max = if self.random.chance(300) { 0 } else { 5 };
        let offsets = self.plan.partitions;
        let client = &mut self.clients[call.client];
        client.connection = connection;
        client.retries += 1;
        if client.retries > retries_max && client.step == Step::Writing {
            match client.ask() {
                // Without numbers, they need no other epoch.
                Some(Ask::Produce(partition)) if partition == offsets => client.step = Step::Aborting,
                _ => client.give_up(),
            }
            client.retries = 0;
        }
        self.queue.after(1, Event::Wake(call.client));
    }

    // --- the coordinator

    fn coordinate(&mut self, asker: Asker, request: TxnRequest) {
        if let (Asker::Client(call), TxnRequest::InitProducerId { .. }) = (asker, &request) {
            self.checker.on_init_received(call.client, self.queue.now_ms());
        }
        let token = ReplyToken(self.number());
        self.askers.insert(token, asker);
        let now_ms = self.queue.now_ms();
        match &mut self.coordinator.shard {
            Some(shard) => {
                let decision = shard.decide(now_ms, &caller(), token, Uuid::nil(), request);
                self.decide(decision);
            }
            None => self.reply(token, refusal(&request)),
        }
    }

    fn decide(&mut self, decision: TxnDecision) {
        let early = self.coordinator.carry_out(decision, self.mutant);
        self.carry_out(early);
        let (incarnation, end) = (self.coordinator.incarnation, self.coordinator.end());
        let delay_ms = self.random.between(0..=self.plan.commit_delay_ms_max);
        self.queue.after(delay_ms, Event::Decided { incarnation, end });
        let now_ms = self.queue.now_ms();
        let next_ms = self.coordinator.shard.as_ref().and_then(|shard| shard.next_timer_ms());
        let next_ms = next_ms.map(|at_ms| at_ms.max(now_ms));
        if let Some(at_ms) = next_ms.filter(|at_ms| self.timers_at_ms.is_none_or(|earlier_ms| *at_ms < earlier_ms)) {
            self.timers_at_ms = Some(at_ms);
            self.queue.at(at_ms, Event::Timers { incarnation });
        }
    }

    fn on_timers(&mut self, incarnation: u32) {
        let now_ms = self.queue.now_ms();
        if incarnation != self.coordinator.incarnation || self.timers_at_ms != Some(now_ms) {
            return;
        }
        self.timers_at_ms = None;
        if let Some(shard) = &mut self.coordinator.shard {
            let decision = shard.on_timers(now_ms);
            self.decide(decision);
        }
    }

    fn lose_coordinator(&mut self) {
        let is_other_node = self.random.chance(700);
        self.coordinator.lose(is_other_node, &mut self.random);
        if is_other_node {
            // With connections of its own.
            self.marker_connections.fill(0);
        }
        // The same node needs no election, and often loads while its markers are in flight.
        let after_ms = self.random.between(0..=if is_other_node { 1_000 } else { 20 });
        self.queue.after(after_ms, Event::CoordinatorLoaded);
    }

    fn load(&mut self) -> Result<(), Violation> {
        let connection = self.next_number;
        self.coordinator.load(&self.config, connection)?;
        self.timers_at_ms = None;
        let now_ms = self.queue.now_ms();
        if let Some(shard) = &mut self.coordinator.shard {
            let decision = shard.on_loaded(now_ms);
            self.decide(decision);
        }
        Ok(())
    }

    fn carry_out(&mut self, effects: Vec<TxnEffect>) {
        for effect in effects {
            match effect {
                Effect::Reply { token, response } => self.reply(token, response),
                Effect::Do(TxnAction::AllocateProducerId) => {
                    let fresh = self.number();
                    let request = TxnRequest::ProducerId(Some(fresh as i64));
                    let asker = Asker::Nobody;
                    self.queue.after(5, Event::Coordinate { asker, request });
                }
                Effect::Do(TxnAction::ReportEviction(_) | TxnAction::ReportRecordTooLarge { .. }) => {
                    unreachable!("there are few ids and partitions")
                }
                Effect::Do(TxnAction::WriteMarkers {
                    id,
                    producer,
                    committed,
                    protocol,
                    partitions,
                    ..
                }) => {
                    let marker = Marker {
                        producer_id: producer.id,
                        epoch: producer.epoch,
                        coordinator_epoch: self.coordinator.epoch as i32,
                        has_own_epoch: protocol == Protocol::V2,
                        connection: 0,
                    };
                    for partition in partitions {
                        self.send_marker(&id, partition.partition as usize, marker, committed);
                    }
                    if self.random.chance(self.plan.reload_per_mille) {
                        self.queue.after(1, Event::CoordinatorReloads);
                    }
                }
            }
        }
    }

    fn reply(&mut self, token: ReplyToken, response: TxnResponse) {
        match self.askers.remove(&token) {
            Some(Asker::Client(call)) => {
                let (what, error) = wording(&response);
                self.checker.count(what, error);
                if error == ErrorCode::NetworkException {
                    // The connection is closed.
                    self.queue.after(1, Event::GiveUp(call));
                } else {
                    self.send(Event::Reply { call, response });
                }
            }
            Some(Asker::Leader { epoch, ticket, produce }) => {
                let reply = match response {
                    TxnResponse::Verify(errors) => errors[0],
                    other => wording(&other).1,
                };
                self.send(Event::Verified {
                    epoch,
                    ticket,
                    produce,
                    reply,
                });
            }
            Some(Asker::Nobody) | None => {}
        }
    }

    // --- the end

    /// Every transaction has ended, though no client is left.
    fn inspect(&mut self) -> Result<(), Violation> {
        self.is_done = true;
        for (index, partition) in self.partitions.iter().enumerate() {
            let (stable, end) = (partition.last_stable_offset(), partition.end());
            demand!(stable == end, "readers of {index} stand at {stable} of {end} for ever");
        }
        let unfinished = self.unfinished();
        demand!(unfinished.is_empty(), "{unfinished:?} never end");
        let last = self.partitions.len() - 1;
        let offsets = offsets(&self.partitions[last]).collect();
        self.checker.finish(last, &offsets)
    }
}

impl World {
    /// As ListTransactions shows them to people.
    fn unfinished(&mut self) -> Vec<String> {
        let request = TxnRequest::List {
            states: ["Ongoing", "PrepareCommit", "PrepareAbort"].map(str::to_owned).to_vec(),
            producer_ids: Vec::new(),
            open_for_ms: None,
        };
        let (now_ms, token) = (self.queue.now_ms(), ReplyToken(self.number()));
        let Some(shard) = &mut self.coordinator.shard else {
            return vec!["no coordinator".to_owned()];
        };
        let decision = shard.decide(now_ms, &caller(), token, Uuid::nil(), request);
        let listed = decision.effects.into_iter().filter_map(|effect| match effect {
            Effect::Reply {
                response: TxnResponse::List(listed),
                ..
            } => Some(listed),
            _ => None,
        });
        listed
            .flatten()
            .map(|found| format!("{} {}", found.transactional_id, found.transaction_state))
            .collect()
    }
}

fn caller() -> Caller {
    Caller {
        client_id: String::new(),
        client_host: String::new(),
        api_version: 0,
        connection: 0,
    }
}

fn offsets(partition: &Partition) -> impl Iterator<Item = (usize, u32)> {
    let shards = partition.groups.iter();
    shards.flat_map(|groups| {
        groups
            .offsets()
            .map(|found| (found.partition as usize, found.committed.offset as u32))
    })
}

fn topic_partition(partition: usize) -> TopicPartition {
    TopicPartition {
        topic: "t".to_owned(),
        partition: partition as i32,
    }
}

/// What a node says that does not coordinate.
fn refusal(request: &TxnRequest) -> TxnResponse {
    let error = ErrorCode::NotCoordinator;
    match request {
        TxnRequest::InitProducerId { .. } => TxnResponse::InitProducerId(Err(error)),
        TxnRequest::AddPartitions { .. } => TxnResponse::AddPartitions(error),
        TxnRequest::EndTxn { .. } => TxnResponse::EndTxn(Err(error)),
        TxnRequest::Verify { .. } => TxnResponse::Verify(vec![error]),
        _ => TxnResponse::Acknowledged,
    }
}

fn wording(response: &TxnResponse) -> (&'static str, ErrorCode) {
    match response {
        TxnResponse::InitProducerId(allocated) => ("InitProducerId", allocated.err().unwrap_or_default()),
        TxnResponse::AddPartitions(error) => ("AddPartitions", *error),
        TxnResponse::EndTxn(ended) => ("EndTxn", ended.err().unwrap_or_default()),
        _ => ("other", ErrorCode::None),
    }
}
