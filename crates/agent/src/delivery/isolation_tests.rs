//! Events that fail their destination, and outages that look the same. The clock is simulated.

use std::time::Duration;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::*;
use crate::channel::Channel;
use crate::channels::memory_for_tests;
use crate::event::Event;
use crate::room::Used;
use crate::settings::Settings;

#[derive(Default)]
struct Destination {
    /// A batch fails if one of its bodies begins with this.
    fails_for: &'static str,
    stored: Vec<String>,
}

struct Fragile(Arc<Mutex<Destination>>);

impl Sink for Fragile {
    fn deliver<'a>(&'a mut self, batch: &'a [Taken]) -> BoxFuture<'a, Result<Delivered, Failure>> {
        Box::pin(async move {
            let mut destination = self.0.lock();
            let bodies = Vec::from_iter(batch.iter().map(|taken| String::from_utf8_lossy(&taken.event.body).into_owned()));
            if bodies.iter().any(|body| body.starts_with(destination.fails_for)) {
                return Err(Failure::new("500").suspecting(0..batch.len()));
            }
            destination.stored.extend(bodies);
            Ok(Delivered::all())
        })
    }

    fn batch_size(&self) -> usize {
        3
    }
}

struct Pipeline {
    channel: Arc<dyn Channel>,
    destination: Arc<Mutex<Destination>>,
    counters: Arc<SinkCounters>,
}

impl Pipeline {
    fn start(setting: (&str, &str)) -> Pipeline {
        let pipeline = Pipeline {
            channel: memory_for_tests(100),
            destination: Arc::default(),
            counters: Arc::default(),
        };
        let delivery = Delivery {
            taker: pipeline.channel.taker(),
            room: Arc::clone(pipeline.channel.room()),
            channel: Arc::default(),
            sinks: vec![CountedSink {
                name: "k1".to_owned(),
                sink: Box::new(Fragile(Arc::clone(&pipeline.destination))),
                counters: Arc::clone(&pipeline.counters),
                outage: Outage::of("sink k1"),
                dead_letters: DeadLetters::read(&mut Settings::of_pairs("a1.sinks.k1", &[setting])),
            }],
            order: Order::alone(),
        };
        tokio::spawn(delivery.run(CancellationToken::new()));
        pipeline
    }

    /// Adds events, and lets some minutes pass. Returns the numbers of events in the channel, delivered, deferred and dead.
    async fn run(&self, fails_for: &'static str, bodies: &[&'static str]) -> [u64; 4] {
        self.destination.lock().fails_for = fails_for;
        if !bodies.is_empty() {
            let events = Vec::from_iter(bodies.iter().copied().map(Event::new));
            let room = self.channel.reserve(Used::of(&events)).await.unwrap();
            self.channel.put(room, events).await.unwrap();
        }
        tokio::time::sleep(Duration::from_secs(150)).await;
        [
            self.channel.len(),
            self.counters.successes.get(),
            self.counters.deferred.get(),
            self.counters.refused.get(),
        ]
    }
}

#[tokio::test(start_paused = true)]
async fn events_are_deferred_only_once_another_one_is_delivered() {
    let folder = tempfile::tempdir().unwrap();
    let pipeline = Pipeline::start(("deadLetters.file", folder.path().join("letters").to_str().unwrap()));
    assert_eq!(pipeline.run("bad", &["bad1", "bad2", "bad3", "bad4"]).await, [4, 0, 0, 0]);
    assert_eq!(pipeline.run("bad", &["a", "bad5", "b"]).await, [0, 2, 5, 0]);
    assert_eq!(pipeline.run("bad1", &[]).await, [0, 6, 5, 0]);
    assert_eq!(pipeline.run("nothing", &[]).await, [0, 7, 5, 0]);
    let mut destination = pipeline.destination.lock();
    destination.stored.sort();
    assert_eq!(destination.stored, ["a", "b", "bad1", "bad2", "bad3", "bad4", "bad5"]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_keeps_all_events_in_the_channel_and_in_order() {
    let folder = tempfile::tempdir().unwrap();
    let pipeline = Pipeline::start(("deadLetters.file", folder.path().join("letters").to_str().unwrap()));
    let bodies = ["a", "b", "c", "d", "e", "f", "g"];
    assert_eq!(pipeline.run("", &bodies).await, [7, 0, 0, 0]);
    assert_eq!(pipeline.run("nothing", &[]).await, [0, 7, 0, 0]);
    assert_eq!(pipeline.destination.lock().stored, bodies);
}

#[tokio::test(start_paused = true)]
async fn a_deferred_event_does_not_expire_during_an_outage() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("letters");
    let setting = ("deadLetters.file", path.to_str().unwrap());
    let dead_letters = DeadLetters::read(&mut Settings::of_pairs("a1.sinks.k1", &[setting]));
    let from_1970 = Line {
        body: b"bad".to_vec(),
        ..Line::default()
    };
    deferred::defer(&dead_letters.store().unwrap().deferred, &[from_1970])
        .await
        .unwrap();
    let pipeline = Pipeline::start(setting);
    assert_eq!(pipeline.run("", &["a"]).await, [1, 0, 0, 0]);
    assert_eq!(pipeline.run("bad", &[]).await, [0, 1, 0, 1]);
}

#[tokio::test(start_paused = true)]
async fn no_event_is_overtaken_without_dead_letters() {
    let pipeline = Pipeline::start(("deadLetters", "retry"));
    assert_eq!(pipeline.run("bad", &["bad", "a", "b", "c"]).await, [4, 0, 0, 0]);
}
