//! `dohle topics`: Kafka's TopicCommand.

use std::ffi::OsString;
use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use dohle_client::admin::configs::ConfigChange;
use dohle_client::admin::topics::{NewTopic, PerTopic};
use dohle_client::cluster_metadata::Topic;
use dohle_client::{Admin, ClientError};
use dohle_protocol::ErrorCode;
use dohle_protocol::id::TopicId;

use crate::arguments::{run_tool_reporting, usage};
use crate::commands::cluster::replication_factor;
use crate::connect::{ServerArgs, block_on};
use crate::listing::{Format, FormatFlag, Listing, row};
use crate::output::stdout;
use crate::topic_pattern::TopicPattern;
use crate::zookeeper::ZookeeperFlag;

mod describe;
mod sizes;

/// Create, delete, describe, or change a topic.
#[derive(Debug, Parser)]
#[command(name = "dohle topics", version, arg_required_else_help = true)]
struct TopicsArgs {
    #[command(flatten)]
    server: ServerArgs,
    #[command(flatten)]
    listing: FormatFlag,
    /// List all available topics
    #[arg(long, help_heading = "Actions")]
    list: bool,
    /// Create a new topic
    #[arg(long, help_heading = "Actions")]
    create: bool,
    /// Delete topics
    #[arg(long, help_heading = "Actions")]
    delete: bool,
    /// Increase the number of partitions, or change the replication factor (configurations are altered with the configs tool)
    #[arg(long, help_heading = "Actions")]
    alter: bool,
    /// List details for the given topics
    #[arg(long, help_heading = "Actions")]
    describe: bool,
    /// The topic; a regular expression except with --create
    #[arg(long)]
    topic: Option<String>,
    /// The id of the topic to describe
    #[arg(long)]
    topic_id: Option<String>,
    /// A configuration override for the topic being created, or altered with --zookeeper (repeatable)
    #[arg(long, value_name = "NAME=VALUE")]
    config: Vec<String>,
    /// An override to remove, only with --alter and --zookeeper; otherwise use the configs tool
    #[arg(long, value_name = "NAME")]
    delete_config: Vec<String>,
    /// The number of partitions; the cluster's default if not given with --create
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    partitions: Option<i32>,
    /// The number of replicas of each partition; the cluster's default if not given with --create
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    replication_factor: Option<i32>,
    /// With --alter and --replication-factor: the replication throttle in bytes per second per broker
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(i64).range(1..))]
    throttle: Option<i64>,
    /// Brokers of each partition, for example 1:2,2:3 for two partitions with two replicas
    #[arg(long, value_name = "BROKERS")]
    replica_assignment: Option<String>,
    /// Only show partitions with fewer in-sync replicas than replicas
    #[arg(long, help_heading = "Describe only")]
    under_replicated_partitions: bool,
    /// Only show partitions whose leader is not available
    #[arg(long, help_heading = "Describe only")]
    unavailable_partitions: bool,
    /// Only show partitions with fewer in-sync replicas than min.insync.replicas
    #[arg(long, help_heading = "Describe only")]
    under_min_isr_partitions: bool,
    /// Only show partitions with exactly min.insync.replicas in-sync replicas
    #[arg(long, help_heading = "Describe only")]
    at_min_isr_partitions: bool,
    /// Only show topics whose configuration differs from the default
    #[arg(long, help_heading = "Describe only")]
    topics_with_overrides: bool,
    /// Maximum number of partitions in one response
    #[arg(long, value_name = "COUNT", default_value_t = 2000, help_heading = "Describe only")]
    partition_size_limit_per_response: i32,
    /// Do nothing if the topic does not exist
    #[arg(long)]
    if_exists: bool,
    /// Do nothing if the topic to create exists already
    #[arg(long)]
    if_not_exists: bool,
    /// Leave out internal topics
    #[arg(long)]
    exclude_internal: bool,
    /// With --list: show the bytes of one copy of each topic, tiered records included, and those of all replicas on disk; the largest first
    #[arg(long)]
    sort_by_size: bool,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    let is_by_zookeeper = ZookeeperFlag::among(arguments).is_some();
    run_tool_reporting(
        arguments,
        |args: &TopicsArgs| topics(args, is_by_zookeeper),
        |error| println!("Error while executing topic command : {error:#}"),
    )
}

fn topics(args: &TopicsArgs, is_by_zookeeper: bool) -> anyhow::Result<ExitCode> {
    // Kafka before 3.0 could do that, and only through ZooKeeper.
    let alters_configs = is_by_zookeeper && args.alter && args.config.len() + args.delete_config.len() > 0;
    check(args, alters_configs)?;
    if !args.delete_config.is_empty() && !alters_configs {
        eprintln!("delete-config option is no longer supported and deprecated since version 4.0: use the configs tool.");
    }
    block_on(async {
        let admin = args.server.admin().await?;
        let mut out = stdout();
        if args.create {
            create(&admin, args, &mut out).await?;
        } else if args.list {
            list(&admin, args, &mut out).await?;
        } else if args.describe {
            describe::describe(&admin, args, &mut out).await?;
        } else if args.alter {
            if alters_configs {
                alter_configs(&admin, args, &mut out).await?;
            }
            if args.partitions.is_some() {
                alter(&admin, args).await?;
            }
            if let Some(factor) = args.replication_factor {
                let topics = topics_to_change(&admin, args).await?;
                Box::pin(replication_factor::change(&admin, &topics, factor, args.throttle)).await?;
            }
        } else {
            delete(&admin, args).await?;
        }
        out.flush()?;
        Ok(ExitCode::SUCCESS)
    })
}

/// Which options go with which action.
fn check(args: &TopicsArgs, alters_configs: bool) -> anyhow::Result<()> {
    let actions = [args.list, args.create, args.delete, args.alter, args.describe];
    if actions.iter().filter(|&&is_set| is_set).count() != 1 {
        return usage("Command must include exactly one action: --list, --describe, --create, --alter or --delete");
    }
    if (args.create || args.alter || args.delete) && args.topic.is_none() {
        return usage("Missing required argument \"[topic]\"");
    }
    if args.alter && !args.config.is_empty() && !alters_configs {
        return usage("Option \"[config]\" can't be used with option \"[alter]\" (the configs tool alters the configuration of a topic)");
    }
    let resizes = args.alter && args.replication_factor.is_some();
    if resizes && (args.partitions.is_some() || args.replica_assignment.is_some()) {
        return usage("Option \"[replication-factor]\" can't be used with option \"[alter]\" and partitions: change one at a time");
    }
    if args.alter && !resizes && args.partitions.is_none() && (!alters_configs || args.replica_assignment.is_some()) {
        return usage("Missing required argument \"[partitions]\"");
    }
    let by_hand = args.replica_assignment.is_some();
    if args.create && by_hand && (args.partitions.is_some() || args.replication_factor.is_some()) {
        return usage("Option \"[replica-assignment]\" can't be used with option \"[partitions]\" or \"[replication-factor]\"");
    }
    let only_describe = args.under_replicated_partitions
        || args.unavailable_partitions
        || args.under_min_isr_partitions
        || args.at_min_isr_partitions
        || args.topics_with_overrides
        || args.topic_id.is_some();
    for (is_set, option, allowed) in [
        (!args.config.is_empty(), "config", args.create || alters_configs),
        (args.partitions.is_some(), "partitions", args.create || args.alter),
        (args.replication_factor.is_some(), "replication-factor", args.create || args.alter),
        (args.throttle.is_some(), "throttle", resizes),
        (by_hand, "replica-assignment", args.create || args.alter),
        (only_describe, "an option for --describe", args.describe),
        (args.if_exists, "if-exists", args.alter || args.delete || args.describe),
        (args.sort_by_size, "sort-by-size", args.list),
        (args.if_not_exists, "if-not-exists", args.create),
        (args.exclude_internal, "exclude-internal", args.list || args.describe),
    ] {
        if is_set && !allowed {
            return usage(format!("Option \"[{option}]\" can't be used with this action"));
        }
    }
    args.listing.check(args.list || args.describe, "--list and --describe")
}

async fn create(admin: &Admin, args: &TopicsArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let name = args.topic.clone().unwrap_or_default();
    if name.contains(['.', '_']) {
        writeln!(
            out,
            "WARNING: Due to limitations in metric names, topics with a period ('.') or underscore ('_') could collide. To avoid issues it is \
             best to use either, but not both."
        )?;
    }
    anyhow::ensure!(
        args.replication_factor
            .is_none_or(|factor| (1..=i32::from(i16::MAX)).contains(&factor)),
        "The replication factor must be between 1 and {} inclusive",
        i16::MAX
    );
    anyhow::ensure!(
        args.partitions.is_none_or(|count| count > 0),
        "The partitions must be greater than 0"
    );
    let topic = NewTopic {
        partitions: args.partitions,
        replication_factor: args.replication_factor.and_then(|factor| i16::try_from(factor).ok()),
        assignment: args
            .replica_assignment
            .as_deref()
            .map(parse_assignment)
            .transpose()?
            .unwrap_or_default(),
        configs: args.config.iter().map(|pair| parse_config(pair)).collect::<anyhow::Result<_>>()?,
        name,
    };
    match admin.create_topic(&topic).await {
        Ok(_) => {
            writeln!(out, "Created topic {}.", topic.name)?;
            let keys = Vec::from_iter(topic.configs.iter().map(|(key, _)| key.as_str()));
            crate::schema_validation::warn(admin, &topic.name, &keys).await;
        }
        Err(error) if args.if_not_exists && error.code() == Some(ErrorCode::TopicAlreadyExists) => {}
        Err(error) => return Err(error.into()),
    }
    Ok(())
}

async fn list(admin: &Admin, args: &TopicsArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let topics = matching_topics(admin, args).await?;
    if args.sort_by_size {
        return Box::pin(sizes::list(admin, &topics, args.listing.format.unwrap_or(Format::Table))).await;
    }
    if let Some(format) = args.listing.format {
        let id = |topic: &Topic| (!topic.id.is_nil()).then(|| TopicId(topic.id).to_string());
        let rows = topics
            .iter()
            .map(|topic| row![*topic.name, id(topic), topic.partitions.len(), topic.is_internal]);
        return Listing::new(["topic", "topic_id", "partitions", "internal"], rows).print(format);
    }
    writeln!(out, "{}", topics.iter().map(|topic| &*topic.name).collect::<Vec<_>>().join("\n"))?;
    Ok(())
}

async fn alter(admin: &Admin, args: &TopicsArgs) -> anyhow::Result<()> {
    let assignment = args.replica_assignment.as_deref().map(parse_assignment).transpose()?;
    let names = topics_to_change(admin, args).await?;
    let described = admin.describe_topics(&names, args.partition_size_limit_per_response).await?;
    let wanted = described.into_iter().map(|topic| {
        // The assignment names all partitions; the server wants to hear of the new ones.
        let of_new = assignment
            .as_ref()
            .map(|assignment| assignment.iter().skip(topic.partitions.len()).cloned().collect());
        (topic.name, of_new)
    });
    all_done(
        admin
            .create_partitions_of(wanted.collect(), args.partitions.unwrap_or_default())
            .await?,
    )
}

async fn alter_configs(admin: &Admin, args: &TopicsArgs, out: &mut impl Write) -> anyhow::Result<()> {
    let mut changes: Vec<ConfigChange> = args
        .delete_config
        .iter()
        .map(|name| ConfigChange::Delete(name.trim().into()))
        .collect();
    for pair in &args.config {
        let (name, value) = parse_config(pair)?;
        changes.push(ConfigChange::Set(name, value));
    }
    let names = topics_to_change(admin, args).await?;
    let wanted: Vec<_> = names.iter().map(|name| (name.clone(), changes.clone())).collect();
    all_done(admin.alter_topic_configs(&wanted).await?)?;
    Ok(names
        .iter()
        .try_for_each(|name| writeln!(out, "Updated config for topic {name}."))?)
}

async fn delete(admin: &Admin, args: &TopicsArgs) -> anyhow::Result<()> {
    let names = topics_to_change(admin, args).await?;
    all_done(admin.delete_topics(&names).await?)
}

/// The error names each topic that was refused, if there are several.
fn all_done(results: PerTopic) -> anyhow::Result<()> {
    let count = results.len();
    let refused: Vec<_> = results
        .into_iter()
        .filter_map(|(topic, result)| Some((topic, result.err()?)))
        .collect();
    match refused.as_slice() {
        [] => Ok(()),
        [(_, error)] if count == 1 => Err(error.clone().into()),
        _ => {
            let messages: Vec<String> = refused.iter().map(|(topic, error)| format!("{topic}: {error}")).collect();
            anyhow::bail!("{} of {count} topics failed\n{}", messages.len(), messages.join("\n"))
        }
    }
}

/// The topics that `--topic` matches, all if it is not given.
async fn matching_topics(admin: &Admin, args: &TopicsArgs) -> anyhow::Result<Vec<Topic>> {
    let pattern = args.topic.as_deref().map(TopicPattern::new).transpose()?;
    let topics = admin.list_topics().await?.into_iter();
    let topics = topics.filter(|topic| !(topic.is_internal && args.exclude_internal));
    let topics = topics.filter(|topic| pattern.as_ref().is_none_or(|pattern| pattern.matches(&topic.name)));
    Ok(topics.collect())
}

/// Like [`matching_topics`]; finding none is an error unless `--if-exists` is given.
async fn existing_topics(admin: &Admin, args: &TopicsArgs) -> anyhow::Result<Vec<String>> {
    let found = matching_topics(admin, args).await?;
    match args.topic.as_deref() {
        Some(topic) if found.is_empty() && !args.if_exists => Err(missing(topic).into()),
        _ => Ok(found.iter().map(|topic| topic.name.to_string()).collect()),
    }
}

/// Like [`existing_topics`], but unlike in Kafka's tool a pattern spares internal topics: groups would lose their offsets.
async fn topics_to_change(admin: &Admin, args: &TopicsArgs) -> anyhow::Result<Vec<String>> {
    let mut names = existing_topics(admin, args).await?;
    let metadata = admin.cluster().metadata();
    names.retain(|name| {
        if !metadata.topic(name).is_some_and(|topic| topic.is_internal) {
            return true;
        }
        let is_named = args
            .topic
            .as_deref()
            .unwrap_or_default()
            .split([',', '|'])
            .any(|is_set| is_set.trim() == name);
        match is_named {
            true if args.replication_factor.is_some() && args.partitions.is_none() => {}
            true => eprintln!("WARNING: {name} is internal. Groups lose their offsets, or transactions their state, with this change."),
            false => eprintln!("Skipping the internal topic {name}: only its exact name selects it."),
        }
        is_named
    });
    Ok(names)
}

fn missing(topic: &str) -> ClientError {
    ClientError::Incomplete(format!("Topic '{topic}' does not exist as expected"))
}

fn parse_config(pair: &str) -> anyhow::Result<(String, String)> {
    let (name, value) = pair.split_once('=').ok_or_else(|| {
        anyhow::anyhow!("requirement failed: Invalid topic config: all configs to be added must be in the format \"key=val\".")
    })?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

/// `1:2,2:3`: brokers 1 and 2 for partition 0, brokers 2 and 3 for partition 1.
fn parse_assignment(text: &str) -> anyhow::Result<Vec<Vec<i32>>> {
    let mut partitions: Vec<Vec<i32>> = Vec::new();
    for (index, partition) in text.split(',').enumerate() {
        let brokers = partition.split(':').map(|id| id.trim().parse::<i32>());
        let brokers = brokers
            .collect::<Result<Vec<i32>, _>>()
            .map_err(|_| anyhow::anyhow!("'{partition}' is not a list of broker ids"))?;
        let mut distinct = brokers.clone();
        distinct.sort_unstable();
        distinct.dedup();
        anyhow::ensure!(
            distinct.len() == brokers.len(),
            "Partition replica lists may not contain duplicate entries: {partition}"
        );
        anyhow::ensure!(
            partitions.first().is_none_or(|first| first.len() == brokers.len()),
            "Partition {index} has different replication factor: {brokers:?}"
        );
        partitions.push(brokers);
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checked(arguments: &[&str]) -> Result<(), String> {
        let args = TopicsArgs::try_parse_from([&["topics"], arguments].concat()).map_err(|error| error.to_string())?;
        check(&args, false).map_err(|error| error.to_string())
    }

    #[test]
    fn options_that_do_not_fit_the_action_are_refused() {
        assert!(checked(&["--create", "--topic", "t"]).is_ok());
        assert!(checked(&["--list", "--exclude-internal"]).is_ok());
        for (arguments, part) in [
            (&["--topic", "t"][..], "exactly one action"),
            (&["--create", "--list"], "exactly one action"),
            (&["--create"], "[topic]"),
            (&["--alter", "--topic", "t"], "[partitions]"),
            (&["--alter", "--topic", "t", "--config", "a=b"], "[config]"),
            (&["--list", "--if-exists"], "[if-exists]"),
            (
                &["--create", "--topic", "t", "--replica-assignment", "1", "--partitions", "1"],
                "[replica-assignment]",
            ),
            (&["--create", "--topic", "t", "--partitions", "abc"], "abc"),
        ] {
            let error = checked(arguments).unwrap_err();
            assert!(error.contains(part), "{arguments:?}: {error}");
        }
    }

    #[test]
    fn an_assignment_names_the_brokers_of_each_partition() {
        assert_eq!(parse_assignment("1:2,2:3").unwrap(), [[1, 2], [2, 3]]);
        for wrong in ["1:1", "1:2,3", "a", ""] {
            assert!(parse_assignment(wrong).is_err(), "{wrong:?}");
        }
    }
}
