//! The faults of nodes, network and store, and what the operator does.

use dohle_protocol::id::LeaderEpoch;
use dohle_sim_core::violation::Violation;

use super::{DELAY_MS_MAX, Event, FAULTS_END_MS, World};
use crate::tier::check::Checker;
use crate::tier::log::Log;

impl World {
    pub(super) fn has_faults(&self) -> bool {
        self.now_ms() < FAULTS_END_MS
    }

    pub(super) fn fails(&mut self) -> bool {
        self.has_faults() && self.random.chance(self.plan.failure_rate)
    }

    /// Whether the store serves a request, instead of being down or throttling.
    pub(super) fn store_responds(&mut self) -> bool {
        self.now_ms() >= self.store_down_until_ms && !self.fails()
    }

    /// Of a message: mostly short.
    pub(super) fn delay_ms(&mut self) -> i64 {
        let is_long = self.has_faults() && self.random.chance(self.plan.failure_rate / 4);
        self.random.between(1..=if is_long { DELAY_MS_MAX } else { 15 })
    }

    pub(super) fn long_delay_ms(&mut self) -> i64 {
        self.random.between(20..=DELAY_MS_MAX)
    }

    pub(super) fn fault(&mut self) -> Result<(), Violation> {
        if !self.has_faults() {
            self.publish(|next| next.policy.copy_disabled = false);
            return Ok(());
        }
        self.again(self.plan.fault_interval_ms, Event::Fault);
        let node = self.random.below(self.nodes.len());
        match self.random.below(14) {
            0 | 1 => self.kill(node),
            2 => self.pause(node),
            3 | 4 if self.isr.contains(&node) => self.elect(Some(node)),
            3..=5 | 11 if self.plan.loses_logs && !self.isr.contains(&node) => self.elect_uncleanly(node),
            6 if self.plan.loses_logs => self.wipe(node),
            7 => {
                self.store_down_until_ms = self.now_ms() + self.long_delay_ms();
                self.count("outage");
            }
            8 if self.plan.cleaner.is_none() || self.plan.has_more_operations => {
                let is_disabled = self.random.chance(400);
                if is_disabled && self.plan.cleaner.is_some() {
                    self.count("copy.disable with compaction");
                }
                self.note("copy.disable", format_args!("{is_disabled}"));
                self.publish(|next| next.policy.copy_disabled = is_disabled);
            }
            9 | 10 if self.plan.deletes_records => self.delete_records(),
            12 | 13 => self.cut_off(node, 3 * DELAY_MS_MAX),
            _ => {}
        }
        let known = self.random.pick(&self.versions).pointer;
        Checker::check_restore(&known, &self.metadata().pointer, &self.store)
    }

    /// Called after each step of a job, so that every gap between two steps gets its kills and pauses.
    pub(super) fn maybe_interrupt(&mut self, node: usize) {
        if !self.has_faults() || !self.random.chance(self.plan.interruption_rate) {
            return;
        }
        if self.random.chance(400) {
            self.kill(node)
        } else {
            self.pause(node)
        }
    }

    fn cut_off(&mut self, node: usize, duration_ms_max: i64) {
        self.nodes[node].cut_off_until_ms = self.now_ms() + self.random.between(1..=duration_ms_max);
        self.note("cut off", format_args!("node {node}"));
    }

    /// The former leader may be elected again before it has truncated its log.
    fn elect_uncleanly(&mut self, node: usize) {
        if let Some(former) = self.metadata().leader.filter(|_| self.random.chance(600)) {
            self.cut_off(former, DELAY_MS_MAX);
            self.queue.at(self.nodes[former].cut_off_until_ms, Event::Elect(former));
        }
        self.elect(Some(node));
    }

    fn pause(&mut self, node: usize) {
        self.nodes[node].paused_until_ms = self.now_ms() + self.long_delay_ms();
        self.note("paused", format_args!("node {node}"));
    }

    fn kill(&mut self, node: usize) {
        let state = &mut self.nodes[node];
        if std::mem::replace(&mut state.is_down, true) {
            return;
        }
        (state.has_job, state.paused_until_ms, state.role_epoch) = (false, 0, LeaderEpoch::NONE);
        state.incarnation += 1;
        state.obsolete.clear();
        state.cleaning = None;
        self.note("killed", format_args!("node {node}"));
        let delay_ms = self.long_delay_ms();
        self.queue.after(delay_ms, Event::Restart(node));
    }

    fn wipe(&mut self, node: usize) {
        self.kill(node);
        self.nodes[node].log = Log::after(Vec::new());
        self.isr.remove(&node);
        self.note("wiped", format_args!("node {node}"));
        if self.metadata().leader == Some(node) {
            self.elect(None);
        }
    }

    /// After a clean stop, the new process leads in the epoch of the old one, whose requests may still be in flight.
    pub(super) fn restart(&mut self, node: usize) {
        if self.metadata().leader == Some(node) {
            if self.plan.has_more_operations && self.random.chance(600) {
                self.count("restarted in its epoch");
            } else {
                self.elect(None);
            }
        }
        self.nodes[node].is_down = false;
        self.apply(node, self.metadata().version);
        self.note("restarted", format_args!("node {node}"));
    }
}
