//! Scales the node's memory budgets down to the limit of its cgroup, and its caches up to the machine's cores and memory.
//!
//! These belong to the process, so they are global. Until [`follow_cgroup`] is called, as in tests and in the simulator, nothing is scaled.

use std::path::Path;
use std::sync::OnceLock;

use crate::limits::{CACHE_FACTOR_MAX, CORES_PER_CACHE_FACTOR, MEMORY_SCALING_RANGE};

/// Version 1 of cgroups reports a number above this if there is no limit.
const NO_CGROUP_LIMIT: u64 = 1 << 62;

static LIMIT: OnceLock<Option<u64>> = OnceLock::new();
static CACHE_FACTOR: OnceLock<usize> = OnceLock::new();

/// Reads the limit and the machine's size. Call it before the configuration is loaded.
pub fn follow_cgroup() {
    LIMIT.get_or_init(|| {
        let read = |path: &Path| std::fs::read_to_string(path).ok();
        let limit = cgroup_limit(read);
        // A pod without a limit sees the whole machine, of which it may have requested very little.
        let is_share_unknown = limit.is_none_or(|limit| limit >= NO_CGROUP_LIMIT) && std::env::var_os("KUBERNETES_SERVICE_HOST").is_some();
        let meminfo = read(Path::new("/proc/meminfo")).filter(|_| !is_share_unknown);
        let installed = meminfo.and_then(|text| installed_bytes(&text));
        // This takes the cgroup's CPU quota and the process's affinity into account.
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        CACHE_FACTOR.get_or_init(|| cache_factor_of(cores, installed, limit));
        limit.filter(|limit| limit < MEMORY_SCALING_RANGE.end())
    });
}

/// The limit in bytes, if it is low enough to reduce the budgets.
pub fn limit() -> Option<u64> {
    LIMIT.get().copied().flatten()
}

/// The size of a budget that has `full` bytes without a limit.
pub fn budget(full: usize) -> usize {
    limit().map_or(full, |limit| scale(full, limit))
}

/// How many times their base size the caches may be on this machine. It is 1 on a small machine.
pub fn cache_factor() -> usize {
    CACHE_FACTOR.get().copied().unwrap_or(1)
}

fn cache_factor_of(cores: usize, installed: Option<u64>, limit: Option<u64>) -> usize {
    // MemTotal leaves out a few percent that the firmware and the kernel reserve.
    let bytes = installed.map_or(0, |installed| {
        installed.saturating_add(installed / 16).min(limit.unwrap_or(u64::MAX))
    });
    let by_memory = usize::try_from(bytes / MEMORY_SCALING_RANGE.end()).unwrap_or(usize::MAX);
    by_memory.min(cores / CORES_PER_CACHE_FACTOR).clamp(1, CACHE_FACTOR_MAX)
}

/// The machine's memory, from the text of `/proc/meminfo`.
fn installed_bytes(meminfo: &str) -> Option<u64> {
    let total = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    total.strip_suffix("kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

fn scale(full: usize, limit: u64) -> usize {
    let (lowest, highest) = MEMORY_SCALING_RANGE.into_inner();
    (full as u128 * u128::from(limit.clamp(lowest, highest)) / u128::from(highest)) as usize
}

/// The lowest limit of this process's cgroup and its ancestors, in version 1 or 2. A container without a cgroup namespace sees the host's
/// path, but has its own cgroup mounted as the root, which is the last ancestor.
fn cgroup_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let mut limits = Vec::new();
    for line in read(Path::new("/proc/self/cgroup"))?.lines() {
        let (mount, files, path): (_, &[&str], _) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", path] => ("/sys/fs/cgroup", &["memory.max", "memory.high"], path),
            [_, names, path] if names.split(',').any(|name| name == "memory") => {
                ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"], path)
            }
            _ => continue,
        };
        for cgroup in Path::new(path.trim_start_matches('/')).ancestors() {
            let directory = Path::new(mount).join(cgroup);
            // Without a limit, version 2 has the word "max".
            limits.extend(
                files
                    .iter()
                    .filter_map(|file| read(&directory.join(file))?.trim().parse::<u64>().ok()),
            );
        }
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limit_of(membership: &str, files: &[(&str, &str)]) -> Option<u64> {
        cgroup_limit(|path| match path.strip_prefix("/sys/fs/cgroup") {
            Ok(below) => files
                .iter()
                .find(|(name, _)| Path::new(name) == below)
                .map(|(_, text)| format!("{text}\n")),
            Err(_) => Some(membership.to_owned()),
        })
    }

    #[test]
    fn the_lowest_limit_of_the_cgroup_and_its_ancestors_applies() {
        let files = [
            ("a/b:c/memory.max", "max"),
            ("a/b:c/memory.high", "700"),
            ("a/memory.max", "500"),
            ("d/memory.max", "1"),
        ];
        assert_eq!(limit_of("0::/a/b:c\n", &files), Some(500));
        assert_eq!(limit_of("0::/a/b:c\n", &files[..2]), Some(700));
        assert_eq!(limit_of("0::/a/b:c\n", &files[..1]), None);
    }

    #[test]
    fn a_container_finds_its_limit_at_the_root_of_the_mount() {
        assert_eq!(limit_of("0::/\n", &[("memory.max", "9")]), Some(9));
        let hybrid = "5:cpu:/docker/f00\n4:memory,pids:/docker/f00\n0::/\n";
        assert_eq!(limit_of(hybrid, &[("memory/memory.limit_in_bytes", "9")]), Some(9));
    }

    #[test]
    fn missing_or_malformed_files_mean_no_limit() {
        assert_eq!(cgroup_limit(|_| None), None);
        assert_eq!(limit_of("\n:\nmemory\n0::/\n", &[("memory.max", "-1"), ("memory.high", "")]), None);
    }

    #[test]
    fn caches_grow_with_the_scarcer_of_cores_and_memory() {
        for (cores, installed_gib, limit_gib, factor) in [
            (1, Some(1), None, 1),
            (2, Some(256), None, 1),
            (8, Some(32), None, 4),
            (64, Some(32), None, 8),
            (64, Some(256), Some(8), 2),
            (64, Some(256), Some(1), 1),
            (64, Some(8), Some(1 << 30), 2),
            (256, Some(1024), None, CACHE_FACTOR_MAX),
            (64, None, Some(1 << 30), 1),
        ] {
            let [installed, limit] = [installed_gib, limit_gib].map(|gib: Option<u64>| gib.map(|gib| gib << 30));
            assert_eq!(
                cache_factor_of(cores, installed, limit),
                factor,
                "{cores} {installed_gib:?} {limit_gib:?}"
            );
        }
    }

    #[test]
    fn reserved_memory_does_not_make_a_machine_count_as_smaller() {
        assert_eq!(cache_factor_of(16, Some(31_000 << 20), None), 8);
        assert_eq!(cache_factor_of(16, Some(28 << 30), None), 7);
    }

    #[test]
    fn the_installed_memory_is_read_in_kibibytes() {
        assert_eq!(
            installed_bytes("MemTotal:       24680448 kB\nMemFree: 1 kB\n"),
            Some(24_680_448 << 10)
        );
        assert_eq!(["", "MemTotal: many kB", "MemTotal: 5"].map(installed_bytes), [None; 3]);
    }

    #[test]
    fn budgets_are_proportional_to_the_limit_within_bounds() {
        let mebibytes = [0, 128 << 20, 1 << 30, 4 << 30, u64::MAX].map(|limit| scale(256 << 20, limit) >> 20);
        assert_eq!(mebibytes, [8, 8, 64, 256, 256]);
    }
}
