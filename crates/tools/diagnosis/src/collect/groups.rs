//! Collects the groups, their lag, the transactions that have been open for long, and the aborted ones.

use std::collections::{BTreeMap, BTreeSet};

use dohle_client::admin::any_groups::{GroupType, reading_groups};
use dohle_client::admin::groups::MemberDescription;
use dohle_client::admin::offsets::at;
use dohle_client::admin::transactions::{TransactionDescription, TransactionFilter};
use dohle_client::config::IsolationLevel;
use dohle_client::{Admin, ClientError, TopicPartition};
use dohle_protocol::observations::ObservationRequest;
use futures_util::future::join_all;

use super::{Collector, within};
use crate::group_state::{ObservedGroups, Offsets};
use crate::limits::TRANSACTION_LISTED_AGE;
use crate::snapshot::{ClusterSnapshot, Group};

/// A group, its members, and the error that hides them or some of its offsets.
type ListedGroup = (Group, Vec<MemberDescription>, Option<ClientError>);

impl Collector<'_> {
    pub(super) async fn ask_coordinators(&self, snapshot: &mut ClusterSnapshot) {
        let mut pending = Vec::new();
        for &id in snapshot.metadata.brokers.keys().filter(|id| !snapshot.silent.contains_key(id)) {
            pending.push(async move {
                let name = format!("node {id}");
                let (transactions, groups) = tokio::join!(
                    within(self.timeout, &name, "ListTransactions", Box::pin(transactions_of(self.admin, id))),
                    Box::pin(self.groups_of(id, &name)),
                );
                (id, transactions, groups)
            });
        }
        let responses = join_all(pending).await;
        for (id, transactions, groups) in responses {
            for (group, members, error) in snapshot.missing.take(Some(id), "groups", groups).unwrap_or_default() {
                snapshot.missing.take(None, "the lag of some groups", error.map_or(Ok(()), Err));
                snapshot.members.insert(group.id.clone(), members);
                snapshot.groups.push(group);
            }
            let transactions = snapshot.missing.take(Some(id), "open transactions", transactions);
            snapshot.transactions.extend(transactions.unwrap_or_default());
        }
        snapshot.observed_groups = ObservedGroups::of(&snapshot.observations);
        for (&id, _) in snapshot.observations.iter().filter(|(_, observed)| observed.has_more_lag_scopes) {
            let reason = "there are too many to report".to_owned();
            snapshot
                .missing
                .add(Some(id), "the lag in some partitions without an offset", reason);
        }
    }

    /// Each request has its own timeout, so that a group stays listed if its members or its offsets come late.
    async fn groups_of(&self, node: i32, name: &str) -> Result<Vec<ListedGroup>, ClientError> {
        let (admin, timeout) = (self.admin, self.timeout);
        let listed = within(timeout, name, "ListGroups", Box::pin(admin.list_groups_of(node))).await?;
        let reading = reading_groups(&listed);
        if reading.is_empty() {
            return Ok(Vec::new());
        }
        let ids: Vec<String> = reading.iter().map(|(id, _)| id.clone()).collect();
        let (described, progress) = tokio::join!(
            within(timeout, name, "DescribeGroups", Box::pin(admin.describe_any_groups(&ids))),
            within(timeout, name, "OffsetFetch", Box::pin(admin.group_progress(&reading))),
        );
        let failure = progress.as_ref().err().or(described.as_ref().err()).cloned();
        let mut described = described.unwrap_or_default();
        let mut progress = progress.unwrap_or_default();
        let listings = BTreeMap::from_iter(listed.iter().map(|group| (group.id.as_str(), group)));
        let combine = |(id, group_type): (String, GroupType)| {
            let listing = listings[id.as_str()];
            let described = described.remove(&id).and_then(Result::ok).map(|group| group.description);
            let (positions, error) = match progress.remove(&id) {
                Some(Ok(progress)) => (progress.partitions, progress.error),
                Some(Err(error)) => (BTreeMap::new(), Some(error)),
                None => (BTreeMap::new(), None),
            };
            let group = Group {
                members: described.as_ref().map(|described| described.members.len()),
                state: described.as_ref().map_or(&listing.state, |described| &described.state).clone(),
                has_had_members: !listing.protocol_type.is_empty(),
                id,
                group_type,
                positions,
            };
            let members = described.map(|described| described.members).unwrap_or_default();
            (group, members, error.or_else(|| failure.clone()))
        };
        Ok(reading.into_iter().map(combine).collect())
    }

    /// Asks the responsive leaders for the starts and ends of the partitions that groups read.
    pub(super) async fn ask_for_log_ranges(&self, snapshot: &mut ClusterSnapshot) {
        let mut by_leader: BTreeMap<i32, BTreeSet<TopicPartition>> = BTreeMap::new();
        for group in &snapshot.groups {
            for tp in group
                .positions
                .keys()
                .cloned()
                .chain(snapshot.observed_groups.uncommitted(&group.id))
            {
                let leader = snapshot.metadata.leader(&tp).map(|leader| leader.node);
                if let Some(leader) = leader.filter(|leader| !snapshot.silent.contains_key(leader)) {
                    by_leader.entry(leader).or_default().insert(tp);
                }
            }
        }
        let mut pending = Vec::new();
        for (&leader, partitions) in &by_leader {
            for time in [at::LATEST, at::EARLIEST] {
                let wanted = Offsets::from_iter(partitions.iter().map(|tp| (tp.clone(), time)));
                pending.push(async move {
                    let offsets = Box::pin(self.admin.list_offsets(&wanted, IsolationLevel::ReadUncommitted));
                    let response = within(self.timeout, &format!("node {leader}"), "ListOffsets", offsets).await;
                    (leader, time, response)
                });
            }
        }
        for (leader, time, response) in join_all(pending).await {
            let offsets = if time == at::LATEST {
                &mut snapshot.ends
            } else {
                &mut snapshot.starts
            };
            for (tp, found) in snapshot
                .missing
                .take(Some(leader), "the lag of groups", response)
                .unwrap_or_default()
            {
                let found = snapshot.missing.take(None, "the lag on some partitions", found);
                offsets.extend(found.map(|found| (tp, found.offset)));
            }
        }
    }

    /// Asks for the aborted transactions in the explained topic, or in the topics that the explained group reads.
    pub(super) async fn ask_for_aborts(&self, snapshot: &mut ClusterSnapshot) {
        let mut topics = BTreeSet::from_iter(self.wanted.topic.clone());
        if let Some(group) = snapshot.groups.iter().find(|group| self.wanted.group.as_ref() == Some(&group.id)) {
            topics.extend(snapshot.lags(group).iter().map(|it| it.partition.topic.to_string()));
            let assigned = snapshot.members.get(&group.id).into_iter().flatten().flat_map(|it| &it.assignment);
            topics.extend(assigned.map(|tp| tp.topic.to_string()));
        }
        if topics.is_empty() {
            return;
        }
        let wanted = ObservationRequest {
            aborts_of: topics.into_iter().collect(),
            ..ObservationRequest::default()
        };
        let ids = Vec::from_iter(
            snapshot
                .observations
                .keys()
                .copied()
                .filter(|id| snapshot.metadata.brokers.contains_key(id)),
        );
        let mut pending = Vec::new();
        for &id in &ids {
            pending.push(within(
                self.timeout,
                "a broker",
                "DescribeCluster",
                Box::pin(self.admin.observations(id, &wanted)),
            ));
        }
        for (id, response) in ids.into_iter().zip(join_all(pending).await) {
            let observed = snapshot.missing.take(Some(id), "aborted transactions", response).flatten();
            snapshot.aborts.extend(observed.into_iter().flat_map(|it| it.aborts));
        }
    }
}

async fn transactions_of(admin: &Admin, node: i32) -> Result<Vec<(String, TransactionDescription)>, ClientError> {
    let long = TransactionFilter {
        open_for_ms: Some(TRANSACTION_LISTED_AGE.as_millis() as i64),
        ..Default::default()
    };
    let listed = match admin.list_transactions_of(node, &long).await {
        // The server cannot filter by duration.
        Err(ClientError::Unsupported { .. }) => admin.list_transactions_of(node, &TransactionFilter::default()).await?,
        listed => listed?,
    };
    let is_open = |state: &str| state == "Ongoing" || state.starts_with("Prepare");
    let open = listed.into_iter().filter(|transaction| is_open(&transaction.state));
    let ids: Vec<String> = open.map(|transaction| transaction.transactional_id).collect();
    if ids.is_empty() {
        return Ok(Vec::new());
    }
    let described = admin.describe_transactions(&ids).await?.into_iter();
    // A transaction that cannot be described any more has just ended.
    Ok(described.filter_map(|(id, transaction)| Some((id, transaction.ok()?))).collect())
}
