//! The channel on a real disk, across restarts.

use std::os::unix::fs::PermissionsExt;

use super::*;

fn channel(dir: &Path) -> FileChannel {
    FileChannel::open(config(dir)).unwrap()
}

fn config(dir: &Path) -> Config {
    Config {
        name: "c1".to_owned(),
        dirs: vec![dir.to_owned()],
        owner: None,
        marker: Marker::new(&dir.join("checkpoint"), "a1", "c1"),
        capacity: Capacity {
            events: 100_000,
            bytes: None,
            keep_alive: Duration::from_millis(1),
        },
        segment_bytes: 64 * 1024,
        free_bytes_min: 0,
        keeps_old_ids: true,
        losses: Losses::default(),
    }
}

async fn put(channel: &FileChannel, bodies: impl Iterator<Item = usize>) {
    let events: Vec<Event> = bodies.map(|body| Event::new(body.to_string())).collect();
    let space = channel.reserve(Used::of(&events)).await.unwrap();
    channel.put(space, events).await.unwrap();
}

fn bodies(batch: &[Taken]) -> Vec<String> {
    batch
        .iter()
        .map(|taken| String::from_utf8(taken.event.body.to_vec()).unwrap())
        .collect()
}

#[tokio::test]
async fn the_default_directory_passes_to_another_agent_only_without_a_backlog() {
    let folder = tempfile::tempdir().unwrap();
    let claim = |agent: &str| DirClaim::new(folder.path().join(DIR), &crate::installation::Installation::alone(agent));
    let open = |owner: Option<&str>| {
        FileChannel::open(Config {
            owner: owner.map(claim),
            ..config(folder.path())
        })
    };
    drop(open(Some("web")).unwrap());
    put(&open(Some("payroll")).unwrap(), 0..3).await;
    let refusal = open(Some("web")).err().unwrap().to_string();
    assert!(refusal.contains("3 undelivered events of another agent, payroll"), "{refusal}");
    for owner in [Some("payroll"), None] {
        assert_eq!(open(owner).unwrap().len(), 3);
    }
    assert!(refusal.contains("run `dohle agent adopt "), "{refusal}");
    let running = open(Some("payroll")).unwrap();
    assert!(claim("web").adopt().is_err());
    drop(running);
    claim("web").adopt().unwrap();
    assert_eq!(open(Some("web")).unwrap().len(), 3);
    assert_eq!(std::fs::metadata(folder.path().join(DIR)).unwrap().permissions().mode() & 0o027, 0);
}

#[tokio::test]
async fn what_is_not_delivered_comes_again_after_a_restart_with_the_same_ids() {
    let folder = tempfile::tempdir().unwrap();
    let first = channel(folder.path());
    let mut event = Event::new(&b"\xff"[..]);
    event.headers.insert("host".to_owned(), "a".to_owned());
    let space = first.reserve(Used::of(std::slice::from_ref(&event))).await.unwrap();
    first.put(space, vec![event.clone()]).await.unwrap();
    put(&first, 1..5).await;
    let mut taker = first.taker();
    let batch = taker.take(2).await.unwrap();
    assert_eq!(batch[0].event, event);
    taker.commit(&batch[..1]).await.unwrap();
    let id = batch[1].id.clone();
    // As if the process was killed.
    drop((first, taker));
    let second = channel(folder.path());
    assert_eq!(second.len(), 4);
    let again = second.taker().take(10).await.unwrap();
    assert_eq!(bodies(&again), ["1", "2", "3", "4"]);
    assert_eq!(again[0].id, id);
}

#[tokio::test]
async fn a_damaged_batch_costs_only_its_own_events_at_a_restart() {
    // In the length of the first batch, and in its record.
    for byte in [10, 66] {
        let folder = tempfile::tempdir().unwrap();
        let first = channel(folder.path());
        for body in 0..3 {
            put(&first, body..body + 1).await;
        }
        drop(first);
        let segment = folder.path().join("dohle/events-0/00000000000000000000.log");
        let mut bytes = std::fs::read(&segment).unwrap();
        bytes[byte] ^= 1;
        std::fs::write(&segment, bytes).unwrap();
        let second = channel(folder.path());
        assert_eq!(bodies(&second.taker().take(10).await.unwrap()), ["1", "2"]);
        assert_eq!(second.shared.config.losses.events(), 1);
    }
}

#[tokio::test]
async fn delivered_events_are_no_loss_after_the_position_file_is_removed() {
    let folder = tempfile::tempdir().unwrap();
    let first = channel(folder.path());
    let mut taker = first.taker();
    for _ in 0..3 {
        put(&first, 0..EVENTS_PER_CLEANING as usize).await;
    }
    while first.len() > 0 {
        let batch = taker.take(1000).await.unwrap();
        taker.commit(&batch).await.unwrap();
    }
    drop((first, taker));
    assert!(!folder.path().join("dohle/events-0/00000000000000000000.log").exists());
    std::fs::remove_file(folder.path().join("dohle/position")).unwrap();
    for _ in 0..2 {
        assert_eq!(channel(folder.path()).shared.config.losses.events(), 0);
    }
}

#[tokio::test]
async fn events_of_a_file_that_was_cut_short_are_counted_once() {
    let folder = tempfile::tempdir().unwrap();
    let first = channel(folder.path());
    put(&first, 0..5).await;
    let batch = first.taker().take(2).await.unwrap();
    first.taker().commit(&batch).await.unwrap();
    drop(first);
    std::fs::write(folder.path().join("dohle/events-0/00000000000000000000.log"), "").unwrap();
    for lost in [3, 0] {
        assert_eq!(channel(folder.path()).shared.config.losses.events(), lost);
    }
}

/// A channel with `checkpointDir` and these `dataDirs` below `root`.
fn channel_in(root: &Path, data_dirs: &[&str]) -> FileChannel {
    let dirs = data_dirs.iter().map(|name| root.join(name)).collect();
    FileChannel::open(Config { dirs, ..config(root) }).unwrap()
}

fn loss_count(channel: &FileChannel) -> u64 {
    let counters = channel.shared.config.losses.read();
    counters.iter().find(|(name, _)| *name == "LossCount").unwrap().1
}

#[tokio::test]
async fn a_missing_log_is_reported_once_and_delivered_when_it_returns() {
    for missing in ["data", "data/dohle/events-0"] {
        for is_closed in [false, true] {
            let folder = tempfile::tempdir().unwrap();
            let (root, unmounted) = (folder.path(), folder.path().join("unmounted"));
            let first = channel_in(root, &["data"]);
            assert_eq!(loss_count(&first), 0);
            put(&first, 0..3).await;
            if is_closed {
                first.close().await;
            }
            drop(first);
            std::fs::rename(root.join(missing), &unmounted).unwrap();
            assert_eq!(loss_count(&channel_in(root, &["data"])), 1, "{missing}");
            let empty = channel_in(root, &["data"]);
            assert_eq!(loss_count(&empty), 0);
            empty.close().await;
            drop(empty);
            std::fs::remove_dir_all(root.join(missing)).unwrap();
            std::fs::rename(&unmounted, root.join(missing)).unwrap();
            let returned = channel_in(root, &["data"]);
            assert_eq!((returned.len(), loss_count(&returned)), (3, 0));
        }
    }
}

#[tokio::test]
async fn events_below_a_volume_that_is_mounted_later_are_reported() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    drop(channel_in(root, &["data"]));
    std::fs::rename(root.join("data"), root.join("volume")).unwrap();
    put(&channel_in(root, &["data"]), 0..3).await;
    std::fs::rename(root.join("data"), root.join("hidden")).unwrap();
    std::fs::rename(root.join("volume"), root.join("data")).unwrap();
    assert_eq!(loss_count(&channel_in(root, &["data"])), 1);
}

#[tokio::test]
async fn a_drained_channel_may_lose_its_directory() {
    let folder = tempfile::tempdir().unwrap();
    let first = channel_in(folder.path(), &["data"]);
    put(&first, 0..3).await;
    let batch = first.taker().take(3).await.unwrap();
    first.taker().commit(&batch).await.unwrap();
    first.close().await;
    assert_eq!(loss_count(&channel_in(folder.path(), &["other"])), 0);
}

#[tokio::test]
async fn nothing_is_lost_with_a_new_first_directory_a_move_or_an_empty_checkpoint_dir() {
    let folder = tempfile::tempdir().unwrap();
    let root = folder.path();
    let assert_whole = |dirs: &[&str]| {
        let channel = channel_in(root, dirs);
        assert_eq!((channel.len(), loss_count(&channel)), (3, 0), "{dirs:?}");
    };
    put(&channel_in(root, &["data"]), 0..3).await;
    assert_whole(&["new", "data"]);
    std::fs::rename(root.join("data"), root.join("moved")).unwrap();
    assert_whole(&["moved"]);
    std::fs::remove_file(root.join("moved/dohle/position")).unwrap();
    assert_whole(&["moved"]);
    std::fs::remove_dir_all(root.join("checkpoint")).unwrap();
    assert_whole(&["moved"]);
    std::fs::remove_dir_all(root.join("checkpoint")).unwrap();
    std::fs::write(root.join("checkpoint"), "not a directory").unwrap();
    assert_whole(&["moved"]);
}

#[tokio::test]
async fn two_sinks_share_the_events_and_delivered_files_go() {
    let folder = tempfile::tempdir().unwrap();
    let channel = channel(folder.path());
    for start in (0..60_000).step_by(1000) {
        put(&channel, start..start + 1000).await;
    }
    let (mut one, mut other) = (channel.taker(), channel.taker());
    let mut seen = Vec::new();
    let late = other.take(700).await.unwrap();
    while seen.len() + late.len() < 60_000 {
        let batch = one.take(999).await.unwrap();
        seen.extend(bodies(&batch));
        one.commit(&batch).await.unwrap();
    }
    let files = || std::fs::read_dir(folder.path().join("dohle/events-0")).unwrap().count();
    let before = files();
    seen.extend(bodies(&late));
    other.commit(&late).await.unwrap();
    assert!(files() < before, "{before} files are left");
    assert_eq!(channel.len(), 0);
    let mut numbers: Vec<usize> = seen.iter().map(|body| body.parse().unwrap()).collect();
    numbers.sort_unstable();
    assert!(numbers.into_iter().eq(0..60_000));
}

#[tokio::test]
async fn a_directory_serves_one_channel() {
    let folder = tempfile::tempdir().unwrap();
    let _first = channel(folder.path());
    let config = _first.shared.config.clone();
    let error = FileChannel::open(config).map(drop).unwrap_err().to_string();
    assert!(error.contains("is in use"), "{error}");
}

#[tokio::test]
async fn events_of_any_size_get_in_and_out() {
    let folder = tempfile::tempdir().unwrap();
    let channel = channel(folder.path());
    // Segments have 64 KiB.
    let sizes = [10, 300_000, 40_000, 40_000, 40_000, 10, 100_000];
    let events: Vec<Event> = sizes.iter().map(|size| Event::new(vec![b'x'; *size])).collect();
    let space = channel.reserve(Used::of(&events)).await.unwrap();
    channel.put(space, events).await.unwrap();
    put(&channel, 0..10).await;
    let mut taker = channel.taker();
    let mut taken = Vec::new();
    while taken.len() < 17 {
        let batch = taker.take(100).await.unwrap();
        taker.commit(&batch).await.unwrap();
        taken.extend(batch.into_iter().map(|taken| taken.event.body.len()));
    }
    assert_eq!(taken[..7], sizes);
    assert_eq!(channel.len(), 0);
}

#[tokio::test]
async fn no_event_is_acknowledged_after_a_failed_sync() {
    let folder = tempfile::tempdir().unwrap();
    let channel = channel(folder.path());
    let written = channel.shared.append(&[Event::new("dropped by the kernel")]).unwrap();
    channel.shared.failure.set("I/O error".to_owned()).unwrap();
    let error = channel.shared.sync(written).await.unwrap_err().to_string();
    assert!(error.contains("I/O error"), "{error}");
    assert!(channel.shared.append(&[Event::new("later")]).is_err());
    assert_eq!(channel.shared.log.lock().recovery_point(), Offset(0));
}

#[tokio::test]
async fn a_full_disk_is_reported_before_another_channel_has_the_batch() {
    let folder = tempfile::tempdir().unwrap();
    let more_than_any_disk = Config {
        free_bytes_min: u64::MAX / 2,
        ..config(folder.path())
    };
    let full = FileChannel::open(more_than_any_disk).unwrap();
    let error = full.reserve(Used { events: 1, bytes: 1 }).await.map(drop).unwrap_err().to_string();
    assert!(
        error.contains("channel c1 is not accepting events") && error.contains("minimumRequiredSpace"),
        "{error}"
    );
    assert_eq!(full.len(), 0);
}

#[tokio::test]
async fn clones_share_only_the_ids_of_the_events_that_were_copied() {
    let folder = tempfile::tempdir().unwrap();
    let dirs = ["original", "clone"].map(|name| folder.path().join(name));
    put(&channel(&dirs[0]), 0..2).await;
    assert!(std::process::Command::new("cp").arg("-R").args(&dirs).status().unwrap().success());
    let mut ids = std::collections::BTreeSet::new();
    for dir in &dirs {
        let channel = channel(dir);
        put(&channel, 2..5).await;
        ids.extend(channel.taker().take(10).await.unwrap().iter().map(|taken| taken.id.to_string()));
    }
    assert_eq!(ids.len(), 2 + 3 + 3, "{ids:?}");
}

#[test]
fn events_that_an_earlier_release_has_stored_keep_their_ids() {
    let mut batch = dohle_protocol::builder::RecordBatchBuilder::new().base_offset(Offset(1));
    batch.append(0, None, Some(b"old"), &[]);
    let batches = [records::encode(&[Event::new("new")], 0, 100).remove(0), batch.build()].concat();
    let id = |keeps_old_ids| {
        records::decode(batches.clone().into(), &"c1-9f".into(), 1, keeps_old_ids).unwrap()[0]
            .id
            .to_string()
    };
    assert_eq!(id(true), "c1-9f-0-1");
    assert!(id(false).starts_with("c1-9f-0-1.") && id(false) == id(false));
}
