//! Lets the stray log of a former replica take part in an unclean election. It may be the last copy of the older records.

use std::collections::{BTreeMap, BTreeSet};

use dohle_client::admin::elections::Election;
use dohle_client::cluster_metadata::Partition;
use dohle_client::{Admin, ClientError, TopicPartition};
use dohle_protocol::ErrorCode;
use tokio::time::{Instant, sleep};

use crate::limits::{MOVES_POLL_INTERVAL, STRAY_LOG_REPORT_TIMEOUT};

/// The running brokers that have a stray log of a partition, and its replicas without them.
#[derive(Debug, PartialEq)]
pub(super) struct FormerReplicas {
    pub(super) brokers: Vec<i32>,
    replicas: Vec<i32>,
}

impl FormerReplicas {
    /// `None` if all of `holders` have become replicas since they reported.
    pub(super) fn of(partition: &Partition, holders: &[i32]) -> Option<FormerReplicas> {
        let brokers = Vec::from_iter(holders.iter().copied().filter(|id| !partition.replicas.contains(id)));
        (!brokers.is_empty()).then(|| FormerReplicas {
            brokers,
            replicas: partition.replicas.clone(),
        })
    }

    /// Adds the brokers as replicas, elects the best log, and moves the partition back. After a failure they stay replicas, because
    /// their removal would delete their logs.
    pub(super) async fn elect(&self, admin: &Admin, partition: &TopicPartition) -> Result<(), ClientError> {
        let selection = BTreeSet::from([partition.clone()]);
        let ongoing = admin.list_reassignments(Some(&selection)).await?;
        let is_leaving = |id: &i32| ongoing.get(partition).is_some_and(|it| it.removing.contains(id));
        let target = Vec::from_iter(self.replicas.iter().copied().filter(|id| !is_leaving(id)));
        reassign(admin, partition, [&self.replicas[..], &self.brokers].concat()).await?;
        let deadline = Instant::now() + STRAY_LOG_REPORT_TIMEOUT;
        loop {
            let outcomes = admin.elect_leaders(Election::Unclean, Some(&selection)).await?;
            match outcomes.into_values().collect::<Result<(), _>>() {
                // The controller refuses until the added replicas have reported their logs.
                Err(error) if error.code() == Some(ErrorCode::EligibleLeadersNotAvailable) && Instant::now() < deadline => {
                    sleep(MOVES_POLL_INTERVAL).await;
                }
                Err(error) if error.code() != Some(ErrorCode::ElectionNotNeeded) => return Err(error),
                _ => return reassign(admin, partition, target).await,
            }
        }
    }
}

async fn reassign(admin: &Admin, partition: &TopicPartition, replicas: Vec<i32>) -> Result<(), ClientError> {
    let targets = BTreeMap::from([(partition.clone(), Some(replicas))]);
    admin.alter_reassignments(&targets).await?.into_values().collect()
}
