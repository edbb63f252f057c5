//! What a source does with events before they go into channels: headers are added, bodies changed, events left out.

use dohle_regex::LimitExceeded;

use crate::counters::Count;
use crate::event::Event;
use crate::known::{self, Absent, Known};
use crate::settings::Settings;

mod extract;
mod filter;
mod headers;
mod replace;
mod time_pattern;

/// One of them.
pub(crate) trait Interceptor: Send + Sync {
    /// Changes the event; false leaves it out. So does an error, which is also counted.
    fn intercept(&self, event: &mut Event) -> Result<bool, LimitExceeded>;
}

type Make = fn(&mut Settings) -> Option<Box<dyn Interceptor>>;

const INTERCEPTORS: &[Known<Make>] = &[
    Known {
        names: &["timestamp", "org.apache.flume.interceptor.TimestampInterceptor$Builder"],
        make: headers::timestamp,
    },
    Known {
        names: &["host", "org.apache.flume.interceptor.HostInterceptor$Builder"],
        make: headers::host,
    },
    Known {
        names: &["static", "org.apache.flume.interceptor.StaticInterceptor$Builder"],
        make: headers::fixed,
    },
    Known {
        names: &["uuid", "org.apache.flume.sink.solr.morphline.UUIDInterceptor$Builder"],
        make: headers::uuid,
    },
    Known {
        names: &["remove_header", "org.apache.flume.interceptor.RemoveHeaderInterceptor$Builder"],
        make: headers::remove,
    },
    Known {
        names: &["regex_filter", "org.apache.flume.interceptor.RegexFilteringInterceptor$Builder"],
        make: filter::make,
    },
    Known {
        names: &["regex_extractor", "org.apache.flume.interceptor.RegexExtractorInterceptor$Builder"],
        make: extract::make,
    },
    Known {
        names: &["search_replace", "org.apache.flume.interceptor.SearchAndReplaceInterceptor$Builder"],
        make: replace::make,
    },
];

const ABSENT: &[Absent] = &[Absent {
    names: &["morphline", "org.apache.flume.sink.solr.morphline.MorphlineInterceptor$Builder"],
    instead: "regex_extractor, search_replace and regex_filter do what most morphlines do. For the others, let a Flume agent write to a topic, \
              and read that here",
}];

/// All interceptors of a source, in their order.
#[derive(Default)]
pub(crate) struct Chain(Vec<Box<dyn Interceptor>>);

impl Chain {
    /// Reads `interceptors` and the keys below it.
    pub(crate) fn read(settings: &mut Settings) -> Chain {
        let mut chain = Vec::new();
        for name in settings.names("interceptors") {
            let made = settings.within(&format!("interceptors.{name}."), |settings| {
                known::find(settings, INTERCEPTORS, ABSENT).and_then(|make| make(settings))
            });
            chain.extend(made);
        }
        Chain(chain)
    }

    /// `failures` counts the events that are dropped because an interceptor could not process them.
    pub(crate) fn intercept(&self, mut events: Vec<Event>, failures: &Count) -> Vec<Event> {
        for interceptor in &self.0 {
            events.retain_mut(|event| interceptor.intercept(event).inspect_err(|_| failures.add(1)) == Ok(true));
        }
        events
    }
}

#[cfg(test)]
mod tests;
