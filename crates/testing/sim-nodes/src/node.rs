//! One real node on a simulated machine, with a supervisor that restarts it.

mod volumes;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use dohle_broker_startup::Broker;
use dohle_node_config::config::{NodeConfig, Overrides};
use dohle_storage::FaultyDisk;
use tokio_util::sync::CancellationToken;

use crate::damage::Damage;
use crate::losses::DiskChange;
use crate::os::{self, DiskSteps, MachineId, Mounts, Pid, Slowdown, Volume, now};
use crate::plan::NodeFault;
use crate::trace;

/// The first of each node's `log.dirs`, on its simulated disk.
pub const DATA_DIR: &str = "/dohle-simulated-disk";
pub(crate) const RESTART_DELAY: Duration = Duration::from_secs(1);

/// The contents of a node's `server.properties`.
pub(crate) type Settings = BTreeMap<String, String>;

pub(crate) fn config(settings: Settings) -> NodeConfig {
    let set = settings.into_iter().collect();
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
    pub(crate) settings: Settings,
    pub(crate) disk: FaultyDisk,
    pub(crate) volumes: Vec<Volume>,
    pub(crate) pid: Pid,
    /// Since when the supervisor has seen no process.
    pub(crate) down_since: Option<Duration>,
    /// The faults that the checker has not accounted for yet.
    pub(crate) disk_changes: Vec<DiskChange>,
    /// Applied just before the next start.
    pub(crate) damage: Option<Damage>,
    /// No start has completed since the last damage. More of it could destroy both files that have a log's topic id.
    is_damaged: bool,
    /// A fault has ever damaged, replaced or hidden files that were synced.
    pub(crate) has_altered_files: bool,
    /// Its first log directory has ever been replaced or unmounted.
    pub(crate) has_changed_first_disk: bool,
    pub(crate) starts: u32,
    pub(crate) disk_steps: Arc<DiskSteps>,
    mistakes: volumes::Mistakes,
    has_started: Rc<Cell<bool>>,
    stop: CancellationToken,
    down_until: Duration,
    full_until: Duration,
    disk_repaired_at: Option<Duration>,
}

impl Node {
    pub(crate) fn new(id: MachineId, settings: Settings, volumes: Vec<Volume>) -> Node {
        Node {
            id,
            settings,
            volumes,
            ..Node::default()
        }
    }

    pub(crate) fn is_running(&self) -> bool {
        os::with(|os| os.is_running(self.pid))
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_running() && self.has_started.get()
    }

    /// When the last fault ends or has ended that hinders the running process.
    pub(crate) fn impaired_until(&self) -> Duration {
        let is_stopping = self.is_running() && self.stop.is_cancelled();
        let ends = [
            self.disk_repaired_at,
            is_stopping.then(now),
            os::with(|os| os.paused_until(self.pid)),
        ];
        ends.into_iter()
            .flatten()
            .fold(self.full_until.max(self.disk_steps.hung_until()), Duration::max)
    }

    pub(crate) fn process_name(&self) -> String {
        format!("node {}", self.id)
    }

    pub(crate) fn log_dirs(&self) -> Vec<String> {
        self.volumes.iter().map(|volume| volume.root.clone()).collect()
    }

    pub(crate) fn fail_log_dir(&self, dir: usize) {
        use dohle_storage::disk::Operation::{Allocate, Open, Read, Remove, Rename, Sync, SyncDir, SyncFileSystem, Write};
        for operation in [Allocate, Open, Read, Remove, Rename, Sync, SyncDir, SyncFileSystem, Write] {
            self.disk
                .fail(operation, &self.volumes[dir].root, std::io::ErrorKind::Other, u64::MAX);
        }
    }

    /// Applies a change of the disk or of its volumes.
    pub(crate) fn update_mounts(&self) {
        let mounts = Mounts::new(&self.disk, &self.volumes);
        os::with(|os| os.machines[self.id].mounts = mounts);
    }

    /// Ends an outage now.
    pub(crate) fn boot(&mut self) {
        self.down_until = now();
        os::with(|os| {
            os.machines[self.id].off_until = now();
            os.retransmit();
        });
        self.supervise();
    }

    /// Ends the faults whose time is over, and starts the node if it should run.
    pub(crate) fn supervise(&mut self) {
        if self.disk_repaired_at.take_if(|time| *time <= now()).is_some() {
            let remedy = os::with(|os| *os.random.pick(&[NodeFault::Crash, NodeFault::PowerCut]));
            self.inject(remedy, now() + RESTART_DELAY);
        }
        self.notice_mistakes();
        // Another program takes whatever the node frees.
        self.disk.set_free_bytes((now() < self.full_until).then_some(0));
        if self.is_running() {
            return;
        }
        if now() < self.down_until {
            self.down_since.get_or_insert_with(now);
            return;
        }
        self.down_since = None;
        self.is_damaged &= !self.has_started.replace(false);
        self.starts += 1;
        self.apply_mistakes();
        self.update_mounts();
        self.disk.clear_faults();
        if let Some(damage) = self.damage.take_if(|_| !self.is_damaged) {
            (self.is_damaged, self.has_altered_files) = (true, true);
            damage.apply(&self.disk, &self.log_dirs());
        }
        self.disk_steps = Arc::default();
        os::with(|os| os.machines[self.id].disk_hung_until = Duration::ZERO);
        self.disk.attach(Arc::clone(&self.disk_steps) as _);
        (self.stop, self.down_until) = (CancellationToken::new(), now() + RESTART_DELAY);
        let main = run(
            self.settings.clone(),
            self.disk.clone(),
            self.stop.clone(),
            Rc::clone(&self.has_started),
        );
        self.pid = os::with(|os| os.spawn(self.process_name(), self.id, main));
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
                let before = self.disk.clone();
                self.disk = match os::with(|os| os.random.draw()) {
                    _ if fault == NodeFault::ReplaceDisk => FaultyDisk::new(),
                    seed if seed.is_multiple_of(2) => self.disk.crash(seed),
                    seed => self.disk.crash_with_torn_sectors(seed),
                };
                if fault == NodeFault::ReplaceDisk {
                    let hidden = self.volumes.iter_mut().map(Volume::replace);
                    self.disk_changes.extend(hidden.map(|before| DiskChange { before, after: None }));
                    self.has_changed_first_disk = true;
                    self.has_altered_files = true;
                }
                let after = (fault == NodeFault::PowerCut).then(|| self.disk.clone());
                self.disk_changes.push(DiskChange { before, after });
            }
            NodeFault::Pause => os::with(|os| os.pause(self.pid, until)),
            NodeFault::FullDisk => {
                self.full_until = self.full_until.max(until);
                self.disk.set_free_bytes(Some(0));
            }
            NodeFault::SlowDisk(max_ms) => {
                let max = Duration::from_millis(max_ms.into());
                os::with(|os| os.machines[self.id].slow_disk = Slowdown { until, max });
            }
            NodeFault::FailDisk(after) if self.disk_repaired_at.is_none() => {
                self.disk.fail_after(after.into());
                self.disk_repaired_at = Some(until);
            }
            NodeFault::FailDisk(_) => {}
            NodeFault::FailLogDir(dir) => {
                self.fail_log_dir(dir % self.volumes.len());
                self.disk_repaired_at.get_or_insert(until);
            }
            NodeFault::HangLogDir(0, _) => {
                self.disk_steps.hang(DATA_DIR, 0, until);
                os::with(|os| os.machines[self.id].disk_hung_until = until);
            }
            NodeFault::HangLogDir(dir, after) => {
                if let Some(volume) = self.volumes.get(dir) {
                    self.disk_steps.hang(&volume.root, after, until);
                }
            }
            NodeFault::Unmount(_) | NodeFault::ReorderLogDirs => self.make_mistake(fault, until),
        }
    }
}

/// What `dohle start` does, with `stop` for SIGTERM.
async fn run(settings: Settings, disk: FaultyDisk, stop: CancellationToken, has_started: Rc<Cell<bool>>) -> Result<()> {
    trace::line(format_args!("starts"));
    let starting = Broker::start_on(Arc::new(disk), config(settings));
    let Some(broker) = stop.run_until_cancelled(starting).await.transpose()? else {
        return Ok(());
    };
    trace::line(format_args!("is ready"));
    has_started.set(true);
    tokio::select! {
        () = stop.cancelled() => {}
        failure = broker.failed() => bail!(failure),
        () = broker.superseded() => bail!("another process has registered with its id"),
    }
    let abandoned = broker.shutdown().await;
    if abandoned > 0 {
        trace::line(format_args!("exits with 1, and has given up {abandoned} records"));
    }
    trace::line(format_args!("has shut down"));
    Ok(())
}
