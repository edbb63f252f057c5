//! Interceptors: add headers, change bodies and drop events between a source and its channels.

use dohle_regex::LimitExceeded;

use crate::counters::SourceCounters;
use crate::event::Event;
use crate::failure::Failure;
use crate::known::replacement::{self, Routing};
use crate::known::{self, Absent, Known};
use crate::loss::Loss;
use crate::settings::Settings;

mod classify;
mod event_time;
mod exec;
mod extract;
mod filter;
mod headers;
mod json;
mod json_path;
mod replace;
mod time_format;
mod time_names;
mod time_pattern;

use exec::Exec;

pub(crate) trait Interceptor: Send + Sync {
    /// Changes the event; false leaves it out. So does an error, which is also counted.
    fn intercept(&self, event: &mut Event) -> Result<bool, LimitExceeded>;
}

#[derive(Clone, Copy)]
enum Make {
    BuiltIn(fn(&mut Settings) -> Option<Box<dyn Interceptor>>),
    Exec,
}

const INTERCEPTORS: &[Known<Make>] = &[
    Known {
        names: &["timestamp", "org.apache.flume.interceptor.TimestampInterceptor$Builder"],
        make: Make::BuiltIn(headers::timestamp),
    },
    Known {
        names: &["host", "org.apache.flume.interceptor.HostInterceptor$Builder"],
        make: Make::BuiltIn(headers::host),
    },
    Known {
        names: &["static", "org.apache.flume.interceptor.StaticInterceptor$Builder"],
        make: Make::BuiltIn(headers::fixed),
    },
    Known {
        names: &["uuid", "org.apache.flume.sink.solr.morphline.UUIDInterceptor$Builder"],
        make: Make::BuiltIn(headers::uuid),
    },
    Known {
        names: &["remove_header", "org.apache.flume.interceptor.RemoveHeaderInterceptor$Builder"],
        make: Make::BuiltIn(headers::remove),
    },
    Known {
        names: &["regex_filter", "org.apache.flume.interceptor.RegexFilteringInterceptor$Builder"],
        make: Make::BuiltIn(filter::make),
    },
    Known {
        names: &["regex_extractor", "org.apache.flume.interceptor.RegexExtractorInterceptor$Builder"],
        make: Make::BuiltIn(extract::make),
    },
    Known {
        names: &["search_replace", "org.apache.flume.interceptor.SearchAndReplaceInterceptor$Builder"],
        make: Make::BuiltIn(replace::make),
    },
    Known {
        names: &["json"],
        make: Make::BuiltIn(json::make),
    },
    Known {
        names: &["classify"],
        make: Make::BuiltIn(classify::make),
    },
    Known {
        names: &["exec"],
        make: Make::Exec,
    },
];

const ABSENT: &[Absent] = &[Absent {
    names: &["morphline", "org.apache.flume.sink.solr.morphline.MorphlineInterceptor$Builder"],
    instead: "json, regex_extractor, search_replace and regex_filter do what most morphlines do, and exec runs a program of yours",
}];

/// All interceptors of a source, in their order.
#[derive(Default)]
pub(crate) struct Chain(Vec<Step>);

enum Step {
    BuiltIn(Box<dyn Interceptor>),
    Exec(Box<Exec>),
}

/// The events of a batch that interceptors have left out.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Dropped {
    /// As configured.
    filtered: usize,
    /// Because an interceptor could not process them.
    failed: usize,
    failed_bytes: usize,
}

impl Chain {
    pub(crate) fn read(settings: &mut Settings) -> Chain {
        let routing = Routing::read(settings);
        let mut chain = Vec::new();
        for name in settings.names("interceptors") {
            let made = settings.within(&format!("interceptors.{name}."), |settings| {
                match known::find(settings, INTERCEPTORS, ABSENT, |class| replacement::of_interceptor(class, &routing))? {
                    Make::BuiltIn(make) => make(settings).map(Step::BuiltIn),
                    Make::Exec => Some(Step::Exec(Box::new(Exec::read(settings, &name)))),
                }
            });
            chain.extend(made);
        }
        Chain(chain)
    }

    /// Fails only if a child process does. Then the caller must offer all the events again.
    pub(crate) async fn intercept(&self, mut events: Vec<Event>) -> Result<(Vec<Event>, Dropped), Failure> {
        let mut dropped = Dropped::default();
        for step in &self.0 {
            match step {
                Step::BuiltIn(interceptor) => events.retain_mut(|event| dropped.keeps(&**interceptor, event)),
                Step::Exec(_) if events.is_empty() => {}
                Step::Exec(exec) => {
                    let returned = Box::pin(exec.intercept(&events)).await?;
                    dropped.filtered += events.len().saturating_sub(returned.len());
                    events = returned;
                }
            }
        }
        Ok((events, dropped))
    }
}

impl Dropped {
    fn keeps(&mut self, interceptor: &dyn Interceptor, event: &mut Event) -> bool {
        match interceptor.intercept(event) {
            Ok(true) => return true,
            Ok(false) => self.filtered += 1,
            Err(LimitExceeded) => {
                self.failed += 1;
                self.failed_bytes += event.body.len();
            }
        }
        false
    }

    /// Whether an event was left out against the configuration.
    pub(crate) fn has_failures(&self) -> bool {
        self.failed > 0
    }

    /// To be called once the channels have the rest of the batch: until then, all of it may come again.
    pub(crate) fn count(&self, counters: &SourceCounters) {
        if self.filtered > 0 {
            counters.filtered.add(self.filtered);
        }
        if self.failed > 0 {
            counters.interceptor_failures.add(self.failed);
            counters.losses.record(Loss {
                events: Some(self.failed as u64),
                bytes: Some(self.failed_bytes as u64),
                origin: "interceptors".to_owned(),
                reason: "a regular expression exceeded its backtracking limit".to_owned(),
            });
        }
    }
}

#[cfg(test)]
mod tests;
