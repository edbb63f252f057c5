//! The binaries of past releases, for the upgrade tests. Each is built from this repository's history, once for a machine.

use crate::process::{cargo, command, output, root, run};
use crate::setup;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Names the old binary for `tests/upgrade`.
pub(crate) const VARIABLE: &str = "DOHLE_RELEASED_BINARY";

pub(crate) struct Release {
    pub(crate) version: &'static str,
    commit: &'static str,
}

/// Oldest first.
pub(crate) const ALL: &[Release] = &[
    Release {
        version: "0.1.0",
        commit: "26cad3e",
    },
    Release {
        version: "0.2.0",
        commit: "bf7755f",
    },
    Release {
        version: "0.3.0",
        commit: "1ab823b",
    },
    Release {
        version: "0.4.0",
        commit: "58bdb79",
    },
];

pub(crate) const LATEST: &Release = &ALL[ALL.len() - 1];

/// Where [`build`] puts it.
pub(crate) fn binary(release: &Release) -> Result<PathBuf> {
    Ok(setup::cache()?.join(format!("dohle-{}-{}", release.version, release.commit)))
}

/// Unoptimised. Does nothing if the binary is there.
pub(crate) fn build(release: &Release) -> Result<()> {
    let (Release { version, commit }, binary) = (release, binary(release)?);
    if binary.exists() {
        return Ok(());
    }
    let folder = root().join(format!("target/released/{version}"));
    fs::create_dir_all(&folder)?;
    let archive = folder.join("source.tar").display().to_string();
    output(command("git", &["archive", "--output", &archive, commit]))
        .with_context(|| format!("{version} is built from commit {commit}; a shallow clone needs `git fetch --unshallow`"))?;
    run(command("tar", &["-xf", &archive, "-C", &folder.to_string_lossy()]))?;
    let mut build = cargo(&[
        "build",
        "--quiet",
        "--locked",
        "--package=dohle",
        "--no-default-features",
        "--target-dir=target",
    ]);
    for setting in ["debug=false", "incremental=false", "debug-assertions=false"] {
        build.arg(format!("--config=profile.dev.{setting}"));
    }
    // The upgrade tests compress little. lz4-sys asks for -O3 whatever the profile says.
    build.args(["zstd-sys", "zlib-rs", "flate2", "snap"].map(|codec| format!("--config=profile.dev.package.{codec}.opt-level=0")));
    build.env("CFLAGS", "-O0");
    build.current_dir(&folder).env("DOHLE_COMMIT", commit);
    run(build)?;
    // Another checkout may be doing the same.
    let copy = binary.with_added_extension(std::process::id().to_string());
    fs::copy(folder.join("target/debug/dohle"), &copy)?;
    fs::rename(copy, binary)?;
    Ok(fs::remove_dir_all(folder)?)
}
