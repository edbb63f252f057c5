//! The registry's requests that several actions share.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;

use anyhow::Context;
use dohle_registry_client::{RegistryClient, RegistryError, path_segment};
use serde_json::Value;

use crate::limits::{REGISTRY_LIST_MAX, REGISTRY_PAGE_ENTRIES};

pub(super) fn version_path(subject: &str, version: impl Display) -> String {
    format!("/subjects/{}/versions/{version}", path_segment(subject))
}

/// The path of `config` or `mode`, globally or for a subject.
pub(super) fn setting_path(route: &str, subject: Option<&str>) -> String {
    subject.map_or_else(|| format!("/{route}"), |subject| format!("/{route}/{}", path_segment(subject)))
}

/// `None` if the registry responds that there is no such thing.
pub(super) fn unless_missing<T>(response: Result<T, RegistryError>) -> Result<Option<T>, RegistryError> {
    match response {
        Err(error) if error.status() == Some(404) && error.code().is_some() => Ok(None),
        response => response.map(Some),
    }
}

/// The subjects of all contexts, sorted.
pub(super) async fn subjects(registry: &RegistryClient, prefix: Option<&str>, deleted: bool) -> anyhow::Result<Vec<String>> {
    let path = format!("/subjects?deleted={deleted}");
    let all = list(registry, &path, |entry| entry.as_str().map(str::to_owned)).await?;
    let all = all.context("there is no /subjects at this URL: is it a schema registry?")?;
    Ok(all
        .into_iter()
        .filter(|subject| subject.starts_with(prefix.unwrap_or_default()))
        .collect())
}

/// A subject's versions, and whether each is soft-deleted; none if there is no such subject.
pub(super) async fn versions(registry: &RegistryClient, subject: &str, deleted: bool) -> anyhow::Result<BTreeMap<i64, bool>> {
    let numbers = async |deleted: bool| {
        let path = format!("/subjects/{}/versions?deleted={deleted}", path_segment(subject));
        anyhow::Ok(list(registry, &path, Value::as_i64).await?.unwrap_or_default())
    };
    let all = if deleted { numbers(true).await? } else { BTreeSet::new() };
    let live = if deleted && all.is_empty() {
        BTreeSet::new()
    } else {
        numbers(false).await?
    };
    Ok(all.union(&live).map(|version| (*version, !live.contains(version))).collect())
}

pub(super) async fn version_of(registry: &RegistryClient, subject: &str, version: i64) -> anyhow::Result<Value> {
    let response = registry
        .request("GET", &format!("{}?deleted=true", version_path(subject, version)), None)
        .await;
    response.with_context(|| format!("Cannot read version {version} of {subject}"))
}

/// Reads all pages of a list. Some registries cut a list that is not asked for in pages, others ignore the paging.
pub(super) async fn list<T: Ord>(
    registry: &RegistryClient,
    path: &str,
    read: impl Fn(&Value) -> Option<T>,
) -> anyhow::Result<Option<BTreeSet<T>>> {
    let (mut entries, mut offset) = (BTreeSet::new(), 0);
    loop {
        let page = format!("{path}&offset={offset}&limit={REGISTRY_PAGE_ENTRIES}");
        let Some(page) = unless_missing(registry.request("GET", &page, None).await)? else {
            return Ok(None);
        };
        let page: Option<Vec<T>> = page.as_array().and_then(|page| page.iter().map(&read).collect());
        let page = page.with_context(|| format!("the response to {path} is not a list of the expected kind"))?;
        let (known, count) = (entries.len(), page.len());
        entries.extend(page);
        if count != REGISTRY_PAGE_ENTRIES || entries.len() == known {
            return Ok(Some(entries));
        }
        offset += count;
        anyhow::ensure!(offset < REGISTRY_LIST_MAX, "{path} lists more than {REGISTRY_LIST_MAX} entries");
    }
}
