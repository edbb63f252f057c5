//! Chooses the data directory of a container, so that the records are in the volume that its compose file mounts.

use std::os::unix::fs::MetadataExt;
use std::path::Path;

use anyhow::{Result, bail, ensure};
use dohle_storage::MetaProperties;
use rustix::fs::Access;
use rustix::io::Errno;

use crate::draft::{Draft, list};
use crate::host::Host;

const OWN: &str = "/var/lib/dohle/dohle-data";

/// The defaults of Confluent's image, of Bitnami's, and of Kafka and its sample files.
const OF_OTHER_IMAGES: [&str; 6] = [
    "/var/lib/kafka/data",
    "/bitnami/kafka/data",
    "/tmp/kafka-logs",
    "/tmp/kraft-combined-logs",
    "/tmp/kraft-broker-logs",
    "/tmp/kraft-controller-logs",
];

/// Sets `log.dirs` unless it is set. Fails if the directory cannot be written: there is no fallback.
pub(crate) fn choose(draft: &mut Draft, host: &Host) -> Result<()> {
    let has_data = |dir: &str| host.path(dir).join(MetaProperties::FILE_NAME).exists();
    let mounted = mounted_candidates(draft, host);
    let volume = mounted.iter().find(|dir| has_data(dir)).or(mounted.first());
    let named = ["log.dirs", "log.dir"]
        .into_iter()
        .find_map(|key| Some((key, list(draft.get(key)?).next()?.to_owned())));
    let dir = match named {
        // A relative path is in the image's own volume, and a provider's variable is not resolved yet.
        Some((_, dir)) if !dir.starts_with('/') || dir.contains("${") => return Ok(()),
        Some((key, dir)) => {
            // Earlier releases ignored some of the variables and files.
            let origin = draft.settings.get(key).map_or(key, |(variable, _)| variable);
            ensure!(
                has_data(&dir) || !has_data(OWN),
                "The data is in {OWN}, but {origin} names {dir}. Unset it, or move the data"
            );
            dir
        }
        None => {
            let dir = volume.filter(|_| !has_data(OWN)).map_or(OWN, String::as_str);
            draft.set("log.dirs", "KAFKA_LOG_DIRS", host.path(dir).to_string_lossy());
            dir.to_owned()
        }
    };
    if let Some(volume) = volume.filter(|volume| **volume != dir && !is_persistent(host, &dir)) {
        draft.warnings.push(format!(
            "the data in {dir} is lost when this container is removed. To keep it, move it to the volume and set KAFKA_LOG_DIRS={volume}"
        ));
    }
    check_writable(&host.path(&dir))
}

fn is_persistent(host: &Host, dir: &str) -> bool {
    host.mount_of(dir).is_some_and(|mount| !mount.is_anonymous() && !mount.is_tmpfs)
}

/// The other images' data directories that are on a mount, persistent ones first.
fn mounted_candidates(draft: &Draft, host: &Host) -> Vec<String> {
    // The host name may change with the container, so wurstmeister's directory counts only if it exists.
    let wurstmeister = Some(format!("/kafka/kafka-logs-{}", host.name)).filter(|dir| host.path(dir).exists());
    let debezium = format!("/kafka/data/{}", draft.node_id());
    let mut dirs: Vec<String> = OF_OTHER_IMAGES
        .map(str::to_owned)
        .into_iter()
        .chain(wurstmeister)
        .chain([debezium])
        .collect();
    // All of /tmp is often mounted as scratch space.
    let tmp_is_scratch = is_persistent(host, OWN) || !is_persistent(host, "/tmp");
    let is_in_tmp = |dir: &str| host.mount_of(dir).is_some_and(|mount| mount.point == Path::new("/tmp"));
    dirs.retain(|dir| host.mount_of(dir).is_some() && !(tmp_is_scratch && is_in_tmp(dir)));
    dirs.sort_by_key(|dir| (!is_persistent(host, dir), is_in_tmp(dir)));
    dirs
}

fn check_writable(dir: &Path) -> Result<()> {
    let Some((existing, owner)) = dir.ancestors().find_map(|path| Some((path, path.metadata().ok()?))) else {
        return Ok(());
    };
    let (user, dir) = (rustix::process::geteuid().as_raw(), dir.display());
    match rustix::fs::access(existing, Access::WRITE_OK | Access::EXEC_OK) {
        Ok(()) => Ok(()),
        Err(Errno::ACCESS) if owner.uid() != user => bail!(
            "user {user} cannot write the data directory {dir}, because {} belongs to user {uid}. Give the directory to user {user}, or \
             add this line to the service:\n    user: \"{uid}:{gid}\"",
            existing.display(),
            uid = owner.uid(),
            gid = owner.gid()
        ),
        Err(error) => bail!("cannot write the data directory {dir}: {error}. Mount a writable volume there, or set KAFKA_LOG_DIRS"),
    }
}
