//! `spooldir`: files that are put into a folder whole, each line an event. One that is done gets a new name, a mark beside it, or is deleted.
//!
//! A file that is still being copied is read line by line. It is done when nobody has written to it for a moment, or has it open for writing.
//!
//! How far the current file has been read stands in the folder of trackers, and is written every few seconds: after a crash, lines since then come
//! again, with the same ids if `idHeader` is set.

mod current;
mod listing;
mod spool;
mod writers;

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use tokio_util::sync::CancellationToken;

use super::file_events::{EventReader, Multiline};
use super::retry::{on_disk, put_until_taken, while_watching};
use crate::charset::{FileCharset, OnInvalid};
use crate::failure::Failure;
use crate::limits::{FILE_WHOLE_AFTER, LINE_BYTES_MAX, POSITION_SAVED_EVERY, POST_BYTES_MAX};
use crate::pattern::Pattern;
use crate::settings::Settings;
use crate::source::{Collector, Source};
use spool::{Batch, Choices, Ending, Order, Spool, Unit};

struct SpoolDir {
    spool: Spool,
    /// Between two looks for new files.
    poll_delay: Duration,
}

const BLOB_DESERIALIZER: &str = "org.apache.flume.sink.solr.morphline.BlobDeserializer$Builder";

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Source>> {
    Some(Box::new(read(settings)))
}

fn read(settings: &mut Settings) -> SpoolDir {
    let folder = PathBuf::from(settings.text("spoolDir"));
    for key in ["spoolDir", "trackerDir", "includePattern", "ignorePattern"] {
        settings.refuse_comment(key);
    }
    let allowed = format!(
        "LINE or BLOB ({BLOB_DESERIALIZER}). To join lines such as stack traces, set multiline=true, multilinePattern to the start of an \
         event, multilineMatched=false and multilinePatternBelong=previous. For other formats, use BLOB with an exec interceptor"
    );
    let is_blob = settings.parsed("deserializer", false, allowed, |name| {
        let is_blob = name == BLOB_DESERIALIZER || name.eq_ignore_ascii_case("blob");
        (is_blob || name.eq_ignore_ascii_case("line")).then_some(is_blob)
    });
    let blob_bytes_max = settings.number("deserializer.maxBlobLength", 100_000_000, 1..=POST_BYTES_MAX);
    let line_bytes_max = settings.number("bufferMaxLineLength", LINE_BYTES_MAX, 1..=LINE_BYTES_MAX);
    let line_bytes_max = settings.number("deserializer.maxLineLength", line_bytes_max, 1..=LINE_BYTES_MAX);
    settings.one_of("deserializer.outputCharset", "UTF-8", &["UTF-8"]);
    let ending = match settings.one_of("deletePolicy", "never", &["never", "immediate"]) {
        "immediate" => Ending::Delete,
        _ => match settings.one_of("trackingPolicy", "rename", &["rename", "tracker_dir"]) {
            "tracker_dir" => Ending::Mark,
            _ => Ending::Rename,
        },
    };
    // Only read if files are not deleted.
    settings.optional("trackingPolicy");
    let order = match settings.one_of("consumeOrder", "oldest", &["oldest", "youngest", "random"]) {
        "youngest" => Order::Youngest,
        _ => Order::Oldest,
    };
    let (path_header, name_header) = (
        settings.text_or("fileHeaderKey", "file"),
        settings.text_or("basenameHeaderKey", "basename"),
    );
    let choices = Choices {
        trackers: folder.join(settings.text_or("trackerDir", ".flumespool")),
        folder,
        suffix: settings.text_or("fileSuffix", ".COMPLETED"),
        included: pattern(settings, "includePattern", ".*"),
        ignored: pattern(settings, "ignorePattern", ""),
        is_recursive: settings.flag("recursiveDirectorySearch", false),
        ending,
        order,
        unit: if is_blob {
            Unit::File { bytes_max: blob_bytes_max }
        } else {
            Unit::Line
        },
        path_header: settings.flag("fileHeader", false).then_some(path_header),
        name_header: settings.flag("basenameHeader", false).then_some(name_header),
        id_header: settings.optional("idHeader"),
        whole_after: settings.millis("idleTimeout", FILE_WHOLE_AFTER.as_millis() as u64),
    };
    // A batch is what there is to read, and a full channel is waited for.
    for key in ["batchSize", "bufferMaxLines", "maxBackoff"] {
        settings.optional(key);
    }
    SpoolDir {
        spool: Spool::new(choices, reader(settings, line_bytes_max)),
        poll_delay: settings.millis("pollDelay", 500).max(Duration::from_millis(1)),
    }
}

/// Patched line deserializers take the multi-line keys behind `deserializer.`.
fn reader(settings: &mut Settings, line_bytes_max: usize) -> EventReader {
    let of_deserializer = settings.within("deserializer.", Multiline::read);
    let multiline = Multiline::read(settings).or(of_deserializer);
    let on_invalid = OnInvalid::read(settings, "decodeErrorPolicy");
    EventReader::new(line_bytes_max, FileCharset::read(settings), multiline).on_invalid(on_invalid)
}

/// For whole names.
fn pattern(settings: &mut Settings, key: &str, default: &str) -> Pattern {
    let pattern = Pattern::read(settings, key, Some(default), Pattern::file_name);
    pattern.unwrap_or_else(|| Pattern::name(default).expect("the default is an expression"))
}

impl Source for SpoolDir {
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>> {
        Box::pin(async move {
            let SpoolDir { spool, poll_delay } = *self;
            let mut spool = Box::new(spool);
            spool.losses = collector.counters().losses.clone();
            let mut saved_at = Instant::now();
            let mut outcome = Ok(());
            while !stop.is_cancelled() && outcome.is_ok() {
                let is_due = saved_at.elapsed() >= POSITION_SAVED_EVERY;
                if is_due {
                    saved_at = Instant::now();
                }
                let next: io::Result<Option<Batch>>;
                (spool, next) = on_disk(move || {
                    let saved = if is_due { spool.save() } else { Ok(()) };
                    let next = saved.and_then(|()| spool.next());
                    (spool, next)
                })
                .await;
                spool.show(collector.counters());
                match next {
                    Ok(Some(batch)) => {
                        let put = put_until_taken(&collector, &stop, || batch.events());
                        let taken;
                        (spool, taken) = while_watching(put, spool, Spool::until_next_watch, Spool::watch).await;
                        if taken.is_ok() {
                            spool.commit(batch.end);
                        }
                    }
                    Ok(None) => {
                        stop.run_until_cancelled(tokio::time::sleep(poll_delay)).await;
                    }
                    Err(error) => outcome = Err(error),
                }
            }
            // After an error, too: the next source goes on from there.
            let stopped = on_disk(move || spool.stop()).await;
            Ok(outcome.and(stopped)?)
        })
    }
}

#[cfg(test)]
mod tests;
