//! One broker with a slow link, disk or CPU is named, and its demotion makes writes fast again without costing any.

use std::time::Duration;

use dohle_client::Producer;
use dohle_sim_nodes::{
    Client, Cluster, ClusterBuilder, MachineId, NodeFault, Partition, Workload, block_on, millis, network, now, secs, simulate, sleep,
    wait_until,
};
use serde_json::Value;

use crate::advice::{finding, follow};
use crate::assert_contains;

const SLOW: MachineId = 3;
const SWITCH: &str = "cluster.balancer.slow.broker.demotion.enable";
const DEMOTED: &str = "Broker 3 was demoted";

#[derive(Debug, Clone, Copy)]
enum Fault {
    Link,
    Disk,
    Cpu,
}

/// A cluster, and a producer that writes to one partition on each leader.
struct Stage {
    cluster: Cluster,
    partitions: Vec<Partition>,
    producer: Producer,
}

impl Stage {
    fn new(brokers: usize, demotes: bool) -> Stage {
        Stage::of(Cluster::builder(brokers), demotes)
    }

    fn of(builder: ClusterBuilder, demotes: bool) -> Stage {
        let cluster = builder.disk_bytes(1 << 30).set(SWITCH, &demotes.to_string()).start();
        let brokers = cluster.brokers().count();
        let topic = cluster.topic("t").set("flush.policy", "commit");
        let replicas = |first: usize| Vec::from_iter((first..first + brokers).map(|index| index % brokers + 1));
        (0..brokers).fold(topic, |topic, first| topic.on(&replicas(first))).create();
        Stage {
            partitions: (0..brokers as i32).map(|index| cluster.partition("t", index)).collect(),
            producer: cluster.producer(&[("linger.ms", "0")]),
            cluster,
        }
    }

    /// Writes for a while, with the fault on these brokers. Returns the latencies, the shortest first.
    fn write(&self, seconds: u64, fault: Fault, on: &[MachineId]) -> Vec<Duration> {
        let (end, mut latencies) = (now() + secs(seconds), Vec::new());
        for partition in self.partitions.iter().cycle().take_while(|_| now() < end) {
            for &id in on {
                match fault {
                    Fault::Link => network::slow_down_for(id, millis(400), secs(4)),
                    Fault::Disk => self.cluster.inject(id, NodeFault::SlowDisk(800), secs(4)),
                    Fault::Cpu => self.cluster.inject(id, NodeFault::Pause, millis(480)),
                }
            }
            let began = now();
            partition.write_with(&self.producer, [latencies.len()]).unwrap();
            latencies.push(now() - began);
            sleep(millis(500).saturating_sub(now() - began));
        }
        latencies.sort();
        latencies
    }

    fn write_without_fault(&self, seconds: u64) -> Vec<Duration> {
        self.write(seconds, Fault::Link, &[])
    }

    /// Writes for some periods of eight seconds, each of which begins with a stall of these brokers' disks. Returns the longest latency.
    fn write_through_stalls(&self, periods: usize, on: &[MachineId]) -> Duration {
        // The simulator also delays the step before a sync, which no broker times. So a stall has to outlast that step.
        let latencies = (0..periods).flat_map(|_| {
            on.iter()
                .for_each(|id| self.cluster.inject(*id, NodeFault::SlowDisk(1_500), secs(3)));
            self.write_without_fault(8)
        });
        latencies.max().unwrap()
    }

    /// The kinds of all findings but notices, each with its first case.
    fn findings(&self) -> Vec<String> {
        let status = self.cluster.status();
        let is_notice = |finding: &&Value| finding["trouble"] == false && finding["advisory"] == false;
        let findings = status["findings"].as_array().unwrap().iter().filter(|finding| !is_notice(finding));
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let line = |it: &Value| {
            [&it["kind"], &it["first"][0]["what"], &it["first"][0]["reason"]]
                .map(text)
                .join(": ")
        };
        findings.map(line).collect()
    }

    fn history(&self) -> String {
        self.cluster.status()["balancer"]["history"].to_string()
    }

    fn wait_for_isrs(&self, brokers: &[MachineId]) {
        self.partitions.iter().for_each(|partition| partition.wait_for_isr(brokers));
    }
}

fn check_against_off(fault: Fault, cause: &'static str) {
    for demotes in [true, false] {
        simulate(move || {
            let stage = Stage::new(3, demotes);
            stage.write_without_fault(3);
            let normal = *stage.write_without_fault(15).last().unwrap();
            stage.write(45, fault, &[SLOW]);
            let latencies = stage.write(15, fault, &[SLOW]);
            // A simulated node has one thread, which responds to nothing while it waits for its disk.
            sleep(secs(4));
            let findings = stage.findings();
            let [finding] = &findings[..] else { panic!("{findings:?}") };
            assert_contains(finding, &format!("node_slow: node 3: Broker 3 {cause}"));
            if demotes {
                assert!(latencies.iter().all(|it| *it < 2 * normal), "{latencies:?}, normally {normal:?}");
                assert_contains(finding, "It is demoted");
            } else {
                assert!(latencies[latencies.len() / 2] > 2 * normal, "{latencies:?}, normally {normal:?}");
                assert_contains(finding, &format!("It is not demoted, because {SWITCH}"));
                stage.wait_for_isrs(&[1, 2, 3]);
            }
            let explanation = stage.cluster.dohle("explain broker 3 --format json").json();
            assert!(
                explanation["tables"]["write_waits"][0]["time_ms"].as_i64() > Some(100),
                "{explanation}"
            );
        });
    }
}

#[test]
fn writes_stop_waiting_for_a_slow_link_unless_demotion_is_off() {
    check_against_off(Fault::Link, "has a slow link");
}

#[test]
fn writes_stop_waiting_for_a_slow_disk_unless_demotion_is_off() {
    check_against_off(Fault::Disk, "has a slow disk: a sync in /");
}

#[test]
fn writes_stop_waiting_for_a_starved_cpu_unless_demotion_is_off() {
    check_against_off(Fault::Cpu, "is short of CPU");
}

#[test]
fn writes_stop_waiting_for_a_disk_that_keeps_stalling_and_go_on_when_another_broker_stops() {
    for demotes in [true, false] {
        simulate(move || {
            let stage = Stage::new(3, demotes);
            stage.write_without_fault(10);
            stage.write_through_stalls(8, &[SLOW]);
            let longest = stage.write_through_stalls(4, &[SLOW]);
            assert!(
                if demotes { longest < millis(200) } else { longest > secs(1) },
                "{demotes}: {longest:?}"
            );
            assert_contains(&stage.findings().join("\n"), "node_slow: node 3: Broker 3 has a disk that stalls");
            stage.cluster.inject(1, NodeFault::Shutdown, secs(100));
            let longest = stage.write_through_stalls(3, &[SLOW]);
            assert!(longest < secs(8), "{demotes}: {longest:?}");
            stage.wait_for_isrs(&[2, 3]);
        });
    }
}

#[test]
fn one_stall_and_the_stalls_of_all_disks_blame_no_broker() {
    simulate(|| {
        let stage = Stage::new(3, true);
        stage.write_without_fault(10);
        assert!(stage.write_through_stalls(1, &[SLOW]) > millis(500));
        stage.write_without_fault(40);
        stage.write_through_stalls(10, &[1, 2, 3]);
        assert!(!stage.history().contains("slow"), "{}", stage.history());
    });
}

#[test]
fn a_producer_is_advised_to_raise_its_batch_size_only_while_syncs_limit_it() {
    simulate(|| {
        let stage = Stage::new(3, true);
        stage
            .cluster
            .brokers()
            .for_each(|id| stage.cluster.inject(id, NodeFault::SlowDisk(100), secs(100)));
        let record = || stage.partitions[0].record(&"x".repeat(1_000));
        let explain = |client: &str| stage.cluster.dohle(&format!("explain client {client}")).success();
        // The same load of 500 KB/s is too much for five default batches per sync, but not for larger ones.
        for (client, batch_size, is_limited) in [("small", "16384", true), ("large", "524288", false)] {
            let producer = stage.cluster.producer(&[("client.id", client), ("batch.size", batch_size)]);
            for _ in 0..110 {
                (0..50).for_each(|_| drop(block_on(producer.send(record())).unwrap()));
                sleep(millis(100));
            }
            let explanation = explain(client);
            assert_eq!(
                explanation.contains("Next: raise the producer's batch.size"),
                is_limited,
                "{explanation}"
            );
        }
    });
}

#[test]
fn a_broker_is_demoted_once_however_its_link_varies_and_returns_by_itself() {
    simulate(|| {
        let stage = Stage::new(3, true);
        stage
            .cluster
            .topic("needs-all")
            .on(&[1, 2, 3])
            .set("min.insync.replicas", "3")
            .create();
        stage.write_without_fault(10);
        stage.write(45, Fault::Link, &[SLOW]);
        for _ in 0..2 {
            stage.write_without_fault(30);
            stage.write(15, Fault::Link, &[SLOW]);
            stage.wait_for_isrs(&[1, 2]);
        }
        assert_contains(&stage.findings()[0], "Writes to needs-all-0 still wait for it.");
        stage.write_without_fault(80);
        stage.wait_for_isrs(&[1, 2, 3]);
        assert_eq!(stage.findings(), [""; 0]);
        let timeline = stage.cluster.dohle("explain broker 3").success();
        assert_eq!(timeline.matches(DEMOTED).count(), 1, "{timeline}");
        assert_contains(&timeline, "Broker 3 is no longer demoted");
    });
}

#[test]
fn writes_go_on_when_another_broker_fails_during_a_demotion() {
    for (demotes, fault) in [
        (false, NodeFault::PowerCut),
        (true, NodeFault::PowerCut),
        (true, NodeFault::Shutdown),
    ] {
        simulate(move || {
            let stage = Stage::new(3, demotes);
            stage.write_without_fault(10);
            stage.write(45, Fault::Link, &[SLOW]);
            stage.wait_for_isrs(if demotes { &[1, 2] } else { &[1, 2, 3] });
            stage.cluster.inject(1, fault, secs(100));
            let latencies = stage.write(30, Fault::Link, &[SLOW]);
            // With and without a demotion, a power cut is noticed only after the session timeout and an election.
            let limit = secs(if fault == NodeFault::PowerCut { 25 } else { 8 });
            assert!(latencies.iter().all(|it| *it < limit), "{demotes} {fault:?}: {latencies:?}");
            stage.wait_for_isrs(&[2, 3]);
        });
    }
}

#[test]
fn a_demoted_broker_that_cannot_keep_up_slows_producers_and_is_soon_in_sync_when_another_stops() {
    for demotes in [true, false] {
        simulate(move || {
            // Small fetches make the slow link narrow too. The slow broker is no controller, or every ISR change would wait for it.
            let builder = Cluster::builder(3).controllers(1).set("replica.fetch.max.bytes", "20000");
            let stage = Stage::of(builder, demotes);
            stage.write_without_fault(10);
            stage.write(45, Fault::Link, &[SLOW]);
            network::slow_down_for(SLOW, millis(400), secs(60));
            let write = || stage.partitions[0].write_with(&stage.producer, ["x".repeat(9_000)]).unwrap();
            let end = now() + secs(20);
            while now() < end {
                write();
                sleep(millis(30));
            }
            // These records keep the link busy while the status is collected.
            for _ in 0..40 {
                drop(block_on(stage.producer.send(stage.partitions[0].record(&"x".repeat(9_000)))).unwrap());
            }
            let status = stage.cluster.status().to_string();
            assert_eq!(status.contains("demoted_backlog"), demotes, "{status}");
            (0..10).for_each(|_| write());
            stage.cluster.inject(2, NodeFault::Shutdown, secs(100));
            let end = now() + secs(15);
            while now() < end {
                let began = now();
                write();
                assert!(now() - began < secs(5), "{demotes}: {:?}", now() - began);
            }
            stage.partitions[0].wait_for_isr(&[1, 3]);
        });
    }
}

#[test]
fn the_throttle_of_an_old_reassignment_does_not_hold_a_demoted_broker_back() {
    simulate(|| {
        let stage = Stage::new(3, true);
        let sides = ["leader", "follower"];
        for side in sides {
            let replicas = format!("{side}.replication.throttled.replicas");
            stage.partitions[0].alter_topic(&[(&replicas, "*")]).unwrap();
            for id in stage.cluster.brokers() {
                let command = format!("configs --alter --broker {id} --add-config {side}.replication.throttled.rate=1");
                stage.cluster.dohle(&command).success();
            }
        }
        stage.write_without_fault(10);
        stage.write(45, Fault::Link, &[SLOW]);
        stage.wait_for_isrs(&[1, 2]);
        stage.write(10, Fault::Link, &[SLOW]);
        stage.cluster.dohle("cluster can-stop --id 2 --wait-ms 20000").success();
    });
}

#[test]
fn no_record_is_lost_in_a_demotion_and_a_crash() {
    simulate(|| {
        let cluster = Cluster::start(3);
        let workload = Workload::start(&cluster, &[Client::Producer, Client::ClassicMember]);
        sleep(secs(6));
        network::slow_down_for(SLOW, millis(400), secs(55));
        wait_until("broker 3 is demoted", || cluster.status()["balancer"]["slow"][0]["demoted"] == true);
        sleep(secs(5));
        cluster.crash(1);
        sleep(secs(15));
        cluster.restart(1);
        workload.check();
    });
}

#[test]
fn a_uniformly_slow_cluster_and_a_rolling_restart_blame_no_broker() {
    simulate(|| {
        let stage = Stage::new(3, true);
        stage.write_without_fault(10);
        for fault in [Fault::Link, Fault::Cpu, Fault::Disk] {
            stage.write(40, fault, &[1, 2, 3]);
            // As in `check_against_off`, the disk must release the node's only thread first. A slow broker would still be named then.
            sleep(secs(4));
            let findings = stage.findings();
            assert!(findings.iter().all(|it| !it.contains(": node ")), "{findings:?}");
        }
        stage.write_without_fault(10);
        for id in stage.cluster.brokers() {
            stage.cluster.stop(id);
            stage.write_without_fault(5);
            stage.cluster.restart(id);
            stage.write_without_fault(5);
            stage.wait_for_isrs(&[1, 2, 3]);
        }
        assert_eq!(stage.findings(), [""; 0]);
        assert!(!stage.history().contains("slow"), "{}", stage.history());
    });
}

#[test]
fn one_slow_link_is_named_while_it_lasts_and_stays_in_the_timeline() {
    simulate(|| {
        let stage = Stage::new(3, true);
        stage.write_without_fault(10);
        network::set_delay(2, 3, millis(200));
        stage.write_without_fault(35);
        let findings = stage.findings();
        let [finding] = &findings[..] else { panic!("{findings:?}") };
        assert_contains(finding, "link_slow: between node 2 and node 3: Broker 2 waited ");
        network::set_delay(2, 3, Duration::ZERO);
        stage.write_without_fault(25);
        assert_eq!(stage.findings(), [""; 0]);
        let timeline = stage.cluster.dohle("explain broker 3").success();
        assert_eq!(timeline.matches("Broker 2 waited ").count(), 1, "{timeline}");
    });
}

#[test]
fn a_broker_that_is_slow_in_spells_is_named_between_them() {
    for fault in [Fault::Link, Fault::Cpu] {
        simulate(move || {
            let stage = Stage::new(3, true);
            for _ in 0..4 {
                stage.write_without_fault(20);
                match fault {
                    Fault::Cpu => stage.cluster.inject(SLOW, NodeFault::Pause, secs(2)),
                    _ => drop(stage.write(6, fault, &[SLOW])),
                }
            }
            stage.write_without_fault(12);
            let findings = stage.findings();
            let [only] = &findings[..] else { panic!("{findings:?}") };
            assert_contains(only, "node_delays_writes: node 3: ");
            let causes = &finding(&stage.cluster, "node_delays_writes").unwrap()["possible_causes"];
            let is_pause = matches!(fault, Fault::Cpu);
            assert_eq!(
                (only.contains("was paused"), causes[0].is_null()),
                (is_pause, is_pause),
                "{only}: {causes}"
            );
        });
    }
}

#[test]
fn stopping_a_slow_broker_is_advised_only_if_writes_are_fast_afterwards() {
    simulate(|| {
        let stage = Stage::new(3, false);
        stage.cluster.topic("pairs").on(&[1, 3]).set("min.insync.replicas", "2").create();
        stage.write_without_fault(10);
        stage.write(35, Fault::Link, &[SLOW]);
        let needed = finding(&stage.cluster, "node_slow").unwrap();
        assert_eq!(needed["not_advised"][0], "stopping node 3, because writes to pairs-0 would fail");
        assert!(!needed["next"].to_string().contains("stop"), "{needed}");
        stage.cluster.dohle("topics --delete --topic pairs").success();
        stage.write(10, Fault::Link, &[SLOW]);
        follow(&finding(&stage.cluster, "node_slow").unwrap(), "can-stop");
        stage.cluster.stop(SLOW);
        stage.write_without_fault(5);
        let latencies = stage.write(10, Fault::Link, &[SLOW]);
        assert!(latencies.iter().all(|it| *it < millis(100)), "{latencies:?}");
    });
}

#[test]
fn the_slow_disk_of_a_sole_broker_is_named_while_it_lasts() {
    simulate(|| {
        let stage = Stage::new(1, true);
        stage.write(50, Fault::Disk, &[1]);
        assert_contains(&stage.findings().join("\n"), "disk_slow: node 1: a sync in /");
        stage.write_without_fault(40);
        assert_eq!(stage.findings(), [""; 0]);
    });
}
