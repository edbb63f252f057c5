//! `dohle configs`: describes and alters the configurations of topics, brokers and groups, client quotas, and SCRAM credentials.

use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;
use dohle_client::admin::configs::{ConfigChange, ConfigEntry, ConfigSource, Resource};
use dohle_client::{Admin, Properties};
use dohle_protocol::ErrorCode;

use crate::arguments::{run_tool_reporting, usage};
use crate::connect::{Bootstrap, ServerArgs, block_on, connect_admin};
use crate::limits::{DELETION_COUNT_TIMEOUT, TOPICS_PER_BATCH};
use crate::listing::FormatFlag;
use crate::output::stdout;
use crate::secrets::{redacted, secret_start};

mod add_config;
mod entity;
mod listed;
mod named;
mod quotas;
mod users;

use add_config::parse_pairs;
use entity::{Entity, EntityArgs};

/// Describe and alter the configurations of topics, brokers and groups, client quotas, and SCRAM credentials.
#[derive(Debug, Parser)]
#[command(name = "dohle configs", version, arg_required_else_help = true)]
struct ConfigsArgs {
    #[command(flatten)]
    server: ServerArgs,
    /// The controller(s) to connect to instead
    #[arg(long, value_name = "HOST:PORT,...", conflicts_with = "bootstrap_server")]
    bootstrap_controller: Option<String>,
    #[command(flatten)]
    listing: FormatFlag,
    /// List the configuration of the entity
    #[arg(long)]
    describe: bool,
    /// Alter the configuration of the entity
    #[arg(long)]
    alter: bool,
    /// With --describe: also list inherited and default values
    #[arg(long)]
    all: bool,
    /// Keys and values to set, for example k1=v1,k2=[v1,v2]
    #[arg(long, value_name = "KEY=VALUE,...", allow_hyphen_values = true)]
    add_config: Option<String>,
    /// Property file with keys and values to set
    #[arg(long, value_name = "FILE")]
    add_config_file: Option<PathBuf>,
    /// Keys to reset to their defaults
    #[arg(long, value_name = "KEY,...", value_delimiter = ',')]
    delete_config: Vec<String>,
    #[command(flatten)]
    entity: EntityArgs,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    let all = arguments
        .iter()
        .map(|argument| redacted(&argument.to_string_lossy()))
        .collect::<Vec<_>>()
        .join(" ");
    let tool = |args: &ConfigsArgs| configs(args, arguments);
    run_tool_reporting(arguments, tool, |error| {
        eprintln!("Error while executing config command with args '{all}'\n{error:#}")
    })
}

fn configs(args: &ConfigsArgs, arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    if args.describe == args.alter {
        return usage("Command must include exactly one action: --describe, --alter");
    }
    args.listing.check(args.describe, "--describe")?;
    let entity = args.entity.entity(arguments)?;
    let changes = changes(args)?;
    if args.alter && changes.is_empty() {
        return usage("At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter");
    }
    block_on(async {
        let bootstrap = Bootstrap::of(&args.server.bootstrap_server, args.bootstrap_controller.as_deref());
        let admin = connect_admin(bootstrap, args.server.command_config.as_ref()).await?;
        let mut out = stdout();
        match args.listing.format {
            Some(format) => listed::describe(&admin, entity, args.all, format).await?,
            None if args.alter => alter(&admin, entity, &changes, &mut out).await?,
            None => describe(&admin, entity, args.all, &mut out).await?,
        }
        out.flush()?;
        Ok(ExitCode::SUCCESS)
    })
}

fn changes(args: &ConfigsArgs) -> anyhow::Result<Vec<ConfigChange>> {
    let mut pairs: Vec<(String, String)> = Vec::new();
    if let Some(file) = &args.add_config_file {
        let properties = Properties::from_file(file)?;
        pairs.extend(
            properties
                .keys()
                .map(|key| (key.to_owned(), properties.get(key).unwrap_or_default().to_owned())),
        );
    }
    if let Some(text) = &args.add_config {
        pairs.extend(parse_pairs(text)?);
    }
    if let Some((key, _)) = pairs
        .iter()
        .find(|(key, _)| !key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)))
    {
        // Behind a comma in a secret, the "key" is the rest of that secret.
        let follows_secret = args.add_config.as_ref().is_some_and(|text| secret_start(text.as_bytes()).is_some());
        let key = if follows_secret {
            "[hidden]. A value with commas needs brackets: key=[a,b]"
        } else {
            key
        };
        return usage(format!("Invalid character found for config key: {key}"));
    }
    let set = pairs.into_iter().map(|(key, value)| ConfigChange::Set(key, value));
    let deleted = args.delete_config.iter().map(|key| ConfigChange::Delete(key.trim().to_owned()));
    Ok(set.chain(deleted).collect())
}

async fn alter(admin: &Admin, entity: Entity, changes: &[ConfigChange], out: &mut impl Write) -> anyhow::Result<()> {
    let (resource, name) = match entity {
        Entity::Topic(topic) => (Resource::Topic(topic.clone()), format!("config for topic {topic}")),
        Entity::Broker(id) => (Resource::Broker(id), format!("config for broker {id}")),
        Entity::BrokerLogger(id) => (Resource::BrokerLogger(id), format!("config for broker-logger {id}")),
        Entity::BrokerDefault => (Resource::BrokerDefault, "default config for brokers in the cluster".to_owned()),
        Entity::Clients(parts) => return quotas::alter(admin, &parts, changes, out).await,
        Entity::Named(of_type, Some(name)) => return named::alter(admin, of_type, &name, changes, out).await,
        Entity::AllTopics | Entity::AllBrokers | Entity::Named(_, None) => return usage("An entity name must be specified with --alter"),
    };
    let deletion = match &resource {
        Resource::Topic(topic) => {
            // A topic that cannot be counted can still be altered, as with Kafka's tool.
            let admin = admin.within_permissions(crate::limits::SECURITY_STATE_TIMEOUT).await;
            let preview = tokio::time::timeout(DELETION_COUNT_TIMEOUT, Box::pin(admin.preview_topic_configs(topic, changes))).await;
            preview.ok().and_then(|preview| preview.ok()?.deletion)
        }
        _ => None,
    };
    admin.alter_configs(&resource, changes).await?;
    if let Some(deletion) = deletion {
        eprintln!("WARNING: this deletes {deletion}.");
    }
    if let Resource::Topic(topic) = &resource {
        let admin = &admin.within_permissions(crate::limits::SECURITY_STATE_TIMEOUT).await;
        crate::schema_validation::warn(admin, topic, &Vec::from_iter(changes.iter().map(quotas::key_of))).await;
    }
    for change in changes {
        if let ConfigChange::Set(key, entries) = change
            && key == dohle_metadata::config::policy::PROTECTED
        {
            Box::pin(super::security::rules::warn_of_protected(admin, entries)).await;
        }
    }
    writeln!(out, "Completed updating {name}.")?;
    Ok(())
}

/// The topics, brokers or loggers that the flags name.
async fn resources(admin: &Admin, entity: Entity) -> anyhow::Result<Vec<Resource>> {
    Ok(match entity {
        Entity::Topic(topic) => vec![Resource::Topic(topic)],
        Entity::Broker(id) => vec![Resource::Broker(id)],
        Entity::BrokerDefault => vec![Resource::BrokerDefault],
        Entity::BrokerLogger(id) => vec![Resource::BrokerLogger(id)],
        Entity::Clients(_) | Entity::Named(..) => Vec::new(),
        Entity::AllTopics => {
            let names = Vec::from_iter(admin.list_topics().await?.iter().map(|topic| topic.name.to_string()));
            let admin = admin.within_permissions(crate::limits::SECURITY_STATE_TIMEOUT).await;
            readable_topics(&admin, names).await?.into_iter().map(Resource::Topic).collect()
        }
        Entity::AllBrokers => {
            let metadata = admin.cluster().metadata();
            metadata
                .brokers
                .keys()
                .map(|&id| Resource::Broker(id))
                .chain([Resource::BrokerDefault])
                .collect()
        }
    })
}

/// Leaves out the topics whose configuration a restricted user may not read, with a warning for each.
pub(super) async fn readable_topics(admin: &Admin, mut names: Vec<String>) -> anyhow::Result<Vec<String>> {
    let hidden = std::collections::BTreeSet::from_iter(admin.topics_with_hidden_configs(&names).await?);
    for topic in &hidden {
        eprintln!("WARN the configuration of {topic} is not shown: it needs DescribeConfigs permission on the topic");
    }
    names.retain(|name| !hidden.contains(name));
    Ok(names)
}

/// Of what is set for the resource itself.
fn own_source(resource: &Resource) -> ConfigSource {
    match resource {
        Resource::Topic(_) => ConfigSource::Topic,
        Resource::Broker(_) => ConfigSource::Broker,
        Resource::BrokerLogger(_) => ConfigSource::BrokerLogger,
        Resource::BrokerDefault => ConfigSource::BrokerDefault,
    }
}

async fn describe(admin: &Admin, entity: Entity, all: bool, out: &mut impl Write) -> anyhow::Result<()> {
    if let Entity::Clients(parts) = &entity {
        return quotas::describe(admin, parts, out).await;
    }
    if let Entity::Named(of_type, name) = &entity {
        return named::describe(admin, *of_type, name.as_deref(), all, out).await;
    }
    let resources = resources(admin, entity).await?;
    for some in resources.chunks(TOPICS_PER_BATCH) {
        // One topic that was deleted meanwhile fails the whole batch.
        if some.len() > 1
            && matches!(some[0], Resource::Topic(_))
            && let Ok(described) = admin.describe_configs(some, true).await
        {
            for (resource, entries) in some.iter().zip(described) {
                write_configs(out, resource, entries, all)?;
            }
            continue;
        }
        for resource in some {
            describe_one(admin, resource, all, out).await?;
        }
    }
    Ok(())
}

async fn describe_one(admin: &Admin, resource: &Resource, all: bool, out: &mut impl Write) -> anyhow::Result<()> {
    match (admin.describe_configs(std::slice::from_ref(resource), true).await, resource) {
        (Err(error), Resource::Topic(topic)) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
            Ok(writeln!(out, "The topic '{topic}' doesn't exist and doesn't have dynamic config.")?)
        }
        (described, _) => Ok(write_configs(out, resource, described?.pop().unwrap_or_default(), all)?),
    }
}

fn write_configs(out: &mut impl Write, resource: &Resource, mut entries: Vec<ConfigEntry>, all: bool) -> std::io::Result<()> {
    let name = match resource {
        Resource::Topic(topic) => format!("configs for topic {topic}"),
        Resource::Broker(id) => format!("configs for broker {id}"),
        Resource::BrokerLogger(id) => format!("configs for broker-logger {id}"),
        Resource::BrokerDefault => "configs for brokers in the cluster".to_owned(),
    };
    let scope = match resource {
        _ if all => "All",
        Resource::BrokerDefault => "Default",
        _ => "Dynamic",
    };
    writeln!(out, "{scope} {name} are:")?;
    entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    write_entries(out, entries.iter().filter(|entry| all || entry.source == own_source(resource)))
}

fn write_entries<'a>(out: &mut impl Write, entries: impl Iterator<Item = &'a ConfigEntry>) -> std::io::Result<()> {
    let text = |value: &Option<String>| value.clone().unwrap_or_else(|| "null".to_owned());
    for entry in entries {
        let synonyms = entry
            .synonyms
            .iter()
            .map(|s| format!("{}:{}={}", s.source.name(), s.name, text(&s.value)));
        let synonyms = synonyms.collect::<Vec<_>>().join(", ");
        writeln!(
            out,
            "  {}={} sensitive={} synonyms={{{synonyms}}}",
            entry.name,
            text(&entry.value),
            entry.is_sensitive
        )?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use dohle_client::admin::configs::ConfigSynonym;
    use dohle_client::admin::quotas::NameFilter;
    use dohle_protocol::quota::EntityType;

    use super::*;

    fn named(arguments: &[&str]) -> Result<Entity, String> {
        let args = ConfigsArgs::try_parse_from([&["configs", "--describe"], arguments].concat()).map_err(|error| error.to_string())?;
        let arguments: Vec<OsString> = arguments.iter().map(OsString::from).collect();
        args.entity.entity(&arguments).map_err(|error| error.to_string())
    }

    #[test]
    fn an_entity_is_named_in_the_short_and_in_the_long_form() {
        assert_eq!(named(&["--topic", "t"]), Ok(Entity::Topic("t".into())));
        assert_eq!(
            named(&["--entity-type", "topics", "--entity-name", "t"]),
            Ok(Entity::Topic("t".into()))
        );
        assert_eq!(named(&["--entity-type", "topics"]), Ok(Entity::AllTopics));
        assert_eq!(named(&["--broker", "1"]), Ok(Entity::Broker(1)));
        assert_eq!(named(&["--entity-type", "brokers", "--entity-name", "1"]), Ok(Entity::Broker(1)));
        assert_eq!(named(&["--entity-type", "brokers"]), Ok(Entity::AllBrokers));
        assert_eq!(named(&["--entity-type", "brokers", "--entity-default"]), Ok(Entity::BrokerDefault));
        assert_eq!(named(&["--broker-defaults"]), Ok(Entity::BrokerDefault));
        assert_eq!(named(&["--broker-logger", "1"]), Ok(Entity::BrokerLogger(1)));
        assert_eq!(
            named(&["--entity-type", "broker-loggers", "--entity-name", "1"]),
            Ok(Entity::BrokerLogger(1))
        );
        for wrong in [
            &["--entity-type", "nope"][..],
            &[],
            &["--topic", "t", "--broker", "1"],
            &["--broker", "x"],
            &["--entity-type", "broker-loggers"],
            &["--entity-name", "t"],
        ] {
            assert!(named(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn names_and_defaults_go_to_the_types_in_their_order() {
        let of = |line: &str| named(&line.split(' ').collect::<Vec<_>>());
        let both = |rest| of(&format!("--entity-type users --entity-type clients {rest}"));
        let pair = |user, client| Ok(Entity::Clients(vec![(EntityType::User, user), (EntityType::ClientId, client)]));
        let name = |name: &str| NameFilter::Named(name.to_owned());
        assert_eq!(both("--entity-name u --entity-name c"), pair(name("u"), name("c")));
        assert_eq!(both("--entity-name u --entity-default"), pair(name("u"), NameFilter::Default));
        assert_eq!(both("--entity-default --entity-name=c"), pair(NameFilter::Default, name("c")));
        assert_eq!(both("--entity-name u"), pair(name("u"), NameFilter::Any));
        assert_eq!(of("--client c --user-defaults"), pair(NameFilter::Default, name("c")));
        for wrong in ["--user u --ip ::1", "--user u --user-defaults", "--user u --entity-type clients"] {
            assert!(of(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_what_is_set_for_the_entity_is_shown_unless_all_is_asked_for() {
        let entry = |name: &str, source| ConfigEntry {
            name: name.into(),
            value: Some("1".into()),
            source,
            is_sensitive: false,
            is_read_only: false,
            synonyms: vec![ConfigSynonym {
                name: format!("log.{name}"),
                value: None,
                source,
            }],
        };
        let entries = vec![entry("b", ConfigSource::Default), entry("a", ConfigSource::Topic)];
        let printed = |all| {
            let mut out = Vec::new();
            write_configs(&mut out, &Resource::Topic("t".into()), entries.clone(), all).unwrap();
            String::from_utf8(out).unwrap()
        };
        let own = "  a=1 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:log.a=null}\n";
        assert_eq!(printed(false), format!("Dynamic configs for topic t are:\n{own}"));
        assert_eq!(
            printed(true),
            format!("All configs for topic t are:\n{own}  b=1 sensitive=false synonyms={{DEFAULT_CONFIG:log.b=null}}\n")
        );
    }
}
