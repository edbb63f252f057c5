//! Serves `/metrics` as Flume's JSON, or in Prometheus's format if the `Accept` header asks for it.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use dohle_service::http;
use dohle_service::listener::bind_dual_stack;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;
use serde_json::{Map, Value, json};
use tokio_util::sync::CancellationToken;

use crate::metrics::{Metrics, Shown};
use crate::positions::PositionKey;

const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Prometheus names, with what they mean, of the counters that it gets.
const COUNTERS: &[(&str, &str, &str, &str)] = &[
    ("SOURCE", "EventReceivedCount", "source_events_received", "Events received"),
    (
        "SOURCE",
        "EventAcceptedCount",
        "source_events_accepted",
        "Events that all required channels accepted",
    ),
    (
        "SOURCE",
        "ChannelWriteFail",
        "source_channel_failures",
        "Batches that a channel rejected",
    ),
    (
        "SOURCE",
        "EventReadFail",
        "source_read_failures",
        "Input that could not be read as an event",
    ),
    (
        "SOURCE",
        "GenericProcessingFail",
        "source_interceptor_failures",
        "Events dropped because an interceptor failed",
    ),
    (
        "CHANNEL",
        "EventPutSuccessCount",
        "channel_events_put",
        "Events put into the channel",
    ),
    (
        "CHANNEL",
        "EventTakeSuccessCount",
        "channel_events_taken",
        "Events that were delivered out of the channel",
    ),
    (
        "SINK",
        "EventDrainAttemptCount",
        "sink_events_attempted",
        "Events sent to the destination, including retries",
    ),
    (
        "SINK",
        "EventDrainSuccessCount",
        "sink_events_delivered",
        "Events that the destination accepted",
    ),
    (
        "CHANNEL",
        "EventExpiredCount",
        "channel_events_expired",
        "Events that expired from the topic before delivery",
    ),
    (
        "SOURCE",
        "EventFilteredCount",
        "source_events_filtered",
        "Events that an interceptor filtered out, as configured",
    ),
    (
        "SINK",
        "DeferredEventCount",
        "sink_deferred_events",
        "Events that were set aside to be retried later",
    ),
    (
        "SOURCE",
        "DeadLetterCount",
        "source_dead_letters",
        "Records that could not be decoded, kept as dead letters",
    ),
    (
        "SOURCE",
        "TimestampErrorCount",
        "source_timestamp_errors",
        "Events whose time was missing or unreadable",
    ),
    (
        "SOURCE",
        "EncodingErrorCount",
        "source_encoding_errors",
        "Events with bytes that are invalid in the configured encoding",
    ),
    (
        "SINK",
        "AlteredEventCount",
        "sink_events_altered",
        "Events that were delivered with a substitute for their text or time",
    ),
    ("SINK", "EventWriteFail", "sink_failures", "Failed delivery attempts"),
    (
        "SINK",
        "DeadLetterCount",
        "sink_dead_letters",
        "Events that the destination rejected, kept as dead letters",
    ),
];

/// Counters that sources, channels and sinks all have.
const LOSSES: &[(&str, &str, &str)] = &[
    (
        "LossCount",
        "losses",
        "Times that events were lost, even if their number is unknown",
    ),
    ("EventLostCount", "events_lost", "Lost events, where their number is known"),
    ("ByteLostCount", "bytes_lost", "Lost bytes, where their number is known"),
];

const GAUGES: &[(&str, &str, &str, &str)] = &[
    ("SOURCE", "OpenConnectionCount", "source_connections", "Open connections"),
    (
        "SOURCE",
        "WaitingFileCount",
        "source_files_waiting",
        "Files in the spooling directory that wait to be read",
    ),
    (
        "SINK",
        "Lag",
        "sink_lag_events",
        "Events in the channel of the sink, and its deferred events",
    ),
    (
        "SINK",
        "DeferredLag",
        "sink_deferred_lag_events",
        "Deferred events that wait on the agent's disk",
    ),
    (
        "SINK",
        "Failing",
        "sink_failing",
        "1 if the last attempt has failed, or deferred events wait",
    ),
    (
        "SINK",
        "BlockedSeconds",
        "sink_blocked_seconds",
        "How long the sink or its group has tried to deliver a batch without progress",
    ),
    ("CHANNEL", "ChannelSize", "channel_events", "Events that are not delivered yet"),
    (
        "CHANNEL",
        "ChannelCapacity",
        "channel_capacity",
        "Capacity of the channel in events, or 0 if it has no fixed one",
    ),
];

type Labels = Vec<(&'static str, String)>;

/// Serves until `stop`. Returns the bound address.
pub(crate) async fn start(address: &str, metrics: Arc<Metrics>, stop: CancellationToken) -> io::Result<SocketAddr> {
    let listener = bind_dual_stack(address).await?;
    let bound = listener.local_addr()?;
    let router = Router::new()
        .route("/", get(|| async { "The metrics are at /metrics.\n" }))
        .route("/metrics", get(show))
        .with_state(metrics);
    tokio::spawn(http::serve(listener, router, stop));
    Ok(bound)
}

async fn show(State(metrics): State<Arc<Metrics>>, headers: HeaderMap) -> Response {
    let accepted = headers
        .get(header::ACCEPT)
        .and_then(|accepted| accepted.to_str().ok())
        .unwrap_or_default();
    let is_prometheus = accepted.contains("openmetrics") || accepted.contains("text/plain");
    let Ok(shown) = tokio::task::spawn_blocking(move || with_lengths(metrics.show())).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    if is_prometheus {
        ([(header::CONTENT_TYPE, OPENMETRICS)], for_prometheus(&shown)).into_response()
    } else {
        let json = for_flume(&shown).to_string();
        ([(header::CONTENT_TYPE, "application/json;charset=utf-8")], json).into_response()
    }
}

fn with_lengths(mut shown: Vec<Shown>) -> Vec<Shown> {
    for (key, position) in shown.iter_mut().flat_map(|component| &mut component.positions) {
        position.end = key.length().unwrap_or(position.end);
    }
    shown
}

/// All values are texts, as in Flume.
fn for_flume(shown: &[Shown]) -> Value {
    let mut all = Map::new();
    for component in shown {
        let mut values: Map<String, Value> = component
            .counted
            .iter()
            .map(|(name, value)| ((*name).to_owned(), json!(value.to_string())))
            .collect();
        if component.kind == "CHANNEL" {
            let (size, capacity) = (component.value("ChannelSize"), component.value("ChannelCapacity"));
            let filled = if capacity == 0 {
                0.0
            } else {
                size as f64 / capacity as f64 * 100.0
            };
            values.insert("ChannelFillPercentage".to_owned(), json!(format!("{filled:?}")));
        }
        for (key, position) in &component.positions {
            values.insert(format!("Position.{}", key.name()), json!(position.at.to_string()));
            if component.kind == "SOURCE" {
                values.insert(format!("Lag.{}", key.name()), json!(position.lag().to_string()));
            }
        }
        values.insert("Type".to_owned(), json!(component.kind));
        values.insert("StartTime".to_owned(), json!(component.started_ms.to_string()));
        values.insert("StopTime".to_owned(), json!("0"));
        all.insert(format!("{}.{}", component.kind, component.name), Value::Object(values));
    }
    Value::Object(all)
}

fn for_prometheus(shown: &[Shown]) -> String {
    let mut registry = Registry::with_prefix("dohle_agent");
    let of_kind = |kind: &'static str| shown.iter().filter(move |component| component.kind == kind);
    let labels = |component: &Shown| vec![(component.label(), component.name.clone())];
    let mut register = |kind: &'static str, counted: &str, name: &str, help: &str| {
        let family: Family<Labels, Counter> = Family::default();
        for component in of_kind(kind) {
            family.get_or_create(&labels(component)).inc_by(component.value(counted));
        }
        registry.register(name, help, family);
    };
    for (kind, counted, name, help) in COUNTERS {
        register(kind, counted, name, help);
    }
    for kind in ["SOURCE", "CHANNEL", "SINK"] {
        for (counted, name, help) in LOSSES {
            register(kind, counted, &format!("{}_{name}", kind.to_lowercase()), help);
        }
    }
    for (kind, counted, name, help) in GAUGES {
        let family: Family<Labels, Gauge> = Family::default();
        for component in of_kind(kind) {
            let value = i64::try_from(component.value(counted)).unwrap_or(i64::MAX);
            family.get_or_create(&labels(component)).set(value);
        }
        registry.register(*name, *help, family);
    }
    register_positions(shown, &mut registry);
    let mut text = String::new();
    encode(&mut text, &registry).expect("numbers into memory");
    text
}

fn register_positions(shown: &[Shown], registry: &mut Registry) {
    let mut family = |name: &str, help: &str| {
        let family: Family<Labels, Gauge> = Family::default();
        registry.register(name, help, family.clone());
        family
    };
    let of_files = [
        family("source_position_bytes", "Bytes of the file written to the channels"),
        family("source_lag_bytes", "Bytes of the file not yet written to the channels"),
    ];
    let of_partitions = [
        family("source_offset", "First offset not yet written to the channels"),
        family("source_lag_events", "Offsets between source_offset and the end of the partition"),
    ];
    let of_sinks = [family("sink_offset", "Offset in the channel after the last delivered event")];
    for component in shown {
        for (key, position) in &component.positions {
            let (label, families) = match (component.kind, key) {
                ("SINK", _) => ("partition", &of_sinks[..]),
                (_, PositionKey::Partition(_)) => ("partition", &of_partitions[..]),
                (_, PositionKey::File { .. }) => ("file", &of_files[..]),
            };
            let labels = vec![(component.label(), component.name.clone()), (label, key.name().to_owned())];
            for (family, value) in families.iter().zip([position.at, position.lag()]) {
                family.get_or_create(&labels).set(value.cast_signed());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn metrics() -> Metrics {
        let metrics = Metrics::default();
        metrics.source("r1").accepted.add(5);
        metrics.channel("c1").capacity.set(100);
        metrics.sink("k1", "c1").successes.add(4);
        metrics.channel("c1").losses.record(crate::loss::Loss {
            events: Some(3),
            bytes: Some(70),
            origin: "t-0".to_owned(),
            reason: "it was deleted".to_owned(),
        });
        metrics
    }

    #[test]
    fn flume_gets_texts_under_its_own_names() {
        let json = for_flume(&metrics().show());
        assert_eq!(json["SOURCE.r1"]["EventAcceptedCount"], "5");
        assert_eq!(json["SINK.k1"]["EventDrainSuccessCount"], "4");
        let channel = &json["CHANNEL.c1"];
        let found = ["ChannelCapacity", "ChannelFillPercentage", "Type"].map(|name| &channel[name]);
        assert_eq!(found, ["100", "0.0", "CHANNEL"]);
        let lost = ["LossCount", "EventLostCount", "ByteLostCount"].map(|name| &channel[name]);
        assert_eq!(lost, ["1", "3", "70"]);
    }

    #[test]
    fn prometheus_gets_each_counter_once_with_its_components() {
        let metrics = metrics();
        metrics.source("r2");
        let text = for_prometheus(&metrics.show());
        for line in [
            "dohle_agent_source_events_accepted_total{source=\"r1\"} 5\n",
            "dohle_agent_source_events_accepted_total{source=\"r2\"} 0\n",
            "dohle_agent_channel_capacity{channel=\"c1\"} 100\n",
            "dohle_agent_channel_events_lost_total{channel=\"c1\"} 3\n",
            "dohle_agent_sink_losses_total{sink=\"k1\"} 0\n",
        ] {
            assert!(text.contains(line), "{line} is missing in\n{text}");
        }
        assert_eq!(text.matches("# TYPE dohle_agent_source_events_accepted counter").count(), 1);
    }
}
