//! Configurations of groups and of client metrics subscriptions.

use std::collections::BTreeSet;
use std::io::Write;

use anyhow::ensure;
use dohle_client::admin::configs::{ConfigChange, ConfigEntry, ConfigSource};
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::{Admin, ClientError};
use dohle_protocol::ErrorCode;
use serde_json::{Value, json};

use super::write_entries;
use crate::connect::pipelined;
use crate::listing::row;

fn noun(of_type: EntityType) -> &'static str {
    if of_type == EntityType::Group { "group" } else { "client-metric" }
}

pub(super) async fn alter(
    admin: &Admin,
    of_type: EntityType,
    name: &str,
    changes: &[ConfigChange],
    out: &mut impl Write,
) -> anyhow::Result<()> {
    admin.alter_entity_configs(of_type, name, changes, false).await?;
    Ok(writeln!(out, "Completed updating config for {} {name}.", noun(of_type))?)
}

pub(super) async fn describe(
    admin: &Admin,
    of_type: EntityType,
    name: Option<&str>,
    all: bool,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let (noun, scope) = (noun(of_type), if all { "All" } else { "Dynamic" });
    let is_listed = name.is_none();
    for (name, entries) in described(admin, of_type, name, all).await? {
        if entries.is_empty() && !is_listed && !may_exist(admin, of_type, &name).await? {
            writeln!(out, "The {noun} '{name}' doesn't exist and doesn't have dynamic config.")?;
        } else {
            writeln!(out, "{scope} configs for {noun} {name} are:")?;
            write_entries(out, entries.iter())?;
        }
    }
    Ok(())
}

/// For `--format`.
pub(super) async fn rows(admin: &Admin, of_type: EntityType, name: Option<&str>, all: bool) -> anyhow::Result<Vec<[Value; 5]>> {
    let (noun, mut rows) = (noun(of_type), Vec::new());
    for (each, entries) in described(admin, of_type, name, all).await? {
        let is_known = !entries.is_empty() || name.is_none() || may_exist(admin, of_type, &each).await?;
        ensure!(is_known, "The {noun} {each:?} does not exist.");
        let entity = json!({noun: each});
        let entries = entries.iter();
        rows.extend(entries.map(|entry| row![entity, entry.name, entry.value, entry.source.name(), entry.is_sensitive]));
    }
    Ok(rows)
}

async fn described(admin: &Admin, of_type: EntityType, name: Option<&str>, all: bool) -> anyhow::Result<Vec<(String, Vec<ConfigEntry>)>> {
    let names = names(admin, of_type, name).await?;
    let entries = pipelined(names.iter().map(|name| entries(admin, of_type, name, all))).await?;
    Ok(names.into_iter().zip(entries).collect())
}

/// The given name, or else all entities that exist or have a configuration.
async fn names(admin: &Admin, of_type: EntityType, name: Option<&str>) -> anyhow::Result<BTreeSet<String>> {
    if let Some(name) = name {
        return Ok(BTreeSet::from([name.to_owned()]));
    }
    let mut names = BTreeSet::new();
    if of_type == EntityType::Group {
        names.extend(admin.list_groups(&[], &[]).await?.into_iter().map(|group| group.id));
    }
    let admin = admin.within_permissions(crate::limits::SECURITY_STATE_TIMEOUT).await;
    match admin.list_config_entities(of_type).await {
        Err(error) if of_type == EntityType::Group && cannot_list(&error) => {
            eprintln!("WARN groups that have a configuration but do not exist are not listed: {error}");
        }
        configured => names.extend(configured?),
    }
    Ok(names)
}

fn cannot_list(error: &ClientError) -> bool {
    matches!(error, ClientError::Unsupported { .. }) || error.code() == Some(ErrorCode::ClusterAuthorizationFailed)
}

/// Of an entity without a configuration. A subscription is nothing but its configuration.
async fn may_exist(admin: &Admin, of_type: EntityType, name: &str) -> anyhow::Result<bool> {
    Ok(of_type == EntityType::Group && !admin.describe_any_groups(&[name.to_owned()]).await?.is_empty())
}

/// Sorted; without `all`, only those that are set for the entity itself.
async fn entries(admin: &Admin, of_type: EntityType, name: &str, all: bool) -> anyhow::Result<Vec<ConfigEntry>> {
    let mut entries = admin.describe_entity_configs(of_type, name, true).await?;
    entries.retain(|entry| all || matches!(entry.source, ConfigSource::Group | ConfigSource::ClientMetrics));
    entries.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    Ok(entries)
}
