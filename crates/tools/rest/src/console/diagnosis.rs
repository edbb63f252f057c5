//! The console's endpoints for findings and explanations, which `dohle_diagnosis` makes with the caller's permissions.

use dohle_client::Admin;
use dohle_diagnosis::Subject;
use dohle_diagnosis::explanation::{Entry, Table};
use dohle_diagnosis::findings::{Finding, Severity};
use dohle_diagnosis::poison::Stall;
use dohle_text::shell::quoted;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::CONSOLE_PROBE_TIMEOUT;
use crate::response::{Parameters, RestResult, json};

/// Neither is set for the whole cluster.
#[derive(Deserialize)]
pub(super) struct Wanted {
    #[serde(rename = "type")]
    type_name: Option<String>,
    name: Option<String>,
}

/// The partitions in which groups stand still.
pub(super) async fn stalls(caller: Caller) -> RestResult {
    let admin = caller.clients().responsive_admin().await?;
    let stalls = dohle_diagnosis::stalls(&admin, CONSOLE_PROBE_TIMEOUT).await?;
    let shown = |it: &Stall| json!({"group": it.group, "topic": it.topic, "partition": it.partition, "reason": it.reason});
    Ok(json(&Value::from_iter(stalls.iter().map(shown))))
}

/// The JSON of `dohle explain`, with the texts that the page shows.
pub(super) async fn explain(caller: Caller, Parameters(wanted): Parameters<Wanted>) -> RestResult {
    let subject = match (wanted.type_name, wanted.name) {
        (None, None) => None,
        (Some(type_name), Some(name)) => {
            Some(Subject::parse(&type_name, &name).map_err(|error| RestError::bad_request(error.to_string()))?)
        }
        _ => return Err(RestError::bad_request("give both a type and a name, or neither")),
    };
    let admin = caller.clients().responsive_admin().await?;
    let server = server_flags(&admin);
    let explanation = dohle_diagnosis::explain(&admin, CONSOLE_PROBE_TIMEOUT, subject, &server).await?;
    let findings = explanation
        .findings
        .iter()
        .map(|it| finding(it, explanation.subject.as_ref(), &server));
    let event = |entry: &Entry| json!({"time_ms": entry.event.time_ms, "text": entry.text(), "kind": entry.event.kind});
    let mut shown = explanation.to_json(&server);
    shown["scope"] = explanation.scope.clone().into();
    shown["findings"] = findings.collect();
    shown["tables"] = explanation.tables.iter().map(table).collect();
    shown["timeline"] = explanation.timeline.iter().map(event).collect();
    Ok(json(&shown))
}

pub(super) fn finding(finding: &Finding, explained: Option<&Subject>, server: &str) -> Value {
    let mut shown = finding.to_json_after(explained, server);
    shown["loss"] = (finding.kind.severity == Severity::Loss).into();
    shown
}

fn table(table: &Table) -> Value {
    let headers = Vec::from_iter(table.columns.iter().map(|(_, header)| *header));
    let rows = table
        .rows
        .iter()
        .map(|row| Value::from_iter(row.iter().map(|cell| cell.text.as_str())));
    let keys = Vec::from_iter(table.columns.iter().map(|(key, _)| *key));
    json!({"title": table.title, "keys": keys, "headers": headers, "rows": Value::from_iter(rows)})
}

/// The same flags as in the commands that the page builds.
pub(super) fn server_flags(admin: &Admin) -> String {
    let metadata = admin.cluster().metadata();
    let address = metadata
        .brokers
        .values()
        .next()
        .map_or("HOST:PORT".to_owned(), |broker| quoted(&broker.address()));
    let security = &admin.cluster().config().security;
    match security.tls.is_some() || security.login.is_some() {
        true => format!("--bootstrap-server {address} --command-config client.properties"),
        false => format!("--bootstrap-server {address}"),
    }
}
