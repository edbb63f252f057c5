//! The explanation of one subject, or of the whole cluster: its findings, tables of its present state, and the timeline of the last hour.

mod aborts;
mod clients;
mod cluster_events;
mod group;
mod storage;
mod timeline;
mod writes;

use dohle_protocol::group_observations::LagSample;
use dohle_protocol::observations::ObservationRequest;
use dohle_text::duration::span_text;
use indicatif::HumanBytes;
use serde_json::{Map, Value, json};

pub use self::clients::client_errors;
pub use self::timeline::Entry;
use crate::advice::SERVER;
use crate::findings::Finding;
use crate::report::{Missing, not_seen};
use crate::snapshot::ClusterSnapshot;
use crate::{Subject, check};

pub struct Explanation {
    /// What is explained; `None` for the whole cluster.
    pub subject: Option<Subject>,
    /// Whether the cluster knows the subject, or remembers anything about it.
    pub is_known: bool,
    /// The first line of the status report, if the whole cluster is explained.
    pub headline: Option<String>,
    /// The sentence on what was checked, if the whole cluster is explained and the first line lists no findings.
    pub scope: Option<String>,
    /// The findings of the status report that involve the subject, root causes first.
    pub findings: Vec<Finding>,
    pub tables: Vec<Table>,
    /// The lag of a group in the last hour, oldest first.
    pub lag_samples: Vec<LagSample>,
    /// The events of the last hour, oldest first.
    pub timeline: Vec<Entry>,
    /// Why the timeline covers less than the last hour, as sentences.
    pub gaps: Vec<String>,
    pub missing: Vec<Missing>,
}

/// A table that the tool and the console both render.
#[derive(Debug, Clone, PartialEq)]
pub struct Table {
    /// The table's name in JSON. It never changes.
    pub name: &'static str,
    pub title: String,
    /// The JSON key and the header of each column.
    pub columns: &'static [(&'static str, &'static str)],
    pub rows: Vec<Vec<Cell>>,
}

/// A value, as people and as programs read it.
#[derive(Debug, Clone, PartialEq)]
pub struct Cell {
    pub text: String,
    pub value: Value,
}

impl Cell {
    pub fn new(text: impl Into<String>, value: impl Into<Value>) -> Cell {
        Cell {
            text: text.into(),
            value: value.into(),
        }
    }

    pub fn text(text: impl Into<String>) -> Cell {
        let text = text.into();
        Cell::new(text.clone(), text)
    }

    pub fn number(number: i64) -> Cell {
        Cell::new(number.to_string(), number)
    }

    pub fn bytes(bytes: i64) -> Cell {
        Cell::new(HumanBytes(bytes.unsigned_abs()).to_string(), bytes)
    }

    pub fn span(ms: i64) -> Cell {
        Cell::new(span_text(ms), ms)
    }

    pub fn unknown() -> Cell {
        Cell::new("-", Value::Null)
    }
}

pub(crate) fn request(subject: Option<&Subject>) -> ObservationRequest {
    let mut request = ObservationRequest {
        with_history: true,
        ..ObservationRequest::default()
    };
    match subject.cloned() {
        Some(Subject::Group(id)) => request.group = Some(id),
        Some(Subject::Topic(name)) => request.topic = Some(name),
        Some(Subject::Client(id)) => request.client_id = Some(id),
        Some(Subject::Broker(_)) | None => {}
    }
    request
}

pub(crate) fn explain(snapshot: &ClusterSnapshot, subject: Option<Subject>) -> Explanation {
    let report = check::check_about(snapshot, subject.clone());
    let (exists, mut tables) = match &subject {
        Some(Subject::Group(id)) => (snapshot.groups.iter().any(|group| group.id == *id), group::tables(snapshot, id)),
        Some(Subject::Topic(name)) => (
            snapshot.metadata.topics.contains_key(name.as_str()),
            Vec::from_iter(storage::retention(snapshot, name)),
        ),
        Some(Subject::Broker(id)) => (report.nodes.iter().any(|node| node.id == *id), Vec::new()),
        Some(Subject::Client(_)) => (false, Vec::new()),
        None => (true, Vec::new()),
    };
    tables.extend(match &subject {
        Some(Subject::Topic(name)) => storage::partitions(snapshot, &report.nodes, name),
        Some(Subject::Broker(id)) => Some(storage::disk_usage(snapshot, Some(*id))),
        Some(Subject::Group(_) | Subject::Client(_)) => None,
        None => Some(storage::disk_usage(snapshot, None)),
    });
    tables.push(aborts::table(snapshot));
    tables.extend(writes::table(snapshot, subject.as_ref()));
    tables.extend(clients::tables(snapshot, subject.as_ref()));
    tables.retain(|table| !table.rows.is_empty());
    let timeline = timeline::entries(snapshot, subject.as_ref());
    let mut cases = report.findings.iter().flat_map(|finding| &finding.named);
    Explanation {
        is_known: exists || !tables.is_empty() || !timeline.is_empty() || cases.any(|named| !named.about.is_empty()),
        headline: subject.is_none().then(|| report.headline()),
        scope: report.scope().filter(|_| subject.is_none()),
        gaps: timeline::gaps(snapshot, &report.nodes, subject.as_ref()),
        subject,
        findings: report.findings,
        tables,
        lag_samples: group::lag_samples(snapshot),
        timeline,
        missing: report.missing,
    }
}

impl Explanation {
    /// Completes the commands in the table of disk usage.
    pub(crate) fn with_server(mut self, server: &str) -> Explanation {
        let tables = self.tables.iter_mut().filter(|table| table.name == "disk_usage");
        for cell in tables.flat_map(|table| &mut table.rows).filter_map(|row| row.last_mut()) {
            if cell.value.is_string() {
                *cell = Cell::text(match cell.text.rsplit_once(SERVER) {
                    Some((before, after)) => format!("{before}{server}{after}"),
                    None => cell.text.clone(),
                });
            }
        }
        self
    }

    /// The first line of `dohle explain`.
    pub fn headline(&self) -> String {
        if let Some(headline) = &self.headline {
            return headline.clone();
        }
        let subject = self.subject.as_ref().map_or("the cluster".to_owned(), Subject::to_string);
        let captions = Vec::from_iter(self.findings.iter().map(|finding| finding.kind.caption));
        let state = if !captions.is_empty() {
            format!("Findings about {subject}: {}.", captions.join(". "))
        } else if self.is_known {
            format!("No findings about {subject} at present.")
        } else {
            format!("Nothing is known about {subject}. Check the name, and that you may describe it.")
        };
        state + &not_seen(&self.missing)
    }

    /// The explanation as JSON. `server` is the flags that lead other tools to the cluster. Existing keys keep their names and meanings.
    pub fn to_json(&self, server: &str) -> Value {
        let tables = self.tables.iter().map(|table| (table.name.to_owned(), table.to_json()));
        json!({
            "subject": self.subject.as_ref().map(|subject| json!({"type": subject.type_name(), "name": subject.name()})),
            "summary": self.headline(),
            "known": self.is_known,
            "findings": Value::from_iter(self.findings.iter().map(|finding| finding.to_json(server))),
            "tables": Map::from_iter(tables),
            "lag_samples": Value::from_iter(self.lag_samples.iter().map(group::sample_json)),
            "timeline": Value::from_iter(self.timeline.iter().map(Entry::to_json)),
            "gaps": self.gaps,
            "unknown": Value::from_iter(self.missing.iter().map(Missing::to_json)),
        })
    }
}

impl Table {
    fn to_json(&self) -> Value {
        let object = |row: &Vec<Cell>| {
            let cells = self.columns.iter().zip(row);
            Value::Object(cells.map(|((key, _), cell)| ((*key).to_owned(), cell.value.clone())).collect())
        };
        self.rows.iter().map(object).collect()
    }
}
