//! The state with which a cluster began, if it was restored itself. It shares its folders with its predecessors, whose leftovers must not
//! count as its own.

use anyhow::{Context, Result};
use bytes::Bytes;
use dohle_backup::limits::CLOCK_SKEW_MS_MAX;
use dohle_backup::{RestorePlan, names};
use dohle_metadata::image::ClusterImage;
use dohle_protocol::id::{PartitionIndex, TopicId};
use dohle_remote_store::Store;

use crate::survey;

/// The default is that of a cluster which began empty.
#[derive(Default)]
pub(crate) struct Origin {
    plan: RestorePlan,
    image: ClusterImage,
}

impl Origin {
    pub(crate) async fn load(store: &Store, cluster_id: &str, damage: &mut Vec<String>) -> Result<Origin> {
        let name = names::plan(cluster_id);
        if !survey::names_in(store, names::PLAN_FOLDER).await?.contains(&name) {
            return Ok(Origin::default());
        }
        match survey::load::<RestorePlan>(store, &name).await? {
            Ok(plan) => {
                let unusable = || format!("cannot use {}", store.url_of(&name));
                let image = dohle_quorum::stopped::image_of(&plan.metadata.public_records().with_context(unusable)?);
                Ok(Origin {
                    image: image.with_context(unusable)?,
                    plan,
                })
            }
            Err(problem) => {
                damage.push(problem);
                Ok(Origin::default())
            }
        }
    }

    /// The cluster has written no object before this time.
    pub(crate) fn founded_ms(&self) -> i64 {
        self.plan.metadata.taken_ms.saturating_sub(CLOCK_SKEW_MS_MAX)
    }

    /// The first leader epoch of a state log, and the batches with which it began.
    pub(crate) fn log(&self, topic: TopicId, index: PartitionIndex) -> Option<(i32, Bytes)> {
        let topic = self.image.topic_by_id(topic)?;
        let log = self
            .plan
            .logs
            .iter()
            .find(|log| *log.topic == *topic.name && log.partition == index.0)?;
        Some((topic.partitions.get(&index)?.leader_epoch.0, log.batches.clone()))
    }
}
