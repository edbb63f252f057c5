//! Destroys the cluster under load, and restores it from its store with the code of `dohle restore`.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use dohle_storage::{Disk, FaultyDisk, MetaProperties};

use crate::clients::Shared;
use crate::node::{self, DATA_DIR, Node};
use crate::os::now;
use crate::plan::{Action, Client, NodeFault, Plan};
use crate::world::World;
use crate::{audit, operator, trace};

/// Without faults, a record or a commit reaches the store within this time.
pub(crate) const LOSS_WINDOW: Duration = Duration::from_secs(60);
/// After this time a restore no longer suspects that the old cluster is running.
const DOWNTIME: Duration = Duration::from_secs(60);
/// A copier that has crashed keeps its partitions for so long. Until then they may have no commit, which a restore reports as a risk.
const CONSUMER_SESSION_TIMEOUT: Duration = Duration::from_secs(45);

pub(crate) async fn run(world: &mut World, shared: &Shared, delay: Duration) {
    let is_settled = delay >= LOSS_WINDOW;
    if is_settled && shared.plan.clients.contains(&Client::Copier) {
        world.run_until(now() + CONSUMER_SESSION_TIMEOUT).await;
    }
    let (kept_records, kept_commits) = match shared.history.borrow() {
        history if is_settled => (history.next_id(), history.committed_groups.len()),
        _ => (0, 0),
    };
    world.run_until(now() + delay).await;
    world.kill_clients(|_| true);
    world.inject(Action::AllNodes(NodeFault::ReplaceDisk), DOWNTIME);
    world.nodes.clear();
    world.run_until(now() + DOWNTIME).await;
    world.nodes = match Box::pin(restored_nodes(&shared.plan)).await {
        Ok(nodes) => nodes,
        // Right after an outage, a restore may have to ask the operator, and then it promises less.
        Err(error) if !is_settled && format!("{error:#}").contains("--accept") => {
            trace::line(format_args!("{error:#}"));
            trace::count("restore: stopped at a risk");
            trace::finish()
        }
        Err(error) => trace::fail(format!("restore failed: {error:#}")),
    };
    trace::count("restore: completed");
    world
        .wait_for("the restored cluster", async || operator::set_up(shared).await)
        .await;
    let logs = world
        .wait_for("the restored logs", async || audit::logs(&shared.admin().await?, shared).await)
        .await;
    shared.check(|history| history.check_restored(&logs, kept_records));
    shared.history.borrow_mut().committed_groups.truncate(kept_commits);
    world.start_clients();
}

/// A restore writes real files. They go to the run's temporary working directory, and from there to simulated disks.
async fn restored_nodes(plan: &Plan) -> Result<Vec<Node>> {
    let mut flag = format!("--brokers={}", Vec::from_iter(plan.broker_ids().map(|id| id.to_string())).join(","));
    let mut nodes = Vec::new();
    for id in 1..=plan.nodes {
        let (real_dir, disk, dir) = (format!("restored-{id}"), FaultyDisk::new(), Path::new(DATA_DIR));
        Box::pin(dohle_restore::restore(&["--execute", &flag], node::config(plan, id, &real_dir))).await?;
        copy(Path::new(&real_dir), &disk, dir)?;
        fs::remove_dir_all(&real_dir)?;
        disk.sync_file_system(dir)?;
        flag = format!(
            "--cluster-id={}",
            MetaProperties::read(&disk, dir)?.context("no meta.properties")?.cluster_id
        );
        nodes.push(Node::new(id, disk));
    }
    Ok(nodes)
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
