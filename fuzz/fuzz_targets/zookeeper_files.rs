//! Any bytes as the files of a ZooKeeper: a tree in which everything hangs together, or a fault.

#![cfg_attr(fuzzing, no_main)]

use bytes::{BufMut, Bytes, BytesMut};
use dohle_keeper::Zxid;
use dohle_keeper::import::{Log, Nodes, read_snapshot};
use libfuzzer_sys::fuzz_target;

// The first byte chooses the reader.
fuzz_target!(|data: &[u8]| {
    let Some((choice, rest)) = data.split_first() else { return };
    let bytes = Bytes::copy_from_slice(rest);
    match choice % 3 {
        0 => check(read_snapshot(&bytes, Zxid(1)).unwrap_or_default()),
        1 => follow(bytes),
        _ => follow(log_of(bytes)),
    }
});

/// Each record with its checksum, which would hide all of them otherwise. Two bytes say how long it is.
fn log_of(mut records: Bytes) -> Bytes {
    let mut log = BytesMut::from(&b"ZKLG\0\0\0\x02\0\0\0\0\0\0\0\0"[..]);
    while let Some(length) = records.first_chunk::<2>() {
        let length = usize::from(u16::from_be_bytes(*length)).min(records.len() - 2);
        let record = records.split_to(2 + length).split_off(2);
        log.put_i64(adler2::adler32_slice(&record).into());
        log.put_i32(length as i32);
        log.put_slice(&record);
        log.put_u8(b'B');
    }
    log.freeze()
}

fn follow(log: Bytes) {
    let mut nodes = Nodes::new();
    if let Ok(Some(mut log)) = Log::open(log) {
        while let Ok(Some(transaction)) = log.next_transaction() {
            let moment = transaction.moment;
            transaction.steps.into_iter().for_each(|step| nodes.carry_out(moment, step));
        }
    }
    check(nodes);
}

fn check(mut nodes: Nodes) {
    nodes.remove_lost();
    for path in nodes.nodes.keys().filter(|path| !path.is_empty()) {
        let above = path.rsplit_once('/').map_or("", |(above, _)| above);
        assert!(nodes.nodes.contains_key(above), "{path:?} has no parent");
    }
    assert_eq!(nodes.remove_lost(), 0, "nothing is lost twice");
}
