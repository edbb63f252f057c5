//! The Kafka clients that act for one user. Users share neither connections nor topic metadata.

use std::sync::Arc;
use std::time::Duration;

use dohle_client::cluster::Topics;
use dohle_client::{Admin, ClientConfig, ClientError, Cluster, Consumer, ConsumerConfig, Producer, ProducerConfig, Properties};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::config::ClientSettings;
use crate::limits::{BODY_BYTES_MAX, CONSOLE_PROBE_TIMEOUT, PERMISSIONS_TRUSTED, TOPIC_WAIT_MAX};

/// So that an attempt to connect can tell itself why it has failed.
const CONNECT_GRACE: Duration = Duration::from_millis(500);

/// A shared connection that takes longer over the smallest request may lead to a node that hangs.
const RESPONSIVE_WITHIN: Duration = Duration::from_secs(1);

pub(crate) struct Clients {
    settings: ClientSettings,
    /// Connected by the first request that needs it, so that the proxy starts before its cluster.
    cluster: OnceCell<Arc<Cluster>>,
    /// Another one, because answers come in order: a produce request that takes its time holds up no reader.
    consumers: OnceCell<Arc<Cluster>>,
    producer: OnceCell<Producer>,
    unrestricted_until: parking_lot::Mutex<Instant>,
}

impl Clients {
    pub(crate) fn new(settings: ClientSettings) -> Clients {
        Clients {
            settings,
            cluster: OnceCell::new(),
            consumers: OnceCell::new(),
            producer: OnceCell::new(),
            unrestricted_until: Instant::now().into(),
        }
    }

    pub(crate) async fn cluster(&self) -> Result<&Arc<Cluster>, ClientError> {
        self.reached(&self.cluster, &self.settings.connection).await
    }

    /// For consumers of the cluster.
    pub(crate) fn consumer_properties(&self) -> Properties {
        self.settings.consumer.clone()
    }

    /// A consumer with these settings. All share connections, and what is known of the cluster.
    pub(crate) async fn consumer(&self, config: ConsumerConfig) -> Result<Consumer, ClientError> {
        Ok(Consumer::new(self.consumer_cluster().await?, config))
    }

    pub(crate) async fn consumer_cluster(&self) -> Result<Arc<Cluster>, ClientError> {
        self.reached(&self.consumers, &self.settings.consumer_connection).await.cloned()
    }

    /// Requests that come while another one connects wait for it, but each no longer than it would wait itself.
    async fn reached<'a>(&self, cluster: &'a OnceCell<Arc<Cluster>>, config: &ClientConfig) -> Result<&'a Arc<Cluster>, ClientError> {
        let clients = &self.settings;
        let connecting = cluster.get_or_try_init(|| Cluster::connect(config.clone()));
        let connected = tokio::time::timeout(clients.wait_max + CONNECT_GRACE, connecting).await;
        connected.unwrap_or_else(|_| {
            Err(ClientError::Unreachable {
                address: config.bootstrap_servers.join(","),
                reason: format!("no response within {} ms", clients.wait_max.as_millis()),
            })
        })
    }

    pub(crate) async fn admin(&self) -> Result<Admin, ClientError> {
        let admin = Admin::new(self.cluster().await?.clone());
        if !self.settings.checks_permissions || Instant::now() < *self.unrestricted_until.lock() {
            return Ok(admin);
        }
        // A lack of permission is never cached, so that a new ACL takes effect at once.
        let admin = Box::pin(admin.within_permissions(CONSOLE_PROBE_TIMEOUT)).await;
        if !admin.is_restricted() {
            *self.unrestricted_until.lock() = Instant::now() + PERMISSIONS_TRUSTED;
        }
        Ok(admin)
    }

    /// For checks of the cluster's health, which must not wait for the node that they are to report. If the shared connections are held
    /// up, it connects anew, as `dohle status` does.
    pub(crate) async fn responsive_admin(&self) -> Result<Admin, ClientError> {
        let shared = self.cluster().await?;
        if let Ok(Ok(_)) = tokio::time::timeout(RESPONSIVE_WITHIN, shared.refresh(Topics::None)).await {
            return self.admin().await;
        }
        let config = ClientConfig {
            request_timeout: CONSOLE_PROBE_TIMEOUT,
            ..self.settings.connection.clone()
        };
        let admin = Box::pin(Admin::connect(config)).await?;
        Ok(Box::pin(admin.within_permissions(CONSOLE_PROBE_TIMEOUT)).await)
    }

    pub(crate) async fn producer(&self) -> Result<&Producer, ClientError> {
        self.producer
            .get_or_try_init(async || {
                let mut properties = self.settings.producer.clone();
                properties.set_default("linger.ms", "0");
                properties.set_default("batch.size", "131072");
                properties.set_default("max.request.size", BODY_BYTES_MAX.to_string());
                properties.set_default("max.block.ms", TOPIC_WAIT_MAX.as_millis().to_string());
                properties.set_default("buffer.memory", (2 * BODY_BYTES_MAX).to_string());
                let config = ProducerConfig::from_properties(&properties).map_err(unusable)?;
                Ok(Producer::new(self.cluster().await?.clone(), config))
            })
            .await
    }

    /// Delivers what is on its way.
    pub(crate) async fn flush(&self) {
        if let Some(producer) = self.producer.get() {
            producer.flush().await;
        }
    }
}

fn unusable(error: impl std::fmt::Display) -> ClientError {
    ClientError::Incomplete(error.to_string())
}
