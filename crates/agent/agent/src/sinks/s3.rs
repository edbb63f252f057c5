//! `s3`, and `hdfs` with a path of `s3a://`: events as objects in Amazon S3, or in a store with its API.
//!
//! Nothing can be appended to an object. So a batch is as large as a file would be ([`Batching`]), and becomes one object in each of its folders.
//! It keeps their names while it is tried again: after a lost response an object replaces itself.
//!
//! A bucket with Object Lock rejects the first attempt. Later ones carry the checksum that it requires.

mod bucket;
mod credentials;

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Duration;

use dohle_service::clock::now_ms;
use futures_util::future::BoxFuture;
use uuid::Uuid;

use super::file_form::Form;
use super::file_names::FileNames;
use crate::batching::Batching;
use crate::event::Taken;
use crate::failure::Failure;
use crate::limits;
use crate::settings::Settings;
use crate::sink::{Delivered, Sink};
use bucket::{Bucket, Location, Stored};

pub(super) use bucket::is_path;

struct S3 {
    bucket: Bucket,
    names: FileNames,
    form: Form,
    suffix: String,
    batching: Batching,
    upload: Option<Upload>,
}

/// What stays the same in all attempts to deliver one batch.
struct Upload {
    /// Hash of the ids of its events.
    batch: u64,
    began_ms: i64,
    /// Other agents write into the same folders in the same millisecond.
    token: Uuid,
    stored: BTreeSet<String>,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Sink>> {
    let file_type = if settings.optional("codeC").is_some_and(|name| !name.eq_ignore_ascii_case("none")) {
        "CompressedStream"
    } else {
        "DataStream"
    };
    let path = settings.text_or("path", "");
    read(settings, "", &path, file_type)
}

/// With the keys and defaults of Flume's `hdfs`.
pub(super) fn make_as_hdfs(settings: &mut Settings, path: &str) -> Option<Box<dyn Sink>> {
    // An object appears when it is whole.
    for key in ["inUsePrefix", "inUseSuffix", "emptyInUseSuffix", "batchSize"] {
        settings.optional(&format!("hdfs.{key}"));
    }
    read(settings, "hdfs.", path, "SequenceFile")
}

/// `prefix` stands before the keys that describe files.
fn read(settings: &mut Settings, prefix: &str, path: &str, file_type: &'static str) -> Option<Box<dyn Sink>> {
    let location = settings.within(prefix, |settings| {
        let location = Location::parse(path);
        location.map_err(|reason| settings.refuse("path", reason)).unwrap_or_default()
    });
    let bucket = Bucket::read(settings, &location, &|name| {
        std::env::var(name).ok().filter(|value| !value.is_empty())
    });
    let form = Form::read(settings, prefix, file_type);
    let memory_max = settings.number("bufferSize", limits::BATCHING_BYTES, 1..=limits::BATCHING_BYTES_MAX);
    let sink = settings.within(prefix, |settings| {
        Some(S3 {
            suffix: form.suffix(settings.optional("fileSuffix")),
            batching: read_batching(settings, memory_max),
            names: FileNames::read(settings, "", &location.folder)?,
            bucket,
            form,
            upload: None,
        })
    });
    Some(Box::new(sink?))
}

/// 0 is Flume's word for no limit.
fn read_batching(settings: &mut Settings, memory_max: usize) -> Batching {
    let time = |limit: Duration| if limit.is_zero() { Duration::MAX } else { limit };
    let count = |limit: usize| if limit == 0 { usize::MAX } else { limit };
    let bytes_max = settings.number("rollSize", 0, 0..=usize::MAX);
    if bytes_max > memory_max {
        let reason = format!("objects will be smaller: they are built in memory, which bufferSize limits to {memory_max} bytes");
        settings.warn("rollSize", reason);
    }
    Batching {
        age_max: time(settings.seconds("rollInterval", 30)),
        idle_max: time(settings.seconds("idleTimeout", 0)),
        events_max: count(settings.number("rollCount", 0, 0..=usize::MAX)),
        bytes_max: count(bytes_max),
        memory_max,
    }
}

impl Upload {
    /// The last one, if that was of the same batch. In a group, another sink may have delivered that meanwhile.
    fn of(events: &[Taken], last: Option<Upload>) -> Upload {
        let mut hasher = DefaultHasher::new();
        events.iter().for_each(|taken| taken.id.hash(&mut hasher));
        let batch = hasher.finish();
        last.filter(|last| last.batch == batch).unwrap_or_else(|| Upload {
            batch,
            began_ms: now_ms(),
            token: Uuid::new_v4(),
            stored: BTreeSet::new(),
        })
    }
}

impl Sink for S3 {
    fn time_header(&self) -> Option<&str> {
        self.names.time_header(&self.form)
    }

    fn probe(&mut self) -> BoxFuture<'_, Result<String, Failure>> {
        Box::pin(async move { self.bucket.probe(&self.names.for_probe()?).await })
    }

    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let upload = Upload::of(batch, self.upload.take());
            let upload = self.upload.insert(upload);
            let (mut by_name, mut delivered) = self.names.share_out(batch, upload.began_ms);
            by_name.retain(|name, _| !upload.stored.contains(name));
            let mut denied = Vec::new();
            for (name, indexes) in by_name {
                let events: Vec<&Taken> = indexes.iter().map(|index| &batch[*index]).collect();
                let key = format!("{name}.{}.{}{}", upload.began_ms, upload.token.simple(), self.suffix);
                match self.bucket.put(&key, self.form.write(&events, true)?).await? {
                    Stored::Yes => drop(upload.stored.insert(name)),
                    Stored::Denied(reason) => denied.extend(indexes.into_iter().map(|index| (index, reason.clone()))),
                    Stored::Never(reason) => delivered.refused.extend(indexes.into_iter().map(|index| (index, reason.clone()))),
                }
            }
            delivered.with_denied(denied, batch.len(), self.names.is_routed())
        })
    }

    fn batch_size(&self) -> usize {
        self.batching.events_max.min(limits::BATCHING_TAKE_EVENTS)
    }

    fn batching(&self) -> Option<Batching> {
        Some(self.batching)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sinks::test_server::{batch, serve};

    #[tokio::test]
    async fn a_batch_keeps_its_names_until_the_store_has_all_of_it() {
        let (address, asked) = serve(|number, _| match number {
            1 => (
                400,
                "<Error><Code>ExpiredToken</Code><Message>Too old</Message><Token-0>hidden</Token-0></Error>".to_owned(),
            ),
            2 => (200, "<html>Log in to this network</html>".to_owned()),
            _ => (200, String::new()),
        })
        .await;
        let endpoint = format!("http://{address}");
        let pairs = [("path", "s3://me:secret@logs/%{host}"), ("endpoint", &endpoint)];
        let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &pairs)).unwrap();
        let mut events = batch(&["one", "two"]);
        events[1].event.headers.insert("host".to_owned(), "web 1".to_owned());
        let failure = sink.deliver(&events).await.unwrap_err().to_string();
        assert_eq!(failure, "PutObject failed with 400 Bad Request: ExpiredToken: Too old");
        assert!(sink.deliver(&events).await.is_err());
        assert_eq!(sink.deliver(&events).await.unwrap(), Delivered::all());
        sink.deliver(&events[..1]).await.unwrap();
        let asked = asked.lock();
        assert!(asked.iter().map(|(_, body)| body).eq(["one\n", "two\n", "two\n", "two\n", "one\n"]));
        assert!(asked[1].0.starts_with("PUT /logs/web%201/FlumeData."), "{asked:?}");
        assert!(asked[1] == asked[3] && asked[0] != asked[4], "{asked:?}");
    }

    #[tokio::test]
    async fn a_denial_is_an_outage_unless_a_header_has_selected_the_prefix() {
        let (address, _) = serve(|_, _| (403, "<Error><Code>AccessDenied</Code><Message>No</Message></Error>".to_owned())).await;
        let endpoint = format!("http://{address}");
        for (path, postponed) in [("s3://me:secret@logs/%{host}", Some(1)), ("s3://me:secret@logs/%Y", None)] {
            let mut sink = make(&mut Settings::of_pairs("a1.sinks.k1", &[("path", path), ("endpoint", &endpoint)])).unwrap();
            assert_eq!(
                sink.deliver(&batch(&["a"])).await.ok().map(|delivered| delivered.postponed.len()),
                postponed
            );
        }
    }

    #[test]
    fn no_message_shows_the_secret_in_a_path() {
        let mut settings = Settings::of_pairs("a1.sinks.k1", &[("hdfs.path", "s3n://me:hid/den@logs/%Q"), ("region", "eu-west-1")]);
        assert!(crate::sinks::hdfs::make(&mut settings).is_none());
        let message: Vec<String> = settings.finish().iter().map(ToString::to_string).collect();
        assert_eq!(
            message,
            ["line 2: a1.sinks.k1.hdfs.path: %Q is not a known escape sequence; a percent sign is written %%"]
        );
    }
}
