//! Rotation by copy and by gzip, full channels, restarts, and whose positions are whose.

use super::*;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::time::SystemTime;

const NONE: [&str; 0] = [];

/// A folder with `app.log`.
struct Logs {
    folder: tempfile::TempDir,
    losses: Losses,
}

impl Logs {
    fn new() -> Logs {
        let (folder, losses) = (tempfile::tempdir().unwrap(), Losses::default());
        Logs { folder, losses }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn start(&self, pattern: &str, pairs: &[(&str, &str)]) -> Tail {
        start(source(self.folder.path(), pattern, pairs), &self.losses, 100)
    }

    fn write(&self, text: &str) {
        append(&self.path("app.log"), text);
    }

    fn copy_and_truncate(&self, copy: &str) {
        let text = fs::read(self.path("app.log")).unwrap();
        fs::write(self.path(copy), if copy.ends_with(".gz") { gzip(&text) } else { text }).unwrap();
        fs::write(self.path("app.log"), "").unwrap();
    }

    /// Runs the source on this text, and dates its stop to minute 10.
    fn stop_after(&self, text: &str) {
        self.write(text);
        let mut tail = self.start("app\\.log", &[]);
        assert_eq!(read(&mut tail).len(), text.lines().count());
        tail.stop();
        self.date("positions.json", 10);
    }

    fn archive(&self, name: &str, text: &[u8], minute: u64) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), if name.ends_with(".gz") { gzip(text) } else { text.to_vec() }).unwrap();
        self.date(name, minute);
    }

    /// Sets the modification time to a minute of the last hour.
    fn date(&self, name: &str, minute: u64) {
        let time = SystemTime::now() - Duration::from_secs(60 * (60 - minute));
        fs::File::open(self.path(name)).unwrap().set_modified(time).unwrap();
    }
}

fn numbered(word: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{word} {number:0100}")).collect()
}

fn text(lines: &[String]) -> String {
    lines.join("\n") + "\n"
}

#[test]
fn a_copy_is_followed_wherever_it_is_while_a_batch_waits() {
    for copy in ["app.log.1", "app.log.1.gz", "old/app.log-20240131.gz", "backup"] {
        let (logs, before) = (Logs::new(), numbered("before", 6000));
        fs::create_dir(logs.path("old")).unwrap();
        logs.write(&text(&before));
        let mut tail = logs.start("app\\.log", &[("fileHeader", "true")]);
        let first = tail.next_after_scan().unwrap();
        logs.copy_and_truncate(copy);
        logs.write("after\n");
        tail.scan();
        tail.commit();
        let second = tail.next_after_scan().unwrap();
        tail.commit();
        let (one, other) = (&first.events()[0].headers, &second.events()[0].headers);
        assert_eq!((&one["file"], &one["id"][..32]), (&other["file"], &other["id"][..32]));
        // The position in the copy outlasts a restart.
        tail.stop();
        let found = [bodies(&first), bodies(&second), read(&mut logs.start("app\\.log", &[]))].concat();
        assert!(
            found == [before, vec!["after".to_owned()]].concat(),
            "{copy}: {} lines",
            found.len()
        );
        assert_eq!(lost(&logs.losses), (0, 0), "{copy}");
    }
}

#[test]
fn what_is_in_no_copy_is_counted_while_the_batch_still_waits() {
    let logs = Logs::new();
    logs.write("in flight\n");
    let mut tail = logs.start("app\\.log", &[]);
    tail.next_after_scan().unwrap();
    logs.write("unread\n");
    tail.scan();
    fs::write(logs.path("app.log"), "").unwrap();
    (0..5).for_each(|_| tail.scan());
    assert_eq!(lost(&logs.losses), (1, 7));
    tail.commit();
    assert_eq!((read(&mut tail), lost(&logs.losses)), (vec![], (1, 7)));
}

#[test]
fn lines_between_the_copy_and_the_truncation_are_counted() {
    let (logs, copied) = (Logs::new(), numbered("copied", 20));
    logs.write(&text(&copied));
    let mut tail = logs.start("app\\.log", &[]);
    tail.scan();
    fs::copy(logs.path("app.log"), logs.path("app.log.1")).unwrap();
    logs.write("late\n");
    tail.scan();
    fs::write(logs.path("app.log"), "").unwrap();
    assert_eq!((read(&mut tail), lost(&logs.losses)), (copied, (1, 5)));
}

#[test]
fn files_with_the_same_banner_are_distinguished() {
    let (logs, banner) = (Logs::new(), text(&numbered("banner", 20)));
    logs.write(&format!("{banner}one\n"));
    let mut tail = logs.start("app\\.log", &[]);
    assert_eq!(read(&mut tail).len(), 21);
    logs.copy_and_truncate("app.log.1");
    logs.write(&format!("{banner}two\nthree\n"));
    assert_eq!(read(&mut tail)[20..], ["two", "three"]);
}

#[test]
fn rotations_while_stopped_are_read_and_older_archives_are_not() {
    let logs = Logs::new();
    fs::write(logs.path("app.log.7"), "ancient\n").unwrap();
    fs::write(logs.path("app.log.8.gz"), gzip(b"more ancient\n")).unwrap();
    logs.write("1\n");
    let pairs = [("skipToEnd", "true")];
    assert_eq!(read(&mut logs.start("app\\.log", &pairs)), NONE);
    fs::write(logs.path("app.log.9.gz"), gzip(b"ancient\n")).unwrap();
    fs::remove_file(logs.path("app.log.7")).unwrap();
    for (line, copy) in [("2\n", "app.log.2.gz"), ("3\n", "app.log.1")] {
        logs.write(line);
        logs.copy_and_truncate(copy);
    }
    logs.write("4\n");
    let mut found = read(&mut logs.start("app\\.log", &pairs));
    found.sort();
    assert_eq!(found, ["2", "3", "4"]);
    assert_eq!((read(&mut logs.start("app\\.log", &pairs)), lost(&logs.losses)), (vec![], (0, 0)));
    // Nobody knows what was appended before this.
    fs::write(logs.path("app.log"), "five\n").unwrap();
    assert_eq!(read(&mut logs.start("app\\.log", &pairs)), ["five"]);
    assert_eq!(lost(&logs.losses), (1, 0));
}

#[test]
fn later_rotations_are_read_in_order_under_any_naming_scheme() {
    // An old archive, three rotations, and a file of another log.
    for scheme in [
        "old/app.log.4.gz old/app.log.3.gz old/app.log.2.gz old/app.log.1 old/app2.log.1",
        "app.log.4.old app.log.3.old app.log.2.old app.log.1.old app.err.1.old",
        "2024-01/app-1.log.gz 2024-01/app-2.log.gz 2024-01/app-3.log.gz 2024-02/app-1.log.gz other/app-1.log.gz",
        "app-20240131T08.000.log.gz app-20240131T09.000.log.gz app-20240131T10.000.log.gz app-20240131T11.000.log app-2-20240131T11.000.log",
    ] {
        let (logs, seen) = (Logs::new(), text(&numbered("seen", 2)));
        logs.stop_after(&seen);
        let texts = ["ancient\n", &format!("{seen}1\n"), "2\n", "3\n", "foreign\n"];
        for ((name, text), minute) in scheme.split(' ').zip(texts).zip([5, 20, 21, 22, 23]) {
            logs.archive(name, text.as_bytes(), minute);
        }
        fs::write(logs.path("app.log"), "4\n").unwrap();
        // What the first look has found outlasts a kill.
        logs.start("app\\.log", &[]).scan();
        assert_eq!(
            read(&mut logs.start("app\\.log", &[("idleTimeout", "0")])),
            ["1", "2", "3", "4"],
            "{scheme}"
        );
        assert_eq!(read(&mut logs.start("app\\.log", &[])), NONE, "{scheme}");
        assert_eq!(lost(&logs.losses), (0, 0), "{scheme}");
    }
}

#[test]
fn another_log_with_the_name_of_a_rotated_file_is_not_read() {
    for name in ["app.2.log", "app.log.2", "app-20240131.log"] {
        for is_stopped in [false, true] {
            let logs = Logs::new();
            logs.write("ours\n");
            logs.date("app.log", 5);
            let mut tail = logs.start("app\\.log", &[]);
            assert_eq!(read(&mut tail), ["ours"]);
            logs.archive(name, b"foreign\n", 60);
            if is_stopped {
                drop(tail);
                logs.date("positions.json", 10);
                tail = logs.start("app\\.log", &[]);
            }
            assert_eq!(read(&mut tail), NONE, "{name}");
            append(&logs.path(name), "foreign\n");
            logs.copy_and_truncate("app.log.1");
            logs.write("more\n");
            assert_eq!(read(&mut tail), ["more"], "{name}");
            tail.stop();
            assert_eq!((read(&mut logs.start("app\\.log", &[])), lost(&logs.losses)), (vec![], (0, 0)));
        }
    }
}

#[test]
fn a_counter_before_the_extension_is_a_rotation_only_if_the_log_is_rotated_so() {
    for (seen, copy, expected, losses) in [
        ("seen\n", "app.2.log", &["next", "last"][..], 0),
        ("seen\n", "app.log.1", &["last"], 0),
        ("", "app.log.1", &["last"], 1),
    ] {
        let logs = Logs::new();
        logs.stop_after(seen);
        fs::rename(logs.path("app.log"), logs.path(copy)).unwrap();
        logs.date(copy, 20);
        logs.archive("app.1.log", b"next\n", 21);
        logs.write("last\n");
        assert_eq!(read(&mut logs.start("app\\.log", &[])), expected, "{copy}");
        assert_eq!(lost(&logs.losses).0.min(1), losses, "{copy}");
    }
}

#[test]
fn a_file_group_that_can_match_nothing_is_refused() {
    for path in ["/var/log/app.log # the shop", "/var/log/*/app.log"] {
        let mut settings = Settings::of_pairs("a1.sources.r1", &[("filegroups", "f"), ("filegroups.f", path)]);
        groups(&mut settings);
        assert!(settings.has_errors(), "{path}");
    }
}

#[test]
fn a_later_rotation_is_read_once_or_else_recorded() {
    let (logs, seen) = (Logs::new(), text(&numbered("seen", 2)));
    logs.stop_after(&seen);
    logs.archive("old/app.log.4.gz", seen.as_bytes(), 20);
    logs.archive("old/app.log.3.xz", b"\xfd7zXZ\0\nnoise\n", 21);
    // This one is being compressed.
    logs.archive("old/app.log.2", b"1\n", 22);
    logs.archive("old/app.log.2.gz", b"1\n", 23);
    fs::write(logs.path("app.log"), "2\n").unwrap();
    assert_eq!(read(&mut logs.start("app\\.log", &[])), ["1", "2"]);
    assert_eq!((read(&mut logs.start("app\\.log", &[])), lost(&logs.losses)), (vec![], (1, 0)));
}

#[test]
fn unread_rotations_of_an_empty_log_are_recorded_once() {
    for (name, pattern, losses) in [
        ("app.log.2.bz2", "app\\.log", 1),
        ("app.log.2.bz2", "app.*", 1),
        ("app.log.2.zst", "app\\.log", 1),
        ("old/app.log.1", "app\\.log", 1),
        ("app.log.1.old", "app\\.log", 1),
        ("app-2024-01-31T10-00-01.000.log", "app\\.log", 1),
        ("app-2.log", "app\\.log", 0),
        ("other/app.log.1", "app\\.log", 0),
    ] {
        let logs = Logs::new();
        logs.stop_after("");
        // The stop must not predate the creation of the log.
        logs.date("positions.json", 60);
        logs.archive("app.log.3.bz2", b"BZh91AY&SY", 5);
        logs.archive("other/app.log", b"foreign\n", 5);
        logs.archive(name, b"BZh91AY&SY", 5);
        let stopped = fs::metadata(logs.path("positions.json")).unwrap().modified().unwrap();
        let archive = fs::File::open(logs.path(name)).unwrap();
        archive.set_modified(stopped + Duration::from_secs(2)).unwrap();
        assert_eq!(
            (read(&mut logs.start(pattern, &[])), lost(&logs.losses)),
            (vec![], (losses, 0)),
            "{name}"
        );
        logs.date(name, 59);
        assert_eq!(
            (read(&mut logs.start(pattern, &[])), lost(&logs.losses)),
            (vec![], (losses, 0)),
            "{name}"
        );
    }
}

#[test]
fn an_empty_log_that_was_rotated_out_of_existence_is_recorded() {
    for is_inode_reused in [false, true] {
        let logs = Logs::new();
        logs.stop_after("");
        logs.archive("app.log.1", b"1\n", 20);
        // The log is younger than the stop, as if it had reused the inode. Not every file system can tell.
        let is_detectable = !is_inode_reused || fs::metadata(logs.path("app.log")).unwrap().created().is_ok();
        if !is_inode_reused {
            logs.archive("new", b"", 21);
            fs::rename(logs.path("new"), logs.path("app.log")).unwrap();
        }
        logs.write("2\n");
        assert_eq!(read(&mut logs.start("app\\.log", &[])), ["1", "2"]);
        assert_eq!(lost(&logs.losses), (u64::from(is_detectable), 0));
    }
}

#[test]
fn archives_that_match_are_decompressed_or_skipped() {
    let logs = Logs::new();
    let lines = numbered("old", 3000);
    let packed = gzip(text(&lines).as_bytes());
    fs::write(logs.path("app.log.1.gz"), &packed[..packed.len() / 2]).unwrap();
    fs::write(logs.path("app.log.2.xz"), b"\xfd7zXZ\0\nnoise\n").unwrap();
    // Flume has sent the compressed bytes of this one, and its lines before that.
    fs::write(logs.path("app.log.3.gz"), gzip(b"sent\n")).unwrap();
    let inode = fs::metadata(logs.path("app.log.3.gz")).unwrap().ino();
    let flumes = format!(r#"[{{"inode":{inode},"pos":9,"file":"{}"}}]"#, logs.path("app.log.3.gz").display());
    fs::write(logs.path("positions.json"), flumes).unwrap();
    let mut tail = logs.start("app.*", &[]);
    let mut found = read(&mut tail);
    fs::write(logs.path("app.log.1.gz"), &packed).unwrap();
    found.extend(read(&mut tail));
    assert!(found == lines, "{} lines", found.len());
    drop(tail);
    let mut tail = logs.start("app.*", &[("idleTimeout", "0")]);
    assert_eq!((read(&mut tail), lost(&logs.losses)), (vec![], (0, 0)));
    fs::write(logs.path("app.cut.gz"), &gzip(b"whole\n")[..20]).unwrap();
    read(&mut tail);
    assert_eq!(lost(&logs.losses), (1, 0));
}

#[test]
fn beyond_the_limit_of_open_files_a_deleted_one_is_counted() {
    let logs = Logs::new();
    let names: Vec<PathBuf> = (0..10).map(|number| logs.path(&format!("{number}.log"))).collect();
    for (number, path) in names.iter().enumerate() {
        append(path, &format!("line {number}\n"));
    }
    let mut tail = start(source(logs.folder.path(), ".*log", &[]), &logs.losses, 4);
    tail.scan();
    names.iter().for_each(|path| fs::remove_file(path).unwrap());
    assert_eq!((read(&mut tail).len(), lost(&logs.losses)), (4, (6, 42)));
}

#[test]
fn an_unrelated_file_with_the_inode_of_an_empty_log_is_not_read() {
    for (name, expected) in [("secrets", &NONE[..]), ("app.log.pos", &NONE), ("old/app.log.1", &["text"])] {
        let logs = Logs::new();
        fs::create_dir(logs.path("old")).unwrap();
        logs.write("");
        let mut tail = logs.start("app\\.log", &[("idleTimeout", "0")]);
        assert_eq!(read(&mut tail), NONE);
        // The idle file is closed, so this is what a deletion and a reused inode look like.
        fs::rename(logs.path("app.log"), logs.path(name)).unwrap();
        append(&logs.path(name), "text\n");
        assert_eq!(read(&mut tail), expected, "{name}");
        assert_eq!(lost(&logs.losses), (0, 0), "{name}");
    }
}

#[test]
fn a_writer_that_does_not_append_leaves_no_nul_bytes_in_events() {
    let logs = Logs::new();
    logs.write("1\n");
    let mut tail = logs.start("app\\.log", &[]);
    assert_eq!(read(&mut tail), ["1"]);
    logs.copy_and_truncate("app.log.1");
    let writer = OpenOptions::new().write(true).open(logs.path("app.log")).unwrap();
    writer.write_all_at(b"2\n", 100_000).unwrap();
    assert_eq!(read(&mut tail), ["2"]);
}

#[test]
fn an_unfinished_stack_trace_outlasts_a_kill() {
    let logs = Logs::new();
    let pairs = [
        ("multiline", "true"),
        ("multilinePattern", "^\\s"),
        ("multilinePatternBelong", "previous"),
    ];
    logs.write("one\ntwo\n at a\n");
    assert_eq!(read(&mut logs.start("app\\.log", &pairs)), ["one"]);
    logs.write(" at b\nthree\n at c\n");
    let mut tail = logs.start("app\\.log", &pairs);
    assert_eq!(read(&mut tail), ["two\n at a\n at b"]);
    tail.choices.idle_timeout = Duration::ZERO;
    assert_eq!(read(&mut tail), ["three\n at c"]);
}

#[test]
fn sources_that_name_one_position_file_keep_each_others_positions() {
    let logs = Logs::new();
    let mut tails = ["a", "b"].map(|name| {
        append(&logs.path(name), "1\n");
        logs.start(name, &[])
    });
    tails.iter_mut().for_each(|tail| assert_eq!(read(tail), ["1"]));
    for name in ["a", "b"] {
        assert_eq!(read(&mut logs.start(name, &[])), NONE);
    }
}

#[test]
fn a_source_keeps_the_position_of_another_sources_file_that_has_lost_its_name() {
    let logs = Logs::new();
    logs.write("1\n");
    let mut first = logs.start("app\\.log", &[]);
    assert_eq!(read(&mut first), ["1"]);
    logs.write("2\n");
    first.stop();
    fs::rename(logs.path("app.log"), logs.path("app.log.1")).unwrap();
    append(&logs.path("other"), "x\n");
    assert_eq!(read(&mut logs.start("other", &[])), ["x"]);
    assert_eq!(read(&mut logs.start("app\\.log", &[])), ["2"]);
}

#[test]
fn each_source_has_a_default_position_file_that_starts_from_the_shared_one() {
    let logs = Logs::new();
    let start = |name: &str, pattern: &str| {
        let mut source = source(logs.folder.path(), pattern, &[]);
        let (folder, name) = (logs.path(".flume"), name.to_owned());
        source.choices.position_file = Location::Default {
            folder,
            former: name.clone(),
            source: name,
        };
        try_start(source, &logs.losses, 100)
    };
    logs.write("1\n2\n");
    let inode = fs::metadata(logs.path("app.log")).unwrap().ino();
    let (path, crc) = (logs.path("app.log"), fingerprint::checksum(b"1\n"));
    let released = format!(r#"[{{"inode":{inode},"pos":2,"file":{path:?},"headBytes":2,"headCrc":{crc}}}]"#);
    fs::create_dir(logs.path(".flume")).unwrap();
    fs::write(logs.path(".flume/taildir_position.json"), released).unwrap();
    let mut first = start("a1.r1", "app.log").unwrap();
    assert_eq!(read(&mut first), ["2"]);
    assert_eq!(read(&mut start("a1.r2", "app.log").unwrap()), ["2"]);
    let refusal = start("a1.r1", "app.log").err().unwrap().to_string();
    assert!(refusal.contains("in use by another agent"), "{refusal}");
    // Another agent with the same names follows other files.
    append(&logs.path("other"), "x\n");
    assert_eq!(read(&mut start("a1.r1", "other").unwrap()), ["x"]);
    first.stop();
    logs.write("3\n");
    assert_eq!(read(&mut start("a1.r1", ".*log").unwrap()), ["3"]);
}

#[test]
fn default_positions_belong_to_one_pipeline_and_survive_the_upgrade() {
    let logs = Logs::new();
    let run = |agent: &str| {
        let mut source = source(logs.folder.path(), "app.log", &[]);
        source.choices.position_file = Location::Default {
            folder: logs.path(".flume"),
            source: format!("{agent}.r1"),
            former: "a1.r1".to_owned(),
        };
        let mut tail = start(source, &logs.losses, 100);
        let lines = read(&mut tail);
        tail.stop();
        lines
    };
    logs.write("1\n");
    assert_eq!(run("a1"), ["1"]);
    assert_eq!(run("a1~2"), ["1"]);
    // As 0.7.0 has left them.
    let paths = fs::read_dir(logs.path(".flume/taildir"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    for path in paths.filter(|path| path.extension().unwrap() == "owned") {
        fs::remove_file(path).unwrap();
    }
    logs.write("2\n");
    assert_eq!(run("a1~3"), ["2"]);
    assert_eq!(run("a1"), ["1", "2"]);
}
