//! Two clusters: the second mirrors the first under faults on both, and takes over while its nodes crash. Then the first follows the second.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use dohle_client::Admin;
use dohle_protocol::messages::alter_mirror::{MirrorSettings, Setting};
use dohle_protocol::messages::mirror::{self, MirrorRequest, PartitionStatus};
use dohle_sim_core::random::Random;
use serde::{Deserialize, Serialize};

use crate::clients::Shared;
use crate::history::Logs;
use crate::os::{self, STORE, now};
use crate::plan::{Action, Client, NodeFault, Operation, Plan, Step};
use crate::scenario::{check_contents, check_groups, inject_faults, wait_for_progress};
use crate::topics::EVENTS;
use crate::world::World;
use crate::{audit, operator, trace};

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MirrorPlan {
    pub(crate) nodes: usize,
    /// The first cluster is lost under load. Otherwise its clients stop, and the mirror is promoted.
    fails_over: bool,
}

/// A plan of one cluster, without the operations at which a mirror has to stop, and with faults of a second one.
pub(crate) fn draw(seed: u64, fault_seconds: u32) -> Plan {
    use NodeFault::{Crash, FullDisk, Pause, PowerCut, Shutdown};
    let (mut plan, random) = (Plan::draw(seed, fault_seconds), &mut Random::new(!seed));
    let nodes = *random.pick(&[1, 3, 3]);
    plan.mirror = Some(MirrorPlan {
        nodes,
        fails_over: random.chance(500),
    });
    plan.restore_after_ms = None;
    plan.clients.retain(|client| *client != Client::ShareMember);
    let deletions = [Operation::RecreateTopic, Operation::DeleteRecords, Operation::DisableTiering].map(Action::Operate);
    plan.steps.retain(|step| !deletions.contains(&step.action));
    for _ in 0..fault_seconds / 8 {
        let id = STORE + 1 + random.below(nodes);
        let fault = Action::Node(id, *random.pick(&[Crash, FullDisk, Pause, PowerCut, Shutdown]));
        plan.steps.push(Step {
            at_ms: random.below(fault_seconds as usize * 1000) as u64,
            for_ms: *random.pick(&[300, 3_000, 15_000]),
            action: *random.pick(&[
                fault,
                fault,
                Action::Isolate(id),
                Action::SlowNetwork(id, 300),
                Action::ResetConnections(id),
            ]),
        });
    }
    plan.steps.sort_by_key(|step| step.at_ms);
    plan
}

fn request(operation: i8) -> MirrorRequest {
    MirrorRequest {
        operation,
        name: "simulated".to_owned(),
        ..Default::default()
    }
}

fn creation(source: String, replication_factor: usize) -> MirrorRequest {
    MirrorRequest {
        settings: MirrorSettings {
            source,
            replication_factor: replication_factor as i16,
            ..Default::default()
        },
        ..request(mirror::CREATE)
    }
}

/// Runs an operation, and fails the run if a partition has failed or differs.
async fn call(admin: &Admin, request: &MirrorRequest) -> Result<Vec<PartitionStatus>> {
    let mut partitions = Vec::new();
    for topic in admin.mirror(request).await?.pop().context("no mirror")?.topics {
        if let Some(it) = topic
            .partitions
            .iter()
            .find(|it| it.stored.failure.is_some() || it.difference.is_some())
        {
            trace::fail(format!("wrong mirror: {} is {it:?}", topic.name));
        }
        partitions.extend(topic.partitions);
    }
    Ok(partitions)
}

async fn verify(world: &mut World, admin: &Admin) {
    let is_equal = async || {
        for it in call(admin, &request(mirror::VERIFY)).await? {
            ensure!(it.verified_records >= 0 && (it.lag == 0 || it.stored.is_sealed), "{it:?}");
        }
        Ok(())
    };
    world.wait_for("equal logs", is_equal).await;
}

/// Also sends all later clients to that cluster.
async fn connect(world: &mut World, shared: &Shared, to_mirror: bool) -> Admin {
    shared.uses_mirror.set(to_mirror);
    world.wait_for("a connection", async || shared.admin().await).await
}

/// The logs of [`EVENTS`], once no transaction is open in any topic.
async fn events(world: &mut World, shared: &Shared, of_mirror: bool) -> Logs {
    let admin = connect(world, shared, of_mirror).await;
    let mut logs = world.wait_for("the logs", async || audit::logs(&admin, shared).await).await;
    logs.retain(|partition, _| *partition.topic == *EVENTS);
    logs
}

pub(crate) async fn run(world: &mut World, shared: &Shared, plan: MirrorPlan) {
    let (second, mut create) = (connect(world, shared, true).await, creation(shared.servers(false), plan.nodes));
    if shared.plan.tiered {
        create.settings.topic_config = vec![
            Setting::new("remote.storage.enable", "true"),
            Setting::new("local.retention.ms", "5000"),
        ];
    }
    world.wait_for("the mirror", async || call(&second, &create).await).await;
    let first = connect(world, shared, false).await;
    world.start_clients();
    wait_for_progress(world, shared).await;
    inject_faults(world, &shared.plan).await;
    if plan.fails_over {
        Box::pin(fail_over(world, shared, &second)).await;
    } else {
        Box::pin(promote(world, shared, &second)).await;
    }
    // Records in the store cannot be set aside, and the source may have got a partition that was never mirrored.
    let (old, new) = (events(world, shared, false).await, events(world, shared, true).await);
    if plan.fails_over && (shared.plan.tiered || old.len() > new.len()) {
        return;
    }
    let mut back = creation(shared.servers(true), 1);
    (back.is_failback, back.settings.topics) = (true, vec![EVENTS.to_owned()]);
    world.wait_for("the failback", async || call(&first, &back).await).await;
    verify(world, &first).await;
    if shared.plan.balancing.is_some() {
        crate::balancing::settle(world, &first, &shared.plan).await;
    }
    move_leaders(world, &first).await;
    if events(world, shared, false).await != events(world, shared, true).await {
        trace::fail("the logs differ after a failback".to_owned());
    }
    trace::count("mirror: failed back");
}

/// Other replicas must have the same records.
async fn move_leaders(world: &mut World, admin: &Admin) {
    world
        .wait_for("a reassignment", async || operator::prefer_followers(admin).await)
        .await;
    world.wait_for("new leaders", async || operator::elect_preferred(admin).await).await;
    verify(world, admin).await;
}

/// Crashes nodes of the mirror at random points of the operation, and repeats it until it has succeeded.
async fn switch(world: &mut World, shared: &Shared, admin: &Admin, operation: i8) {
    for _ in 0..os::below(4) {
        let after = Duration::from_millis(os::below(100 + 30 * shared.plan.latency_ms as usize) as u64);
        let _ = tokio::time::timeout(after, call(admin, &request(operation))).await;
        world.inject(
            Action::Node(STORE + 1 + os::below(shared.plan.mirror_ids().count()), NodeFault::Crash),
            Duration::from_secs(1),
        );
        world.run_until(now() + Duration::from_millis(os::below(5_000) as u64)).await;
    }
    world.wait_for("the switch", async || call(admin, &request(operation)).await).await;
    shared.uses_mirror.set(true);
}

/// The clients go on as if nothing had happened: no record is lost, skipped or copied twice.
async fn promote(world: &mut World, shared: &Shared, admin: &Admin) {
    world.kill_clients(|_| true);
    // Delayed requests arrive, and abandoned transactions time out.
    world.run_until(now() + Duration::from_secs(25)).await;
    events(world, shared, false).await;
    verify(world, admin).await;
    switch(world, shared, admin, mirror::PROMOTE).await;
    check_contents(world, shared, admin).await;
    world.start_clients();
    wait_for_progress(world, shared).await;
    world.kill_clients(|client| matches!(client, Client::Producer | Client::Transactor | Client::OffsetCommitter));
    world.run_until(now() + Duration::from_secs(1)).await;
    let logs = check_contents(world, shared, admin).await;
    check_groups(world, shared, admin, &logs).await;
    world.kill_clients(|_| true);
    let logs = check_contents(world, shared, admin).await;
    if shared.plan.clients.contains(&Client::Copier) {
        shared.check(|history| history.check_copy(&logs));
    }
    trace::count("mirror: promoted");
}

/// The mirror has a prefix of each log, no transaction stays open, and no uncommitted record becomes visible.
async fn fail_over(world: &mut World, shared: &Shared, admin: &Admin) {
    for id in shared.plan.mirror_ids() {
        world.inject(Action::SlowNetwork(id, 1_000), Duration::from_secs(3));
    }
    world.run_until(now() + Duration::from_secs(2)).await;
    world.kill_clients(|_| true);
    world.inject(Action::AllNodes(NodeFault::Crash), Duration::from_secs(30));
    switch(world, shared, admin, mirror::FAILOVER).await;
    for (partition, log) in events(world, shared, true).await {
        shared.check(|history| {
            log.records
                .iter()
                .try_for_each(|(offset, id)| history.read(&partition, *offset, *id))
        });
    }
    verify(world, admin).await;
    move_leaders(world, admin).await;
    world.start_clients();
    wait_for_progress(world, shared).await;
    world.kill_clients(|_| true);
    trace::count("mirror: failed over");
}
