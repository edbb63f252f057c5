//! The server's side of a connection after the handshake, without the socket.
//!
//! rustls copies what it reads twice before it hands it out, which costs as much as the cipher. So it hands the connection over, through its
//! module `kernel`, and records are decrypted straight into the reader's memory, or else where they arrived. Handshake, ciphers and next
//! keys remain the work of the libraries. What is ours: where records end, their numbers, alerts, and when keys change.
//! The tests compare that with a server of rustls alone.

use std::collections::VecDeque;
use std::fmt;
use std::ops::Range;

use rustls::crypto::cipher::OutboundChunks;
use rustls::kernel::KernelConnection;
use rustls::pki_types::CertificateDer;
use rustls::server::{ServerConnectionData, UnbufferedServerConnection};
use rustls::{Error, ProtocolVersion};

pub(crate) mod grammar;
mod keys;
#[cfg(test)]
mod test_peers;
#[cfg(test)]
mod tests;

use grammar::{ALERT, CLOSE_NOTIFY, CONTENT_BYTES_MAX, DATA, FATAL, Grammar, HANDSHAKE, KEY_UPDATE, Meaning, Refusal, WARNING};
use keys::{OpeningKey, SealingKey};

/// What [`Session::open`] has found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Opened {
    /// The first record is not whole. Nothing has been changed.
    Incomplete,
    /// The first `length` bytes were a record. The application's bytes now lie at `data`, inside of them; there may be none.
    Record { length: usize, data: Range<usize> },
    /// The same, and the application's bytes are the first `count` of the room that was given.
    Delivered { length: usize, count: usize },
    /// The client has said that nothing more comes. It may still read.
    End,
}

/// The keys of a connection that [`Handshake`](crate::Handshake) has accepted. An error ends it for good, in both directions.
pub struct Session {
    /// Derives the next keys.
    schedule: KernelConnection<ServerConnectionData>,
    certificate: Option<CertificateDer<'static>>,
    grammar: Grammar,
    opening: OpeningKey,
    sealing: SealingKey,
    /// The client has asked for a next key. It is due before the next data, once for any number of wishes.
    owes_key: bool,
    has_heard_end: bool,
    has_said_end: bool,
    failure: Option<Error>,
    /// Whole records, in the order of their numbers.
    unsent: VecDeque<Vec<u8>>,
}

impl Session {
    pub(crate) fn new(connection: UnbufferedServerConnection) -> Result<Session, Error> {
        let certificate = connection.peer_certificates().and_then(<[_]>::first).cloned();
        let (secrets, schedule) = connection.dangerous_into_kernel_connection()?;
        let suite = schedule.negotiated_cipher_suite();
        Ok(Session {
            certificate,
            grammar: Grammar::new(schedule.protocol_version() == ProtocolVersion::TLSv1_3),
            opening: OpeningKey::new(suite, secrets.rx)?,
            sealing: SealingKey::new(suite, secrets.tx)?,
            schedule,
            owes_key: false,
            has_heard_end: false,
            has_said_end: false,
            failure: None,
            unsent: VecDeque::new(),
        })
    }

    /// What the client has proved to hold the key of.
    pub fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.certificate.as_ref()
    }

    /// Whether [`Session::open`] would find `received` incomplete.
    pub fn needs_more(&self, received: &[u8]) -> bool {
        self.failure.is_none() && !self.has_heard_end && self.grammar.whole_record(received) == Ok(None)
    }

    /// Decrypts the record that `received` begins with. `room` may be asked for memory of exactly a length, to spare the caller a copy;
    /// what it holds afterwards counts only as far as [`Opened::Delivered`] says.
    ///
    /// After an error, [`Session::unsent`] may hold an alert for the client.
    pub fn open<'a>(&mut self, received: &'a mut [u8], room: impl FnOnce(usize) -> Option<&'a mut [u8]>) -> Result<Opened, Error> {
        self.check()?;
        if self.has_heard_end {
            return Ok(Opened::End);
        }
        let Some(length) = self.grammar.whole_record(received).map_err(|refusal| self.refuse(refusal))? else {
            return Ok(Opened::Incomplete);
        };
        let start = received.as_ptr().addr();
        let (is_delivered, plain) = match self.opening.room_for(length).and_then(room) {
            Some(room) => (true, self.opening.open_into(&received[..length], room)),
            None => (false, self.opening.open(&mut received[..length])),
        };
        let plain = plain.map_err(|error| self.fail(error))?;
        let meaning = self.grammar.read(plain.typ.into(), plain.payload);
        let mut data = 0..0;
        match meaning.map_err(|refusal| self.refuse(refusal))? {
            Meaning::Data if is_delivered => {
                let count = plain.payload.len();
                return Ok(Opened::Delivered { length, count });
            }
            Meaning::Data => {
                let offset = plain.payload.as_ptr().addr() - start;
                data = offset..offset + plain.payload.len();
            }
            Meaning::Nothing => {}
            Meaning::NextKey { is_mutual } => {
                self.owes_key |= is_mutual;
                self.next_opening_key().map_err(|error| self.fail(error))?;
            }
            Meaning::End => {
                self.has_heard_end = true;
                return Ok(Opened::End);
            }
            Meaning::Failure(alert) => {
                self.has_said_end = true;
                return Err(self.fail(Error::AlertReceived(alert.into())));
            }
        }
        Ok(Opened::Record { length, data })
    }

    /// Encrypts the first `bytes_max` bytes of `parts` into [`Session::unsent`], and returns how many there were.
    pub fn seal(&mut self, parts: &[&[u8]], bytes_max: usize) -> Result<usize, Error> {
        self.check()?;
        if self.has_said_end {
            return Err(Error::General("the end of the connection has been announced".to_owned()));
        }
        let (mut left, _) = OutboundChunks::new(parts).split_at(bytes_max);
        let count = left.len();
        while !left.is_empty() {
            let content;
            (content, left) = left.split_at(CONTENT_BYTES_MAX);
            self.seal_data(content).map_err(|error| self.fail(error))?;
        }
        Ok(count)
    }

    /// Tells the client that nothing more comes. Reading goes on.
    pub fn say_end(&mut self) {
        self.say_last([WARNING, CLOSE_NOTIFY]);
    }

    /// The records that wait for the socket. Whoever sends them takes them from the front.
    pub fn unsent(&mut self) -> &mut VecDeque<Vec<u8>> {
        &mut self.unsent
    }

    fn seal_data(&mut self, content: OutboundChunks<'_>) -> Result<(), Error> {
        if self.owes_key || self.sealing.is_used_up() {
            if self.schedule.protocol_version() != ProtocolVersion::TLSv1_3 {
                self.say_end();
                return Err(Error::General("the key is used up, and TLS 1.2 has no next one".to_owned()));
            }
            let next = SealingKey::new(self.schedule.negotiated_cipher_suite(), self.schedule.update_tx_secret()?)?;
            self.unsent.push_back(self.sealing.seal(HANDSHAKE, KEY_UPDATE[..].into())?);
            (self.sealing, self.owes_key) = (next, false);
        }
        self.unsent.push_back(self.sealing.seal(DATA, content)?);
        self.grammar.note_sent();
        Ok(())
    }

    fn next_opening_key(&mut self) -> Result<(), Error> {
        self.opening = OpeningKey::new(self.schedule.negotiated_cipher_suite(), self.schedule.update_rx_secret()?)?;
        Ok(())
    }

    fn check(&self) -> Result<(), Error> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn refuse(&mut self, refusal: Refusal) -> Error {
        self.say_last([FATAL, refusal.alert]);
        self.fail(Error::General(refusal.reason.to_owned()))
    }

    fn fail(&mut self, error: Error) -> Error {
        let alert = match error {
            Error::DecryptError => grammar::BAD_RECORD_MAC,
            Error::PeerSentOversizedRecord => grammar::RECORD_OVERFLOW,
            Error::PeerMisbehaved(_) => grammar::UNEXPECTED_MESSAGE,
            _ => grammar::INTERNAL_ERROR,
        };
        self.say_last([FATAL, alert]);
        self.failure.insert(error).clone()
    }

    /// Only the first alert is sent, and nothing behind it.
    fn say_last(&mut self, alert: [u8; 2]) {
        if !std::mem::replace(&mut self.has_said_end, true) {
            self.unsent.extend(self.sealing.seal(ALERT, alert[..].into()).ok());
        }
    }
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let suite = self.schedule.negotiated_cipher_suite();
        f.debug_struct("Session").field("suite", &suite).finish_non_exhaustive()
    }
}
