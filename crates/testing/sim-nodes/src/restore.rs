//! Destroys the cluster under load, and restores it from its store with the code of `dohle restore`.

use std::collections::BTreeSet;
use std::os::fd::AsFd;
use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context, Result};
use dohle_client::consumer::{OffsetAndMetadata, Offsets};
use dohle_storage::{Disk, FaultyDisk, MetaProperties};

use crate::clients::{COPIER_GROUP, Shared};
use crate::history::{Logs, RestorePromise};
use crate::node::{self, DATA_DIR};
use crate::plan::Client;
use crate::time::{block_on, retry, sleep};
use crate::topics::{COPY, EVENTS};
use crate::{Cluster, ToolOutput, audit, operator, tool, trace};

/// Without faults, a record or a commit reaches the store within this time.
pub(crate) const LOSS_WINDOW: Duration = Duration::from_secs(60);
/// After this time a restore no longer suspects that the old cluster is running.
const DOWNTIME: Duration = Duration::from_secs(60);

impl Cluster {
    /// Gives all nodes empty disks, and runs `dohle restore --execute` with these flags for each. If that succeeds, it boots them.
    pub fn restore(&self, flags: &[&str]) -> ToolOutput {
        self.nodes().for_each(|id| self.replace_disk(id, FaultyDisk::new()));
        let (result, stdout) = tool::capture(io::stdout().as_fd(), || block_on(restore_disks(self, flags)));
        let stderr = result.as_ref().err().map(|error| format!("{error:#}")).unwrap_or_default();
        trace::line(format_args!("dohle restore {flags:?}\n{stdout}{stderr}"));
        self.nodes().filter(|_| result.is_ok()).for_each(|id| self.boot(id));
        ToolOutput {
            status: result.is_err().into(),
            stdout,
            stderr,
        }
    }
}

/// Returns false if the copiers cannot go on, because the operator had to accept gaps in their input or output.
pub(crate) fn run(shared: &Shared, delay: Duration) -> bool {
    let is_settled = delay >= LOSS_WINDOW;
    let (retained_before, retained_commits) = match shared.history.borrow() {
        history if is_settled => (history.next_id(), history.committed_groups.len()),
        _ => (0, 0),
    };
    sleep(delay);
    shared.kill_clients(|_| true);
    shared.forget_losses();
    let cluster = &shared.cluster;
    cluster.nodes().for_each(|id| cluster.replace_disk(id, FaultyDisk::new()));
    sleep(DOWNTIME);
    let risks = restore_despite_risks(shared);
    let has_risk = |words| risks.iter().any(|risk: &String| risk.contains(words));
    let is_incomplete = has_risk("Risk `damage`") || has_risk("no leader has reported");
    if is_settled && is_incomplete {
        trace::fail(format!("incomplete backup of a healthy cluster: {risks:?}"));
    }
    trace::count("restore: completed");
    retry("the restored cluster", async || operator::set_up(shared).await);
    let logs = retry("the restored logs", async || audit::logs(&shared.admin().await?, shared).await);
    let promise = RestorePromise {
        retained_before,
        has_whole_transactions: !is_incomplete,
        has_all_keys: !has_risk("so that keys are lost"),
    };
    shared.check(|history| history.check_restored(&logs, promise));
    shared.history.borrow_mut().committed_groups.truncate(retained_commits);
    if is_incomplete && shared.clients.contains(&Client::Copier) {
        trace::count("restore: ended the run, as the copy may have gaps");
        return false;
    }
    // A restore undoes what was done since the last backup, also the reset that followed an earlier restore.
    let is_reset_undone = || {
        let groups = [COPIER_GROUP.to_owned()];
        let mut offsets = retry("the copiers' offsets", async || {
            Ok(shared.admin().await?.list_group_offsets(&groups).await?)
        });
        offsets
            .remove(COPIER_GROUP)
            .is_some_and(|offsets| offsets.is_ok_and(|it| it.is_empty()))
    };
    if has_risk(COPIER_GROUP) || (shared.has_reset_copiers.get() && !is_settled && is_reset_undone()) {
        shared.has_reset_copiers.set(true);
        trace::count("restore: reset the copiers");
        retry("the reset of the copiers", async || reset_copiers(shared, &logs).await);
    }
    shared.start_clients();
    true
}

/// Accepts the risks that an outage or a long transaction can cause, and returns their descriptions.
fn restore_despite_risks(shared: &Shared) -> Vec<String> {
    let mut output = shared.cluster.restore(&[]);
    let risks = Vec::from_iter(output.stdout.lines().filter(|line| line.starts_with("Risk `")).map(str::to_owned));
    let has_transactions = [Client::Transactor, Client::Copier].iter().any(|it| shared.clients.contains(it));
    if let Some((_, names)) = output.stderr.split_once("--accept ")
        && names
            .split(',')
            .all(|name| name == "damage" || (name == "transactions" && has_transactions))
    {
        trace::count(&format!("restore: accepted {names}"));
        output = shared.cluster.restore(&["--accept", names]);
    }
    if output.status != 0 {
        trace::fail(format!("restore failed: {} {risks:?}", output.stderr));
    }
    risks
}

/// Sets the copiers' offsets to where their restored output ends.
async fn reset_copiers(shared: &Shared, logs: &Logs) -> Result<()> {
    let of = |topic: &'static str| logs.iter().filter(move |(partition, _)| *partition.topic == *topic);
    let copied = BTreeSet::from_iter(of(COPY).flat_map(|(_, log)| &log.records).map(|(_, id)| *id));
    let offsets = Offsets::from_iter(of(EVENTS).map(|(partition, log)| {
        let last = log.records.iter().rfind(|(_, id)| copied.contains(id));
        (partition.clone(), OffsetAndMetadata::new(last.map_or(0, |(offset, _)| offset + 1)))
    }));
    let results = shared.admin().await?.alter_group_offsets(COPIER_GROUP, &offsets).await?;
    Ok(results.into_values().collect::<Result<(), _>>()?)
}

/// A restore writes real files. They go to the run's temporary working directory, and from there to simulated disks.
async fn restore_disks(cluster: &Cluster, flags: &[&str]) -> Result<()> {
    let mut flag = format!("--brokers={}", Vec::from_iter(cluster.brokers().map(|id| id.to_string())).join(","));
    for id in cluster.nodes() {
        let (real_dir, disk, dir) = (format!("restored-{id}"), cluster.disk(id), Path::new(DATA_DIR));
        let mut settings = cluster.node(id).settings.clone();
        settings.insert("log.dirs".to_owned(), real_dir.clone());
        Box::pin(dohle_restore::restore(
            &[&["--execute", &flag], flags].concat(),
            node::config(settings),
        ))
        .await?;
        copy(Path::new(&real_dir), &disk, dir)?;
        fs::remove_dir_all(&real_dir)?;
        disk.sync_file_system(dir)?;
        flag = format!(
            "--cluster-id={}",
            MetaProperties::read(&disk, dir)?.context("no meta.properties")?.cluster_id
        );
    }
    Ok(())
}

fn copy(from: &Path, disk: &FaultyDisk, to: &Path) -> Result<()> {
    if from.is_file() {
        return Ok(disk.write(to, &fs::read(from)?)?);
    }
    disk.create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        copy(&from.join(&name), disk, &to.join(&name))?;
    }
    Ok(())
}
