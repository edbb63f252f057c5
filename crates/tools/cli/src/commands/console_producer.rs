//! `dohle console-producer`: every line of standard input becomes a record. Its bytes are kept as they are, unless it has a schema.

use std::ffi::OsString;
use std::io::IsTerminal;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::{Arc, Once};

use anyhow::Context;
use clap::Parser;
use dohle_client::producer::partitioner::Partitioner;
use dohle_client::{Producer, ProducerConfig, Properties};
use dohle_records::tombstones::is_unplaced_tombstone;

use crate::arguments::{run_tool, usage};
use crate::connect::{block_on, properties_of};
use crate::line_source::lines_of;
use crate::missing_topic::naming_missing;
use crate::progress::records_line;
use crate::stop_signal::{Asked, stop_signal};

mod deliveries;
mod line_reader;
mod record_reader;
mod transactions;

use deliveries::{Deliveries, Line};
use record_reader::RecordReader;

/// Read data from standard input and publish it to a topic.
#[derive(Debug, Parser)]
#[command(name = "dohle console-producer", version, arg_required_else_help = true)]
struct ProducerArgs {
    /// The topic to produce to
    #[arg(long)]
    topic: String,
    /// The partition to produce to; by default the key decides
    #[arg(long, value_parser = clap::value_parser!(i32).range(0..))]
    partition: Option<i32>,
    /// The server(s) to connect to
    #[arg(
        long,
        visible_alias = "broker-list",
        value_name = "HOST:PORT,...",
        default_value = "localhost:9092"
    )]
    bootstrap_server: String,
    /// Send one record at a time, each after the last one was acknowledged. Each still waits for --timeout, so add --timeout 0
    #[arg(long)]
    sync: bool,
    /// none, gzip, snappy, lz4 or zstd; gzip if given without a value
    #[arg(long, value_name = "CODEC", num_args = 0..=1, default_missing_value = "gzip")]
    compression_codec: Option<String>,
    /// Maximum batch size in bytes (batch.size)
    #[arg(long, value_name = "BYTES")]
    batch_size: Option<u32>,
    /// Number of retries before a record fails (retries)
    #[arg(long, value_name = "COUNT")]
    message_send_max_retries: Option<u32>,
    /// Back-off before each retry (retry.backoff.ms)
    #[arg(long, value_name = "MS")]
    retry_backoff_ms: Option<u64>,
    /// How long a record may wait for a batch to fill (linger.ms) [default: 1000]
    #[arg(long, value_name = "MS")]
    timeout: Option<u64>,
    /// Write all lines in one transaction: consumers with isolation.level=read_committed see all of them at the end of the input, or none.
    /// Interrupted input is not committed. Input that takes longer than transaction.timeout.ms (one minute) needs --transaction-duration-ms
    #[arg(long, value_name = "ID")]
    transactional_id: Option<String>,
    /// Commit after this time and continue in a new transaction
    #[arg(long, value_name = "MS", value_parser = clap::value_parser!(u64).range(1..))]
    transaction_duration_ms: Option<u64>,
    /// 0, 1 or all (acks)
    #[arg(long, value_name = "ACKS", allow_negative_numbers = true)]
    request_required_acks: Option<String>,
    /// Request timeout (request.timeout.ms)
    #[arg(long, value_name = "MS")]
    request_timeout_ms: Option<u64>,
    /// Maximum age of metadata before it is refreshed (metadata.max.age.ms)
    #[arg(long, value_name = "MS")]
    metadata_expiry_ms: Option<u64>,
    /// How long to wait for metadata and for buffer space (max.block.ms)
    #[arg(long, value_name = "MS")]
    max_block_ms: Option<u64>,
    /// Buffer size for unsent records, in bytes (buffer.memory)
    #[arg(long, value_name = "BYTES")]
    max_memory_bytes: Option<u64>,
    /// Older name of --batch-size, which it overrides
    #[arg(long, value_name = "BYTES")]
    max_partition_memory_bytes: Option<u32>,
    /// Accepted for compatibility; the system sizes socket buffers
    #[arg(long, value_name = "BYTES")]
    socket_buffer_size: Option<u32>,
    /// Read values as JSON, and encode them with a schema of this registry: the latest of TOPIC-value, unless a property names another
    #[arg(long, value_name = "URL,...")]
    schema_registry: Option<String>,
    /// Kafka's LineMessageReader; or AvroMessageReader, ProtobufMessageReader or JsonSchemaMessageReader
    #[arg(long, value_name = "CLASS")]
    line_reader: Option<String>,
    /// Line reader property: parse.key, key.separator (a tab), parse.headers, headers.delimiter (a tab), headers.separator (,),
    /// headers.key.separator (:), null.marker, ignore.error; for schemas value.schema, value.schema.file, value.schema.type,
    /// value.schema.id, value.schema.version, value.subject, value.refs, the same for key, auto.register, json.style
    #[arg(long, visible_alias = "property", value_name = "KEY=VALUE")]
    reader_property: Vec<String>,
    /// Property file with line reader settings
    #[arg(long, value_name = "FILE")]
    reader_config: Option<PathBuf>,
    /// A producer property
    #[arg(long, visible_alias = "command-property", value_name = "KEY=VALUE")]
    producer_property: Vec<String>,
    /// Property file with producer settings
    #[arg(long = "command-config", visible_alias = "producer.config", value_name = "FILE")]
    command_config: Option<PathBuf>,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, produce)
}

fn produce(args: &ProducerArgs) -> anyhow::Result<ExitCode> {
    let mut properties = producer_properties(args)?;
    let mut reader = RecordReader::new(args, &mut properties)?;
    let partitioner = Partitioner::take_from(&mut properties);
    let config = ProducerConfig::from_properties(&properties)?;
    check_transactions(args, &config)?;
    block_on(async {
        reader.load_schemas().await?;
        let is_transactional = config.transactional_id.is_some();
        let producer = Producer::connect(config).await?.with_partitioner(partitioner);
        if is_transactional {
            return transactions::produce(producer, &reader, args).await;
        }
        let deliveries = Deliveries::new(args.topic.as_str().into());
        let sent = tokio::select! {
            sent = send_lines(&producer, reader, args, &deliveries) => sent,
            code = stop_signal(Asked::Once) => code,
        };
        // What was read is delivered; a second signal gives it up.
        let all_delivered = tokio::select! {
            () = producer.close() => deliveries.end().await,
            code = stop_signal(Asked::Again) => {
                deliveries.give_up();
                return code;
            }
        };
        let code = sent?;
        let has_failed = code == ExitCode::SUCCESS && !all_delivered;
        Ok(if has_failed { ExitCode::FAILURE } else { code })
    })
}

fn check_transactions(args: &ProducerArgs, config: &ProducerConfig) -> anyhow::Result<()> {
    let Some(duration) = args.transaction_duration_ms else {
        return Ok(());
    };
    if config.transactional_id.is_none() {
        return usage("--transaction-duration-ms requires --transactional-id");
    }
    let timeout = config.transaction_timeout.as_millis();
    if u128::from(duration) >= timeout {
        return usage(format!(
            "--transaction-duration-ms must be less than transaction.timeout.ms, which is {timeout}"
        ));
    }
    Ok(())
}

fn producer_properties(args: &ProducerArgs) -> anyhow::Result<Properties> {
    let mut properties = properties_of(args.command_config.as_ref())?;
    properties.add_pairs(&args.producer_property)?;
    properties.set("bootstrap.servers", args.bootstrap_server.as_str());
    properties.set_default("client.id", "console-producer");
    if let Some(codec) = &args.compression_codec {
        properties.set("compression.type", codec.as_str());
    }
    merge(&mut properties, "transactional.id", args.transactional_id.as_deref(), None);
    merge(&mut properties, "linger.ms", args.timeout, Some(1000));
    merge(&mut properties, "acks", args.request_required_acks.as_deref(), None);
    merge(&mut properties, "request.timeout.ms", args.request_timeout_ms, Some(1500));
    merge(&mut properties, "retries", args.message_send_max_retries, Some(3));
    merge(&mut properties, "retry.backoff.ms", args.retry_backoff_ms, None);
    merge(&mut properties, "buffer.memory", args.max_memory_bytes, None);
    merge(
        &mut properties,
        "batch.size",
        args.max_partition_memory_bytes.or(args.batch_size),
        None,
    );
    merge(&mut properties, "metadata.max.age.ms", args.metadata_expiry_ms, None);
    merge(&mut properties, "max.block.ms", args.max_block_ms, None);
    Ok(properties)
}

/// A flag that was given wins over a property, which wins over the tool's own default.
fn merge<T: ToString>(properties: &mut Properties, key: &str, provided: Option<T>, default: Option<T>) {
    match (provided, default) {
        (Some(value), _) => properties.set(key, value.to_string()),
        (None, Some(value)) => properties.set_default(key, value.to_string()),
        (None, None) => {}
    }
}

async fn send_lines(producer: &Producer, reader: RecordReader, args: &ProducerArgs, deliveries: &Deliveries) -> anyhow::Result<ExitCode> {
    let topic: Arc<str> = args.topic.as_str().into();
    let prompt = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    let mut blocks = lines_of(std::io::stdin(), prompt);
    let progress = (!std::io::stdin().is_terminal()).then(|| records_line("sent"));
    let mut number = 0_u64;
    let mut topic_exists = false;
    while let Some(block) = blocks.recv().await {
        for line in block? {
            number += 1;
            let record = reader.record(line, number)?;
            let line = Line::new(number, &record);
            let is_tombstone = is_unplaced_tombstone(&record);
            let sent = match topic_exists {
                true => producer.send(record).await,
                false => naming_missing(producer.cluster(), Some(&topic), producer.send(record)).await,
            };
            if is_tombstone {
                warn_of_tombstone(producer, &topic);
            }
            topic_exists |= sent.is_ok();
            if args.sync {
                let delivered = async { sent?.wait().await };
                delivered.await.with_context(|| format!("Line {number} is lost"))?;
            } else {
                deliveries.add(line, sent).await;
            }
        }
        if let Some(progress) = &progress {
            progress.set_position(number);
        }
    }
    producer.flush().await;
    if let Some(progress) = progress {
        progress.finish_and_clear();
    }
    Ok(ExitCode::SUCCESS)
}

/// Warns once, if the key could lie in another partition.
fn warn_of_tombstone(producer: &Producer, topic: &str) {
    static WARNING: Once = Once::new();
    let is_partitioned = || {
        producer
            .cluster()
            .metadata()
            .topic(topic)
            .is_some_and(|topic| topic.partitions.len() > 1)
    };
    if !WARNING.is_completed() && is_partitioned() {
        WARNING.call_once(|| {
            tracing::warn!(
                "This tombstone goes to one partition, and misses a key that another partitioner, or a topic with fewer partitions, \
                 has put elsewhere. `dohle produce --format jsonl` deletes a key from all partitions"
            );
        });
    }
}
