//! Brings the consumer's partitions in line with the coordinator's assignment, under the consumer group protocol (KIP-848).
//!
//! Revocation comes first: the listener is called, the offsets are committed, and only then does a heartbeat release the partitions. New
//! partitions are added afterwards. A fenced member drops everything without a commit, and rejoins.

use std::collections::BTreeMap;

use super::group::{GivingUp, PendingCommit};
use super::progress::Progress;
use super::{ConsumeError, Consumer, StartAt};
use crate::cluster_metadata::TopicPartition;
use crate::config::GroupConfig;
use crate::heartbeat_member::{Assignment, HeartbeatMember, MemberSettings, Phase, State};
use crate::subscription::Subscription;

/// A subscribed consumer's membership, and the revocation that it is carrying out.
pub(super) struct Reconciler {
    pub(super) member: HeartbeatMember,
    pub(super) revoking: Option<GivingUp>,
}

impl Reconciler {
    /// Waits until [`Consumer::reconcile`] has something to do. Cancel-safe.
    pub(super) async fn changed(&mut self) {
        match self.revoking.as_mut().and_then(|revoking| revoking.commit.as_mut()) {
            Some(commit) => tokio::select! {
                () = commit.done() => {}
                () = self.member.needs_attention(false) => {}
            },
            None => self.member.needs_attention(true).await,
        }
    }
}

impl Consumer {
    pub(super) fn subscribe_by_heartbeat(&mut self, subscription: Subscription) {
        let Some(group) = &mut self.group else { return };
        if let Some(reconciler) = &group.reconciler {
            return reconciler.member.update(|state| state.subscribe(subscription));
        }
        let member = HeartbeatMember::start(
            self.cluster.clone(),
            member_settings(&group.config, &self.config.rack),
            subscription,
        );
        group.reconciler = Some(Reconciler { member, revoking: None });
        self.clear_assignment();
    }

    /// Takes every step that needs no waiting.
    pub(super) fn reconcile(&mut self) -> Result<(), ConsumeError> {
        while let Some(reconciler) = self.reconciler_mut() {
            let phase = reconciler.member.read(|state| state.phase().clone());
            if !matches!(phase, Phase::Active) {
                return self.rejoin(phase);
            }
            if let Some(revoking) = &mut reconciler.revoking {
                if revoking.commit.as_mut().is_some_and(|commit| commit.outcome().is_none()) {
                    break;
                }
                self.finish_revoking();
            } else if let Some(target) = reconciler.member.take_target() {
                self.move_toward(target);
            } else {
                break;
            }
        }
        Ok(())
    }

    fn rejoin(&mut self, phase: Phase) -> Result<(), ConsumeError> {
        self.lose(&self.assignment());
        let Some(reconciler) = self.reconciler_mut() else { return Ok(()) };
        reconciler.revoking = None;
        match phase {
            Phase::Failed(error) => return Err(error.into()),
            Phase::Outside => reconciler.member.update(State::join),
            Phase::Active | Phase::Leaving => {}
        }
        Ok(())
    }

    fn move_toward(&mut self, mut target: Assignment) {
        // A recreated topic has the same partitions under a new id.
        let revoked = self
            .partitions
            .iter()
            .filter(|(tp, progress)| target.get(tp) != progress.assigned_id.as_ref());
        let partitions: Vec<TopicPartition> = revoked.map(|(tp, _)| tp.clone()).collect();
        if !partitions.is_empty() {
            let commit = self.begin_giving_up(&partitions);
            if let Some(reconciler) = self.reconciler_mut() {
                reconciler.revoking = Some(GivingUp { partitions, commit });
            }
            return;
        }
        target.retain(|tp, _| !self.partitions.contains_key(tp));
        let added: Vec<TopicPartition> = target.keys().cloned().collect();
        let mut starts = BTreeMap::new();
        self.listener.assigned(&added, &mut starts);
        for (tp, topic_id) in target {
            let mut progress = Progress::new(starts.remove(&tp).unwrap_or(StartAt::Committed));
            progress.assigned_id = Some(topic_id);
            self.partitions.insert(tp, progress);
        }
        // Subscribing again offers the same target, which must not put off the next commit.
        if !added.is_empty() {
            self.replan();
            self.schedule_auto_commit();
        }
        self.report_held();
    }

    fn finish_revoking(&mut self) {
        let Some(reconciler) = self.reconciler_mut() else { return };
        let Some(mut revoking) = reconciler.revoking.take() else { return };
        // Its new partitions are still to be added.
        reconciler.member.update(State::retake_target);
        if let Some(Err(error)) = revoking.commit.as_mut().and_then(PendingCommit::outcome) {
            tracing::warn!("failed to commit the offsets of revoked partitions: {error}");
        }
        self.drop_partitions(&revoking.partitions);
        self.report_held();
    }

    fn report_held(&self) {
        let Some(reconciler) = self.reconciler() else { return };
        let held = self
            .partitions
            .iter()
            .filter_map(|(tp, progress)| Some((progress.assigned_id?, tp.partition)));
        reconciler.member.update(|state| state.hold_only(held));
    }

    /// Revokes all partitions, with a final commit if the member is still in the group, and leaves.
    pub(super) async fn leave_by_heartbeat(&mut self) -> Result<(), ConsumeError> {
        let revoking = self.reconciler_mut().and_then(|reconciler| reconciler.revoking.take());
        let mut commits: Vec<PendingCommit> = Vec::new();
        if let Some(revoking) = revoking {
            self.drop_partitions(&revoking.partitions);
            commits.extend(revoking.commit);
        }
        let all = self.assignment();
        if self.membership().is_some() {
            commits.extend(self.begin_giving_up(&all));
        } else {
            self.lose(&all);
        }
        let mut committed = Ok(());
        for commit in commits {
            committed = committed.and(commit.wait().await);
        }
        if let Some(reconciler) = self.reconciler_mut() {
            reconciler.member.leave().await;
        }
        Ok(committed?)
    }

    pub(super) fn reconciler(&self) -> Option<&Reconciler> {
        self.group.as_ref()?.reconciler.as_ref()
    }

    fn reconciler_mut(&mut self) -> Option<&mut Reconciler> {
        self.group.as_mut()?.reconciler.as_mut()
    }
}

fn member_settings(config: &GroupConfig, rack: &str) -> MemberSettings {
    MemberSettings {
        group_id: config.id.clone(),
        is_share_group: false,
        instance_id: config.instance_id.clone(),
        assignor: config.remote_assignor(),
        rack: rack.to_owned(),
        poll_interval_max: config.poll_interval_max,
        create_topics: config.create_topics,
        exclude_internal_topics: config.exclude_internal_topics,
    }
}
