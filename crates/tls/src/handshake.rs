//! The server's side of a handshake, without the socket. rustls does it, and is shown no byte behind its end.

use std::fmt;
use std::sync::Arc;

use rustls::server::UnbufferedServerConnection;
use rustls::unbuffered::{ConnectionState, EncodeError};
use rustls::{Error, InvalidMessage, ServerConfig};

use crate::session::Session;
use crate::session::grammar::{DATA, HEADER_BYTES, RECORD_BYTES_MAX, record_bytes};

/// The records of one message, which are kept until it is whole. rustls takes messages of up to 64 KiB.
const KEPT_BYTES_MAX: usize = (64 << 10) + RECORD_BYTES_MAX;

/// From [`ServerTls::handshake`](crate::ServerTls::handshake) to a [`Session`].
pub struct Handshake {
    connection: UnbufferedServerConnection,
    /// What has come and is still needed.
    received: Vec<u8>,
    /// The whole records at the front of that which rustls has seen.
    seen: usize,
}

impl Handshake {
    pub(crate) fn new(config: Arc<ServerConfig>) -> Result<Handshake, Error> {
        Ok(Handshake {
            connection: UnbufferedServerConnection::new(config)?,
            received: Vec::new(),
            seen: 0,
        })
    }

    /// Takes the next bytes of the client, and appends to `answer` what the client is to get: after an error, an alert.
    /// True: the handshake is done.
    pub fn advance(&mut self, bytes: &[u8], answer: &mut Vec<u8>) -> Result<bool, Error> {
        self.received.extend(bytes);
        while self.connection.is_handshaking() {
            let Some(length) = record_bytes(&self.received[self.seen..]) else {
                return Ok(false);
            };
            let end = self.seen + length;
            let is_whole = end <= self.received.len();
            // rustls skips early data, and goes through all of them again each time. It limits that by their bytes, and these have none.
            if length == HEADER_BYTES && self.received[self.seen] == DATA {
                return Err(InvalidMessage::InvalidEmptyPayload.into());
            }
            if end > KEPT_BYTES_MAX {
                return Err(InvalidMessage::HandshakePayloadTooLarge.into());
            }
            if !is_whole {
                // Whoever speaks no TLS is known by the header.
                return if self.seen == 0 {
                    self.show(HEADER_BYTES, answer).map(|_| false)
                } else {
                    Ok(false)
                };
            }
            let done = self.show(end, answer)?;
            self.received.drain(..done);
            self.seen = end - done;
        }
        Ok(true)
    }

    /// The session, and what the client has sent behind the handshake, still encrypted. Fails unless the handshake is done.
    pub fn finish(self) -> Result<(Session, Vec<u8>), Error> {
        Ok((Session::new(self.connection)?, self.received))
    }

    /// Lets rustls work on the first `shown` bytes until it needs more. Returns how many of them it is done with.
    fn show(&mut self, shown: usize, answer: &mut Vec<u8>) -> Result<usize, Error> {
        let (mut done, mut failure) = (0, None);
        while failure.is_none() || self.connection.wants_write() {
            let status = self.connection.process_tls_records(&mut self.received[done..shown]);
            done += status.discard;
            match status.state {
                Ok(ConnectionState::EncodeTlsData(mut data)) => {
                    if let Err(EncodeError::InsufficientSize(needed)) = data.encode(&mut []) {
                        let start = answer.len();
                        answer.resize(start + needed.required_size, 0);
                        data.encode(&mut answer[start..])
                            .map_err(|error| Error::General(error.to_string()))?;
                    }
                }
                Ok(ConnectionState::TransmitTlsData(data)) => data.done(),
                Ok(ConnectionState::BlockedHandshake | ConnectionState::WriteTraffic(_)) => break,
                // Data and ends come in records of their own, behind the last that is shown.
                Ok(_) => return Err(Error::HandshakeNotComplete),
                Err(error) if failure.is_none() => failure = Some(error),
                Err(_) => break,
            }
        }
        failure.map_or(Ok(done), Err)
    }
}

impl fmt::Debug for Handshake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handshake").finish_non_exhaustive()
    }
}
