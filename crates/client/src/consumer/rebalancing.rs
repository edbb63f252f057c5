//! The consumer's group operations: subscribe, handle assigned and revoked partitions, commit, and leave.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use dohle_protocol::ErrorCode;

use super::group::{Commit, GivingUp, MemberHandle, PendingCommit, Polling, Stage, Wanted, Wish};
use super::offsets::{GroupMetadata, OffsetAndMetadata, Offsets};
use super::progress::Progress;
use super::{ConsumeError, Consumer, StartAt};
use crate::cluster_metadata::TopicPartition;
use crate::config::GroupProtocol;
use crate::error::ClientError;
use crate::heartbeat_member::State;
use crate::subscription::Subscription;

impl Consumer {
    /// Subscribes to the topics. Requires a `group.id`. Partitions are assigned and revoked during `poll`.
    ///
    /// Subscribing to the same topics again starts no rebalance, and keeps all positions.
    pub fn subscribe<T: Into<Arc<str>>>(&mut self, topics: impl IntoIterator<Item = T>) -> Result<(), ConsumeError> {
        self.subscribe_to(Subscription::Topics(topics.into_iter().map(Into::into).collect()))
    }

    /// Like `subscribe`, for all current and future topics whose names match the predicate.
    pub fn subscribe_matching(&mut self, matches: impl Fn(&str) -> bool + Send + Sync + 'static) -> Result<(), ConsumeError> {
        self.subscribe_to(Subscription::Matching(Arc::new(matches)))
    }

    /// Like `subscribe_matching`, with an RE2 expression that the coordinator matches against whole topic names. Needs
    /// `group.protocol=consumer`. If the expression is invalid, `poll` fails.
    pub fn subscribe_regex(&mut self, regex: &str) -> Result<(), ConsumeError> {
        let group = self.group.as_ref().ok_or(ConsumeError::NoGroup)?;
        let reason = match group.config.protocol() {
            GroupProtocol::Consumer if regex.is_empty() => "the regex of a subscription must not be empty",
            GroupProtocol::Consumer => return self.subscribe_to(Subscription::Regex(regex.to_owned())),
            _ => "a subscription by regex needs group.protocol=consumer; use subscribe_matching with the classic protocol",
        };
        Err(ClientError::Incomplete(reason.to_owned()).into())
    }

    fn subscribe_to(&mut self, subscription: Subscription) -> Result<(), ConsumeError> {
        let group = self.group.as_mut().ok_or(ConsumeError::NoGroup)?;
        if group.config.protocol() == GroupProtocol::Consumer {
            self.subscribe_by_heartbeat(subscription);
            return Ok(());
        }
        match &mut group.membership {
            Some(membership) if !matches!(membership.stage(), Stage::Failed(_)) => {
                let replaced = std::mem::replace(&mut membership.subscription, subscription);
                membership.replaced.get_or_insert(replaced);
            }
            failed => {
                let was_member = failed.is_some();
                group.start_member(subscription, &self.config.rack);
                if was_member {
                    self.lose(&self.assignment());
                }
                self.clear_assignment();
            }
        }
        Ok(())
    }

    /// The member id and generation of this consumer in its group. With the consumer protocol, the generation is the member epoch.
    pub fn membership(&self) -> Option<(String, i32)> {
        if let Some(reconciler) = self.reconciler() {
            return reconciler.member.read(State::member);
        }
        let identity = self.group.as_ref()?.membership.as_ref()?.link.identity();
        (identity.generation >= 0).then_some((identity.member_id, identity.generation))
    }

    /// Whether the consumer has subscribed, and has yet to get its assignment in a rebalance that it knows of. Only `poll` completes one.
    pub fn is_rebalancing(&self) -> bool {
        if let Some(reconciler) = self.reconciler() {
            return reconciler.revoking.is_some() || self.membership().is_none();
        }
        let membership = self.group.as_ref().and_then(|group| group.membership.as_ref());
        membership.is_some_and(|membership| membership.giving_up.is_some() || !matches!(membership.stage(), Stage::Settled))
    }

    /// For [`Producer::send_offsets_to_transaction`](crate::Producer::send_offsets_to_transaction). An error while the member is in no generation.
    pub fn group_metadata(&self) -> Result<GroupMetadata, ConsumeError> {
        let group = self.group.as_ref().ok_or(ConsumeError::NoGroup)?;
        let identity = group.identity()?;
        Ok(GroupMetadata {
            group_id: group.config.id.clone(),
            generation: identity.generation,
            member_id: identity.member_id,
            instance_id: identity.instance_id,
        })
    }

    /// Commits the positions: everything that `poll` has returned counts as processed.
    pub async fn commit(&mut self) -> Result<(), ConsumeError> {
        let pending = self.start_commit()?;
        Ok(pending.wait().await?)
    }

    /// Like `commit`, without waiting for it.
    pub fn start_commit(&mut self) -> Result<PendingCommit, ConsumeError> {
        let positions = self.positions();
        self.start_commit_of(positions)
    }

    pub async fn commit_offsets(&mut self, offsets: Offsets) -> Result<(), ConsumeError> {
        let pending = self.start_commit_of(offsets)?;
        Ok(pending.wait().await?)
    }

    /// Starts committing the given offsets. Commits run in the order in which they are started.
    ///
    /// Offsets of a topic that has been deleted since it was read are omitted: they must not apply to a new topic of the same name. The
    /// others are committed, and the result is the error INCONSISTENT_TOPIC_ID.
    pub fn start_commit_of(&mut self, mut offsets: Offsets) -> Result<PendingCommit, ConsumeError> {
        let timeout = self.config.client.api_timeout;
        self.forget_committed(&offsets);
        let group = self.group.as_ref().ok_or(ConsumeError::NoGroup)?;
        let identity = group.identity()?;
        Ok(group.committer.commit(Commit {
            requested: offsets.len(),
            tenure: group.tenure(),
            topic_ids: self.identify(&mut offsets),
            offsets,
            identity,
            timeout,
        }))
    }

    /// Fetches the group's committed offsets for the partitions, omitting those that have none.
    ///
    /// The future does not borrow the consumer, which cannot be shared among threads.
    pub fn committed(&self, partitions: &[TopicPartition]) -> impl Future<Output = Result<Offsets, ConsumeError>> + Send + use<> {
        let coordinator = self.group.as_ref().map(|group| (group.coordinator.clone(), group.tenure()));
        let partitions = partitions.to_vec();
        async move {
            let (coordinator, tenure) = coordinator.ok_or(ConsumeError::NoGroup)?;
            Ok(coordinator.committed(&partitions, tenure).await?)
        }
    }

    /// Leaves the group, with a final commit as in any rebalance, and stops consuming.
    pub async fn unsubscribe(&mut self, wait_max: Duration) -> Result<(), ConsumeError> {
        let keeps_partitions = !self.partitions.is_empty();
        let left = tokio::time::timeout(wait_max, async {
            // What a cooperative member kept can be committed in the next generation, if that begins in time.
            if let Some(membership) = self.membership_mut().filter(|_| keeps_partitions) {
                let _ = tokio::time::timeout(wait_max / 2, membership.joined()).await;
            }
            self.give_up_all_and_leave().await
        })
        .await;
        if let Some(group) = &mut self.group {
            (group.membership, group.reconciler) = (None, None);
        }
        self.clear_assignment();
        left.unwrap_or_else(|_| {
            let reason = format!("timed out leaving the group after {} ms", wait_max.as_millis());
            Err(ClientError::Incomplete(reason).into())
        })
    }

    /// Commits the positions if auto-commit is enabled, and leaves the group.
    pub async fn close(mut self, wait_max: Duration) -> Result<(), ConsumeError> {
        self.unsubscribe(wait_max).await
    }

    async fn give_up_all_and_leave(&mut self) -> Result<(), ConsumeError> {
        let Some(group) = &self.group else { return Ok(()) };
        if group.reconciler.is_some() {
            return self.leave_by_heartbeat().await;
        }
        let all = self.assignment();
        let committed = match &group.membership {
            // Those who assign themselves their partitions are asked nothing.
            None => {
                let offsets = self.positions_to_auto_commit(&all);
                match self.commit_offsets(offsets).await {
                    // As in any automatic commit, the positions in a deleted topic do not matter.
                    Err(ConsumeError::Client(error)) if error.code() == Some(ErrorCode::InconsistentTopicId) => Ok(()),
                    committed => committed,
                }
            }
            Some(membership) if group.identity().is_err() || matches!(membership.stage(), Stage::MustJoin { lost: true }) => {
                self.lose(&all);
                Ok(())
            }
            Some(_) => {
                // The coordinator would reject an earlier commit that arrives after the member has left.
                let pending = self.begin_giving_up(&all);
                match pending.or_else(|| Some(self.group.as_ref()?.committer.flush())) {
                    Some(pending) => pending.wait().await.map_err(ConsumeError::from),
                    None => Ok(()),
                }
            }
        };
        if let Some(membership) = self.membership_mut() {
            membership.wish(Wish::Leave);
            membership.left().await;
        }
        committed
    }

    pub(super) fn begin_poll(&self) -> Option<Polling> {
        Some(self.group.as_ref()?.membership.as_ref()?.link.polling())
    }

    pub(super) fn is_giving_up(&self) -> bool {
        let membership = self.group.as_ref().and_then(|group| group.membership.as_ref());
        membership.is_some_and(|membership| membership.giving_up.is_some())
            || self.reconciler().is_some_and(|reconciler| reconciler.revoking.is_some())
    }

    /// Does what the stage of the membership asks for.
    pub(super) fn follow_group(&mut self) -> Result<(), ConsumeError> {
        loop {
            let Some(membership) = self.group.as_mut().and_then(|group| group.membership.as_mut()) else {
                return Ok(());
            };
            membership.follow_subscription(self.partitions.keys());
            let stage = membership.stage();
            let waits = match &mut membership.giving_up {
                Some(giving_up) => giving_up.commit.as_mut().is_some_and(|commit| commit.outcome().is_none()),
                None => false,
            };
            match stage {
                Stage::Failed(error) => {
                    membership.giving_up = None;
                    let all = self.assignment();
                    self.lose(&all);
                    return Err(error.into());
                }
                Stage::MustJoin { lost: true } => {
                    membership.giving_up = None;
                    let all = self.assignment();
                    self.lose(&all);
                    self.join();
                }
                _ if waits => return Ok(()),
                _ if membership.giving_up.is_some() => self.finish_giving_up(),
                Stage::MustJoin { lost: false } => self.prepare_to_join(),
                Stage::Assigned(partitions) => self.take_over(&partitions),
                Stage::Joining | Stage::Settled | Stage::Left => return Ok(()),
            }
        }
    }

    /// Gives up everything, or with cooperative assignors only what is not subscribed to any more.
    fn prepare_to_join(&mut self) {
        let Some(group) = &self.group else { return };
        let Some(membership) = &group.membership else { return };
        let cooperative = group.config.assignors.iter().all(|assignor| assignor.is_cooperative());
        let keeps = |tp: &TopicPartition| cooperative && membership.subscription.wants(&tp.topic);
        let partitions: Vec<TopicPartition> = self.partitions.keys().filter(|tp| !keeps(tp)).cloned().collect();
        self.give_up(partitions);
    }

    fn give_up(&mut self, partitions: Vec<TopicPartition>) {
        let commit = if partitions.is_empty() {
            None
        } else {
            self.begin_giving_up(&partitions)
        };
        if let Some(membership) = self.membership_mut() {
            membership.giving_up = Some(GivingUp { partitions, commit });
        }
    }

    /// Asks the application, and starts the commit that it, or `enable.auto.commit`, wants.
    pub(super) fn begin_giving_up(&mut self, partitions: &[TopicPartition]) -> Option<PendingCommit> {
        let mut offsets = self.positions_to_auto_commit(partitions);
        if !partitions.is_empty() {
            self.listener.revoked(partitions, &mut offsets);
        }
        let group = self.group.as_ref()?;
        let identity = group.identity().ok()?;
        let commit = Commit {
            topic_ids: self.identify(&mut offsets),
            offsets,
            identity,
            tenure: group.tenure(),
            requested: 0,
            timeout: group.config.poll_interval_max.min(self.config.client.api_timeout),
        };
        // An empty commit completes after those before it, which the consumer protocol would reject once the partitions are released.
        (!commit.offsets.is_empty() || group.reconciler.is_some()).then(|| group.committer.commit(commit))
    }

    fn finish_giving_up(&mut self) {
        let Some(membership) = self.membership_mut() else { return };
        let Some(mut giving_up) = membership.giving_up.take() else { return };
        if let Some(Err(error)) = giving_up.commit.as_mut().and_then(PendingCommit::outcome) {
            tracing::warn!("failed to commit the offsets of revoked partitions: {error}");
        }
        self.drop_partitions(&giving_up.partitions);
        self.join();
    }

    /// What is left now is kept through the rebalance.
    fn join(&mut self) {
        let Some(membership) = self.membership_mut() else { return };
        if membership.link.begin_join() {
            let rest = self.assignment();
            self.lose(&rest);
        }
        let owned = self.assignment();
        if let Some(membership) = self.membership_mut() {
            let subscription = membership.subscription.clone();
            membership.replaced = None;
            membership.wish(Wish::Join(Arc::new(Wanted { subscription, owned })));
        }
    }

    /// Begins with what is new; what is missing is given up, and joined without.
    fn take_over(&mut self, assigned: &[TopicPartition]) {
        let assigned: BTreeSet<&TopicPartition> = assigned.iter().collect();
        let missing: Vec<TopicPartition> = self.partitions.keys().filter(|tp| !assigned.contains(tp)).cloned().collect();
        let new: Vec<TopicPartition> = assigned
            .into_iter()
            .filter(|tp| !self.partitions.contains_key(*tp))
            .cloned()
            .collect();
        if let Some(membership) = self.membership_mut() {
            membership.link.settle();
        }
        if !missing.is_empty() {
            self.give_up(missing);
        }
        let mut starts: BTreeMap<TopicPartition, StartAt> = BTreeMap::new();
        self.listener.assigned(&new, &mut starts);
        for tp in new {
            let start = starts.remove(&tp).unwrap_or(StartAt::Committed);
            self.partitions.insert(tp, Progress::new(start));
        }
        self.replan();
        self.schedule_auto_commit();
    }

    pub(super) fn lose(&mut self, partitions: &[TopicPartition]) {
        if !partitions.is_empty() {
            self.listener.lost(partitions);
            self.drop_partitions(partitions);
        }
    }

    pub(super) fn drop_partitions(&mut self, partitions: &[TopicPartition]) {
        for tp in partitions {
            self.partitions.remove(tp);
        }
        self.fetched.retain(|tp| self.partitions.contains_key(tp));
    }

    /// The next offsets of all partitions, which is what `commit` commits.
    pub fn positions(&self) -> Offsets {
        let known = |(tp, progress): (&TopicPartition, &Progress)| {
            let committed = OffsetAndMetadata {
                offset: progress.position?,
                leader_epoch: progress.position_epoch,
                metadata: String::new(),
            };
            Some((tp.clone(), committed))
        };
        self.partitions.iter().filter_map(known).collect()
    }

    fn membership_mut(&mut self) -> Option<&mut MemberHandle> {
        self.group.as_mut()?.membership.as_mut()
    }
}
