//! Handles broker registration, heartbeats, fencing and unregistration.

use std::sync::Arc;

use dohle_protocol::ErrorCode;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse, StaticConfigs};
use dohle_protocol::messages::broker_registration::{BrokerRegistrationRequest, BrokerRegistrationResponse};

use super::draft::Draft;
use super::leadership::awaits_releases;
use super::partition_change::Leaving;
use super::refusal::{Refusal, wire_error};
use super::schemas_topic::SCHEMA_REGISTRY_FEATURE;
use super::state::ControllerState;
use super::{Controller, handover};
use crate::image::ClusterImage;
use crate::image::brokers::BrokerImage;
use crate::mutant::{Mutant, mutant_is};
use crate::record::{BrokerChangeRecord, BrokerEndpoint, RegisterBrokerRecord, UnregisterBrokerRecord};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerState {
    /// Whether the broker has applied the metadata up to its own registration.
    pub caught_up: bool,
    pub fenced: bool,
    pub in_controlled_shutdown: bool,
    pub should_shut_down: bool,
}

/// Converts the result of a registration to its response, which has no field for the error message.
pub fn registration_response(reply: &Result<i64, Refusal>) -> BrokerRegistrationResponse {
    BrokerRegistrationResponse {
        error_code: wire_error(reply).0,
        broker_epoch: *reply.as_ref().unwrap_or(&-1),
        ..Default::default()
    }
}

pub fn heartbeat_response(reply: &Result<BrokerState, Refusal>) -> BrokerHeartbeatResponse {
    let base = BrokerHeartbeatResponse {
        error_code: wire_error(reply).0,
        ..Default::default()
    };
    match reply {
        Err(_) => base,
        Ok(state) => BrokerHeartbeatResponse {
            is_caught_up: state.caught_up,
            is_fenced: state.fenced,
            should_shut_down: state.should_shut_down,
            ..base
        },
    }
}

impl Controller {
    pub(super) fn register_broker(
        &self,
        draft: &mut Draft,
        state: &mut ControllerState,
        now_ms: i64,
        request: BrokerRegistrationRequest,
    ) -> Result<i64, Refusal> {
        check_registration(draft.image(), &request)?;
        let id = BrokerId(request.broker_id);
        let existing = draft.image().broker(id).cloned();
        let same_process = existing.as_deref().filter(|broker| broker.incarnation_id == request.incarnation_id);
        let record = RegisterBrokerRecord {
            broker_id: id.0,
            incarnation_id: request.incarnation_id,
            endpoints: request.listeners.into_iter().map(endpoint).collect(),
            rack: request.rack,
            runs_schema_registry: request.features.iter().any(|feature| feature.name == SCHEMA_REGISTRY_FEATURE),
            ..Default::default()
        };
        let record = if let Some(broker) = same_process {
            RegisterBrokerRecord {
                broker_epoch: broker.epoch,
                fenced: broker.fenced,
                in_controlled_shutdown: broker.in_controlled_shutdown,
                directories: broker.directories.0.clone(),
                ..record
            }
        } else {
            self.replace(draft, state, existing.as_deref(), (request.previous_broker_epoch, &record))?;
            let last_epoch = draft.image().brokers().last_epoch(id);
            let broker_epoch = last_epoch.map_or(now_ms, |last| now_ms.max(last + 1));
            let directories = existing.map(|broker| broker.directories.clone()).unwrap_or_default();
            RegisterBrokerRecord {
                broker_epoch,
                fenced: true,
                directories: directories.with_registration(last_epoch, broker_epoch, &request.log_dirs).0,
                ..record
            }
        };
        let epoch = record.broker_epoch;
        draft.push(record);
        state.registered(id);
        Ok(epoch)
    }

    /// Handles a new incarnation of a broker id: rejects it if the previous process may be alive, and otherwise fences that process.
    fn replace(
        &self,
        draft: &mut Draft,
        state: &ControllerState,
        existing: Option<&BrokerImage>,
        (ended_epoch, newcomer): (i64, &RegisterBrokerRecord),
    ) -> Result<(), Refusal> {
        let was_clean_shutdown = existing.is_some_and(|broker| broker.epoch == ended_epoch);
        if !was_clean_shutdown && existing.is_some_and(|broker| self.is_live(broker, state, newcomer)) {
            let message = "Another broker is registered with that broker id.";
            return Err(Refusal::new(ErrorCode::DuplicateBrokerRegistration, message));
        }
        if !was_clean_shutdown && !mutant_is(Mutant::CrashIsClean) {
            // After an unclean shutdown, unsynced records may be lost. A log with the durable mark is eligible again with its first report.
            // The resulting ISR and ELR changes are committed atomically with the registration, so they cannot be missed.
            self.mark_possible_loss(draft, BrokerId(newcomer.broker_id));
        }
        // Fence it last, so that each of its partitions needs only one record.
        if let Some(broker) = existing.filter(|broker| !broker.fenced) {
            self.fence(draft, broker, Leaving::Lost);
        }
        Ok(())
    }

    /// Whether the process of an existing registration may still be alive. A previous process on this node is dead, because the new one
    /// holds its directory lock. A process with the same listeners as `newcomer` is dead too, unless it is still connected.
    fn is_live(&self, broker: &BrokerImage, state: &ControllerState, newcomer: &RegisterBrokerRecord) -> bool {
        let may_be = if is_reached_at(&newcomer.endpoints) && broker.endpoints == newcomer.endpoints {
            state.is_connected(broker.id)
        } else {
            let is_unfenced_elsewhere = !broker.fenced && broker.id != self.node_id;
            state.has_session(broker.id) || is_unfenced_elsewhere
        };
        may_be && !state.is_expired(broker.id, self.session_timeout_ms)
    }

    pub(super) fn expired_brokers(&self, draft: &Draft, state: &ControllerState) -> Vec<Arc<BrokerImage>> {
        let is_expired = |broker: &&Arc<BrokerImage>| !broker.fenced && state.is_expired(broker.id, self.session_timeout_ms);
        draft.image().brokers().iter().filter(is_expired).cloned().collect()
    }

    pub(super) fn fence_expired_brokers(&self, draft: &mut Draft, state: &mut ControllerState) {
        for broker in self.expired_brokers(draft, state) {
            if draft.is_full() {
                state.keep_expired(broker.id);
            } else {
                self.fence(draft, &broker, Leaving::Lost);
                state.forget(broker.id);
            }
        }
    }

    pub(super) fn fence_former_controller(&self, draft: &mut Draft, state: &ControllerState, id: BrokerId) {
        let former = draft
            .image()
            .broker(id)
            .filter(|broker| !broker.fenced && !state.has_session(id))
            .cloned();
        if let Some(broker) = former {
            self.fence(draft, &broker, Leaving::Lost);
        }
    }

    /// Records that the broker's heartbeat connection has closed.
    pub(super) fn on_disconnect(&self, draft: &Draft, state: &mut ControllerState, id: BrokerId, epoch: i64) -> Result<(), Refusal> {
        registered(draft.image(), id, epoch)?;
        state.on_disconnect(id);
        Ok(())
    }

    /// Fences a broker whose process has exited, and ends its session.
    pub(super) fn fence_broker(&self, draft: &mut Draft, state: &mut ControllerState, id: BrokerId, epoch: i64) -> Result<(), Refusal> {
        let broker = registered(draft.image(), id, epoch)?;
        if !broker.fenced {
            self.fence(draft, &broker, Leaving::Lost);
        }
        state.forget(id);
        Ok(())
    }

    pub(super) fn unregister_broker(&self, draft: &mut Draft, state: &mut ControllerState, id: BrokerId) -> Result<(), Refusal> {
        let Some(broker) = draft.image().broker(id).cloned() else {
            let message = format!("Broker ID {id} is not currently registered");
            return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
        };
        self.leave(draft, id, Leaving::Lost);
        self.mark_possible_loss(draft, id);
        draft.push(UnregisterBrokerRecord {
            broker_id: id.0,
            broker_epoch: broker.epoch,
            ..Default::default()
        });
        self.elect_without(draft, id);
        state.forget(id);
        Ok(())
    }

    pub(super) fn heartbeat(
        &self,
        draft: &mut Draft,
        state: &mut ControllerState,
        request: &BrokerHeartbeatRequest,
    ) -> Result<BrokerState, Refusal> {
        let id = BrokerId(request.broker_id);
        let broker = registered(draft.image(), id, request.broker_epoch)?;
        let invalid = |error| Refusal::new(ErrorCode::InvalidRequest, format!("invalid replica reports: {error}"));
        let reports = request.replica_reports().map_err(invalid)?;
        let synced = request.synced_replicas().map_err(invalid)?;
        self.on_superseded_logs(draft, &broker, &request.superseded_logs().map_err(invalid)?);
        state.pending_removals.on_heartbeat(id, synced.unwrap_or_default());
        state.on_heartbeat(id, request.current_metadata_offset);
        let broker_file = StaticConfigs::read(&request.unknown_tagged_fields);
        let combined = StaticConfigs::read_as(
            dohle_protocol::private_tags::COMBINED_STATIC_CONFIGS,
            &request.unknown_tagged_fields,
        );
        state.broker_files.update(id, broker_file.as_ref().or(combined.as_ref()));
        draft.broker_files = state.broker_files.clone();
        let has_min_isr = broker_file
            .as_ref()
            .is_none_or(|file| self.enforce_min_insync_replicas(draft, state, id, file));
        let is_first_report = reports.is_some() && !draft.observations.has_reported(id);
        // If the reports are late, the earlier ones stay in force.
        if let Some(reports) = &reports {
            self.on_replica_reports(draft, state, &broker, reports);
        }
        state.sync_confirmations.on_heartbeat(draft, &broker, request.synced_for());
        let caught_up = state.is_caught_up(id, request.current_metadata_offset);
        let is_shutting_down = broker.in_controlled_shutdown && !broker.fenced;
        let wants_shut_down = request.want_shut_down || is_shutting_down;
        let mut should_shut_down = false;
        match (broker.fenced, request.want_fence, wants_shut_down) {
            (true, _, true) => {
                state.forget(id);
                should_shut_down = true;
            }
            (false, false, false) if is_first_report => self.elect(draft),
            (true, true, false) | (false, false, false) => {}
            (true, false, false) if !(caught_up && has_min_isr) => {}
            (true, false, false) => {
                draft.push(change_of(&broker, |record| record.fenced = -1));
                self.elect(draft);
                self.grow_internal_topics(draft, broker_file.as_ref().unwrap_or(&self.file));
            }
            // The broker is still alive and keeps its session, so no other process can register its id.
            (false, true, false) => self.fence(draft, &broker, Leaving::Lost),
            (false, false, true) => should_shut_down = self.shut_down(draft, state, &broker, Leaving::Clean),
            (false, true, true) => should_shut_down = self.shut_down(draft, state, &broker, Leaving::Overdue),
        }
        self.finish_unclean_recoveries(draft, &mut state.unclean_recovery);
        let broker = draft.image().broker(id).expect("a heartbeat does not unregister");
        Ok(BrokerState {
            caught_up,
            fenced: broker.fenced,
            in_controlled_shutdown: broker.in_controlled_shutdown,
            should_shut_down,
        })
    }

    /// Controlled shutdown: moves the broker's leaderships away.
    /// Returns true, which lets the broker stop, once the other brokers have applied the leader changes, and leaders that can go on without
    /// it have released the ELR. They could not ask for that any more if this stop leaves the controllers without a majority.
    fn shut_down(&self, draft: &mut Draft, state: &mut ControllerState, broker: &BrokerImage, leaving: Leaving) -> bool {
        let before = draft.len();
        self.leave(draft, broker.id, leaving);
        let hands_over = draft.len() > before || handover::count_of(draft.image(), broker.id) > 0 || awaits_releases(draft, broker.id);
        if hands_over {
            if !broker.in_controlled_shutdown {
                draft.push(change_of(broker, |record| record.in_controlled_shutdown = 1));
            }
            state.hands_over(broker.id, draft.len() > before);
        }
        let active = draft
            .image()
            .brokers()
            .iter()
            .filter(|other| other.is_active())
            .map(|other| other.id);
        if hands_over || !state.has_handed_over(broker.id, active) {
            return false;
        }
        self.fence(draft, broker, Leaving::Clean);
        state.forget(broker.id);
        true
    }

    fn fence(&self, draft: &mut Draft, broker: &BrokerImage, leaving: Leaving) {
        self.leave(draft, broker.id, leaving);
        draft.push(change_of(broker, |record| record.fenced = 1));
        self.elect_without(draft, broker.id);
    }
}

/// Whether all endpoints have a host, so that no two processes can listen on them at the same time.
fn is_reached_at(endpoints: &[BrokerEndpoint]) -> bool {
    !endpoints.is_empty() && endpoints.iter().all(|endpoint| !endpoint.host.is_empty())
}

fn check_registration(image: &ClusterImage, request: &BrokerRegistrationRequest) -> Result<(), Refusal> {
    let expected = image.cluster_id().unwrap_or_default();
    if expected != request.cluster_id {
        let message = format!("Expected cluster ID {expected}, but got cluster ID {}", request.cluster_id);
        return Err(Refusal::new(ErrorCode::InconsistentClusterId, message));
    }
    if request.broker_id < 0 {
        let message = format!("{} is not a valid broker id", request.broker_id);
        return Err(Refusal::new(ErrorCode::InvalidRegistration, message));
    }
    if request.is_migrating_zk_broker {
        let message = "Controller does not support registering ZK brokers.";
        return Err(Refusal::new(ErrorCode::BrokerIdNotRegistered, message));
    }
    for feature in &request.features {
        let level = image.features().level(&feature.name);
        let min = feature.min_supported_version;
        let max = feature.max_supported_version;
        if level != 0 && !(min..=max).contains(&level) {
            let message = format!(
                "Unable to register because the broker does not support finalized version {level} of {}. The broker wants a version between \
                 {min} and {max}, inclusive.",
                feature.name
            );
            return Err(Refusal::new(ErrorCode::UnsupportedVersion, message));
        }
    }
    Ok(())
}

fn endpoint(listener: dohle_protocol::messages::broker_registration::Listener) -> BrokerEndpoint {
    BrokerEndpoint {
        name: listener.name,
        host: listener.host,
        port: listener.port,
        security_protocol: listener.security_protocol,
        ..Default::default()
    }
}

pub(super) fn change_of(broker: &BrokerImage, change: impl FnOnce(&mut BrokerChangeRecord)) -> BrokerChangeRecord {
    let mut record = BrokerChangeRecord {
        broker_id: broker.id.0,
        broker_epoch: broker.epoch,
        ..Default::default()
    };
    change(&mut record);
    record
}

/// The broker's registration. Fails with STALE_BROKER_EPOCH unless it has this epoch.
pub(super) fn registered(image: &ClusterImage, id: BrokerId, epoch: i64) -> Result<Arc<BrokerImage>, Refusal> {
    let message = match image.broker(id) {
        Some(registered) if registered.epoch == epoch => return Ok(Arc::clone(registered)),
        Some(registered) => format!("Expected broker epoch {}, but got broker epoch {epoch}", registered.epoch),
        None => format!("No broker registration found for broker id {id}"),
    };
    Err(Refusal::new(ErrorCode::StaleBrokerEpoch, message))
}
