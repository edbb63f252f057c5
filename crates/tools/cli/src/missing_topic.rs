//! Says that a topic does not exist, and suggests a similar name. Kafka's tools keep waiting for it, and ours fail.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use dohle_client::cluster::Topics;
use dohle_client::cluster_metadata::Topic;
use dohle_client::{Admin, ClientError, Cluster};
use dohle_protocol::ErrorCode;
use dohle_text::nearest::nearest;

/// Clusters that create what is asked for need a moment.
const CREATED_WITHIN: Duration = Duration::from_millis(500);

/// Waits for `work`, which needs the topic, if it names one. If that does not exist meanwhile, says so, with the name that may have been meant.
pub(crate) async fn naming_missing<T>(cluster: &Arc<Cluster>, topic: Option<&str>, work: impl Future<Output = T>) -> T {
    let Some(topic) = topic else { return work.await };
    let mut work = pin!(work);
    tokio::select! {
        biased;
        outcome = &mut work => return outcome,
        () = name_if_missing(cluster, topic) => {}
    }
    work.await
}

async fn name_if_missing(cluster: &Arc<Cluster>, topic: &str) {
    tokio::time::sleep(CREATED_WITHIN).await;
    // If nobody answers, that is said elsewhere.
    if let Ok(None) = look_up(cluster, topic).await {
        tracing::warn!("{} Waiting for it", missing(cluster, topic).await);
    }
}

/// Fails at once if the topic does not exist, and never creates it.
pub(crate) async fn existing_topic(cluster: &Arc<Cluster>, name: &str) -> anyhow::Result<Topic> {
    match look_up(cluster, name).await? {
        Some(topic) if topic.partitions.is_empty() => bail!("Topic {name}: {}", ClientError::refused(topic.error.code(), None)),
        Some(topic) => Ok(topic),
        None => bail!(missing(cluster, name).await),
    }
}

async fn look_up(cluster: &Arc<Cluster>, name: &str) -> Result<Option<Topic>, ClientError> {
    let names = [Arc::from(name)];
    let named = Topics::Named {
        names: &names,
        create_missing: false,
    };
    let metadata = cluster.refresh_patiently(named).await?;
    Ok(metadata
        .topics
        .get(name)
        .filter(|topic| topic.error != ErrorCode::UnknownTopicOrPartition)
        .cloned())
}

async fn missing(cluster: &Arc<Cluster>, name: &str) -> String {
    let topics = Admin::new(cluster.clone()).list_topics().await.unwrap_or_default();
    let hint = nearest(name, topics.iter().map(|topic| &*topic.name)).map(|name| format!(" Did you mean {name}?"));
    format!("Topic {name} does not exist.{}", hint.unwrap_or_default())
}
