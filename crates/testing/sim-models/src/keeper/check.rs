//! Checks keeper's invariants against the responses that clients get and the committed log.

use std::collections::BTreeMap;

use dohle_keeper::messages::{OpResult, Read, Request, Response, Write};
use dohle_keeper::{Change, Code, SessionId, State, Transaction, Zxid};

use super::history::History;
use dohle_sim_core::violation::{Violation, demand};

#[derive(Debug)]
struct Asked {
    request: Request,
    /// What anybody had seen when it left.
    floor: Zxid,
    carried_out: Option<(Zxid, Result<Response, Code>)>,
}

#[derive(Debug)]
struct Session {
    timeout_ms: i32,
    /// When its leader last heard of it.
    last_contact_ms: i64,
    is_closed: bool,
    /// The leader has closed it, not its client.
    has_expired: bool,
}

#[derive(Debug)]
pub(super) struct Checker {
    pub(super) seen: BTreeMap<(&'static str, i16), u64>,
    pub(super) history: History,
    /// The newest state of which anybody has got an answer.
    newest_seen: Zxid,
    requests: BTreeMap<(SessionId, i32), Asked>,
    sessions: BTreeMap<SessionId, Session>,
}

impl Checker {
    pub(super) fn new() -> Checker {
        Checker {
            seen: BTreeMap::new(),
            history: History::new(),
            newest_seen: Zxid(0),
            requests: BTreeMap::new(),
            sessions: BTreeMap::new(),
        }
    }

    pub(super) fn count(&mut self, what: &'static str, code: i16) {
        *self.seen.entry((what, code)).or_default() += 1;
    }

    // --- sessions

    /// The leader has heard of a session, and has to give it its full time.
    pub(super) fn on_touch(&mut self, session: SessionId, now_ms: i64) {
        if let Some(session) = self.sessions.get_mut(&session) {
            session.last_contact_ms = now_ms;
        }
    }

    /// A new leader has heard of nobody.
    pub(super) fn on_leader(&mut self, now_ms: i64) {
        self.sessions.values_mut().for_each(|session| session.last_contact_ms = now_ms);
    }

    /// The leader has written something to the log.
    pub(super) fn on_proposed(&mut self, transaction: &Transaction, now_ms: i64) -> Result<(), Violation> {
        match transaction.changes[..] {
            [Change::OpenSession { timeout_ms, .. }] => {
                let session = Session {
                    timeout_ms,
                    last_contact_ms: now_ms,
                    is_closed: false,
                    has_expired: false,
                };
                self.sessions.insert(SessionId(transaction.zxid.0), session);
            }
            [Change::ResumeSession { session, .. }] => self.on_touch(session, now_ms),
            [Change::CloseSession { session: id }] if transaction.xid == 0 => {
                let session = &self.sessions[&id];
                let silent_ms = now_ms - session.last_contact_ms;
                demand!(
                    silent_ms >= i64::from(session.timeout_ms),
                    "session {id} ends {silent_ms} ms after its leader has heard of it, and has {} ms",
                    session.timeout_ms
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// The client believes that it is connected, and so that it still has its ephemeral nodes.
    pub(super) fn on_connected(&self, session: SessionId) -> Result<(), Violation> {
        demand!(
            !self.sessions[&session].has_expired,
            "session {session} has expired, and its client is still connected"
        );
        Ok(())
    }

    /// The client is told that its session is over.
    pub(super) fn on_expiry_reported(&mut self, session: SessionId) -> Result<(), Violation> {
        self.count("Connect", Code::SessionExpired as i16);
        demand!(
            self.sessions[&session].is_closed,
            "the client of session {session} is told that there is none, and nobody has ended it"
        );
        Ok(())
    }

    // --- what is committed

    pub(super) fn on_committed(&mut self, transaction: &Transaction) -> Result<(), Violation> {
        let Transaction {
            zxid,
            time_ms,
            session,
            xid,
            ref changes,
        } = *transaction;
        demand!(zxid > self.history.last(), "{zxid} comes after {}", self.history.last());
        if let [Change::CloseSession { session: ended }] = changes[..] {
            self.end_session(ended, zxid, time_ms, xid == 0)?;
            self.count("Closed", i16::from(xid == 0));
            return Ok(());
        }
        let mut trial = self.history.try_at(self.history.last(), zxid, time_ms, session);
        if let Some(asked) = self.requests.get_mut(&(session, xid)).filter(|_| xid != 0) {
            demand!(asked.carried_out.is_none(), "request {xid} of {session} is carried out twice");
            demand!(
                zxid > asked.floor,
                "{zxid} carries out a request that was sent after {} was seen",
                asked.floor
            );
            let Request::Write(write) = &asked.request else {
                return Err(Violation(format!("{:?} changes something", asked.request)));
            };
            let (response, is_possible) = trial.write(write);
            demand!(is_possible, "{zxid} carries out {write:?}, which fails with {response:?}");
            asked.carried_out = Some((zxid, response));
        }
        let changes = trial.changes();
        self.history.accept(changes);
        Ok(())
    }

    fn end_session(&mut self, id: SessionId, zxid: Zxid, time_ms: i64, has_expired: bool) -> Result<(), Violation> {
        let session = self.sessions.get_mut(&id).expect("it was opened");
        demand!(!session.is_closed, "session {id} ends twice");
        (session.is_closed, session.has_expired) = (true, has_expired);
        let mut trial = self.history.try_at(self.history.last(), zxid, time_ms, id);
        demand!(trial.end_session().is_ok(), "session {id} has left what cannot be deleted");
        let changes = trial.changes();
        self.history.accept(changes);
        Ok(())
    }

    // --- what clients are told

    pub(super) fn on_asked(&mut self, session: SessionId, xid: i32, request: &Request) {
        let asked = Asked {
            request: request.clone(),
            floor: self.newest_seen,
            carried_out: None,
        };
        self.requests.insert((session, xid), asked);
    }

    /// `seen` is the newest state of which the client has got an answer before.
    pub(super) fn on_reply(
        &mut self,
        session: SessionId,
        xid: i32,
        seen: Zxid,
        zxid: Zxid,
        result: &Result<Response, Code>,
    ) -> Result<(), Violation> {
        demand!(zxid >= seen, "session {session} has seen {seen}, and gets an answer of {zxid}");
        demand!(zxid <= self.history.last(), "an answer of {zxid}, which is not committed");
        self.newest_seen = self.newest_seen.max(zxid);
        let Some(asked) = self.requests.get(&(session, xid)) else {
            return Ok(());
        };
        let what = match &asked.request {
            Request::Write(write) => {
                self.check_write(asked, session, write, zxid, result)?;
                name_of(write)
            }
            Request::Read(read) => {
                self.check_read(read, zxid, result)?;
                "Read"
            }
            Request::Sync { .. } => {
                demand!(zxid >= asked.floor, "{} was seen before a sync, which ends in {zxid}", asked.floor);
                "Sync"
            }
            _ => "Other",
        };
        let code = match result {
            Ok(Response::Multi(results)) => results.iter().find_map(|result| match result {
                OpResult::Error(code) if *code < -2 => Some(*code as i16),
                _ => None,
            }),
            Ok(_) => None,
            Err(code) => Some(*code as i16),
        };
        self.count(what, code.unwrap_or(0));
        Ok(())
    }

    fn check_read(&self, read: &Read, zxid: Zxid, result: &Result<Response, Code>) -> Result<(), Violation> {
        let expected = self.history.read(read, zxid);
        let mut result = result.clone();
        if let Ok(Response::Children { names, .. }) = &mut result {
            names.sort();
        }
        demand!(result == expected, "{read:?} in {zxid} is {result:?} instead of {expected:?}");
        Ok(())
    }

    fn check_write(
        &self,
        asked: &Asked,
        session: SessionId,
        write: &Write,
        zxid: Zxid,
        result: &Result<Response, Code>,
    ) -> Result<(), Violation> {
        if let Some((at, expected)) = &asked.carried_out {
            demand!(*at <= zxid, "{write:?} is answered in {zxid}, and carried out in {at}");
            demand!(result == expected, "{write:?} gets the response {result:?} instead of {expected:?}");
            return Ok(());
        }
        if *result == Err(Code::SessionExpired) {
            demand!(self.sessions[&session].is_closed, "{session} has expired, and nobody has ended it");
            return Ok(());
        }
        // It has to be the answer at some moment since the request has left.
        let is_refused = |after: &Zxid| {
            let (expected, is_possible) = self.history.try_at(*after, Zxid(i64::MAX), 0, session).write(write);
            !is_possible && expected == *result
        };
        demand!(
            self.history.between(asked.floor, zxid).iter().any(is_refused),
            "{write:?} gets the response {result:?}, which was true at no time between {} and {zxid}",
            asked.floor
        );
        Ok(())
    }

    // --- the end

    /// Everything is at rest, and only these sessions have clients.
    pub(super) fn finish(&self, living: &[SessionId]) -> Result<(), Violation> {
        let open = self.sessions.iter().filter(|(_, session)| !session.is_closed);
        for (id, _) in open {
            let was_committed = self.history.between(Zxid(id.0), Zxid(id.0)).contains(&Zxid(id.0));
            demand!(living.contains(id) || !was_committed, "session {id} outlives its client");
        }
        for id in living {
            demand!(!self.sessions[id].is_closed, "session {id} has ended, and its client is there");
        }
        Ok(())
    }

    /// A member has applied everything.
    pub(super) fn compare(&self, state: &State) -> Result<(), Violation> {
        let last = self.history.last();
        demand!(state.zxid() == last, "a member has {} instead of {last}", state.zxid());
        for path in self.history.paths().map(str::to_owned) {
            for read in [
                Read::GetData {
                    path: path.clone(),
                    watch: false,
                },
                Read::GetChildren2 { path, watch: false },
            ] {
                self.check_read(&read, last, &state.read(SessionId(0), &[], &read))?;
            }
        }
        for (id, session) in &self.sessions {
            let exists = state.session(*id).is_some();
            demand!(!(exists && session.is_closed), "a member knows session {id}, which has ended");
        }
        Ok(())
    }
}

fn name_of(write: &Write) -> &'static str {
    match write {
        Write::Create(_) => "Create",
        Write::Delete { .. } => "Delete",
        Write::SetData { .. } => "SetData",
        _ => "Multi",
    }
}
