//! TCP as a process sees it: ordered bytes, refused connections, resets, and peers that vanish. Send buffers have no limit.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::task::{Poll, Waker};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::ReadBuf;

use super::firewall::Route;
use super::scheduler::Scheduler;
use super::{MachineId, NEVER, Os, Pid, now};

/// One end of a connection. The two ends differ in the lowest bit.
pub(super) type EndId = u64;
pub(super) type Port = (MachineId, u16);

#[derive(Default)]
pub(super) struct Network {
    ends: BTreeMap<EndId, End>,
    pub(super) listeners: BTreeMap<Port, Listener>,
    connections: u64,
    /// When a connection that a process has opened was last closed or reset, at either end.
    disconnected_at: BTreeMap<Pid, Duration>,
}

#[derive(Default)]
pub(super) struct Listener {
    pub(super) owner: Pid,
    pub(super) is_listening: bool,
    pub(super) backlog: VecDeque<Endpoints>,
    pub(super) acceptor: Option<Waker>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Endpoints {
    pub(super) id: EndId,
    pub(super) local: SocketAddr,
    pub(super) peer: SocketAddr,
}

struct End {
    owner: Pid,
    machine: MachineId,
    peer_machine: MachineId,
    route: Route,
    /// Each is readable from its time on, once those before it are read.
    incoming: VecDeque<(Duration, Packet)>,
    reader: Option<Waker>,
}

impl End {
    fn wake_reader(&mut self, scheduler: &mut Scheduler) {
        if let Some((arrival, _)) = self.incoming.front().filter(|(arrival, _)| *arrival < NEVER)
            && let Some(reader) = self.reader.take()
        {
            scheduler.wake_at(*arrival, self.owner, reader);
        }
    }
}

pub(super) enum Packet {
    Data(Bytes),
    Fin,
    Reset,
}

impl Os {
    /// Connects the running process, and returns its end.
    pub(super) fn establish(&mut self, to: MachineId, server: SocketAddr) -> io::Result<Endpoints> {
        let (network, from) = (&mut self.network, self.scheduler.machine);
        let listener = network
            .listeners
            .get_mut(&(to, server.port()))
            .filter(|listener| listener.is_listening);
        let listener = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
        let route = Route {
            client: from,
            server: to,
            port: server.port(),
        };
        network.connections += 1;
        let id = network.connections * 2;
        let client = SocketAddr::new(self.machines[from].address, 0x8000 | network.connections as u16);
        for (id, owner, machine, peer_machine) in [(id, self.scheduler.pid, from, to), (id ^ 1, listener.owner, to, from)] {
            network.ends.insert(
                id,
                End {
                    owner,
                    machine,
                    peer_machine,
                    route,
                    incoming: VecDeque::new(),
                    reader: None,
                },
            );
        }
        listener.backlog.push_back(Endpoints {
            id: id ^ 1,
            local: server,
            peer: client,
        });
        if let Some(acceptor) = listener.acceptor.take() {
            self.scheduler.wake_at(now(), listener.owner, acceptor);
        }
        Ok(Endpoints {
            id,
            local: client,
            peer: server,
        })
    }

    pub(super) fn send(&mut self, id: EndId, packet: Packet) {
        let Some(end) = self.network.ends.get(&id) else { return };
        let unblocked = self.blocked_until(end.route, false);
        let arrival = self.arrival(end.machine, end.peer_machine).max(unblocked);
        match self.network.ends.contains_key(&(id ^ 1)) {
            true => self.deliver(id ^ 1, arrival, packet),
            false => self.deliver(id, arrival, Packet::Reset),
        }
    }

    fn deliver(&mut self, id: EndId, arrival: Duration, packet: Packet) {
        let Some(end) = self.network.ends.get_mut(&id) else { return };
        end.incoming.push_back((arrival, packet));
        end.wake_reader(&mut self.scheduler);
    }

    /// Sends the packets again that an open-ended fault has held back.
    pub(crate) fn retransmit(&mut self) {
        let mut ends = std::mem::take(&mut self.network.ends);
        for end in ends.values_mut() {
            for (arrival, _) in end.incoming.iter_mut().filter(|(arrival, _)| *arrival >= NEVER) {
                // A reset is held back because the peer cannot be reached.
                let outbound = self.arrival(end.machine, end.peer_machine);
                *arrival = outbound
                    .max(self.arrival(end.peer_machine, end.machine))
                    .max(self.blocked_until(end.route, false));
            }
            end.wake_reader(&mut self.scheduler);
        }
        self.network.ends = ends;
    }

    pub(super) fn poll_readable(&mut self, id: EndId, waker: &Waker) -> Poll<()> {
        let Some(end) = self.network.ends.get_mut(&id) else {
            return Poll::Pending;
        };
        match end.incoming.front() {
            Some((arrival, _)) if *arrival <= now() => return Poll::Ready(()),
            Some((arrival, _)) if *arrival < NEVER => self.scheduler.wake_at(*arrival, end.owner, waker.clone()),
            _ => end.reader = Some(waker.clone()),
        }
        Poll::Pending
    }

    /// Reads from an end that is readable. Some reads are short.
    pub(super) fn read(&mut self, id: EndId, buffer: &mut ReadBuf<'_>) -> io::Result<()> {
        let incoming = &mut self.network.ends.get_mut(&id).expect("it is readable").incoming;
        let bytes = match &mut incoming[0].1 {
            Packet::Data(bytes) => bytes,
            Packet::Fin => return Ok(()),
            Packet::Reset => return Err(io::ErrorKind::ConnectionReset.into()),
        };
        let length = if self.random.chance(20) {
            1 + self.random.below(bytes.len())
        } else {
            bytes.len()
        };
        buffer.put_slice(&bytes.split_to(length.min(buffer.remaining())));
        if bytes.is_empty() {
            incoming.pop_front();
        }
        Ok(())
    }

    /// A machine without power tells its peer nothing.
    pub(super) fn close(&mut self, id: EndId) {
        self.note_disconnection(id);
        match self.network.ends.get(&id) {
            Some(end) if self.machines[end.machine].off_until > now() => self.lose_in_flight(id ^ 1),
            _ => self.send(id, Packet::Fin),
        }
        self.network.ends.remove(&id);
    }

    fn note_disconnection(&mut self, id: EndId) {
        if let Some(client) = self.network.ends.get(&(id & !1)) {
            self.network.disconnected_at.insert(client.owner, now());
        }
    }

    /// Whether a connection that the running process has opened has ended since then.
    pub(crate) fn was_disconnected_since(&self, time: Duration) -> bool {
        self.network.disconnected_at.get(&self.scheduler.pid).is_some_and(|at| *at >= time)
    }

    fn lose_in_flight(&mut self, to: EndId) {
        if let Some(end) = self.network.ends.get_mut(&to) {
            let arrived = end.incoming.iter().take_while(|(arrival, _)| *arrival <= now()).count();
            end.incoming.truncate(arrived);
        }
    }

    fn ends_where(&self, matches: impl Fn(&End) -> bool) -> Vec<EndId> {
        self.network
            .ends
            .iter()
            .filter(|(_, end)| matches(end))
            .map(|(id, _)| *id)
            .collect()
    }

    pub(super) fn close_sockets_of(&mut self, pid: Pid) {
        self.network.listeners.retain(|_, listener| listener.owner != pid);
        for id in self.ends_where(|end| end.owner == pid) {
            self.close(id);
        }
    }

    /// Resets both ends of all connections of a machine, as a firewall may.
    pub(crate) fn reset_connections(&mut self, machine: MachineId) {
        for id in self.ends_where(|end| end.machine == machine || end.peer_machine == machine) {
            self.note_disconnection(id);
            self.lose_in_flight(id);
            self.deliver(id, now(), Packet::Reset);
        }
    }
}
