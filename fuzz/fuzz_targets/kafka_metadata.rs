//! Any bytes as Kafka's metadata, in KRaft's log or in ZooKeeper, and as a plan file: an error, or a plan with a way back.

#![cfg_attr(fuzzing, no_main)]

use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| dohle_adopt_plan::fuzz::read_anything(bytes));
