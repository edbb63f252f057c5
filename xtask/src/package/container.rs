//! What `docker build` and `podman build` need: the container file beside what it copies.

use super::Contents;
use crate::process::root;
use anyhow::Result;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Returns the container file.
pub(super) fn make(contents: &Contents, folder: &Path) -> Result<PathBuf> {
    let context = folder.join("container");
    fs::create_dir_all(context.join("state/dohle"))?;
    fs::copy(&contents.binary, context.join("dohle"))?;
    // The image keeps the mode, and its user is not the owner.
    fs::set_permissions(context.join("dohle"), Permissions::from_mode(0o755))?;
    fs::write(context.join("THIRD-PARTY"), &contents.notices)?;
    fs::copy(root().join("packaging/container/Dockerfile"), context.join("Dockerfile"))?;
    Ok(context.join("Dockerfile"))
}
