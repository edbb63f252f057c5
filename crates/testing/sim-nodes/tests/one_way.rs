//! A node that only some can reach, or that reaches only some, does not stop the others.

use dohle_client::consumer::StartAt;
use dohle_sim_nodes::Firewall::{Inbound, InboundNew, Outbound};
use dohle_sim_nodes::Ports::{Both, Broker, Controller};
use dohle_sim_nodes::{
    Cluster, ClusterBuilder, Firewall, MachineId, Partition, block_on, millis, network, now, secs, simulate, sleep, wait_for,
};

use crate::assert_contains;

const RESIGNS: &str = "cannot connect to this node; transferring leadership";
const SUSPENDS: &str = "suspends its leadership";
/// Its own refresh of the metadata comes too late for these tests.
const LAZY: (&str, &str) = ("metadata.max.age.ms", "600000");

/// Three controllers, and the brokers 4 and 5.
fn dedicated() -> ClusterBuilder {
    Cluster::builder(5).controllers(3).brokers(2)
}

fn active_controller(cluster: &Cluster) -> (MachineId, usize) {
    wait_for("an active controller", || {
        let quorum = block_on(cluster.admin().describe_quorum())?;
        Ok((MachineId::try_from(quorum.leader_id)?, usize::try_from(quorum.leader_epoch)?))
    })
}

fn others(cluster: &Cluster, id: MachineId) -> [MachineId; 2] {
    let others = Vec::from_iter(cluster.controllers().filter(|other| *other != id));
    others.try_into().unwrap()
}

#[track_caller]
fn assert_never_fenced(cluster: &Cluster, brokers: [MachineId; 2]) {
    for (id, broker) in cluster.nodes().flat_map(|id| brokers.map(|broker| (id, broker))) {
        let log = cluster.log(id);
        assert!(!log.contains(&format!("broker {broker} is fenced")), "node {id}:\n{log}");
    }
}

/// Puts a firewall on the active one of three combined nodes. Returns that node's log.
fn block_the_active_controller(builder: ClusterBuilder, firewall: Firewall) -> String {
    let cluster = builder.start();
    let (sick, term) = active_controller(&cluster);
    let [a, b] = others(&cluster, sick);
    let partitions = [("a", [a, b, sick]), ("sick", [sick, a, b])].map(|(name, replicas)| cluster.topic(name).on(&replicas).create());
    partitions.iter().for_each(|partition| partition.write([0]));

    network::add_firewall(sick, firewall);
    // Longer than the node refrains from elections.
    sleep(secs(130));
    partitions.iter().for_each(|partition| write_via(&cluster, a, partition, 1));
    assert_never_fenced(&cluster, [a, b]);

    network::heal();
    for partition in &partitions {
        partition.wait_for_isr(&[1, 2, 3]);
        assert_eq!(partition.read_numbers(), [0, 1]);
    }
    let (successor, last_term) = active_controller(&cluster);
    assert_ne!(successor, sick);
    assert!(last_term <= term + 2, "the term has risen from {term} to {last_term}");
    cluster.log(sick)
}

fn write_via(cluster: &Cluster, id: MachineId, partition: &Partition, value: i64) {
    let servers = cluster.bootstrap_servers();
    let server = servers.split(',').nth(id - cluster.brokers().start()).unwrap();
    partition
        .write_with(&cluster.producer(&[("bootstrap.servers", server)]), [value])
        .unwrap();
}

#[test]
fn a_controller_behind_an_inbound_firewall_resigns_once() {
    for firewall in [Inbound(Both), Inbound(Controller), InboundNew(Both)] {
        simulate(move || {
            let log = block_the_active_controller(Cluster::builder(3), firewall);
            assert_eq!(log.matches(RESIGNS).count(), 1, "{firewall:?}:\n{log}");
        });
    }
}

#[test]
fn a_controller_fences_nobody_while_it_finds_out_that_it_is_unreachable() {
    simulate(|| {
        let builder = Cluster::builder(3).set("broker.session.timeout.ms", "3000");
        let log = block_the_active_controller(builder.set("broker.heartbeat.interval.ms", "500"), Inbound(Both));
        assert_contains(&log, RESIGNS);
    });
}

#[test]
fn a_controller_behind_an_outbound_firewall_is_replaced() {
    for ports in [Both, Controller] {
        simulate(move || drop(block_the_active_controller(Cluster::builder(3), Outbound(ports))));
    }
}

#[test]
fn a_firewall_that_is_lifted_in_time_costs_neither_an_election_nor_a_broker() {
    simulate(|| {
        let cluster = Cluster::start(3);
        let (sick, term) = active_controller(&cluster);
        network::add_firewall_for(sick, Inbound(Controller), secs(10));
        sleep(secs(40));
        assert_eq!(active_controller(&cluster), (sick, term));
        assert_never_fenced(&cluster, others(&cluster, sick));
    });
}

#[test]
fn a_dedicated_controller_resigns_if_the_voters_or_only_the_brokers_cannot_reach_it() {
    for spares_voters in [false, true] {
        simulate(move || {
            let cluster = dedicated().start();
            let partition = cluster.topic("t").on(&[4, 5]).create();
            let (sick, _) = active_controller(&cluster);
            match spares_voters {
                true => cluster.brokers().for_each(|id| network::cut(id, sick)),
                false => network::add_firewall(sick, Inbound(Controller)),
            }
            sleep(secs(100));
            partition.write([0]);
            cluster.topic("later").on(&[5, 4]).create().write([0]);
            assert_never_fenced(&cluster, [4, 5]);
            assert_eq!(cluster.log(sick).matches(RESIGNS).count(), 1);
        });
    }
}

#[test]
fn brokers_that_are_down_are_fenced_on_time_without_an_election() {
    simulate(|| {
        let cluster = dedicated().start();
        let before = active_controller(&cluster);
        // A new controller gives every broker a session of its own first.
        sleep(secs(10));
        cluster.brokers().for_each(|id| cluster.cut_power(id));
        sleep(secs(11));
        for id in cluster.brokers() {
            assert_contains(&cluster.log(before.0), &format!("broker {id} is fenced: no heartbeat"));
        }
        sleep(secs(30));
        cluster.restart_all();
        assert_eq!(active_controller(&cluster), before);
    });
}

#[test]
fn a_controller_without_a_possible_successor_stays() {
    simulate(|| {
        let cluster = dedicated().start();
        let (sick, term) = active_controller(&cluster);
        let partition = cluster.topic("t").on(&[4, 5]).create();
        cluster.crash(others(&cluster, sick)[0]);
        network::add_firewall(sick, Inbound(Controller));
        sleep(secs(60));
        network::heal();
        partition.wait_for_isr(&[4, 5]);
        assert_eq!(active_controller(&cluster), (sick, term));
    });
}

#[test]
fn a_firewall_on_another_voter_moves_its_partitions_and_not_the_controller() {
    for firewall in [Inbound(Controller), Inbound(Broker), Outbound(Both)] {
        simulate(move || {
            let cluster = Cluster::start(3);
            let before @ (active, _) = active_controller(&cluster);
            let [sick, other] = others(&cluster, active);
            let partition = cluster.topic("t").on(&[sick, other, active]).create();
            partition.write([0]);
            network::add_firewall(sick, firewall);
            sleep(secs(45));
            write_via(&cluster, active, &partition, 1);
            assert_never_fenced(&cluster, [active, other]);
            network::heal();
            partition.wait_for_isr(&[1, 2, 3]);
            assert_eq!(
                (active_controller(&cluster), partition.read_numbers()),
                (before, vec![0, 1]),
                "{firewall:?}"
            );
            assert_ne!(partition.leader(), sick, "{firewall:?}");
        });
    }
}

#[test]
fn a_leader_that_its_followers_cannot_reach_is_replaced_by_default() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
        let partition = cluster.topic("t").on(&[2, 3, 4]).create();
        partition.write([0]);
        [3, 4].into_iter().for_each(|id| network::cut(2, id));
        sleep(secs(30));
        partition.write([1]);
        assert_contains(&cluster.log(1), "because broker 2 is unreachable");
        assert_eq!(partition.read_numbers(), [0, 1]);
    });
}

/// Writes with `acks=1` to broker `leader` for a minute from `fault` on, and reads along. Only the first 25 s may be lost.
fn write_and_read_through(cluster: &Cluster, leader: MachineId, followers: [MachineId; 2], fault: impl FnOnce()) {
    let partition = cluster.topic("t").on(&[leader, followers[0], followers[1]]).create();
    let servers = cluster.bootstrap_servers();
    let server = (
        "bootstrap.servers",
        servers.split(',').nth(leader - cluster.brokers().start()).unwrap(),
    );
    let producer = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false"), LAZY, server]);
    let mut consumer = cluster.consumer(&[LAZY, server]);
    consumer.assign([(partition.name(), StartAt::Offset(0))]);
    let mut read = Vec::new();
    let mut write_and_read = |value: u64| {
        partition.write_with(&producer, [value]).unwrap();
        let records = block_on(consumer.poll(millis(500))).unwrap();
        read.extend(
            records
                .iter()
                .map(|record| String::from_utf8_lossy(record.value.as_deref().unwrap()).into_owned()),
        );
        sleep(secs(1));
    };
    (0..3).for_each(&mut write_and_read);
    fault();
    let start = now();
    let mut delayed = Vec::new();
    while now() < start + secs(60) {
        let value = (now() - start).as_secs() + 100;
        write_and_read(value);
        delayed.extend((now() > start + secs(26)).then(|| value.to_string()));
    }
    (0..3).for_each(|_| write_and_read(0));
    assert!(
        delayed.len() > 15 && delayed.iter().all(|value| read.contains(value)),
        "wrote {delayed:?}, read {read:?}"
    );
    assert_contains(&cluster.log(leader), SUSPENDS);

    network::heal();
    partition.wait_for_isr(&[leader, followers[0], followers[1]]);
    partition.move_to(&[leader]);
    partition.write(["again"]);
    assert_contains(&cluster.log(leader), "has current metadata again");
}

#[test]
fn a_leader_that_reaches_only_clients_sends_them_away() {
    for is_active_controller in [false, true] {
        simulate(move || {
            let cluster = Cluster::start(3);
            let (active, _) = active_controller(&cluster);
            let leader = if is_active_controller {
                active
            } else {
                others(&cluster, active)[0]
            };
            let followers = others(&cluster, leader);
            write_and_read_through(&cluster, leader, followers, || {
                followers.into_iter().for_each(|id| network::cut(leader, id))
            });
        });
    }
}

#[test]
fn a_suspended_leader_sends_its_waiting_writes_away() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
        let partition = cluster.topic("t").on(&[2, 3, 4]).create();
        let producer = cluster.producer(&[("request.timeout.ms", "60000"), ("delivery.timeout.ms", "100000"), LAZY]);
        partition.write_with(&producer, [0]).unwrap();
        [1, 3, 4].into_iter().for_each(|id| network::cut(2, id));
        let began = now();
        partition.write_with(&producer, [1]).unwrap();
        assert!(now() - began < secs(20), "{:?}", now() - began);
        network::heal();
        assert_eq!(partition.read_numbers(), [0, 1]);
    });
}

#[test]
fn a_leader_that_has_lost_only_the_controller_learns_from_its_followers_that_it_is_fenced() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
        write_and_read_through(&cluster, 2, [3, 4], || network::cut(1, 2));
    });
}

#[test]
fn without_a_quorum_leaders_go_on_while_a_follower_responds_or_all_are_down() {
    simulate(|| {
        let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
        let partition = cluster.topic("t").on(&[2, 3, 4]).create();
        let servers = cluster.bootstrap_servers();
        let server = ("bootstrap.servers", servers.split(',').next().unwrap());
        let hasty = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false"), server]);
        let careful = cluster.producer(&[]);
        partition.write_with(&careful, [0]).unwrap();
        cluster.cut_power(1);
        sleep(secs(40));
        partition.write_with(&careful, [1]).unwrap();
        assert_eq!(partition.read_numbers(), [0, 1]);
        cluster.pause(3);
        sleep(secs(30));
        partition.write_with(&hasty, [2]).unwrap();
        [3, 4].into_iter().for_each(|id| cluster.crash(id));
        sleep(secs(30));
        partition.write_with(&hasty, [3]).unwrap();
        assert!(!cluster.log(2).contains(SUSPENDS), "{}", cluster.log(2));
    });
}

#[test]
fn without_the_difference_an_isolated_leader_goes_on() {
    simulate(|| {
        let cluster = Cluster::builder(3).set("kafka.differences.disable", "isolated-leader").start();
        let partition = cluster.topic("t").on(&[1, 2, 3]).create();
        let producer = cluster.producer(&[("acks", "1"), ("enable.idempotence", "false"), LAZY]);
        partition.write_with(&producer, ["kept"]).unwrap();
        sleep(secs(1));
        [2, 3].into_iter().for_each(|id| network::cut(1, id));
        sleep(secs(30));
        partition.write_with(&producer, ["lost"]).unwrap();
        network::isolate(1);
        assert_eq!(partition.read(), ["kept"]);
    });
}
