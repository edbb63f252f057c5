//! The console's list of groups, one page at a time.
//!
//! Only the listing of all groups is in memory at once. Members and offsets are read in chunks, and for all groups only if the filter or
//! the order needs them.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::body::Body;
use axum::http::HeaderValue;
use axum::response::Response;
use bytes::Bytes;
use dohle_client::admin::any_groups::{AnyGroup, GroupProgress};
use dohle_client::admin::groups::GroupListing;
use dohle_client::admin::offsets::at;
use dohle_client::cluster::Topics;
use dohle_client::config::IsolationLevel::ReadUncommitted;
use dohle_client::{Admin, ClientError};
use dohle_diagnosis::group_state::{ObservedGroups, total_lag};
use dohle_protocol::ErrorCode;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared, WeakShared};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use super::groups::ends;
use super::topics::offsets;
use crate::caller::Caller;
use crate::error::RestError;
use crate::limits::{
    CONSOLE_GROUP_LISTINGS_MAX, CONSOLE_GROUPS_PAGE_MAX, CONSOLE_PROBE_TIMEOUT, GROUP_CHUNK_FIRST, GROUP_CHUNK_MAX, GROUP_CHUNK_PARTITIONS,
};
use crate::response::{Parameters, RestResult};

/// The response header with the number of groups that match, on all pages.
const TOTAL_COUNT: &str = "x-total-count";

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(default)]
pub(super) struct Query {
    /// Words that must all occur in the name of a group or of its topics.
    filter: String,
    /// Only the groups that read this topic.
    topic: Option<String>,
    sort: SortKey,
    descending: bool,
    offset: usize,
    limit: Option<usize>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
enum SortKey {
    #[default]
    Name,
    Type,
    State,
    Members,
    Lag,
}

#[derive(Serialize)]
struct Row {
    name: String,
    #[serde(rename = "type")]
    group_type: String,
    state: String,
    members: Option<usize>,
    topics: BTreeSet<String>,
    lag: Option<i64>,
    /// The user may list the group, but not describe it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    is_hidden: bool,
}

/// A group that matches the query.
struct Match<'a> {
    listing: &'a GroupListing,
    /// Its lag or its number of members, if the list is sorted by that.
    number: Option<i64>,
}

#[derive(Clone)]
struct Page {
    json: Bytes,
    total: usize,
}

type PendingPage = BoxFuture<'static, Result<Page, RestError>>;

/// The pages that are being computed. Requests of one user for the same page share the work.
pub(crate) struct GroupListings {
    /// By user id and query.
    pending: Mutex<BTreeMap<(String, Query), WeakShared<PendingPage>>>,
    permits: Semaphore,
}

impl Default for GroupListings {
    fn default() -> GroupListings {
        GroupListings {
            pending: Mutex::default(),
            permits: Semaphore::new(CONSOLE_GROUP_LISTINGS_MAX),
        }
    }
}

impl GroupListings {
    /// The computation of a page ends when the last request for it is cancelled.
    fn join_or_start(&self, key: (String, Query), start: impl FnOnce() -> PendingPage) -> Shared<PendingPage> {
        let mut pending = self.pending.lock();
        pending.retain(|_, page| page.upgrade().is_some_and(|page| page.peek().is_none()));
        if let Some(page) = pending.get(&key).and_then(WeakShared::upgrade) {
            return page;
        }
        let page = start().shared();
        pending.extend(page.downgrade().map(|page| (key, page)));
        page
    }
}

pub(super) async fn get(caller: Caller, Parameters(query): Parameters<Query>) -> RestResult {
    if query.limit.is_some_and(|limit| limit > CONSOLE_GROUPS_PAGE_MAX) {
        return Err(RestError::bad_request(format!("limit must be at most {CONSOLE_GROUPS_PAGE_MAX}")));
    }
    let key = (caller.user.id.clone(), query.clone());
    let start = || compute_page(caller.clone(), query).boxed();
    let page = caller.proxy.group_listings.join_or_start(key, start).await?;
    let mut response = Response::new(Body::from(page.json));
    response.headers_mut().insert(TOTAL_COUNT, HeaderValue::from(page.total));
    Ok(response)
}

async fn compute_page(caller: Caller, query: Query) -> Result<Page, RestError> {
    let _permit = caller.proxy.group_listings.permits.acquire().await;
    let admin = caller.clients().admin().await?;
    // ListGroups goes to the brokers that are known.
    admin.cluster().refresh_patiently(Topics::None).await?;
    let listed = admin.list_groups(&[], &[]).await?;
    let observed = dohle_diagnosis::observe_groups(&admin, CONSOLE_PROBE_TIMEOUT, None).await;
    let mut matches = find_matches(&admin, &observed, &listed, &query).await?;
    matches.sort_by(|one, other| query.compare(one, other));
    let limit = query.limit.unwrap_or(CONSOLE_GROUPS_PAGE_MAX);
    let shown = Vec::from_iter(matches.iter().skip(query.offset).take(limit).map(|found| found.listing));
    let mut rows = Vec::with_capacity(shown.len());
    for_each_row(&admin, &observed, &shown, |_, row| rows.push(row)).await?;
    Ok(Page {
        json: serde_json::to_vec(&rows).expect("plain data into memory").into(),
        total: matches.len(),
    })
}

async fn find_matches<'a>(
    admin: &Admin,
    observed: &ObservedGroups,
    listed: &'a [GroupListing],
    query: &Query,
) -> Result<Vec<Match<'a>>, RestError> {
    let words = Vec::from_iter(query.filter.split_whitespace().map(str::to_lowercase));
    let needs_rows = !words.is_empty() || query.topic.is_some() || matches!(query.sort, SortKey::Members | SortKey::Lag);
    if !needs_rows {
        return Ok(listed.iter().map(|listing| Match { listing, number: None }).collect());
    }
    let mut matches = Vec::new();
    let all = Vec::from_iter(listed);
    let note_match = |listing: &'a GroupListing, row: Row| {
        let reads_topic = query.topic.as_ref().is_none_or(|topic| row.topics.contains(topic));
        if reads_topic && words.iter().all(|word| row.has_word(word)) {
            let number = match query.sort {
                SortKey::Members => row.members.map(|members| members as i64),
                _ => row.lag,
            };
            matches.push(Match { listing, number });
        }
    };
    for_each_row(admin, observed, &all, note_match).await?;
    Ok(matches)
}

impl Query {
    fn compare(&self, one: &Match<'_>, other: &Match<'_>) -> Ordering {
        let ordering = match self.sort {
            SortKey::Name => one.listing.id.cmp(&other.listing.id),
            SortKey::Type => type_name(one.listing).cmp(type_name(other.listing)),
            SortKey::State => one.listing.state.cmp(&other.listing.state),
            SortKey::Members | SortKey::Lag => one.number.cmp(&other.number),
        };
        if self.descending { ordering.reverse() } else { ordering }
    }
}

/// Describes the groups a chunk at a time, and passes their rows on in order.
async fn for_each_row<'a>(
    admin: &Admin,
    observed: &ObservedGroups,
    mut groups: &[&'a GroupListing],
    mut accept: impl FnMut(&'a GroupListing, Row),
) -> Result<(), RestError> {
    let mut size = GROUP_CHUNK_FIRST;
    while !groups.is_empty() {
        let (chunk, rest) = groups.split_at(size.min(groups.len()));
        let names = Vec::from_iter(chunk.iter().map(|listing| listing.id.clone()));
        let typed = Vec::from_iter(chunk.iter().filter_map(|listing| Some((listing.id.clone(), listing.group_type()?))));
        let described = admin.describe_any_groups(&names).await?;
        let progress = admin.group_progress(&typed).await?;
        let partitions = Vec::from_iter(progress.values().flatten().flat_map(|progress| progress.partitions.keys()));
        let mut distinct = BTreeSet::from_iter(partitions.iter().copied().cloned());
        distinct.extend(names.iter().flat_map(|id| observed.uncommitted(id)));
        let ends = ends(admin, distinct).await?;
        let starts = offsets(admin, &Vec::from_iter(ends.keys().cloned()), at::EARLIEST, ReadUncommitted).await?;
        for &listing in chunk {
            let group = described.get(&listing.id).and_then(|group| group.as_ref().ok());
            let progress = progress.get(&listing.id).and_then(|progress| progress.as_ref().ok());
            let error = described.get(&listing.id).and_then(|group| group.as_ref().err());
            let is_hidden = error.and_then(ClientError::code) == Some(ErrorCode::GroupAuthorizationFailed);
            let lag = progress.and_then(|it| total_lag(&observed.lags(&listing.id, &it.partitions, &starts, &ends)));
            let row = Row::new(listing, group, progress, lag);
            accept(listing, Row { is_hidden, ..row });
        }
        size = next_chunk_size(size, partitions.len());
        groups = rest;
    }
    Ok(())
}

/// Assumes that the next groups have as many partitions as those of the last chunk.
fn next_chunk_size(groups: usize, partitions: usize) -> usize {
    (groups * GROUP_CHUNK_PARTITIONS / partitions.max(1)).clamp(1, GROUP_CHUNK_MAX.min(2 * groups))
}

fn type_name(listing: &GroupListing) -> &str {
    listing.group_type().map_or(listing.kind.as_str(), |known| known.name())
}

impl Row {
    fn new(listing: &GroupListing, group: Option<&AnyGroup>, progress: Option<&GroupProgress>, lag: Option<i64>) -> Row {
        let description = group.map(|group| &group.description);
        let positions = progress.into_iter().flat_map(|progress| &progress.partitions);
        let members = description.into_iter().flat_map(|description| &description.members);
        let read = positions.map(|(tp, _)| tp).chain(members.flat_map(|member| &member.assignment));
        let topics: BTreeSet<&Arc<str>> = read.map(|tp| &tp.topic).collect();
        Row {
            name: listing.id.clone(),
            group_type: type_name(listing).to_owned(),
            state: listing.state.clone(),
            members: description.map(|description| description.members.len()),
            topics: topics.into_iter().map(|topic| topic.to_string()).collect(),
            lag,
            is_hidden: false,
        }
    }

    /// `word` is in lower case.
    fn has_word(&self, word: &str) -> bool {
        let mut names = std::iter::once(&self.name).chain(&self.topics);
        names.any(|name| name.to_lowercase().contains(word))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_grow_slowly_and_shrink_at_once() {
        assert_eq!(next_chunk_size(50, 0), 100);
        assert_eq!(next_chunk_size(GROUP_CHUNK_MAX, 10), GROUP_CHUNK_MAX);
        assert_eq!(next_chunk_size(100, 10 * GROUP_CHUNK_PARTITIONS), 10);
        assert_eq!(next_chunk_size(1, 10 * GROUP_CHUNK_PARTITIONS), 1);
    }

    #[test]
    fn only_concurrent_requests_of_one_user_share_a_page() {
        let listings = GroupListings::default();
        let request = |user: &str, total: usize| {
            let page = Page { json: Bytes::new(), total };
            listings.join_or_start((user.to_owned(), Query::default()), || async { Ok(page) }.boxed())
        };
        let total = |page: Shared<PendingPage>| page.now_or_never().unwrap().unwrap().total;
        let [first, second, other] = [request("a", 1), request("a", 2), request("b", 3)];
        assert_eq!((total(first), total(other)), (1, 3));
        assert_eq!(total(request("a", 4)), 4, "a finished page is not used again");
        assert_eq!(total(second), 1);
    }
}
