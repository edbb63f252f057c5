//! Ties the heartbeats of consumer, share and Streams groups to their connections.
//!
//! A heartbeat that the group has parked would delay every request behind it, so such a request wakes it. With `disconnect.grace.ms`,
//! or after a join, the group also learns when the connection closes.

use std::pin::pin;
use std::sync::atomic::Ordering;

use dohle_coordinator::{ClosedConnection, GroupRequest, GroupType};
use dohle_network::{ConnectionInfo, GroupMember, RequestContext};
use dohle_protocol::ErrorCode;

use crate::caller;
use crate::cluster_view::membership;
use crate::group_coordinator::{GroupCoordinator, GroupResult};
use crate::limits::PARKED_JOIN_GRACE_MS;

impl GroupCoordinator {
    /// Submits the heartbeat `request` of `member`, and waits for the response. A negative epoch leaves the group.
    pub async fn heartbeat(&self, ctx: &RequestContext, member: GroupMember, member_epoch: i32, request: GroupRequest) -> GroupResult {
        self.note_heartbeat(&ctx.connection, &member.group_id, &member.member_id);
        let request_queued = ctx.connection.request_queued.notified();
        let shard = self.shards.for_key(&member.group_id)?;
        let mut response = pin!(shard.ask(&caller::named(ctx), request)?.response());
        if member_epoch == 0 && member.group_type == GroupType::Consumer {
            ctx.connection.joining_members.insert(&member);
        } else {
            ctx.connection.joining_members.remove(&member);
        }
        if member_epoch < 0 {
            ctx.connection.group_members.remove(&member);
        } else if self.disconnect_timeout_ms(&member, None).is_some() {
            ctx.connection.group_members.insert(&member);
        }
        let response = tokio::select! {
            biased;
            response = &mut response => response,
            () = request_queued => {
                let GroupMember { group_id, member_id, .. } = member;
                // A shard that was unloaded has responded already.
                let _ = shard.submit(GroupRequest::WakeHeartbeat { group_id, member_id });
                response.await
            }
        };
        // As in Kafka: the code for records that are too large means nothing to a heartbeat.
        response.map_err(|error| match error {
            ErrorCode::InvalidCommitOffsetSize => ErrorCode::UnknownServerError,
            _ => error,
        })
    }

    /// The first heartbeat on a connection shows that its member has outlived the previous one. Call it for classic groups too.
    pub fn note_heartbeat(&self, connection: &ConnectionInfo, group_id: &str, member_id: &str) {
        if !connection.has_carried_group_heartbeat.swap(true, Ordering::Relaxed) {
            self.monitor.on_reconnected(group_id, member_id);
        }
    }

    /// Called when a connection is closed, by either side.
    pub fn on_disconnect(&self, connection: &ConnectionInfo) {
        self.monitor.on_disconnect(connection.number);
        let report = |member: GroupMember, grace_ms: Option<i32>, request: fn(ClosedConnection) -> GroupRequest| {
            // If the coordinator has moved, the new one waits for the session timeout.
            if let (Some(grace_ms), Ok(shard)) = (grace_ms, self.shards.for_key(&member.group_id)) {
                let _ = shard.submit(request(ClosedConnection {
                    group_id: member.group_id,
                    member_id: member.member_id,
                    connection: connection.number,
                    grace_ms,
                }));
            }
        };
        for member in connection.group_members.take() {
            let grace_ms = self.disconnect_timeout_ms(&member, None);
            report(member, grace_ms, GroupRequest::ConnectionClosed);
        }
        for member in connection.joining_members.take() {
            let grace_ms = self.disconnect_timeout_ms(&member, Some(PARKED_JOIN_GRACE_MS));
            report(member, grace_ms, GroupRequest::ClosedAfterJoin);
        }
    }

    /// Some clients reconnect only when their next heartbeat is due, so the grace period comes on top of the interval.
    fn disconnect_timeout_ms(&self, member: &GroupMember, default_grace_ms: Option<i32>) -> Option<i32> {
        let node = &self.shards.node;
        let config = node
            .settings
            .load()
            .group_protocols
            .config_of(&node.quorum.image(), &member.group_id);
        let timing = membership(&config, member.group_type)?;
        let grace_ms = timing.disconnect_grace_ms.or(default_grace_ms)?;
        Some(grace_ms.saturating_add(timing.heartbeat_interval_ms))
    }
}
