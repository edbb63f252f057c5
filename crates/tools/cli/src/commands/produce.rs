//! `dohle produce`: writes lines, exported records or the rows of a CSV file to a topic that exists.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, IsTerminal, Read, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, anyhow, bail};
use clap::{Parser, ValueEnum};
use dohle_client::{Producer, ProducerConfig, Properties};
use dohle_records::import::{self, Importer, is_exported_line};
use dohle_records::subjects::recent_schema_id;
use encoding_rs_io::DecodeReaderBytesBuilder;

use crate::arguments::{run_tool, usage};
use crate::connect::{ServerArgs, block_on, properties_of};
use crate::line_source::lines_of;
use crate::progress::records_line;
use crate::schema_registry::RegistryArgs;
use crate::stop_signal::{Asked, stop_signal};

mod destination;
mod writer;

use destination::Destination;
use writer::{Partitioner, Writer};

type Input = Box<dyn Read + Send>;

/// Write the lines of a file or of standard input to a topic.
///
/// If the topic has a schema, JSON is encoded with it. Blank lines are skipped, and a bad line ends the command. A tombstone also goes to
/// every other partition that has its key, unless the partition is kept.
#[derive(Debug, Parser)]
#[command(name = "dohle produce", version, arg_required_else_help = true)]
struct ProduceArgs {
    /// The topic, which must exist
    #[arg(value_name = "TOPIC")]
    topic: String,
    /// The file; without it, or with -, standard input
    #[arg(value_name = "FILE")]
    file: Option<PathBuf>,
    /// What a line is [default: value; csv for a file named *.csv or *.tsv]
    #[arg(long, value_name = "FORMAT")]
    format: Option<Format>,
    /// Take the key from this column, or field of the value, such as customer.id
    #[arg(long, value_name = "FIELD")]
    key: Option<String>,
    /// What to keep of exported records, beside key, value and headers
    #[arg(long, value_name = "WHAT,...", value_delimiter = ',')]
    keep: Vec<Retained>,
    /// How a key chooses its partition
    #[arg(long, value_name = "HASH", default_value = "murmur2")]
    partitioner: Partitioner,
    /// Write one transaction: consumers of committed records see all lines or none. It may take transaction.timeout.ms (one minute)
    #[arg(long)]
    atomic: bool,
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    registry: RegistryArgs,
    /// A producer property, such as compression.type=zstd
    #[arg(long, value_name = "KEY=VALUE")]
    command_property: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Format {
    /// A value
    Value,
    /// A whole record, as `dohle consume --format jsonl` prints it, or as {"key":"k","value":"v"}
    Jsonl,
    /// A row, which becomes a JSON object. The first line names the columns
    Csv,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Retained {
    Partition,
    Time,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, produce)
}

fn produce(args: &ProduceArgs) -> anyhow::Result<ExitCode> {
    let options = args.options()?;
    let input = args.open()?;
    let mut properties = args.properties()?;
    block_on(async {
        let registry = args.registry.running(&mut properties).await?;
        let config = ProducerConfig::from_properties(&properties)?;
        let producer = Producer::connect(config.clone()).await?;
        let destination = Destination::look_up(producer.cluster().clone(), &args.topic, &config).await?;
        let (origin, is_compacted) = (destination.origin.clone(), destination.is_compacted);
        let mut importer = Importer::new(origin.topic.name.clone(), registry, import::Options { is_compacted, ..options });
        if importer.writes_plain_values().await.map_err(anyhow::Error::msg)?
            && let Some(id) = recent_schema_id(&origin).await
        {
            bail!(
                "The values of {0} have schema {id}, so its consumers could not read plain text. Name the registry that has {0}-value with \
                 --schema-registry. `dohle console-producer` writes the lines as they are, or with any subject.",
                args.topic
            );
        }
        let mut writer = Writer::begin(producer, origin, args.partitioner, args.atomic).await?;
        let began = Instant::now();
        let (code, mut report) = tokio::select! {
            written = write(args, input, &destination, &mut importer, &mut writer) => written,
            error = destination.deleted() => return Err(error),
        };
        destination.check_identity()?;
        if writer.is_uncommitted() && began.elapsed() >= config.transaction_timeout {
            let timeout = config.transaction_timeout.as_millis();
            report.push(format!(
                "The input took longer than transaction.timeout.ms, which is {timeout}. Raise it with --command-property."
            ));
        }
        report.extend(importer.remarks());
        // Standard error may be closed.
        let _ = writeln!(crate::output::stderr(), "{}", report.join("\n"));
        Ok(code)
    })
}

/// Returns the exit status, and the lines that say what has happened.
async fn write(
    args: &ProduceArgs,
    input: Input,
    destination: &Destination,
    importer: &mut Importer,
    writer: &mut Writer,
) -> (ExitCode, Vec<String>) {
    let outcome = tokio::select! {
        sent = send_lines(args, input, destination, importer, writer) => sent.map(|()| ExitCode::SUCCESS),
        code = stop_signal(Asked::Once) => code,
    };
    let is_whole = matches!(outcome, Ok(code) if code == ExitCode::SUCCESS);
    let ended = tokio::select! {
        ended = writer.end(is_whole) => ended,
        _ = stop_signal(Asked::Again) => Err(anyhow!("Stopped without waiting for the cluster")),
    };
    let errors = [outcome.as_ref().err(), ended.as_ref().err()].into_iter().flatten();
    let report = errors.map(|error| format!("{error:#}")).chain(writer.report(is_whole)).collect();
    match outcome {
        Ok(code) if !is_whole || ended.is_ok() && !writer.has_failed() => (code, report),
        _ => (ExitCode::FAILURE, report),
    }
}

/// Ends early, and without an error, once the cluster has refused a line.
async fn send_lines(
    args: &ProduceArgs,
    input: Input,
    destination: &Destination,
    importer: &mut Importer,
    writer: &mut Writer,
) -> anyhow::Result<()> {
    let is_typed = args.path().is_none() && io::stdin().is_terminal();
    let mut blocks = lines_of(input, is_typed && io::stdout().is_terminal());
    let progress = (!is_typed).then(|| records_line("sent"));
    let mut may_be_export = args.format.is_none();
    while !writer.has_failed() {
        let block = tokio::select! {
            biased;
            block = blocks.recv() => block,
            () = writer.idle() => Some(Ok(Vec::new())),
        };
        let Some(block) = block else { return Ok(importer.finish()?) };
        for line in block.context("Unable to read the input")? {
            if may_be_export && !line.trim_ascii().is_empty() {
                may_be_export = false;
                anyhow::ensure!(!is_exported_line(&line), EXPORT_WITHOUT_FORMAT);
            }
            if let Some(record) = importer.read(line).await? {
                destination.check_size(importer.line_number(), &record)?;
                writer.add(importer.line_number(), record, importer.take_other_keys());
            }
        }
        writer.keep_up().await?;
        progress.iter().for_each(|progress| progress.set_position(writer.sent()));
    }
    Ok(())
}

const EXPORT_WITHOUT_FORMAT: &str =
    "The lines are exported records. Add --format jsonl to restore them, or --format value to write each whole line as a value";

impl ProduceArgs {
    fn path(&self) -> Option<&PathBuf> {
        self.file.as_ref().filter(|file| file.as_os_str() != "-")
    }

    fn options(&self) -> anyhow::Result<import::Options> {
        let extension = self.path().and_then(|path| path.extension());
        let is_table = extension.is_some_and(|extension| extension.eq_ignore_ascii_case("csv") || extension.eq_ignore_ascii_case("tsv"));
        let format = match self.format {
            Some(Format::Jsonl) => import::Format::Jsonl,
            _ if !self.keep.is_empty() => return usage("--keep needs --format jsonl"),
            Some(Format::Csv) => import::Format::Csv,
            None if is_table => import::Format::Csv,
            Some(Format::Value) | None => import::Format::Value,
        };
        Ok(import::Options {
            format,
            key_field: self.key.clone(),
            keeps_partition: self.keep.contains(&Retained::Partition),
            keeps_time: self.keep.contains(&Retained::Time),
            is_compacted: false,
        })
    }

    /// As UTF-8, without a byte order mark.
    fn open(&self) -> anyhow::Result<Input> {
        let input: Input = match self.path() {
            Some(path) => Box::new(File::open(path).with_context(|| format!("Unable to read file {}", path.display()))?),
            None => Box::new(io::stdin()),
        };
        Ok(Box::new(
            DecodeReaderBytesBuilder::new().utf8_passthru(true).strip_bom(true).build(input),
        ))
    }

    fn properties(&self) -> anyhow::Result<Properties> {
        let mut properties = properties_of(self.server.command_config.as_ref())?;
        properties.add_pairs(&self.command_property)?;
        properties.set("bootstrap.servers", self.server.bootstrap_server.as_str());
        properties.set("allow.auto.create.topics", "false");
        properties.set_default("client.id", "dohle-produce");
        properties.set_default("batch.size", "524288");
        properties.set_default("linger.ms", "20");
        // The topic decides what is too large.
        properties.set_default("max.request.size", "67108864");
        // An id from a file may be an application's, whose producer it would fence.
        let has_id = self.command_property.iter().any(|pair| pair.starts_with("transactional.id="));
        match (self.atomic, has_id) {
            (true, true) => {}
            (true, false) => properties.set("transactional.id", format!("dohle-produce-{}", uuid::Uuid::new_v4())),
            (false, true) => return usage("transactional.id needs --atomic"),
            (false, false) => drop(properties.remove("transactional.id")),
        }
        Ok(properties)
    }
}
