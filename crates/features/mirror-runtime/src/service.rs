//! Starts and stops a link for each mirror in the metadata.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{Context, Result};
use dohle_controller_runtime::{ControllerClient, NodeConnections};
use dohle_coordinator_runtime::{GroupCoordinator, ShareStateClient};
use dohle_metadata::image::ClusterImage;
use dohle_protocol::messages::alter_mirror::{AlterMirrorRequest, MirrorLink};
use dohle_replication_runtime::ReplicaNode;
use dohle_service::{clock, system};
use dohle_tier_runtime::TieredStorage;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use uuid::Uuid;

use crate::link::Link;
use crate::metrics::Metrics;
use crate::source::Source;
use crate::{credentials, limits, watch};

/// The parts of the broker that mirrors use.
pub(crate) struct Host {
    pub(crate) node: Arc<ReplicaNode>,
    pub(crate) controller: Arc<ControllerClient>,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) share_state: Arc<ShareStateClient>,
    pub(crate) tier: Arc<TieredStorage>,
    pub(crate) peers: NodeConnections,
    pub(crate) metrics: Metrics,
    pub(crate) tasks: TaskTracker,
}

impl Host {
    pub(crate) fn image(&self) -> Arc<ClusterImage> {
        self.node.quorum.image()
    }

    /// Of this process, as it has registered.
    pub(crate) fn incarnation_id(&self) -> Uuid {
        let image = self.image();
        image.broker(self.node.services.me).map_or(Uuid::nil(), |me| me.incarnation_id)
    }

    /// The current metadata, once the replicas have applied them.
    pub(crate) async fn applied_image(&self) -> Arc<ClusterImage> {
        let version = self.node.quorum.version();
        self.controller.applied_offset.reaches(version.offset).await;
        version.image
    }

    /// Sends a change to the controller, and returns when this broker has applied it. The result lists the topics that were left out.
    pub(crate) async fn alter(&self, operation: i8, link: &MirrorLink, request: AlterMirrorRequest) -> Result<Vec<String>> {
        let request = AlterMirrorRequest {
            operation,
            link: link.clone(),
            now_ms: clock::now_ms(),
            ..request
        };
        Ok(Box::pin(self.controller.change(request, limits::CONTROLLER_TIMEOUT)).await?.skipped)
    }

    pub(crate) async fn open_source(&self, link: &MirrorLink) -> Result<Source> {
        let node = Arc::clone(&self.node);
        let link = link.clone();
        system::spawn_blocking(move || Ok(Source::new(credentials::open(&node, &link)?, link.source_cluster_id, node))).await?
    }
}

pub struct Mirrors {
    pub(crate) host: Arc<Host>,
    links: Mutex<BTreeMap<String, Arc<Link>>>,
    stop: CancellationToken,
}

impl Mirrors {
    pub fn new(
        node: &Arc<ReplicaNode>,
        controller: &Arc<ControllerClient>,
        groups: &Arc<GroupCoordinator>,
        share_state: &Arc<ShareStateClient>,
        tier: &Arc<TieredStorage>,
    ) -> Arc<Mirrors> {
        let host = Host {
            node: Arc::clone(node),
            controller: Arc::clone(controller),
            groups: Arc::clone(groups),
            share_state: Arc::clone(share_state),
            tier: Arc::clone(tier),
            peers: NodeConnections::new(node.config.node_id, node.config.outgoing.to_brokers.clone()),
            metrics: Metrics::default(),
            tasks: TaskTracker::new(),
        };
        Arc::new(Mirrors {
            host: Arc::new(host),
            links: Mutex::default(),
            stop: CancellationToken::new(),
        })
    }

    pub async fn run(self: Arc<Mirrors>, stop: CancellationToken) {
        let mut versions = self.host.node.quorum.watch();
        loop {
            self.update_links();
            let Some(Ok(())) = stop.run_until_cancelled(versions.changed()).await else {
                break;
            };
        }
        self.stop.cancel();
        self.host.tasks.close();
        self.host.tasks.wait().await;
    }

    /// The topics among `names` that a client may create automatically. An empty, writable topic must not take the place of a copy.
    pub fn without_source_topics<'a, 'n: 'a>(&'a self, mut names: Vec<&'n str>) -> BoxFuture<'a, Vec<&'n str>> {
        Box::pin(async move {
            for link in self.links() {
                watch::drop_source_topics(&link, &mut names).await;
            }
            names
        })
    }

    pub(crate) fn update_links(&self) {
        let mut links = self.links.lock();
        let image = self.host.image();
        links.retain(|name, link| {
            let is_current = image.mirrors().get(name).is_some_and(|mirror| link.has_config(&mirror.link));
            if !is_current {
                link.stop.cancel();
                self.host.metrics.forget(name);
            }
            is_current
        });
        for mirror in image.mirrors().iter() {
            let start = || Link::start(&self.host, mirror.link.clone(), self.stop.child_token());
            links.entry(mirror.link.name.clone()).or_insert_with(start);
        }
    }

    pub(crate) fn links(&self) -> Vec<Arc<Link>> {
        self.links.lock().values().cloned().collect()
    }

    pub(crate) fn link(&self, name: &str) -> Result<Arc<Link>> {
        self.update_links();
        self.links
            .lock()
            .get(name)
            .cloned()
            .with_context(|| format!("There is no mirror '{name}'. dohle mirror list shows those that exist."))
    }
}
