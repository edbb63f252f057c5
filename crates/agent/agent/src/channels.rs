//! The registry of channel types.

use crate::channel::MakeChannel;
use crate::known::{Absent, Known};

mod file;
mod log;
mod memory;

pub(crate) use file::DirClaim;

pub(crate) const CHANNELS: &[Known<MakeChannel>] = &[
    Known {
        names: &["log"],
        make: log::make,
    },
    Known {
        names: &["org.apache.flume.channel.kafka.KafkaChannel"],
        make: log::make_kafka,
    },
    Known {
        names: &["file", "org.apache.flume.channel.file.FileChannel"],
        make: file::make,
    },
    Known {
        names: &["memory", "org.apache.flume.channel.MemoryChannel"],
        make: memory::make,
    },
];

pub(crate) const ABSENT: &[Absent] = &[
    Absent {
        names: &["jdbc", "org.apache.flume.channel.jdbc.JdbcChannel"],
        instead: "the `file` channel also keeps events on disk",
    },
    Absent {
        names: &["SPILLABLEMEMORY", "org.apache.flume.channel.SpillableMemoryChannel"],
        instead: "the `file` channel keeps events on disk, and is almost as fast as memory",
    },
    Absent {
        names: &["org.apache.flume.channel.PseudoTxnMemoryChannel"],
        instead: "use `memory` instead",
    },
];

/// A channel in memory that tells soon when it is full.
#[cfg(test)]
pub(crate) fn memory_for_tests(capacity: usize) -> std::sync::Arc<dyn crate::channel::Channel> {
    let capacity = crate::space::Capacity {
        events: capacity,
        bytes: None,
        keep_alive: std::time::Duration::from_millis(10),
    };
    std::sync::Arc::new(memory::MemoryChannel::new("c1", capacity))
}
