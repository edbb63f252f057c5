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
