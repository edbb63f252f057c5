//! No planned change of leader loses a record that was acknowledged with `acks=1`, or pauses writes for long.

mod backlog;
mod writer;

use std::collections::BTreeMap;
use std::time::Duration;

use dohle_client::Producer;
use dohle_sim_nodes::{
    Cluster, ClusterBuilder, MachineId, NodeFault, Partition, Simulation, block_on, millis, network, now, secs, seed, simulate, sleep,
    wait_until,
};

use crate::assert_contains;
use writer::Writer;

/// The bounds that docs/concepts/durability.md states.
const PAUSE_MAX: Duration = secs(5);
const STOP_STALL_MAX: Duration = secs(10);

const BROKERS: [MachineId; 3] = [2, 3, 4];

#[derive(Debug, Clone, Copy)]
enum Change {
    Stop,
    PreferredElection,
    Reassignment,
    Maintenance,
}

const CHANGES: [Change; 4] = [Change::Stop, Change::PreferredElection, Change::Reassignment, Change::Maintenance];

/// Node 1 is the only controller.
fn three_brokers() -> ClusterBuilder {
    Cluster::builder(4).controllers(1).brokers(3)
}

fn prefer(partition: &Partition, first: MachineId) {
    let others = partition.metadata().replicas.into_iter().map(|id| id as MachineId);
    partition.move_to(&Vec::from_iter([first].into_iter().chain(others.filter(|id| *id != first))));
}

fn elect_preferred(cluster: &Cluster) -> String {
    cluster
        .dohle("leader-election --election-type preferred --all-topic-partitions")
        .success()
}

/// Takes the leadership of the partition from its leader, and then restores all three replicas.
fn change_leader(cluster: &Cluster, partition: &Partition, change: Change) {
    let leader = partition.leader();
    let others = Vec::from_iter(cluster.brokers().filter(|id| *id != leader));
    match change {
        Change::Stop => {
            cluster.stop(leader);
            assert_ne!(partition.leader(), leader);
            cluster.restart(leader);
        }
        Change::PreferredElection => {
            prefer(partition, others[0]);
            elect_preferred(cluster);
            wait_until("the preferred replica leads", || partition.leader() == others[0]);
        }
        Change::Reassignment => {
            partition.move_to(&others);
            partition.move_to(&[others[0], others[1], leader]);
        }
        Change::Maintenance => {
            let output = cluster.dohle(&format!("cluster maintenance --id {leader} --enable")).success();
            assert_contains(&output, "leads no partitions");
            // The old leader has to follow the new one for a while, or it would return with its log untruncated.
            sleep(secs(2));
            cluster.dohle(&format!("cluster maintenance --id {leader} --disable")).success();
        }
    }
    partition.wait_for_isr(&Vec::from_iter(cluster.brokers()));
}

#[test]
fn each_kind_of_change_loses_records_behind_a_slow_link_unless_the_leader_hands_over() {
    for change in CHANGES {
        let script = move |policy: Option<&str>| {
            let cluster = three_brokers().start();
            let topic = cluster.topic("t").on(&BROKERS);
            let partition = match policy {
                Some(policy) => topic.set("flush.policy", policy).create(),
                None => topic.create(),
            };
            let writer = Writer::start(&cluster, &partition, "1");
            [3, 4].into_iter().for_each(|id| network::slow_down_for(id, millis(300), secs(60)));
            sleep(secs(1));
            change_leader(&cluster, &partition, change);
            writer.check(PAUSE_MAX);
        };
        simulate(move || script(None));
        let unsynced = move || script(Some("os"));
        simulate(unsynced);
        let failure = Simulation::new().mutant("NoHandover").try_run(unsynced).failure;
        assert_contains(&failure.unwrap_or_else(|| panic!("{change:?} lost nothing")), "lost records");
    }
}

#[test]
fn on_healthy_links_a_change_pauses_writes_for_little_more_than_the_clients_back_off() {
    simulate(|| {
        let cluster = three_brokers().start();
        let partition = cluster.topic("t").on(&BROKERS).create();
        let writer = Writer::start(&cluster, &partition, "1");
        CHANGES.into_iter().for_each(|change| change_leader(&cluster, &partition, change));
        writer.check(millis(400));
    });
}

/// A cluster whose partition has forgotten the idempotent producer, which has written before.
fn with_forgotten_producer() -> (Cluster, Partition, Producer) {
    let cluster = three_brokers()
        .set("producer.id.expiration.ms", "3000")
        .set("producer.id.expiration.check.interval.ms", "500")
        .start();
    let partition = cluster.topic("t").on(&BROKERS).create();
    let producer = cluster.producer(&[("request.timeout.ms", "30000"), ("delivery.timeout.ms", "100000")]);
    partition.write_with(&producer, [0]).unwrap();
    sleep(secs(10));
    (cluster, partition, producer)
}

fn time_of_write(partition: &Partition, producer: &Producer) -> Duration {
    let began = now();
    partition.write_with(producer, [1]).unwrap();
    now() - began
}

#[test]
fn a_producer_that_the_new_leader_does_not_know_hardly_waits_after_a_planned_change() {
    for change in CHANGES {
        simulate(move || {
            let (cluster, partition, producer) = with_forgotten_producer();
            change_leader(&cluster, &partition, change);
            let time = time_of_write(&partition, &producer);
            assert!(time < PAUSE_MAX, "{change:?}: {time:?}");
        });
    }
}

#[test]
fn an_unknown_producer_waits_for_batches_at_a_frozen_leader_even_if_a_planned_change_follows() {
    simulate(|| {
        let (cluster, partition, producer) = with_forgotten_producer();
        cluster.pause(2);
        sleep(secs(15));
        assert_eq!(partition.leader(), 3);
        cluster.resume(2);
        partition.move_to(&[4, 2]);
        assert!(time_of_write(&partition, &producer) > secs(30));
    });
}

/// Planned changes and slow links, as the seed draws them. The brokers are also the controllers.
fn random_changes() {
    let mut state = seed();
    let mut draw = |count: usize| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (state >> 33) as usize % count
    };
    let cluster = Cluster::start(3);
    let flush_policy = ["os", "commit"][draw(2)];
    cluster
        .topic("t")
        .set("flush.policy", flush_policy)
        .on(&[1, 2, 3])
        .on(&[2, 3, 1])
        .create();
    let partitions = [0, 1].map(|index| cluster.partition("t", index));
    let writers = partitions.each_ref().map(|partition| Writer::start(&cluster, partition, "1"));
    for _ in 0..6 {
        network::slow_down_for(1 + draw(3), millis([20, 80, 200][draw(3)]), secs(6));
        sleep(millis(draw(1000) as u64));
        change_leader(&cluster, &partitions[draw(2)], CHANGES[draw(CHANGES.len())]);
        partitions.iter().for_each(|partition| partition.wait_for_isr(&[1, 2, 3]));
    }
    writers.iter().for_each(|writer| writer.check(PAUSE_MAX));
}

#[test]
fn random_planned_changes_and_slow_links_lose_nothing() {
    simulate(random_changes);
    Simulation::new().seed(2).run(random_changes);
    let failure = Simulation::new().seed(2).mutant("NoHandover").try_run(random_changes).failure;
    assert_contains(&failure.unwrap(), "lost records");
}

#[test]
fn a_successor_that_cannot_fetch_or_dies_costs_a_bounded_pause_and_the_leader_stays() {
    for dies in [false, true] {
        simulate(move || {
            let cluster = three_brokers().set("replica.lag.time.max.ms", "60000").start();
            let partition = cluster.topic("t").on(&BROKERS).create();
            prefer(&partition, 3);
            let writer = Writer::start(&cluster, &partition, "1");
            if dies {
                cluster.cut_power(3)
            } else {
                network::cut(2, 3)
            }
            sleep(millis(200));
            let election = cluster.dohle("leader-election --election-type preferred --topic t --partition 0");
            assert_ne!(election.status, 0, "{}", election.stdout);
            sleep(secs(35));
            network::heal();
            sleep(secs(3));
            assert_eq!(partition.leader(), 2);
            writer.check(PAUSE_MAX);
        });
    }
}

#[test]
fn a_stop_takes_another_successor_if_the_first_cannot_fetch() {
    simulate(|| {
        let cluster = three_brokers().start();
        let partition = cluster.topic("t").on(&BROKERS).create();
        let writer = Writer::start(&cluster, &partition, "1");
        network::cut(2, 3);
        sleep(secs(1));
        cluster.stop(2);
        assert_eq!(partition.leader(), 4);
        writer.check(PAUSE_MAX);
    });
}

#[test]
fn a_stop_without_a_controller_waits_for_all_followers() {
    simulate(|| {
        let cluster = three_brokers().start();
        let partition = cluster.topic("t").on(&BROKERS).create();
        let writer = Writer::start(&cluster, &partition, "1");
        network::slow_down_for(3, millis(400), secs(20));
        sleep(secs(1));
        cluster.stop(1);
        cluster.stop(2);
        cluster.restart(1);
        wait_until("the slow follower leads", || partition.leader() == 3);
        writer.stop();
        assert_eq!(writer.lost(), [0; 0]);
    });
}

#[test]
fn a_stop_goes_on_after_its_time_limit_and_logs_what_it_gave_up() {
    simulate(|| {
        let cluster = three_brokers().start();
        let partition = cluster.topic("t").on(&BROKERS).create();
        let writer = Writer::start(&cluster, &partition, "1");
        [3, 4].into_iter().for_each(|id| network::cut(2, id));
        sleep(secs(1));
        let began = now();
        cluster.stop(2);
        assert!((STOP_STALL_MAX..STOP_STALL_MAX + PAUSE_MAX).contains(&(now() - began)));
        assert!(writer.stop() < STOP_STALL_MAX + secs(1));
        let log = cluster.log(2);
        assert_contains(&log, "stopping without finishing the hand-over");
        assert_contains(&log, backlog::FAILS);
        let (_, count) = log
            .split_once("t-0: the hand-over did not finish; broker 3 leads, and may lack up to ")
            .expect(&log);
        let count: usize = count.split(' ').next().unwrap().parse().unwrap();
        assert!((1..=count).contains(&writer.lost().len()), "{count}");
    });
}

#[test]
fn a_hand_over_outlasts_its_controller_and_a_lost_resignation() {
    for change in [Change::Stop, Change::Reassignment] {
        simulate(move || {
            let cluster = three_brokers().start();
            let partition = cluster.topic("t").on(&BROKERS).create();
            let writer = Writer::start(&cluster, &partition, "1");
            // The successors catch up only when the controller is gone.
            [3, 4].into_iter().for_each(|id| network::slow_down_for(id, millis(700), secs(3)));
            sleep(secs(1));
            match change {
                Change::Stop => cluster.inject(2, NodeFault::Shutdown, secs(100)),
                _ => partition.start_move_to(&[3, 4]),
            }
            wait_until("the hand-over has begun", || cluster.log(2).contains("handing over"));
            cluster.crash(1);
            sleep(secs(8));
            cluster.restart(1);
            wait_until("broker 2 no longer leads", || partition.leader() != 2);
            // A broker that has stopped without a controller is replaced only when there is one again.
            writer.check(if matches!(change, Change::Stop) { secs(30) } else { PAUSE_MAX });
        });
    }
}

#[test]
fn a_stopping_leader_whose_disk_hangs_is_replaced_within_the_time_limit() {
    simulate(|| {
        let cluster = three_brokers().log_dirs(2).start();
        let partition = cluster.topic("t").set("flush.policy", "commit").on(&BROKERS).create();
        let second = &cluster.log_dirs(2)[1];
        let target = BTreeMap::from([(partition.name(), second.clone())]);
        block_on(cluster.admin().alter_replica_log_dirs(2, &target)).unwrap();
        wait_until("the log is in the second directory", || {
            partition.files(2, ".log").iter().all(|path| path.starts_with(second))
        });
        let writer = Writer::start(&cluster, &partition, "1");
        cluster.hang_log_dir(2, 1, 0);
        sleep(secs(1));
        cluster.inject(2, NodeFault::Shutdown, secs(100));
        sleep(STOP_STALL_MAX + secs(1));
        assert_ne!(partition.leader(), 2);
        writer.stop();
        assert_eq!(writer.lost(), [0; 0]);
    });
}

#[test]
fn a_broker_with_many_partitions_stops_no_slower_than_without_hand_overs() {
    let script = || {
        let cluster = three_brokers().start();
        cluster.topic("t").partitions(300).create();
        sleep(secs(3));
        let mut stopping = Duration::ZERO;
        for id in BROKERS {
            let began = now();
            cluster.inject(id, NodeFault::Shutdown, secs(100));
            while cluster.is_running(id) {
                sleep(millis(5));
            }
            stopping += now() - began;
            cluster.restart(id);
            cluster.partition("t", 299).wait_for_isr(&BROKERS);
        }
        // Without hand-overs, each stop waited for the other brokers' next heartbeats, which are a second apart.
        assert!(stopping < 3 * millis(500), "{stopping:?}");
    };
    simulate(script);
}

/// Stops broker 3 right after an automatic action, and in a cluster that has it switched off. Both must meet the same bounds.
fn check_against_off(setting: &'static str, values: [&'static str; 2], provoke: fn(&Cluster, &Partition, bool)) {
    for (value, is_on) in values.into_iter().zip([false, true]) {
        simulate(move || {
            let cluster = three_brokers()
                .disk_bytes(1 << 30)
                .set("leader.imbalance.check.interval.seconds", "5")
                .set(setting, value)
                .start();
            let partition = cluster.topic("t").on(&BROKERS).on(&[3, 4, 2]).on(&[4, 2, 3]).create();
            let others = [1, 2].map(|index| Writer::start(&cluster, &cluster.partition("t", index), "all"));
            let writer = Writer::start(&cluster, &partition, "1");
            provoke(&cluster, &partition, is_on);
            cluster.stop(3);
            others.iter().chain([&writer]).for_each(|writer| writer.check(PAUSE_MAX));
        });
    }
}

#[test]
fn a_stop_right_after_a_demotion_does_no_more_harm_than_without_it() {
    check_against_off(
        "cluster.balancer.slow.broker.demotion.enable",
        ["false", "true"],
        |_, partition, is_on| {
            sleep(secs(6));
            network::slow_down_for(2, millis(400), secs(200));
            if is_on {
                partition.wait_for_isr(&[3, 4]);
            } else {
                sleep(secs(40));
                assert_eq!(partition.leader(), 2);
            }
        },
    );
}

#[test]
fn a_stop_right_after_a_periodic_preferred_election_does_no_more_harm_than_without_it() {
    check_against_off("auto.leader.rebalance.enable", ["false", "true"], |_, partition, is_on| {
        network::slow_down_for(3, millis(200), secs(200));
        prefer(partition, 3);
        wait_for_leader(partition, if is_on { 3 } else { 2 });
    });
}

#[test]
fn a_stop_right_after_the_balancer_has_moved_a_leader_does_no_more_harm_than_without_it() {
    check_against_off("cluster.balancer.mode", ["off", "continuous"], |cluster, _, is_on| {
        let topic = (0..6).fold(cluster.topic("crowded"), |topic, _| topic.on(&BROKERS));
        topic.create();
        let has_moved = || cluster.log(1).contains("reason: leader");
        if is_on {
            wait_until("the balancer moves leaders", has_moved);
        } else {
            sleep(secs(20));
            assert!(!has_moved());
        }
    });
}

/// Broker 4 dies, and broker 3 stops while its replicas are copied to broker 5, or just after that. Each case has the bounds of `off`.
#[test]
fn a_stop_during_or_right_after_healing_does_no_more_harm_than_without_it() {
    for (mode, awaits_copies) in [("off", false), ("heal", false), ("heal", true)] {
        simulate(move || {
            let cluster = Cluster::builder(5)
                .controllers(1)
                .brokers(4)
                .disk_bytes(1 << 30)
                .set("cluster.balancer.mode", mode)
                .set("cluster.balancer.interval.ms", "1000")
                .set("cluster.balancer.node.timeout.ms", "4000")
                .start();
            for (topic, min_isr) in [("strict", "2"), ("lenient", "1")] {
                let topic = cluster.topic(topic).set("min.insync.replicas", min_isr);
                topic.on(&[2, 3, 4]).on(&[3, 2, 4]).create();
            }
            let [strict, lenient] = ["strict", "lenient"].map(|topic| [0, 1].map(|index| cluster.partition(topic, index)));
            let start = |partitions: &[Partition; 2], acks| partitions.each_ref().map(|it| Writer::start(&cluster, it, acks));
            network::slow_down_for(5, millis(200), secs(200));
            cluster.crash(4);
            lenient.iter().for_each(|partition| partition.write([-1]));
            let writers = [start(&strict, "1"), start(&lenient, "all")];
            if mode == "off" {
                sleep(secs(10));
            } else if awaits_copies {
                strict.iter().for_each(|partition| partition.wait_for_isr(&[2, 3, 5]));
            } else {
                wait_until("healing has begun", || cluster.log(1).contains("reason: lost"));
            }
            cluster.stop(3);
            // Without a third replica, `strict` commits nothing until broker 3 is back.
            sleep(PAUSE_MAX * 2);
            if mode == "off" {
                cluster.restart(3);
            }
            wait_until("two replicas are in sync", || {
                strict.iter().all(|it| it.metadata().in_sync.len() >= 2)
            });
            writers.iter().flatten().for_each(|writer| writer.check(PAUSE_MAX));
        });
    }
}

fn wait_for_leader(partition: &Partition, id: MachineId) {
    wait_until(&format!("broker {id} leads"), || partition.leader() == id);
}
