//! Headers that say that an event's time or text could not be read. A source counts the events that have them.

use crate::counters::SourceCounters;
use crate::event::Event;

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
