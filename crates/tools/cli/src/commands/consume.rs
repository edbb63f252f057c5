//! `dohle consume`: prints a range of a topic, and fails unless it has read all of it.

use std::ffi::OsString;
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{anyhow, bail};
use clap::{Parser, ValueEnum};
use dohle_client::config::IsolationLevel;
use dohle_client::{Cluster, ConsumerConfig};
use dohle_records::bounds::{Bound, Bounds, Located};
use dohle_records::decoding::{Decoder, Format};
use dohle_records::filter::Filter;
use dohle_records::line::LineFormat;
use dohle_records::missing::sentences;
use dohle_records::printer::{Escape, Printer};
use dohle_records::reader::{Chunk, Outcome, Selection, read};
use dohle_records::scan::Origin;
use indicatif::ProgressBar;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::sync::mpsc::{self, Receiver};

use crate::arguments::{UsageError, run_tool, trimmed, usage};
use crate::connect::{ServerArgs, block_on, properties_of};
use crate::missing_topic::existing_topic;
use crate::output::plain;
use crate::progress::offsets_bar;
use crate::schema_registry::RegistryArgs;
use crate::stop_signal::{Asked, stop_signal};
use crate::time_text::parse_time_ms;

/// A shorter read shows no progress, which would mix with what the next program of a pipe prints.
const PROGRESS_AFTER: Duration = Duration::from_millis(500);

/// How long an interrupted read waits for lines that are being written, so that none is cut.
const LAST_WRITE_WAIT: Duration = Duration::from_secs(1);

/// A larger offset that no partition has reached was meant as seconds or milliseconds since 1970.
const TIME_LIKE_OFFSET: i64 = 1_000_000_000;

/// Print the committed records of a topic, from its beginning to where it ends now.
///
/// Values are decoded by their schemas. No group is joined. The exit status is 0 only if the whole range was read; otherwise the missing
/// partitions and offsets are named.
#[derive(Debug, Parser)]
#[command(name = "dohle consume", version, arg_required_else_help = true)]
struct ConsumeArgs {
    /// The topic to read
    topic: String,
    /// Start at this time, such as 2027-01-05T18:00:00Z, 2027-01-05 or -1h. A plain integer is an offset, in each partition
    #[arg(long, value_name = "TIME|OFFSET", allow_hyphen_values = true, value_parser = parse_bound)]
    from: Option<Bound>,
    /// Stop before this time or offset. With a time, the rest of the topic is still searched for earlier timestamps
    #[arg(long, value_name = "TIME|OFFSET", allow_hyphen_values = true, value_parser = parse_bound)]
    until: Option<Bound>,
    /// Print only the N newest records that pass the filters, by time over all partitions
    #[arg(long, value_name = "N")]
    last: Option<usize>,
    /// Go on with new records until interrupted; with --last 0, print only those
    #[arg(long, short, conflicts_with_all = ["until", "latest"])]
    follow: bool,
    /// Read only this partition; may be repeated
    #[arg(long, value_name = "P", value_delimiter = ',', value_parser = trimmed::<i32>)]
    partition: Vec<i32>,
    /// Print only records with this key: text, decoded JSON, or 0x and hexadecimal digits
    #[arg(long, value_name = "K", allow_negative_numbers = true)]
    key: Option<String>,
    /// Print only values whose JSON matches, as in 'customer.id = 42 && total > 10'. Also: != < <= >= ~ (contains) ||
    #[arg(long = "where", value_name = "EXPR")]
    fields: Option<String>,
    /// Print only each key's last value, without deleted keys. --where applies to that value
    #[arg(long)]
    latest: bool,
    /// What to print of each record
    #[arg(long, value_enum, default_value = "value")]
    format: Output,
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    registry: RegistryArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Output {
    /// The value; null for a tombstone
    Value,
    /// The whole record as a line of JSON, which dohle produce reads
    Jsonl,
}

fn parse_bound(text: &str) -> anyhow::Result<Bound> {
    match text.trim().parse() {
        Ok(offset @ 0..) => Ok(Bound::Offset(offset)),
        Ok(_) => bail!("an offset cannot be negative. For the newest records use --last, and for a time add a unit, as in -1h"),
        Err(_) => parse_time_ms(text)
            .map(Bound::Time)
            .map_err(|error| anyhow!("{error}. Here a plain integer is an offset, not a time")),
    }
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, consume)
}

fn consume(args: &ConsumeArgs) -> anyhow::Result<ExitCode> {
    if let (Some(Bound::Offset(from)), Some(Bound::Offset(until))) | (Some(Bound::Time(from)), Some(Bound::Time(until))) =
        (args.from, args.until)
        && from > until
    {
        return usage("--from is after --until");
    }
    let mut properties = properties_of(args.server.command_config.as_ref())?;
    properties.set("bootstrap.servers", args.server.bootstrap_server.as_str());
    properties.set_default("client.id", "dohle-consume");
    let printer = Printer {
        decoder: Decoder::new(args.registry.client(&mut properties)?, None),
        formats: [Format::Auto; 2],
        filter: Filter::new(args.key.as_deref(), None, args.fields.as_deref()).map_err(UsageError)?,
        line_format: match args.format {
            Output::Value => LineFormat::Value,
            Output::Jsonl => LineFormat::Jsonl,
        },
        escape: io::stdout().is_terminal().then_some(escaped as Escape),
        needs_registry: true,
    };
    let config = ConsumerConfig {
        isolation: IsolationLevel::ReadCommitted,
        ..ConsumerConfig::from_properties(&properties)?
    };
    block_on(async {
        let (out, chunks) = mpsc::channel(1);
        let writing = tokio::task::spawn_blocking(|| write(chunks));
        let reading = async move {
            let (origin, located, selection) = locate(args, config).await?;
            anyhow::Ok(read(origin, located, selection, printer, out).await)
        };
        let outcome = tokio::select! {
            biased;
            code = stop_signal(Asked::Once) => Err(code?),
            outcome = reading => Ok(outcome?),
        };
        match outcome {
            Ok(outcome) => tokio::select! {
                written = writing => written?.map(|()| report(&outcome)).map_err(Into::into),
                code = stop_signal(Asked::Once) => code,
            },
            Err(code) => {
                _ = tokio::time::timeout(LAST_WRITE_WAIT, writing).await;
                if !args.follow {
                    eprintln!("Interrupted before the end of the range.");
                }
                Ok(code)
            }
        }
    })
}

async fn locate(args: &ConsumeArgs, config: ConsumerConfig) -> anyhow::Result<(Origin, Located, Selection)> {
    let cluster = Cluster::connect(config.client.clone()).await?;
    let topic = existing_topic(&cluster, &args.topic).await?;
    let all = 0..topic.partitions.len() as i32;
    if let Some(index) = args.partition.iter().find(|index| !all.contains(index)) {
        bail!("Topic {} has no partition {index}: its last one is {}.", topic.name, all.end - 1);
    }
    let selection = Selection {
        bounds: Bounds {
            from: args.from,
            until: args.until,
            follows: args.follow,
        },
        is_latest: args.latest,
        last: args.last,
        has_all_partitions: args.partition.is_empty(),
    };
    let partitions = if args.partition.is_empty() {
        all.collect()
    } else {
        args.partition.clone()
    };
    let origin = Origin { cluster, config, topic };
    let located = selection.bounds.locate(&origin, &partitions).await;
    for bound in [args.from, args.until] {
        if let Some(Bound::Offset(offset @ TIME_LIKE_OFFSET..)) = bound
            && located
                .stretches
                .values()
                .map(|stretch| stretch.end)
                .max()
                .is_some_and(|end| end < offset / 2)
        {
            bail!("A plain integer is an offset, and no partition is near offset {offset}. Write a time as 2027-01-05T18:00:00Z or -1h.");
        }
    }
    Ok((origin, located, selection))
}

/// A record's line feeds and tabs are escaped too, so that it cannot forge another record.
fn escaped(line: &[u8]) -> Vec<u8> {
    let pieces = line
        .utf8_chunks()
        .map(|piece| format!("{}{}", plain(piece.valid()), piece.invalid().escape_ascii()));
    pieces.collect::<String>().into_bytes()
}

/// Writes the lines to standard output, and shows the progress.
fn write(mut chunks: Receiver<Chunk>) -> io::Result<()> {
    let (began, mut stdout) = (Instant::now(), io::stdout().lock());
    let mut bar: Option<ProgressBar> = None;
    while let Some(chunk) = chunks.blocking_recv() {
        match chunk.progress.filter(|_| began.elapsed() >= PROGRESS_AFTER) {
            Some((read, total)) => {
                let bar = bar.get_or_insert_with(offsets_bar);
                bar.set_length(total);
                bar.set_position(read);
            }
            None => bar = None,
        }
        for warning in &chunk.warnings {
            eprintln!("{}", plain(warning));
        }
        match &bar {
            // A search that finds nothing more would never notice it by writing.
            _ if chunk.text.is_empty() && is_closed(&stdout) => return Err(io::ErrorKind::BrokenPipe.into()),
            Some(bar) if !chunk.text.is_empty() && stdout.is_terminal() => bar.suspend(|| stdout.write_all(&chunk.text))?,
            _ => stdout.write_all(&chunk.text)?,
        }
    }
    stdout.flush()
}

fn is_closed(stdout: &io::StdoutLock<'_>) -> bool {
    let mut polled = [PollFd::new(stdout, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec::default())).is_ok() && polled[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}

fn report(outcome: &Outcome) -> ExitCode {
    if outcome.keyless > 0 {
        eprintln!("Records without a key, which --latest leaves out: {}", outcome.keyless);
    }
    for sentence in [outcome.hints.clone(), outcome.undecoded.sentences(), sentences(&outcome.missing)].concat() {
        eprintln!("{}", plain(&sentence));
    }
    if outcome.missing.is_empty() && outcome.undecoded.unfiltered.count == 0 {
        return ExitCode::SUCCESS;
    }
    eprintln!("The output is incomplete.");
    ExitCode::FAILURE
}
