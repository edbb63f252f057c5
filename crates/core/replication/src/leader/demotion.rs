//! Keeps a demoted follower, one that was found to be slow, out of the ISR while enough others are in sync. Also times the followers.
//!
//! The follower leaves and joins through ordinary AlterPartition requests. Once it is needed, the high watermark waits for it even before
//! it has rejoined. So a demotion never causes a record to be committed on the leader alone. While it is not needed, the high
//! watermark waits for it only as far as its [`Backlog`] requires.

use dohle_protocol::id::{BrokerId, Offset};

use super::Leader;
use crate::ack_timer::AckDelay;
use crate::backlog::Backlog;
use crate::follower_state::FollowerState;
use crate::limits::{COPIES_WITHOUT_DEMOTED_MIN, FOLLOWER_STALL_MS};

/// The slow broker, and the pace at which the partition has recently committed records.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Demotion {
    pub(crate) broker: BrokerId,
    pub(crate) records_per_minute: i64,
}

impl Leader {
    /// Whether `id` is the slow follower to keep out of the ISR, and enough other replicas are in sync and keeping up without it.
    pub(super) fn can_spare(&self, id: BrokerId) -> bool {
        if self.demoted != Some(id) || id == self.me {
            return false;
        }
        let keeps_up = |follower: &&FollowerState| follower.end.is_some() && !follower.is_stalled && self.is_caught_up(follower);
        let others = self.followers.iter().filter(|follower| follower.id != id);
        let followers = others
            .filter(|follower| self.isr.committed().contains(&follower.id))
            .filter(keeps_up);
        followers.count() + 1 >= self.rules.min_insync_replicas.max(COPIES_WITHOUT_DEMOTED_MIN)
    }

    /// Treats the follower that is kept out of the ISR for being slow as caught up at the start of the epoch, like an ISR member.
    pub(super) fn expect_demoted(&mut self) {
        if let Some(follower) = self.followers.iter_mut().find(|follower| Some(follower.id) == self.demoted) {
            follower.expect(self.now_ms);
        }
    }

    pub(crate) fn set_demoted(&mut self, demotion: Option<Demotion>) {
        let demoted = demotion.map(|it| it.broker);
        let records_per_minute = demotion.map_or(0, |it| it.records_per_minute);
        if std::mem::replace(&mut self.demoted, demoted) == demoted {
            if let Some(backlog) = &mut self.backlog {
                backlog.records_per_minute = records_per_minute;
            }
            return;
        }
        self.backlog = self.demoted_follower().map(|_| {
            let mut backlog = Backlog::new(self.high_watermark, records_per_minute, self.now_ms);
            self.unread.iter().for_each(|(end, bytes)| backlog.on_append(*end, *bytes));
            Box::new(backlog)
        });
    }

    /// The bytes that the demoted follower lacks, if it is out of the ISR. Records of earlier leader epochs are not counted.
    pub fn demoted_backlog_bytes(&self) -> u64 {
        let is_out = self.demoted.is_some_and(|id| !self.isr.committed().contains(&id));
        self.backlog.as_ref().filter(|_| is_out).map_or(0, |backlog| backlog.bytes())
    }

    #[inline]
    pub(super) fn measure_backlog(&mut self) {
        let end = self.demoted_follower().and_then(|follower| follower.end);
        if let Some(backlog) = &mut self.backlog {
            backlog.on_fetch(end.unwrap_or(Offset::ZERO), self.now_ms);
        }
    }

    /// Whether `id` is the demoted follower, and the high watermark still waits for it. Its backlog may be more than one fetch takes, so by
    /// the rule for the ISR it would never be caught up, and the backlog would lose its bound.
    #[inline]
    pub(super) fn may_trail(&self, id: BrokerId) -> bool {
        let is_out = self.demoted == Some(id) && !self.isr.committed().contains(&id);
        is_out && self.demoted_follower().is_some_and(|follower| self.is_caught_up(follower))
    }

    /// The highest offset that may be committed without the demoted follower, whose log ends at `end`.
    pub(super) fn backlog_limit(&self, end: Offset) -> Option<Offset> {
        self.backlog.as_ref()?.limit(end, self.now_ms)
    }

    fn demoted_follower(&self) -> Option<&FollowerState> {
        let id = self.demoted?;
        self.followers.iter().find(|follower| follower.id == id)
    }

    /// Marks the followers that have not reached the log end offset of the previous check.
    /// This detects a stall long before the controller fences them.
    pub(super) fn check_for_stalls(&mut self) {
        let (checked_ms, checked_end) = self.stall_check;
        if self.now_ms - checked_ms >= FOLLOWER_STALL_MS {
            for follower in &mut self.followers {
                follower.is_stalled = follower.end.is_some_and(|end| end < checked_end);
            }
            self.stall_check = (self.now_ms, self.log.written);
        }
    }

    /// Times the append that has just been made, unless an earlier one is being timed.
    #[inline]
    pub(crate) fn time_append(&mut self, now_ms: impl FnOnce() -> i64) {
        if !self.ack_timer.is_running() && !self.followers.is_empty() {
            self.ack_timer.start(self.log.written, now_ms());
        }
    }

    /// Adds the acknowledgement delays of the ISR's followers, and of the one excluded as slow, to `out` once all have acknowledged.
    pub(crate) fn collect_ack_delays(&mut self, out: &mut Vec<AckDelay>) {
        let is_timed = |id: &BrokerId| self.isr.committed().contains(id) || self.demoted == Some(*id);
        let followers = self.followers.iter().map(|follower| follower.id).filter(is_timed);
        self.ack_timer.collect(&followers, self.now_ms, out);
    }
}
