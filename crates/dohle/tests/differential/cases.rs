//! What is asked. Each case runs on a connection of its own, in every version that both nodes serve, with topics of its own.

mod admin;
mod data;
mod groups;

pub(crate) use admin::{create_topic, topic_id};

use crate::differential::peer::Peer;
use dohle_protocol::ApiKey;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::Path;

/// One question in one version. `run` returns the masked answers as text, one to a line.
pub(crate) struct Case {
    pub(crate) name: &'static str,
    pub(crate) version: i16,
    pub(crate) run: fn(&mut Peer, i16) -> String,
}

pub(crate) fn all(served: &BTreeMap<i16, RangeInclusive<i16>>) -> Vec<Case> {
    let mut cases = Vec::new();
    for (name, key, run) in data::CASES
        .iter()
        .chain(admin::CASES)
        .chain(groups::CASES.iter().copied().flatten())
    {
        // Both advertise Produce 0 to 2 for old clients, and neither serves them.
        let versions = key.valid_versions().filter(|version| served[&key.code()].contains(version));
        cases.extend(versions.map(|version| Case { name, version, run: *run }));
    }
    cases
}

/// Changes whenever the code of a case does, apart from indentation and comment lines. The requests themselves cannot be compared with
/// recorded ones: they contain ids that the node has chosen, and the number of polls varies.
pub(super) fn checksum() -> u32 {
    append_code(0, Path::new("tests/differential/cases"))
}

fn append_code(checksum: u32, path: &Path) -> u32 {
    if path.is_dir() {
        let mut paths = Vec::from_iter(path.read_dir().unwrap().map(|entry| entry.unwrap().path()));
        paths.retain(|path| path.is_dir() || path.extension().is_some_and(|extension| extension == "rs"));
        paths.sort();
        return paths.iter().fold(checksum, |checksum, path| append_code(checksum, path));
    }
    let source = std::fs::read_to_string(path).unwrap();
    let code = source.lines().map(str::trim).filter(|line| !line.starts_with("//"));
    code.fold(checksum, |checksum, line| crc32c::crc32c_append(checksum, line.as_bytes()))
}

/// Name, API whose versions are gone through, and the questions.
type Definition = (&'static str, ApiKey, fn(&mut Peer, i16) -> String);
