//! Two clusters: the second mirrors the first under faults on both, has drills, and takes over while its nodes crash. Then the first follows
//! the second.

mod failback;
mod operator;

use std::time::Duration;

use anyhow::{Context, ensure};
use dohle_client::ProducerRecord;
use dohle_protocol::messages::mirror::{self, MirrorRequest};
use dohle_sim_core::random::Random;
use serde::{Deserialize, Serialize};

use crate::checks::{check_contents, check_groups, wait_for_progress};
use crate::clients::Shared;
use crate::history::{Logs, key_of};
use crate::os::{self, STORE};
use crate::plan::{Action, Client, NodeFault, Plan, Step};
use crate::time::{block_on, millis, retry, secs, sleep, wait_for};
use crate::topics::{COPY, EVENTS, TABLE};
use crate::{Cluster, audit, network, trace};
use operator::{Operator, creation, request};

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct MirrorPlan {
    pub(crate) nodes: usize,
    /// The first cluster is lost under load. Otherwise its clients stop, and the mirror is promoted.
    pub(crate) fails_over: bool,
}

/// A plan of one cluster, with faults of a second one.
pub(crate) fn draw(seed: u64, fault_seconds: u32) -> Plan {
    use NodeFault::{Crash, FailDisk, FullDisk, Pause, PowerCut, ReplaceDisk, Shutdown};
    let (mut plan, random) = (Plan::draw(seed, fault_seconds), &mut Random::new(!seed));
    let nodes = *random.pick(&[1, 3, 3]);
    plan.mirror = Some(MirrorPlan {
        nodes,
        fails_over: random.chance(500),
    });
    plan.restore_after_ms = None;
    plan.clients
        .retain(|client| !matches!(client, Client::ShareMember | Client::TableWriter));
    plan.steps.retain(|step| !matches!(step.action, Action::CorruptBatch(_)));
    let mut may_lose_disk = nodes > 1;
    for _ in 0..fault_seconds / 8 {
        let id = STORE + 1 + random.below(nodes);
        let fault = match *random.pick(&[Crash, FailDisk(20), FullDisk, Pause, PowerCut, ReplaceDisk, Shutdown]) {
            ReplaceDisk if !std::mem::take(&mut may_lose_disk) => Action::Node(id, Crash),
            fault => Action::Node(id, fault),
        };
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

pub(crate) fn create(shared: &Shared) {
    let second = shared.mirror().admin();
    let create = creation(&shared.cluster, shared.mirror());
    retry("the mirror", async || Ok(second.mirror(&create).await?));
}

/// Moves the clients to the mirror, and makes the first cluster follow it. Faults may have taken records of the `fragile_topics`.
pub(crate) fn switch_and_fail_back(shared: &Shared, fragile_topics: &[String], fails_over: bool) {
    retry("the cluster to recover", async || crate::operator::set_up(shared).await);
    let standby = Operator::new(shared, shared.mirror(), fragile_topics);
    standby.wait_for_copies_of(&shared.cluster);
    for _ in 0..os::below(3) {
        drill(shared, &standby);
        standby.wait_for_copies_of(&shared.cluster);
    }
    if fails_over {
        fail_over(shared, &standby);
    } else {
        promote(shared, &standby);
    }
    failback::run(shared, fragile_topics, fails_over);
}

/// The logs of all topics, once no transaction is open. Also sends all later clients to that cluster.
fn logs(shared: &Shared, of_mirror: bool) -> Logs {
    shared.uses_mirror.set(of_mirror);
    let admin = shared.active().admin();
    retry("the logs", async || audit::logs(&admin, shared).await)
}

fn random_node(cluster: &Cluster) -> usize {
    cluster.nodes().start() + os::below(cluster.nodes().count())
}

fn sleep_up_to(limit: Duration) {
    sleep(millis(os::below(limit.as_millis() as usize) as u64));
}

/// Overwrites all keys of the copy while the source is in use. A client that ever reads such a value fails the run.
fn drill(shared: &Shared, standby: &Operator<'_>) {
    let start = MirrorRequest {
        accepts_loss: true,
        ..request(mirror::START_DRILL)
    };
    standby.run_despite_crashes(&start);
    for _ in 0..os::below(4) {
        for topic in [EVENTS, TABLE] {
            let record = |id| ProducerRecord::new(topic, Some(key_of(id).to_string().into()), Some("drill".into()));
            let copy = shared.mirror().partition(topic, 0);
            wait_for("writes in the drill", || {
                copy.send(&shared.mirror().producer(&[]), (0..20).map(record).collect())
            });
        }
        sleep_up_to(secs(12));
    }
    // This node may return with the drill's records after the undo.
    let absence = millis(os::below(20_000) as u64);
    if shared.mirror().nodes().count() > 1 && os::below(2) == 0 {
        shared.mirror().inject(random_node(shared.mirror()), NodeFault::Crash, absence);
    }
    standby.run_despite_crashes(&request(mirror::UNDO_DRILL));
    trace::count("mirror: drill undone");
}

/// The clients go on as if nothing had happened: no record is lost, skipped or copied twice.
fn promote(shared: &Shared, standby: &Operator<'_>) {
    let admin = &standby.admin;
    wait_for_progress(shared);
    let early = MirrorRequest {
        quiet_ms: 15_000,
        ..request(mirror::PROMOTE)
    };
    if block_on(admin.mirror(&early)).is_ok() {
        trace::fail("wrong mirror: it is promoted while clients write to its source".to_owned());
    }
    shared.kill_clients(|_| true);
    // Delayed requests arrive, and abandoned transactions time out.
    sleep(secs(25));
    logs(shared, false);
    standby.repeat_group_deletions();
    standby.verify(&shared.cluster);
    standby.run_despite_crashes(&request(mirror::PROMOTE));
    shared.uses_mirror.set(true);
    standby.with_each_leader(|| drop(check_contents(shared, admin)));
    shared.start_clients();
    wait_for_progress(shared);
    shared.kill_clients(|client| matches!(client, Client::Producer | Client::Transactor | Client::OffsetCommitter));
    sleep(secs(1));
    let logs = check_contents(shared, admin);
    check_groups(shared, admin, &logs);
    shared.kill_clients(|_| true);
    let logs = check_contents(shared, admin);
    if shared.clients.contains(&Client::Copier) {
        shared.check(|history| history.check_copy(&logs));
    }
    trace::count("mirror: promoted");
}

/// The mirror has a prefix of each log, no transaction stays open, and no uncommitted record becomes visible.
fn fail_over(shared: &Shared, standby: &Operator<'_>) {
    let first = shared.cluster.admin();
    for id in shared.mirror().nodes() {
        network::slow_down_for(id, secs(1), secs(3));
    }
    sleep(secs(2));
    if os::below(8) == 0 {
        retry("a partition that is never mirrored", async || {
            let topics = first.list_topics().await?;
            let events = topics.iter().find(|topic| *topic.name == *EVENTS).context("no such topic")?;
            ensure!(
                first
                    .create_partitions(EVENTS, events.partitions.len() as i32 + 1, None)
                    .await
                    .is_ok()
            );
            Ok(())
        });
    }
    shared.kill_clients(|_| true);
    shared.cluster.nodes().for_each(|id| shared.cluster.crash(id));
    standby.run_despite_crashes(&request(mirror::FAILOVER));
    // The sooner the failback follows the return, the less the first cluster has compacted and uploaded.
    let returns_early = os::below(2) == 0;
    if returns_early {
        shared.cluster.restart_all();
    }
    standby.with_each_leader(|| {
        for (partition, log) in logs(shared, true).iter().filter(|(partition, _)| *partition.topic != *COPY) {
            shared.check(|history| {
                log.records
                    .iter()
                    .try_for_each(|(offset, id)| history.read(partition, *offset, *id))
            });
        }
        if returns_early {
            standby.verify_stopped();
        }
    });
    shared.start_clients();
    wait_for_progress(shared);
    shared.kill_clients(|_| true);
    trace::count("mirror: failed over");
}
