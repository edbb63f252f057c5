//! Runs the quorum simulations, which are slower than the others. `DOHLE_QUORUM_SEEDS` sets the number of seeds.

use dohle_sim_models::quorum::reconfig;
use dohle_sim_models::{quorum, seeds};

const SEEDS: u64 = 24;

fn seed_count() -> u64 {
    std::env::var("DOHLE_QUORUM_SEEDS").map_or(SEEDS, |text| text.parse().expect("DOHLE_QUORUM_SEEDS is a number"))
}

#[test]
fn no_change_of_members_breaks_a_promise() {
    let summary = seeds::run(0..seed_count(), |seed| reconfig::run(seed, false));
    for (seed, violation) in &summary.failures {
        println!("seed {seed}: {violation}\n  replay: {}", reconfig::replay_command(*seed));
    }
    assert!(summary.failures.is_empty(), "{:#?}", summary.failures);
    // A run that never comes to these would prove little: changes that are made, and others whose leader ends.
    for outcome in [
        ("Reconfig", 0),
        ("Reconfig", 2),
        ("Write", 0),
        ("Kill", 0),
        ("Cut", 0),
        ("NewDisk", 0),
    ] {
        assert!(summary.seen.contains_key(&outcome), "{outcome:?} was never seen");
    }
    assert_eq!(reconfig::run(1, false), reconfig::run(1, false));
}

#[test]
fn i13_no_seed_breaks_a_promise() {
    let summary = seeds::run(0..seed_count(), |seed| quorum::run(seed, false));
    for (seed, violation) in &summary.failures {
        println!("seed {seed}: {violation}\n  replay: {}", quorum::replay_command(*seed));
    }
    assert!(summary.failures.is_empty(), "{:#?}", summary.failures);
    println!("{} seeds, {} seeds per minute", summary.seeds, summary.seeds_per_minute());

    // A run that never comes to these would prove little.
    let expected = [
        ("Register", &[0, 2, 3][..]),
        ("Allocate", &[0]),
        ("Kill", &[0]),
        ("Cut", &[0, 1, 2]),
        ("Add", &[0]),
        ("Remove", &[0]),
        ("Transfer", &[0]),
        ("NewDisk", &[0]),
        ("OldDisk", &[0]),
    ];
    for (what, codes) in expected {
        for code in codes {
            assert!(summary.seen.contains_key(&(what, *code)), "{what} never ended with {code}");
        }
    }
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let [first, second] = [(); 2].map(|()| [0, 1, 2].map(|seed| quorum::run(seed, false)));
    assert_eq!(first, second);
    assert!(first[0].hash != first[1].hash && first[1].hash != first[2].hash);
}
