//! `regex_extractor`: what the groups of a pattern find in the body goes into headers.

use dohle_regex::LimitExceeded;

use super::Interceptor;
use super::event_time::{EventTime, TIMESTAMP};
use super::time_format::TimeFormat;
use super::time_pattern::TimePattern;
use crate::counters::Count;
use crate::event::Event;
use crate::pattern::Pattern;
use crate::settings::Settings;
use crate::zone::Zone;

struct Extractor {
    pattern: Pattern,
    /// For the first group, the second, and so on.
    headers: Vec<Header>,
}

enum Header {
    Text { name: String },
    Time(Box<EventTime>),
}

const DEFAULT: &str = "default";
const MILLIS: &str = "millis";

fn kind_of(text: &str) -> Option<&'static str> {
    match text.to_ascii_lowercase().as_str() {
        DEFAULT | "org.apache.flume.interceptor.regexextractorinterceptorpassthroughserializer" => Some(DEFAULT),
        MILLIS | "org.apache.flume.interceptor.regexextractorinterceptormillisserializer" => Some(MILLIS),
        _ => None,
    }
}

pub(super) fn make(settings: &mut Settings) -> Option<Box<dyn Interceptor>> {
    let names = settings.names("serializers");
    let pattern = Pattern::read(settings, "regex", None, |source| {
        Pattern::anywhere(source)?.with_groups(names.len())
    });
    if names.is_empty() {
        settings.refuse("serializers", "it must name one serializer for each group of the pattern");
    }
    let mut headers = Vec::new();
    settings.optional("timeZone");
    for name in names {
        let (name, time) = settings.within(&format!("serializers.{name}."), |settings| {
            let allowed = "default, or millis for times; others are Java classes, which cannot run here";
            let time = match settings.parsed("type", DEFAULT, allowed, kind_of) {
                MILLIS => TimePattern::read(settings, "pattern"),
                _ => None,
            };
            let name = settings.text("name");
            if name == TIMESTAMP && time.as_ref().is_some_and(|time| !time.has_date()) {
                settings.refuse("pattern", "it has no date, so all events would be from 1970");
            }
            (name, time)
        });
        headers.push(match time {
            Some(time) => Header::Time(Box::new(EventTime {
                origin: format!("source {}: the time that regex_extractor reads", settings.name()),
                format: TimeFormat::Pattern(time),
                zone: Zone::read_or_local(settings, "timeZone"),
                header: name,
                failures: Count::default(),
            })),
            None => Header::Text { name },
        });
    }
    let pattern = pattern?;
    if headers.len() > pattern.regex.group_count() {
        let groups = pattern.regex.group_count();
        settings.warn(
            "serializers",
            format!("the pattern has only {groups} groups, so the last headers stay empty"),
        );
    }
    Some(Box::new(Extractor { pattern, headers }))
}

impl Interceptor for Extractor {
    fn intercept(&self, event: &mut Event) -> Result<bool, LimitExceeded> {
        let bytes = event.body.clone();
        let body = String::from_utf8_lossy(&bytes);
        let found = self.pattern.regex.captures(&body);
        let found = found.inspect_err(|_| self.pattern.log_failure("regex_extractor passes the event on without its headers"));
        let found = found.ok().flatten();
        for (index, header) in self.headers.iter().enumerate() {
            match (header, found.as_ref().and_then(|found| found.get(index + 1))) {
                (Header::Time(time), text) => time.set(event, text),
                (Header::Text { name }, Some(text)) => drop(event.headers.insert(name.clone(), text.to_owned())),
                (Header::Text { .. }, None) => {}
            }
        }
        Ok(true)
    }
}
