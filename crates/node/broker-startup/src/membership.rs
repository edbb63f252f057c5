//! Runs the broker's registration, heartbeats and controlled shutdown, as [`dohle_metadata::membership`] decides them.
//!
//! It runs on the thread that is reserved for Raft and the controller. A single-node cluster sends no heartbeats.

mod last_fetches;
mod reports;
pub(crate) mod suspended_writes;

use std::future;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use dohle_controller_runtime::limits::{CONTROLLER_RETRY, CONTROLLER_TIMEOUT_DEFAULT, STOP_HANDOVER_MAX};
use dohle_controller_runtime::{ControllerClient, NodeConnections, voters, wait_for_change};
use dohle_metadata::controller::schemas_topic::SCHEMA_REGISTRY_FEATURE;
use dohle_metadata::controller::{Refusal, broker_files, handover, supported_broker_features};
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::brokers::BrokerImage;
use dohle_metadata::image::directories::UNOPENED_DIRECTORY;
use dohle_metadata::membership::{Disks, Effect, Membership, MembershipTimeouts, Registered, SelfFencing, ShutdownOutcome, is_retriable};
use dohle_network::BoundListener;
use dohle_node_config::config::NodeConfig;
use dohle_protocol::id::Offset;
use dohle_protocol::messages::broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse, StaticConfigs};
use dohle_protocol::messages::broker_registration::{BrokerRegistrationRequest, Feature, Listener};
use dohle_protocol::{ApiKey, ErrorCode};
use dohle_quorum::{Leader, MetadataVersion};
use dohle_replication_runtime::ReplicaNode;
use dohle_service::clock::steady_ms;
use dohle_service::system;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use crate::limits;
use crate::log_directories::lost_metadata;
use crate::request_workers::RequestWorkers;
use reports::Reporter;

#[derive(Debug, thiserror::Error)]
#[error("the controller refuses this broker: {0}")]
pub struct RegistrationError(#[from] Refusal);

#[derive(Debug)]
pub(crate) struct RegistrationInfo {
    incarnation_id: Uuid,
    /// The listeners as other nodes reach them.
    listeners: Vec<Listener>,
    /// The listeners as configured. Without a host, clients are given the address that they connected to.
    advertised: Vec<Listener>,
}

impl RegistrationInfo {
    pub(crate) fn new(bound: &[BoundListener]) -> RegistrationInfo {
        let listener = |bound: &BoundListener, host: String| Listener {
            name: bound.listener.name.clone(),
            host,
            port: bound.reachable().port,
            security_protocol: bound.listener.protocol.id(),
            ..Listener::default()
        };
        let advertised_host = |bound: &BoundListener| {
            bound
                .listener
                .advertised
                .as_ref()
                .map_or(String::new(), |endpoint| endpoint.host.clone())
        };
        RegistrationInfo {
            incarnation_id: Uuid::new_v4(),
            listeners: bound.iter().map(|bound| listener(bound, bound.reachable().host)).collect(),
            advertised: bound.iter().map(|bound| listener(bound, advertised_host(bound))).collect(),
        }
    }
}

/// The broker's progress through registration and unfencing.
#[derive(Debug, Clone, Default)]
enum MemberStatus {
    #[default]
    Joining,
    Registered,
    Unfenced,
    /// The broker has asked to be fenced, because one of its disks has a problem or its request threads are stalled.
    SelfFenced,
    Refused(Refusal),
}

/// A registered broker. It sends heartbeats until this is dropped.
pub(crate) struct Member {
    node: Arc<ReplicaNode>,
    controller: Arc<ControllerClient>,
    incarnation_id: Uuid,
    ready: CancellationToken,
    leaving: CancellationToken,
    /// Until when a stop waits for its successors, because they make progress.
    handover_end_ms: watch::Sender<i64>,
    status: watch::Receiver<MemberStatus>,
    task: AbortOnDropHandle<()>,
    /// The heartbeat connection. It stays open for the life of the node: when it closes, the controller suspects that the process has died.
    _link: NodeConnections,
}

impl Member {
    /// Registers this broker, waiting for a controller as long as it takes. It stays fenced until [`Member::lead`]. `ended_epoch` is the
    /// broker epoch of the last clean shutdown.
    pub(crate) async fn join(
        node: Arc<ReplicaNode>,
        controller: Arc<ControllerClient>,
        registration_info: RegistrationInfo,
        ended_epoch: i64,
        control: &Handle,
        workers: RequestWorkers,
    ) -> Result<Member, RegistrationError> {
        let (ready, leaving) = (CancellationToken::new(), CancellationToken::new());
        let (sender, mut status) = watch::channel(MemberStatus::default());
        let handover_end_ms = watch::Sender::new(i64::MIN);
        let incarnation_id = registration_info.incarnation_id;
        let me = node.services.me;
        let link = NodeConnections::new(me.0, node.config.outgoing.to_controllers.clone());
        let task = Task {
            machine: Membership::new(me, timeouts(&node.config), ended_epoch, steady_ms()),
            link: link.clone(),
            leader: node.quorum.watch_leader(),
            versions: node.quorum.watch(),
            node: Arc::clone(&node),
            controller: Arc::clone(&controller),
            reporter: Reporter::new(Arc::clone(&node), Arc::clone(&controller), workers.clone()),
            workers,
            registration_info,
            ready: ready.clone(),
            leaving: leaving.clone(),
            handover_end_ms: handover_end_ms.subscribe(),
            status: sender,
            has_abandoned_handovers: false,
        };
        let task = AbortOnDropHandle::new(control.spawn(task.run()));
        wait_for_status(&mut status, |status| !matches!(status, MemberStatus::Joining)).await?;
        Ok(Member {
            node,
            controller,
            incarnation_id,
            ready,
            leaving,
            handover_end_ms,
            status,
            task,
            _link: link,
        })
    }

    /// Asks to be unfenced, once the assigned logs are open. When this returns the broker leads its partitions, and its logs are readable
    /// to their ends.
    pub(crate) async fn lead(&self) -> Result<(), RegistrationError> {
        self.ready.cancel();
        let mut status = self.status.clone();
        let unfenced = wait_for_status(&mut status, |status| {
            !matches!(status, MemberStatus::Joining | MemberStatus::Registered)
        });
        voters::waiting(&self.controller, unfenced).await?;
        if let Some(offset) = self.unfenced().await {
            self.controller.applied_offset.reaches(offset).await;
        }
        let replicas = Arc::clone(&self.node.replicas);
        if let Err(error) = system::spawn_blocking(move || replicas.settle()).await {
            tracing::error!(%error, "failed to sync the recovered logs");
        }
        Ok(())
    }

    /// The metadata offset at which this broker is unfenced; returns at once if it has asked to stay fenced. `None`: the quorum has
    /// stopped.
    async fn unfenced(&self) -> Option<Offset> {
        let me = self.node.services.me;
        let is_unfenced = |image: &ClusterImage| image.broker(me).is_some_and(|registered| !registered.fenced);
        let mut versions = self.node.quorum.watch();
        let leads = async {
            let version = versions.wait_for(|version| is_unfenced(&version.image)).await;
            version.ok().map(|version| version.offset)
        };
        let mut status = self.status.clone();
        let self_fenced = wait_for_status(&mut status, |status| matches!(status, MemberStatus::SelfFenced));
        tokio::select! {
            offset = leads => offset,
            _ = self_fenced => Some(self.node.quorum.version().offset),
        }
    }

    /// Controlled shutdown: returns when leadership has moved, or when the followers or the controller do not respond in time.
    /// Returns how many records, acknowledged with `acks=1`, the next leaders may lack.
    pub(crate) async fn leave(&mut self) -> i64 {
        let abandoned = &self.node.services.abandoned_records;
        abandoned.store(0, Ordering::Relaxed);
        let deadline = Instant::now() + STOP_HANDOVER_MAX;
        self.leaving.cancel();
        tokio::select! {
            // A panic has been logged already, and must not prevent the shutdown.
            _ = &mut self.task => {}
            () = last_fetches::extend_handovers(&self.node, deadline, &self.handover_end_ms) => {}
        }
        last_fetches::wait(&self.node, deadline).await + abandoned.load(Ordering::Relaxed)
    }

    /// Returns when another process has registered with this broker's id. The metadata identify brokers only by id, so both processes would
    /// lead the same partitions.
    pub(crate) async fn superseded(&self) {
        let me = self.node.services.me;
        let is_later = |registered: &BrokerImage| (0..registered.epoch).contains(&self.node.epoch.get());
        let is_other = |registered: &BrokerImage| registered.incarnation_id != self.incarnation_id && is_later(registered);
        let mut versions = self.node.quorum.watch();
        let superseded = versions.wait_for(|version| version.image.broker(me).is_some_and(|registered| is_other(registered)));
        if superseded.await.is_err() {
            future::pending().await
        }
    }
}

/// Waits until `is_enough` accepts the broker's state. Fails if the registration was refused, or the task has ended.
async fn wait_for_status(
    status: &mut watch::Receiver<MemberStatus>,
    is_enough: impl FnMut(&MemberStatus) -> bool + Send,
) -> Result<(), Refusal> {
    match status.wait_for(is_enough).await.map(|status| status.clone()) {
        Ok(MemberStatus::Refused(refusal)) => Err(refusal),
        Ok(_) => Ok(()),
        Err(_) => Err(ErrorCode::UnknownServerError.into()),
    }
}

fn timeouts(config: &NodeConfig) -> MembershipTimeouts {
    let ms = |duration: Duration| i64::try_from(duration.as_millis()).unwrap_or(i64::MAX / 2);
    let round_trip = config.quorum_request_timeout();
    MembershipTimeouts {
        heartbeat_interval_ms: ms(config.broker_heartbeat_interval()),
        poll_ms: ms(limits::MEMBERSHIP_POLL),
        id_taken_ms: ms(config.broker_session_timeout() + limits::REGISTRATION_GRACE),
        handover_ms: ms(limits::HANDOVER_STALL_MAX),
        shutdown_ms: ms(limits::CONTROLLED_SHUTDOWN_MIN.max(limits::CONTROLLED_SHUTDOWN_ROUND_TRIPS * round_trip)),
        // One round trip to the controller, and one for its commit.
        silence_at_shutdown_ms: ms(limits::CONTROLLER_SILENCE_AT_SHUTDOWN_MIN.max(2 * round_trip)),
    }
}

/// Runs the state machine's actions one at a time, so that an earlier heartbeat never arrives after a later one.
struct Task {
    machine: Membership,
    node: Arc<ReplicaNode>,
    controller: Arc<ControllerClient>,
    workers: RequestWorkers,
    reporter: Reporter,
    registration_info: RegistrationInfo,
    /// The connection for heartbeats. When it closes, the controller probes whether the broker is alive.
    link: NodeConnections,
    leader: watch::Receiver<Option<Leader>>,
    versions: watch::Receiver<MetadataVersion>,
    ready: CancellationToken,
    leaving: CancellationToken,
    handover_end_ms: watch::Receiver<i64>,
    status: watch::Sender<MemberStatus>,
    has_abandoned_handovers: bool,
}

impl Task {
    /// Returns when the broker may stop, or its registration is rejected.
    async fn run(mut self) {
        let leaving = self.leaving.clone();
        let mut logged_fencing = None;
        loop {
            let (is_ready, is_leaving) = (self.ready.is_cancelled(), leaving.is_cancelled());
            if is_ready {
                self.machine.on_ready(steady_ms());
            }
            if is_leaving {
                self.machine.leave(steady_ms());
                self.machine.extend_handover(*self.handover_end_ms.borrow());
            }
            self.machine.on_disks(self.disks());
            self.machine.on_workers(self.workers.are_stalled());
            let image = self.node.quorum.image();
            let effect = self.machine.on_tick(steady_ms(), &image, self.controller.is_only_voter());
            if self.machine.self_fencing() != logged_fencing {
                logged_fencing = self.machine.self_fencing();
                log_self_fencing(logged_fencing);
            }
            let goes_on = tokio::select! {
                goes_on = self.carry_out(effect, is_ready, is_leaving) => goes_on,
                // A shutdown cancels the action in progress.
                () = leaving.cancelled(), if !is_leaving => true,
            };
            if !goes_on {
                return;
            }
        }
    }

    /// Runs one action of the state machine. Returns false if the task is to end.
    async fn carry_out(&mut self, effect: Effect, is_ready: bool, is_leaving: bool) -> bool {
        match effect {
            Effect::Register {
                previous_epoch,
                is_reachable,
            } => return self.register(previous_epoch, is_reachable).await,
            Effect::Heartbeat {
                want_fence,
                want_shut_down,
                within_ms,
            } => return self.beat(want_fence, want_shut_down, within_ms).await,
            Effect::Wait { ms } if is_leaving => tokio::time::sleep(duration(ms)).await,
            Effect::Wait { ms } => self.wait(duration(ms), is_ready).await,
            // A single-node broker sends a heartbeat only to request a leader epoch bump, or to report its logs.
            Effect::Idle if is_ready && self.node.services.replica_reports.needs_epoch_bump() => {
                return self.beat(false, false, None).await;
            }
            Effect::Idle => {
                let is_recovering = self.node.services.replica_reports.has_recovering_partitions();
                let has_reports = is_recovering || self.node.replicas.has_unreported_superseded_logs();
                if is_ready && has_reports && !self.beat(false, false, None).await {
                    return false;
                }
                self.rest(is_ready).await;
            }
            Effect::Stop(parting) => {
                self.log_shutdown(&parting);
                return false;
            }
        }
        true
    }

    fn disks(&self) -> Disks {
        let node = &self.node;
        let directories = self.node.replicas.directories();
        Disks {
            has_failed: node
                .services
                .replica_reports
                .needs_fencing(&node.quorum.image(), &node.replicas, &node.config),
            rejects_writes: directories
                .iter()
                .any(|directory| !directory.is_offline() && directory.refuses_replicated()),
        }
    }

    /// Sleeps for `time`, or until the controller changes or there is a report to send.
    async fn wait(&mut self, time: Duration, is_ready: bool) {
        let end = Instant::now() + time;
        tokio::select! {
            () = wait_for_change(&mut self.leader, end) => {}
            () = self.node.services.replica_reports.added() => {}
            () = self.ready.cancelled(), if !is_ready => return,
        }
        if Instant::now() < end {
            self.machine.expedite_heartbeat(steady_ms());
        }
    }

    /// Waits until the metadata changes, a replica has state to report to the controller, or the broker becomes ready to be unfenced.
    async fn rest(&mut self, is_ready: bool) {
        let changed = async {
            if self.versions.changed().await.is_err() {
                future::pending().await
            }
        };
        tokio::select! {
            () = changed => {}
            () = self.node.services.replica_reports.added() => {}
            () = self.ready.cancelled(), if !is_ready => {}
        }
    }

    async fn register(&mut self, previous_epoch: i64, is_reachable: bool) -> bool {
        let outcome = self.ask_to_register(previous_epoch, is_reachable).await;
        match self.machine.on_registration(steady_ms(), outcome) {
            Registered::Done => {
                self.status.send_if_modified(|status| {
                    let is_first = matches!(status, MemberStatus::Joining);
                    if is_first {
                        *status = MemberStatus::Registered;
                    }
                    is_first
                });
            }
            Registered::IdTaken => {
                tracing::info!("this broker id is still registered; waiting for that session to expire, in case its process is dead");
            }
            Registered::NotRenewed(refusal) => tracing::error!("{refusal}"),
            Registered::Refused(refusal) => {
                self.status.send_replace(MemberStatus::Refused(refusal));
                return false;
            }
        }
        true
    }

    /// Registers with the controller, and waits until the local metadata show the registration.
    async fn ask_to_register(&self, previous_epoch: i64, is_reachable: bool) -> Result<(), Refusal> {
        let (config, quorum) = (&self.node.config, &self.node.quorum);
        if self.node.epoch.get() >= 0 {
            Box::pin(lost_metadata::check_controller(&self.controller)).await?;
        }
        let listeners = if is_reachable {
            &self.registration_info.listeners
        } else {
            &self.registration_info.advertised
        };
        let mut features = supported_broker_features();
        features.extend(config.runs_schema_registry().then(|| Feature {
            name: SCHEMA_REGISTRY_FEATURE.to_owned(),
            ..Feature::default()
        }));
        let mut log_dirs = Vec::from_iter(self.node.replicas.directories().iter().map(|directory| directory.id()));
        log_dirs.extend(self.node.replicas.missing_directories().first().map(|_| UNOPENED_DIRECTORY));
        let registration = BrokerRegistrationRequest {
            broker_id: config.node_id,
            incarnation_id: self.registration_info.incarnation_id,
            cluster_id: quorum.image().cluster_id().unwrap_or_default().to_owned(),
            listeners: listeners.clone(),
            rack: config.rack.clone(),
            features,
            log_dirs,
            previous_broker_epoch: previous_epoch,
            ..BrokerRegistrationRequest::default()
        };
        let registered = async {
            loop {
                match self.controller.ask(registration.clone(), CONTROLLER_TIMEOUT_DEFAULT).await {
                    // Retry silently: another task already logs that there is no controller.
                    Err(refusal) if is_retriable(refusal.code) => tokio::time::sleep(CONTROLLER_RETRY).await,
                    outcome => break outcome,
                }
            }
        };
        let (response, offset) = voters::waiting(&self.controller, registered).await?;
        self.node.epoch.set(response.broker_epoch);
        let mut versions = quorum.watch();
        // An error means that the quorum has stopped, which the next action finds out.
        let _ = voters::waiting(&self.controller, versions.wait_for(|version| version.offset >= offset)).await;
        Ok(())
    }

    async fn beat(&mut self, want_fence: bool, want_shut_down: bool, within_ms: Option<i64>) -> bool {
        if want_fence && want_shut_down && !std::mem::replace(&mut self.has_abandoned_handovers, true) {
            let partitions = handover::count_of(&self.node.quorum.image(), self.node.services.me);
            tracing::warn!(
                partitions,
                "stopping without finishing the hand-over; records acknowledged with acks=1 may be lost"
            );
        }
        let heartbeat = self.heartbeat(want_fence, want_shut_down);
        let result = match within_ms {
            Some(ms) => timeout(duration(ms), heartbeat)
                .await
                .unwrap_or_else(|_| Err(ErrorCode::RequestTimedOut.into())),
            None => heartbeat.await,
        };
        match &result {
            Ok(response) if response.error_code == ErrorCode::StaleBrokerEpoch.code() && !want_shut_down => {
                tracing::warn!("the registration of this broker is no longer valid; registering again");
            }
            Ok(response) if response.error_code == ErrorCode::None.code() => {
                let reported = StaticConfigs::read(&response.unknown_tagged_fields);
                self.controller.controller_file.update(reported, self.node.config.values.as_map());
            }
            Ok(_) => {}
            Err(refusal) => tracing::debug!("broker heartbeat failed: {refusal}"),
        }
        if let Some(refusal) = self.machine.on_heartbeat(steady_ms(), result.as_ref().map_err(Refusal::clone)) {
            self.status.send_replace(MemberStatus::Refused(refusal));
            return false;
        }
        let now = match self.machine.self_fencing() {
            _ if !self.ready.is_cancelled() => return true,
            Some(_) => MemberStatus::SelfFenced,
            None if self.machine.is_unfenced() => MemberStatus::Unfenced,
            None => return true,
        };
        self.status.send_replace(now);
        true
    }

    /// Sends a heartbeat on a persistent connection. When that closes, the controller probes whether the broker is alive.
    async fn heartbeat(&mut self, want_fence: bool, want_shut_down: bool) -> Result<BrokerHeartbeatResponse, Refusal> {
        let node = &self.node;
        let is_fenced = node.quorum.image().broker(node.services.me).is_none_or(|broker| broker.fenced);
        let reports = if is_fenced && !want_fence && !want_shut_down {
            // The controller must know of damaged replicas before it lets this broker lead.
            self.reporter.current().await
        } else {
            let limit = node.config.broker_session_timeout() / limits::REPORT_WAITS_PER_SESSION_TIMEOUT;
            self.reporter.within(limit).await
        };
        let reports = reports.map_err(|error| Refusal::new(ErrorCode::UnknownServerError, error.to_string()))?;
        let request = BrokerHeartbeatRequest {
            broker_id: node.config.node_id,
            broker_epoch: node.epoch.get(),
            current_metadata_offset: reports.applied.0,
            want_fence,
            want_shut_down,
            ..BrokerHeartbeatRequest::default()
        };
        let request = match reports.replicas {
            Some(replicas) => request.with_replica_reports(replicas),
            None => request.with_late_replica_reports(),
        };
        let mut request = request
            .and_then(|request| request.with_superseded_logs(reports.superseded))
            .and_then(|request| request.with_synced_for(&reports.synced_for).with_synced_replicas(reports.synced))
            .map_err(|error| Refusal::new(ErrorCode::UnknownServerError, error.to_string()))?;
        let tag = match node.config.roles.controller {
            true => dohle_protocol::private_tags::COMBINED_STATIC_CONFIGS,
            false => dohle_protocol::private_tags::STATIC_CONFIGS,
        };
        let file = node.config.values.as_map();
        StaticConfigs::attach_as(tag, &mut request.unknown_tagged_fields, &broker_files::REPORTED_KEYS, file);
        let Some(leader) = self.controller.other_leader() else {
            return self.controller.handle_locally(request).await;
        };
        self.link.keep_only(&leader.address);
        let version = *ApiKey::BrokerHeartbeat.valid_versions().end();
        let expected = self.controller.expected(leader.node_id);
        // Half the session timeout leaves time for a second attempt on a new connection.
        let timeout = (node.config.broker_session_timeout() / 2).min(CONTROLLER_TIMEOUT_DEFAULT);
        tokio::select! {
            response = self.link.call(&leader.address, expected, &request, version, timeout) => {
                response.map_err(|error| Refusal::new(ErrorCode::NotController, error.to_string()))
            }
            () = self.controller.replaced(&leader) => Err(ErrorCode::NotController.into()),
        }
    }

    fn log_shutdown(&self, parting: &ShutdownOutcome) {
        match parting {
            ShutdownOutcome::Agreed => {}
            ShutdownOutcome::Refused(refusal) => tracing::warn!("the controller refuses the controlled shutdown of this broker: {refusal}"),
            ShutdownOutcome::TimedOut => tracing::warn!(
                "controlled shutdown failed, stopping anyway: {}",
                voters::why_no_controller(&self.controller)
            ),
        }
    }
}

fn log_self_fencing(reason: Option<SelfFencing>) {
    match reason {
        Some(why) => tracing::error!("this broker asks to be fenced, so that others lead its partitions: {why}"),
        None => tracing::info!(
            "this broker asks to be unfenced: its disk may accept writes again, its workers run again, or there is no other broker"
        ),
    }
}

fn duration(ms: i64) -> Duration {
    Duration::from_millis(u64::try_from(ms).unwrap_or_default())
}
