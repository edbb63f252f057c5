//! Sends a request to the KDCs of a realm over TCP, and takes the first reply.

use std::io;

use dohle_service::{host_port, system};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::{SERVICE_UNAVAILABLE, error_code};
use crate::config::Krb5Config;
use crate::error::{KerberosError, Result};
use crate::limits::{KDC_STAGGER, KDC_TIMEOUT, TOKEN_BYTES_MAX};

/// Tries the KDCs in their order. The next one is asked when one fails or is slow.
pub(super) async fn exchange(config: &Krb5Config, realm: &str, request: &[u8]) -> Result<Vec<u8>> {
    let (mut kdcs, mut attempts, mut failures) = (config.kdcs(realm)?.into_iter(), JoinSet::new(), Vec::new());
    loop {
        if let Some((host, port)) = kdcs.next() {
            let frame = [&(request.len() as u32).to_be_bytes(), request].concat();
            attempts.spawn(async move {
                let reply = timeout(KDC_TIMEOUT, call(&host, port, &frame)).await;
                let reply = reply.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
                reply.map_err(|error| format!("{}: {error}", host_port::join(&host, port)))
            });
        }
        let Ok(finished) = timeout(KDC_STAGGER, attempts.join_next()).await else {
            continue;
        };
        match finished.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string()))) {
            Some(Ok(reply)) => return Ok(reply),
            Some(Err(failure)) => failures.push(failure),
            None => return Err(KerberosError::new(format!("cannot reach any KDC over TCP ({})", failures.join("; "))).transient()),
        }
    }
}

async fn call(host: &str, port: u16, frame: &[u8]) -> io::Result<Vec<u8>> {
    let mut socket = system::connect((host, port)).await?.into_tcp()?;
    socket.write_all(frame).await?;
    let length = socket.read_u32().await? as usize;
    if !(1..=TOKEN_BYTES_MAX).contains(&length) {
        return Err(io::Error::other("the server is not a KDC"));
    }
    let mut reply = vec![0; length];
    socket.read_exact(&mut reply).await?;
    match error_code(&reply) {
        Some(SERVICE_UNAVAILABLE) => Err(io::Error::other("service unavailable")),
        _ => Ok(reply),
    }
}
