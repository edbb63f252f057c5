//! Channel selectors: choose the channels that a source's events go to.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};

use dohle_agent_config::names;

use crate::event::Event;
use crate::settings::Settings;

/// Channels by their places in the list of the source.
type Indexes = Vec<usize>;

#[derive(Debug)]
pub(crate) enum Selector {
    /// Each event goes to all.
    Replicating { required: Indexes, optional: Indexes },
    /// What a header says decides.
    Multiplexing {
        header: String,
        mapping: BTreeMap<String, Indexes>,
        /// For headers that are missing or not mapped; perhaps none.
        default: Indexes,
        optional: BTreeMap<String, Indexes>,
    },
    /// Each batch goes to one, in turn.
    LoadBalancing { channels: usize, next: AtomicUsize },
}

/// What one channel is to get of a batch.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Share {
    pub(crate) channel: usize,
    /// If this channel takes nothing, the source is not told.
    pub(crate) is_optional: bool,
    pub(crate) events: Vec<Event>,
}

const REPLICATING: &str = "replicating";
const MULTIPLEXING: &str = "multiplexing";
const LOAD_BALANCING: &str = "load_balancing";

impl Selector {
    /// Reads the keys below `selector.` of a source with these channels.
    pub(crate) fn read(settings: &mut Settings, channels: &[String]) -> Selector {
        settings.within("selector.", |settings| {
            let kind = settings.parsed(
                "type",
                REPLICATING,
                "replicating, multiplexing or load_balancing; for a class of your own, let a classify or json interceptor set a header for multiplexing",
                kind_of,
            );
            match kind {
                MULTIPLEXING => multiplexing(settings, channels),
                LOAD_BALANCING => {
                    // Where nobody looks at the order, random is as good as in turn.
                    settings.one_of("policy", "round_robin", &["round_robin", "random"]);
                    Selector::LoadBalancing {
                        channels: channels.len(),
                        next: AtomicUsize::new(0),
                    }
                }
                _ => {
                    let optional = settings.text_or("optional", "");
                    let optional = indexes(settings, "optional", &optional, channels);
                    Selector::Replicating {
                        required: (0..channels.len()).filter(|index| !optional.contains(index)).collect(),
                        optional,
                    }
                }
            }
        })
    }

    /// The events that no channel is configured for.
    pub(crate) fn unmapped<'a>(&self, events: &'a [Event]) -> Vec<&'a Event> {
        match self {
            Selector::Multiplexing {
                header,
                mapping,
                default,
                optional,
            } if default.is_empty() => {
                let is_mapped = |value: &String| mapping.contains_key(value) || optional.contains_key(value);
                events
                    .iter()
                    .filter(|event| !event.headers.get(header).is_some_and(is_mapped))
                    .collect()
            }
            _ => Vec::new(),
        }
    }

    /// What goes nowhere is left out.
    pub(crate) fn share_out(&self, events: Vec<Event>) -> Vec<Share> {
        let mut shares = Shares::default();
        match self {
            Selector::Replicating { required, optional } => shares.add(required, optional, events),
            Selector::LoadBalancing { channels, next } => {
                let index = next.fetch_add(1, Ordering::Relaxed) % (*channels).max(1);
                shares.add(&[index], &[], events);
            }
            Selector::Multiplexing {
                header,
                mapping,
                default,
                optional,
            } => {
                for event in events {
                    let value = event.headers.get(header).map(String::as_str).unwrap_or_default();
                    let required = mapping.get(value).filter(|_| !value.trim().is_empty()).unwrap_or(default);
                    let optional = optional.get(value).map(Vec::as_slice).unwrap_or_default();
                    shares.add(required, optional, vec![event]);
                }
            }
        }
        shares.0
    }
}

#[derive(Default)]
struct Shares(Vec<Share>);

impl Shares {
    fn add(&mut self, required: &[usize], optional: &[usize], events: Vec<Event>) {
        let required = required.iter().map(|index| (*index, false));
        let mut targets: Vec<(usize, bool)> = required.chain(optional.iter().map(|index| (*index, true))).collect();
        // The last one gets the events themselves, the others copies.
        let Some(last) = targets.pop() else { return };
        for target in targets {
            self.add_to(target, events.clone());
        }
        self.add_to(last, events);
    }

    fn add_to(&mut self, (channel, is_optional): (usize, bool), events: Vec<Event>) {
        let known = self
            .0
            .iter_mut()
            .find(|share| share.channel == channel && share.is_optional == is_optional);
        match known {
            Some(share) => share.events.extend(events),
            None => self.0.push(Share {
                channel,
                is_optional,
                events,
            }),
        }
    }
}

fn kind_of(text: &str) -> Option<&'static str> {
    match text.to_ascii_lowercase().as_str() {
        REPLICATING | "org.apache.flume.channel.replicatingchannelselector" => Some(REPLICATING),
        MULTIPLEXING | "org.apache.flume.channel.multiplexingchannelselector" => Some(MULTIPLEXING),
        LOAD_BALANCING | "org.apache.flume.channel.loadbalancingchannelselector" => Some(LOAD_BALANCING),
        _ => None,
    }
}

fn multiplexing(settings: &mut Settings, channels: &[String]) -> Selector {
    let header = settings.text_or("header", "flume.selector.header");
    let default = settings.text_or("default", "");
    let default = indexes(settings, "default", &default, channels);
    let mapping = indexes_by_value(settings, "mapping.", channels);
    if settings.optional("default").is_none() {
        settings.warn(
            "default",
            "it is missing: events whose header is not mapped go to no channel, and are lost",
        );
    }
    let mut optional = indexes_by_value(settings, "optional.", channels);
    for (value, indexes) in &mut optional {
        let required = mapping.get(value).unwrap_or(&default);
        indexes.retain(|index| !required.contains(index));
    }
    Selector::Multiplexing {
        header,
        mapping,
        default,
        optional,
    }
}

fn indexes_by_value(settings: &mut Settings, prefix: &str, channels: &[String]) -> BTreeMap<String, Indexes> {
    let group = settings.group(prefix);
    let mut found = BTreeMap::new();
    for value in group.keys() {
        let list = group.get(value).unwrap_or_default();
        let indexes = indexes(settings, &format!("{prefix}{value}"), list, channels);
        found.insert(value.to_owned(), indexes);
    }
    found
}

fn indexes(settings: &mut Settings, key: &str, list: &str, channels: &[String]) -> Indexes {
    let mut indexes = Indexes::new();
    for name in names(list) {
        match channels.iter().position(|channel| channel == name) {
            Some(index) if indexes.contains(&index) => {}
            Some(index) => indexes.push(index),
            None => settings.refuse(
                key,
                format!("{name} is not a channel of this source; it has {}", channels.join(", ")),
            ),
        }
    }
    indexes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selector(pairs: &[(&str, &str)]) -> (Selector, Vec<String>) {
        let mut settings = Settings::of_pairs("a1.sources.r1", pairs);
        let channels = ["c1", "c2", "c3"].map(str::to_owned);
        let selector = Selector::read(&mut settings, &channels);
        (selector, settings.finish().iter().map(ToString::to_string).collect())
    }

    /// Which channel gets an event with this header, with a question mark behind optional ones.
    fn targets(selector: &Selector, state: &str) -> String {
        let mut event = Event::new("x");
        event.headers.insert("state".to_owned(), state.to_owned());
        let text = |share: &Share| format!("{}{}", share.channel + 1, if share.is_optional { "?" } else { "" });
        selector.share_out(vec![event]).iter().map(text).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn a_replicating_selector_gives_each_event_to_all() {
        let (selector, problems) = selector(&[("selector.optional", "c3 c2")]);
        assert!(problems.is_empty(), "{problems:?}");
        assert_eq!(targets(&selector, "CZ"), "1 3? 2?");
    }

    #[test]
    fn a_multiplexing_selector_routes_by_a_header() {
        let (selector, problems) = selector(&[
            ("selector.type", "Multiplexing"),
            ("selector.header", "state"),
            ("selector.mapping.CZ", "c1"),
            ("selector.mapping.US", "c2, c3"),
            ("selector.optional.US", "c1 c2"),
            ("selector.optional.AT", "c3"),
            ("selector.default", "c2"),
        ]);
        assert!(problems.is_empty(), "{problems:?}");
        let found = ["CZ", "US", "AT", "cz", " "].map(|state| targets(&selector, state));
        assert_eq!(found, ["1", "2 3 1?", "2 3?", "2", "2"]);
    }

    #[test]
    fn what_goes_to_no_channel_is_reported() {
        let (selector, problems) = selector(&[
            ("selector.type", "multiplexing"),
            ("selector.header", "state"),
            ("selector.mapping.CZ", "c4"),
        ]);
        assert_eq!(targets(&selector, "US"), "");
        assert_eq!(problems.len(), 2);
        assert!(
            problems[0].contains("c4 is not a channel of this source; it has c1, c2, c3"),
            "{problems:?}"
        );
        assert!(problems[1].contains("selector.default"), "{problems:?}");
    }

    #[test]
    fn a_balancing_selector_gives_each_batch_to_one() {
        let (selector, _) = selector(&[("selector.type", "load_balancing")]);
        let found = [0; 4].map(|_| targets(&selector, "CZ"));
        assert_eq!(found, ["1", "2", "3", "1"]);
    }
}
