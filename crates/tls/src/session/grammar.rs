//! What a client may send once the handshake is over: RFC 8446, sections 4.6.3, 5 and 6; RFC 5246, sections 6.2 and 7.2.
//!
//! This file knows no keys and no other file, so the fuzz target `tls_records` compiles it alone.

/// Type, version and length.
pub(crate) const HEADER_BYTES: usize = 5;

/// What one record holds before it is encrypted.
pub(crate) const CONTENT_BYTES_MAX: usize = 1 << 14;

/// The longest record with its header (RFC 5246, section 6.2.3).
pub const RECORD_BYTES_MAX: usize = HEADER_BYTES + CONTENT_BYTES_MAX + 2048;

/// Records in a row that bring no data. They cost time, and no quota counts them. BoringSSL and rustls allow as many.
pub(crate) const IDLE_RECORDS_MAX: u8 = 32;

/// A client may send a KeyUpdate for each record that is on its way to it: 1 GiB of full ones is the largest answer to a Fetch.
const EXCUSED_UPDATES_MAX: u32 = 1 << 16;

/// The types of records.
pub(crate) const ALERT: u8 = 21;
pub(crate) const HANDSHAKE: u8 = 22;
pub(crate) const DATA: u8 = 23;

/// The levels of alerts.
pub(crate) const WARNING: u8 = 1;
pub(crate) const FATAL: u8 = 2;

/// The alerts.
pub(crate) const CLOSE_NOTIFY: u8 = 0;
pub(crate) const UNEXPECTED_MESSAGE: u8 = 10;
pub(crate) const BAD_RECORD_MAC: u8 = 20;
pub(crate) const RECORD_OVERFLOW: u8 = 22;
const HANDSHAKE_FAILURE: u8 = 40;
const ILLEGAL_PARAMETER: u8 = 47;
const DECODE_ERROR: u8 = 50;
pub(crate) const INTERNAL_ERROR: u8 = 80;
const USER_CANCELED: u8 = 90;

/// The message that announces the next key, and asks for none in return. With 1 as its last byte it asks for one.
pub(crate) const KEY_UPDATE: [u8; 5] = [24, 0, 0, 1, 0];

/// Why the connection ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Refusal {
    /// What the client is told.
    pub(crate) alert: u8,
    /// What the operator is told, about the client.
    pub(crate) reason: &'static str,
}

fn refuse<T>(alert: u8, reason: &'static str) -> Result<T, Refusal> {
    Err(Refusal { alert, reason })
}

/// What a decrypted record says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// Its content is the application's, and not empty.
    Data,
    /// Nothing follows from it.
    Nothing,
    /// The records behind it have the next key. `is_mutual`: the client wants that of the server, too.
    NextKey { is_mutual: bool },
    /// The client has sent all that it had.
    End,
    /// The client gives up, with this alert.
    Failure(u8),
}

/// The length of the record that `bytes` begin with, header included. `None`: the header is not whole.
pub(crate) fn record_bytes(bytes: &[u8]) -> Option<usize> {
    let [.., high, low] = *bytes.first_chunk::<HEADER_BYTES>()?;
    Some(HEADER_BYTES + usize::from(u16::from_be_bytes([high, low])))
}

/// The rules for one connection.
#[derive(Debug)]
pub(crate) struct Grammar {
    is_13: bool,
    /// How many bytes of a [`KEY_UPDATE`] have come: it may be spread over records.
    begun: usize,
    idle_records: u8,
    /// How many KeyUpdates do not count as idle: one for each record that was sent. When Java 17 has read 2^37 bytes with a key, it answers
    /// every record with one, until the next key reaches it.
    excused_updates: u32,
}

impl Grammar {
    /// For TLS 1.3, or else for 1.2.
    pub(crate) fn new(is_13: bool) -> Grammar {
        Grammar {
            is_13,
            begun: 0,
            idle_records: 0,
            excused_updates: 0,
        }
    }

    /// A record of data goes to the client.
    pub(crate) fn note_sent(&mut self) {
        self.excused_updates = EXCUSED_UPDATES_MAX.min(self.excused_updates + 1);
    }

    /// The length of the record that `bytes` begin with, once all of it is there. A wrong header is refused at once.
    pub(crate) fn whole_record(&self, bytes: &[u8]) -> Result<Option<usize>, Refusal> {
        let Some(length) = record_bytes(bytes) else {
            return Ok(None);
        };
        // TLS 1.3 hides the type inside.
        if !(bytes[0] == DATA || !self.is_13 && matches!(bytes[0], ALERT | HANDSHAKE)) {
            return refuse(
                UNEXPECTED_MESSAGE,
                "it sent a record of a type that is not expected after the handshake",
            );
        }
        if bytes[1..3] != [3, 3] {
            return refuse(DECODE_ERROR, "it sent a record of another version");
        }
        if length > RECORD_BYTES_MAX {
            return refuse(RECORD_OVERFLOW, "it sent a record of more than 16 KiB");
        }
        Ok((length <= bytes.len()).then_some(length))
    }

    /// Takes the next record, decrypted and found genuine.
    pub(crate) fn read(&mut self, kind: u8, content: &[u8]) -> Result<Meaning, Refusal> {
        let meaning = match kind {
            HANDSHAKE if self.is_13 => self.key_update(content)?,
            HANDSHAKE => return refuse(HANDSHAKE_FAILURE, "it began a second handshake"),
            _ if self.begun > 0 => return refuse(UNEXPECTED_MESSAGE, "it sent something else in the middle of a KeyUpdate"),
            DATA if content.is_empty() => Meaning::Nothing,
            DATA => Meaning::Data,
            ALERT => self.alert(content)?,
            _ => return refuse(UNEXPECTED_MESSAGE, "it sent a record of an unknown type"),
        };
        match meaning {
            Meaning::Data => self.idle_records = 0,
            Meaning::End | Meaning::Failure(_) => {}
            Meaning::NextKey { .. } if self.excused_updates > 0 => self.excused_updates -= 1,
            _ if self.idle_records == IDLE_RECORDS_MAX => return refuse(UNEXPECTED_MESSAGE, "it sent many records without data"),
            _ => self.idle_records += 1,
        }
        Ok(meaning)
    }

    fn alert(&self, content: &[u8]) -> Result<Meaning, Refusal> {
        match *content {
            [WARNING | FATAL, CLOSE_NOTIFY] => Ok(Meaning::End),
            // Java says this before each `close_notify`.
            [WARNING, USER_CANCELED] => Ok(Meaning::Nothing),
            [WARNING, _] if !self.is_13 => Ok(Meaning::Nothing),
            [WARNING | FATAL, alert] => Ok(Meaning::Failure(alert)),
            _ => refuse(DECODE_ERROR, "it sent an alert that cannot be read"),
        }
    }

    /// No other message of the handshake may come, for the server never asks for a certificate later.
    fn key_update(&mut self, content: &[u8]) -> Result<Meaning, Refusal> {
        let expected = &KEY_UPDATE[self.begun..KEY_UPDATE.len() - 1];
        let (head, rest) = content.split_at(content.len().min(expected.len()));
        if content.is_empty() || !expected.starts_with(head) {
            return refuse(UNEXPECTED_MESSAGE, "it sent a message of the handshake after its end");
        }
        self.begun += head.len();
        let is_mutual = match rest {
            [] => return Ok(Meaning::Nothing),
            [wish @ (0 | 1)] => *wish == 1,
            [_] => return refuse(ILLEGAL_PARAMETER, "it sent a KeyUpdate that cannot be read"),
            _ => return refuse(UNEXPECTED_MESSAGE, "it went on with the old key behind a KeyUpdate"),
        };
        self.begun = 0;
        Ok(Meaning::NextKey { is_mutual })
    }
}
