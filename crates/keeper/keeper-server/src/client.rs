//! A client connected to this member, and its outstanding requests.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Instant;

use bytes::Bytes;
use dohle_keeper::jute::{Jute, Reader};
use dohle_keeper::messages::{self, Reconfig, ReplyHeader, RequestHeader, Response, WatcherEvent, Write, framed, xid};
use dohle_keeper::{Code, Lease, Outcome, Zxid, op, write_response};
use dohle_kerberos::SaslServer;

use crate::leader_request::Request;
use crate::limits;
use crate::metrics::{Head, Meter, Traffic};
use crate::outgoing::Outgoing;

mod held;

use held::{Held, Item};

/// The body of an answer, or its error.
pub(crate) type Reply = Result<Response, Code>;

pub(crate) struct ClientRequest {
    pub(crate) head: Head,
    pub(crate) route: Route,
    bytes: usize,
}

/// Who answers, when everything before has been answered.
pub(crate) enum Route {
    Here(messages::Request),
    /// This member as well, but after everything that the leader has decided on it.
    Leader {
        number: i32,
        request: Request,
    },
    /// Nobody has to be asked any more.
    Done(Reply),
}

impl Route {
    fn is_at_leader(&self, wanted: i32) -> bool {
        matches!(self, Route::Leader { number, .. } if *number == wanted)
    }

    fn settle(&mut self, reply: impl FnOnce(&Request) -> Reply) {
        if let Route::Leader { request, .. } = self {
            *self = Route::Done(reply(request));
        }
    }
}

impl ClientRequest {
    /// `None` if the frame does not even have a header.
    pub(crate) fn read(frame: Bytes) -> Option<ClientRequest> {
        let bytes = frame.len();
        let mut from = Reader::new(frame);
        let header = RequestHeader::read(&mut from).ok()?;
        let leader = |request| Route::Leader { number: 0, request };
        let route = match messages::Request::read(header.op, &mut from) {
            Err(_) => Route::Done(Err(Code::MarshallingError)),
            Ok(None) => Route::Done(Err(Code::Unimplemented)),
            Ok(Some(messages::Request::Write(write))) => leader(Request::Write(write)),
            Ok(Some(messages::Request::CloseSession)) => leader(Request::Close),
            Ok(Some(messages::Request::Sync { path })) => leader(Request::Sync(path)),
            Ok(Some(request)) => Route::Here(request),
        };
        Some(ClientRequest {
            head: Head {
                xid: header.xid,
                op: header.op,
                arrived: Instant::now(),
            },
            route,
            bytes,
        })
    }
}

pub(crate) struct Client {
    /// The transaction that opened or resumed the session on this connection.
    pub(crate) attached: Zxid,
    /// `None` on a standalone server, which expires the sessions itself.
    pub(crate) lease: Option<Lease>,
    pub(crate) meter: Meter,
    outgoing: Outgoing,
    held: Held,
    asked: VecDeque<ClientRequest>,
    asked_bytes: usize,
    /// So many of `asked` have been passed on to the leader, or need not be.
    passed: usize,
    /// So many of those wait for the leader.
    at_leader: usize,
    /// One of those is a `reconfig`. The leader takes its time with it, so a later write would overtake it.
    reconfigures: bool,
    last_number: i32,
    /// The leader will be told that it was heard.
    pub(crate) was_touched: bool,
    /// Nothing is read from it until it has got some of its answers.
    pub(crate) is_held_up: bool,
    /// Its session is closed; what it asked before that is still answered.
    pub(crate) leaves: bool,
    /// The connection ends behind an answer that may still be held; nothing else is answered or passed on.
    has_last_response: bool,
    /// It has failed to authenticate. What it sends after that is dropped.
    pub(crate) is_refused: bool,
    pub(crate) gssapi: SaslServer,
}

impl Client {
    pub(crate) fn new(attached: Zxid, from: SocketAddr, outgoing: Outgoing) -> Client {
        Client {
            attached,
            lease: None,
            meter: Meter::new(from),
            outgoing,
            held: Held::default(),
            asked: VecDeque::new(),
            asked_bytes: 0,
            passed: 0,
            at_leader: 0,
            reconfigures: false,
            last_number: 0,
            was_touched: false,
            is_held_up: false,
            leaves: false,
            has_last_response: false,
            is_refused: false,
            gssapi: SaslServer::default(),
        }
    }

    pub(crate) fn has_lost_lease(&self, now_ms: i64) -> bool {
        self.lease.is_some_and(|lease| lease.has_ended(now_ms))
    }

    pub(crate) fn push(&mut self, mut asked: ClientRequest) {
        if let Route::Leader { number, .. } = &mut asked.route {
            // 0 is for transactions that no request has led to.
            self.last_number = self.last_number.checked_add(1).unwrap_or(1);
            *number = self.last_number;
        }
        self.asked_bytes += asked.bytes;
        self.asked.push_back(asked);
    }

    /// What has to be answered next, unless it waits for the leader or until the client has taken earlier answers. A read before a write that the leader
    /// has got never waits, because it must not see what the write changes.
    pub(crate) fn next(&mut self) -> Option<ClientRequest> {
        if self.has_last_response || (self.at_leader == 0 && self.has_asked() && self.is_full()) {
            return None;
        }
        let asked = self.asked.pop_front_if(|asked| !matches!(asked.route, Route::Leader { .. }))?;
        self.asked_bytes -= asked.bytes;
        self.passed = self.passed.saturating_sub(1);
        Some(asked)
    }

    /// Before the transaction of request `number` is applied to the state at `zxid`. True while older requests have their turn first. One that
    /// still waits for the leader has led to no transaction, and leaves a gap.
    pub(crate) fn make_way_for(&mut self, number: i32, zxid: Zxid) -> bool {
        let index = self
            .asked
            .iter()
            .take(self.passed)
            .position(|asked| asked.route.is_at_leader(number));
        if self.has_last_response || index.is_none_or(|index| index == 0) {
            return false;
        }
        if let Some(overtaken) = self.asked.pop_front_if(|first| matches!(first.route, Route::Leader { .. })) {
            self.asked_bytes -= overtaken.bytes;
            self.passed -= 1;
            self.at_leader -= 1;
            self.held.push(Item::Gap(overtaken, zxid));
        }
        true
    }

    /// Whether its connection is to end now: it has got all that it will get.
    pub(crate) fn is_done(&self) -> bool {
        self.held.is_empty() && (self.has_last_response || (self.leaves && self.asked.is_empty()))
    }

    /// Sends what no gap holds back any more. False if the connection ends behind it.
    pub(crate) fn release(&mut self, all: &mut Traffic) -> bool {
        while let Some(item) = self.held.pop() {
            match item {
                Item::Frame(frame) => self.outgoing.send(frame),
                Item::Gap(asked, zxid) => {
                    let Route::Done(reply) = asked.route else {
                        unreachable!("it has its verdict")
                    };
                    let frame = self.frame_of(all, asked.head, zxid, &reply);
                    self.outgoing.send(frame);
                    if is_last(asked.head, &reply) {
                        return false;
                    }
                }
            }
        }
        true
    }

    fn send(&mut self, frame: Bytes) {
        if self.held.is_empty() {
            self.outgoing.send(frame);
        } else {
            self.held.push(Item::Frame(frame));
        }
    }

    /// Requests that are not answered yet.
    pub(crate) fn asked_count(&self) -> usize {
        self.asked.len()
    }

    pub(crate) fn has_asked(&self) -> bool {
        !self.asked.is_empty()
    }

    /// The next request that the leader has not got yet, with its number. It stays here while many before it are unanswered.
    pub(crate) fn next_for_leader(&mut self) -> Option<(i32, &Request)> {
        if self.reconfigures || self.has_last_response {
            return None;
        }
        while let Some(asked) = self.asked.get(self.passed) {
            if matches!(asked.route, Route::Leader { .. }) {
                break;
            }
            self.passed += 1;
        }
        if self.passed - self.at_leader > limits::READS_BEFORE_WRITE_MAX || (self.passed < self.asked.len() && self.is_full()) {
            return None;
        }
        match &self.asked.get(self.passed)?.route {
            Route::Leader { number, request } => Some((*number, request)),
            _ => None,
        }
    }

    /// Whether the leader has got something that is not answered yet.
    pub(crate) fn waits_for_leader(&self) -> bool {
        self.at_leader > 0 || !self.held.is_empty()
    }

    /// The leader has got it.
    pub(crate) fn passed_on(&mut self) {
        self.reconfigures = self.asked[self.passed].head.op == op::RECONFIG;
        self.passed += 1;
        self.at_leader += 1;
    }

    /// The transaction that a request has led to is applied.
    pub(crate) fn carried_out(&mut self, number: i32, outcomes: Vec<Outcome>) {
        self.settle(number, |request| match request {
            Request::Write(write) => Ok(write_response(write, outcomes)),
            Request::Close | Request::Sync(_) => Ok(Response::Empty),
        });
    }

    /// The leader has answered without a transaction.
    pub(crate) fn settled(&mut self, number: i32, reply: Reply) {
        self.settle(number, |request| match (request, reply) {
            (Request::Sync(path), Ok(_)) => Ok(Response::Path(path.clone())),
            (_, reply) => reply,
        });
    }

    fn settle(&mut self, number: i32, reply: impl FnOnce(&Request) -> Reply) {
        if let Some(gap) = self.held.gap(number) {
            gap.settle(reply);
        } else if let Some(asked) = self.asked.iter_mut().find(|asked| asked.route.is_at_leader(number)) {
            asked.route.settle(reply);
            self.at_leader -= 1;
            self.reconfigures &= self.at_leader > 0;
        }
    }

    /// The request with this number, if it is a `reconfig` that waits for the leader.
    pub(crate) fn reconfig(&self, number: i32) -> Option<&Reconfig> {
        if !self.reconfigures {
            return None;
        }
        match &self.asked.iter().find(|asked| asked.route.is_at_leader(number))?.route {
            Route::Leader {
                request: Request::Write(Write::Reconfig(reconfig)),
                ..
            } => Some(reconfig),
            _ => None,
        }
    }

    pub(crate) fn waits_for(&mut self, number: i32) -> bool {
        self.held.gap(number).is_some() || self.asked.iter().any(|asked| asked.route.is_at_leader(number))
    }

    pub(crate) fn received(&mut self, all: &mut Traffic, asked: &ClientRequest) {
        self.meter.traffic.receive(asked.bytes);
        all.receive(asked.bytes);
    }

    pub(crate) fn reply(&mut self, all: &mut Traffic, to: Head, zxid: Zxid, reply: &Reply) {
        let frame = self.frame_of(all, to, zxid, reply);
        self.has_last_response |= is_last(to, reply);
        self.send(frame);
    }

    /// Also counts the answer.
    fn frame_of(&mut self, all: &mut Traffic, to: Head, zxid: Zxid, reply: &Reply) -> Bytes {
        let error = reply.as_ref().map_or_else(|code| *code as i32, |_| 0);
        // ZooKeeper handles authentication outside of its request pipeline, where it has no zxid.
        let is_authentication = matches!(to.op, op::AUTH | op::SASL) || error == Code::AuthRequired as i32;
        let header = ReplyHeader {
            xid: to.xid,
            zxid: if is_authentication { Zxid(0) } else { zxid },
            error,
        };
        let frame = framed(&header, |body| match reply {
            Ok(response) => response.write(body),
            // The Java client reads a token without looking at the error.
            Err(_) if to.op == op::SASL => Response::Sasl { token: None }.write(body),
            Err(_) => {}
        });
        self.meter.record_response(all, to, zxid, frame.len());
        frame
    }

    pub(crate) fn notify(&mut self, all: &mut Traffic, zxid: Zxid, event: &WatcherEvent) {
        let header = ReplyHeader {
            xid: xid::NOTIFICATION,
            zxid,
            error: 0,
        };
        let frame = framed(&header, |to| event.write(to));
        self.meter.traffic.send(frame.len());
        all.send(frame.len());
        self.send(frame);
    }

    /// Further requests may be read. If not, whoever reads is told when frames have left.
    pub(crate) fn has_capacity(&self) -> bool {
        let waits = self.asked.len() + self.held.len() >= limits::PENDING_REQUESTS_MAX || self.asked_bytes >= limits::PENDING_BYTES_ENOUGH;
        if waits {
            self.outgoing.await_capacity();
        }
        !waits && !self.is_full()
    }

    /// The client has to take what it was sent before it gets more. Whoever reads its requests is told when frames have left.
    pub(crate) fn is_full(&self) -> bool {
        let is_full = || self.outgoing.unsent_bytes() + self.held.bytes() >= limits::UNSENT_BYTES_ENOUGH;
        if !is_full() {
            return false;
        }
        self.outgoing.await_capacity();
        // They may have left meanwhile, and nobody was told.
        is_full()
    }

    #[cfg(test)]
    pub(crate) fn unsent_bytes(&self) -> usize {
        self.outgoing.unsent_bytes()
    }

    /// Its pings are not read, and that is not its own fault: it waits for answers.
    pub(crate) fn waits_untouched(&self) -> bool {
        self.is_held_up && self.outgoing.unsent_bytes() < limits::UNSENT_BYTES_ENOUGH
    }

    /// Closes the connection, and drops what the client has not taken.
    pub(crate) fn cut(self) {
        self.outgoing.cut();
    }

    /// So much waits for a client that does not read.
    pub(crate) fn is_hopeless(&self) -> bool {
        self.outgoing.unsent_bytes() + self.held.bytes() > limits::UNSENT_BYTES_MAX
    }
}

/// Whether the connection ends behind this answer.
fn is_last(to: Head, reply: &Reply) -> bool {
    match reply {
        Err(Code::AuthFailed | Code::AuthRequired | Code::SessionExpired | Code::SessionMoved) => true,
        // These operations are known, and only switched off.
        Err(Code::Unimplemented) => !matches!(
            to.op,
            op::RECONFIG | op::CREATE | op::CREATE_2 | op::CREATE_CONTAINER | op::CREATE_TTL
        ),
        _ => false,
    }
}

#[cfg(test)]
mod tests;
