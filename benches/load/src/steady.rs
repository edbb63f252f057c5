//! A steady load in the shape of the OpenMessaging Benchmark: keyed records of 1 KiB from several producers, and one consumer.
//!
//! Latency counts from when a record was due, so a client that is held up hides nothing. `benches/Steady.java` is the same for Java.

use anyhow::{Context, Result, anyhow, ensure};
use clap::Args;
use rand::RngExt;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::Message;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{Offset, TopicPartitionList};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

use crate::measure::{histogram, percentiles};
use crate::target::Target;

const VALUE_BYTES: usize = 1024;
const SETUP_TIMEOUT: Duration = Duration::from_secs(30);
/// Records that are due in this time are not measured.
const LEAD_IN: Duration = Duration::from_secs(1);
/// Records that have not arrived this long after the last was due count as arriving then.
const DRAIN_MAX: Duration = Duration::from_secs(3);
/// Keeps the sender from waking for every record at high rates.
const SLEEP_MIN: Duration = Duration::from_micros(200);

#[derive(Args)]
pub(crate) struct Steady {
    #[command(flatten)]
    target: Target,
    /// Records per second, of all producers together.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    rate: u32,
    /// Including the first second, which is not measured.
    #[arg(long, value_parser = clap::value_parser!(u32).range(2..))]
    seconds: u32,
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u32).range(1..))]
    producers: u32,
}

/// When each record is due.
#[derive(Clone, Copy)]
struct Schedule {
    start: Instant,
    rate: u32,
    count: u32,
    /// Random, so that late records of an earlier run are ignored.
    first_id: u64,
}

impl Schedule {
    fn due(&self, number: u32) -> Instant {
        self.start + Duration::from_secs(number.into()) / self.rate
    }
}

impl Steady {
    pub(crate) fn run(&self) -> Result<Value> {
        let producers = (0..self.producers).map(|_| self.producer()).collect::<Result<Vec<_>>>()?;
        let consumer = self.consumer()?;
        let schedule = Schedule {
            start: Instant::now(),
            rate: self.rate,
            count: self.rate.checked_mul(self.seconds).context("too many records")?,
            first_id: rand::rng().random(),
        };
        let reader = std::thread::spawn(move || receive(&consumer, schedule));
        self.send(&producers, schedule)?;
        reader.join().map_err(|_| anyhow!("the consumer panicked"))?
    }

    fn producer(&self) -> Result<BaseProducer> {
        let settings = [
            ("acks", "all"),
            ("linger.ms", "1"),
            ("max.in.flight", "5"),
            ("socket.nagle.disable", "true"),
            ("queue.buffering.max.messages", "2000000"),
            ("delivery.report.only.error", "true"),
        ];
        let producer: BaseProducer = self.target.config(&settings).create()?;
        producer.client().fetch_metadata(Some(&self.target.topic), SETUP_TIMEOUT)?;
        Ok(producer)
    }

    /// Starts at the end of every partition.
    fn consumer(&self) -> Result<BaseConsumer> {
        let settings = [
            ("group.id", "unused"),
            ("enable.auto.commit", "false"),
            ("socket.nagle.disable", "true"),
        ];
        let consumer: BaseConsumer = self.target.config(&settings).create()?;
        let metadata = consumer.fetch_metadata(Some(&self.target.topic), SETUP_TIMEOUT)?;
        let mut ends = TopicPartitionList::new();
        for partition in metadata.topics().iter().flat_map(|topic| topic.partitions()) {
            ends.add_partition_offset(&self.target.topic, partition.id(), Offset::End)?;
        }
        consumer.assign(&consumer.offsets_for_times(ends, SETUP_TIMEOUT)?)?;
        Ok(consumer)
    }

    #[expect(clippy::disallowed_methods, reason = "records at a fixed rate wait for the clock")]
    fn send(&self, producers: &[BaseProducer], schedule: Schedule) -> Result<()> {
        let (mut random, mut value) = (rand::rng(), [0; VALUE_BYTES]);
        random.fill(&mut value[..]);
        for (number, producer) in (0..schedule.count).zip(producers.iter().cycle()) {
            if let Some(early) = schedule.due(number).checked_duration_since(Instant::now()) {
                std::thread::sleep(early.max(SLEEP_MIN));
            }
            value[..8].copy_from_slice(&schedule.first_id.wrapping_add(number.into()).to_be_bytes());
            let key = random.random::<u32>().to_be_bytes();
            let record = BaseRecord::to(&self.target.topic).key(&key[..]).payload(&value[..]);
            producer.send(record).map_err(|(error, _)| error)?;
        }
        Ok(())
    }
}

fn receive(consumer: &BaseConsumer, schedule: Schedule) -> Result<Value> {
    let deadline = schedule.due(schedule.count) + DRAIN_MAX;
    let (mut arrivals, mut records) = (vec![None; schedule.count as usize], 0);
    while records < schedule.count
        && let Some(left) = deadline.checked_duration_since(Instant::now())
    {
        let Some(message) = consumer.poll(left).transpose()? else {
            continue;
        };
        let id = message.payload().and_then(<[u8]>::first_chunk).context("a record without an id")?;
        let number = u64::from_be_bytes(*id).wrapping_sub(schedule.first_id);
        if let Some(arrival @ None) = arrivals.get_mut(number as usize) {
            *arrival = Some(Instant::now());
            records += 1;
        }
    }
    ensure!(records > 0, "no record has arrived");
    let mut latencies = histogram()?;
    for (due, arrival) in (0..).map(|number| schedule.due(number)).zip(arrivals) {
        if due >= schedule.start + LEAD_IN {
            latencies.saturating_record((arrival.unwrap_or(deadline) - due).as_micros() as u64);
        }
    }
    Ok(json!({"records": records, "end_to_end_us": percentiles(&latencies)}))
}
