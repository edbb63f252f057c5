//! `dohle tables` under faults of the cluster, the network and the store.

use std::ops::Range;

use anyhow::ensure;
use dohle_client::admin::offsets::at;
use dohle_sim_nodes::Client::{Producer, TableWriter, Transactor};
use dohle_sim_nodes::{
    Action, CLIENTS, Cluster, NodeFault, Partition, STORE, Table, Tables, Workload, block_on, millis, network, secs, simulate, sleep,
    store, trace, wait_for, wait_until,
};

use crate::assert_contains;

#[track_caller]
pub(crate) fn wait_for_rows(values: impl IntoIterator<Item = i64>) {
    let expected = Vec::from_iter(values);
    let table = wait_for("the rows", || {
        let table = Table::read("orders")?;
        ensure!(table.rows.len() >= expected.len(), "it has {} rows", table.rows.len());
        Ok(table)
    });
    let numbers = table
        .rows
        .iter()
        .map(|row| String::from_utf8_lossy(&row.value).trim().parse::<i64>().unwrap());
    assert_eq!(Vec::from_iter(numbers), expected);
}

#[track_caller]
pub(crate) fn wait_for_state(tables: &Tables, state: &str) -> String {
    wait_for(&format!("the state {state}"), || {
        let described = tables.dohle("describe").stdout;
        ensure!(described.contains(&format!(" {state} ")), "{described}");
        Ok(described)
    })
}

/// The setting with which a stopped table offers a choice.
pub(crate) fn choose(tables: Tables, described: &str, choice: &str) -> Tables {
    let start = described.find(&format!("{choice}:")).expect("the choice is not offered");
    tables.set("table.orders.resume", &described[start..start + choice.len() + 9])
}

fn write_in_transaction(cluster: &Cluster, orders: &Partition, values: Range<i64>, commits: bool) {
    let producer = cluster.producer(&[("transactional.id", "shop")]);
    producer.begin_transaction().unwrap();
    orders.write_with(&producer, values).unwrap();
    if commits {
        block_on(producer.commit_transaction()).unwrap();
    } else {
        block_on(producer.abort_transaction()).unwrap();
    }
}

#[test]
fn two_writers_make_each_record_one_row_under_faults() {
    simulate(|| {
        let cluster = Cluster::start(3);
        let mut load = Workload::start(&cluster, &[Producer, Transactor, TableWriter, TableWriter]);
        load.play(&[
            (1_000, 4_000, Action::Leader(NodeFault::PowerCut)),
            (3_000, 25_000, Action::PauseClient(TableWriter)),
            (10_000, 15_000, Action::FailStore(30)),
            (20_000, 8_000, Action::SwapAddresses(1, 2)),
            (30_000, 8_000, Action::SlowNetwork(STORE, 300)),
            (33_000, 1_000, Action::KillClient(TableWriter)),
        ]);
        load.check();
    });
}

/// Where the table's last record was, the log now has another record, a transaction marker, or an aborted record.
#[test]
fn a_table_stops_if_its_log_was_truncated_and_has_grown_again() {
    for (values, commits) in [(100..110, true), (100..103, true), (100..110, false)] {
        simulate(move || {
            let cluster = Cluster::builder(4).controllers(1).brokers(3).start();
            let topic = cluster.topic("orders").on(&[2, 3]).set("min.insync.replicas", "1");
            let orders = topic.set("unclean.leader.election.enable", "true").create();
            let tables = Tables::new(&cluster, &["orders"]);
            let writer = tables.start();
            orders.write(0..5);
            wait_for_rows(0..5);
            cluster.stop(3);
            orders.write(5..10);
            wait_for_rows(0..10);

            writer.pause();
            cluster.stop(2);
            cluster.restart(3);
            assert_eq!(orders.leader(), 3);
            orders.write([50]);
            write_in_transaction(&cluster, &orders, values, commits);
            orders.write([60]);
            writer.resume();
            wait_until("the writer has stopped", || trace().contains("table orders is stopped"));
            let described = wait_for_state(&tables, "stopped");
            assert_contains(&described, "orders-0 was truncated");
            wait_for_rows(0..10);

            writer.kill();
            let tables = choose(tables, &described, "reread");
            tables.dohle("run --once").success();
            tables.dohle("verify").success();
            assert!(Table::read("orders").unwrap().rows.iter().any(|row| row.value == b"50"));
        });
    }
}

#[test]
fn a_table_goes_on_if_compaction_has_removed_its_last_record() {
    simulate(|| {
        let cluster = Cluster::builder(3).short_intervals().start();
        let orders = cluster.topic("orders").on(&[1, 2, 3]).set("cleanup.policy", "compact").create();
        let write = |value: i64| {
            let mut record = orders.record(&value.to_string());
            record.key = Some("key".into());
            orders.send(&cluster.producer(&[]), vec![record]).unwrap();
        };
        let tables = Tables::new(&cluster, &["orders"]);
        write(0);
        tables.dohle("run --once").success();

        cluster.stop(1);
        write(1);
        sleep(secs(11));
        write(2);
        wait_until("the first record is compacted", || orders.read_numbers()[0] > 0);
        let retained = orders.read_numbers();
        tables.dohle("run --once").success();
        wait_for_rows([0].into_iter().chain(retained));
    });
}

#[test]
fn a_writer_waits_out_an_hour_without_its_store() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let orders = cluster.topic("orders").create();
        let tables = Tables::new(&cluster, &["orders"]);
        let _writer = tables.start();
        orders.write(0..5);
        wait_for_rows(0..5);

        network::isolate(STORE);
        orders.write(5..10);
        sleep(secs(3600));
        assert_contains(&trace(), "table orders is waiting");
        network::heal();
        wait_for_rows(0..10);
        wait_for_state(&tables, "running");
    });
}

#[test]
fn many_partitions_are_written_over_a_slow_link() {
    simulate(|| {
        let cluster = Cluster::start(3);
        cluster.topic("orders").partitions(200).replication_factor(1).create();
        let producer = cluster.producer(&[]);
        let write = |round: i32| {
            let record = |index| cluster.partition("orders", index).record(&(2 * index + round).to_string());
            cluster
                .partition("orders", 0)
                .send(&producer, (0..200).map(record).collect())
                .unwrap();
        };
        let tables = Tables::new(&cluster, &["orders"]);
        write(0);
        tables.dohle("run --once").success();
        write(1);

        network::slow_down_for(CLIENTS, millis(500), secs(3600));
        let _writer = tables.start();
        wait_for_rows(0..400);
        tables.dohle("verify").success();
    });
}

#[test]
fn a_backfill_reads_tiered_records_from_a_failing_store() {
    simulate(|| {
        let cluster = Cluster::builder(1).tiered().short_intervals().start();
        let topic = cluster.topic("orders").set("remote.storage.enable", "true");
        let orders = topic.set("local.retention.ms", "5000").create();
        orders.write(0..100);
        wait_until("the records have left the disk", || orders.offset(at::EARLIEST_LOCAL) == 100);

        store::fail_for(30, secs(60));
        let _writer = Tables::new(&cluster, &["orders"]).start();
        wait_for_rows(0..100);
    });
}

#[test]
fn an_open_transaction_shows_as_lag() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let orders = cluster.topic("orders").create();
        orders.write([0]);
        let producer = cluster.producer(&[("transactional.id", "shop")]);
        producer.begin_transaction().unwrap();
        orders.write_with(&producer, [1]).unwrap();
        orders.write(2..10);

        let tables = Tables::new(&cluster, &["orders"]);
        let note = "open transactions hold back 9 offsets, such as from offset 1 of orders-0";
        assert_contains(&tables.dohle("run --once").success(), note);
        let described = tables.dohle("describe --format json").json();
        assert_eq!((&described[0]["lag"], &described[0]["notes"][0]), (&9.into(), &note.into()));
        assert_contains(&tables.dohle("verify").success(), "9 later offsets are not in the table yet");
    });
}

#[test]
fn a_writer_that_loses_its_permissions_is_not_shown_as_running() {
    simulate(|| {
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let builder = Cluster::builder(1).set("authorizer.class.name", authorizer);
        let cluster = builder.set("allow.everyone.if.no.acl.found", "true").start();
        let acl = |rule: &str| cluster.dohle(&format!("acls --topic orders --force {rule}")).success();
        let orders = cluster.topic("orders").create();
        cluster.topic("other").create();
        let _writer = Tables::new(&cluster, &["o.*"]).start();
        let tables = Tables::new(&cluster, &["orders"]);
        wait_for_state(&tables, "running");
        sleep(secs(120));
        assert_contains(&tables.dohle("describe").success(), " running ");

        // The writer can no longer publish its errors, because an offset commit needs the same ACL.
        acl("--add --allow-principal User:* --operation Describe");
        assert_contains(&wait_for_state(&tables, "waiting"), "the writer does not report its state");
        assert!(!trace().contains("table orders: resumed"));

        // Now the topic is missing from the list of all topics, as if it was deleted.
        acl("--add --deny-principal User:* --operation Describe");
        sleep(secs(60));
        assert!(!trace().contains("its topic is gone"));

        acl("--remove");
        orders.write(0..5);
        wait_for_rows(0..5);
        wait_for_state(&tables, "running");
        cluster.dohle("topics --delete --topic orders").success();
        wait_until("the table is given up", || trace().contains("table orders: its topic is gone"));
    });
}

#[test]
fn a_writer_that_is_refused_by_its_group_goes_on_writing() {
    simulate(|| {
        let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let builder = Cluster::builder(1).set("authorizer.class.name", authorizer);
        let cluster = builder.set("allow.everyone.if.no.acl.found", "true").start();
        let groups = "--group dohle-tables- --resource-pattern-type prefixed";
        let acl = |rule: &str| cluster.dohle(&format!("acls {groups} --force {rule}")).success();
        let orders = cluster.topic("orders").create();
        let tables = Tables::new(&cluster, &["orders"]);
        let _writer = tables.start();
        wait_for_state(&tables, "running");

        acl("--add --allow-principal User:* --operation Describe");
        wait_until("the writer warns", || trace().contains("table orders: group dohle-tables-orders-"));
        wait_for_state(&tables, "no-writer");
        orders.write(0..5);
        wait_for_rows(0..5);

        acl("--remove");
        wait_for_state(&tables, "running");
        orders.write(5..10);
        wait_for_rows(0..10);
    });
}

/// Nothing tells a client that its connection is dead while it waits for a JoinGroup response.
#[test]
fn a_writer_takes_over_if_its_coordinator_loses_power_during_the_join() {
    simulate(|| {
        let cluster = Cluster::start(1);
        let orders = cluster.topic("orders").create();
        let tables = Tables::new(&cluster, &["orders"]);
        let first = tables.start();
        wait_for_state(&tables, "running");
        first.pause();
        let _second = tables.start();
        sleep(secs(2));

        cluster.cut_power(1);
        first.kill();
        cluster.restart(1);
        orders.write(0..5);
        wait_for_rows(0..5);
    });
}
