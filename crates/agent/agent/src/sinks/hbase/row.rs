//! Events as rows, as Flume's serializers make them.
//!
//! Spaces in `serializer.colNames` are part of the names, as in Flume, except through the gateway. In a header or column name, a character
//! that `serializer.charset` lacks becomes `&#N;`.

use std::io::Write;

use dohle_hbase_client::Row;

use super::GATEWAY_KEY;
use super::json::JsonColumns;
use crate::charset::{Charset, escape_invalid};
use crate::event::{Event, Taken};
use crate::pattern::Pattern;
use crate::placeholders::{with_placeholders, without_placeholders};
use crate::settings::Settings;

pub(super) enum Form {
    /// All of it in one.
    Simple { column: String },
    /// A group of the expression in each; the key may be one of them.
    Groups {
        expression: Pattern,
        columns: Vec<String>,
        key: Option<usize>,
        /// The encoding of bodies, column names and headers. As in Flume, the groups are stored in UTF-8.
        charset: Charset,
    },
    /// A field of a JSON object in each.
    Json(JsonColumns),
}

#[derive(Clone, Copy)]
enum Serializer {
    Simple,
    Regex,
    Json,
}

impl Form {
    fn read_groups(settings: &mut Settings, uses_gateway: bool) -> Option<Form> {
        let ignores_case = settings.flag("regexIgnoreCase", false);
        let flags = if ignores_case { "(?si)" } else { "(?s)" };
        let compile = |source: &str| Pattern::whole(&format!("{flags}{source}"))?.with_groups(usize::MAX);
        let expression = Pattern::read(settings, "regex", Some("(.*)"), compile)?;
        let columns = settings.text_or("colNames", "payload");
        let mut columns: Vec<String> = columns.split(',').map(str::to_owned).collect();
        if uses_gateway {
            // Existing tables have the names that releases up to 0.3.0 wrote.
            columns.iter_mut().for_each(|name| *name = name.trim().to_owned());
        } else {
            // Java's `split` drops empty strings at the end.
            columns.truncate(columns.iter().rposition(|name| !name.is_empty()).unwrap_or(0) + 1);
            if columns.iter().any(|name| name != name.trim()) {
                settings.warn("colNames", "as in Flume, spaces around the commas are part of the column names");
            }
        }
        let groups = expression.regex.group_count();
        if groups != columns.len() {
            settings.refuse(
                "colNames",
                format!("it must name one column for each group of regex, which has {groups}"),
            );
        }
        let key = settings.number("rowKeyIndex", -1, -1..=columns.len() as i64 - 1);
        Some(Form::Groups {
            expression,
            columns,
            key: usize::try_from(key).ok(),
            charset: Charset::read(settings, "charset"),
        })
    }
}

pub(super) struct Rows {
    pub(super) family: String,
    pub(super) key_prefix: String,
    pub(super) form: Form,
    pub(super) has_headers: bool,
    /// Has the id of an event, if it comes with one.
    pub(super) id_header: Option<String>,
    /// Holds the time of the cells. By default HBase assigns it: a family's TTL would hide cells with a wrong or old time.
    pub(super) timestamp_header: Option<String>,
}

/// The last part of the names of Flume's classes, for all versions of HBase.
const SIMPLE: [&str; 3] = [
    "SimpleHBase2EventSerializer",
    "SimpleHbaseEventSerializer",
    "SimpleAsyncHbaseEventSerializer",
];
const GROUPS: [&str; 2] = ["RegexHBase2EventSerializer", "RegexHbaseEventSerializer"];

impl Rows {
    pub(super) fn read(settings: &mut Settings) -> Option<Rows> {
        let allowed = "simple, regex or json, or one of Flume's classes. Instead of a class of your own, serializer=json maps the fields of a \
                       JSON body to columns, with serializer.columns=a,b and serializer.rowKey=%{a}_%{b}";
        let serializer = settings.parsed("serializer", Serializer::Simple, allowed, |name| {
            let class = name.rsplit('.').next().unwrap_or_default();
            match name.to_ascii_lowercase().as_str() {
                "simple" | "" => Some(Serializer::Simple),
                "regex" => Some(Serializer::Regex),
                "json" => Some(Serializer::Json),
                _ if GROUPS.contains(&class) => Some(Serializer::Regex),
                _ => SIMPLE.contains(&class).then_some(Serializer::Simple),
            }
        });
        let family = settings.text("columnFamily");
        let uses_gateway = settings.optional(GATEWAY_KEY).is_some();
        let (form, key_prefix) = settings.within("serializer.", |settings| {
            match serializer {
                Serializer::Simple => {}
                Serializer::Regex => return (Form::read_groups(settings, uses_gateway), String::new()),
                Serializer::Json => return (Some(Form::Json(JsonColumns::read(settings))), settings.text_or("rowPrefix", "")),
            }
            if matches!(settings.text_or("suffix", "").as_str(), "timestamp" | "nano") {
                settings.warn("suffix", "row keys end in the event's id instead, so that retries add no rows");
            }
            let column = settings.text_or("payloadColumn", "pCol");
            (Some(Form::Simple { column }), settings.text_or("rowPrefix", "default"))
        });
        Some(Rows {
            family,
            key_prefix,
            form: form?,
            has_headers: settings.flag("serializer.depositHeaders", false),
            id_header: settings.optional("idHeader"),
            timestamp_header: settings.optional("serializer.timestampHeader"),
        })
    }

    fn cell_time_ms(&self, event: &Event) -> Result<Option<i64>, String> {
        let Some((name, value)) = self.timestamp_header.as_ref().and_then(|name| event.headers.get_key_value(name)) else {
            return Ok(None);
        };
        let time_ms = value.trim().parse().ok().filter(|time_ms: &i64| *time_ms >= 0);
        time_ms
            .map(Some)
            .ok_or_else(|| format!("the header {name} is not a number of milliseconds since 1970"))
    }

    /// Replaces the content of `row` with the event's, or returns why the event has no row.
    pub(super) fn fill(&self, taken: &Taken, row: &mut Row) -> Result<(), String> {
        let event = &taken.event;
        row.clear();
        row.time_ms = self.cell_time_ms(event)?;
        let (mut key, mut header_charset) = (None, Charset::UTF_8);
        match &self.form {
            Form::Simple { column } => row.add_cell(column.as_bytes(), &event.body),
            Form::Json(columns) => key = columns.write(&event.body, &mut |column, value| row.add_cell(column.as_bytes(), value))?,
            Form::Groups {
                expression,
                columns,
                key: key_group,
                charset,
            } => {
                header_charset = *charset;
                let (body, _) = charset.read_text(event.body.clone());
                let (text, invalid) = with_placeholders(&body);
                let groups = expression.regex.captures(&text).map_err(|error| error.to_string())?;
                let groups = groups.ok_or("the body does not match the regular expression")?;
                for (index, column) in columns.iter().enumerate() {
                    let value = without_placeholders(groups.get(index + 1).unwrap_or_default().to_owned(), &invalid);
                    if *key_group == Some(index) {
                        key = Some(escape_invalid(&value));
                    } else {
                        row.add_cell(&charset.encode(column), &value);
                    }
                }
            }
        }
        if self.has_headers {
            for (name, value) in &event.headers {
                row.add_cell(&header_charset.encode(name), &header_charset.encode(value));
            }
        }
        row.key.extend_from_slice(self.key_prefix.as_bytes());
        match key
            .as_ref()
            .or_else(|| event.headers.get(self.id_header.as_ref()?).filter(|id| !id.is_empty()))
        {
            Some(key) => row.key.extend_from_slice(key.as_bytes()),
            None => write!(row.key, "{}", taken.id).expect("writing to a vector cannot fail"),
        }
        if row.key.is_empty() {
            return Err("the row key is empty".to_owned());
        }
        if row.cells().next().is_none() {
            return Err("the row has no columns".to_owned());
        }
        Ok(())
    }
}
