//! Validates a configuration, and builds the components that an agent will run. Made by `agent run` and `agent check` alike, without
//! touching anything.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use dohle_agent_config::{AgentText, Kind, Outside, Problem, Severity};

use crate::channel::OpenChannel;
use crate::channels::{self, CHANNELS, DirClaim};
use crate::dead_letters::{DeadLetters, LetterTopics};
use crate::delivery::Deferral;
use crate::installation::{Access, Installation};
use crate::interceptors::Chain;
use crate::kafka::Claim;
use crate::known::{self, replacement};
use crate::order::Order;
use crate::pipeline::Components;
use crate::selector::Selector;
use crate::settings::Settings;
use crate::sink::Sink;
use crate::sinks::{self, SINKS};
use crate::source::MakeSource;
use crate::sources::{self, SOURCES};

mod loops;

pub(crate) use loops::PossibleLoop;

#[derive(Default)]
pub(crate) struct Plan {
    pub(crate) agent: String,
    /// The agent's name in the names of its files.
    pub(crate) local_name: String,
    pub(crate) claims: Vec<Arc<Claim>>,
    pub(crate) dir_claims: Vec<DirClaim>,
    pub(crate) channels: Vec<ChannelPlan>,
    pub(crate) sources: Vec<SourcePlan>,
    pub(crate) deliveries: Vec<DeliveryPlan>,
    pub(crate) possible_loops: Vec<PossibleLoop>,
}

pub(crate) struct ChannelPlan {
    pub(crate) name: String,
    /// The same as before if the component need not be made anew.
    pub(crate) fingerprint: String,
    pub(crate) open: OpenChannel,
}

pub(crate) struct SourcePlan {
    pub(crate) name: String,
    pub(crate) fingerprint: String,
    pub(crate) channels: Vec<String>,
    pub(crate) interceptors: Arc<Chain>,
    pub(crate) selector: Arc<Selector>,
    pub(crate) make: MakeSource,
    pub(crate) settings: Settings,
}

/// One sink, or a group of which one at a time delivers.
pub(crate) struct DeliveryPlan {
    /// Of the group, or of the only sink.
    pub(crate) name: String,
    pub(crate) fingerprint: String,
    pub(crate) channel: String,
    pub(crate) sinks: Vec<SinkPlan>,
    pub(crate) order: Order,
}

pub(crate) struct SinkPlan {
    pub(crate) name: String,
    pub(crate) sink: Box<dyn Sink>,
    pub(crate) dead_letters: DeadLetters,
    /// `None` for the default, which depends on the channel.
    pub(crate) deferral: Option<Deferral>,
}

/// A sink that has not found its group.
struct UngroupedSink {
    plan: SinkPlan,
    channel: String,
    fingerprint: String,
}

impl Plan {
    /// All that is wrong comes with the plan, in the order of lines. One with errors must not run.
    pub(crate) fn read(bytes: &[u8], agent: Option<&str>, outside: &Outside) -> (Plan, Vec<Problem>) {
        Plan::read_file(bytes, agent, outside, None)
    }

    /// With the path of the `file`, the agent is distinguished from others of its name. Only that may write to the disk.
    pub(crate) fn read_file(bytes: &[u8], agent: Option<&str>, outside: &Outside, file: Option<(&Path, Access)>) -> (Plan, Vec<Problem>) {
        let mut text = match AgentText::read(bytes, agent, outside) {
            Ok(text) => text,
            Err(problem) => return (Plan::default(), vec![problem]),
        };
        let mut reading = Reading::default();
        for filter in text.take_components(Kind::Filter) {
            reading.read_filter(Settings::new(filter));
        }
        let mut all = |kind| Vec::from_iter(text.take_components(kind).into_iter().map(Settings::new));
        reading.components = Components {
            channels: all(Kind::Channel),
            sources: all(Kind::Source),
            sinks: all(Kind::Sink),
        };
        reading.installation = Installation::alone(&text.name);
        if let Some((file, access)) = file {
            match Installation::new(&text.name, file, bytes, reading.components.destination()).identify(access) {
                Ok(installation) => reading.installation = installation,
                Err(reason) => reading.problems.push(error_of_agent(&text.name, "sinks", &reason)),
            }
        }
        for channel in reading.components.channels.clone() {
            reading.read_channel(channel.with_outside(outside));
        }
        for source in reading.components.sources.clone() {
            reading.read_source(source.with_outside(outside));
        }
        let mut ungrouped = Vec::new();
        for sink in reading.components.sinks.clone() {
            let sink = sink.with_outside(outside);
            reading.sink_names.push(sink.name().to_owned());
            ungrouped.extend(reading.read_sink(sink));
        }
        for group in text.take_components(Kind::SinkGroup) {
            reading.read_group(Settings::new(group), &mut ungrouped);
        }
        let alone = ungrouped.into_iter().map(|ungrouped| DeliveryPlan {
            name: ungrouped.plan.name.clone(),
            fingerprint: ungrouped.fingerprint,
            channel: ungrouped.channel,
            sinks: vec![ungrouped.plan],
            order: Order::alone(),
        });
        reading.plan.deliveries.extend(alone);
        reading.check_as_a_whole(&text.name);
        reading.plan.agent = text.name;
        reading.plan.local_name = reading.installation.name;
        let mut problems = text.problems;
        problems.extend(reading.problems);
        let loops = reading.components.find_loops();
        problems.extend(loops.warnings);
        reading.plan.possible_loops = loops.possible;
        problems.sort();
        (reading.plan, problems)
    }

    /// Where events go: a line for each channel.
    pub(crate) fn routes(&self) -> String {
        let listed = |names: Vec<String>, none: &str| if names.is_empty() { none.to_owned() } else { names.join(", ") };
        let one_of = |delivery: &DeliveryPlan| delivery.sinks.iter().map(|sink| &*sink.name).collect::<Vec<_>>().join(" or ");
        let route = |channel: &ChannelPlan| {
            let sources = self.sources.iter().filter(|source| source.channels.contains(&channel.name));
            let sources = listed(sources.map(|source| source.name.clone()).collect(), "no source");
            let deliveries = self.deliveries.iter().filter(|delivery| delivery.channel == channel.name);
            format!(
                "{sources} -> {} -> {}\n",
                channel.name,
                listed(deliveries.map(one_of).collect(), "no sink")
            )
        };
        self.channels.iter().map(route).collect()
    }

    /// How many components there are.
    pub(crate) fn summary(&self) -> String {
        let count = |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let sinks = self.deliveries.iter().map(|delivery| delivery.sinks.len()).sum();
        let parts = [
            count(self.sources.len(), "source"),
            count(self.channels.len(), "channel"),
            count(sinks, "sink"),
        ];
        parts.join(", ")
    }
}

#[derive(Default)]
struct Reading {
    plan: Plan,
    problems: Vec<Problem>,
    /// With those that cannot be had: whoever names them is not wrong.
    channel_names: Vec<String>,
    sink_names: Vec<String>,
    source_count: usize,
    components: Components,
    installation: Installation,
    /// By the name of a `log` channel.
    letter_topics: BTreeMap<String, Arc<LetterTopics>>,
}

impl Reading {
    /// Tells a component of the pipeline that goes through these channels.
    fn join(&self, settings: &mut Settings, channels: &[String]) {
        settings.pipeline = self.components.pipeline(channels, &self.installation);
        settings.pipeline.letter_topics = channels.iter().find_map(|channel| self.letter_topics.get(channel)).cloned();
    }

    fn finish<T>(&mut self, mut settings: Settings, made: Option<T>) -> Option<T> {
        let made = made.filter(|_| !settings.has_errors());
        self.plan.claims.append(&mut settings.pipeline.claims);
        self.plan.dir_claims.append(&mut settings.pipeline.dir_claims);
        self.problems.extend(settings.finish());
        made
    }

    fn read_filter(&mut self, mut settings: Settings) {
        let allowed = "env, for environment variables; the other types run Java or an external program, which is not supported";
        settings.parsed("type", (), allowed, |value| {
            let is_env = value.eq_ignore_ascii_case("env") || value == "org.apache.flume.configfilter.EnvironmentVariableConfigFilter";
            is_env.then_some(())
        });
        self.problems.extend(settings.finish());
    }

    fn read_channel(&mut self, mut settings: Settings) {
        let (name, mut fingerprint) = (settings.name().to_owned(), settings.fingerprint());
        self.channel_names.push(name.clone());
        self.join(&mut settings, std::slice::from_ref(&name));
        let open = known::find(&mut settings, CHANNELS, channels::ABSENT, replacement::of_channel).and_then(|make| make(&mut settings));
        fingerprint += &settings.pipeline.fingerprint;
        self.letter_topics
            .extend(settings.pipeline.letter_topics.clone().map(|topics| (name.clone(), topics)));
        if let Some(open) = self.finish(settings, open) {
            self.plan.channels.push(ChannelPlan { name, fingerprint, open });
        }
    }

    fn read_source(&mut self, mut settings: Settings) {
        self.source_count += 1;
        let channels = settings.names("channels");
        self.join(&mut settings, &channels);
        let (name, mut fingerprint, fresh) = (settings.name().to_owned(), settings.fingerprint(), settings.clone());
        if channels.is_empty() {
            settings.refuse("channels", "it must name the channels of this source");
        }
        for channel in &channels {
            self.ensure_channel(&mut settings, "channels", channel);
        }
        let selector = Arc::new(Selector::read(&mut settings, &channels));
        let interceptors = Arc::new(Chain::read(&mut settings));
        let make = known::find(&mut settings, SOURCES, sources::ABSENT, replacement::of_source);
        let made = make.filter(|make| make(&mut settings).is_some());
        fingerprint += &settings.pipeline.fingerprint;
        if let Some(make) = self.finish(settings, made) {
            self.plan.sources.push(SourcePlan {
                name,
                fingerprint,
                channels,
                interceptors,
                selector,
                make,
                settings: fresh,
            });
        }
    }

    fn read_sink(&mut self, mut settings: Settings) -> Option<UngroupedSink> {
        let (name, fingerprint) = (settings.name().to_owned(), settings.fingerprint());
        let channel = settings.optional("channel").unwrap_or_default();
        self.join(&mut settings, std::slice::from_ref(&channel));
        match channel.as_str() {
            "" => settings.refuse("channel", "it must name the one channel of this sink"),
            channel => self.ensure_channel(&mut settings, "channel", channel),
        }
        let sink = known::find(&mut settings, SINKS, sinks::ABSENT, replacement::of_sink).and_then(|make| make(&mut settings));
        let dead_letters = DeadLetters::read(&mut settings);
        let deferral = Deferral::read(&mut settings);
        let sink = self.finish(settings, sink)?;
        Some(UngroupedSink {
            plan: SinkPlan {
                name,
                sink,
                dead_letters,
                deferral,
            },
            channel,
            fingerprint,
        })
    }

    fn ensure_channel(&self, settings: &mut Settings, key: &str, channel: &str) {
        if !self.channel_names.iter().any(|name| name == channel) {
            let all = self.channel_names.join(", ");
            settings.refuse(
                key,
                format!("there is no channel {channel}; {}.channels names {all}", settings.agent()),
            );
        }
    }

    fn read_group(&mut self, mut settings: Settings, ungrouped: &mut Vec<UngroupedSink>) {
        let (name, mut fingerprint) = (settings.name().to_owned(), settings.fingerprint());
        let names = settings.names("sinks");
        if names.is_empty() {
            settings.refuse("sinks", "it must name the sinks of this group");
        }
        let order = Order::read(&mut settings, &names);
        let mut members: Vec<UngroupedSink> = Vec::new();
        for sink in &names {
            match ungrouped.iter().position(|ungrouped| ungrouped.plan.name == *sink) {
                Some(index) => members.push(ungrouped.remove(index)),
                None if !self.sink_names.contains(sink) => {
                    let all = self.sink_names.join(", ");
                    settings.refuse("sinks", format!("there is no sink {sink}; {}.sinks names {all}", settings.agent()));
                }
                None if self
                    .plan
                    .deliveries
                    .iter()
                    .any(|group| group.sinks.iter().any(|member| member.name == *sink)) =>
                {
                    settings.refuse("sinks", format!("{sink} is already in another group"));
                }
                // What is wrong with it has been told.
                None => {}
            }
        }
        let channel = members.first().map(|member| member.channel.clone()).unwrap_or_default();
        if let Some(other) = members.iter().find(|member| member.channel != channel) {
            let reason = format!(
                "its sinks must have the same channel: {} has {}, not {channel}",
                other.plan.name, other.channel
            );
            settings.refuse("sinks", reason);
        }
        if self.finish(settings, Some(())).is_some() && members.len() == names.len() {
            members.iter().for_each(|member| fingerprint.push_str(&member.fingerprint));
            self.plan.deliveries.push(DeliveryPlan {
                name,
                fingerprint,
                channel,
                sinks: members.into_iter().map(|member| member.plan).collect(),
                order,
            });
        }
    }

    fn check_as_a_whole(&mut self, agent: &str) {
        let lacks = |part, reason| error_of_agent(agent, part, reason);
        if self.channel_names.is_empty() {
            self.problems.push(lacks("channels", "it must name a channel"));
        }
        if self.source_count == 0 && self.sink_names.is_empty() {
            self.problems
                .push(lacks("sources", "it must name a source, unless there is a sink"));
        }
    }
}

fn error_of_agent(agent: &str, part: &str, reason: &str) -> Problem {
    Problem {
        line: 0,
        key: format!("{agent}.{part}"),
        value: None,
        severity: Severity::Error,
        reason: reason.to_owned(),
        suggestion: Vec::new(),
    }
}

#[cfg(test)]
mod tests;
