//! A copy with an open transaction goes on after an outage that has lasted longer than `delete.retention.ms`.

use dohle_client::ProducerRecord;

use super::*;

fn put(log: &Partition, producer: &dohle_client::Producer, key: &str, value: &str) {
    sleep(secs(2));
    let record = ProducerRecord {
        key: Some(key.to_owned().into()),
        ..log.record(value)
    };
    log.send(producer, vec![record]).unwrap();
}

#[test]
fn an_open_transaction_keeps_its_outcome_whether_or_not_its_marker_has_expired() {
    for is_committed in [true, false] {
        simulate(move || {
            let source = Cluster::builder(1)
                .set("log.roll.ms", "1000")
                .set("log.cleaner.backoff.ms", "100")
                .set("log.cleaner.min.cleanable.ratio", "0")
                .start();
            let target = Cluster::start(1);
            let topic = source.topic("t").set("cleanup.policy", "compact");
            let original = topic.set("delete.retention.ms", "1000").create();
            let (job, other) = (source.producer(&[("transactional.id", "job")]), source.producer(&[]));
            // The first batch of a log stays, and its marker would too.
            put(&original, &other, "filler", "filler");
            job.begin_transaction().unwrap();
            put(&original, &job, "first", "first");
            create_mirror(&source, &target, "");
            wait_for_copy(&target, "t", &json!({"end_offset": 2, "lag": 0}));
            target.dohle("mirror pause m").success();

            put(&original, &other, "filler", "old");
            match is_committed {
                true => block_on(job.commit_transaction()).unwrap(),
                false => block_on(job.abort_transaction()).unwrap(),
            }
            job.begin_transaction().unwrap();
            put(&original, &job, "second", "second");
            block_on(job.commit_transaction()).unwrap();
            (0..8).for_each(|_| put(&original, &other, "filler", "filler"));

            target.dohle("mirror resume m").success();
            let end = original.end_offset();
            wait_for_copy(&target, "t", &json!({"state": "mirroring", "end_offset": end, "lag": 0}));
            assert_eq!(
                target.log(*target.nodes().start()).contains("aborts open transactions"),
                !is_committed
            );
            let mut values = target.partition("t", 0).read();
            values.retain(|value| value != "filler");
            assert_eq!(values, ["first", "second"][usize::from(!is_committed)..]);
            target.dohle("mirror verify m").success();
            wait_until("the logs are compared", || describe(&target, "t")["needs_comparison"] == false);
            assert_contains(&target.dohle(PROMOTE).success(), ALL_RECORDS);
        });
    }
}

#[test]
fn a_copy_goes_on_if_compaction_has_removed_all_records_of_its_last_leader_epoch() {
    simulate(|| {
        let source = Cluster::builder(3)
            .set("log.roll.ms", "1000")
            .set("log.cleaner.backoff.ms", "100")
            .set("log.cleaner.min.cleanable.ratio", "0")
            .start();
        let target = Cluster::start(1);
        let original = source.topic("t").on(&[1]).set("cleanup.policy", "compact").create();
        let producer = source.producer(&[]);
        put(&original, &producer, "first", "first");
        original.move_to(&[2]);
        put(&original, &producer, "key", "old");
        create_mirror(&source, &target, "");
        wait_for_copy(&target, "t", &json!({"end_offset": 2, "lag": 0}));
        target.dohle("mirror pause m").success();

        original.move_to(&[1]);
        (0..4).for_each(|_| put(&original, &producer, "key", "new"));
        original.move_to(&[3]);
        target.dohle("mirror resume m").success();
        wait_for_copy(&target, "t", &json!({"state": "mirroring", "end_offset": 6, "lag": 0}));
    });
}
