//! Runs the keeper simulation. `DOHLE_SIM_SEEDS` sets the number of seeds.

use dohle_sim_models::{keeper, mutants, seeds};

use crate::{assert_all_caught, assert_deterministic, assert_no_failure, assert_seen, seed_count, without_panic_messages};

const SEEDS: u64 = 2000;

#[test]
fn no_seed_breaks_a_promise() {
    // This world takes four times as long as the others.
    let summary = seeds::run(0..seed_count(SEEDS) / 4, |seed| keeper::run(seed, None, false));
    assert_no_failure(&summary, |seed| keeper::replay_command(seed, None));
    // A run that never comes to these answers would prove little. Closed: by its client (0), or by its leader.
    let expected = [
        ("Create", &[0, -101, -108, -110][..]),
        ("Delete", &[0, -101, -103, -111]),
        ("SetData", &[0, -101, -103]),
        ("Multi", &[0, -101, -103, -110]),
        ("Read", &[0, -101]),
        ("Sync", &[0]),
        ("Event", &[1, 2, 3, 4]),
        ("Missed", &[1, 2, 3, 4]),
        ("Connect", &[0, -112]),
        ("Closed", &[0, 1]),
        ("LeaseEnded", &[0]),
    ];
    assert_seen(&summary, &expected);
}

#[test]
fn the_same_seed_gives_the_same_run() {
    assert_deterministic(20, |seed| keeper::run(seed, None, false));
}

#[test]
fn every_mutant_is_caught() {
    assert_all_caught(&without_panic_messages(mutants::catch_keeper));
}
