//! Keeps a connection to the transaction coordinator open. Dohle aborts the transaction of a disconnected producer without waiting for its
//! timeout.

use std::sync::{Arc, Weak};

use dohle_client_core::SOFTWARE_THAT_RETURNS;
use dohle_protocol::messages::api_versions::ApiVersionsRequest;
use parking_lot::Mutex;

use super::Transactions;
use crate::connection::Connection;
use crate::error::ClientError;
use crate::limits::COORDINATOR_LOOK_PAUSE;

/// The connection on which that was promised last.
#[derive(Default)]
pub(super) struct Presence(Mutex<Weak<Connection>>);

impl Presence {
    /// Before anything else is said to the coordinator on this connection.
    pub(super) async fn show(&self, connection: &Arc<Connection>) -> Result<(), ClientError> {
        if self.0.lock().as_ptr() == Arc::as_ptr(connection) {
            return Ok(());
        }
        let request = ApiVersionsRequest {
            client_software_name: SOFTWARE_THAT_RETURNS.to_owned(),
            client_software_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Default::default()
        };
        connection.call(&request).await?;
        *self.0.lock() = Arc::downgrade(connection);
        Ok(())
    }
}

/// Keeps the promise, until the producer is dropped.
pub(super) async fn keep(transactions: Weak<Transactions>) {
    loop {
        tokio::time::sleep(COORDINATOR_LOOK_PAUSE).await;
        let Some(transactions) = transactions.upgrade() else { return };
        let is_open = transactions.state.lock().can_abort();
        if is_open && let Err(error) = connect(&transactions).await {
            tracing::debug!("transactional.id {}: cannot reach the coordinator: {error}", transactions.id());
        }
    }
}

async fn connect(transactions: &Transactions) -> Result<(), ClientError> {
    let coordinator = &transactions.coordinator;
    let node = coordinator.node().await?;
    let attempt = async { transactions.presence.show(&coordinator.cluster().node(node).await?).await };
    attempt.await.inspect_err(|error| coordinator.heed(node, error))
}
