//! Any bytes as the input of `dohle produce`, in each format: records or a bad line, and no panic.

#![cfg_attr(fuzzing, no_main)]

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use dohle_records::import::{Format, Importer, Options};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    for format in [Format::Value, Format::Jsonl, Format::Csv] {
        let options = Options {
            format,
            key_field: bytes.len().is_multiple_of(2).then(|| "a.id".to_owned()),
            keeps_partition: false,
            keeps_time: false,
            is_compacted: true,
        };
        let mut importer = Importer::new("t".into(), None, options);
        for (number, line) in (1..).zip(bytes.split(|byte| matches!(byte, b'\n' | b'\r'))) {
            match pin!(importer.read(Bytes::copy_from_slice(line))).poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(Ok(_)) => {}
                Poll::Ready(Err(bad)) => assert!((1..=number).contains(&bad.line)),
                Poll::Pending => unreachable!("there is no registry to wait for"),
            }
        }
        let _ = importer.finish();
    }
});
