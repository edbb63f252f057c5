//! A mirror beside a restore, and beside a table writer.

use dohle_sim_nodes::{Table, Tables};

use super::*;

#[test]
fn a_copy_keeps_the_records_that_a_restore_of_its_source_has_lost() {
    simulate(|| {
        let source = Cluster::builder(1).tiered().short_intervals().start();
        let target = Cluster::start(1);
        let options = WorkloadOptions {
            is_restorable: true,
            ..WorkloadOptions::default()
        };
        let mut load = Workload::start_with(&source, &[Producer], options);
        let original = source.topic("t").set("remote.storage.enable", "true").create();
        original.write(0..5);
        create_mirror(&source, &target, "--topics t");
        sleep(secs(60));
        original.alter_topic(&[("remote.copy.lag.ms", "3600000")]).unwrap();
        original.write(5..10);
        wait_for_copy(&target, "t", &json!({"end_offset": 10}));

        assert!(load.restore_after(secs(60)));
        assert_eq!(original.read_numbers(), Vec::from_iter(0..5));
        original.write(100..110);
        wait_for_copy(&target, "t", &json!({"state": "stalled"}));
        target.dohle(PROMOTE).failure();
        target.dohle("mirror failover m").success();
        assert_eq!(target.partition("t", 0).read_numbers(), Vec::from_iter(0..10));
    });
}

#[test]
fn a_table_stops_at_a_promoted_copy_and_continues_there_with_each_record_once() {
    simulate(|| {
        let (source, target, original) = mirrored_pair();
        Tables::new(&source, &["t"]).dohle("run --once").success();
        original.write(10..15);
        target.dohle(PROMOTE).success();
        target.partition("t", 0).write(15..20);

        let tables = Tables::new(&target, &["t"]);
        tables.dohle("run --once").failure();
        let described = tables.dohle("describe").stdout;
        let choice = described.find("continue:").expect("the choice is not offered");
        let tables = tables.set("table.t.resume", &described[choice..choice + 17]);
        tables.dohle("run --once").success();
        let values = Table::read("t").unwrap().rows.into_iter().map(|row| row.value);
        assert_eq!(
            Vec::from_iter(values),
            Vec::from_iter((0..20).map(|value| value.to_string().into_bytes()))
        );
    });
}
