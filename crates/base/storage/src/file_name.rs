//! The names of the files in a partition's directory. A segment's files have its base offset in twenty digits, and an extension.

use dohle_protocol::id::Offset;

pub const LOG: &str = "log";
pub const OFFSET_INDEX: &str = "index";
pub const TIME_INDEX: &str = "timeindex";
pub const TXN_INDEX: &str = "txnindex";
pub const SNAPSHOT: &str = "snapshot";
pub const RESUME: &str = "resume";
pub const PARTITION_METADATA: &str = "partition.metadata";
pub const LEADER_EPOCH_CHECKPOINT: &str = "leader-epoch-checkpoint";
pub const MANIFEST: &str = "dohle.manifest";
/// An empty marker file, which shows that the log's list of segments (its manifest) is maintained, or is written by the first sync.
pub const MANIFEST_GUARD: &str = "dohle.manifest.guard";
/// The marker files, one of which must exist for a log's list of segments to be trusted. Release 0.5.0 knows only the second name; earlier
/// releases, which do not maintain the list, remove that file at startup.
pub const MANIFEST_GUARDS: [&str; 2] = [MANIFEST_GUARD, "dohle.manifest.guard.tmp"];
/// The temporary name of a log's first manifest if it is written at shutdown, until the files that it lists are durable.
pub const CLOSED_MANIFEST: &str = "dohle.manifest.closed.tmp";
/// A marker file that exists while the log is known to have lost records.
pub const RECORDS_LOST: &str = "records-lost";
/// An empty file that exists while every record that the replica has let count as committed is synced.
pub const DURABLE_MARK: &str = "durable";
/// Says how much of a replica's copy has come from logs that were compacted.
pub const COMPACTED_PREFIX: &str = "compacted-prefix";

/// The suffix of a deleted segment's files. They are removed after a delay, or at the next start.
pub const DELETED: &str = ".deleted";
/// The suffix of files that the cleaner is still writing. Recovery discards them.
pub const CLEANED: &str = ".cleaned";
/// The suffix of complete cleaned files that are about to replace their source segments.
pub const SWAP: &str = ".swap";

/// The suffix of possibly valid batches that recovery has truncated with a torn tail. Only an operator removes these files.
pub const CUT: &str = ".cut";

/// The extensions of a segment's files. The log file comes last: a segment exists if and only if that file does.
pub const SEGMENT: [&str; 4] = [OFFSET_INDEX, TIME_INDEX, TXN_INDEX, LOG];

/// The extensions of a segment's indexes, which are useless without its log file.
pub const INDEXES: [&str; 3] = [OFFSET_INDEX, TIME_INDEX, TXN_INDEX];

/// The name of a segment's file, such as `00000000000000000042.log`.
pub fn of(offset: Offset, extension: &str) -> String {
    format!("{:020}.{extension}", offset.0)
}

/// Splits a name that [`of`] has made into its offset and extension.
pub fn parse(name: &str) -> Option<(Offset, &str)> {
    let (digits, extension) = name.split_once('.')?;
    if digits.len() != 20 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    Some((Offset(digits.parse().ok()?), extension))
}

/// Whether `name` is that of a log's file, including temporary and deleted ones.
pub(crate) fn is_of_a_log(name: &str) -> bool {
    let is_segments = parse(name).is_some_and(|(_, rest)| {
        let extension = rest.split_once('.').map_or(rest, |(extension, _)| extension);
        SEGMENT.contains(&extension) || [SNAPSHOT, RESUME].contains(&extension)
    });
    let plain = name.strip_suffix(".tmp").unwrap_or(name);
    is_segments
        || name.starts_with(MANIFEST)
        || [
            PARTITION_METADATA,
            LEADER_EPOCH_CHECKPOINT,
            RECORDS_LOST,
            DURABLE_MARK,
            COMPACTED_PREFIX,
        ]
        .contains(&plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_carry_the_offset_in_twenty_digits() {
        assert_eq!(of(Offset(42), LOG), "00000000000000000042.log");
        assert_eq!(parse("00000000000000000042.log"), Some((Offset(42), "log")));
        for ours in [
            "00000000000000000042.log",
            "00000000000000000042.txnindex.3.deleted",
            "00000000000000000042.snapshot",
            "leader-epoch-checkpoint.tmp",
            "partition.metadata",
        ] {
            assert!(is_of_a_log(ours), "{ours}");
        }
        for foreign in ["notes.txt", "42.log", "00000000000000000042.pdf", "meta.properties"] {
            assert!(!is_of_a_log(foreign), "{foreign}");
        }
        assert_eq!(parse("00000000000000000042.log.deleted"), Some((Offset(42), "log.deleted")));
        for foreign in [
            "42.log",
            "foo",
            "partition.metadata",
            "-0000000000000000042.log",
            "99999999999999999999.log",
            ".log",
        ] {
            assert_eq!(parse(foreign), None, "{foreign}");
        }
    }
}
