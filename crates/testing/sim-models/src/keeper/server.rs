//! One member: the machine, and what the service around it does for its clients (`docs/internals/keeper.md`, "The service").

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use bytes::Bytes;
use dohle_keeper::messages::{Request, Response, WatcherEvent, Write};
use dohle_keeper::{
    Applied, Caller, Code, Decision, KeeperConfig, Leader, Lease, Member, Now, Outcome, SessionId, State, Transaction, Zxid, write_response,
};

use super::Mutant;
use dohle_sim_core::violation::Violation;

#[derive(Debug, Clone)]
pub(super) enum ToClient {
    Greeted {
        session: SessionId,
        password: [u8; 16],
        timeout_ms: i32,
    },
    /// There is no such session any more.
    Expired,
    Reply {
        xid: i32,
        zxid: Zxid,
        result: Result<Response, Code>,
    },
    Event {
        zxid: Zxid,
        event: WatcherEvent,
    },
    Closed,
}

#[derive(Debug, Clone)]
pub(super) enum LeaderRequest {
    Open {
        timeout_ms: i32,
        password: [u8; 16],
    },
    Resume(Known),
    Write(Write),
    Close,
    /// What has been decided by now?
    End,
    Touch(Vec<SessionId>),
}

/// A session as its client knows it.
#[derive(Debug, Clone, Copy)]
pub(super) struct Known {
    pub(super) session: SessionId,
    pub(super) password: [u8; 16],
    pub(super) timeout_ms: i32,
}

/// A client that wants to be connected.
#[derive(Debug, Clone)]
pub(super) struct Attempt {
    pub(super) connection: u64,
    pub(super) known: Option<Known>,
    pub(super) seen: Zxid,
    pub(super) timeout_ms: i32,
    pub(super) password: [u8; 16],
}

#[derive(Debug, Clone, Copy)]
pub(super) struct RequestId {
    pub(super) session: SessionId,
    attached: Zxid,
    xid: i32,
}

#[derive(Debug, Clone)]
pub(super) enum Asker {
    Client(RequestId),
    /// It has seen more than this member.
    CatchesUp(Attempt),
    Connects(Attempt),
    Reports(Vec<SessionId>),
}

#[derive(Debug, Clone)]
pub(super) enum LeaderOutcome {
    /// This transaction, once it is committed.
    Proposed(Zxid),
    /// Nothing changes. The answer may leave when this transaction is applied.
    Settled { after: Zxid, result: Result<Response, Code> },
}

#[derive(Debug)]
pub(super) enum Out {
    Send(u64, ToClient),
    Ask(LeaderRequest, Asker),
}

#[derive(Debug)]
enum PendingRequest {
    Here(Request),
    /// The leader may have got it.
    Leader {
        leader_request: LeaderRequest,
        write: Option<Write>,
        is_passed: bool,
    },
    Completed(Result<Response, Code>),
}

#[derive(Debug)]
struct Connected {
    connection: u64,
    attached: Zxid,
    lease: Lease,
    asked: VecDeque<(i32, PendingRequest)>,
    leaves: bool,
}

#[derive(Debug)]
pub(super) struct Leading {
    pub(super) term: u64,
    pub(super) machine: Leader,
}

/// What waits for a transaction.
#[derive(Debug)]
enum Due {
    Reply(RequestId, Result<Response, Code>),
    Ask(Attempt),
    /// The transaction that opens or resumes the session, and when the leader was asked for it.
    Connect(Attempt, Zxid, i64),
}

#[derive(Debug)]
pub(super) struct Server {
    pub(super) state: State,
    /// The time of the event that it handles.
    pub(super) now_ms: i64,
    member: Member,
    mutant: Option<Mutant>,
    /// Entries of the log.
    pub(super) applied: usize,
    pub(super) leading: Option<Leading>,
    /// The term of the leader that gets its questions.
    pub(super) follows: Option<u64>,
    clients: BTreeMap<SessionId, Connected>,
    due: BTreeMap<Zxid, Vec<Due>>,
    /// Questions that wait for a leader.
    unasked: Vec<(LeaderRequest, Asker)>,
    touched: BTreeSet<SessionId>,
    /// See [`Server::expire_on_follower`].
    last_contact_ms: BTreeMap<SessionId, i64>,
    out: Vec<Out>,
    /// A part of the disk: a state, and how many entries it has.
    snapshot: Option<(usize, Vec<Bytes>)>,
}

impl Server {
    pub(super) fn new(mutant: Option<Mutant>) -> Server {
        Server {
            state: State::new(1),
            now_ms: 0,
            member: Member::new(None),
            mutant,
            applied: 0,
            leading: None,
            follows: None,
            clients: BTreeMap::new(),
            due: BTreeMap::new(),
            unasked: Vec::new(),
            touched: BTreeSet::new(),
            last_contact_ms: BTreeMap::new(),
            out: Vec::new(),
            snapshot: None,
        }
    }

    pub(super) fn take_out(&mut self) -> Vec<Out> {
        mem::take(&mut self.out)
    }

    pub(super) fn write_snapshot(&mut self) -> (usize, Vec<Bytes>) {
        let snapshot = (self.applied, self.state.snapshot().collect());
        self.snapshot = Some(snapshot.clone());
        snapshot
    }

    /// The process has ended, and another one begins with what is on the disk.
    pub(super) fn restart(&mut self) -> Result<(), Violation> {
        let snapshot = self.snapshot.take();
        *self = Server::new(self.mutant);
        snapshot.map_or(Ok(()), |snapshot| self.go_over_to(snapshot))
    }

    /// The clients of this member connect again, because nobody can say which of their watches would have fired.
    pub(super) fn go_over_to(&mut self, (applied, pieces): (usize, Vec<Bytes>)) -> Result<(), Violation> {
        let loaded = State::load(2, &mut pieces.iter().cloned());
        self.state = loaded.map_err(|error| Violation(format!("a snapshot cannot be loaded: {error}")))?;
        self.applied = applied;
        self.snapshot = Some((applied, pieces));
        self.end_all();
        self.on_reached();
        Ok(())
    }

    // --- clients

    pub(super) fn connect(&mut self, attempt: Attempt) {
        if attempt.seen > self.state.zxid() {
            self.ask(LeaderRequest::End, Asker::CatchesUp(attempt));
        } else {
            self.ask_for(attempt);
        }
    }

    fn ask_for(&mut self, attempt: Attempt) {
        let leader_request = match attempt.known {
            Some(known) => LeaderRequest::Resume(known),
            None => LeaderRequest::Open {
                timeout_ms: attempt.timeout_ms,
                password: attempt.password,
            },
        };
        self.ask(leader_request, Asker::Connects(attempt));
    }

    pub(super) fn ask(&mut self, leader_request: LeaderRequest, asker: Asker) {
        if self.follows.is_some() {
            self.out.push(Out::Ask(leader_request, asker));
        } else {
            self.unasked.push((leader_request, asker));
        }
    }

    pub(super) fn disconnect(&mut self, connection: u64) {
        let mut clients = self.clients.iter();
        let gone = clients
            .find(|(_, client)| client.connection == connection)
            .map(|(session, _)| *session);
        gone.into_iter().for_each(|session| self.end(session));
    }

    /// Closes the connection of a client, behind what it has been sent.
    fn end(&mut self, session: SessionId) {
        if let Some(client) = self.clients.remove(&session) {
            self.out.push(Out::Send(client.connection, ToClient::Closed));
        }
        self.member.disconnect(session);
    }

    fn end_all(&mut self) {
        let sessions: Vec<SessionId> = self.clients.keys().copied().collect();
        sessions.into_iter().for_each(|session| self.end(session));
    }

    /// Disconnects the clients whose leases have ended, and returns their connections.
    pub(super) fn end_leases(&mut self) -> Vec<u64> {
        let ended = self.clients.iter().filter(|(_, client)| client.lease.has_ended(self.now_ms));
        let (sessions, connections): (Vec<SessionId>, _) = ended.map(|(session, client)| (*session, client.connection)).unzip();
        sessions.into_iter().for_each(|session| self.end(session));
        connections
    }

    pub(super) fn receive(&mut self, connection: u64, xid: i32, request: Request) {
        let Some((session, client)) = self.clients.iter_mut().find(|(_, client)| client.connection == connection) else {
            return;
        };
        let session = *session;
        client.lease.on_contact(self.now_ms);
        self.touched.insert(session);
        let leader = |leader_request, write| PendingRequest::Leader {
            leader_request,
            write,
            is_passed: false,
        };
        let pending = match request {
            Request::Ping => {
                let reply = ToClient::Reply {
                    xid,
                    zxid: self.state.zxid(),
                    result: Ok(Response::Empty),
                };
                return self.out.push(Out::Send(connection, reply));
            }
            Request::Write(write) => leader(LeaderRequest::Write(write.clone()), Some(write)),
            Request::CloseSession => leader(LeaderRequest::Close, None),
            Request::Sync { .. } => leader(LeaderRequest::End, None),
            request => PendingRequest::Here(request),
        };
        client.asked.push_back((xid, pending));
        self.pass_on(session);
        self.serve(session);
    }

    /// Passes on to the leader what it has not got yet.
    fn pass_on(&mut self, session: SessionId) {
        let Some(client) = self.clients.get_mut(&session).filter(|_| self.follows.is_some()) else {
            return;
        };
        for (xid, pending) in &mut client.asked {
            if let PendingRequest::Leader {
                leader_request,
                is_passed: is_passed @ false,
                ..
            } = pending
            {
                *is_passed = true;
                let request_id = RequestId {
                    session,
                    attached: client.attached,
                    xid: *xid,
                };
                self.out.push(Out::Ask(leader_request.clone(), Asker::Client(request_id)));
            }
        }
    }

    /// Answers what is not behind something that waits for the leader.
    fn serve(&mut self, session: SessionId) {
        let Some(client) = self.clients.get_mut(&session) else { return };
        while let Some((xid, pending)) = client
            .asked
            .pop_front_if(|(_, pending)| !matches!(pending, PendingRequest::Leader { .. }))
        {
            let result = match pending {
                PendingRequest::Completed(result) => result,
                PendingRequest::Here(request) => {
                    let reply = self.member.respond(&self.state, session, &request);
                    let reply = reply.expect("only writes are for the leader");
                    let missed = reply.events.into_iter().map(|event| ToClient::Event { zxid: Zxid(-1), event });
                    self.out.extend(missed.map(|event| Out::Send(client.connection, event)));
                    reply.response
                }
                PendingRequest::Leader { .. } => unreachable!("it waits for the leader"),
            };
            let reply = ToClient::Reply {
                xid,
                zxid: self.state.zxid(),
                result,
            };
            self.out.push(Out::Send(client.connection, reply));
        }
        if client.leaves && client.asked.is_empty() {
            self.end(session);
        }
    }

    // --- the log

    pub(super) fn apply(&mut self, transaction: Transaction) -> Result<(), Violation> {
        let xid = transaction.xid;
        let applied = self.state.apply(transaction);
        let applied = applied.map_err(|contradiction| Violation(contradiction.to_string()))?;
        let is_delayed = self.mutant == Some(Mutant::WatchAfterAnswer);
        if !is_delayed {
            self.notify(&applied);
        }
        for outcome in &applied.outcomes {
            match outcome {
                // A connection that is served too early is the one that this transaction connects.
                Outcome::SessionResumed(session) if !self.is_attached(*session, applied.zxid) => self.end(*session),
                Outcome::SessionClosed(session) if xid == 0 => self.end(*session),
                Outcome::SessionClosed(session) => {
                    if let Some(client) = self.clients.get_mut(session) {
                        client.leaves = true;
                    }
                }
                _ => {}
            }
        }
        if xid != 0 {
            let outcomes = applied.outcomes.clone();
            self.settle(applied.session, xid, |write| match write {
                Some(write) => Ok(write_response(write, outcomes)),
                None => Ok(Response::Empty),
            });
        }
        if is_delayed {
            self.notify(&applied);
        }
        self.on_reached();
        Ok(())
    }

    fn is_attached(&self, session: SessionId, at: Zxid) -> bool {
        self.clients.get(&session).is_some_and(|client| client.attached == at)
    }

    fn notify(&mut self, applied: &Applied) {
        for (session, zxid, event) in self.member.notify(applied) {
            let client = &self.clients[&session];
            self.out.push(Out::Send(client.connection, ToClient::Event { zxid, event }));
        }
    }

    fn settle(&mut self, session: SessionId, wanted: i32, result: impl FnOnce(Option<&Write>) -> Result<Response, Code>) {
        let Some(client) = self.clients.get_mut(&session) else { return };
        let mut pending_requests = client.asked.iter_mut();
        let pending = pending_requests.find(|(xid, pending)| *xid == wanted && matches!(pending, PendingRequest::Leader { .. }));
        if let Some((_, pending)) = pending
            && let PendingRequest::Leader { write, .. } = pending
        {
            *pending = PendingRequest::Completed(result(write.as_ref()));
            self.serve(session);
        }
    }

    fn on_reached(&mut self) {
        while let Some(first) = self.due.first_entry()
            && *first.key() <= self.state.zxid()
        {
            for due in first.remove() {
                match due {
                    Due::Reply(request_id, result) => self.settle_request(request_id, result),
                    Due::Ask(attempt) => self.ask_for(attempt),
                    Due::Connect(attempt, attached, sent_ms) => self.greet(&attempt, attached, sent_ms),
                }
            }
        }
    }

    fn settle_request(&mut self, request_id: RequestId, result: Result<Response, Code>) {
        if self
            .clients
            .get(&request_id.session)
            .is_some_and(|client| client.attached == request_id.attached)
        {
            self.settle(request_id.session, request_id.xid, |_| result);
        }
    }

    /// The transaction that opens or resumes the session is applied, or will never be.
    fn greet(&mut self, attempt: &Attempt, attached: Zxid, sent_ms: i64) {
        let id = attempt.known.map_or(SessionId(attached.0), |known| known.session);
        let is_early = self.mutant == Some(Mutant::ClientGoesBack);
        let session = self.state.session(id).filter(|session| session.attached == attached || is_early);
        let leased = session.map(|session| (session, Lease::new(session.timeout_ms, sent_ms)));
        let Some((session, lease)) = leased.filter(|(_, lease)| !lease.has_ended(self.now_ms)) else {
            return self.out.push(Out::Send(attempt.connection, ToClient::Closed));
        };
        let greeting = ToClient::Greeted {
            session: id,
            password: *session.password(),
            timeout_ms: session.timeout_ms,
        };
        let client = Connected {
            connection: attempt.connection,
            attached,
            lease,
            asked: VecDeque::new(),
            leaves: false,
        };
        self.member.connect(id, "127.0.0.1");
        self.clients.insert(id, client);
        self.out.push(Out::Send(attempt.connection, greeting));
    }

    // --- the leader, here or elsewhere

    pub(super) fn on_leader_outcome(&mut self, (asker, sent_ms): (Asker, i64), outcome: LeaderOutcome) {
        let (due, after) = match (asker, outcome) {
            // The transaction itself leads to the answer.
            (Asker::Client(_), LeaderOutcome::Proposed(_)) => return,
            (Asker::Reports(sessions), _) => {
                for (_, client) in self.clients.iter_mut().filter(|(session, _)| sessions.contains(session)) {
                    client.lease.on_confirmed(sent_ms, self.now_ms);
                }
                return;
            }
            (Asker::Client(request_id), LeaderOutcome::Settled { after, result }) => (Due::Reply(request_id, result), after),
            (Asker::CatchesUp(attempt), LeaderOutcome::Settled { after, .. }) => (Due::Ask(attempt), after),
            (Asker::Connects(attempt), LeaderOutcome::Proposed(zxid)) => {
                let is_early = self.mutant == Some(Mutant::ClientGoesBack);
                (Due::Connect(attempt, zxid, sent_ms), if is_early { Zxid(0) } else { zxid })
            }
            (Asker::Connects(attempt), LeaderOutcome::Settled { .. }) => {
                return self.out.push(Out::Send(attempt.connection, ToClient::Expired));
            }
            (Asker::CatchesUp(_), LeaderOutcome::Proposed(_)) => unreachable!("it has proposed nothing"),
        };
        self.due.entry(after).or_default().push(due);
        self.on_reached();
    }

    /// The leader of this term gets the questions from now on.
    pub(super) fn follow(&mut self, term: u64) {
        if self.follows == Some(term) {
            return;
        }
        self.lose_leader_requests();
        self.follows = Some(term);
        let unasked = mem::take(&mut self.unasked).into_iter();
        self.out
            .extend(unasked.map(|(leader_request, asker)| Out::Ask(leader_request, asker)));
        let sessions: Vec<SessionId> = self.clients.keys().copied().collect();
        sessions.into_iter().for_each(|session| self.pass_on(session));
    }

    /// Nobody knows what has become of the questions that are on their way: their clients have to connect again and look.
    pub(super) fn lose_leader_requests(&mut self) {
        let waits = |client: &Connected| {
            client
                .asked
                .iter()
                .any(|(_, pending)| matches!(pending, PendingRequest::Leader { is_passed: true, .. }))
        };
        let waiting = self.clients.iter().filter(|(_, client)| waits(client)).map(|(session, _)| *session);
        let waiting: Vec<SessionId> = waiting.collect();
        waiting.into_iter().for_each(|session| self.end(session));
        self.follows = None;
    }

    pub(super) fn lead(&mut self, config: &KeeperConfig, term: u64, now: Now) {
        let machine = Leader::new(config.clone(), &self.state, term, now);
        self.leading = Some(Leading { term, machine });
        self.follow(term);
    }

    /// The report of the sessions that were heard since the last one, once there is a leader.
    pub(super) fn take_report(&mut self) -> Option<(LeaderRequest, Asker)> {
        if self.follows.is_none() || self.touched.is_empty() {
            return None;
        }
        let sessions = Vec::from_iter(mem::take(&mut self.touched));
        Some((LeaderRequest::Touch(sessions.clone()), Asker::Reports(sessions)))
    }

    /// What the leader says: a transaction, or an answer for when another one is applied. `None` if this member does not lead.
    #[allow(clippy::type_complexity, reason = "a decision, without the cases that do not come")]
    pub(super) fn decide(
        &mut self,
        now: Now,
        leader_request: &LeaderRequest,
        asker: &Asker,
    ) -> Option<Result<Transaction, (Zxid, Result<Response, Code>)>> {
        let (state, machine) = (&self.state, &mut self.leading.as_mut()?.machine);
        let caller = |asker: &Asker| match asker {
            Asker::Client(request_id) => Caller {
                session: request_id.session,
                attached: request_id.attached,
                xid: request_id.xid,
                ids: &[],
            },
            _ => unreachable!("only clients change something"),
        };
        let decision = match leader_request {
            LeaderRequest::Open { timeout_ms, password } => {
                let opened = machine.open(state, now, *timeout_ms, *password);
                Decision::Propose(opened.expect("there are few sessions"))
            }
            LeaderRequest::Resume(known) => match machine.resume(state, now, known.session, known.timeout_ms, &known.password) {
                Some(resumed) => Decision::Propose(resumed),
                None => return Some(Err((machine.decided(), Err(Code::SessionExpired)))),
            },
            LeaderRequest::Write(write) => machine.decide(state, now, &caller(asker), write),
            LeaderRequest::Close => machine.close(state, now, &caller(asker)),
            LeaderRequest::Touch(sessions) => {
                sessions.iter().for_each(|session| machine.touch(state, now, *session));
                return Some(Err((machine.decided(), Ok(Response::Empty))));
            }
            LeaderRequest::End => return Some(Err((machine.decided(), Ok(Response::Empty)))),
        };
        Some(match decision {
            Decision::Propose(transaction) => Ok(transaction),
            Decision::Refuse { after, response } => Err((after, response)),
            Decision::ChangeMembers(_) => unreachable!("nobody asks for that"),
        })
    }

    /// Sessions that have ended by the clock of this member.
    pub(super) fn on_timers(&mut self, now: Now) -> Vec<Transaction> {
        match &mut self.leading {
            Some(leading) if leading.machine.next_timer_ms() <= now.steady_ms => leading.machine.on_timers(&self.state, now),
            _ => Vec::new(),
        }
    }

    /// The seeded bug of a follower that ends the sessions which it has not heard of, although others may have.
    pub(super) fn expire_on_follower(&mut self, now: Now) {
        for (id, session) in self.state.sessions() {
            let last_contact_ms = self.last_contact_ms.entry(id).or_insert(now.steady_ms);
            if self.touched.contains(&id) {
                *last_contact_ms = now.steady_ms;
            } else if now.steady_ms - *last_contact_ms > i64::from(session.timeout_ms) {
                let request_id = RequestId {
                    session: id,
                    attached: session.attached,
                    xid: 0,
                };
                self.out.push(Out::Ask(LeaderRequest::Close, Asker::Client(request_id)));
            }
        }
    }
}
