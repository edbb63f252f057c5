//! Records a run: hashes every packet with its time, counts rare events, prints the logs on demand, and reports the outcome.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::{os, rare_events};

/// Where a run leaves its [`Outcome`], in its working directory.
pub(crate) const OUTCOME_FILE: &str = "outcome.json";

#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Outcome {
    pub(crate) hash: u32,
    pub(crate) virtual_seconds: u64,
    pub(crate) counts: BTreeMap<String, u64>,
    /// `KIND: DETAILS`.
    pub(crate) failure: Option<String>,
}

impl Outcome {
    pub(crate) fn failure_kind(&self) -> Option<&str> {
        self.failure.as_ref()?.split(": ").next()
    }
}

thread_local! {
    static OUTCOME: RefCell<Outcome> = RefCell::default();
    static PROCESS: RefCell<String> = const { RefCell::new(String::new()) };
    static VERBOSITY: Cell<u8> = const { Cell::new(0) };
    static IS_MUTED: Cell<bool> = const { Cell::new(false) };
}

/// From now on any panic fails the run, even one that a node would catch.
pub(crate) fn start(verbosity: u8) {
    VERBOSITY.set(verbosity);
    let targets = Targets::new().with_target("dohle", if verbosity > 1 { Level::DEBUG } else { Level::INFO });
    tracing::subscriber::set_global_default(tracing_subscriber::registry().with(Logs).with(targets)).expect("it is set once");
    std::panic::set_hook(Box::new(|panic| {
        if VERBOSITY.get() > 0 {
            println!("{}", std::backtrace::Backtrace::force_capture());
        }
        let location = panic.location().map(ToString::to_string).unwrap_or_default();
        fail(format!("panic at {location}: {}", panic.payload_as_str().unwrap_or_default()))
    }));
}

pub(crate) fn set_process(name: &str) {
    PROCESS.with_borrow_mut(|process| name.clone_into(process));
}

/// Hides the logs of destructors, which a killed process would not have run.
pub(crate) fn while_muted(action: impl FnOnce()) {
    IS_MUTED.set(true);
    action();
    IS_MUTED.set(false);
}

pub(crate) fn line(text: fmt::Arguments<'_>) {
    if VERBOSITY.get() > 0 {
        PROCESS.with_borrow(|process| println!("{:10.6} {process:<14} {text}", os::now().as_secs_f64()));
    }
}

pub(crate) fn packet(from: SocketAddr, to: SocketAddr, bytes: &[u8]) {
    let time = os::now().as_micros().to_be_bytes();
    OUTCOME.with_borrow_mut(|outcome| outcome.hash = [&time[..], bytes].into_iter().fold(outcome.hash, crc32c::crc32c_append));
    if VERBOSITY.get() > 2 {
        line(format_args!("{from} > {to} {}", bytes[..bytes.len().min(200)].escape_ascii()));
    }
}

pub(crate) fn count(event: &str) {
    OUTCOME.with_borrow_mut(|outcome| *outcome.counts.entry(event.to_owned()).or_default() += 1);
}

pub(crate) fn fail(failure: String) -> ! {
    line(format_args!("FAILED: {failure}"));
    OUTCOME.with_borrow_mut(|outcome| outcome.failure = Some(failure));
    finish()
}

pub(crate) fn finish() -> ! {
    let outcome = Outcome {
        virtual_seconds: os::now().as_secs(),
        ..OUTCOME.take()
    };
    let json = serde_json::to_vec(&outcome).expect("its keys are strings");
    if let Err(error) = std::fs::write(OUTCOME_FILE, json) {
        eprintln!("cannot write {OUTCOME_FILE}: {error}");
    }
    os::c_library::exit()
}

struct Logs;

impl<S: Subscriber> Layer<S> for Logs {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if IS_MUTED.get() {
            return;
        }
        let (mut text, level) = (String::new(), *event.metadata().level());
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| {
            let _ = match field.name() {
                "message" => write!(text, " {value:?}"),
                name => write!(text, " {name}={value:?}"),
            };
        });
        if level <= Level::INFO {
            rare_events::in_log(&text).for_each(count);
        }
        line(format_args!("{level}{text}"));
    }
}
