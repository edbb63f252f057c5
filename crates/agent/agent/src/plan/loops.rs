//! Warns of a Kafka source whose records the agent writes back to a topic that the source reads.

use std::collections::BTreeSet;

use dohle_agent_config::Problem;
use dohle_client::{ClientConfig, Cluster};
use dohle_service::host_port;

use crate::failure::Failure;
use crate::kafka;
use crate::limits::BACKOFF;
use crate::pattern::Pattern;
use crate::pipeline::Components;
use crate::settings::Settings;

/// A loop if its two clients, which share no bootstrap server, are of one cluster. A copy between two clusters may well keep the topics' names.
pub(crate) struct PossibleLoop {
    warning: Problem,
    clients: [ClientConfig; 2],
}

#[derive(Default)]
pub(super) struct Loops {
    pub(super) warnings: Vec<Problem>,
    pub(super) possible: Vec<PossibleLoop>,
}

impl PossibleLoop {
    /// The warning, if the two clusters have the same id.
    pub(crate) async fn confirm(&self) -> Result<Option<&Problem>, Failure> {
        let mut ids = Vec::new();
        for client in &self.clients {
            ids.push(Cluster::connect(client.clone()).await?.metadata().cluster_id.clone());
        }
        Ok((ids[0].is_some() && ids[0] == ids[1]).then_some(&self.warning))
    }

    /// Logs the warning if the loop is confirmed. Waits for as long as a cluster is unavailable, which its source or sink reports.
    pub(crate) async fn log_if_confirmed(self) {
        let mut backoff = BACKOFF;
        loop {
            match self.confirm().await {
                Ok(Some(warning)) => return tracing::warn!("{warning}"),
                Ok(None) => return,
                Err(_) => tokio::time::sleep(backoff.next_delay()).await,
            }
        }
    }
}

impl Loops {
    fn add(&mut self, warning: Option<Problem>, source: &mut Settings, writer: &mut Settings) {
        let Some(warning) = warning else { return };
        writer.renamed("brokerList", "kafka.bootstrap.servers");
        if !brokers(source).is_disjoint(&brokers(writer)) {
            self.warnings.push(warning);
        } else if let (Some(consumer), Some(producer)) = (kafka::consumer(source, &[]), kafka::producer(writer, &[])) {
            let clients = [consumer.client, producer.client];
            self.possible.push(PossibleLoop { warning, clients });
        }
    }
}

impl Components {
    pub(super) fn find_loops(mut self) -> Loops {
        let mut loops = Loops::default();
        self.sources.retain_mut(|source| is_of_type(source, &["kafka", "KafkaSource"]));
        self.sinks.retain_mut(|sink| is_of_type(sink, &["kafka", "KafkaSink"]));
        for source in &mut self.sources {
            let names = source.names("channels");
            for channel in self
                .channels
                .iter_mut()
                .filter(|channel| names.iter().any(|name| name == channel.name()))
            {
                let is_topic = is_of_type(channel, &["log", "KafkaChannel"]);
                if is_topic {
                    loops.add(through_topic(source, channel, "channel"), source, channel);
                }
                let keeps_headers = !is_topic || channel.flag("parseAsFlumeEvent", true);
                for sink in &mut self.sinks {
                    if sink.text_or("channel", "") == channel.name() {
                        let overridden = keeps_headers.then(|| through_template(source, sink)).flatten();
                        loops.add(overridden.or_else(|| through_topic(source, sink, "sink")), source, sink);
                    }
                }
            }
        }
        loops
    }
}

/// `names` are short types, or the last parts of class names.
fn is_of_type(settings: &mut Settings, names: &[&str]) -> bool {
    let kind = settings.text_or("type", "");
    let short = kind.rsplit('.').next().unwrap_or_default();
    names.iter().any(|name| name.eq_ignore_ascii_case(short))
}

/// A sink's topic such as `%{topic}-copy`, which is made of the name of the topic that a record came from.
fn through_template(source: &mut Settings, sink: &mut Settings) -> Option<Problem> {
    let header = source.text_or("topicHeader", "topic");
    let (template, escape) = (
        sink.optional("kafka.topic").or_else(|| sink.optional("topic"))?,
        format!("%{{{header}}}"),
    );
    if !template.contains(&escape) || !source.flag("setTopicHeader", true) || !header_changers(source, &header).is_empty() {
        return None;
    }
    let copy_of = |topic: &str| template.replace(&escape, topic);
    // A regex names no topics, so names that begin as it does stand in for them.
    let copies_grow = source.pattern("kafka.topics.regex").is_some_and(|regex| {
        let literal = regex.trim_start_matches('^').replace("\\.", ".");
        let start = literal
            .split(['*', '+', '?', '[', '(', '{', '|', '\\', '$'])
            .next()
            .unwrap_or_default();
        let mut reads = |topic: &str| is_read(source, topic);
        ["", "a", "1"].iter().any(|end| {
            let topic = format!("{start}{end}");
            reads(&topic) && reads(&copy_of(&topic)) && reads(&copy_of(&copy_of(&topic)))
        })
    });
    (template == escape || copies_grow).then(|| loop_warning(source, sink, "sink"))
}

/// `writer` is a sink or a channel, as `kind` says.
fn through_topic(source: &mut Settings, writer: &mut Settings, kind: &str) -> Option<Problem> {
    let topic = writer.optional("kafka.topic").or_else(|| writer.optional("topic"))?;
    is_read(source, &topic).then(|| loop_warning(source, writer, kind))
}

fn is_read(source: &mut Settings, topic: &str) -> bool {
    match source.pattern("kafka.topics.regex") {
        Some(regex) => !topic.contains('%') && Pattern::name(&regex).is_ok_and(|pattern| pattern.regex.is_match(topic) == Ok(true)),
        None => ["kafka.topics", "topic"]
            .iter()
            .any(|key| source.names(key).iter().any(|name| name == topic)),
    }
}

fn loop_warning(source: &Settings, writer: &Settings, kind: &str) -> Problem {
    let reason = format!(
        "records will loop without end: source {} reads this topic; give the {kind} a topic that the source does not read",
        source.name()
    );
    writer.warning("kafka.topic", reason)
}

/// The interceptors of the source that may replace or remove the header.
fn header_changers(source: &mut Settings, header: &str) -> Vec<String> {
    let names = source.names("interceptors");
    let may_change = |name: &String| {
        source.within(&format!("interceptors.{name}."), |interceptor| {
            if is_of_type(interceptor, &["static", "StaticInterceptor$Builder"]) {
                return interceptor.text_or("key", "key") == header && !interceptor.flag("preserveExisting", true);
            }
            let matching = interceptor.pattern("matching").and_then(|regex| Pattern::name(&regex).ok());
            let names_header = |(key, value): &(String, String)| {
                key.strip_prefix("headers.") == Some(header) || value.split([' ', ',']).any(|word| word == header)
            };
            is_of_type(interceptor, &["exec"])
                || matching.is_some_and(|pattern| pattern.regex.is_match(header) == Ok(true))
                || interceptor.peek("").iter().any(names_header)
        })
    };
    names.into_iter().filter(may_change).collect()
}

fn brokers(settings: &mut Settings) -> BTreeSet<(String, u16)> {
    let broker = |address: &String| {
        let (host, port) = host_port::split(address.rsplit("://").next()?)?;
        let host = if matches!(host, "127.0.0.1" | "::1") { "localhost" } else { host };
        Some((host.to_ascii_lowercase(), port))
    };
    settings.names("kafka.bootstrap.servers").iter().filter_map(broker).collect()
}

#[cfg(test)]
mod tests {
    const COPY: &str = "\
a1.sources = r1
a1.channels = c1
a1.sinks = k1
a1.channels.c1.type = memory
a1.sources.r1.type = org.apache.flume.source.kafka.KafkaSource
a1.sources.r1.channels = c1
a1.sources.r1.kafka.bootstrap.servers = localhost:9092
a1.sources.r1.kafka.topics = raw
a1.sinks.k1.type = org.apache.flume.sink.kafka.KafkaSink
a1.sinks.k1.channel = c1
a1.sinks.k1.kafka.bootstrap.servers = b:9092,127.0.0.1:9092
a1.sinks.k1.kafka.topic = clean
";

    /// The warnings about loops, with more settings. `~` stands for those of an interceptor.
    fn warnings(settings: &str) -> String {
        let settings = settings.replace('~', "sources.r1.interceptors=i1 sources.r1.interceptors.i1.");
        let text = settings
            .split_whitespace()
            .fold(COPY.to_owned(), |text, line| text + "a1." + line + "\n");
        let problems = crate::check(text.as_bytes(), None);
        assert!(!problems.iter().any(crate::Problem::is_error), "{problems:?}");
        problems
            .iter()
            .map(ToString::to_string)
            .filter(|line| line.contains("loop"))
            .collect()
    }

    #[test]
    fn a_loop_is_named_with_its_cure() {
        for (settings, cure) in [
            (
                "sinks.k1.allowTopicOverride=false sinks.k1.kafka.topic=%{topic}",
                "give the sink a topic",
            ),
            (
                "sinks.k1.allowTopicOverride=false sinks.k1.kafka.topic=%{topic}-copy sources.r1.kafka.topics.regex=m.*",
                "give the sink a topic",
            ),
            (
                "sinks.k1.allowTopicOverride=false sinks.k1.kafka.topic=raw",
                "give the sink a topic",
            ),
            (
                "sources.r1.setTopicHeader=false sources.r1.kafka.topics.regex=.*",
                "give the sink a topic",
            ),
            (
                "channels.c1.type=log channels.c1.kafka.bootstrap.servers=localhost:9092 channels.c1.kafka.topic=raw",
                "give the channel",
            ),
        ] {
            assert!(warnings(settings).contains(cure), "{settings}: {}", warnings(settings));
        }
    }

    #[test]
    fn a_copy_that_does_not_loop_gets_no_warning() {
        for settings in [
            "",
            "sources.r1.setTopicHeader=false",
            "sources.r1.topicHeader=origin",
            "sinks.k1.allowTopicOverride=false",
            "sinks.k1.kafka.bootstrap.servers=localhost:9093 sinks.k1.kafka.topic=raw",
            "~type=static ~key=topic ~value=clean ~preserveExisting=false",
            "sinks.k1.allowTopicOverride=false sinks.k1.kafka.topic=%{topic}-copy",
            "sinks.k1.allowTopicOverride=false sinks.k1.kafka.topic=copy-%{topic} sources.r1.kafka.topics.regex=m.*",
            "~type=remove_header ~withName=topic",
            "~type=remove_header ~matching=top.*",
            "~type=json ~headers.topic=kind",
        ] {
            assert_eq!(warnings(settings), "", "{settings}");
        }
    }
}
