//! The agent: sources collect events into channels, and sinks deliver them, as a configuration of Apache Flume says.
//!
//! It must not know the broker: it is a client of any cluster.
//!
//! A file becomes a [`plan`](plan::Plan) without touching anything, and [`agent`](agent::Agent) runs what the plan says. `source`, `channel` and `sink`
//! say what a component is; each is a file of its own in the folder of that name. On its way an event passes `source` (interceptors, selector), a
//! channel, and `delivery`.

mod agent;
mod arguments;
mod avro_client;
mod avro_event;
mod batching;
mod channel;
mod channels;
mod charset;
mod coprocess;
mod counters;
mod dead_letters;
mod delivery;
mod embedded;
mod encryption;
mod event;
mod failure;
mod file_watch;
mod flume_env;
mod flume_rpc;
mod host_names;
mod id_tag;
mod in_memory;
mod installation;
mod interceptors;
mod kafka;
mod known;
mod limits;
mod loss;
mod marks;
mod metrics;
mod monitoring;
mod order;
mod outage;
mod pattern;
mod pipeline;
mod placeholders;
mod plan;
mod positions;
mod probes;
mod progress;
mod saved_events;
mod selector;
mod settings;
mod sink;
mod sinks;
mod source;
mod sources;
mod space;
mod start;
mod surrogates;
mod template;
mod this_machine;
mod zone;

use dohle_agent_config::Outside;

pub use dohle_agent_config::{Problem, Severity};
pub use embedded::EmbeddedAgent;
pub use start::{main_agent, main_flume_ng};

/// All that is wrong with a configuration, if there are no variables in the environment. Without a name, the text must be of one agent.
pub fn check(text: &[u8], agent: Option<&str>) -> Vec<Problem> {
    plan::Plan::read(text, agent, &Outside::default()).1
}
