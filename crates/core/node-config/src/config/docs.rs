//! Generates `docs/reference/config.md` from the key registries.

use super::altered::is_security_key;
use super::audit_keys::AUDIT_KEYS;
use super::fetcher_keys::FETCHER_KEYS;
use super::general_keys::BROKER_KEYS;
use super::group_keys::GROUP_KEYS;
use super::identity_keys::IDENTITY_KEYS;
use super::journal_keys::JOURNAL_KEYS;
use super::kafka_keys::KAFKA_KEYS;
use super::metrics_keys::METRICS_KEYS;
use super::not_enforced;
use super::quorum_keys::QUORUM_KEYS;
use super::schema_registry::SCHEMA_REGISTRY_KEYS;
use super::security_keys::SECURITY_KEYS;
use super::tiered_storage::TIERED_STORAGE_KEYS;
use dohle_metadata::config::balancer::BALANCER_KEYS;
use dohle_metadata::config::client_metrics::CLIENT_METRICS_KEYS;
use dohle_metadata::config::group::group_keys;
use dohle_metadata::config::key::{ConfigKey, Dynamic};
use dohle_metadata::config::policy::POLICY_KEYS;
use dohle_metadata::config::replica_limit::REPLICAS_MAX;
use dohle_metadata::config::topic::{INTERNAL_SEGMENT_BYTES, Support, TOPIC_KEYS};
use std::fmt::Write;

const HEAD: &str = "\
# Configuration

Generated from `crates/core/node-config/src/config` and `crates/core/metadata/src/config` by `cargo xtask fix`; do not edit.

Set a key in `server.properties` or with `dohle start --set key=value`. Keys that take effect `at once` can be changed at run time with
`dohle configs --alter`. Keys have Kafka's names and meanings unless noted. An unknown key or an invalid value prevents the start. Kafka's
keys that Dohle [ignores](#ignored-settings) cause a warning.

The file is a Java properties file in UTF-8, or in UTF-16 with a byte order mark. Only comments may be in another encoding; convert Kafka's Latin-1
with `iconv -f ISO-8859-1 -t UTF-8`. `dohle start --check server.properties` validates the file.

`config.providers` and `config.providers.NAME.class` enable variables, as
in Kafka: `${env:NAME}` (`EnvVarConfigProvider`), `${file:/path:key}` (`FileConfigProvider`) and `${directory:/path:file}`
(`DirectoryConfigProvider`). `param.allowlist.pattern` and `param.allowed.paths` restrict them. An unresolved variable prevents the start.

Environment variables such as `KAFKA_NODE_ID`, which configure Kafka's container images, are applied with `--kafka-env`
([containers](../operating/containers.md#configuration)), and otherwise ignored with a warning.
";

const ANY_TEXT: &str = "a string takes any text";

/// The text of `docs/reference/config.md`.
pub fn render_docs() -> String {
    let mut page = HEAD.to_string();
    page.push_str("\n## Brokers\n\n| key | default | values | change takes effect |\n|---|---|---|---|\n");
    let mut keys: Vec<&ConfigKey> = BROKER_KEYS
        .iter()
        .chain(BALANCER_KEYS)
        .chain(POLICY_KEYS)
        .chain([&super::cordon::KEY, &REPLICAS_MAX])
        .chain(QUORUM_KEYS)
        .chain(GROUP_KEYS)
        .chain(METRICS_KEYS)
        .chain(AUDIT_KEYS)
        .chain(JOURNAL_KEYS)
        .chain(FETCHER_KEYS)
        .chain(SCHEMA_REGISTRY_KEYS)
        .chain(IDENTITY_KEYS)
        .collect();
    keys.extend(TIERED_STORAGE_KEYS);
    keys.sort_unstable_by_key(|key| key.name);
    for key in keys {
        row(&mut page, key);
    }
    page.push_str(
        "\n## TLS and SASL\n\nWith the prefix `listener.name.NAME.`, a key applies to one listener. Only key stores and trust stores can \
         be [changed at run time](../operating/tls.md#change-stores-at-run-time).\n\n| key | default |\n|---|---|\n",
    );
    for ConfigKey { name, doc, default, .. } in SECURITY_KEYS {
        let default = default.map(|text| format!("`{text}`")).unwrap_or_default();
        writeln!(page, "| `{name}`<br>{doc} | {default} |").expect(ANY_TEXT);
    }
    page.push_str("\n## Topics\n\nThe broker keys in the last column set the default of a topic key; the first one that is set applies. ");
    page.push_str("All take effect at once.\n\n| key | default | values | broker keys |\n|---|---|---|---|\n");
    for topic_key in TOPIC_KEYS.iter().chain([&INTERNAL_SEGMENT_BYTES]) {
        let note = match topic_key.support {
            Support::ActedOn => String::new(),
            Support::Accepted(reason) => format!(" *Ignored: {reason}.*"),
        };
        let synonyms: Vec<String> = topic_key.synonyms.iter().map(|synonym| format!("`{}`", synonym.name)).collect();
        let key = &topic_key.key;
        let default = default_column(key);
        writeln!(
            page,
            "| `{}`<br>{}{note} | {default} | {:#} | {} |",
            key.name,
            key.doc,
            key.kind,
            synonyms.join(", ")
        )
        .expect(ANY_TEXT);
    }
    groups(&mut page);
    client_metrics(&mut page);
    page.push_str("\n## Not enforced\n\nThese settings restrict access or load in Kafka. In these cases Dohle does not enforce them. A Java class prevents the start. So do the settings for ACLs, a CRL, and `ssl.client.auth=required` without TLS. The others get a warning.\n\n");
    page.push_str("| key | consequence |\n|---|---|\n");
    page.push_str(&not_enforced::table());
    page.push_str("\n## Ignored settings\n\nKafka's other keys have no effect, but `dohle configs --describe` shows them. ");
    page.push_str("Keys with a star can be altered at run time, as in Kafka.\n\n");
    let star = |key: &ConfigKey| if key.is_read_only() || is_security_key(key.name) { "" } else { "*" };
    let ignored = KAFKA_KEYS.iter().filter(|key| !super::known_keys::is_provider_key(key.name));
    let ignored: Vec<String> = ignored.map(|key| format!("`{}`{}", key.name, star(key))).collect();
    page.push_str(&ignored.join(", "));
    page.push_str(", and all other keys that begin with `listener.name.`, `rlmm.config.` or `rsm.config.`.\n");
    page
}

fn groups(page: &mut String) {
    page.push_str(
        "\n## Groups\n\nSet these with `dohle configs --alter --entity-type groups --entity-name GROUP`, also before the group exists. They \
         take effect at once, and do not apply to classic groups. The broker keys set the default for all groups, and the bounds; set them \
         alike on brokers and controllers.\n\n| key | default | values | broker keys |\n|---|---|---|---|\n",
    );
    for group_key in group_keys() {
        let key = &group_key.key;
        let bounds = [group_key.min, group_key.max].into_iter().flatten();
        let bounds = bounds.map(|bound| format!("`{}` ({})", bound.name, bound.default.unwrap_or_default()));
        let default = group_key.broker_default.map(|default| format!("`{}`", default.name));
        let broker_keys = default.into_iter().chain(bounds).collect::<Vec<_>>().join("<br>");
        let (name, doc, default) = (key.name, key.doc, default_column(key));
        writeln!(page, "| `{name}`<br>{doc} | {default} | {:#} | {broker_keys} |", key.kind).expect(ANY_TEXT);
    }
}

fn client_metrics(page: &mut String) {
    page.push_str(
        "\n## Client metrics\n\nThe keys of a subscription: `dohle configs --alter --entity-type client-metrics --entity-name NAME`.\n\n\
         | key | default | values |\n|---|---|---|\n",
    );
    for key in CLIENT_METRICS_KEYS {
        writeln!(page, "| `{}`<br>{} | {} | {:#} |", key.name, key.doc, default_column(key), key.kind).expect(ANY_TEXT);
    }
}

fn default_column(key: &ConfigKey) -> String {
    let default = key.default.filter(|text| !text.is_empty());
    default.map(|text| format!("`{text}`")).unwrap_or_default()
}

fn row(page: &mut String, key: &ConfigKey) {
    let default = key.default.map(|text| format!("`{text}`")).unwrap_or_default();
    let effect = match key.dynamic {
        Dynamic::ReadOnly => "at start",
        Dynamic::PerBroker => "at once, per broker",
        Dynamic::ClusterWide => "at once",
    };
    writeln!(page, "| `{}`<br>{} | {default} | {:#} | {effect} |", key.name, key.doc, key.kind).expect(ANY_TEXT);
}

#[cfg(test)]
mod tests {
    use super::render_docs;

    #[test]
    fn docs_are_fresh() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/config.md");
        if std::env::var_os("DOHLE_REWRITE_DOCS").is_some() {
            std::fs::write(path, render_docs()).unwrap();
        }
        let committed = std::fs::read_to_string(path).unwrap_or_default();
        assert!(committed == render_docs(), "run cargo xtask fix");
    }
}
