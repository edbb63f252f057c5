//! The CPU time of each Python test file and each Rust test program, with that of the servers and clients that it starts.
//!
//! `xtask/cpu-runner.sh`, the pytest plugin and `tests/servers/record-cpu` append lines of seconds and a name to a log for each part.

use super::report::folder;
use crate::process::root;
use crate::schedule::Ended;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

pub(super) const LOG_VARIABLE: &str = "DOHLE_CPU_LOG";

const PRINTED_ROWS: usize = 10;

pub(super) fn log_file(part: &str) -> PathBuf {
    folder().join(format!("{part}.cpu"))
}

/// Makes nextest start each test through the script that measures it.
pub(super) fn runner_option() -> String {
    format!("--config=target.'cfg(unix)'.runner=[{:?}]", root().join("xtask/cpu-runner.sh"))
}

/// Writes all totals to `cpu.txt`, and prints the largest.
pub(super) fn report(parts: &[Ended]) -> Result<()> {
    let mut rows = Vec::new();
    for part in parts {
        let path = log_file(&part.name);
        let log = fs::read_to_string(&path).unwrap_or_default();
        for (name, seconds) in totals(&log).with_context(|| path.display().to_string())? {
            rows.push((seconds, format!("{seconds:>7.1}  {:<13} {name}\n", part.name)));
        }
    }
    if rows.is_empty() {
        return Ok(());
    }
    rows.sort_by(|one, other| other.0.total_cmp(&one.0));
    let lines = rows.iter().map(|(_, line)| line.as_str());
    println!("\n  CPU s  part          file or program (all are in target/test/cpu.txt)");
    lines.clone().take(PRINTED_ROWS).for_each(|line| print!("{line}"));
    Ok(fs::write(folder().join("cpu.txt"), String::from_iter(lines))?)
}

fn totals(log: &str) -> Result<BTreeMap<&str, f64>> {
    let mut totals = BTreeMap::new();
    for line in log.lines() {
        let entry = line
            .split_once(' ')
            .and_then(|(seconds, name)| Some((seconds.parse::<f64>().ok()?, name)));
        let (seconds, name) = entry.with_context(|| format!("expected seconds and a name, not `{line}`"))?;
        *totals.entry(name).or_default() += seconds;
    }
    Ok(totals)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    #[test]
    fn the_tests_of_a_file_are_added_up() {
        assert_eq!(totals("1.5 a\n2 b c\n25e-2 a\n").unwrap(), [("a", 1.75), ("b c", 2.0)].into());
        assert!(totals("a 1").is_err());
    }

    #[test]
    fn the_runner_counts_the_children_of_a_test_and_keeps_its_exit_status() {
        let log = std::env::temp_dir().join(format!("dohle-cpu-{}", std::process::id()));
        let mut runner = Command::new(root().join("xtask/cpu-runner.sh"));
        runner.args(["sh", "-c", "(ulimit -t 1; while :; do :; done); exit 3"]);
        runner.env(LOG_VARIABLE, &log).env("NEXTEST_BINARY_ID", "a::b");
        assert_eq!(runner.output().unwrap().status.code(), Some(3));
        assert!(totals(&fs::read_to_string(&log).unwrap()).unwrap()["a::b"] > 0.5);
        fs::remove_file(log).unwrap();
    }
}
