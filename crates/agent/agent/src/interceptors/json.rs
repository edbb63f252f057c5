//! `json`: copies fields of a JSON body into headers, takes the event's time from one, and drops bodies that are not JSON.

use std::borrow::Cow;

use bytes::Bytes;
use dohle_regex::LimitExceeded;
use serde_json::value::RawValue;

use super::Interceptor;
use super::event_time::{EventTime, TIMESTAMP};
use super::json_path::{self, JsonPath};
use super::time_format::TimeFormat;
use crate::counters::Count;
use crate::event::Event;
use crate::placeholders::{with_placeholders, without_placeholders};
use crate::settings::Settings;
use crate::zone::Zone;

struct Json {
    source: String,
    drops_invalid: bool,
    keeps_existing: bool,
    headers: Vec<(String, JsonPath)>,
    time: Option<(JsonPath, EventTime)>,
    body: Option<JsonPath>,
    invalid: Count,
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Interceptor>> {
    let names: Vec<String> = settings.group("headers.").keys().map(str::to_owned).collect();
    let header = |name: String| read_path(settings, &format!("headers.{name}")).map(|path| (name, path));
    let json = Json {
        headers: names.into_iter().filter_map(header).collect(),
        source: settings.name().to_owned(),
        drops_invalid: settings.flag("dropInvalid", false),
        keeps_existing: settings.flag("preserveExisting", false),
        time: settings.within("timestamp.", read_time),
        body: read_path(settings, "body"),
        invalid: Count::default(),
    };
    let is_idle = !json.drops_invalid && json.headers.is_empty() && json.time.is_none() && json.body.is_none();
    if is_idle && !settings.has_errors() {
        settings.refuse(
            "type",
            "it needs at least one of dropInvalid=true, timestamp.field, headers.NAME and body",
        );
    }
    Some(Box::new(json))
}

fn read_path(settings: &mut Settings, key: &str) -> Option<JsonPath> {
    settings.parsed(key, None, JsonPath::ALLOWED, |text| JsonPath::parse(text).map(Some))
}

fn read_time(settings: &mut Settings) -> Option<(JsonPath, EventTime)> {
    let has_options = ["format", "timeZone", "headerName"]
        .iter()
        .any(|key| settings.optional(key).is_some());
    if has_options && settings.optional("field").is_none() {
        settings.refuse("field", "it is missing");
    }
    let format = TimeFormat::read(settings, "format");
    let field = read_path(settings, "field")?;
    let time = EventTime {
        origin: format!("source {}: the field {field}", settings.name()),
        format,
        zone: Zone::read_or_local(settings, "timeZone"),
        header: settings.text_or("headerName", TIMESTAMP),
        failures: Count::default(),
    };
    Some((field, time))
}

impl Interceptor for Json {
    fn intercept(&self, event: &mut Event) -> Result<bool, LimitExceeded> {
        // Like Java, tolerate a stray byte inside a string. The body keeps it.
        let body = event.body.clone();
        let text = String::from_utf8_lossy(&body);
        let Some(document) = json_path::document(&text) else {
            if let Some(count) = self.invalid.add_and_log(1) {
                let outcome = if self.drops_invalid { "dropped" } else { "passed on unchanged" };
                tracing::warn!("source {}: an event is not JSON and is {outcome} ({count} so far)", self.source);
            }
            if !self.drops_invalid {
                self.set_time(event, None);
            }
            return Ok(!self.drops_invalid);
        };
        for (name, path) in &self.headers {
            if !(self.keeps_existing && event.headers.contains_key(name))
                && let Some(value) = path.text(document)
            {
                event.headers.insert(name.clone(), value.into_owned());
            }
        }
        self.set_time(event, Some(document));
        if let Some(path) = &self.body {
            let field = match text {
                Cow::Borrowed(_) => path.text(document).map(|field| Bytes::from(field.into_owned())),
                Cow::Owned(_) => exact_field(&body, path),
            };
            event.body = field.unwrap_or_else(|| body.clone());
        }
        Ok(true)
    }
}

impl Json {
    fn set_time(&self, event: &mut Event, document: Option<&RawValue>) {
        if let Some((field, time)) = &self.time
            && !(self.keeps_existing && event.headers.contains_key(&time.header))
        {
            time.set(event, document.and_then(|document| field.text(document)).as_deref());
        }
    }
}

/// The field with the bytes that it has in `body`, even if they are not UTF-8.
fn exact_field(body: &[u8], path: &JsonPath) -> Option<Bytes> {
    let (text, invalid) = with_placeholders(body);
    Some(without_placeholders(path.text(json_path::document(&text)?)?.into_owned(), &invalid))
}
