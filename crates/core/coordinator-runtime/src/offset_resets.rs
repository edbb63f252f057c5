//! Records the resets and deletions of offsets for the groups' timelines. A handler reads the old offsets before it submits its request.

use dohle_coordinator::GroupShard;
use dohle_coordinator::monitor::Reset;
use dohle_network::RequestContext;
use dohle_protocol::group_observations::OffsetChange;
use dohle_protocol::observations::{ObservationRequest, Observations};
use dohle_service::{bulk, clock};

use crate::group_coordinator::GroupCoordinator;

/// Any negative offset stands for none.
pub fn offset_change(topic: &str, partition: i32, old_offset: i64, new_offset: i64) -> OffsetChange {
    OffsetChange {
        topic: topic.to_owned(),
        partition,
        old_offset: old_offset.max(-1),
        new_offset: new_offset.max(-1),
        ..OffsetChange::default()
    }
}

impl GroupCoordinator {
    fn inspect_group<T>(&self, group: &str, read: impl FnOnce(&GroupShard) -> T) -> Option<T> {
        self.shards.for_key(group).ok()?.inspect(read)
    }

    /// The group's committed offset in each of the partitions, or -1. Empty if this broker does not coordinate the group.
    pub fn committed_offsets<'a>(&self, group: &str, partitions: impl Iterator<Item = (&'a str, i32)>) -> Vec<i64> {
        let read = |shard: &GroupShard| {
            let offsets = shard.offsets_of(group);
            let offset = |(topic, index): (&str, i32)| Some(offsets?.get(topic)?.get(&index)?.offset);
            Vec::from_iter(partitions.map(|partition| offset(partition).unwrap_or(-1)))
        };
        self.inspect_group(group, read).unwrap_or_default()
    }

    /// The changes that a deletion of all the group's committed offsets would make.
    pub fn offset_deletions(&self, group: &str) -> Vec<OffsetChange> {
        let read = |shard: &GroupShard| {
            let mut changes = Vec::new();
            for (topic, partitions) in shard.offsets_of(group).into_iter().flatten() {
                changes.extend(partitions.iter().map(|(index, it)| offset_change(topic, *index, it.offset, -1)));
            }
            changes
        };
        self.inspect_group(group, read).unwrap_or_default()
    }

    /// Records offsets that the request's client has changed or deleted.
    pub fn on_offsets_changed(&self, ctx: &RequestContext, group: &str, offsets: Vec<OffsetChange>) {
        self.record_reset(ctx, group, offsets, None);
    }

    /// Records a commit from outside the group. `resets` has those of its offsets that may not be a consumer's regular progress.
    pub fn on_direct_commit(&self, ctx: &RequestContext, group: &str, resets: Vec<OffsetChange>, has_regular_part: bool) {
        let connection = ctx.connection.number;
        if !resets.is_empty() {
            let is_forward = resets.iter().all(|it| it.new_offset >= it.old_offset);
            let is_tentative = is_forward && self.inspect_group(group, |shard| shard.has_had_members(group)) == Some(false);
            self.record_reset(ctx, group, resets, is_tentative.then_some(connection));
        }
        if has_regular_part {
            self.monitor.resets.lock().on_regular_commit(group, connection);
        }
    }

    fn record_reset(&self, ctx: &RequestContext, group: &str, offsets: Vec<OffsetChange>, tentative_on: Option<u64>) {
        let reset = Reset {
            time_ms: clock::now_ms(),
            author: ctx.client().observed(),
            offsets,
            tentative_on,
        };
        self.monitor.resets.lock().record(group, reset);
    }

    /// Adds the requested resets to the events. The caller filters them by group.
    pub fn report_resets(
        &self,
        request: &ObservationRequest,
        sees_topic: &dyn Fn(&str) -> bool,
        with_users: bool,
        observations: &mut Observations,
    ) {
        bulk::run_long(|| self.monitor.resets.lock().report(request, sees_topic, with_users, observations));
    }
}
