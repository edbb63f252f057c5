//! Finds the exported records that must not be written to a compacted topic, because they would replace a newer value.
//!
//! An export is in order only within each partition, and a key may have lain in several, which all go to one now.

use std::collections::HashMap;

use bytes::Bytes;

use crate::limits::KEY_ORDER_BYTES_MAX;

#[derive(Default)]
pub(super) struct KeyOrder {
    /// The source's partition and the time of each key's last record.
    last: HashMap<Bytes, (i32, i64)>,
    bytes: usize,
    pub(super) left_out: u64,
    /// Some keys were not remembered.
    pub(super) is_partial: bool,
}

impl KeyOrder {
    /// Whether to write the record.
    pub(super) fn admit(&mut self, key: &[u8], partition: i32, time_ms: i64) -> bool {
        match self.last.get_mut(key) {
            Some(last) if last.0 != partition && last.1 > time_ms => {
                self.left_out += 1;
                return false;
            }
            Some(last) => *last = (partition, time_ms),
            None if self.bytes > KEY_ORDER_BYTES_MAX => self.is_partial = true,
            None => {
                self.bytes += size_of::<(Bytes, (i32, i64))>() + key.len();
                self.last.insert(Bytes::copy_from_slice(key), (partition, time_ms));
            }
        }
        true
    }
}
