//! The source interface, and the path of events through interceptors and the selector into channels.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all, try_join_all};
use tokio_util::sync::CancellationToken;

use crate::channel::{Channel, ChannelFull};
use crate::counters::{ChannelCounters, SourceCounters};
use crate::dead_letters::DeadLetters;
use crate::event::{Event, Taken};
use crate::failure::Failure;
use crate::interceptors::Chain;
use crate::loss::Loss;
use crate::marks::Marked;
use crate::selector::{Selector, Share};
use crate::settings::Settings;
use crate::space::{Reserved, Used};

/// Collects events: one file each in `sources/`.
pub(crate) trait Source: Send {
    /// Runs until `stop`, or until there is nothing more to collect. After a failure, or a panic, another one is made of the same settings, and runs.
    fn run(self: Box<Self>, collector: Collector, stop: CancellationToken) -> BoxFuture<'static, Result<(), Failure>>;

    /// Tries the cluster that it reads from, without taking an event; `None` if it has none.
    fn probe(&self) -> Option<BoxFuture<'_, Result<String, Failure>>> {
        None
    }

    /// For `dohle agent replay`; `None` if it writes no dead letters.
    fn into_decoder(self: Box<Self>) -> Option<(Box<dyn LetterDecoder>, Arc<DeadLetters>)> {
        None
    }
}

/// Makes events of a source's dead letters, which hold its input as it came.
pub(crate) trait LetterDecoder: Send + Sync {
    /// For each letter its event, or why it still has none.
    fn decode<'a>(&'a self, letters: &'a [Taken]) -> BoxFuture<'a, Result<Vec<Result<Event, String>>, Failure>>;
}

/// Reads the settings of a source; `None` if it cannot be had with them. Opens nothing: that is for [`Source::run`].
pub(crate) type MakeSource = fn(&mut Settings) -> Option<Box<dyn Source>>;

/// A source's way into its channels: interceptors, selector and channels are behind it. Clones lead the same way.
#[derive(Clone)]
pub(crate) struct Collector(Arc<Path>);

struct Path {
    source: String,
    interceptors: Arc<Chain>,
    selector: Arc<Selector>,
    channels: Vec<Target>,
    counters: Arc<SourceCounters>,
}

#[derive(Clone)]
pub(crate) struct Target {
    pub(crate) channel: Arc<dyn Channel>,
    pub(crate) counters: Arc<ChannelCounters>,
}

impl Collector {
    pub(crate) fn new(
        source: &str,
        interceptors: Arc<Chain>,
        selector: Arc<Selector>,
        channels: Vec<Target>,
        counters: Arc<SourceCounters>,
    ) -> Collector {
        Collector(Arc::new(Path {
            source: source.to_owned(),
            interceptors,
            selector,
            channels,
            counters,
        }))
    }

    /// What is counted of this source; it counts its connections, and what it could not read, itself.
    pub(crate) fn counters(&self) -> &SourceCounters {
        &self.0.counters
    }

    /// Returns when every required channel holds the events as safely as it can.
    ///
    /// Waits while a channel is full, and says so if that takes longer than its `keep-alive`. Then no channel has taken anything: whoever sent the
    /// events is told to send them again, or the source itself puts them again.
    pub(crate) async fn put(&self, events: Vec<Event>) -> Result<(), ChannelFull> {
        let (path, count) = (&*self.0, events.len());
        path.counters.received.add(count);
        path.counters.batches_received.add(1);
        let intercepted = path.interceptors.intercept(events).await;
        let (events, dropped) = intercepted.map_err(|failure| path.hold_back(&failure))?;
        if events.is_empty() {
            dropped.count(&path.counters);
            path.counters.accepted.add(count);
            return Ok(());
        }
        let unmapped = path.selector.unmapped(&events);
        let unmapped = (!unmapped.is_empty()).then(|| Loss {
            events: Some(unmapped.len() as u64),
            bytes: Some(unmapped.iter().map(|event| event.size() as u64).sum()),
            origin: "selector".to_owned(),
            reason: "their header is not mapped to a channel, and selector.default is not set".to_owned(),
        });
        let marked = Marked::among(&events);
        let mut shares = path.selector.share_out(events);
        // Bodies are often parts of what was read at once: a few of them would keep all of it in memory.
        for share in shares.iter_mut().filter(|share| share.events.len() < count) {
            let bodies = share.events.iter_mut().map(|event| &mut event.body);
            bodies.for_each(|body| *body = Bytes::copy_from_slice(body));
        }
        let (optional, required): (Vec<Share>, Vec<Share>) = shares.into_iter().partition(|share| share.is_optional);
        let put = path.put_required(required).await;
        if let Err(full) = put {
            path.counters.channel_failures.add(1);
            return Err(full);
        }
        dropped.count(&path.counters);
        if let Some(loss) = unmapped {
            path.counters.losses.record(loss);
        }
        marked.count(&path.source, &path.counters);
        path.put_optional(optional).await;
        path.counters.accepted.add(count);
        path.counters.batches_accepted.add(1);
        Ok(())
    }
}

impl Path {
    /// To a source, a failing interceptor looks like a full channel.
    fn hold_back(&self, failure: &Failure) -> ChannelFull {
        self.counters.channel_failures.add(1);
        ChannelFull {
            channel: self.channels.first().map_or("", |target| target.channel.name()).to_owned(),
            reason: failure.to_string(),
        }
    }

    /// There is room in all channels before one of them gets anything: a source that tries again for hours does not fill one while it waits for
    /// another.
    async fn put_required(&self, shares: Vec<Share>) -> Result<(), ChannelFull> {
        let reservations = try_join_all(shares.iter().map(|share| self.reserve(share))).await?;
        let puts = shares.into_iter().zip(reservations).map(|(share, space)| self.put(share, space));
        try_join_all(puts).await.map(drop)
    }

    async fn put_optional(&self, shares: Vec<Share>) {
        let puts = shares.into_iter().map(|share| async {
            let (channel, size) = (share.channel, Used::of(&share.events));
            let put = async {
                let space = self.reserve(&share).await?;
                self.put(share, space).await
            };
            if let Err(full) = put.await {
                self.channels[channel].counters.losses.record(Loss {
                    events: Some(size.events as u64),
                    bytes: Some(size.bytes as u64),
                    origin: format!("source {}", self.source),
                    reason: format!("events did not get into an optional channel: {full}"),
                });
            }
        });
        join_all(puts).await;
    }

    async fn reserve(&self, share: &Share) -> Result<Reserved, ChannelFull> {
        let target = &self.channels[share.channel];
        target.counters.put_attempts.add(share.events.len());
        target.channel.reserve(Used::of(&share.events)).await
    }

    async fn put(&self, share: Share, space: Reserved) -> Result<(), ChannelFull> {
        let target = &self.channels[share.channel];
        let count = share.events.len();
        target.channel.put(space, share.events).await?;
        target.counters.put_successes.add(count);
        Ok(())
    }
}

#[cfg(test)]
pub(crate) use test_channel::{Collected, collecting};

#[cfg(test)]
mod test_channel {
    //! A channel for the tests of sources.

    use super::*;
    use crate::channel::Taker;
    use crate::channels;

    pub(crate) struct Collected(Box<dyn Taker>);

    /// A way into a channel of its own with room for `capacity` events, and the events that come out of it.
    pub(crate) fn collecting(capacity: usize) -> (Collector, Collected) {
        let counters = Arc::new(ChannelCounters::default());
        let channel = channels::memory_for_tests(capacity);
        let taker = channel.taker();
        let selector = Selector::Replicating {
            required: vec![0],
            optional: Vec::new(),
        };
        let target = Target { channel, counters };
        let collector = Collector::new("r1", Arc::default(), Arc::new(selector), vec![target], Arc::default());
        (collector, Collected(taker))
    }

    #[tokio::test]
    async fn a_few_events_do_not_keep_in_memory_what_was_read_with_them() {
        let (collector, mut collected) = collecting(10);
        let mut settings = Settings::of_pairs(
            "a1.sources.r1",
            &[
                ("interceptors", "i1"),
                ("interceptors.i1.type", "regex_filter"),
                ("interceptors.i1.regex", "b"),
            ],
        );
        let path = &collector.0;
        let collector = Collector::new(
            "r1",
            Arc::new(Chain::read(&mut settings)),
            Arc::clone(&path.selector),
            path.channels.clone(),
            Arc::default(),
        );
        let read = Bytes::from(vec![b'a'; 1000]);
        let few = Bytes::from(vec![b'b'; 10]);
        let range = few.as_ptr_range();
        collector.put(vec![Event::new(read), Event::new(few.clone())]).await.unwrap();
        let event = collected.next().await;
        assert_eq!(event.body, few);
        assert!(!range.contains(&event.body.as_ptr()));
    }

    #[tokio::test]
    async fn marked_events_are_counted_once_the_channel_has_them() {
        let (collector, _collected) = collecting(2);
        let marked = |mark: &str| Event {
            headers: [(mark.to_owned(), String::new())].into(),
            body: Bytes::new(),
        };
        collector
            .put(vec![marked("timestampError"), marked("encodingError")])
            .await
            .unwrap();
        assert!(collector.put(vec![marked("timestampError")]).await.is_err());
        let counters = collector.counters();
        assert_eq!((counters.time_errors.get(), counters.encoding_errors.get()), (1, 1));
    }

    #[tokio::test]
    async fn what_an_optional_channel_does_not_take_is_its_loss() {
        let target = |capacity| Target {
            channel: channels::memory_for_tests(capacity),
            counters: Arc::default(),
        };
        let targets = vec![target(10), target(1)];
        let selector = Arc::new(Selector::Replicating {
            required: vec![0],
            optional: vec![1],
        });
        let collector = Collector::new("r1", Arc::default(), selector, targets.clone(), Arc::default());
        for _ in 0..3 {
            collector.put(vec![Event::new("event")]).await.unwrap();
        }
        assert_eq!([0, 1].map(|channel| targets[channel].counters.losses.events()), [0, 2]);
    }

    #[tokio::test]
    async fn an_event_that_no_channel_is_configured_for_is_a_loss() {
        let (collector, _collected) = collecting(10);
        let pairs = [
            ("selector.type", "multiplexing"),
            ("selector.header", "h"),
            ("selector.mapping.a", "c1"),
        ];
        let selector = Selector::read(&mut Settings::of_pairs("a1.sources.r1", &pairs), &["c1".to_owned()]);
        let collector = Collector::new(
            "r1",
            Arc::default(),
            Arc::new(selector),
            collector.0.channels.clone(),
            Arc::default(),
        );
        let event = |value: &str| Event {
            headers: [("h".to_owned(), value.to_owned())].into(),
            body: Bytes::new(),
        };
        collector.put(vec![event("a"), event("b"), Event::new("")]).await.unwrap();
        assert_eq!(collector.counters().losses.events(), 2);
    }

    impl Collected {
        /// The next event; waits for it.
        pub(crate) async fn next(&mut self) -> Event {
            let mut batch = self.0.take(1).await.unwrap();
            self.0.commit(&batch).await.unwrap();
            batch.pop().expect("one at least").event
        }
    }
}
