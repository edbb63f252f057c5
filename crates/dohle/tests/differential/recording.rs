//! The recorded responses of a real server: one text file per test, compressed with zstd.
//!
//! A file consists of named sections. The first holds the conditions of the recording, such as the server's version and settings. A
//! recording that was made under other conditions is refused.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// Relative to the package, where cargo runs its tests.
const FOLDER: &str = "tests/differential/recorded";
const SECTION_MARKER: &str = "\n## ";
const COMPRESSION_LEVEL: i32 = 15;
pub(super) const RECORD_AGAIN: &str = "record again with `cargo xtask record`";

type Sections = BTreeMap<String, String>;

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    /// Takes the responses from the file.
    Replay,
    /// Takes them from the real server, and ignores the file.
    Live,
    /// Takes them from the real server, and fails unless the file has the same.
    Check,
    /// Takes them from the real server, and writes the file.
    Record,
}

pub(super) struct Recording {
    path: PathBuf,
    mode: Mode,
    conditions: String,
    stored: Sections,
    received: Mutex<Sections>,
}

impl Recording {
    /// `is_custom` means that the user has chosen other cases or seeds than a recording has.
    pub(super) fn open(name: &str, conditions: String, is_custom: bool) -> Recording {
        let mode = match (std::env::var("DOHLE_ORACLE").as_deref(), is_custom) {
            (Err(_), _) => Mode::Replay,
            (Ok("live"), true) => Mode::Live,
            (Ok("live"), false) => Mode::Check,
            (Ok("record"), false) => Mode::Record,
            (Ok("record"), true) => panic!("a recording has the default cases and seeds: unset DOHLE_DIFFERENTIAL_*"),
            (Ok(other), _) => panic!("DOHLE_ORACLE={other}: expected `live` or `record`"),
        };
        Recording::new(Path::new(FOLDER).join(format!("{name}.txt.zst")), mode, conditions)
    }

    fn new(path: PathBuf, mode: Mode, conditions: String) -> Recording {
        let stored = match mode {
            Mode::Replay | Mode::Check => read(&path, &conditions),
            Mode::Live | Mode::Record => Sections::new(),
        };
        Recording {
            path,
            mode,
            conditions,
            stored,
            received: Mutex::default(),
        }
    }

    pub(super) fn needs_server(&self) -> bool {
        self.mode != Mode::Replay
    }

    /// The responses of one section. `ask_server` is called only if the recording [needs a server](Self::needs_server).
    pub(super) fn section(&self, name: &str, ask_server: impl FnOnce() -> String) -> String {
        if !self.needs_server() {
            let stored = self.stored.get(name).cloned();
            return stored.unwrap_or_else(|| panic!("{} lacks `{name}`: set DOHLE_ORACLE=live, or {RECORD_AGAIN}", self.path.display()));
        }
        let responses = ask_server();
        if self.mode != Mode::Live {
            let earlier = self.received.lock().unwrap().insert(name.to_owned(), responses.clone());
            assert!(earlier.is_none(), "two sections are named `{name}`");
        }
        responses
    }

    /// Writes or checks the file, and fails if there are `differences` between the real server and ours.
    pub(super) fn finish(self, mut differences: Vec<String>) {
        let received = self.received.into_inner().unwrap();
        match self.mode {
            Mode::Replay | Mode::Live => {}
            Mode::Check => differences.extend(received.iter().filter_map(|(name, live)| {
                let change = first_change(self.stored.get(name).map_or("", String::as_str), live)?;
                Some(format!("the real server contradicts `{name}` of {}: {change}", self.path.display()))
            })),
            Mode::Record => {
                let mut text = self.conditions;
                text.extend(
                    received
                        .iter()
                        .map(|(name, responses)| format!("{SECTION_MARKER}{name}\n{responses}")),
                );
                fs::write(&self.path, zstd::encode_all(text.as_bytes(), COMPRESSION_LEVEL).unwrap()).unwrap();
            }
        }
        assert!(
            differences.is_empty(),
            "{} differences:\n{}",
            differences.len(),
            differences.join("\n")
        );
    }
}

fn read(path: &Path, conditions: &str) -> Sections {
    let bytes = fs::File::open(path).and_then(zstd::decode_all);
    let bytes = bytes.unwrap_or_else(|error| panic!("{}: {error}; {RECORD_AGAIN}", path.display()));
    let text = String::from_utf8(bytes).expect("a recording is text");
    let mut sections = text.split(SECTION_MARKER);
    if let Some(change) = first_change(sections.next().unwrap_or_default(), conditions) {
        panic!("{} is out of date; {RECORD_AGAIN}: {change}", path.display());
    }
    let named = sections.map(|section| section.split_once('\n').expect("a line with the section's name"));
    named.map(|(name, responses)| (name.to_owned(), responses.to_owned())).collect()
}

fn first_change(recorded: &str, now: &str) -> Option<String> {
    let [recorded, now] = [recorded, now].map(|text| text.lines().chain(["(end)"]));
    let (number, (recorded, now)) = (1..).zip(recorded.zip(now)).find(|(_, (recorded, now))| recorded != now)?;
    Some(format!("line {number}\n  recorded: {recorded}\n  now:      {now}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records one section with version 1, and opens the file again.
    fn reopen(mode: Mode, conditions: &str) -> Recording {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("recording");
        let recording = Recording::new(path.clone(), Mode::Record, "version 1".into());
        recording.section("case", || "one\ntwo\n".into());
        recording.finish(Vec::new());
        Recording::new(path, mode, conditions.into())
    }

    #[test]
    fn a_replay_needs_no_server() {
        assert_eq!(reopen(Mode::Replay, "version 1").section("case", || unreachable!()), "one\ntwo\n");
    }

    #[test]
    #[should_panic(expected = "is out of date")]
    fn other_conditions_need_a_new_recording() {
        reopen(Mode::Replay, "version 1\nsetting=2");
    }

    #[test]
    #[should_panic(expected = "lacks `new case`")]
    fn a_new_case_needs_a_new_recording() {
        reopen(Mode::Replay, "version 1").section("new case", String::new);
    }

    #[test]
    #[should_panic(expected = "contradicts `case`")]
    fn a_live_run_checks_the_recording() {
        let recording = reopen(Mode::Check, "version 1");
        recording.section("case", || "one\n".into());
        recording.finish(Vec::new());
    }
}
