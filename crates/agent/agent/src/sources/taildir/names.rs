//! The names that logrotate, Log4j and Logback give to rotated files.

use std::borrow::Cow;
use std::collections::HashMap;
use std::path::{Path, PathBuf};

const SEPARATORS: [char; 3] = ['.', '-', '_'];

const COMPRESSED: [&str; 6] = [".gz", ".bz2", ".xz", ".zst", ".zip", ".lz4"];

/// How sure it is that a file is a rotated file of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Likeness {
    Unrelated,
    Possible,
    Certain,
}

/// The names that this may be a rotated file of: `app.log` for `app.log.1`, `app.log-20240131.gz`, `app.1.log` and `app-2024-01-31-1.log.gz`.
pub(super) fn originals(name: &str) -> Vec<String> {
    let mut found = Vec::new();
    let plain = name.strip_suffix(".gz").unwrap_or(name);
    let is_compressed = plain != name;
    if is_compressed {
        found.push(plain.to_owned());
    }
    found.extend(without_number(plain, is_compressed).map(str::to_owned));
    if let Some((stem, extension)) = plain.rsplit_once('.')
        && extension.starts_with(|first: char| first.is_ascii_alphabetic())
    {
        found.extend(without_number(stem, is_compressed).map(|stem| format!("{stem}.{extension}")));
    }
    found
}

/// `name` without a counter or a date at its end. `worker-2` and `app.8080` are more likely the logs of other processes.
fn without_number(name: &str, is_compressed: bool) -> impl Iterator<Item = &str> {
    let is_numeric = |letter: char| letter.is_ascii_digit() || SEPARATORS.contains(&letter);
    let start = name.trim_end_matches(is_numeric).len().max(1);
    name.rmatch_indices(SEPARATORS).filter_map(move |(at, separator)| {
        let digits = digits(&name[at..]);
        let is_counter = (1..=3).contains(&digits) && (separator == "." || is_compressed);
        (at >= start && (is_counter || digits >= 8)).then(|| &name[..at])
    })
}

/// Whether `copy` is a likely name for a copy of `original`. Only the content can prove it.
pub(super) fn suggests_copy(copy: &Path, original: &Path) -> bool {
    let (copy, original) = (of(copy), of(original));
    if copy
        .strip_prefix(&*original)
        .is_some_and(|rest| rest.starts_with(|first: char| !first.is_alphanumeric()))
    {
        return true;
    }
    let family = if copy.ends_with(".gz") && copy != original {
        originals(&original)
    } else {
        Vec::new()
    };
    originals(&copy).iter().any(|name| *name == original || family.contains(name))
}

/// Finds the files for which [`suggests_copy`] holds without trying each.
pub(super) struct CopyIndex<T> {
    by_original: HashMap<String, Vec<T>>,
    /// A gzip file may also be a copy of another rotated file of its log.
    gzipped_by_log: HashMap<String, Vec<T>>,
}

impl<T: Copy + Ord> CopyIndex<T> {
    pub(super) fn new<'a>(files: impl IntoIterator<Item = (T, &'a Path)>) -> CopyIndex<T> {
        let (mut by_original, mut gzipped_by_log) = (HashMap::<_, Vec<T>>::new(), HashMap::<_, Vec<T>>::new());
        for (key, path) in files {
            let name = of(path);
            let originals = originals(&name);
            if name.ends_with(".gz") {
                for log in &originals {
                    gzipped_by_log.entry(log.clone()).or_default().push(key);
                }
            }
            let separators = name.match_indices(|letter: char| !letter.is_alphanumeric());
            for original in separators.map(|(at, _)| name[..at].to_owned()).chain(originals) {
                by_original.entry(original).or_default().push(key);
            }
        }
        CopyIndex {
            by_original,
            gzipped_by_log,
        }
    }

    /// In ascending order. May include a gzip file of the same name as `original`.
    pub(super) fn copies_of(&self, original: &Path) -> Vec<T> {
        let name = of(original);
        let gzipped = originals(&name).into_iter().filter_map(|log| self.gzipped_by_log.get(&log));
        let mut copies: Vec<T> = gzipped.chain(self.by_original.get(&*name)).flatten().copied().collect();
        copies.sort_unstable();
        copies.dedup();
        copies
    }
}

/// Whether the name ends with a counter, a date or `.gz`, so that nobody is expected to write to the file.
pub(super) fn is_archive(path: &Path) -> bool {
    let name = of(path);
    name.ends_with(".gz") || without_number(&name, false).next().is_some()
}

/// Whether a name like that of a rotated file is as likely that of another log: it still ends with the log's extension, after a counter.
pub(super) fn may_be_live(path: &Path) -> bool {
    let name = of(path);
    let mut parts = name.rsplit('.').map(shape);
    parts.next().is_some_and(|extension| extension != "#") && parts.next().is_some_and(|counter| counter == "#")
}

/// Whether the names differ only in their numbers and their compression.
pub(super) fn is_same_scheme(one: &Path, other: &Path) -> bool {
    shape(uncompressed(&of(one))) == shape(uncompressed(&of(other)))
}

/// The path, and those that it may be a rotated file of.
pub(super) fn family(path: &Path) -> Vec<PathBuf> {
    let originals = originals(&of(path)).into_iter().map(|name| path.with_file_name(name));
    originals.chain([path.to_owned()]).collect()
}

/// Compares `path` with `first`, which is older and known to be a rotated file of `log`.
pub(super) fn likeness(path: &Path, first: &Path, log: &Path) -> Likeness {
    let (name, first_name, log_name) = (of(path), of(first), of(log));
    let (name, first_name) = (uncompressed(&name), uncompressed(&first_name));
    let [folder, first_folder] = [path, first].map(|path| of(path.parent().unwrap_or(path)));
    let is_same_folder = path.parent() == first.parent();
    let is_parallel = path.ancestors().nth(2) == first.ancestors().nth(2) && shape(&folder) == shape(&first_folder);
    if shape(name) != shape(first_name) || !(is_same_folder || is_parallel) {
        return Likeness::Unrelated;
    }
    // Digits in the log's own name tell it from other logs.
    let stem = match log_name.rsplit_once('.') {
        Some((stem, extension)) if !stem.is_empty() && digits(extension) == 0 => stem,
        _ => &*log_name,
    };
    let [rest, first_rest] = [name, first_name].map(|name| name.strip_prefix(stem).filter(|rest| rest.starts_with(SEPARATORS)));
    let rest = match (rest, first_rest) {
        (Some(rest), Some(_)) => rest,
        (None, Some(_)) => return Likeness::Unrelated,
        (_, None) => return Likeness::Possible,
    };
    let is_dated_folder = digits(&folder) >= 6 && !folder.contains(char::is_alphabetic);
    let has_counter = shape(rest).split('.').any(|part| part == "#");
    let is_no_live_log = is_compressed(path) || has_counter || digits(rest) >= 8;
    // Files are compressed oldest first, so this may be an old one that got a new modification time.
    let is_out_of_order = is_compressed(path) && !is_compressed(first);
    if (is_same_folder || is_dated_folder) && is_no_live_log && !is_out_of_order {
        Likeness::Certain
    } else {
        Likeness::Possible
    }
}

/// Like [`originals`], but also for any compression, logrotate's `addextension .old`, and times such as `2024-01-31T10-00`.
pub(super) fn may_be_rotated(path: &Path, log: &Path) -> bool {
    let name = of(path);
    let plain = uncompressed(&name).trim_end_matches(".old").replace('T', "-");
    let name = if is_compressed(path) { plain + ".gz" } else { plain };
    originals(&name).contains(&of(log).replace('T', "-"))
}

pub(super) fn is_compressed(path: &Path) -> bool {
    let name = of(path);
    uncompressed(&name).len() < name.len()
}

fn uncompressed(name: &str) -> &str {
    COMPRESSED.iter().find_map(|suffix| name.strip_suffix(*suffix)).unwrap_or(name)
}

/// Replaces a number of up to three digits with one `#`, and a longer one with one for each digit: `app.8080` is not like `app.1`.
fn shape(name: &str) -> String {
    let letters: Vec<char> = name.chars().collect();
    let runs = letters.chunk_by(|one, next| one.is_ascii_digit() && next.is_ascii_digit());
    runs.map(|run| match run {
        [letter] if !letter.is_ascii_digit() => letter.to_string(),
        _ => "#".repeat(if run.len() <= 3 { 1 } else { run.len() }),
    })
    .collect()
}

fn digits(text: &str) -> usize {
    text.bytes().filter(u8::is_ascii_digit).count()
}

pub(super) fn of(path: &Path) -> Cow<'_, str> {
    path.file_name().unwrap_or_default().to_string_lossy()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_files_are_distinguished_from_the_logs_of_others() {
        let is_rotated = |name: &str| originals(name).contains(&"app.log".to_owned());
        let rotated = "app.log.1 app.log.12.gz app.log.gz app.log-20240131 app.log.2024-01-31_13 app.1.log app-2024-01-31.log app-1.log.gz";
        for name in rotated.split(' ') {
            assert!(is_rotated(name) && suggests_copy(Path::new(name), Path::new("app.log")), "{name}");
        }
        for name in "app.log app-2.log app2.log app.8080.log app.log.31337 app.log.bak app.logs.1 .1 .gz é.1 ...".split(' ') {
            assert!(!is_rotated(name), "{name}");
        }
        assert!(suggests_copy(Path::new("app.log.2.gz"), Path::new("app.log.1")));
        assert!(!suggests_copy(Path::new("job-10"), Path::new("job-1")));
        assert!(!suggests_copy(Path::new("app.log"), Path::new("app.log")));
    }

    #[test]
    fn the_index_finds_the_likely_copies_and_no_others() {
        let endings = ".log .log.1 .log.1.gz .log.2.gz .log.gz .log-20240131 .log.bak .log~ .logs .1.log -2024-01-31-1.log.gz -1.log";
        let names =
            ["app", "app2", "app-2", "é"].map(|stem| endings.split(' ').map(move |ending| PathBuf::from(format!("{stem}{ending}"))));
        let paths: Vec<PathBuf> = names.into_iter().flatten().collect();
        let index = CopyIndex::new(paths.iter().map(PathBuf::as_path).enumerate());
        for original in &paths {
            let mut found = index.copies_of(original);
            found.retain(|at| paths[*at] != *original);
            let expected = (0..paths.len()).filter(|at| suggests_copy(&paths[*at], original));
            assert_eq!(found, Vec::from_iter(expected), "{}", original.display());
        }
    }

    #[test]
    fn later_rotations_are_distinguished_from_the_files_of_other_logs() {
        use Likeness::{Certain, Possible, Unrelated};
        for (log, first, other, expected) in [
            ("app1.log", "old/app1.log.10.gz", "old/app1.log.9", Certain),
            ("app1.log", "old/app1.log.2.gz", "old/app2.log.1.gz", Unrelated),
            ("app1.log", "old/app1.log.2.gz", "old/app10.log.1.gz", Unrelated),
            ("app.log", "old/app.log.2", "other/app.log.1", Unrelated),
            ("app.log", "app.log.2", "old/app.log.1", Unrelated),
            ("app.log", "app.log.2", "app.log.31337", Unrelated),
            ("app.5555", "app.5555.2.old", "app.6666.1.old", Unrelated),
            ("app.log", "app-20240131T10.log", "app-2-20240131T11.log", Unrelated),
            ("app.log", "app-1.log", "app-2.log", Possible),
            ("app.log", "archive.1", "archive.2", Possible),
            ("app.log", "host1/app.log.1", "host2/app.log.1", Possible),
            ("app.log", "old/app.log.1", "old/app.log.2.gz", Possible),
        ] {
            let [log, first, other] = [log, first, other].map(|name| Path::new("/logs").join(name));
            assert_eq!(likeness(&other, &first, &log), expected, "{}", other.display());
        }
    }
}
