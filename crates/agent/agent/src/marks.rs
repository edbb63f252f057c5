//! Headers that say that an event's time or text could not be read. A source counts the events that have them, and a sink
//! those for which it had to take the time of delivery.

use std::borrow::Cow;

use crate::counters::{SinkCounters, SourceCounters};
use crate::event::{Event, Taken};

/// The event's own time is missing or unreadable, so it gets that of its arrival or delivery.
pub(crate) const TIME_ERROR: &str = "timestampError";

/// The event has bytes that are invalid in the configured encoding. The value says what became of them.
pub(crate) const ENCODING_ERROR: &str = "encodingError";

/// How many events of a batch have each mark.
pub(crate) struct Marked {
    time: usize,
    encoding: usize,
}

impl Marked {
    pub(crate) fn among(events: &[Event]) -> Marked {
        let count = |mark| events.iter().filter(|event| event.headers.contains_key(mark)).count();
        Marked {
            time: count(TIME_ERROR),
            encoding: count(ENCODING_ERROR),
        }
    }

    /// To be called once the channels have the batch.
    pub(crate) fn count(&self, source: &str, counters: &SourceCounters) {
        if self.time > 0 {
            counters.time_errors.add(self.time);
        }
        if self.encoding > 0
            && let Some(count) = counters.encoding_errors.add_and_log(self.encoding)
        {
            tracing::warn!(
                "source {source}: an event is invalid in the configured charset, and has the header {ENCODING_ERROR} ({count} so far)"
            );
        }
    }
}

/// Why the event has no time in this header, as a value of [`TIME_ERROR`].
pub(crate) fn time_error(event: &Event, header: &str) -> Option<&'static str> {
    match event.headers.get(header) {
        None => Some("missing"),
        Some(text) => text.trim().parse::<i64>().is_err().then_some("unreadable"),
    }
}

/// Marks the events that have no time in this header.
pub(crate) fn mark_timeless<'a>(mut batch: Cow<'a, [Taken]>, header: &str) -> Cow<'a, [Taken]> {
    for index in 0..batch.len() {
        if let Some(error) = time_error(&batch[index].event, header) {
            let headers = &mut batch.to_mut()[index].event.headers;
            headers.entry(TIME_ERROR.to_owned()).or_insert_with(|| error.to_owned());
        }
    }
    batch
}

/// To be called once the sink has finished the batch.
pub(crate) fn count_timeless(batch: &[Taken], header: &str, sink: &str, counters: &SinkCounters) {
    let timeless = batch.iter().filter(|taken| time_error(&taken.event, header).is_some()).count();
    if timeless > 0
        && let Some(count) = counters.altered.add_and_log(timeless)
    {
        tracing::warn!(
            "sink {sink}: an event has no time in the header {header}, and gets that of its delivery ({count} so far). Read its time with \
             regex_extractor or json, or add a timestamp interceptor"
        );
    }
}
