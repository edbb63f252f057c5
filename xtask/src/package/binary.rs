//! The static, stripped binary. Only the last crate is compiled for it: glibc is linked in, and no other target needs to be installed.

use super::Source;
use crate::process::{cargo, command, output, root, run};
use crate::test::ci_build;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const STATIC: &str = "-Ctarget-feature=+crt-static";

/// The first glibc that looks up names without loading a library.
const GLIBC_MIN: (u32, u32) = (2, 34);

/// The first that applies `DT_RELR`.
const GLIBC_WITH_PACKED_RELOCATIONS: (u32, u32) = (2, 36);

pub(super) fn make(source: &Source, to: &Path) -> Result<()> {
    let built = match source {
        Source::Ready(path) => path.clone(),
        Source::Profile(name) if name != "dist" => {
            check_glibc()?;
            let build = match name.as_str() {
                "ci" => ci_build(),
                _ => cargo(&["build", "--locked", "--package", "dohle", "--profile", name]),
            };
            link_again(&messages(build, &[])?, to)?;
            to.to_owned()
        }
        Source::Dist | Source::Profile(_) => {
            check_glibc()?;
            let mut build = cargo(&["rustc", "--locked", "--package", "dohle", "--bin", "dohle", "--profile", "dist"]);
            without_home(&mut build)?;
            let flags = [&["--", STATIC], smaller()].concat();
            PathBuf::from(text(&program(&messages(build, &flags)?)?["executable"])?)
        }
    };
    let path = built.to_string_lossy();
    let mut headers = command("readelf", &["--program-headers", &path]);
    headers.env("LC_ALL", "C");
    ensure!(
        !output(headers)?.contains("INTERP"),
        "{path} is linked dynamically; --profile NAME makes a static binary of what that profile has built"
    );
    // Under a new name: the one before may be running.
    let stripped = to.with_extension("new");
    run(command("strip", &["-o", &stripped.to_string_lossy(), &path]))?;
    Ok(fs::rename(stripped, to)?)
}

/// Major and minor version; `None` for another C library.
fn glibc() -> Option<(u32, u32)> {
    let said = output(command("getconf", &["GNU_LIBC_VERSION"])).ok()?;
    let mut numbers = said.trim().strip_prefix("glibc ")?.split('.').map(|number| number.parse().ok());
    numbers.next()?.zip(numbers.next()?)
}

fn check_glibc() -> Result<()> {
    // Another C library has no such trouble.
    let (has, needed) = (glibc().unwrap_or(GLIBC_MIN), GLIBC_MIN);
    ensure!(
        has >= needed,
        "a static binary needs glibc {}.{} or later to look up names, and this machine has {}.{}",
        needed.0,
        needed.1,
        has.0,
        has.1
    );
    Ok(())
}

/// Equal functions once, and relocations as a bitmap: a megabyte less. Rust links with lld, which can do both, on x86-64 only.
fn smaller() -> &'static [&'static str] {
    match cfg!(target_arch = "x86_64") && glibc() >= Some(GLIBC_WITH_PACKED_RELOCATIONS) {
        true => &["-Clink-arg=-Wl,--icf=all,-z,pack-relative-relocs"],
        false => &[],
    }
}

/// Keeps the folders of this machine out of the places that panics, log lines and AWS-LC's errors name: they stand there a thousand times.
fn without_home(build: &mut Command) -> Result<()> {
    let question = cargo(&["metadata", "--locked", "--format-version=1", "--filter-platform=host-tuple"]);
    let metadata: Value = serde_json::from_str(&output(question)?)?;
    let fetched = items(&metadata["packages"]).filter(|package| package["source"].is_string());
    let folders = fetched.filter_map(|package| Path::new(package["manifest_path"].as_str()?).ancestors().nth(2));
    let folders = BTreeSet::from_iter(folders);
    let flags = |name: &str| Vec::from_iter(folders.iter().map(|folder| format!("{name}={}/=", folder.display())));
    // Unlike `build.rustflags`, those of a target are joined with what the builder has configured for it.
    let rust = Value::from(flags("--remap-path-prefix"));
    build.args(["--config", &format!("target.'cfg(all())'.rustflags={rust}")]);
    // The variable is split at spaces.
    let c = flags("-ffile-prefix-map")
        .into_iter()
        .filter(|flag| !flag.contains(char::is_whitespace));
    build.env("CFLAGS", Vec::from_iter(std::env::var("CFLAGS").into_iter().chain(c)).join(" "));
    Ok(())
}

/// Runs cargo, and returns what it says about all that it has built or found fresh.
fn messages(mut build: Command, last: &[&str]) -> Result<Vec<Value>> {
    build
        .arg("--message-format=json-render-diagnostics")
        .args(last)
        .stderr(Stdio::inherit());
    output(build)?.lines().map(|line| Ok(serde_json::from_str(line)?)).collect()
}

fn program(messages: &[Value]) -> Result<&Value> {
    let is_program =
        |message: &&Value| message["target"]["name"] == "dohle" && message["executable"].is_string() && message["profile"]["test"] == false;
    messages.iter().find(is_program).context("cargo has built no dohle")
}

/// Compiles `main.rs` against the libraries of a finished build. `cargo rustc` would replace the binary that others use, and it would compile
/// everything again after a build of the tests, whose libraries have more features.
fn link_again(messages: &[Value], to: &Path) -> Result<()> {
    let program = program(messages)?;
    let (target, profile) = (&program["target"], &program["profile"]);
    let mut rustc = command(
        &std::env::var("RUSTC").unwrap_or_else(|_| "rustc".into()),
        &["--crate-name=dohle", STATIC],
    );
    rustc.arg(text(&target["src_path"])?).arg("-o").arg(to);
    rustc.env("CARGO_PKG_VERSION", env!("CARGO_PKG_VERSION"));
    rustc.arg(format!("--edition={}", text(&target["edition"])?));
    rustc.arg(format!("-Copt-level={}", text(&profile["opt_level"])?));
    rustc.arg(format!("-Cdebug-assertions={}", profile["debug_assertions"]));
    rustc.arg("-Cstrip=symbols");
    for feature in items(&program["features"]) {
        rustc.arg(format!("--cfg=feature={feature}"));
    }
    let libraries = Path::new(text(&program["executable"])?).with_file_name("deps");
    rustc.arg(format!("-Ldependency={}", libraries.display()));
    for path in messages.iter().flat_map(|message| items(&message["linked_paths"])) {
        rustc.arg(format!("-L{}", text(path)?));
    }
    for name in imports()? {
        let built = messages.iter().filter(|message| message["target"]["name"] == name.as_str());
        let mut files = built.flat_map(|message| items(&message["filenames"])).filter_map(Value::as_str);
        // One that is optional may not have been built.
        if let Some(library) = files.find(|file| file.ends_with(".rlib")) {
            rustc.arg(format!("--extern={name}={library}"));
        }
    }
    output(rustc).map(drop)
}

/// The crates that `main.rs` may name.
fn imports() -> Result<Vec<String>> {
    let metadata: Value = serde_json::from_str(&output(cargo(&["metadata", "--no-deps", "--format-version", "1"]))?)?;
    let dohle = items(&metadata["packages"]).find(|package| package["name"] == "dohle");
    let dohle = dohle.with_context(|| format!("{} has no package dohle", root().display()))?;
    let normal = items(&dohle["dependencies"]).filter(|dependency| dependency["kind"].is_null());
    normal.map(|dependency| Ok(text(&dependency["name"])?.replace('-', "_"))).collect()
}

pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(super) fn text(value: &Value) -> Result<&str> {
    value.as_str().with_context(|| format!("cargo says {value} in place of a text"))
}
