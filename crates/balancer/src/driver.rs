//! One round of the active controller's balancer: takes in the brokers' reports, plans, and picks the steps to take now.
//!
//! No plan is stored. A new controller starts with an empty driver, so all its timeouts start again.

mod model;
mod monitor;
mod progress;
mod steps;

use std::collections::BTreeMap;

use dohle_metadata::config::balancer::{BalancerConfig, Mode};
use dohle_metadata::controller::balancer::Round;
use dohle_metadata::image::ClusterImage;
use dohle_metadata::image::balancer::{PartitionKey, Reason};
use dohle_metadata::record::BalancerJobRecord;
use dohle_protocol::id::BrokerId;
use dohle_protocol::messages::balancer::ProblemDescription;
use dohle_protocol::messages::report_load::ReportLoadRequest;

use crate::cluster::Cluster;
use crate::limits::SETTLE_INTERVALS;
use crate::{Move, Plan, plan};
use model::Model;
use monitor::Monitor;
pub use progress::Progress;

/// What a round is based on. The image is older than the round's reports, so a replica that it shows in sync is reported whole.
#[derive(Clone, Copy)]
pub struct Situation<'a> {
    pub image: &'a ClusterImage,
    pub config: BalancerConfig,
    pub now_ms: i64,
}

impl Situation<'_> {
    fn has_timed_out(&self, since_ms: i64) -> bool {
        self.now_ms - since_ms >= self.config.node_timeout_ms
    }

    /// Whether the mode or an operator asks for moves with this reason.
    fn wants(&self, goal: Reason) -> bool {
        let (mode, is_asked) = (self.config.mode, self.image.balancer().job.is_rebalancing);
        match goal {
            Reason::Drain => true,
            Reason::Lost | Reason::Disk => is_asked || mode != Mode::Off,
            Reason::Rack | Reason::Replicas => is_asked || mode == Mode::Continuous,
            Reason::Leader => is_asked || mode == Mode::Continuous && self.config.moves_leaders,
        }
    }
}

/// What is to be done after a round.
#[derive(Debug, Default)]
pub struct Orders {
    /// For the controller.
    pub round: Round,
    /// For brokers, each of which moves a replica between its own log directories.
    pub directory_moves: Vec<Move>,
}

#[derive(Default)]
pub struct Driver {
    monitor: Monitor,
    /// When each disk that is not relieved yet exceeded the limit, by broker id and path.
    full_since: BTreeMap<(i32, String), i64>,
    /// When an operator's reassignment of a partition was last seen.
    held_since: BTreeMap<PartitionKey, i64>,
    progress: Progress,
}

impl Driver {
    /// Takes in the reports that have arrived since the last call, each with whether it was made after the image.
    pub fn observe(&mut self, now: Situation<'_>, reports: Vec<(ReportLoadRequest, bool)>) {
        self.monitor.observe(now, reports);
        self.held_since.retain(|key, since_ms| {
            if steps::partition(now.image, *key).is_some_and(|partition| partition.is_reassigning()) {
                *since_ms = now.now_ms;
            }
            !now.has_timed_out(*since_ms)
        });
    }

    /// Keeps continuous balancing off a partition that an operator has reassigned, for the node timeout.
    pub fn hold(&mut self, partition: PartitionKey, now_ms: i64) {
        self.held_since.insert(partition, now_ms);
    }

    /// The state as of the last round.
    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Plans the drain of a broker, or else a rebalance, and changes nothing.
    pub fn preview(&self, now: Situation<'_>, drained: Option<BrokerId>) -> Plan {
        let mut cluster = Model::new(now, &self.monitor, &BTreeMap::new()).cluster;
        let Some(drained) = drained else {
            cluster.flag_full_disks();
            return plan(&mut cluster, &Reason::ALL);
        };
        cluster
            .brokers
            .iter_mut()
            .for_each(|broker| broker.is_draining |= broker.id == drained.0);
        let mut plan = plan(&mut cluster, &[Reason::Drain]);
        plan.stuck.retain(|(broker, ..), _| *broker == drained.0);
        plan
    }

    pub fn run_round(&mut self, now: Situation<'_>) -> Orders {
        let (mut orders, stored) = (Orders::default(), now.image.balancer());
        orders.round.avoided = self.monitor.avoided(now).into();
        let has_work = now.wants(Reason::Replicas) || !stored.moves.is_empty() || !self.full_since.is_empty();
        if !has_work && stored.job == BalancerJobRecord::default() && self.monitor.is_quiet(now) {
            self.progress = Progress::default();
            return orders;
        }
        if stored.job.is_rebalancing {
            self.held_since.clear();
        }
        let mut model = Model::new(now, &self.monitor, &self.held_since);
        let mut waiting = self.monitor.countdowns(now);
        self.flag_full_disks(now, &mut model.cluster, &mut waiting);
        orders.round.steps = steps::endings(now, &model, &self.monitor);
        let unrest = self.unrest(now).filter(|_| now.wants(Reason::Replicas));
        let is_due = |goal: &Reason| now.wants(*goal) && (unrest.is_none() || matches!(goal, Reason::Lost | Reason::Drain | Reason::Disk));
        let plan = plan(&mut model.cluster, &Vec::from_iter(Reason::ALL.into_iter().filter(is_due)));
        let queued = steps::start(now, &model, &plan, &mut orders);
        let is_balanced = unrest.is_none() && plan.moves.is_empty() && stored.moves.is_empty() && model.local_moves.is_empty();
        orders.round.job = self.job_change(now, is_balanced);
        let mut problems = plan.problems();
        if let Some(outage) = self.monitor.outage.as_ref().filter(|_| now.wants(Reason::Lost)) {
            let message = format!("Healing is paused, because {outage}. Drain the brokers that will not come back.");
            problems.insert(0, ProblemDescription::new(message, false));
        }
        waiting.extend(unrest);
        self.progress.update(now, &model, &orders.round.steps, &queued);
        (self.progress.waiting, self.progress.problems) = (waiting, problems);
        orders
    }

    /// Why the moves that are not urgent have to wait.
    fn unrest(&self, now: Situation<'_>) -> Option<String> {
        if let Some(absent) = self.monitor.absent(now) {
            return Some(format!(
                "Balancing waits for broker {absent}, which is not in service or is in maintenance."
            ));
        }
        let has_settled = now.now_ms - self.monitor.last_join_ms >= SETTLE_INTERVALS * now.config.interval_ms;
        (!has_settled && !now.image.balancer().job.is_rebalancing).then(|| "Balancing waits in case more brokers join.".to_owned())
    }

    /// A disk needs relief from when it exceeds the limit until it reaches the goal. Mere healing first waits for the node timeout.
    fn flag_full_disks(&mut self, now: Situation<'_>, cluster: &mut Cluster, waiting: &mut Vec<String>) {
        let (before, goal, limit) = (std::mem::take(&mut self.full_since), cluster.disk_goal(), cluster.disk_limit);
        let is_due = |since_ms: i64| now.wants(Reason::Replicas) || now.has_timed_out(since_ms);
        for broker in cluster.brokers.iter_mut().filter(|_| now.wants(Reason::Disk)) {
            for disk in &mut broker.disks {
                let (key, share) = ((broker.id, disk.path.clone()), disk.share_with(0));
                let since_ms = before
                    .get(&key)
                    .copied()
                    .filter(|since_ms| share > if is_due(*since_ms) { goal } else { limit });
                let Some(since_ms) = since_ms.or((share > limit).then_some(now.now_ms)) else {
                    continue;
                };
                let is_due = is_due(since_ms);
                disk.needs_relief = is_due && !now.image.brokers().marks(BrokerId(broker.id)).in_maintenance;
                if !is_due {
                    let seconds = monitor::seconds_left(now, since_ms);
                    waiting.push(format!(
                        "{} of broker {} is filling up, and is relieved in {seconds} s.",
                        disk.path, broker.id
                    ));
                }
                self.full_since.insert(key, since_ms);
            }
        }
    }

    fn job_change(&self, now: Situation<'_>, is_balanced: bool) -> Option<(BalancerJobRecord, BalancerJobRecord)> {
        let job = &now.image.balancer().job;
        let mut rest = job.clone();
        rest.is_rebalancing &= !is_balanced;
        if !rest.is_rebalancing && !self.monitor.is_draining(now) {
            rest = BalancerJobRecord::default();
        }
        (rest != *job).then(|| (job.clone(), rest))
    }
}

#[cfg(test)]
mod tests;
