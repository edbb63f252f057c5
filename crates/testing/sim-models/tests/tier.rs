//! Runs the simulation of tiered storage. `DOHLE_SIM_SEEDS` sets the number of seeds.

use dohle_sim_models::{mutants, seeds, tier};

use crate::{assert_all_caught, assert_no_failure, seed_count};

const SEEDS: u64 = 2000;

/// A run that never comes to these would prove little.
const SITUATIONS: &[&str] = &[
    "DeleteRecords",
    "DeleteRecords beyond the chain",
    "committed after its timeout",
    "copy.disable with compaction",
    "corruption noticed",
    "divergent leader restarted",
    "expired",
    "fenced",
    "follower restarted",
    "marked as cleaned",
    "outdated",
    "read with aborted records",
    "response lost",
    "restarted in its epoch",
    "rewritten below a page",
    "searched",
    "short leader restarted",
    "swept",
    "two levels of pages",
    "upload from within a segment",
];

#[test]
fn no_seed_violates_an_invariant() {
    // This world builds and checks real objects, and takes ten times as long as the others.
    let summary = seeds::run(0..seed_count(SEEDS) / 10, |seed| tier::run(seed, None, false));
    assert_no_failure(&summary, |seed| tier::replay_command(seed, None));
    for situation in SITUATIONS {
        assert!(summary.seen.contains_key(&(*situation, 0)), "no seed came to: {situation}");
    }
}

/// In these seeds an unclean election loses an abort marker that a footer lists, and the transaction goes on beyond it.
#[test]
fn compaction_follows_an_aborted_transaction_beyond_its_lost_marker() {
    for seed in [1084, 2403] {
        assert_eq!(tier::run(seed, None, false).violation, None, "seed {seed}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let runs = || Vec::from_iter((0..10).map(|seed| tier::run(seed, None, false)));
    let first = runs();
    assert_eq!(first, runs());
    assert!(first.is_sorted_by(|one, next| one.hash != next.hash));
}

#[test]
fn every_mutant_is_caught() {
    assert_all_caught(&mutants::catch_tier());
}
