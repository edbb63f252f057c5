//! The broker's lifecycle: when it registers, sends heartbeats, asks to be fenced, and may lead or shut down.
//!
//! A state machine without clock, disk or network. The caller reports events ([`Membership::on_disks`], [`Membership::on_registration`],
//! [`Membership::on_heartbeat`]), gets the next action from [`Membership::on_tick`], and completes it before the next tick.

use std::fmt;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::broker_heartbeat::BrokerHeartbeatResponse;

use crate::controller::{Refusal, handover};
use crate::dispensable::is_dispensable;
use crate::image::ClusterImage;

#[derive(Debug, Clone, Copy)]
pub struct MembershipTimeouts {
    pub heartbeat_interval_ms: i64,
    /// The shorter heartbeat interval of a broker that is waiting to be unfenced or to shut down, or has more to report.
    pub poll_ms: i64,
    /// How long to retry a registration that is rejected as a duplicate. By then the previous process's session has expired.
    pub id_taken_ms: i64,
    /// How long a stopping broker waits for its successors to catch up, before it asks to be replaced anyway.
    /// [`Membership::extend_handover`] prolongs that.
    pub handover_ms: i64,
    /// The timeout of a controlled shutdown, after which the broker stops anyway. The time for hand-overs is not counted.
    pub shutdown_ms: i64,
    /// How long a controlled shutdown waits for a controller that does not respond.
    pub silence_at_shutdown_ms: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Disks {
    /// A log directory has failed until the process restarts, and the whole broker is affected, not just the replicas in that directory.
    pub has_failed: bool,
    /// A directory is temporarily rejecting writes, for example because it is full.
    pub rejects_writes: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SelfFencing {
    DiskFailed,
    DiskRejectsWrites,
    WorkersStalled,
}

impl fmt::Display for SelfFencing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            SelfFencing::DiskFailed => "a log directory has failed or hangs",
            SelfFencing::DiskRejectsWrites => "a log directory is rejecting writes",
            SelfFencing::WorkersStalled => "its request workers are stalled",
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Register with the controller, and call [`Membership::on_registration`] once the metadata show the outcome.
    Register {
        /// The broker epoch of the previous process's clean shutdown; -1 after a crash, or if this process has registered before.
        previous_epoch: i64,
        /// Whether the registration advertises this broker's address to other nodes.
        is_reachable: bool,
    },
    /// Send a heartbeat, and pass the response to [`Membership::on_heartbeat`].
    Heartbeat {
        /// With `want_shut_down`, this asks to be replaced without a hand-over.
        want_fence: bool,
        want_shut_down: bool,
        /// The timeout for the response, if there is one.
        within_ms: Option<i64>,
    },
    /// Tick again after this time, or after an event (see [`Membership::expedite_heartbeat`]).
    Wait { ms: i64 },
    /// This node is the whole cluster and needs no heartbeats. Tick again when the metadata change.
    Idle,
    /// The controlled shutdown is over, and the process may exit.
    Stop(ShutdownOutcome),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShutdownOutcome {
    /// The controller has moved the leaderships, and allows the shutdown.
    Agreed,
    Refused(Refusal),
    /// No controller allowed the shutdown before the timeout.
    TimedOut,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Registered {
    Done,
    /// Another process seems to have the broker id, so the registration is retried.
    IdTaken,
    /// The controller rejected this process's attempt to register again. The broker keeps running, and retries.
    NotRenewed(Refusal),
    /// The first registration was rejected, so the broker cannot join the cluster.
    Refused(Refusal),
}

#[derive(Debug)]
enum Registration {
    Wanted {
        previous_epoch: i64,
        is_reachable: bool,
        is_first: bool,
    },
    Valid {
        is_reachable: bool,
    },
}

#[derive(Debug)]
struct Leaving {
    handover_end_ms: i64,
    end_ms: i64,
    last_contact_ms: i64,
    /// Until this time the successors count as making progress.
    extended_to_ms: i64,
    outcome: Option<ShutdownOutcome>,
}

#[derive(Debug)]
pub struct Membership {
    me: BrokerId,
    timeouts: MembershipTimeouts,
    disks: Disks,
    are_workers_stalled: bool,
    registration: Registration,
    /// Whether all replicas assigned to this broker are open.
    is_ready: bool,
    /// Whether the controller has unfenced the current registration.
    is_unfenced: bool,
    self_fencing: Option<SelfFencing>,
    /// Whether this node was the only voter and the only broker at the last tick.
    is_alone: bool,
    leaving: Option<Leaving>,
    /// When a controller first rejected the id as a duplicate. The wait starts only then, because no session expires without a controller.
    id_taken_since_ms: Option<i64>,
    /// The earliest time of the next request.
    next_ms: i64,
    /// The earliest time at which a heartbeat may be sent ahead of its regular interval.
    expedited_ms_min: i64,
}

impl Membership {
    /// The state of a process that has just started. `ended_epoch` is the broker epoch of the last clean shutdown, or -1.
    pub fn new(me: BrokerId, timeouts: MembershipTimeouts, ended_epoch: i64, now_ms: i64) -> Membership {
        Membership {
            me,
            timeouts,
            disks: Disks::default(),
            are_workers_stalled: false,
            registration: Registration::Wanted {
                previous_epoch: ended_epoch,
                is_reachable: false,
                is_first: true,
            },
            is_ready: false,
            is_unfenced: false,
            self_fencing: None,
            is_alone: false,
            leaving: None,
            id_taken_since_ms: None,
            next_ms: now_ms,
            expedited_ms_min: now_ms,
        }
    }

    pub fn on_disks(&mut self, disks: Disks) {
        self.disks = disks;
    }

    /// Records whether the threads that serve clients and followers have stopped running tasks.
    pub fn on_workers(&mut self, are_stalled: bool) {
        self.are_workers_stalled = are_stalled;
    }

    /// Records that all replicas assigned to this broker are open, so that it can be unfenced.
    pub fn on_ready(&mut self, now_ms: i64) {
        if !self.is_ready {
            self.is_ready = true;
            self.next_ms = now_ms;
        }
    }

    pub fn leave(&mut self, now_ms: i64) {
        if self.leaving.is_none() {
            self.leaving = Some(Leaving {
                handover_end_ms: now_ms + self.timeouts.handover_ms,
                end_ms: now_ms + self.timeouts.shutdown_ms,
                last_contact_ms: now_ms,
                extended_to_ms: now_ms,
                outcome: None,
            });
            self.next_ms = now_ms;
        }
    }

    /// Lets a stop wait until `until_ms`, because the successors make progress. It outlasts a failover of the controller until then.
    pub fn extend_handover(&mut self, until_ms: i64) {
        if let Some(leaving) = &mut self.leaving {
            leaving.handover_end_ms = leaving.handover_end_ms.max(until_ms);
            leaving.extended_to_ms = until_ms;
        }
    }

    /// Sends the next heartbeat early, for a new controller or replica report. A heartbeat carries all reports, so a burst needs only one.
    pub fn expedite_heartbeat(&mut self, now_ms: i64) {
        self.next_ms = self.next_ms.min(now_ms.max(self.expedited_ms_min));
    }

    pub fn self_fencing(&self) -> Option<SelfFencing> {
        self.self_fencing
    }

    pub fn is_unfenced(&self) -> bool {
        self.is_unfenced
    }

    /// Returns the next action. `votes_alone` says whether this node is the only voter of the metadata quorum.
    pub fn on_tick(&mut self, now_ms: i64, image: &ClusterImage, votes_alone: bool) -> Effect {
        self.is_alone = votes_alone && image.brokers().iter().all(|other| other.id == self.me);
        self.self_fencing = self.self_fencing_reason(image);
        let wait_ms = self.next_ms - now_ms;
        if let Some(leaving) = &mut self.leaving {
            let is_handing_over = handover::count_of(image, self.me) > 0;
            if is_handing_over {
                leaving.end_ms = now_ms.min(leaving.handover_end_ms) + self.timeouts.shutdown_ms;
            }
            let has_failed = self.disks.has_failed || self.are_workers_stalled;
            let silence_end_ms = leaving.last_contact_ms + self.timeouts.silence_at_shutdown_ms;
            let deadline_ms = leaving.end_ms.min(silence_end_ms.max(leaving.extended_to_ms));
            return match leaving.outcome.take() {
                Some(outcome) => Effect::Stop(outcome),
                None if now_ms >= deadline_ms => Effect::Stop(ShutdownOutcome::TimedOut),
                None if wait_ms > 0 => Effect::Wait { ms: wait_ms },
                None => Effect::Heartbeat {
                    want_fence: is_handing_over && (now_ms >= leaving.handover_end_ms || has_failed),
                    want_shut_down: true,
                    within_ms: Some(deadline_ms - now_ms),
                },
            };
        }
        if wait_ms > 0 {
            return Effect::Wait { ms: wait_ms };
        }
        let waits_to_lead = self.waits_to_lead();
        match &mut self.registration {
            Registration::Wanted {
                previous_epoch,
                is_reachable,
                ..
            } => {
                *is_reachable = !self.is_alone;
                Effect::Register {
                    previous_epoch: *previous_epoch,
                    is_reachable: *is_reachable,
                }
            }
            Registration::Valid { .. } if self.is_alone && !waits_to_lead => Effect::Idle,
            Registration::Valid { .. } => Effect::Heartbeat {
                want_fence: !self.is_ready || self.self_fencing.is_some(),
                want_shut_down: false,
                within_ms: None,
            },
        }
    }

    pub fn on_registration(&mut self, now_ms: i64, outcome: Result<(), Refusal>) -> Registered {
        let Registration::Wanted {
            is_reachable, is_first, ..
        } = self.registration
        else {
            return Registered::Done;
        };
        let refusal = match outcome {
            Ok(()) => {
                self.registration = Registration::Valid { is_reachable };
                self.is_unfenced = false;
                self.next_ms = now_ms;
                return Registered::Done;
            }
            Err(refusal) => refusal,
        };
        let is_taken = refusal.code == ErrorCode::DuplicateBrokerRegistration;
        match is_first {
            true if is_taken && now_ms < *self.id_taken_since_ms.get_or_insert(now_ms) + self.timeouts.id_taken_ms => {
                self.next_ms = now_ms + 4 * self.timeouts.poll_ms;
                Registered::IdTaken
            }
            true => Registered::Refused(refusal),
            false => {
                self.next_ms = now_ms + self.timeouts.heartbeat_interval_ms;
                Registered::NotRenewed(refusal)
            }
        }
    }

    /// Handles a heartbeat's response or failure. Returns a non-retriable error that keeps a ready broker from being unfenced.
    pub fn on_heartbeat(&mut self, now_ms: i64, result: Result<&BrokerHeartbeatResponse, Refusal>) -> Option<Refusal> {
        let result = result.map(|response| (ErrorCode::from_code(response.error_code), response));
        if let Some(leaving) = &mut self.leaving {
            self.next_ms = now_ms + self.timeouts.poll_ms;
            match result {
                Ok((_, response)) if response.should_shut_down => leaving.outcome = Some(ShutdownOutcome::Agreed),
                Ok((ErrorCode::None, _)) => leaving.last_contact_ms = now_ms,
                Ok((code, _)) if !is_retriable(code) => leaving.outcome = Some(ShutdownOutcome::Refused(code.into())),
                Err(refusal) if !is_retriable(refusal.code) => leaving.outcome = Some(ShutdownOutcome::Refused(refusal)),
                _ => {}
            }
            return None;
        }
        self.expedited_ms_min = now_ms + self.timeouts.poll_ms;
        let mut failure = None;
        match result {
            Ok((code, response)) => {
                self.is_unfenced |= self.is_ready && code == ErrorCode::None && !response.is_fenced;
                let is_known = matches!(self.registration, Registration::Valid { is_reachable } if is_reachable || self.is_alone);
                if code == ErrorCode::StaleBrokerEpoch || !is_known {
                    self.registration = Registration::Wanted {
                        previous_epoch: -1,
                        is_reachable: true,
                        is_first: false,
                    };
                    self.next_ms = now_ms;
                    return None;
                }
            }
            Err(refusal) if self.waits_to_lead() && !is_retriable(refusal.code) => failure = Some(refusal),
            Err(_) => {}
        }
        let interval_ms = if self.waits_to_lead() {
            self.timeouts.poll_ms
        } else {
            self.timeouts.heartbeat_interval_ms
        };
        self.next_ms = now_ms + interval_ms;
        failure
    }

    fn waits_to_lead(&self) -> bool {
        self.is_ready && !self.is_unfenced && self.self_fencing.is_none()
    }

    /// Why this broker should ask to be fenced, if at all. A directory that rejects writes counts only if other brokers can do without this
    /// one. The only active broker never asks, so that it keeps serving reads.
    fn self_fencing_reason(&self, image: &ClusterImage) -> Option<SelfFencing> {
        let why = if self.disks.has_failed {
            SelfFencing::DiskFailed
        } else if self.are_workers_stalled {
            SelfFencing::WorkersStalled
        } else if self.disks.rejects_writes && is_dispensable(image, self.me) {
            SelfFencing::DiskRejectsWrites
        } else {
            return None;
        };
        let has_others = image.brokers().iter().any(|other| other.id != self.me && other.is_active());
        has_others.then_some(why)
    }
}

/// Whether a request to the controller may succeed on a retry. A controller that has just started may not have loaded the ACLs yet.
pub fn is_retriable(code: ErrorCode) -> bool {
    use ErrorCode::{ClusterAuthorizationFailed, NotController, RequestTimedOut};
    matches!(code, NotController | RequestTimedOut | ClusterAuthorizationFailed)
}

#[cfg(test)]
mod tests;
