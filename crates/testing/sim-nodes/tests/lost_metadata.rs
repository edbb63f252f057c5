//! A node that has been in a cluster never starts with empty metadata, and the ordinary starts go on.

use std::path::{Path, PathBuf};

use dohle_sim_nodes::{Cluster, DATA_DIR, MachineId, Partition, secs, simulate, sleep, wait_until};
use dohle_storage::{Disk, FaultyDisk, METADATA_LOG_DIR};

use crate::assert_contains;

const RECORDS: std::ops::Range<i64> = 0..10;

/// A topic with a partition in each of two log directories.
fn fill(cluster: &Cluster) -> [Partition; 2] {
    let brokers = Vec::from_iter(cluster.brokers());
    let first = cluster.topic("t").on(&brokers).on(&brokers).create();
    let partitions = [first, cluster.partition("t", 1)];
    partitions.iter().for_each(|partition| partition.write(RECORDS));
    partitions
}

#[track_caller]
fn assert_whole(partitions: &[Partition]) {
    for partition in partitions {
        assert_eq!(partition.read_numbers(), Vec::from_iter(RECORDS));
    }
}

fn stop_all(cluster: &Cluster) {
    cluster.nodes().rev().for_each(|id| cluster.stop(id));
}

fn metadata_log(cluster: &Cluster, id: MachineId, dir: usize) -> PathBuf {
    Path::new(&cluster.log_dirs(id)[dir]).join(METADATA_LOG_DIR)
}

fn has_metadata(cluster: &Cluster, id: MachineId) -> bool {
    let files = cluster.disk(id).files(&metadata_log(cluster, id, 0));
    files
        .iter()
        .any(|(path, bytes)| path.extension().is_some_and(|suffix| suffix == "log") && !bytes.is_empty())
}

/// Starts a node, which must exit with these words. Returns its error, and leaves it down.
#[track_caller]
fn refusal(cluster: &Cluster, id: MachineId, words: &str) -> String {
    let before = cluster.log(id).len();
    cluster.boot(id);
    wait_until("the node refuses to start", || cluster.log(id)[before..].contains("exits: "));
    cluster.crash(id);
    let log = cluster.log(id).split_off(before);
    assert_contains(&log, words);
    assert!(!log.contains("is ready") && !log.contains("stray"), "{log}");
    log
}

#[track_caller]
fn assert_refused_without_a_trace(cluster: &Cluster, id: MachineId, words: &str) {
    let before = cluster.disk(id).files(Path::new("/"));
    refusal(cluster, id, words);
    assert!(cluster.disk(id).files(Path::new("/")) == before, "files were changed");
}

/// Unmounts a volume, and formats its mount point with the same cluster id, as an image's entry point does.
fn unmount_and_format(cluster: &Cluster, id: MachineId, dir: usize) {
    let path = Path::new(&cluster.log_dirs(id)[dir]).join("meta.properties");
    let identity = String::from_utf8(cluster.disk(id).read(&path).unwrap()).unwrap();
    let lines = identity.lines().filter(|line| !line.contains("journal"));
    let identity = String::from_iter(lines.map(|line| format!("{line}\n")));
    cluster.unmount(id, dir);
    cluster.disk(id).replace(&path, identity.as_bytes()).unwrap();
}

#[test]
fn a_node_with_a_damaged_metadata_log_refuses_to_start_and_returns_on_a_new_disk() {
    simulate(|| {
        let cluster = Cluster::start(3);
        let partitions = fill(&cluster);
        cluster.stop(1);
        let segment = metadata_log(&cluster, 1, 0).join("00000000000000000000.log");
        cluster.disk(1).tamper(&segment, |bytes| {
            let length = bytes.len();
            bytes[length / 4..length / 4 * 3].fill(0xff);
        });
        refusal(&cluster, 1, METADATA_LOG_DIR);
        assert_whole(&partitions);
        cluster.replace_disk(1, FaultyDisk::new());
        cluster.restart(1);
        partitions.iter().for_each(|partition| partition.wait_for_isr(&[1, 2, 3]));
        partitions.iter().for_each(|partition| partition.move_to(&[1]));
        assert_whole(&partitions);
    });
}

#[test]
fn a_new_disk_may_come_last_in_log_dirs_but_not_first() {
    for nodes in [1, 3] {
        simulate(move || {
            let cluster = Cluster::start(nodes);
            let partitions = fill(&cluster);
            cluster.stop(1);
            cluster.configure(1, "log.dirs", &format!("/new,{DATA_DIR}"));
            assert_refused_without_a_trace(&cluster, 1, &format!("List {DATA_DIR} first"));
            cluster.configure(1, "log.dirs", &format!("{DATA_DIR},/new"));
            cluster.restart(1);
            assert_whole(&partitions);
        });
    }
}

#[test]
fn a_single_node_does_not_start_without_its_first_volume() {
    simulate(|| {
        let cluster = Cluster::builder(1).log_dirs(2).start();
        let partitions = fill(&cluster);
        cluster.crash(1);
        cluster.unmount(1, 0);
        assert_refused_without_a_trace(&cluster, 1, "Mount the volume of");
        cluster.mount(1, 0);
        cluster.restart(1);
        assert_whole(&partitions);
    });
}

/// Users, ACLs and settings are worth keeping too.
#[test]
fn a_single_node_without_topics_misses_its_metadata_log() {
    simulate(|| {
        let cluster = Cluster::start(1);
        cluster.crash(1);
        let (disk, log) = (cluster.disk(1), metadata_log(&cluster, 1, 0));
        disk.remove_dir(&log).unwrap();
        assert_refused_without_a_trace(&cluster, 1, "remembered-metadata shows that this node has been in a cluster");
        disk.create_dir(&log).unwrap();
        assert_refused_without_a_trace(&cluster, 1, "has no metadata log");
    });
}

#[test]
fn a_single_node_starts_afresh_without_any_data_or_in_other_directories() {
    simulate(|| {
        let cluster = Cluster::builder(1).log_dirs(2).start();
        fill(&cluster);
        cluster.stop(1);
        let disk = cluster.disk(1);
        // As `rm -r DIR/*` does, which leaves hidden files.
        for dir in cluster.log_dirs(1).iter().map(Path::new) {
            for entry in disk.list(dir).unwrap().iter().filter(|entry| !entry.name.starts_with('.')) {
                let path = dir.join(&entry.name);
                disk.remove_file(&path).or_else(|_| disk.remove_dir(&path)).unwrap();
            }
        }
        cluster.restart(1);
        assert_whole(&fill(&cluster));

        cluster.stop(1);
        disk.remove_dir(&metadata_log(&cluster, 1, 0)).unwrap();
        refusal(&cluster, 1, "start with other, empty log.dirs");
        cluster.configure(1, "log.dirs", "/other");
        cluster.restart(1);
        assert_whole(&fill(&cluster));
    });
}

#[test]
fn formatted_directories_form_a_cluster() {
    for nodes in [1, 3] {
        simulate(move || {
            let cluster = Cluster::builder(nodes).log_dirs(2).start();
            stop_all(&cluster);
            for id in cluster.nodes() {
                (0..2).for_each(|dir| unmount_and_format(&cluster, id, dir));
            }
            cluster.restart_all();
            assert_whole(&fill(&cluster));
        });
    }
}

#[test]
fn controllers_without_their_first_volumes_wait_for_them() {
    for forms_with_majority in ["false", "true"] {
        simulate(move || {
            let builder = Cluster::builder(3).log_dirs(2);
            let cluster = builder.set("controller.quorum.form.with.majority", forms_with_majority).start();
            let partitions = fill(&cluster);
            stop_all(&cluster);
            cluster.nodes().for_each(|id| cluster.unmount(id, 0));
            // The second start finds the files that the first has written to the mount point.
            for _ in 0..2 {
                cluster.nodes().for_each(|id| cluster.boot(id));
                sleep(secs(20));
                assert!(!cluster.nodes().any(|id| has_metadata(&cluster, id)));
                stop_all(&cluster);
            }
            assert_contains(&cluster.log(1), "This controller has lost its metadata log");
            cluster.nodes().for_each(|id| cluster.mount(id, 0));
            cluster.restart_all();
            assert_whole(&partitions);
        });
    }
}

#[test]
fn one_controller_with_a_past_keeps_blank_ones_from_forming_a_cluster() {
    simulate(|| {
        let cluster = Cluster::builder(3).log_dirs(2).start();
        let partitions = fill(&cluster);
        stop_all(&cluster);
        let volumes = [(1, 0), (2, 0), (2, 1), (3, 0), (3, 1)];
        volumes.iter().for_each(|(id, dir)| cluster.unmount(*id, *dir));
        cluster.nodes().for_each(|id| cluster.boot(id));
        sleep(secs(20));
        assert!(!cluster.nodes().any(|id| has_metadata(&cluster, id)));
        assert_contains(&cluster.log(2), "only if no other controller has been in one");
        stop_all(&cluster);
        volumes.iter().for_each(|(id, dir)| cluster.mount(*id, *dir));
        cluster.restart_all();
        assert_whole(&partitions);
    });
}

#[test]
fn each_disk_of_a_replicated_cluster_is_replaced_without_a_command() {
    simulate(|| {
        let cluster = Cluster::builder(3).log_dirs(2).start();
        let partitions = fill(&cluster);
        for (id, dir) in cluster.nodes().flat_map(|id| [(id, 0), (id, 1)]) {
            cluster.crash(id);
            cluster.unmount(id, dir);
            cluster.restart(id);
            partitions.iter().for_each(|partition| partition.wait_for_isr(&[1, 2, 3]));
        }
        assert_whole(&partitions);
    });
}

#[test]
fn one_surviving_metadata_log_is_copied_to_the_other_controllers_by_choice() {
    simulate(|| {
        let cluster = Cluster::start(3);
        let partitions = fill(&cluster);
        cluster.nodes().for_each(|id| cluster.crash(id));
        for id in [1, 2] {
            cluster.disk(id).remove_dir(&metadata_log(&cluster, id, 0)).unwrap();
        }
        cluster.nodes().for_each(|id| cluster.boot(id));
        sleep(secs(60));
        assert!(!has_metadata(&cluster, 1) && !has_metadata(&cluster, 2));
        assert_contains(&cluster.log(1), "the voters {1, 2} have lost their logs");
        assert_contains(&cluster.log(1), "controller.quorum.form.with.majority=true on these controllers");
        for accepts_loss in ["true", "false"] {
            stop_all(&cluster);
            for id in [1, 2] {
                cluster.configure(id, "controller.quorum.form.with.majority", accepts_loss);
            }
            cluster.restart_all();
            assert_whole(&partitions);
        }
    });
}

/// Node 3 misses a topic. It then meets node 2 on a disk without that topic, while node 1 is down.
#[test]
fn a_controller_on_a_new_or_returning_disk_does_not_elect_one_that_is_behind() {
    for returns in [false, true] {
        simulate(move || {
            let cluster = Cluster::start(3);
            if returns {
                cluster.stop(2);
                cluster.unmount(2, 0);
                cluster.restart(2);
            }
            cluster.stop(3);
            let partition = cluster.topic("t").on(&[1, 2]).set("min.insync.replicas", "2").create();
            partition.write(RECORDS);
            cluster.crash(1);
            cluster.crash(2);
            let change = if returns { Cluster::mount } else { Cluster::unmount };
            change(&cluster, 2, 0);
            cluster.boot(2);
            cluster.boot(3);
            sleep(secs(60));
            assert_contains(&cluster.log(2), "it waits for the voters {1} to respond");
            cluster.restart(1);
            partition.wait_for_isr(&[1, 2]);
            assert_whole(&[partition]);
            cluster.stop(1);
            cluster.topic("new").on(&[2, 3]).create().write([0]);
        });
    }
}

#[test]
fn a_broker_refuses_controllers_that_have_started_empty_with_its_cluster_id() {
    for controllers in [1, 3] {
        simulate(move || {
            let cluster = Cluster::builder(controllers + 2).controllers(controllers).brokers(2).start();
            let partitions = fill(&cluster);
            stop_all(&cluster);
            cluster.controllers().for_each(|id| unmount_and_format(&cluster, id, 0));
            cluster.controllers().for_each(|id| cluster.boot(id));
            sleep(secs(30));
            assert_ne!(cluster.dohle("status").status, 0);
            for id in cluster.brokers() {
                // The first attempt must not make the broker known.
                for _ in 0..2 {
                    refusal(&cluster, id, "know none of the topics in its log directories");
                }
            }
            for id in cluster.controllers() {
                cluster.stop(id);
                cluster.mount(id, 0);
            }
            cluster.restart_all();
            assert_whole(&partitions);
        });
    }
}

#[test]
fn a_running_broker_waits_for_controllers_that_have_restarted_empty() {
    for controllers in [1, 3] {
        simulate(move || {
            let cluster = Cluster::builder(controllers + 2).controllers(controllers).brokers(2).start();
            let partitions = fill(&cluster);
            cluster.controllers().for_each(|id| cluster.crash(id));
            cluster.controllers().for_each(|id| unmount_and_format(&cluster, id, 0));
            cluster.controllers().for_each(|id| cluster.boot(id));
            for id in cluster.brokers() {
                // Which check notices it depends on whether the new controllers have reached the term of the old ones.
                wait_until("the broker refuses", || {
                    cluster.log(id).contains("have probably started without their")
                });
            }
            assert_ne!(cluster.dohle("status").status, 0);
            cluster.controllers().for_each(|id| cluster.crash(id));
            cluster.controllers().for_each(|id| cluster.mount(id, 0));
            cluster.controllers().for_each(|id| cluster.boot(id));
            sleep(secs(30));
            assert_whole(&partitions);
            cluster.topic("new").create().write([0]);
        });
    }
}

#[test]
fn a_combined_node_refuses_a_new_cluster_that_a_majority_has_formed() {
    simulate(|| {
        let cluster = Cluster::builder(3).set("controller.quorum.form.with.majority", "true").start();
        fill(&cluster);
        stop_all(&cluster);
        cluster.disk(1).remove_dir(&metadata_log(&cluster, 1, 0)).unwrap();
        for id in [2, 3] {
            unmount_and_format(&cluster, id, 0);
            cluster.boot(id);
        }
        cluster.wait_until_ready(2);
        for _ in 0..2 {
            refusal(&cluster, 1, "know none of the topics in its log directories");
        }
    });
}

#[test]
fn a_broker_returns_after_all_its_topics_were_deleted_and_the_others_restarted() {
    simulate(|| {
        let cluster = Cluster::builder(3).controllers(1).brokers(2).start();
        fill(&cluster);
        cluster.stop(2);
        cluster.dohle("topics --delete --topic t").success();
        cluster.stop(3);
        cluster.stop(1);
        cluster.restart_all();
        assert_whole(&fill(&cluster));
    });
}

#[test]
fn an_unregistered_broker_returns_with_logs_that_have_moved_away() {
    simulate(|| {
        let cluster = Cluster::builder(3)
            .controllers(1)
            .brokers(2)
            .set("min.insync.replicas", "1")
            .start();
        let partitions = fill(&cluster);
        cluster.stop(2);
        partitions.iter().for_each(|partition| partition.move_to(&[3]));
        cluster.dohle("cluster unregister --id 2").success();
        cluster.stop(3);
        cluster.restart_all();
        assert_whole(&partitions);
    });
}

/// Up to 0.5.0, a node formed a second cluster in a new first directory.
#[test]
fn of_two_metadata_logs_the_first_is_used_and_the_other_is_named() {
    simulate(|| {
        let cluster = Cluster::builder(1).log_dirs(2).start();
        cluster.stop(1);
        let disk = cluster.disk(1);
        let [first, second] = [0, 1].map(|dir| metadata_log(&cluster, 1, dir));
        disk.create_dir(&second).unwrap();
        for (path, bytes) in disk.files(&first) {
            disk.write(&second.join(path.file_name().unwrap()), &bytes).unwrap();
        }
        cluster.restart(1);
        let partitions = fill(&cluster);
        assert_contains(&cluster.log(1), &format!("{} has a second metadata log", cluster.log_dirs(1)[1]));
        cluster.stop(1);
        cluster.restart(1);
        assert_whole(&partitions);
    });
}

#[test]
fn a_first_start_may_end_at_any_write() {
    for (nodes, step) in [(1, 1), (3, 7)] {
        simulate(move || {
            let cluster = Cluster::builder(nodes).log_dirs(2).start();
            for after in (0..).step_by(step) {
                cluster.nodes().for_each(|id| cluster.replace_disk(id, FaultyDisk::new()));
                let (before, disk) = (cluster.log(1).len(), cluster.disk(1));
                cluster.nodes().for_each(|id| cluster.boot(id));
                disk.interrupt(after, u64::MAX);
                let is_ready = || cluster.log(1)[before..].contains(" is ready\n");
                wait_until("the start has ended", || disk.was_interrupted() || is_ready());
                if !disk.was_interrupted() {
                    assert!(after > 20, "only {after} operations");
                    disk.clear_faults();
                    break;
                }
                let end = if after % 2 == 0 { Cluster::crash } else { Cluster::cut_power };
                cluster.nodes().for_each(|id| end(&cluster, id));
                cluster.restart_all();
            }
            cluster.restart_all();
            assert_whole(&fill(&cluster));
        });
    }
}
