//! Runs each fuzz target on its saved inputs, and on seeded mutations of them.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

/// Relative to the package, where cargo runs its tests.
const FUZZ: &str = "../../../fuzz";

macro_rules! targets {
    ($($name:ident: $mutations:literal,)*) => {
        const TARGETS: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                replay(stringify!($name), $mutations);
            }
        )*
    };
}

// The mutations of a target take a few seconds at most.
targets! {
    agent_config: 3_000,
    agent_events: 5_000,
    batch_validate: 5_000,
    certificates: 500,
    group_bytes: 10_000,
    group_machine: 2_000,
    hadoop_xml: 1_000,
    hbase_responses: 10_000,
    iceberg: 500,
    java_regex: 300,
    journal: 2_000,
    jwt: 5_000,
    kafka_metadata: 100,
    keeper: 9_000,
    kerberos: 3_000,
    key_stores: 1_000,
    logins: 10_000,
    manifest: 10_000,
    old_messages: 5_000,
    open_log_files: 1_000,
    protobuf: 5_000,
    record_lines: 1000,
    registry_records: 200,
    request_decode: 5_000,
    schemas: 1_000,
    share_and_streams_groups: 300,
    share_partition: 1_000,
    text: 10_000,
    tier_object: 5_000,
    zookeeper_files: 7_000,
}

fn replay(target: &str, mutations: u32) {
    let seed = std::env::var("PROPTEST_RNG_SEED").unwrap_or_else(|_| "1".into());
    let mut command = Command::new(env!("CARGO_BIN_EXE_fuzz-replay"));
    command.arg(target);
    command.args([format!("{FUZZ}/corpus/{target}"), mutations.to_string(), seed]);
    let output = command.output().unwrap();
    assert!(
        output.status.success(),
        "{command:?}: {}\n{}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn every_target_is_replayed_and_fuzzed() {
    let manifest = fs::read_to_string(format!("{FUZZ}/Cargo.toml")).unwrap();
    for entry in fs::read_dir(format!("{FUZZ}/fuzz_targets")).unwrap() {
        let file = entry.unwrap().file_name().into_string().unwrap();
        let Some(target) = file.strip_suffix(".rs") else { continue };
        assert!(TARGETS.contains(&target), "add {target} to {}", file!());
        assert!(
            manifest.contains(&format!("fuzz_targets/{file}")),
            "add {target} to fuzz/Cargo.toml"
        );
    }
}

#[test]
fn both_builds_differ_only_in_their_engine() {
    let [fuzzed, replayed] = [FUZZ, "."].map(|folder| {
        let manifest = fs::read_to_string(format!("{folder}/Cargo.toml")).unwrap();
        let (_, dependencies) = manifest.split_once("[dependencies]\n").unwrap();
        let lines = dependencies.lines().take_while(|line| !line.is_empty());
        BTreeSet::from_iter(lines.map(|line| line.split([' ', '.']).next().unwrap().to_owned()))
    });
    assert_eq!(Vec::from_iter(fuzzed.symmetric_difference(&replayed)), ["libfuzzer-sys", "rand"]);
}
