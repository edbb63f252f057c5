//! Manages mirrors, an extension of Kafka's protocol.

use std::time::Duration;

use dohle_protocol::messages::mirror::{MIRROR_LEVEL, MirrorRequest, MirrorStatus};

use super::Admin;
use crate::connection::Connection;
use crate::error::ClientError;

/// Whether the server is a Dohle whose metadata can hold mirrors.
pub fn supports_mirrors(connection: &Connection) -> bool {
    connection
        .versions()
        .features
        .get("dohle.metadata")
        .is_some_and(|level| *level >= MIRROR_LEVEL)
}

impl Admin {
    /// Returns all mirrors; none for a cluster that does not support them. Requires Describe permission on the cluster.
    pub async fn describe_mirrors(&self) -> Result<Vec<MirrorStatus>, ClientError> {
        if !supports_mirrors(&*self.cluster.any().await?) {
            return Ok(Vec::new());
        }
        self.mirror(&MirrorRequest::default()).await
    }

    /// Runs an operation on a mirror, and returns the state afterwards. Every operation can be repeated after an error.
    pub async fn mirror(&self, request: &MirrorRequest) -> Result<Vec<MirrorStatus>, ClientError> {
        let connection = self.cluster.any().await?;
        if !supports_mirrors(&connection) {
            return Err(ClientError::Incomplete(format!(
                "{} does not support mirrors. They need Dohle 0.4.0 on every node, and then: dohle features upgrade --feature \
                 dohle.metadata={MIRROR_LEVEL}",
                connection.address()
            )));
        }
        let timeout = Duration::from_millis(request.timeout_ms.unsigned_abs().into()) + self.cluster.config().request_timeout;
        let response = connection.start(request, 0, timeout).await?.wait().await?;
        ClientError::check(response.error_code, response.error_message)?;
        Ok(response.mirrors)
    }
}
