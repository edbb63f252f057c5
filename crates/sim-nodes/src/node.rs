//! One real node on a simulated machine, with a supervisor that restarts it.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use dohle_broker::Broker;
use dohle_node::config::{NodeConfig, Overrides};
use dohle_storage::FaultyDisk;
use tokio_util::sync::CancellationToken;

use crate::os::{self, DiskSteps, MachineId, Pid, Slowdown, host_name, now};
use crate::plan::{NodeFault, Plan};
use crate::{store, trace};

/// A path on the simulated disk. It must not exist on the real one, where a node looks for its free space.
pub(crate) const DATA_DIR: &str = "/dohle-simulated-disk";
pub(crate) const CLIENT_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
/// Unless there is only one broker.
pub(crate) const MIN_INSYNC_REPLICAS: usize = 2;
pub(crate) const RESTART_DELAY: Duration = Duration::from_secs(1);

/// Few partitions and short intervals, so that a minute holds many rounds of each background task.
const SETTINGS: &[(&str, &str)] = &[
    ("controller.listener.names", "CONTROLLER"),
    ("auto.create.topics.enable", "false"),
    ("offsets.topic.num.partitions", "2"),
    ("transaction.state.log.num.partitions", "2"),
    ("share.coordinator.state.topic.num.partitions", "1"),
    ("share.coordinator.state.topic.prune.interval.ms", "20000"),
    ("group.share.delivery.count.limit", "10"),
    ("group.initial.rebalance.delay.ms", "500"),
    ("replica.lag.time.max.ms", "10000"),
    ("log.journal.bytes", "524288"),
    ("log.roll.ms", "10000"),
    ("log.cleaner.backoff.ms", "2000"),
    ("log.cleaner.min.cleanable.ratio", "0.1"),
    ("log.retention.check.interval.ms", "5000"),
    ("log.segment.delete.delay.ms", "10000"),
    ("log.flush.offset.checkpoint.interval.ms", "15000"),
];

const TIERED_SETTINGS: &[(&str, &str)] = &[
    ("remote.log.storage.access.key.id", "simulated"),
    ("remote.log.storage.secret.access.key", "simulated"),
    ("remote.log.roll.ms", "10000"),
    ("remote.log.backup.interval.ms", "8000"),
    ("remote.log.manager.task.interval.ms", "5000"),
];

pub(crate) fn config(plan: &Plan, id: MachineId, data_dir: &str) -> NodeConfig {
    let is_mirror = plan.mirror_ids().contains(&id);
    let (brokers, controllers) = if is_mirror {
        (plan.mirror_ids(), plan.mirror_ids())
    } else {
        (plan.broker_ids(), 1..=plan.controllers)
    };
    let roles = [
        brokers.contains(&id).then_some(("broker", "PLAINTEXT", CLIENT_PORT)),
        controllers.contains(&id).then_some(("controller", "CONTROLLER", CONTROLLER_PORT)),
    ];
    let roles = roles
        .into_iter()
        .flatten()
        .map(|(role, name, port)| (role, format!("{name}://{}:{port}", host_name(id))));
    let (roles, listeners): (Vec<_>, Vec<_>) = roles.unzip();
    let voters = Vec::from_iter(controllers.map(|id| format!("{id}@{}:{CONTROLLER_PORT}", host_name(id))));
    let mut set = vec![
        ("node.id", id.to_string()),
        ("log.dirs", data_dir.to_owned()),
        ("process.roles", roles.join(",")),
        ("listeners", listeners.join(",")),
        ("controller.quorum.voters", voters.join(",")),
        ("min.insync.replicas", brokers.count().min(MIN_INSYNC_REPLICAS).to_string()),
    ];
    set.extend(plan.balancing.iter().flat_map(|balancing| balancing.settings()));
    set.extend(plan.flush_policy.clone().map(|policy| ("log.flush.policy", policy)));
    set.extend(plan.tiered.then(|| ("remote.log.storage.endpoint", store::endpoint())));
    let url = if is_mirror { "s3://bucket/mirror" } else { "s3://bucket" };
    set.extend(plan.tiered.then(|| ("remote.log.storage.url", url.to_owned())));
    let fixed = SETTINGS.iter().chain(if plan.tiered { TIERED_SETTINGS } else { &[] });
    set.extend(fixed.map(|(key, value)| (*key, (*value).to_owned())));
    let set = set.into_iter().map(|(key, value)| (key.to_owned(), value)).collect();
    match NodeConfig::load(
        None,
        &Overrides {
            set,
            ..Overrides::default()
        },
    ) {
        Ok((config, warnings)) => {
            warnings.iter().for_each(|warning| trace::line(format_args!("{warning}")));
            config
        }
        Err(error) => trace::fail(format!("invalid configuration: {error}")),
    }
}

#[derive(Default)]
pub(crate) struct Node {
    pub(crate) id: MachineId,
    disk: FaultyDisk,
    pid: Pid,
    stop: CancellationToken,
    down_until: Duration,
    full_until: Duration,
    power_cycle_at: Option<Duration>,
}

impl Node {
    pub(crate) fn new(id: MachineId, disk: FaultyDisk) -> Node {
        Node {
            id,
            disk,
            ..Node::default()
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        os::with(|os| os.is_running(self.pid))
    }

    /// Ends the faults whose time is over, and starts the node if it should run.
    pub(crate) fn supervise(&mut self, plan: &Plan) {
        if self.power_cycle_at.take_if(|time| *time <= now()).is_some() {
            self.inject(NodeFault::PowerCut, now() + RESTART_DELAY);
        }
        // Another program takes whatever the node frees.
        self.disk.set_free_bytes((now() < self.full_until).then_some(0));
        if now() < self.down_until || self.is_running() {
            return;
        }
        self.disk.clear_faults();
        self.disk.attach(Arc::new(DiskSteps::default()));
        (self.stop, self.down_until) = (CancellationToken::new(), now() + RESTART_DELAY);
        let main = run(plan.clone(), self.id, self.disk.clone(), self.stop.clone());
        self.pid = os::with(|os| os.spawn(format!("node {}", self.id), self.id, main));
    }

    pub(crate) fn inject(&mut self, fault: NodeFault, until: Duration) {
        match fault {
            NodeFault::Shutdown => {
                self.down_until = self.down_until.max(until);
                self.stop.cancel();
                os::with(|os| os.signal(self.pid));
            }
            NodeFault::Crash => {
                self.down_until = self.down_until.max(until);
                // Destructors must not write.
                self.disk.interrupt(0, u64::MAX);
                os::with(|os| os.kill(self.pid));
            }
            NodeFault::PowerCut | NodeFault::ReplaceDisk => {
                os::with(|os| os.machines[self.id].off_until = self.down_until.max(until));
                self.inject(NodeFault::Crash, until);
                self.disk = match os::with(|os| os.random.draw()) {
                    _ if fault == NodeFault::ReplaceDisk => FaultyDisk::new(),
                    seed if seed.is_multiple_of(2) => self.disk.crash(seed),
                    seed => self.disk.crash_with_torn_sectors(seed),
                };
            }
            NodeFault::Pause => os::with(|os| os.pause(self.pid, until)),
            NodeFault::FullDisk => self.full_until = self.full_until.max(until),
            NodeFault::SlowDisk(max_ms) => {
                let max = Duration::from_millis(max_ms.into());
                os::with(|os| os.machines[self.id].slow_disk = Slowdown { until, max });
            }
            NodeFault::FailDisk(after) if self.power_cycle_at.is_none() => {
                self.disk.interrupt(after.into(), u64::MAX);
                self.power_cycle_at = Some(until);
            }
            NodeFault::FailDisk(_) => {}
        }
    }
}

/// What `dohle start` does, with `stop` for SIGTERM.
async fn run(plan: Plan, id: MachineId, disk: FaultyDisk, stop: CancellationToken) -> Result<()> {
    trace::line(format_args!("starts"));
    let starting = Broker::start_on(Arc::new(disk), config(&plan, id, DATA_DIR));
    let Some(broker) = stop.run_until_cancelled(starting).await.transpose()? else {
        return Ok(());
    };
    trace::line(format_args!("is ready"));
    tokio::select! {
        () = stop.cancelled() => {}
        failure = broker.failed() => bail!(failure),
        () = broker.superseded() => bail!("another process has registered with its id"),
    }
    broker.shutdown().await;
    trace::line(format_args!("has shut down"));
    Ok(())
}
