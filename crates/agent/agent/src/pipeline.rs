//! What a component knows of the rest of its agent: where its events go, and whose they are.
//!
//! Nearly all agents are called `a1`, so a name does not identify a pipeline. Its destination does.

use std::collections::BTreeSet;
use std::sync::Arc;

use dohle_agent_config::names;

use crate::channels::DirClaim;
use crate::dead_letters::LetterTopics;
use crate::id_tag::Digest;
use crate::installation::Installation;
use crate::kafka::Claim;
use crate::known;
use crate::settings::Settings;
use crate::sinks::SINKS;
use crate::sources::SOURCES;

/// The keys of all sinks that choose where events end up. Claims store a digest of them, so the meaning of a key must not change.
const DESTINATION_KEYS: [&str; 17] = [
    "brokerList",
    "columnFamily",
    "command",
    "endpoint",
    "hdfs.path",
    "hostNames",
    "hostname",
    "indexName",
    "kafka.bootstrap.servers",
    "kafka.topic",
    "path",
    "port",
    "restGateway",
    "sink.directory",
    "table",
    "topic",
    "zookeeperQuorum",
];

/// The sinks whose events may become records of a topic again.
const FORWARDING_SINKS: [&str; 2] = ["org.apache.flume.sink.kafka.KafkaSink", "avro"];

/// The sources whose bodies others have collected.
const RELAYING_SOURCES: [&str; 2] = ["org.apache.flume.source.kafka.KafkaSource", "avro"];

#[derive(Debug, Clone, Default)]
pub(crate) struct Pipeline {
    pub(crate) installation: Installation,
    /// A digest of where the sinks deliver.
    pub(crate) destination: u64,
    pub(crate) has_sources: bool,
    pub(crate) has_sinks: bool,
    /// Whether events may reach a Kafka sink, here or in another agent.
    pub(crate) is_forwarded: bool,
    /// Whether a sink stores bodies as text, and whether one passes their bytes on.
    pub(crate) indexes_text: bool,
    pub(crate) passes_bytes: bool,
    /// Whether events come from a topic or another agent.
    pub(crate) relays: bool,
    /// Set by a `log` channel, and passed on to its sources and sinks.
    pub(crate) letter_topics: Option<Arc<LetterTopics>>,
    /// Added by the component: the default names that it uses in a cluster.
    pub(crate) claims: Vec<Arc<Claim>>,
    /// Added by the component: the default directory that it uses.
    pub(crate) dir_claims: Vec<DirClaim>,
    /// Added by the component: what it has used of the above. A reload restarts it when that changes.
    pub(crate) fingerprint: String,
}

/// The settings of an agent's components, before anything is read from them.
#[derive(Default)]
pub(crate) struct Components {
    pub(crate) sources: Vec<Settings>,
    pub(crate) channels: Vec<Settings>,
    pub(crate) sinks: Vec<Settings>,
}

impl Components {
    /// Of the whole agent.
    pub(crate) fn destination(&self) -> u64 {
        let channels = Vec::from_iter(self.channels.iter().map(|channel| channel.name().to_owned()));
        self.pipeline(&channels, &Installation::default()).destination
    }

    /// The pipeline that goes through these channels.
    pub(crate) fn pipeline(&self, channels: &[String], installation: &Installation) -> Pipeline {
        let mut pipeline = Pipeline {
            installation: installation.clone(),
            ..Pipeline::default()
        };
        let mut destinations = BTreeSet::new();
        for channel in self
            .channels
            .iter()
            .filter(|channel| channels.iter().any(|name| name == channel.name()))
        {
            let feeds = |source: &Settings| names(source.value("channels")).any(|name| name == channel.name());
            pipeline.has_sources |= self.sources.iter().any(feeds);
            let relays =
                |source: &Settings| known::usual_name(SOURCES, source.value("type")).is_some_and(|kind| RELAYING_SOURCES.contains(&kind));
            pipeline.relays |= !self.sources.iter().any(feeds) || self.sources.iter().any(|source| feeds(source) && relays(source));
            let sinks = Vec::from_iter(self.sinks.iter().filter(|sink| sink.value("channel") == channel.name()));
            if sinks.is_empty() {
                // Others read its topic.
                destinations.insert(format!("channel {}{}", channel.value("kafka.topic"), channel.value("topic")));
                pipeline.is_forwarded = true;
                pipeline.passes_bytes = true;
            }
            for sink in sinks {
                let kind = known::usual_name(SINKS, sink.value("type")).unwrap_or_default();
                destinations.insert(format!("{kind} {}", describe_destination(sink)));
                pipeline.is_forwarded |= FORWARDING_SINKS.contains(&kind);
                pipeline.has_sinks = true;
                pipeline.indexes_text |= kind == "opensearch";
                pipeline.passes_bytes |= !matches!(kind, "opensearch" | "logger" | "null");
            }
        }
        let mut digest = Digest::default();
        for destination in destinations {
            digest.bytes(destination.as_bytes());
        }
        pipeline.destination = digest.finish();
        pipeline
    }
}

/// Neither the order of servers nor the credentials in their URLs count.
fn describe_destination(sink: &Settings) -> String {
    let without_credentials = |word: &str| {
        let (scheme, rest) = word.split_once("://").unwrap_or(("", word));
        let authority = rest.find('/').unwrap_or(rest.len());
        let host = rest[..authority].rfind('@').map_or(0, |at| at + 1);
        format!("{scheme}:{}", rest[host..].trim_end_matches('/'))
    };
    let words = DESTINATION_KEYS.iter().flat_map(|key| names(sink.value(key)));
    Vec::from_iter(BTreeSet::from_iter(words.map(without_credentials))).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn destination(sink: &str) -> u64 {
        let pairs = Vec::from_iter(sink.split(' ').filter_map(|pair| pair.split_once('=')).chain([("channel", "c1")]));
        let components = Components {
            channels: vec![Settings::of_pairs("a1.channels.c1", &[])],
            sinks: vec![Settings::of_pairs("a1.sinks.k1", &pairs)],
            ..Components::default()
        };
        components.destination()
    }

    #[test]
    fn only_where_a_sink_delivers_identifies_its_pipeline() {
        let web = destination("type=opensearch hostNames=http://a,http://b indexName=web");
        for same in [
            "type=ElasticSearch hostNames=http://b/,http://a indexName=web",
            "type=opensearch hostNames=http://me:secret@a,http://b indexName=web batchSize=7 password=new",
        ] {
            assert_eq!(destination(same), web, "{same}");
        }
        let others = [
            "type=opensearch hostNames=http://a,http://b indexName=payroll",
            "type=opensearch hostNames=http://c indexName=web",
            "type=logger",
            "type=null",
            "type=file_roll sink.directory=/web",
            "type=file_roll sink.directory=/payroll",
            "type=avro hostname=a port=1",
            "type=avro hostname=a port=2",
        ];
        assert_eq!(
            BTreeSet::from_iter(others.map(destination).into_iter().chain([web])).len(),
            others.len() + 1
        );
    }
}
