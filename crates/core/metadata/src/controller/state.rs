//! The controller's in-memory state: each broker's last heartbeat and metadata offset.

use std::collections::{BTreeMap, BTreeSet};

use dohle_protocol::id::{BrokerId, Offset};

use super::balancer::AvoidedBrokers;
use super::broker_files::BrokerFiles;
use super::observations::Observations;
use super::pending_removals::PendingRemovals;
use super::redundant_brokers::SyncConfirmations;
use super::unclean_recovery::UncleanRecovery;

/// The active controller's in-memory state. It starts empty in each term, so every broker gets a full session. Sessions are measured by an
/// internal clock that follows the wall clock, but skips its jumps.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ControllerState {
    sessions: BTreeMap<BrokerId, BrokerSession>,
    /// Expired brokers whose fencing did not fit into one metadata change. The time spent on that change does not renew their sessions.
    expired: BTreeSet<BrokerId>,
    /// Since when this controller has been receiving heartbeats; `None` until it has handled its first request.
    listening: Option<Listening>,
    /// The wall-clock time at which the controller last handled a request.
    decided_ms: i64,
    /// The internal clock for sessions, which is monotonic.
    clock_ms: i64,
    /// The end offset of the metadata log as the current request sees it; 0 if it was never set.
    pub(super) metadata_end: i64,
    pub(super) unclean_recovery: UncleanRecovery,
    pub(super) observations: Observations,
    pub(super) pending_removals: PendingRemovals,
    pub(super) sync_confirmations: SyncConfirmations,
    /// The brokers that should get no new partitions, as last determined by the balancer.
    pub(super) avoided: AvoidedBrokers,
    /// The static `min.insync.replicas` that each broker has reported.
    pub(super) min_insync_replicas: BTreeMap<BrokerId, i32>,
    pub(super) broker_files: BrokerFiles,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Listening {
    since_ms: i64,
    /// The metadata end offset when this controller became active. All earlier registrations are below it.
    since_end: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct BrokerSession {
    at_ms: i64,
    /// Whether the broker has sent a heartbeat, and that connection has not closed since.
    is_connected: bool,
    metadata_offset: i64,
    /// A lower bound on the offset of the broker's registration, if this controller wrote it.
    registered_from: Option<i64>,
    handover: Handover,
}

/// The progress of moving leaderships off a broker in controlled shutdown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Handover {
    No,
    /// The broker waits for a leader. The wait may end without a record.
    Waiting,
    /// The leader changes are not committed yet. The metadata log ended at this offset when their records were generated.
    Decided(i64),
    /// The leader changes are committed, below this offset.
    Committed(i64),
}

impl ControllerState {
    /// Sets the offset of the last metadata record that the next request will see.
    pub fn reached(&mut self, metadata_offset: Offset) {
        self.metadata_end = metadata_offset.0 + 1;
    }

    /// Advances the clock for broker sessions; called for every request. After a long gap (a suspended process, a hanging disk), heartbeats
    /// may be queued, so all sessions restart. If the wall clock was set back, this clock does not advance.
    pub(super) fn observe(&mut self, now_ms: i64, session_timeout_ms: i64) {
        let passed_ms = now_ms.saturating_sub(self.decided_ms);
        let slept = passed_ms > session_timeout_ms / 2;
        if !slept {
            self.clock_ms += passed_ms.max(0);
        }
        match &mut self.listening {
            Some(listening) if slept => listening.since_ms = self.clock_ms,
            Some(_) => {}
            None => {
                self.listening = Some(Listening {
                    since_ms: self.clock_ms,
                    since_end: self.metadata_end,
                });
            }
        }
        self.decided_ms = now_ms;
    }

    pub(super) fn registered(&mut self, broker: BrokerId) {
        let session = BrokerSession {
            at_ms: self.clock_ms,
            is_connected: false,
            metadata_offset: -1,
            registered_from: Some(self.metadata_end),
            handover: Handover::No,
        };
        self.sessions.insert(broker, session);
        self.expired.remove(&broker);
        self.observations.damaged.remove(&broker);
    }

    pub(super) fn on_heartbeat(&mut self, broker: BrokerId, metadata_offset: i64) {
        self.expired.remove(&broker);
        let at_ms = self.clock_ms;
        let session = self.sessions.entry(broker).or_insert(BrokerSession {
            at_ms,
            is_connected: true,
            metadata_offset,
            registered_from: None,
            handover: Handover::No,
        });
        session.at_ms = at_ms;
        session.is_connected = true;
        session.metadata_offset = metadata_offset;
    }

    /// Records that the broker's heartbeat connection has closed. It may open another.
    pub(super) fn on_disconnect(&mut self, broker: BrokerId) {
        if let Some(session) = self.sessions.get_mut(&broker) {
            session.is_connected = false;
        }
    }

    /// Keeps the broker's session expired until its next heartbeat.
    pub(super) fn keep_expired(&mut self, broker: BrokerId) {
        self.expired.insert(broker);
    }

    pub(super) fn forget(&mut self, broker: BrokerId) {
        self.expired.remove(&broker);
        self.sessions.remove(&broker);
        self.observations.damaged.remove(&broker);
        self.min_insync_replicas.remove(&broker);
    }

    pub(super) fn has_session(&self, broker: BrokerId) -> bool {
        self.sessions.contains_key(&broker)
    }

    pub(super) fn is_connected(&self, broker: BrokerId) -> bool {
        self.sessions.get(&broker).is_some_and(|session| session.is_connected)
    }

    pub(super) fn is_expired(&self, broker: BrokerId, session_timeout_ms: i64) -> bool {
        let last_contact_ms = self.sessions.get(&broker).map(|session| session.at_ms);
        let last_contact_ms = last_contact_ms.max(self.listening.map(|listening| listening.since_ms));
        self.expired.contains(&broker) || last_contact_ms.is_none_or(|last_contact_ms| self.clock_ms - last_contact_ms > session_timeout_ms)
    }

    /// Whether a broker at this metadata offset has applied its own registration.
    pub(super) fn is_caught_up(&self, broker: BrokerId, metadata_offset: i64) -> bool {
        match self.sessions.get(&broker).and_then(|session| session.registered_from) {
            Some(from) => metadata_offset >= from,
            None => self.listening.is_none_or(|listening| metadata_offset + 1 >= listening.since_end),
        }
    }

    /// Records that a broker in controlled shutdown has to wait for changes of its partitions, which the current request may have made.
    pub(super) fn hands_over(&mut self, broker: BrokerId, has_records: bool) {
        let uncommitted = Handover::Decided(self.metadata_end);
        if let Some(session) = self.sessions.get_mut(&broker) {
            let is_uncommitted = has_records || session.handover == uncommitted;
            session.handover = if is_uncommitted { uncommitted } else { Handover::Waiting };
        }
    }

    /// Whether all of `others` have applied the leader changes for a broker in controlled shutdown.
    pub(super) fn has_handed_over(&mut self, broker: BrokerId, mut others: impl Iterator<Item = BrokerId>) -> bool {
        let metadata_end = self.metadata_end;
        let Some(session) = self.sessions.get_mut(&broker) else {
            return true;
        };
        let end = match session.handover {
            Handover::No => return true,
            // The broker has repeated its heartbeat before the first one was committed.
            Handover::Decided(since) if since == metadata_end => return false,
            Handover::Waiting | Handover::Decided(_) => metadata_end,
            Handover::Committed(end) => end,
        };
        session.handover = Handover::Committed(end);
        others.all(|other| self.sessions.get(&other).is_none_or(|other| other.metadata_offset + 1 >= end))
    }
}
