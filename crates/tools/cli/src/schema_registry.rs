//! What the tools that use a schema registry share: its client, schema files, and the names of Confluent's console tools.

use std::ffi::OsString;
use std::path::Path;

use anyhow::anyhow;
use clap::Args;
use dohle_client::Properties;
use dohle_registry_client::{RegistryClient, RegistrySettings};
use dohle_schema::{JsonStyle, SchemaType};
use tokio::net::TcpStream;

use crate::arguments::{UsageError, usage};
use crate::profiles::{self, Target};

pub(crate) const URL_KEY: &str = "schema.registry.url";
const DEFAULT_URL: &str = "http://localhost:8081";

/// The cluster whose registry is at [`DEFAULT_URL`].
const DEFAULT_CLUSTER: [&str; 3] = ["localhost:9092", "127.0.0.1:9092", "[::1]:9092"];

/// Which registry to ask.
#[derive(Debug, Args)]
pub(crate) struct RegistryArgs {
    /// The schema registry [default: schema.registry.url of the profile or of --command-config; for the cluster at localhost:9092,
    /// http://localhost:8081]
    #[arg(long, global = true, value_name = "URL,...")]
    schema_registry: Option<String>,
}

impl RegistryArgs {
    /// Takes the registry's settings out of `kafka`, which must have its `bootstrap.servers` by now. `None` if nothing names a registry
    /// and the cluster is not the default one. Nothing is sent yet.
    pub(crate) fn client(&self, kafka: &mut Properties) -> anyhow::Result<Option<RegistryClient>> {
        let has_default = is_default_cluster(kafka.get("bootstrap.servers").unwrap_or_default());
        optional_client(&self.settings(), kafka, profiles::active(), has_default)
    }

    pub(crate) fn settings(&self) -> Properties {
        let mut own = Properties::default();
        if let Some(url) = &self.schema_registry {
            own.set(URL_KEY, url.as_str());
        }
        own
    }

    /// Like [`RegistryArgs::client`], but also `None` if nothing names a registry and none runs at the default address.
    pub(crate) async fn running(&self, kafka: &mut Properties) -> anyhow::Result<Option<RegistryClient>> {
        let of_profile = profiles::active().and_then(|target| target.registry.get(URL_KEY));
        let is_named = self.schema_registry.as_deref().or(kafka.get(URL_KEY)).or(of_profile).is_some();
        let Some(client) = self.client(kafka)? else { return Ok(None) };
        let is_registry = async || match client.request("GET", "/schemas/types", None).await {
            Ok(_) => true,
            Err(error) => error.is_transient() || error.code().is_some(),
        };
        let is_running = is_named || TcpStream::connect(DEFAULT_URL.trim_start_matches("http://")).await.is_ok() && is_registry().await;
        Ok(is_running.then_some(client))
    }
}

fn is_default_cluster(servers: &str) -> bool {
    dohle_text::setting::list(servers).any(|server| DEFAULT_CLUSTER.contains(&server))
}

/// The beginning of a tool's name, that of its Java classes, and the type of its schemas.
const FORMATS: [(&str, &str, SchemaType); 3] = [
    ("avro-", "Avro", SchemaType::Avro),
    ("protobuf-", "Protobuf", SchemaType::Protobuf),
    ("json-schema-", "JsonSchema", SchemaType::Json),
];

/// A tool such as `avro-console-producer` is the plain one with another default line reader or formatter.
pub(crate) fn expand_alias(name: &str, arguments: &mut Vec<OsString>) -> Option<&'static str> {
    let (rest, format) = FORMATS
        .iter()
        .find_map(|(prefix, format, _)| Some((name.strip_prefix(prefix)?, format)))?;
    let (tool, flag, class) = match rest {
        "console-producer" => ("console-producer", "--line-reader", "MessageReader"),
        "console-consumer" => ("console-consumer", "--formatter", "MessageFormatter"),
        _ => return None,
    };
    let is_set = |argument: &OsString| argument.to_string_lossy().split('=').next() == Some(flag);
    if !arguments.is_empty() && !arguments.iter().any(is_set) {
        arguments.insert(0, format!("{flag}={format}{class}").into());
    }
    Some(tool)
}

/// The type of a Java class such as `AvroMessageReader` or `KafkaAvroDeserializer`, whose name must end with `suffix`.
pub(crate) fn type_of_class(class: &str, suffix: &str) -> Option<SchemaType> {
    let name = class.rsplit('.').next()?.strip_suffix(suffix)?;
    let name = name.strip_prefix("Kafka").unwrap_or(name);
    FORMATS.iter().find(|(_, format, _)| *format == name).map(|(.., kind)| *kind)
}

/// The type that a file's extension implies. `.json` implies none: Avro schemas are saved under it too.
pub(crate) fn type_of_file(file: &Path) -> Option<SchemaType> {
    match file.extension()?.to_str()?.to_ascii_lowercase().as_str() {
        "avsc" | "avro" => Some(SchemaType::Avro),
        "proto" => Some(SchemaType::Protobuf),
        _ => None,
    }
}

/// For a tool that cannot do without a registry. As in Confluent's tools it has a default, but not beside a profile of another cluster.
pub(crate) fn registry_client(own: &Properties, kafka: &mut Properties) -> anyhow::Result<RegistryClient> {
    let target = profiles::active();
    let has_default = target.is_none_or(|target| is_default_cluster(&target.servers));
    optional_client(own, kafka, target, has_default)?.ok_or_else(|| match target {
        Some(Target { source, .. }) => {
            anyhow!("{source} names no schema registry: add {URL_KEY} to its settings, or pass --schema-registry")
        }
        None => anyhow!("{URL_KEY} is not set"),
    })
}

/// Each setting comes from `own`, or else is taken out of `kafka`, the settings for the cluster, or else comes from the target.
fn optional_client(
    own: &Properties,
    kafka: &mut Properties,
    target: Option<&Target>,
    has_default: bool,
) -> anyhow::Result<Option<RegistryClient>> {
    let cluster = kafka.clone();
    let url = own.get(URL_KEY).or(cluster.get(URL_KEY));
    let target = target.filter(|target| url.is_none_or(|url| target.may_reach_registry(url)));
    let of_target = |key: &str| Some(target?.registry.get(key)?.to_owned());
    let mut setting = |key: &str| own.get(key).map(str::to_owned).or(kafka.remove(key)).or_else(|| of_target(key));
    let mut with_default = |key: &str| setting(key).or((key == URL_KEY && has_default).then(|| DEFAULT_URL.to_owned()));
    let settings = RegistrySettings::read(&mut with_default, &cluster);
    let client = settings.and_then(|settings| settings.has_url().then(|| settings.client()).transpose());
    Ok(client.map_err(|error| UsageError(error.to_string()))?)
}

pub(crate) fn json_style(properties: &Properties) -> anyhow::Result<JsonStyle> {
    match properties.get("json.style").map(str::trim) {
        None | Some("avro") => Ok(JsonStyle::Avro),
        Some("plain") => Ok(JsonStyle::Plain),
        Some(other) => usage(format!("json.style={other}: it must be avro or plain")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_cluster_has_the_default_registry() {
        let url = |flag: Option<&str>, pairs: &str| {
            let mut kafka = Properties::default();
            pairs.split(' ').for_each(|pair| kafka.add_pair(pair).unwrap());
            let schema_registry = flag.map(str::to_owned);
            let client = RegistryArgs { schema_registry }.client(&mut kafka).unwrap();
            assert_eq!(Vec::from_iter(kafka.keys()), ["bootstrap.servers"]);
            client.map(|client| client.urls())
        };
        assert_eq!(url(None, "bootstrap.servers=localhost:9092").as_deref(), Some(DEFAULT_URL));
        assert_eq!(url(None, "bootstrap.servers=localhost:19092"), None);
        let named = "bootstrap.servers=localhost:9092 schema.registry.url=http://a:1";
        assert_eq!(url(None, named).as_deref(), Some("http://a:1"));
        assert_eq!(url(Some("http://b:1"), named).as_deref(), Some("http://b:1"));
    }

    #[test]
    fn an_alias_adds_its_class_unless_one_is_set() {
        let expanded = |name, provided: &[&str]| {
            let mut arguments = provided.iter().map(OsString::from).collect();
            expand_alias(name, &mut arguments).map(|tool| format!("{tool} {}", arguments.join(" ".as_ref()).display()))
        };
        let producer = expanded("json-schema-console-producer", &["--topic=t"]);
        assert_eq!(
            producer.unwrap(),
            "console-producer --line-reader=JsonSchemaMessageReader --topic=t"
        );
        assert_eq!(
            expanded("avro-console-consumer", &["--formatter", "F"]).unwrap(),
            "console-consumer --formatter F"
        );
        assert_eq!(expanded("avro-topics", &[]), None);
        assert_eq!(
            type_of_class("a.b.KafkaProtobufDeserializer", "Deserializer"),
            Some(SchemaType::Protobuf)
        );
        assert_eq!(type_of_class("a.b.KafkaJsonDeserializer", "Deserializer"), None);
    }
}
