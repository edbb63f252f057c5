//! `fuzz-replay TARGET CORPUS [MUTATIONS [SEED]]`: all targets of `fuzz/` in one program.

#![allow(clippy::duplicate_mod, reason = "several targets include `input`")]

use std::env;
use std::error::Error;

// Under libFuzzer each target is the root of a crate, where the files that it includes look for these modules.
use targets::agent_events::event;
use targets::tier_object::{cut, format, names, state_log};
mod limits {
    pub(crate) use crate::targets::logins::limits::*;
    pub(crate) use crate::targets::tier_object::limits::*;
}

macro_rules! targets {
    ($($name:ident,)*) => {
        #[path = "../../../../fuzz/fuzz_targets"]
        mod targets {
            $(pub(crate) mod $name;)*
        }
        const TARGETS: &[(&str, libfuzzer_sys::Target)] = &[$((stringify!($name), targets::$name::TARGET)),*];
    };
}

targets! {
    agent_config,
    agent_events,
    batch_validate,
    certificates,
    group_bytes,
    group_machine,
    hadoop_xml,
    hbase_responses,
    iceberg,
    java_regex,
    journal,
    jwt,
    kafka_metadata,
    keeper,
    kerberos,
    key_stores,
    logins,
    manifest,
    old_messages,
    open_log_files,
    protobuf,
    record_lines,
    registry_records,
    request_decode,
    schemas,
    share_and_streams_groups,
    share_partition,
    text,
    tier_object,
    zookeeper_files,
}

fn main() -> Result<(), Box<dyn Error>> {
    let (Some(name), Some(corpus)) = (env::args().nth(1), env::args().nth(2)) else {
        return Err("expected the arguments TARGET CORPUS [MUTATIONS [SEED]]".into());
    };
    let Some((_, target)) = TARGETS.iter().find(|(known, _)| *known == name) else {
        let known = Vec::from_iter(TARGETS.iter().map(|(known, _)| *known));
        return Err(format!("`{name}` is not a target in {}: {}", file!(), known.join(", ")).into());
    };
    let number = |position| env::args().nth(position).map_or(Ok(0), |text| text.parse::<u64>());
    libfuzzer_sys::replay(*target, &corpus, number(3)?, number(4)?)
}
