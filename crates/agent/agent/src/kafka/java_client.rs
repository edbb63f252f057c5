//! The keys that a file has for Flume's Java client. This one ignores what it does not know, so what must not be ignored is refused here.

use dohle_client::Properties;
use dohle_text::nearest::nearest;

use crate::encryption;
use crate::settings::Settings;

/// Keys that name classes which may change or move records, and the packages of those that do not.
const CLASSES: [(&str, &str); 6] = [
    ("interceptor.classes", "io.confluent.monitoring."),
    ("partitioner.class", "org.apache.kafka."),
    ("key.serializer", "org.apache.kafka."),
    ("value.serializer", "org.apache.kafka."),
    ("key.deserializer", "org.apache.kafka."),
    ("value.deserializer", "org.apache.kafka."),
];

/// With a typo in one of these, records would be sent in clear text, skipped, or shared with others.
const CRITICAL: [&str; 9] = [
    "auto.offset.reset",
    "group.id",
    "isolation.level",
    "security.protocol",
    "ssl.cipher.suites",
    "ssl.crl.location",
    "ssl.enabled.protocols",
    "ssl.keystore.location",
    "ssl.truststore.location",
];

pub(super) fn adapt(settings: &mut Settings, prefix: &str, properties: &mut Properties) {
    for (key, harmless) in CLASSES {
        let classes = properties.remove(key).unwrap_or_default();
        if dohle_agent_config::names(&classes).any(|class| !class.starts_with(harmless)) {
            let reason = "Java classes cannot run here, and records may differ without this one; remove the key, and use an interceptor, \
                          partitionIdHeader or schema.registry.url instead";
            settings.refuse(&format!("{prefix}{key}"), reason);
        } else if !classes.is_empty() && !key.ends_with("serializer") {
            warn(settings, prefix, key);
        }
    }
    if properties.remove("metric.reporters").is_some() {
        warn(settings, prefix, "metric.reporters");
    }
    for key in properties.keys() {
        if let Some(meant) = nearest(key, CRITICAL).filter(|meant| properties.get(meant).is_none()) {
            let reason = format!("unknown key; did you mean {prefix}{meant}? Correct or remove it");
            settings.refuse(&format!("{prefix}{key}"), reason);
        }
    }
    if properties
        .get("security.protocol")
        .is_some_and(|protocol| protocol.to_ascii_uppercase().ends_with("SSL"))
    {
        encryption::add_global_stores(settings.outside(), properties);
    }
}

fn warn(settings: &mut Settings, prefix: &str, key: &str) {
    settings.warn(&format!("{prefix}{key}"), "it is a setting of the Java client, and has no effect");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn classes_that_touch_records_and_typos_in_critical_keys_are_refused() {
        for (key, value, is_refused) in [
            ("interceptor.classes", "com.example.Encrypt", true),
            ("value.serializer", "io.confluent.kafka.serializers.KafkaAvroSerializer", true),
            ("security.protocl", "SSL", true),
            ("groupid", "g", true),
            (
                "value.serializer",
                "org.apache.kafka.common.serialization.ByteArraySerializer",
                false,
            ),
            (
                "interceptor.classes",
                "io.confluent.monitoring.clients.interceptor.MonitoringProducerInterceptor",
                false,
            ),
            ("group.instance.id", "g", false),
            ("ssl.protocol", "TLS", false),
        ] {
            let mut settings = Settings::of_pairs("a1.sinks.k1", &[(&format!("kafka.producer.{key}"), value)]);
            let mut properties = settings.group("kafka.producer.");
            adapt(&mut settings, "kafka.producer.", &mut properties);
            assert_eq!(settings.has_errors(), is_refused, "{key}");
        }
    }
}
