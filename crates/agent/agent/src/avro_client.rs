//! `flume-ng avro-client`: sends the lines of a file, a directory or standard input to an Avro source.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::path::{Path, PathBuf};

use dohle_agent_config::{Component, Entry};
use dohle_service::host_port;
use tokio::runtime::Runtime;

use crate::arguments::avro_client::{ClientArguments, Input, USAGE};
use crate::delivery::deliver_to;
use crate::event::{Event, EventId, Taken};
use crate::limits::{BATCH_EVENTS, LINE_BYTES_MAX};
use crate::settings::Settings;
use crate::sink::Sink;
use crate::sinks;

/// What Flume appends to the name of a file of `--dirname` once it is sent.
const COMPLETED: &str = ".COMPLETED";

/// Flume's client sends so few events at once without `--rpcProps`, and a receiver's `transactionCapacity` may rely on that.
const DEFAULT_BATCH_EVENTS: usize = 5;

struct Client {
    runtime: Runtime,
    /// One sink for each receiver. The first is used until it fails.
    receivers: Vec<Box<dyn Sink>>,
    headers: BTreeMap<String, String>,
    sent: usize,
}

/// `words` are the arguments after `avro-client`.
pub(crate) fn run(words: &[OsString]) -> Result<(), String> {
    let arguments = ClientArguments::parse(words.iter().cloned());
    let Some(arguments) = arguments.map_err(|reason| format!("{reason}\nTry `flume-ng avro-client --help`."))? else {
        // Standard output may be closed.
        let _ = io::stdout().write_all(USAGE.as_bytes());
        return Ok(());
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let mut client = Client {
        runtime: runtime.map_err(|error| error.to_string())?,
        receivers: receivers(&arguments)?,
        headers: arguments.header_file.as_deref().map(properties).transpose()?.unwrap_or_default(),
        sent: 0,
    };
    match &arguments.input {
        Input::Stdin => client.send_lines(io::stdin(), "standard input"),
        Input::File(path) => client.send_file(path),
        Input::Directory(path) => client.send_directory(path),
    }
}

fn about(path: &Path, error: impl std::fmt::Display) -> String {
    format!("{}: {error}", path.display())
}

fn properties(path: &Path) -> Result<BTreeMap<String, String>, String> {
    let bytes = fs::read(path).map_err(|error| about(path, error))?;
    let properties = dohle_text::properties::parse(&bytes).map_err(|error| about(path, error))?;
    Ok(properties.into_iter().map(|property| (property.key, property.value)).collect())
}

/// The keys of `--rpcProps` are those of the `avro` sink, except for `hosts`.
fn receivers(arguments: &ClientArguments) -> Result<Vec<Box<dyn Sink>>, String> {
    let Some(path) = &arguments.rpc_properties else {
        let keys = BTreeMap::from([("batch-size".to_owned(), DEFAULT_BATCH_EVENTS.to_string())]);
        return Ok(vec![receiver(arguments.address.as_deref().unwrap_or_default(), keys)?]);
    };
    let keys = properties(path)?;
    let names = keys.get("hosts").filter(|names| !names.trim().is_empty());
    let names = names.ok_or_else(|| about(path, "hosts is missing; expected hosts=h1 and hosts.h1=HOST:PORT"))?;
    let named = |name: &str| {
        let address = keys
            .get(&format!("hosts.{name}"))
            .ok_or_else(|| format!("hosts.{name} is missing"))?;
        receiver(address.trim(), keys.clone())
    };
    let receivers: Result<_, String> = names.split_whitespace().map(named).collect();
    receivers.map_err(|reason| about(path, reason))
}

fn receiver(address: &str, mut keys: BTreeMap<String, String>) -> Result<Box<dyn Sink>, String> {
    let (host, port) = host_port::split(address).ok_or_else(|| format!("{address} is not HOST:PORT with a port up to 65535"))?;
    keys.insert("hostname".to_owned(), host_port::bracket(host));
    keys.insert("port".to_owned(), port.to_string());
    let mut settings = Settings::new(Component {
        path: "avro-client".to_owned(),
        line: 0,
        entries: keys.into_iter().map(|(key, value)| (key, Entry::literal(&value, 0))).collect(),
    });
    let sink = sinks::MAKE_AVRO(&mut settings);
    match settings.finish().iter().find(|problem| problem.is_error()) {
        Some(problem) => Err(problem.to_string()),
        None => Ok(sink.expect("its settings have no errors")),
    }
}

impl Client {
    /// Sends the files from the oldest to the newest, and marks each as completed.
    fn send_directory(&mut self, directory: &Path) -> Result<(), String> {
        let mut files = Vec::new();
        for entry in fs::read_dir(directory).map_err(|error| about(directory, error))? {
            let path = entry.map_err(|error| about(directory, error))?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if path.is_file() && !name.starts_with('.') && !name.ends_with(COMPLETED) {
                files.push((path.metadata().and_then(|metadata| metadata.modified()).ok(), path));
            }
        }
        files.sort();
        for (_, path) in files {
            let mut completed = path.clone().into_os_string();
            completed.push(COMPLETED);
            let completed = PathBuf::from(completed);
            if completed.exists() {
                return Err(about(&path, "a file of this name was sent before; rename it"));
            }
            self.send_file(&path)?;
            fs::rename(&path, completed).map_err(|error| about(&path, error))?;
        }
        Ok(())
    }

    fn send_file(&mut self, path: &Path) -> Result<(), String> {
        let file = File::open(path).map_err(|error| about(path, error))?;
        self.send_lines(file, &path.display().to_string())
    }

    fn send_lines(&mut self, input: impl Read, name: &str) -> Result<(), String> {
        let batch_size = self.receivers.first().map_or(BATCH_EVENTS, |sink| sink.batch_size());
        let mut input = BufReader::new(input);
        let mut batch = Vec::new();
        loop {
            let mut line = Vec::new();
            let read = input.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line);
            if read.map_err(|error| format!("{name}: {error}"))? == 0 {
                return Ok(());
            }
            if line.pop_if(|byte| *byte == b'\n').is_some() {
                line.pop_if(|byte| *byte == b'\r');
            }
            batch.push(self.taken(line, self.sent + batch.len()));
            // The next line may take long to come.
            if batch.len() == batch_size || !input.buffer().contains(&b'\n') {
                self.send(&std::mem::take(&mut batch))?;
            }
        }
    }

    fn taken(&self, line: Vec<u8>, number: usize) -> Taken {
        Taken {
            event: Event {
                headers: self.headers.clone(),
                body: line.into(),
            },
            id: EventId {
                channel: "avro-client".into(),
                partition: 0,
                offset: number as i64,
                tag: None,
            },
            leader_epoch: -1,
        }
    }

    /// Tries each receiver once.
    fn send(&mut self, batch: &[Taken]) -> Result<(), String> {
        let mut failures = Vec::new();
        while failures.len() < self.receivers.len() {
            let Err(failure) = self.runtime.block_on(deliver_to(&mut *self.receivers[0], batch)) else {
                self.sent += batch.len();
                return Ok(());
            };
            failures.push(failure.to_string());
            self.receivers.rotate_left(1);
        }
        Err(format!("stopped after {} lines were delivered: {}", self.sent, failures.join("; ")))
    }
}
