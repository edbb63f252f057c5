//! Runs the executable behind `cargo xtask simulate`.

use std::process::Command;

use crate::assert_contains;

#[track_caller]
fn search(arguments: &[&str], status: i32) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_dohle-sim-nodes"))
        .args(arguments)
        .output()
        .unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(
        output.status.code(),
        Some(status),
        "cargo xtask simulate {}\n{text}",
        arguments.join(" ")
    );
    text
}

#[track_caller]
fn run_plan(plan: &str, flags: &[&str], status: i32) -> String {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, plan).unwrap();
    search(&[&["--plan", file.path().to_str().unwrap()], flags].concat(), status)
}

#[test]
fn the_first_seeds_pass() {
    for seed in ["1", "2"] {
        search(&["--seed", seed, "--reduce", "0"], 0);
    }
}

#[test]
fn a_loss_is_found_and_reduced_to_its_cause() {
    let plan = r#"{"seed":1,"nodes":1,"controllers":1,"brokers":1,"flush_policy":"os","latency_ms":1,"clients":["Producer"],"steps":[
        {"at_ms":1000,"for_ms":500,"action":{"Node":[1,"Pause"]}},
        {"at_ms":8000,"for_ms":500,"action":{"Node":[1,"PowerCut"]}}]}"#;
    let text = run_plan(plan, &[], 1);
    assert_contains(&text, "lost record");
    assert!(text.contains("PowerCut") && !text.contains("Pause"), "{text}");
}

#[test]
fn a_plan_is_traced_with_a_mutant() {
    // Of any two nodes, one leads a partition that keeps all records.
    let plan = r#"{"seed":1,"nodes":3,"controllers":3,"brokers":3,"latency_ms":1,"clients":["Producer"],"steps":[
        {"at_ms":1000,"for_ms":20000,"action":{"Cut":[1,2]}},
        {"at_ms":1000,"for_ms":20000,"action":{"Cut":[1,3]}},
        {"at_ms":25000,"for_ms":20000,"action":{"Cut":[2,1]}},
        {"at_ms":25000,"for_ms":20000,"action":{"Cut":[2,3]}}]}"#;
    assert_contains(&run_plan(plan, &["--mutant", "AckOnAppend", "--trace"], 1), "FAILED: lost record");
}

#[test]
fn two_members_with_one_lock_are_found() {
    let plan = r#"{"seed":1,"nodes":1,"controllers":1,"brokers":1,"latency_ms":1,"clients":["Producer","ShareMember","ShareMember"],"steps":[
        {"at_ms":40000,"for_ms":1,"action":{"SkewClock":[0,0]}}]}"#;
    run_plan(plan, &["--reduce", "0"], 0);
    assert_contains(&run_plan(plan, &["--mutant", "LockedTwice", "--reduce", "0"], 1), "locked twice");
}

#[test]
fn a_power_cut_may_take_records_only_while_their_topic_is_not_synced() {
    for (first, later, is_lossy) in [("os", "commit", false), ("commit", "os", true)] {
        let plan = format!(
            r#"{{"seed":1,"nodes":1,"controllers":1,"brokers":1,"latency_ms":1,"clients":["Producer"],
            "topics":{{"events":{{"replicas":1,"min_isr":1,"flush_policy":"{first}"}}}},
            "later_topics":{{"events":{{"replicas":1,"min_isr":1,"flush_policy":"{later}"}}}},"steps":[
            {{"at_ms":1000,"for_ms":1,"action":{{"Operate":"ChangeSettings"}}}},
            {{"at_ms":6000,"for_ms":500,"action":{{"Node":[1,"PowerCut"]}}}},
            {{"at_ms":14000,"for_ms":500,"action":{{"Node":[1,"PowerCut"]}}}}]}}"#
        );
        let text = run_plan(&plan, &["--reduce", "0"], 0);
        assert_contains(&text, "saw all brokers apply new settings");
        assert_eq!(text.contains("wrote off a record"), is_lossy, "{text}");
    }
}

#[test]
fn the_records_that_a_power_cut_destroys_are_written_off() {
    let plan = r#"{"seed":1,"nodes":1,"controllers":1,"brokers":1,"latency_ms":1,"clients":["Producer"],
        "topics":{"events":{"replicas":1,"min_isr":1,"flush_policy":"os"}},"steps":[
        {"at_ms":6000,"for_ms":500,"action":{"Node":[1,"PowerCut"]}},
        {"at_ms":14000,"for_ms":500,"action":{"Node":[1,"PowerCut"]}}]}"#;
    assert_contains(&run_plan(plan, &["--trace"], 0), "no copy is left of the offsets");
}

#[test]
fn deleted_indexes_expose_a_recovery_that_trusts_them() {
    let plan = r#"{"seed":1,"nodes":1,"controllers":1,"brokers":1,"latency_ms":1,"clients":["Producer","Transactor","Transactor"],"steps":[
        {"at_ms":45000,"for_ms":500,"action":{"Damage":[1,"Indexes","Delete"]}}]}"#;
    assert_contains(
        &run_plan(plan, &["--mutant", "LostAbortsIgnored", "--reduce", "0"], 1),
        "uncommitted record is visible",
    );
}

/// Node 3 crashes and stays away. The other two crash at `others_at_ms`, and restart.
fn absence(flush_policy: &str, others_at_ms: u64) -> String {
    let away_ms = others_at_ms + 30_000;
    format!(
        r#"{{"seed":1,"nodes":3,"controllers":3,"brokers":3,"flush_policy":"{flush_policy}","latency_ms":1,"clients":["Producer"],"steps":[
        {{"at_ms":5000,"for_ms":{away_ms},"action":{{"Node":[3,"Crash"]}}}},
        {{"at_ms":{others_at_ms},"for_ms":500,"action":{{"Node":[1,"Crash"]}}}},
        {{"at_ms":{others_at_ms},"for_ms":500,"action":{{"Node":[2,"Crash"]}}}}]}}"#
    )
}

#[test]
fn a_wait_for_a_replica_that_cannot_add_a_record_is_found() {
    for (plan, proof) in [
        (absence("os", 23_000), "the absent replicas are behind"),
        (absence("commit", 5_000), "a running replica has synced every record"),
    ] {
        assert_contains(
            &run_plan(&plan, &["--reduce", "0"], 0),
            &format!("saw a restarted leader, as {proof}"),
        );
        let text = run_plan(&plan, &["--mutant", "WaitsForEveryReplica", "--reduce", "0"], 1);
        assert_contains(&text, &format!("has no leader, although {proof}"));
    }
}

#[test]
fn a_wait_for_a_replica_that_may_have_the_last_copy_is_allowed() {
    assert_contains(
        &run_plan(&absence("os", 5_000), &["--reduce", "0"], 0),
        "checker: let a partition wait",
    );
}

#[test]
fn an_empty_log_that_leads_while_all_volumes_are_unmounted_is_found() {
    let plan = r#"{"seed":1,"nodes":3,"controllers":1,"brokers":2,"latency_ms":1,"clients":["Producer"],
        "topics":{"events":{"replicas":2,"min_isr":2}},"steps":[
        {"at_ms":5000,"for_ms":3000,"action":{"Node":[2,"Crash"]}},
        {"at_ms":5000,"for_ms":3000,"action":{"Node":[3,"Crash"]}},
        {"at_ms":5000,"for_ms":20000,"action":{"Node":[2,{"Unmount":0}]}},
        {"at_ms":5000,"for_ms":28000,"action":{"Node":[3,{"Unmount":0}]}}]}"#;
    assert!(!run_plan(plan, &["--reduce", "0"], 0).contains("executed accept-loss"));
    assert_contains(
        &run_plan(plan, &["--mutant", "MissingLogElected", "--reduce", "0"], 1),
        "lost record",
    );
}

#[test]
fn the_older_log_on_a_returning_volume_is_not_elected_while_the_other_replica_is_down() {
    let plan = r#"{"seed":1,"nodes":3,"controllers":1,"brokers":2,"flush_policy":"commit","latency_ms":1,"clients":["Producer"],"steps":[
        {"at_ms":1000,"for_ms":10000,"action":{"Node":[2,{"Unmount":0}]}},
        {"at_ms":9000,"for_ms":12000,"action":{"Node":[3,"Crash"]}}]}"#;
    assert_contains(&run_plan(plan, &["--trace"], 0), "mounts disk 0 of node 2");
}

#[test]
fn the_operator_gives_up_a_sole_replica_whose_disk_was_replaced() {
    let plan = r#"{"seed":1,"nodes":2,"controllers":1,"brokers":1,"latency_ms":1,"clients":["Producer"],
        "topics":{"events":{"replicas":1,"min_isr":1},"table":{"replicas":1,"min_isr":1}},"steps":[
        {"at_ms":5000,"for_ms":500,"action":{"Node":[2,"ReplaceDisk"]}}]}"#;
    assert_contains(&run_plan(plan, &["--reduce", "0"], 0), "operator: executed accept-loss");
}

#[test]
fn reordered_directories_lose_nothing_and_are_corrected() {
    let plan = r#"{"seed":1,"nodes":2,"controllers":1,"brokers":2,"log_dirs":2,"latency_ms":1,"clients":["Producer"],"steps":[
        {"at_ms":1000,"for_ms":8000,"action":{"AllNodes":"ReorderLogDirs"}}]}"#;
    let text = run_plan(plan, &["--trace"], 0);
    assert_contains(&text, "sets log.dirs=/dohle-simulated-1-disk,/dohle-simulated-disk on node 1");
    assert_contains(&text, "sets log.dirs=/dohle-simulated-disk,/dohle-simulated-1-disk on node 1");
}

#[test]
fn a_plan_cannot_unmount_a_volume_that_does_not_exist() {
    let plan = r#"{"seed":1,"nodes":1,"controllers":1,"brokers":1,"latency_ms":1,"clients":["Producer"],"steps":[
        {"at_ms":1000,"for_ms":500,"action":{"Node":[1,{"Unmount":1}]}}]}"#;
    assert_contains(
        &run_plan(plan, &[], 2),
        "Unmount needs the id of a broker, and a log directory from 0 to 0",
    );
}

/// A plan for a controller and two brokers, whose topic `events` is synced and takes writes with one replica.
fn on_two_brokers(steps: &str) -> String {
    format!(
        r#"{{"seed":1,"nodes":3,"controllers":1,"brokers":2,"flush_policy":"commit","latency_ms":1,"clients":["Producer"],
        "topics":{{"events":{{"replicas":2,"min_isr":1}},"accounts":{{"replicas":2,"min_isr":1}}}},"steps":[{steps}]}}"#
    )
}

#[test]
fn the_only_complete_log_is_awaited_while_its_volume_is_unmounted() {
    let plan = on_two_brokers(
        r#"{"at_ms":1000,"for_ms":12000,"action":{"Node":[3,"Shutdown"]}},
        {"at_ms":10000,"for_ms":15000,"action":{"Node":[2,{"Unmount":0}]}},
        {"at_ms":20000,"for_ms":1,"action":"FollowAdvice"}"#,
    );
    assert!(!run_plan(&plan, &["--reduce", "0"], 0).contains("executed accept-loss"));
}

#[test]
fn deleted_keys_stay_deleted_after_a_long_absence() {
    let plan = on_two_brokers(
        r#"{"at_ms":15000,"for_ms":55000,"action":{"Node":[3,"Shutdown"]}},
        {"at_ms":50000,"for_ms":1,"action":{"SkipDays":20}}"#,
    );
    run_plan(&plan, &["--reduce", "0"], 0);
}

#[test]
fn the_advice_for_a_corrupt_batch_costs_only_records_that_no_disk_has() {
    for (spared, event) in [("null", "operator: executed accept-loss"), ("3", "a batch on all replicas but one")] {
        let plan = on_two_brokers(&format!(
            r#"{{"at_ms":25000,"for_ms":15000,"action":{{"Node":[3,"Shutdown"]}}}},
            {{"at_ms":26000,"for_ms":1,"action":{{"CorruptBatch":{spared}}}}},
            {{"at_ms":32000,"for_ms":1,"action":"FollowAdvice"}}"#
        ));
        assert_contains(&run_plan(&plan, &["--reduce", "0"], 0), event);
    }
}
