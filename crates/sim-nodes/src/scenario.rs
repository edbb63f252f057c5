//! The course of a run: start, inject the faults, let the cluster recover, and check it.

use std::rc::Rc;
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use dohle_client::Admin;
use dohle_protocol::node_report::flush_step;

use crate::clients::{CONSUMER_GROUP, COPIER_GROUP, STREAMS_GROUP, Shared};
use crate::history::Logs;
use crate::os::{self, CLIENTS, now};
use crate::plan::{Client, Plan};
use crate::topics::{ARCHIVE, EVENTS, JOBS};
use crate::world::World;
use crate::{audit, balancing, mutants, operator, restore, trace};

/// Long enough for the most delayed packet to arrive.
const DRAIN_TIME: Duration = Duration::from_secs(8);

/// Turns this process into the simulation of `plan`, and exits at its end.
pub(crate) fn simulate(plan: Plan, verbosity: u8) -> ! {
    mutants::enable(&plan.mutants);
    os::boot(plan.seed, Duration::from_millis(plan.latency_ms));
    trace::start(verbosity);
    os::with(|os| os.spawn("scenario".to_owned(), CLIENTS, run(Shared::new(plan))));
    os::run()
}

async fn run(shared: Rc<Shared>) -> Result<()> {
    let (world, plan) = (&mut World::new(Rc::clone(&shared)), &shared.plan);
    world
        .wait_for("the cluster to form", async || operator::set_up(&shared).await)
        .await;
    if let Some(mirror) = plan.mirror {
        Box::pin(crate::mirror::run(world, &shared, mirror)).await;
        trace::finish();
    }
    world.start_clients();
    wait_for_progress(world, &shared).await;
    inject_faults(world, plan).await;
    match plan.restore_after_ms {
        Some(first) => {
            for delay_ms in std::iter::once(&first).chain(&plan.restore_again_after_ms) {
                restore::run(world, &shared, Duration::from_millis(*delay_ms)).await;
            }
        }
        None => world.run_until(now() + DRAIN_TIME).await,
    }
    world
        .wait_for("the cluster to recover", async || operator::set_up(&shared).await)
        .await;
    let admin = world.wait_for("a connection", async || shared.admin().await).await;
    if plan.balancing.is_some() {
        balancing::settle(world, &admin, plan).await;
    }
    wait_for_health(world, &shared, &admin).await;
    let next_id = shared.history.borrow().next_id();
    shared.history.borrow_mut().scratch_kept_from = next_id;
    wait_for_progress(world, &shared).await;
    world.kill_clients(|client| {
        matches!(
            client,
            Client::Producer | Client::Transactor | Client::OffsetCommitter | Client::Replayer
        )
    });
    world.run_until(now() + Duration::from_secs(1)).await;
    let logs = check_contents(world, &shared, &admin).await;
    check_groups(world, &shared, &admin, &logs).await;
    world.kill_clients(|_| true);
    // Other replicas must have the same contents, and other coordinators must load the same state.
    if let Some((_, log)) = logs.iter().find(|(partition, _)| *partition.topic == *ARCHIVE) {
        let history = &mut *shared.history.borrow_mut();
        // A deletion that failed may have reached only a follower.
        history.archive_start_max = log.start.max(history.archive_deletion_max);
    }
    world
        .wait_for("a reassignment", async || operator::prefer_followers(&admin).await)
        .await;
    world
        .wait_for("new leaders", async || operator::elect_preferred(&admin).await)
        .await;
    let logs = check_contents(world, &shared, &admin).await;
    if plan.clients.contains(&Client::Copier) {
        shared.check(|history| history.check_copy(&logs));
    }
    for step in [flush_step::UPLOAD, flush_step::BACK_UP].into_iter().filter(|_| plan.tiered) {
        world
            .wait_for("a flush to begin", async || audit::flush(&admin, plan, step).await)
            .await;
        world
            .wait_for("a flush", async || audit::flush(&admin, plan, flush_step::POLL).await)
            .await;
    }
    wait_for_health(world, &shared, &admin).await;
    trace::finish()
}

pub(crate) async fn inject_faults(world: &mut World, plan: &Plan) {
    let (start, mut end) = (now(), now());
    for step in &plan.steps {
        world.run_until(start + Duration::from_millis(step.at_ms)).await;
        let duration = Duration::from_millis(step.for_ms.max(1));
        world.inject(step.action, duration);
        end = end.max(now() + duration);
    }
    world.run_until(end).await;
    world.kill_operators();
    trace::line(format_args!("the faults are over"));
}

pub(crate) async fn wait_for_progress(world: &mut World, shared: &Shared) {
    shared.progress.borrow_mut().clear();
    let all_work = async || {
        let stuck = Vec::from_iter(
            shared
                .plan
                .clients
                .iter()
                .filter(|client| !shared.progress.borrow().contains(client)),
        );
        ensure!(stuck.is_empty(), "{stuck:?}");
        Ok(())
    };
    world.wait_for("progress of all clients", all_work).await;
}

async fn wait_for_health(world: &mut World, shared: &Shared, admin: &Admin) {
    world
        .wait_for("a healthy status", async || audit::health(admin, shared).await)
        .await;
}

pub(crate) async fn check_contents(world: &mut World, shared: &Shared, admin: &Admin) -> Logs {
    let logs = world.wait_for("the logs", async || audit::logs(admin, shared).await).await;
    shared.check(|history| history.check_logs(&logs));
    if let Some(group) = world
        .wait_for("committed offsets", async || audit::lost_commit(admin, shared).await)
        .await
    {
        trace::fail(format!("lost offset commit: {group}"));
    }
    logs
}

pub(crate) async fn check_groups(world: &mut World, shared: &Shared, admin: &Admin, logs: &Logs) {
    let has = |client| shared.plan.clients.contains(&client);
    if has(Client::ClassicMember) || has(Client::ConsumerMember) {
        world
            .wait_for_backlog("the consumer group", async || audit::caught_up(admin, CONSUMER_GROUP, logs).await)
            .await;
        shared.check(|history| history.check_consumed(logs, EVENTS));
    }
    if has(Client::StreamsMember) {
        world
            .wait_for_backlog("the Streams group", async || audit::caught_up(admin, STREAMS_GROUP, logs).await)
            .await;
        shared.check(|history| history.check_streamed(logs));
    }
    if has(Client::Copier) {
        world
            .wait_for_backlog("the copiers", async || audit::caught_up(admin, COPIER_GROUP, logs).await)
            .await;
    }
    let consumed = async || {
        shared
            .history
            .borrow()
            .check_consumed(logs, JOBS)
            .map_err(|violation| anyhow!(violation.0))
    };
    world.wait_for_backlog("the share group", consumed).await;
}
