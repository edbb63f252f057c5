//! Compiles for other systems: `cargo xtask cross-build` for Linux on Arm, and `cargo xtask cross-check` for macOS.

use crate::process::{cargo, command, output, root, run};
use crate::setup;
use anyhow::{Context, Result};
use std::path::{Path, PathBuf};
use std::process::Command;

const ARM: &str = "aarch64-unknown-linux-gnu";
const MACOS: &str = "aarch64-apple-darwin";
const ARM_COMPILER: &str = "aarch64-linux-gnu-gcc";

/// Builds the static binary for Arm. As in `cargo xtask package`, only the last step differs from a dynamic build.
pub(crate) fn build(profile: &str) -> Result<()> {
    setup::install_missing(&["gcc-aarch64-linux-gnu", "libc6-dev-arm64-cross"])?;
    let mut build = cargo_for("rustc", ARM)?;
    build.args(["--profile", profile, "--bin=dohle", "--", "-Ctarget-feature=+crt-static"]);
    build.args(static_arm_options()?);
    build.env("CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER", ARM_COMPILER);
    run(build)?;
    println!("{}", arm_binary(profile).display());
    Ok(())
}

/// What rustc needs to link statically for Arm.
///
/// glibc's code reaches only the first 32 KiB of the global offset table, and ours is larger, which GNU ld refuses. LLD does not refuse it, and
/// assigns the slots in the order in which it meets the symbols. So glibc must come before our libraries.
pub(crate) fn static_arm_options() -> Result<Vec<String>> {
    let search = format!("-Clink-arg=-B{}", lld_folder()?.display());
    let options = [
        search.as_str(),
        "-Clink-arg=-fuse-ld=lld",
        "-lstatic:-bundle=m",
        "-lstatic:-bundle=c",
    ];
    Ok(options.map(str::to_owned).to_vec())
}

/// Where a toolchain from rustup has its linker.
pub(crate) fn lld_folder() -> Result<PathBuf> {
    let libraries = output(command("rustc", &["--print=target-libdir"]))?;
    Ok(Path::new(libraries.trim()).with_file_name("bin/gcc-ld"))
}

/// Where [`build`] puts it.
pub(crate) fn arm_binary(profile: &str) -> PathBuf {
    let folder = if profile == "dev" { "debug" } else { profile };
    root().join(format!("target/{ARM}/{folder}/dohle"))
}

/// Runs `cargo check` for the `named` targets, or for macOS.
///
/// Build scripts compile C even for a check, and Apple's headers are not available on Linux. Nothing is linked, so a stand-in for the C
/// compiler writes empty objects. Only the Rust code is checked.
pub(crate) fn check(named: &[String]) -> Result<()> {
    for target in named.iter().map(String::as_str).chain(named.is_empty().then_some(MACOS)) {
        let mut check = cargo_for("check", target)?;
        // jemalloc's configure script needs a real compiler. The profile lets it share the procedural macros of the Arm build.
        check.args(["--keep-going", "--no-default-features", "--profile=quick"]);
        let suffix = target.replace('-', "_");
        check.env(format!("CC_{suffix}"), root().join("xtask/empty-cc.sh"));
        check.env(format!("AR_{suffix}"), "ar");
        // Keeps the `cc` crate from asking Xcode.
        check.env("SDKROOT", "/usr").env("MACOSX_DEPLOYMENT_TARGET", "11.0");
        run(check)?;
    }
    Ok(())
}

/// Provides the target's standard library if it is missing. With micromamba it is compiled from conda-forge's copy of its source, which
/// also works where only package registries can be reached.
fn cargo_for(subcommand: &str, target: &str) -> Result<Command> {
    let mut cargo = cargo(&[subcommand, "--locked", "--package=dohle", "--target", target]);
    let libraries = output(command("rustc", &["--print=target-libdir", "--target", target]))?;
    if Path::new(libraries.trim()).exists() {
        return Ok(cargo);
    }
    if setup::on_path("micromamba") {
        cargo.arg("-Zbuild-std").env("RUSTC_BOOTSTRAP", "1");
        // Cargo has no other way to take a source outside the toolchain. rust-toolchain.toml pins a version that has this one.
        cargo.env("__CARGO_TESTS_ONLY_SRC_ROOT", standard_library_source()?);
    } else {
        run(command("rustup", &["target", "add", target]))?;
    }
    Ok(cargo)
}

fn standard_library_source() -> Result<PathBuf> {
    let version = output(command("rustc", &["--version"]))?;
    let version = version.split(' ').nth(1).context("rustc prints no version")?;
    let prefix = setup::cache()?.join(format!("rust-src-{version}"));
    let source = prefix.join("lib/rustlib/src/rust/library");
    if !source.exists() {
        setup::conda_package(&prefix.to_string_lossy(), "rust-src", version)?;
    }
    Ok(source)
}
