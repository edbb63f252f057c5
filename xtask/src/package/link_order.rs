//! Finds the functions that a node runs until it is idle, for the linker to place them together.
//!
//! They are 3 of 50 MB of code. The kernel maps 64 KiB around each page that is touched, so scattered they keep 13 MB resident.

use crate::process::{command, line, output};
use anyhow::{Context, Result, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

/// For the periodic tasks to run.
const IDLE: Duration = Duration::from_secs(5);
const RUN_SECONDS_MAX: &str = "300";

/// Only LLD takes such a list, and Rust links with it only on x86-64.
pub(super) fn is_available() -> bool {
    let has_valgrind = output(command("valgrind", &["--version"])).is_ok();
    if cfg!(target_arch = "x86_64") && !has_valgrind {
        warn_unordered("valgrind is not installed");
    }
    cfg!(target_arch = "x86_64") && has_valgrind
}

/// Links without the order if that fails: a distribution's Rust may use GNU ld, and valgrind cannot run AVX-512 code.
pub(super) fn apply(order: Result<String>, mut link: impl FnMut(Option<&str>) -> Result<()>) -> Result<()> {
    order.and_then(|order| link(Some(&order))).or_else(|error| {
        eprintln!("{error:#}");
        warn_unordered("profiling or linking has failed");
        // A linker that fails may remove its output.
        link(None)
    })
}

fn warn_unordered(reason: &str) {
    eprintln!("{reason}, so the functions stay unordered: an idle node will take about 6 MiB more memory");
}

/// Runs `binary`, which must have its symbols, in a new `folder`. Returns the linker's option.
pub(super) fn record(binary: &Path, folder: &Path) -> Result<String> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    // A first start, and a later one.
    let profiles = profile(binary, folder)? + &profile(binary, folder)?;
    let names = Vec::from_iter(functions(&profiles));
    ensure!(
        names.iter().any(|name| name.contains("dohle_broker")),
        "callgrind has found no function of the broker"
    );
    let list = folder.join("functions.txt");
    fs::write(&list, names.join("\n"))?;
    Ok(format!(
        "-Clink-arg=-Wl,--no-warn-symbol-ordering,--symbol-ordering-file={}",
        list.display()
    ))
}

fn profile(binary: &Path, folder: &Path) -> Result<String> {
    let mut node = command(
        "timeout",
        &[
            "--foreground",
            "--signal=KILL",
            RUN_SECONDS_MAX,
            "valgrind",
            "--quiet",
            "--tool=callgrind",
        ],
    );
    node.args(["--demangle=no", "--compress-strings=no", "--callgrind-out-file=profile"]);
    node.arg(binary).args(["start", "--data-dir", "data", "--listen", "127.0.0.1:0"]);
    let line = line(&node);
    eprintln!("$ {line}");
    let mut child = node
        .current_dir(folder)
        .stdout(Stdio::piped())
        .spawn()
        .with_context(|| line.clone())?;
    let mut printed = BufReader::new(child.stdout.take().context("the output is piped")?);
    let is_ready = (&mut printed).lines().map_while(Result::ok).any(|line| line.contains("is ready"));
    if is_ready {
        #[expect(clippy::disallowed_methods, reason = "the idle time is what is profiled")]
        std::thread::sleep(IDLE);
        // `timeout` passes it on.
        output(command("sh", &["-c", &format!("kill -TERM {}", child.id())]))?;
    }
    io::copy(&mut printed, &mut io::sink())?;
    let status = child.wait()?;
    ensure!(is_ready && status.success(), "`{line}` ended with {status}");
    Ok(fs::read_to_string(folder.join("profile"))?)
}

/// callgrind appends `'2` to the name of a recursive call.
fn functions(profile: &str) -> BTreeSet<&str> {
    let names = profile.lines().filter_map(|line| line.strip_prefix("fn="));
    names.map(|name| name.split_once('\'').map_or(name, |(name, _)| name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_profile_or_link_falls_back_to_the_usual_order() {
        for (is_profiled, is_lld, expected) in [(true, true, true), (true, false, false), (false, true, false)] {
            let mut is_ordered = None;
            let order = is_profiled.then(String::new).context("illegal instruction");
            let linked = apply(order, |option| {
                ensure!(is_lld || option.is_none(), "unrecognized option");
                is_ordered = Some(option.is_some());
                Ok(())
            });
            assert_eq!((linked.is_ok(), is_ordered), (true, Some(expected)));
        }
    }

    #[test]
    fn each_function_that_has_run_is_named_once() {
        let profile = "events: Ir\nfl=main.rs\nfn=main\n1 5\ncfn=_ZN1a1bE\ncalls=1 0\nfn=_ZN1a1bE\n0 7\nfn=_ZN1a1bE'2\n0 3\n";
        assert_eq!(Vec::from_iter(functions(profile)), ["_ZN1a1bE", "main"]);
    }
}
