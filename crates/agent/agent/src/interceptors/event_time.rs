//! Puts a time from the body into a header, and reports one that cannot be read.

use super::time_format::TimeFormat;
use crate::counters::Count;
use crate::event::Event;
use crate::marks::TIME_ERROR;
use crate::zone::Zone;

/// The header that sinks take the event's time from.
pub(super) const TIMESTAMP: &str = "timestamp";

/// How much of a value that is not a time is logged.
const LOGGED_CHARS_MAX: usize = 60;

pub(super) struct EventTime {
    /// For the log, such as `source r1: the field ts`.
    pub(super) origin: String,
    pub(super) format: TimeFormat,
    pub(super) zone: Zone,
    pub(super) header: String,
    pub(super) failures: Count,
}

impl EventTime {
    /// `text` is what the body has. Without it, a time from an earlier interceptor stands: that may read another form of line.
    pub(super) fn set(&self, event: &mut Event, text: Option<&str>) {
        let EventTime { origin, header, .. } = self;
        if let Some(millis) = text.and_then(|text| self.format.millis(text, &self.zone)) {
            event.headers.insert(header.clone(), millis.to_string());
            if header == TIMESTAMP {
                event.headers.remove(TIME_ERROR);
            }
            return;
        }
        if text.is_none() && event.headers.contains_key(header) {
            return;
        }
        if header == TIMESTAMP {
            // The text stays out of the header: a later interceptor may mask it in the body.
            let error = if text.is_some() { "unreadable" } else { "missing" };
            event.headers.insert(TIME_ERROR.to_owned(), error.to_owned());
        }
        if let Some(count) = self.failures.add_and_log(1) {
            let problem = text.map_or("is missing".to_owned(), |text| {
                let shown: String = text.chars().take(LOGGED_CHARS_MAX).collect();
                format!("is {shown:?}, which does not match the configured format")
            });
            tracing::warn!("{origin} {problem}; the header {header} is left as it is ({count} so far)");
        }
    }
}
