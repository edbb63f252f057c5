//! The flags of `dohle mirror`.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{Args, Parser, Subcommand, value_parser};
use dohle_mirror::Risk;
use dohle_protocol::messages::alter_mirror::Setting;

use crate::connect::ServerArgs;
use crate::listing::Format;
use crate::time_text::{parse_time_ms, time_help};

/// Copy a Kafka or Dohle cluster with the same offsets, and switch over. --bootstrap-server is the destination. Every command can be
/// interrupted and repeated.
#[derive(Debug, Parser)]
#[command(name = "dohle mirror", version)]
pub(super) struct MirrorArgs {
    #[command(subcommand)]
    pub(super) action: Action,
}

#[derive(Debug, Subcommand)]
pub(super) enum Action {
    /// Start to copy topics, configurations, ACLs and group offsets
    Create(Box<Create>),
    /// List the mirrors with their lag
    List(Common),
    /// Show the state, lag and errors of each partition, and the risks of a switch
    Describe {
        /// The mirror; all by default
        name: Option<String>,
        /// Only these topics: names or regular expressions
        #[arg(long, visible_alias = "topic", value_name = "PATTERN,...", requires = "name")]
        topics: Vec<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Copy more topics or groups, or copy a topic again that was promoted and then deleted here
    Add(Filters),
    /// Leave topics or groups out from now on
    Remove {
        #[command(flatten)]
        filters: Filters,
        /// Also delete the read-only copies of these topics
        #[arg(long)]
        delete_topics: bool,
    },
    /// Stop copying for now; the topics stay read-only
    Pause(Target),
    /// Continue copying, retry failed partitions, or change the connection
    Resume(Resume),
    /// Read both sides and compare them; exit status 1 unless they are equal
    Verify {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        risks: Risks,
    },
    /// Make topics writable without losing a record; their producers must have stopped
    Promote {
        #[command(flatten)]
        target: Target,
        /// Only list what would be left behind; exit status 1 if the promote would be refused
        #[arg(long)]
        dry_run: bool,
        #[command(flatten)]
        risks: Risks,
        /// Refuse if the source is written within this time
        #[arg(long, value_name = "MS", default_value_t = 5000, value_parser = value_parser!(i32).range(0..))]
        quiet_ms: i32,
        #[command(flatten)]
        timeout: Timeout,
    },
    /// Make topics writable without the source, and report what may be lost
    Failover {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        timeout: Timeout,
    },
    /// Rehearse a failover: make topics writable until --undo
    Drill {
        #[command(flatten)]
        target: Target,
        /// Discard what was written and committed since the drill began, and resume copying
        #[arg(long)]
        undo: bool,
        /// Include tiered topics, which --undo may have to copy anew
        #[arg(long, conflicts_with = "undo")]
        allow_tiered: bool,
        #[command(flatten)]
        timeout: Timeout,
    },
    /// Remove a mirror; writable topics stay
    Delete {
        /// The mirror
        name: String,
        /// Also delete the local topics that are still read-only
        #[arg(long)]
        delete_topics: bool,
        #[command(flatten)]
        common: Common,
    },
}

impl Action {
    /// The flags of all actions, and the patterns that choose among a mirror's topics.
    pub(super) fn common(&self) -> (&Common, &[String]) {
        match self {
            Action::Create(create) => (&create.common, &[]),
            Action::List(common) | Action::Delete { common, .. } => (common, &[]),
            Action::Add(filters) | Action::Remove { filters, .. } => (&filters.common, &[]),
            Action::Describe { common, topics, .. } => (common, topics),
            Action::Pause(target)
            | Action::Verify { target, .. }
            | Action::Drill { target, .. }
            | Action::Resume(Resume { target, .. })
            | Action::Promote { target, .. }
            | Action::Failover { target, .. } => (&target.common, &target.topics),
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct Common {
    #[command(flatten)]
    pub(super) server: ServerArgs,
    /// Output format
    #[arg(long, value_enum, default_value = "table")]
    pub(super) format: Format,
}

#[derive(Debug, Args)]
pub(super) struct Target {
    /// The mirror
    pub(super) name: String,
    /// Only these topics: names or regular expressions
    #[arg(long, visible_alias = "topic", value_name = "PATTERN,...")]
    topics: Vec<String>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
pub(super) struct Filters {
    /// The mirror
    pub(super) name: String,
    /// Regular expressions for topics
    #[arg(long, visible_alias = "topic", value_name = "PATTERN,...", required_unless_present = "groups")]
    pub(super) topics: Vec<String>,
    /// Regular expressions for groups
    #[arg(long, value_name = "PATTERN,...")]
    pub(super) groups: Vec<String>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
pub(super) struct Risks {
    /// Succeed despite these kinds of risks
    #[arg(long, value_name = "RISK,...", value_delimiter = ',', value_parser = PossibleValuesParser::new(Risk::ALL.map(Risk::name)))]
    pub(super) accept: Vec<String>,
}

#[derive(Debug, Args)]
pub(super) struct Timeout {
    /// Stop waiting after this time
    #[arg(long, value_name = "MS", default_value_t = 60_000, value_parser = value_parser!(i32).range(1..))]
    pub(super) timeout_ms: i32,
}

#[derive(Debug, Args)]
pub(super) struct Create {
    /// A name for the mirror
    pub(super) name: String,
    /// The cluster to copy, as the brokers reach it. A profile also supplies the credentials
    #[arg(long, value_name = "HOST:PORT,...|PROFILE")]
    pub(super) source: String,
    /// Client property file with TLS and SASL settings for the source
    #[arg(long, value_name = "FILE")]
    pub(super) source_config: Option<PathBuf>,
    /// Copy only the topics that match these regular expressions
    #[arg(long, visible_alias = "topic", value_name = "PATTERN,...")]
    pub(super) topics: Vec<String>,
    /// Leave out these topics
    #[arg(long, value_name = "PATTERN,...")]
    pub(super) exclude_topics: Vec<String>,
    /// Copy only the offsets of these groups
    #[arg(long, value_name = "PATTERN,...")]
    pub(super) groups: Vec<String>,
    /// Leave out these groups
    #[arg(long, value_name = "PATTERN,...")]
    pub(super) exclude_groups: Vec<String>,
    /// Do not copy ACLs
    #[arg(long)]
    pub(super) no_acls: bool,
    /// Do not copy client quotas
    #[arg(long)]
    pub(super) no_quotas: bool,
    #[arg(long, value_name = "TIME", value_parser = parse_time_ms, allow_hyphen_values = true, conflicts_with = "failback")]
    #[arg(help = time_help("Except in compacted topics, leave out the records before this time"))]
    pub(super) start_time: Option<i64>,
    /// Of the copies; by default the source's or this cluster's default, whichever is higher, but at most the number of brokers
    #[arg(long, value_name = "N", value_parser = value_parser!(i16).range(1..))]
    pub(super) replication_factor: Option<i16>,
    /// A replication, flush or tiering setting for the copies
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_setting)]
    pub(super) topic_config: Vec<Setting>,
    /// Bytes per second that each broker copies; 0: unlimited
    #[arg(long, value_name = "BYTES", default_value_t = 0, value_parser = value_parser!(i64).range(0..))]
    pub(super) throttle: i64,
    /// How often topics, configurations, ACLs and group offsets are copied
    #[arg(long, value_name = "MS", default_value_t = 5000)]
    pub(super) sync_interval_ms: i32,
    /// Follow a cluster that took over from this one; records that it never got move into files
    #[arg(long)]
    pub(super) failback: bool,
    #[command(flatten)]
    pub(super) timeout: Timeout,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, Args)]
pub(super) struct Resume {
    #[command(flatten)]
    pub(super) target: Target,
    /// A new address of the same cluster, or a profile with its address and credentials
    #[arg(long, value_name = "HOST:PORT,...|PROFILE")]
    pub(super) source: Option<String>,
    /// New TLS and SASL settings for the source
    #[arg(long, value_name = "FILE")]
    pub(super) source_config: Option<PathBuf>,
    /// Also leave out these topics, which must not be mirrored yet
    #[arg(long, value_name = "PATTERN,...")]
    pub(super) exclude_topics: Vec<String>,
    /// Also leave out these groups
    #[arg(long, value_name = "PATTERN,...")]
    pub(super) exclude_groups: Vec<String>,
    /// A new throttle; 0: unlimited
    #[arg(long, value_name = "BYTES", value_parser = value_parser!(i64).range(0..))]
    pub(super) throttle: Option<i64>,
    /// Partitions that failed at a hole drop their records, and continue at the source's first one
    #[arg(long)]
    pub(super) skip_holes: bool,
}

fn parse_setting(text: &str) -> Result<Setting, &'static str> {
    text.split_once('=')
        .map(|(name, value)| Setting::new(name.trim(), value.trim()))
        .ok_or("it is not of the form KEY=VALUE")
}
