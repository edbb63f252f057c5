//! Any journal is refused without a change, or replayed into existing segments only. A forced replay always leaves a usable directory.

#![cfg_attr(fuzzing, no_main)]

#[path = "input/mod.rs"]
mod input;

use std::path::Path;

use dohle_protocol::batch::crc32c;
use dohle_storage::journal::{self, ReplayMode};
use dohle_storage::{Disk, FaultyDisk, file_name};
use libfuzzer_sys::fuzz_target;

use input::Input;

const BLOCK: u64 = 4096;
const RING_BYTES: u64 = 6 * BLOCK;
const ID: u64 = 7;

fuzz_target!(|data: &[u8]| {
    let (disk, dir) = (FaultyDisk::new(), Path::new("/data"));
    let (meta, log) = (dir.join("meta.properties"), dir.join("t-0"));
    let segments = [log.join("00000000000000000000.log")];
    disk.create_dir(&log).unwrap();
    disk.write(&segments[0], b"synced").unwrap();
    disk.write(&meta, b"version=1\nversion=unreplayed-dohle-journal\n").unwrap();
    disk.write(&dir.join(journal::FILE_NAME), &journal_of(Input(data))).unwrap();

    let incomplete = journal::incomplete_segments(&disk, dir, &segments);
    if journal::replay(&disk, dir, ReplayMode::Strict).is_err() {
        assert_eq!(disk.read(&segments[0]).unwrap(), b"synced");
        let forced = journal::replay(&disk, dir, ReplayMode::Force).unwrap().unwrap();
        assert!(!forced.warnings.is_empty());
    }
    if disk.read(&segments[0]).unwrap() != b"synced" {
        assert_eq!(incomplete.unwrap().len(), 1);
    }
    // The only new file is the marker of skipped records, for which the journal is kept.
    let has_lost = disk.read(&log.join(file_name::RECORDS_LOST)).is_ok();
    assert!(!has_lost || disk.read(&dir.join("dohle.journal.kept")).is_ok());
    assert_eq!(disk.list(&log).unwrap().len(), 1 + usize::from(has_lost));
    assert_eq!(disk.read(&meta).unwrap(), b"version=1\n");
    assert_eq!(journal::replay(&disk, dir, ReplayMode::Strict).unwrap(), None);
});

/// Two headers, and frames with arbitrary entries. Their checksums are valid unless the input says otherwise.
fn journal_of(mut input: Input<'_>) -> Vec<u8> {
    let mut lsn = u64::from(input.byte()) * BLOCK;
    let header = [*b"DOHLEJN0", ID.to_be_bytes(), RING_BYTES.to_be_bytes(), lsn.to_be_bytes()].concat();
    let headers = [block(header.clone(), &mut input), block(header, &mut input)].concat();
    let mut ring = vec![0; RING_BYTES as usize];
    while !input.0.is_empty() {
        let (revocations_end, length) = (input.one_of(&[0, lsn]), input.byte());
        let mut frame = [ID, lsn, revocations_end].map(u64::to_be_bytes).concat();
        frame.extend(u32::from(length).to_be_bytes());
        frame.extend((0..length).map(|_| input.byte()));
        ring[(lsn % RING_BYTES) as usize..][..BLOCK as usize].copy_from_slice(&block(frame, &mut input));
        lsn += BLOCK;
    }
    [headers, ring].concat()
}

/// Changes one byte of `content`, before or after its checksum is taken.
fn block(mut content: Vec<u8>, input: &mut Input<'_>) -> Vec<u8> {
    let (original, at) = (crc32c(&content), usize::from(input.byte()) % content.len());
    content[at] ^= input.byte();
    content.extend(input.one_of(&[crc32c(&content), original]).to_be_bytes());
    content.resize(BLOCK as usize, 0);
    content
}
