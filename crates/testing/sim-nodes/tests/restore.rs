//! `dohle restore` beside long transactions, table writers and the old cluster.

use dohle_sim_nodes::{Cluster, Partition, Table, Tables, block_on, secs, simulate, sleep, wait_until};

use crate::assert_contains;
use crate::tables::{choose, wait_for_rows, wait_for_state};

fn tiered() -> Cluster {
    Cluster::builder(1).tiered().short_intervals().start()
}

fn uploaded(cluster: &Cluster, name: &str) -> Partition {
    cluster.topic(name).set("remote.storage.enable", "true").create()
}

fn flush(cluster: &Cluster) {
    cluster.dohle("cluster flush").success();
}

/// A restore no longer takes the cluster for running afterwards.
fn lose(cluster: &Cluster) {
    cluster.cut_power(1);
    sleep(secs(60));
}

#[test]
fn a_commit_behind_a_long_transaction_is_a_risk_and_is_aborted_as_a_whole() {
    simulate(|| {
        let cluster = tiered();
        let [orders, bills] = ["orders", "bills"].map(|name| uploaded(&cluster, name));
        let [slow, quick] = ["slow", "quick"].map(|id| cluster.producer(&[("transactional.id", id), ("transaction.timeout.ms", "600000")]));
        let commit = |value| {
            quick.begin_transaction().unwrap();
            orders.write_with(&quick, [value]).unwrap();
            bills.write_with(&quick, [value]).unwrap();
            block_on(quick.commit_transaction()).unwrap();
        };
        commit("before");
        flush(&cluster);
        sleep(secs(20));
        slow.begin_transaction().unwrap();
        orders.write_with(&slow, ["open"]).unwrap();
        commit("behind");
        bills.write(["plain"]);
        sleep(secs(90));
        lose(&cluster);

        assert_contains(&cluster.restore(&[]).failure(), "add --accept transactions");
        cluster.restore(&["--accept", "transactions"]).success();
        assert_eq!(orders.read(), ["before"]);
        assert_eq!(bills.read(), ["before", "plain"]);
    });
}

#[test]
fn a_table_stops_after_a_restore_and_then_gets_the_records_at_reused_offsets() {
    simulate(|| {
        let cluster = tiered();
        let orders = uploaded(&cluster, "orders");
        let tables = Tables::new(&cluster, &["orders"]).set("commit.interval.ms", "1000");
        let writer = tables.start();
        orders.write(0..5);
        flush(&cluster);
        orders.write(5..10);
        wait_for_rows(0..10);
        lose(&cluster);
        cluster.restore(&[]).success();
        assert_eq!(orders.read_numbers(), Vec::from_iter(0..5));

        orders.write(100..110);
        let described = wait_for_state(&tables, "stopped");
        sleep(secs(30));
        wait_for_rows(0..10);
        writer.kill();
        choose(tables, &described, "reread").dohle("run --once").success();
        let rows = Table::read("orders").unwrap().rows;
        for value in (0..10).chain(100..110).map(|value| value.to_string()) {
            assert!(rows.iter().any(|row| row.value == value.as_bytes()), "{value} has no row");
        }
    });
}

#[test]
fn a_restore_of_a_running_cluster_needs_consent_and_ends_its_uploads() {
    simulate(|| {
        let (old, new) = (tiered(), tiered());
        let orders = uploaded(&old, "orders");
        orders.write(0..5);
        flush(&old);
        new.configure(7, "remote.log.storage.url", "s3://bucket");
        assert_contains(&new.restore(&[]).failure(), "add --accept running");
        new.restore(&["--accept", "running"]).success();

        let objects = orders.objects();
        orders.write(5..10);
        sleep(secs(60));
        assert_eq!(orders.objects(), objects);
        assert!(!old.problems().is_empty());
        let restored = new.partition("orders", 0);
        restored.write(100..105);
        wait_until("the new cluster uploads", || orders.objects() != objects);
        assert_eq!(restored.read_numbers(), Vec::from_iter((0..5).chain(100..105)));
    });
}
