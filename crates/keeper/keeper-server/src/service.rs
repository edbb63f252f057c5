//! The core of one member: its state, its connected clients, and the requests that wait for the leader. Everything happens under one lock,
//! which nobody holds while waiting.

mod authentication;
mod leases;
mod members;
mod report;

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use std::time::Instant;

use dohle_keeper::messages::Reconfig;
use dohle_keeper::{
    Applied, Caller, Code, Contradiction, Leader, Lease, Member, Now, Outcome, Session, SessionId, State, Transaction, Zxid,
};
use dohle_raft::Group;
use dohle_service::clock;
use dohle_storage::DirDisk;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot, watch};
use uuid::Uuid;

use crate::client::{Client, ClientRequest, Reply, Route};
use crate::config::{KeeperConfig, Roster};
use crate::connection::refusals::{Kind, RefusalLog};
use crate::leader_handle::LeaderHandle;
use crate::leader_request::{LeaderRequest, LeaderResponse, RequestId, Requester};
use crate::leading::{Batch, Leading};
use crate::metrics::Traffic;
use crate::outgoing::Outgoing;
use crate::peers::{EnsembleName, LeaderLink};
use crate::reconfiguration::next_roster;

pub(crate) use report::Reporting;

pub(crate) struct Service {
    inner: Mutex<Inner>,
    /// The leader has decided something.
    pub(crate) work: Arc<Notify>,
    /// A `reconfig` waits at the leader.
    pub(crate) reconfig_asked: Arc<Notify>,
    /// A client was heard, which the leader does not know yet.
    pub(crate) touched: Notify,
    /// Wakes the task that calls [`Service::run_timers`].
    pub(crate) timer_due: Notify,
    pub(crate) refusals: RefusalLog,
    /// Changes with the leader.
    leader_changes: watch::Sender<u64>,
}

struct Inner {
    config: KeeperConfig,
    started: Instant,
    /// Of this member.
    number: u64,
    /// What `/zookeeper/config` says.
    roster: Option<Roster>,
    /// It was started without data beside an ensemble that exists.
    joins: bool,
    /// Known to whoever speaks with other members.
    ensemble: EnsembleName,
    /// The Raft group, which owns this service, once it has started.
    group: Weak<Group>,
    state: State,
    member: Member,
    clients: HashMap<SessionId, Client>,
    leader_handle: LeaderHandle,
    /// The way to another member that leads. Questions go there as soon as this member knows that it does not lead itself.
    other: Option<LeaderLink>,
    /// What waits until this member has applied a transaction.
    due: BTreeMap<Zxid, Vec<Due>>,
    touched: Vec<SessionId>,
    /// Of all clients, also of those who have gone.
    traffic: Traffic,
}

enum Due {
    Reply(RequestId, Reply),
    Task(oneshot::Sender<()>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Ticket {
    pub(crate) session: SessionId,
    pub(crate) attached: Zxid,
}

/// What is known of a client before its first request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Origin<'a> {
    pub(crate) address: SocketAddr,
    /// The subject of its certificate, which the TLS handshake has verified.
    pub(crate) subject: Option<&'a str>,
}

/// Whether more is to be read from a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Flow {
    Open,
    /// Not before the client has got some of its answers.
    Full,
    /// The session has ended, or has gone to another connection.
    Over,
}

impl Service {
    pub(crate) fn new(state: State, config: &KeeperConfig, ensemble: EnsembleName) -> Service {
        let inner = Inner {
            config: config.clone(),
            started: Instant::now(),
            number: config.member,
            roster: None,
            joins: false,
            group: Weak::new(),
            ensemble,
            state,
            member: Member::new(config.super_digest.clone()).with_auth(config.machine.auth.clone()),
            clients: HashMap::new(),
            leader_handle: LeaderHandle::Vacant,
            other: None,
            due: BTreeMap::new(),
            touched: Vec::new(),
            traffic: Traffic::default(),
        };
        Service {
            inner: Mutex::new(inner),
            work: Arc::default(),
            reconfig_asked: Arc::default(),
            touched: Notify::new(),
            timer_due: Notify::new(),
            refusals: RefusalLog::default(),
            leader_changes: watch::Sender::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock()
    }

    pub(crate) fn zxid(&self) -> Zxid {
        self.lock().state.zxid()
    }

    /// Applies what is committed, and tells the clients of this member.
    pub(crate) fn apply(&self, transactions: Vec<Transaction>) -> Result<(), Contradiction> {
        let mut inner = self.lock();
        transactions.into_iter().try_for_each(|transaction| inner.apply(transaction))
    }

    /// Goes over to a later state. The clients of this member connect again, because nobody can say which of their watches would have fired.
    pub(crate) fn replace(&self, state: State) {
        let mut inner = self.lock();
        inner.end_all();
        let before = std::mem::replace(&mut inner.state, state);
        inner.learn_name();
        inner.learn_members();
        inner.on_reached();
        drop(inner);
        // A large one takes its time, in which nobody has to wait.
        drop(before);
    }

    pub(crate) fn with_state<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.lock().state)
    }

    /// Returns when this member has applied this transaction.
    pub(crate) async fn reaches(&self, zxid: Zxid) {
        let (sender, reached) = oneshot::channel();
        {
            let mut inner = self.lock();
            if inner.state.zxid() >= zxid {
                return;
            }
            inner.due.entry(zxid).or_default().push(Due::Task(sender));
        }
        // An error is the end of the process.
        let _ = reached.await;
    }

    /// Returns the outcome, however long it takes until there is a leader.
    pub(crate) async fn ask(&self, request: LeaderRequest<'_>) -> LeaderResponse {
        self.ask_timed(request).await.1
    }

    /// Like [`Service::ask`], and also returns when the request was sent.
    pub(crate) async fn ask_timed(&self, request: LeaderRequest<'_>) -> (i64, LeaderResponse) {
        let mut leader_changes = self.leader_changes.subscribe();
        loop {
            leader_changes.borrow_and_update();
            let sent_ms = self.lock().steady_ms();
            if let Some(outcome) = self.ask_now(&request) {
                return (sent_ms, outcome.await.unwrap_or(LeaderResponse::Lost));
            }
            if leader_changes.changed().await.is_err() {
                return (sent_ms, LeaderResponse::Lost);
            }
        }
    }

    /// `None` if there is no leader to ask.
    fn ask_now(&self, request: &LeaderRequest<'_>) -> Option<oneshot::Receiver<LeaderResponse>> {
        let (sender, outcome) = oneshot::channel();
        let mut inner = self.lock();
        let now = inner.now();
        let Inner { state, leader_handle, .. } = &mut *inner;
        if let Err((code, requester)) = leader_handle.ask(state, now, request, Requester::Task(sender))? {
            let after = state.zxid();
            requester.deliver(LeaderResponse::Settled {
                after,
                response: Err(code),
            });
        }
        Some(outcome)
    }

    /// The client of this session is connected to this member from now on. False if it is no more: the session was closed, or resumed elsewhere.
    /// Also false if the lease has already ended. That begins at `sent_ms`, when the leader was asked for the session.
    pub(crate) fn connect(
        &self,
        ticket: Ticket,
        sent_ms: i64,
        from: Origin<'_>,
        outgoing: Outgoing,
        greet: impl FnOnce(&Outgoing, &Session),
    ) -> bool {
        let mut inner = self.lock();
        let session = inner.state.session(ticket.session);
        let Some(session) = session.filter(|session| session.attached == ticket.attached) else {
            return false;
        };
        let lease = inner.config.is_ensemble().then(|| Lease::new(session.timeout_ms, sent_ms));
        if lease.is_some_and(|lease| lease.has_ended(inner.steady_ms())) {
            return false;
        }
        greet(&outgoing, session);
        inner.member.connect(ticket.session, &from.address.ip().to_string());
        if let Some(subject) = from.subject {
            inner.member.add_certificate(ticket.session, subject);
        }
        let mut client = Client::new(ticket.attached, from.address, outgoing);
        client.lease = lease;
        inner.clients.insert(ticket.session, client);
        true
    }

    pub(crate) fn disconnect(&self, ticket: Ticket) {
        let mut inner = self.lock();
        if inner.client(ticket).is_some() {
            inner.end(ticket.session);
        }
    }

    pub(crate) fn receive(&self, ticket: Ticket, requests: Vec<ClientRequest>) -> Flow {
        let mut inner = self.lock();
        if !self.touch(&mut inner, ticket) {
            return Flow::Over;
        }
        for asked in requests {
            inner.receive(ticket.session, asked, &self.refusals);
        }
        inner.serve(ticket.session);
        inner.flow(ticket)
    }

    /// A client has taken something that it was sent. It gets the answers that had to wait for that.
    pub(crate) fn go_on(&self, ticket: Ticket) -> Flow {
        let mut inner = self.lock();
        if !self.touch(&mut inner, ticket) {
            return Flow::Over;
        }
        inner.serve(ticket.session);
        inner.flow(ticket)
    }

    /// A client has shown that it is there. False if its session or its lease has ended, or the session has gone to another connection.
    fn touch(&self, inner: &mut Inner, ticket: Ticket) -> bool {
        let now_ms = inner.steady_ms();
        let Some(client) = inner.client(ticket).filter(|client| !client.has_lost_lease(now_ms)) else {
            return false;
        };
        if let Some(lease) = &mut client.lease {
            lease.on_contact(now_ms);
        }
        if !std::mem::replace(&mut client.was_touched, true) {
            inner.touched.push(ticket.session);
            self.touched.notify_one();
        }
        true
    }

    /// Closes the connections of all clients: they may reach the others by another member.
    pub(crate) fn part_from_clients(&self) {
        self.lock().end_all();
    }

    /// This member leads, and has applied everything that was committed before.
    pub(crate) fn lead(&self, config: &KeeperConfig, term: u64, disk: &Arc<DirDisk>) {
        let mut inner = self.lock();
        let now = inner.now();
        let leader = Leader::new(config.machine.clone(), &inner.state, term, now);
        let mut leading = Leading::new(leader, Arc::clone(&self.work), Arc::clone(&self.reconfig_asked), Arc::clone(disk));
        if inner.state.ensemble().is_none() {
            leading.name_ensemble(now, Uuid::new_v4().into_bytes());
        }
        if inner.has_news_in(config) {
            leading.set_members(&inner.state, now, config.roster.clone());
        }
        inner.set_leader_handle(LeaderHandle::Here(Box::new(leading)));
        drop(inner);
        self.leader_changes.send_modify(|count| *count += 1);
    }

    /// This member no longer leads.
    pub(crate) fn resign(&self) {
        let left = {
            let mut inner = self.lock();
            match &inner.leader_handle {
                LeaderHandle::Here(_) => std::mem::replace(&mut inner.leader_handle, LeaderHandle::Vacant),
                _ => return,
            }
        };
        if let LeaderHandle::Here(leading) = left {
            leading
                .into_askers()
                .for_each(|requester| self.deliver(requester, LeaderResponse::Lost));
        }
        self.follow_other_leader();
    }

    /// Another member leads, and takes requests.
    pub(crate) fn follow(&self, link: LeaderLink) {
        self.lock().other = Some(link);
        self.follow_other_leader();
    }

    fn follow_other_leader(&self) {
        {
            let mut inner = self.lock();
            // This member may be the last to learn that it no longer leads.
            let Some(link) = inner
                .other
                .clone()
                .filter(|_| !matches!(inner.leader_handle, LeaderHandle::Here(_)))
            else {
                return;
            };
            inner.set_leader_handle(LeaderHandle::Elsewhere(link));
        }
        self.leader_changes.send_modify(|count| *count += 1);
    }

    /// That member no longer takes requests.
    pub(crate) fn unfollow(&self) {
        let mut inner = self.lock();
        inner.other = None;
        if matches!(inner.leader_handle, LeaderHandle::Elsewhere(_)) {
            inner.leader_handle = LeaderHandle::Vacant;
        }
    }

    pub(crate) async fn leads(&self) {
        let mut leader_changes = self.leader_changes.subscribe();
        while !matches!(self.lock().leader_handle, LeaderHandle::Here(_)) {
            // The other end is in this service.
            let _ = leader_changes.changed().await;
        }
    }

    /// Decides for another member. False if this one does not lead.
    pub(crate) fn ask_as_leader(&self, request: &LeaderRequest<'_>, requester: Requester) -> bool {
        let mut inner = self.lock();
        let now = inner.now();
        let Inner { state, leader_handle, .. } = &mut *inner;
        let LeaderHandle::Here(leading) = leader_handle else { return false };
        if let Err((code, requester)) = leading.ask(state, now, request, requester) {
            let after = state.zxid();
            requester.deliver(LeaderResponse::Settled {
                after,
                response: Err(code),
            });
        }
        true
    }

    /// The decided transactions, or else the time of the next timer; `None` if this member does not lead. A timer that is due is left to
    /// [`Service::run_timers`], and has no time.
    pub(crate) fn next_batch(&self) -> Option<Result<Batch, Option<Instant>>> {
        let mut inner = self.lock();
        let now = inner.now();
        let started = inner.started;
        let LeaderHandle::Here(leading) = &mut inner.leader_handle else {
            return None;
        };
        let is_timer_due = leading.next_timer_ms() <= now.steady_ms;
        if is_timer_due {
            self.timer_due.notify_one();
        }
        let batch = leading.next_batch();
        if !batch.outcomes.is_empty() {
            return Some(Ok(batch));
        }
        let next_ms = u64::try_from(leading.next_timer_ms()).unwrap_or_default();
        Some(Err((!is_timer_due).then(|| started + std::time::Duration::from_millis(next_ms))))
    }

    /// Expires the sessions and znodes that are due. With `renews_sessions`, every session first gets its full timeout again.
    pub(crate) fn run_timers(&self, renews_sessions: bool) {
        let mut inner = self.lock();
        let now = inner.now();
        inner.report_live_sessions(now);
        let Inner { state, leader_handle, .. } = &mut *inner;
        let LeaderHandle::Here(leading) = leader_handle else { return };
        if renews_sessions {
            let sessions = Vec::from_iter(leading.deadlines().map(|(session, _)| session));
            leading.touch(state, now, &sessions);
        }
        leading.run_timers(state, now);
        self.work.notify_one();
    }

    pub(crate) fn deliver(&self, requester: Requester, outcome: LeaderResponse) {
        match requester.deliver(outcome) {
            // The transaction itself leads to the answer.
            None | Some((_, LeaderResponse::Committed(_))) => {}
            Some((request_id, LeaderResponse::Settled { after, response })) => self.lock().settle(request_id, after, response),
            Some((request_id, LeaderResponse::Lost)) => self.lock().lose(request_id),
        }
    }
}

impl Inner {
    fn now(&self) -> Now {
        Now {
            wall_ms: clock::now_ms(),
            steady_ms: self.steady_ms(),
        }
    }

    fn steady_ms(&self) -> i64 {
        self.started.elapsed().as_millis() as i64
    }

    fn client(&mut self, ticket: Ticket) -> Option<&mut Client> {
        self.clients
            .get_mut(&ticket.session)
            .filter(|client| client.attached == ticket.attached)
    }

    fn client_of(&mut self, request_id: RequestId) -> Option<&mut Client> {
        self.client(Ticket {
            session: request_id.session,
            attached: request_id.attached,
        })
    }

    fn flow(&mut self, ticket: Ticket) -> Flow {
        let Some(client) = self.client(ticket) else { return Flow::Over };
        client.is_held_up = !client.has_capacity();
        if client.is_held_up { Flow::Full } else { Flow::Open }
    }

    /// Those who were heard since the last report, and those whose pings are not read because their requests wait for answers.
    fn live_sessions(&self) -> Vec<SessionId> {
        let waiting = self.clients.iter().filter(|(_, client)| client.waits_untouched());
        self.touched.iter().chain(waiting.map(|(session, _)| session)).copied().collect()
    }

    fn take_touched(&mut self) -> Vec<SessionId> {
        let sessions = self.live_sessions();
        for session in std::mem::take(&mut self.touched) {
            if let Some(client) = self.clients.get_mut(&session) {
                client.was_touched = false;
            }
        }
        sessions
    }

    /// Before sessions end: the next report may come too late. It still names them, to renew their leases.
    fn report_live_sessions(&mut self, now: Now) {
        let sessions = self.live_sessions();
        if let LeaderHandle::Here(leading) = &mut self.leader_handle {
            leading.touch(&self.state, now, &sessions);
        }
    }

    fn end_all(&mut self) {
        let clients: Vec<SessionId> = self.clients.keys().copied().collect();
        clients.into_iter().for_each(|session| self.end(session));
    }

    fn learn_name(&self) {
        if let Some(name) = self.state.ensemble() {
            // It never changes.
            let _ = self.ensemble.set(name);
        }
    }

    /// Closes the connection of a client, behind what it has been sent.
    fn end(&mut self, session: SessionId) {
        self.clients.remove(&session);
        self.member.disconnect(session);
    }

    /// Closes the connection of a client that does not read, and drops what it was to get.
    fn give_up(&mut self, session: SessionId) {
        tracing::warn!(%session, "closing the connection of a session: its client is not reading its responses");
        if let Some(client) = self.clients.remove(&session) {
            client.cut();
        }
        self.member.disconnect(session);
    }

    fn apply(&mut self, transaction: Transaction) -> Result<(), Contradiction> {
        while transaction.xid != 0
            && let Some(client) = self.clients.get_mut(&transaction.session)
            && client.make_way_for(transaction.xid, self.state.zxid())
        {
            self.respond(transaction.session);
        }
        let applied = self.state.apply(transaction)?;
        if self.ensemble.get().is_none() {
            self.learn_name();
        }
        self.notify(&applied);
        let sets_members = matches!(applied.outcomes[..], [Outcome::MembersSet { .. }]);
        for outcome in &applied.outcomes {
            match outcome {
                // Its client has connected again, here or elsewhere.
                Outcome::SessionResumed(session) => self.end(*session),
                Outcome::SessionClosed(session) if applied.xid == 0 => self.end(*session),
                Outcome::SessionClosed(session) => {
                    if let Some(client) = self.clients.get_mut(session) {
                        client.leaves = true;
                    }
                }
                _ => {}
            }
        }
        if applied.xid != 0
            && let Some(client) = self.clients.get_mut(&applied.session)
        {
            client.carried_out(applied.xid, applied.outcomes);
            self.serve(applied.session);
        }
        if sets_members {
            self.learn_members();
        }
        self.on_reached();
        Ok(())
    }

    fn notify(&mut self, applied: &Applied) {
        for (session, zxid, event) in self.member.notify(applied) {
            let Some(client) = self.clients.get_mut(&session) else { continue };
            client.notify(&mut self.traffic, zxid, &event);
            if client.is_hopeless() {
                self.give_up(session);
            }
        }
    }

    /// Does what was waiting for the transactions that are applied by now.
    fn on_reached(&mut self) {
        while let Some(first) = self.due.first_entry()
            && *first.key() <= self.state.zxid()
        {
            for due in first.remove() {
                match due {
                    Due::Reply(request_id, reply) => self.settle_now(request_id, reply),
                    // Whoever waited may have gone.
                    Due::Task(sender) => drop(sender.send(())),
                }
            }
        }
    }

    fn settle(&mut self, request_id: RequestId, after: Zxid, reply: Reply) {
        if after <= self.state.zxid() {
            self.settle_now(request_id, reply);
        } else {
            self.due.entry(after).or_default().push(Due::Reply(request_id, reply));
        }
    }

    /// The error that ZooKeeper finds in a `reconfig` before the one that the leader has found.
    fn earlier_error(&self, request: &Reconfig, found: Code) -> Option<Code> {
        match (&self.roster, found) {
            (_, Code::NoAuth | Code::BadVersion) if !self.config.is_ensemble() => Some(Code::Unimplemented),
            (Some(present), Code::NoAuth) => next_roster(present, request, self.config.may_stand_alone)
                .err()
                .map(|(code, _)| code),
            _ => None,
        }
    }

    fn settle_now(&mut self, request_id: RequestId, reply: Reply) {
        let reconfig = self
            .clients
            .get(&request_id.session)
            .and_then(|client| client.reconfig(request_id.number));
        let reply = reply.map_err(|code| reconfig.and_then(|request| self.earlier_error(request, code)).unwrap_or(code));
        if let Some(client) = self.client_of(request_id) {
            client.settled(request_id.number, reply);
            self.serve(request_id.session);
        }
    }

    /// Nobody knows what has become of a request: its client has to connect again and look.
    fn lose(&mut self, request_id: RequestId) {
        if self.client_of(request_id).is_some_and(|client| client.waits_for(request_id.number)) {
            self.end(request_id.session);
        }
    }

    /// Queues a request. A ping too is answered in its turn, but has kept the session alive by arriving.
    fn receive(&mut self, session: SessionId, mut asked: ClientRequest, refusals: &RefusalLog) {
        if self.clients.get(&session).is_none_or(|client| client.is_refused) {
            return;
        }
        let screened = self.screen(session, &asked.route);
        let Some(client) = self.clients.get_mut(&session) else { return };
        client.received(&mut self.traffic, &asked);
        if let Some(screened) = screened {
            if let Some(reason) = screened.failure {
                refusals.record(client.meter.from, Kind::Authentication, reason);
            }
            client.is_refused = screened.reply.is_err();
            asked.route = Route::Done(screened.reply);
        }
        client.push(asked);
    }

    /// Passes on what has waited for a leader. Who still waits for an earlier one has to connect again: nothing may happen without what it asked there.
    fn set_leader_handle(&mut self, leader_handle: LeaderHandle) {
        self.leader_handle = leader_handle;
        let clients = self.clients.iter();
        let sessions: Vec<(SessionId, bool)> = clients.map(|(session, client)| (*session, client.waits_for_leader())).collect();
        for (session, waits) in sessions {
            if waits {
                self.end(session);
            } else {
                self.serve(session);
            }
        }
    }

    /// Answers what can be answered, and passes on to the leader what it has not got yet.
    fn serve(&mut self, session: SessionId) {
        loop {
            self.respond(session);
            if !self.pass_on(session) {
                return;
            }
        }
    }

    fn respond(&mut self, session: SessionId) {
        let Some(client) = self.clients.get_mut(&session) else { return };
        if !client.release(&mut self.traffic) {
            return self.end(session);
        }
        while let Some(asked) = client.next() {
            let reply = match asked.route {
                Route::Done(reply) => reply,
                Route::Here(request) => match self.member.respond(&self.state, session, &request) {
                    Some(response) => {
                        // Nobody knows any more which transactions they are due to.
                        response
                            .events
                            .iter()
                            .for_each(|event| client.notify(&mut self.traffic, Zxid(-1), event));
                        response.response
                    }
                    None => Err(Code::Unimplemented),
                },
                Route::Leader { .. } => unreachable!("it waits for the leader"),
            };
            client.reply(&mut self.traffic, asked.head, self.state.zxid(), &reply);
            if client.is_hopeless() {
                return self.give_up(session);
            }
        }
        if client.is_done() {
            self.end(session);
        }
    }

    /// Whether there is something to answer now.
    fn pass_on(&mut self, session: SessionId) -> bool {
        let now = self.now();
        let Some(client) = self.clients.get_mut(&session) else {
            return false;
        };
        let attached = client.attached;
        let mut refused = Vec::new();
        while let Some((number, request)) = client.next_for_leader() {
            let caller = Caller {
                session,
                attached,
                xid: number,
                ids: self.member.ids(session),
            };
            let request_id = RequestId { session, attached, number };
            match self.leader_handle.ask(
                &self.state,
                now,
                &LeaderRequest::Request(caller, request),
                Requester::Client(request_id),
            ) {
                None => break,
                Some(Ok(())) => {}
                Some(Err((code, _))) => refused.push((number, code)),
            }
            client.passed_on();
        }
        let is_refused = !refused.is_empty();
        refused.into_iter().for_each(|(number, code)| client.settled(number, Err(code)));
        is_refused
    }
}

#[cfg(test)]
mod tests;
