//! The event loop of a run: a phase with faults, then one without, in which all members have to agree.

use std::collections::BTreeMap;

use dohle_keeper::messages::{Request, Response, WatcherEvent, Write, xid};
use dohle_keeper::{Code, Now, Transaction, Zxid};

use super::Mutant;
use super::check::Checker;
use super::client::Client;
use super::log::Log;
use super::plan::Plan;
use super::server::{Asker, Attempt, Known, LeaderOutcome, LeaderRequest, Out, Server, ToClient};
use dohle_sim_core::queue::Queue;
use dohle_sim_core::random::Random;
use dohle_sim_core::trace::Trace;
use dohle_sim_core::violation::{Violation, demand};

mod clients;
mod members;

const START_MS: i64 = 1_000_000;
/// A run that takes more is caught in a loop.
const EVENTS_MAX: u64 = 500_000;
/// Members look after their duties so often.
const TICK_MS: i64 = 100;
/// After the faults, every session gets its leader's attention for longer than any timeout.
const REST_MS: i64 = 10_000;
/// By then the last pause or restart is over, and so is every lease that it has left unconfirmed.
const CALM_AFTER_MS: i64 = 7_000;

/// Who waits for the leader's response, and when the request was sent.
type Asked = (Asker, i64);

#[derive(Debug, Clone)]
enum ToServer {
    Connect(Attempt),
    Ask(i32, Request),
    Close,
}

/// Frames arrive in their order, until the connection breaks.
#[derive(Debug)]
struct Connection {
    client: usize,
    server: usize,
    /// When the last frame arrives that was sent in each direction; never, if it is broken.
    arrives_ms: [i64; 2],
}

#[derive(Debug, Clone)]
enum Event {
    Wake(usize),
    ToServer(u64, ToServer),
    ToClient(u64, ToClient),
    /// A question of a member for the leader. The number is that of its connection.
    Ask {
        from: usize,
        link: u64,
        to: usize,
        leader_request: LeaderRequest,
        asker: Asked,
    },
    /// A refusal leaves if its leader still leads, and everything that it has decided before is committed.
    Confirm {
        to: usize,
        link: u64,
        by: usize,
        term: u64,
        asker: Asked,
        outcome: LeaderOutcome,
    },
    LeaderReply {
        to: usize,
        link: u64,
        asker: Asked,
        outcome: LeaderOutcome,
    },
    Stored {
        member: usize,
        term: u64,
        end: usize,
    },
    Apply {
        member: usize,
        end: usize,
    },
    Tick(usize),
    Elect {
        term: u64,
    },
    LeaderChanges,
    MemberFails,
    MemberReturns(usize),
    MemberGoesOn(usize),
    ClientFails,
    Heal,
    Inspect,
}

#[derive(Debug, Clone, Copy, Default)]
struct Health {
    is_down: bool,
    /// What arrives meanwhile is held, in its order.
    is_paused: bool,
    /// The end of its last pause.
    resumed_ms: i64,
    /// The other members cannot be reached until then.
    cut_until_ms: i64,
}

pub(super) struct World {
    pub(super) trace: Trace,
    pub(super) checker: Checker,
    pub(super) events: u64,
    mutant: Option<Mutant>,
    random: Random,
    queue: Queue<Event>,
    plan: Plan,
    log: Log,
    servers: Vec<Server>,
    health: Vec<Health>,
    /// What has arrived at each member while it was paused.
    held: Vec<Vec<Event>>,
    /// How far the clock of each member is off.
    skew_ms: Vec<i64>,
    /// The connection of each member to the leader, and when its last question and answer arrive.
    links: Vec<(u64, [i64; 2])>,
    clients: Vec<Client>,
    connections: BTreeMap<u64, Connection>,
    next_number: u64,
    is_healed: bool,
    is_done: bool,
}

impl World {
    pub(super) fn new(seed: u64, mutant: Option<Mutant>, print: bool) -> World {
        let mut random = Random::new(seed);
        let plan = Plan::draw(&mut random);
        let mut world = World {
            trace: Trace::new(print),
            checker: Checker::new(),
            events: 0,
            mutant,
            queue: Queue::starting_at(START_MS),
            log: Log::new(plan.members),
            servers: (0..plan.members).map(|_| Server::new(mutant)).collect(),
            health: vec![Health::default(); plan.members],
            held: (0..plan.members).map(|_| Vec::new()).collect(),
            skew_ms: (0..plan.members).map(|_| random.between(-5_000..=5_000)).collect(),
            links: vec![(0, [0; 2]); plan.members],
            clients: (0..plan.clients).map(|_| Client::default()).collect(),
            connections: BTreeMap::new(),
            next_number: 0,
            is_healed: false,
            is_done: false,
            random,
            plan,
        };
        world.queue.after(0, Event::Elect { term: 0 });
        world.queue.after(world.plan.chaos_ms, Event::Heal);
        (0..world.plan.members).for_each(|member| world.queue.after(1, Event::Tick(member)));
        (0..world.plan.clients).for_each(|client| world.queue.after(1, Event::Wake(client)));
        world.again(world.plan.members_fail_every_ms, Event::MemberFails);
        world.again(world.plan.leaders_change_every_ms, Event::LeaderChanges);
        world.again(world.plan.clients_fail_every_ms, Event::ClientFails);
        world
    }

    pub(super) fn run(&mut self) -> Result<(), Violation> {
        while !self.is_done {
            let Some(event) = self.queue.pop() else { break };
            self.events += 1;
            demand!(self.events < EVENTS_MAX, "there is no end to it");
            if let Some(member) = self.addressee(&event) {
                let health = self.health[member];
                match event {
                    Event::Tick(_) if health.is_paused => {
                        self.queue.after(TICK_MS, event);
                        continue;
                    }
                    Event::Tick(_) => {}
                    _ if health.is_paused => {
                        self.held[member].push(event);
                        continue;
                    }
                    _ if health.is_down => continue,
                    _ => {}
                }
            }
            if !matches!(event, Event::Tick(_)) {
                self.trace.line(self.queue.now_ms(), format_args!("{event:?}"));
            }
            self.on_event(event)?;
        }
        Ok(())
    }

    /// The member that has to do something about an event.
    fn addressee(&self, event: &Event) -> Option<usize> {
        match event {
            Event::ToServer(connection, _) => self.connections.get(connection).map(|connection| connection.server),
            Event::Ask { to: member, .. }
            | Event::Confirm { by: member, .. }
            | Event::LeaderReply { to: member, .. }
            | Event::Stored { member, .. }
            | Event::Apply { member, .. }
            | Event::Tick(member) => Some(*member),
            _ => None,
        }
    }

    fn on_event(&mut self, event: Event) -> Result<(), Violation> {
        if let Some(member) = self.addressee(&event) {
            self.servers[member].now_ms = self.queue.now_ms();
            self.end_leases(member)?;
        }
        match event {
            Event::Wake(client) => self.wake(client),
            Event::ToServer(connection, frame) => self.on_frame(connection, frame),
            Event::ToClient(connection, frame) => return self.on_server_frame(connection, frame),
            Event::Ask {
                from,
                link,
                to,
                leader_request,
                asker,
            } => return self.on_leader_request((from, link), to, &leader_request, asker),
            Event::Confirm {
                to,
                link,
                by,
                term,
                asker,
                outcome,
            } => self.confirm((to, link), (by, term), asker, outcome),
            Event::LeaderReply { to, link, asker, outcome } if self.links[to].0 == link => {
                self.servers[to].on_leader_outcome(asker, outcome);
                self.carry_out(to);
            }
            Event::LeaderReply { .. } => {}
            Event::Stored { member, term, end } => return self.on_stored(member, term, end),
            Event::Apply { member, end } => return self.apply(member, end),
            Event::Tick(member) => return self.tick(member),
            Event::Elect { term } => self.elect(term),
            Event::MemberReturns(member) => return self.restart(member),
            Event::MemberGoesOn(member) => return self.go_on(member),
            Event::LeaderChanges | Event::MemberFails | Event::ClientFails if self.is_healed => {}
            Event::LeaderChanges => {
                self.queue.after(0, Event::Elect { term: self.log.term });
                self.again(self.plan.leaders_change_every_ms, Event::LeaderChanges);
            }
            Event::MemberFails => self.harm_member(),
            Event::ClientFails => self.harm_client(),
            Event::Heal => {
                self.is_healed = true;
                self.health.iter_mut().for_each(|health| health.cut_until_ms = 0);
                self.queue.after(REST_MS, Event::Inspect);
            }
            Event::Inspect => return self.inspect(),
        }
        Ok(())
    }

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

    fn delay(&mut self, most_ms: i64) -> i64 {
        if self.is_healed { 1 } else { self.random.between(0..=most_ms) }
    }

    fn now(&self, member: usize) -> Now {
        let steady_ms = self.queue.now_ms();
        Now {
            wall_ms: steady_ms + self.skew_ms[member],
            steady_ms,
        }
    }

    fn inspect(&mut self) -> Result<(), Violation> {
        self.is_done = true;
        for server in &self.servers {
            self.checker.compare(&server.state)?;
        }
        let mut living = Vec::new();
        for (index, client) in self.clients.iter().enumerate().filter(|(_, client)| !client.is_dead) {
            demand!(
                client.is_connected && client.asked.is_empty(),
                "client {index} is not served: {:?}",
                client.asked
            );
            living.extend(client.known.map(|known| known.session));
        }
        self.checker.finish(&living)
    }
}
