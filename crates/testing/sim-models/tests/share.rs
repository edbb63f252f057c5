//! Runs the simulation of a share group. `DOHLE_SIM_SEEDS` sets the number of seeds.

use dohle_sim_models::{mutants, seeds, share};

use crate::{assert_all_caught, assert_deterministic, assert_no_failure, assert_seen, seed_count};

const SEEDS: u64 = 100;

#[test]
fn no_seed_loses_a_record_or_settles_it_twice() {
    let summary = seeds::run(0..seed_count(SEEDS), |seed| share::run(seed, None, false));
    assert_no_failure(&summary, |seed| share::replay_command(seed, None));
    // Without these responses the faults would have tested little.
    let expected = [
        ("Heartbeat", &[0][..]),
        ("Acknowledge", &[0, 121]),
        ("State", &[0, 42, 74, 124]),
        ("AlterOffsets", &[0, 68]),
        ("DeleteOffsets", &[0]),
        // For a partition leader, and for the group coordinator.
        ("ResultAfterFailover", &[0, 1]),
    ];
    assert_seen(&summary, &expected);
}

#[test]
fn seeds_with_rare_delayed_requests_pass() {
    for seed in [167, 814, 1323] {
        assert_eq!(share::run(seed, None, false).violation, None, "seed {seed}");
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_deterministic(5, |seed| share::run(seed, None, false));
}

#[test]
fn every_mutant_is_caught() {
    assert_all_caught(&mutants::catch_share());
}
