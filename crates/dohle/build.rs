//! Sets the compile-time variable `DOHLE_COMMIT` for `main.rs`: to the variable of that name in the build's environment, or else to the
//! checked-out commit. It is empty if there is neither. `DOHLE_QUICK_BUILD` is set under the profile `quick`.

#[path = "src/git_head.rs"]
mod git_head;

use std::env;
use std::path::PathBuf;

/// The length of a SHA-256 object name.
const COMMIT_LENGTH_MAX: usize = 64;

fn main() {
    // Cargo names only the profile that `quick` inherits from.
    if env::var("PROFILE").as_deref() == Ok("release") && env::var("OPT_LEVEL").as_deref() == Ok("0") {
        println!("cargo::rustc-env=DOHLE_QUICK_BUILD=true");
    }
    println!("cargo::rerun-if-env-changed=DOHLE_COMMIT");
    let commit = match env::var_os("DOHLE_COMMIT").filter(|commit| !commit.is_empty()) {
        Some(commit) => commit.to_string_lossy().into_owned(),
        None => checked_out_commit().unwrap_or_default(),
    };
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b".+-_".contains(&byte);
    if commit.len() <= COMMIT_LENGTH_MAX && commit.bytes().all(is_allowed) {
        println!("cargo::rustc-env=DOHLE_COMMIT={commit}");
    } else {
        println!("cargo::error=DOHLE_COMMIT must be at most {COMMIT_LENGTH_MAX} letters, digits and characters of .+-_, not {commit:?}");
    }
}

fn checked_out_commit() -> Option<String> {
    let head = git_head::read(&PathBuf::from(env::var_os("CARGO_MANIFEST_DIR")?))?;
    // Cargo would rerun this script in every build if a path did not exist.
    for path in head.inputs.iter().filter(|path| path.exists()) {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    head.commit
}
