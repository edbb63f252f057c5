//! The registry's metrics.

use dohle_registry::Registry as Schemas;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

#[derive(Debug, Default)]
pub(crate) struct Metrics {
    requests: Family<[(&'static str, String); 3], Counter>,
    subjects: Gauge,
    versions: Gauge,
    ids: Gauge,
    offset: Gauge,
    pub(crate) skipped_records: Counter,
    pub(crate) abandoned_batches: Counter,
    pub(crate) rejected_records: Counter,
    pub(crate) rejected_by_topic: Family<[(&'static str, String); 2], Counter>,
}

impl Metrics {
    pub(crate) fn register(&self, registry: &mut Registry) {
        let gauges = [
            ("subjects", "Subjects in the schema registry that are not deleted", &self.subjects),
            ("versions", "Versions of all subjects that are not deleted", &self.versions),
            ("ids", "Schema ids that the registry serves", &self.ids),
            ("offset", "Offset up to which this node has read _schemas", &self.offset),
        ];
        for (name, help, gauge) in gauges {
            registry.register(format!("schema_registry_{name}"), help, gauge.clone());
        }
        registry.register("schema_registry_requests", "Requests to the schema registry", self.requests.clone());
        let help = "Records of _schemas that could not be applied";
        registry.register("schema_registry_skipped_records", help, self.skipped_records.clone());
        let help = "Produced records that failed schema validation";
        registry.register("schema_validation_rejected_records", help, self.rejected_records.clone());
        let help = "Produced records that failed schema validation, by topic and reason";
        registry.register("schema_validation_topic_rejected_records", help, self.rejected_by_topic.clone());
        let help = "Batches whose schema validation outlasted the broker's or the producer's timeout";
        registry.register("schema_validation_abandoned_batches", help, self.abandoned_batches.clone());
    }

    /// The route is a template of the table of routes, so the labels have few values.
    pub(crate) fn count_request(&self, (method, route): (&str, &str), status: u16) {
        let labels = [
            ("method", method.to_owned()),
            ("route", route.to_owned()),
            ("status", status.to_string()),
        ];
        self.requests.get_or_create(&labels).inc();
    }

    pub(crate) fn update(&self, schemas: &Schemas) {
        let counts = schemas.counts();
        for (gauge, count) in [
            (&self.subjects, counts.subjects),
            (&self.versions, counts.versions),
            (&self.ids, counts.ids),
        ] {
            gauge.set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        self.offset.set(schemas.next_offset());
    }
}
