//! Clients for the tests of a session: one of rustls, and one that has the keys and sends whatever it is told to.

use std::io::Read;
use std::sync::{Arc, LazyLock};

use rustls::client::{ClientConnectionData, UnbufferedClientConnection};
use rustls::kernel::KernelConnection;
use rustls::unbuffered::ConnectionState;
use rustls::{ClientConfig, ClientConnection, ConnectionCommon, Error};

use super::keys::SealingKey;
use super::{Opened, Session};
use crate::test_certificates::Authority;
use crate::tests::{client, server};
use crate::{ServerTls, server_name};

/// Each way in which a record can be protected.
pub(super) const SUITES: [&str; 6] = [
    "TLS_AES_128_GCM_SHA256",
    "TLS_AES_256_GCM_SHA384",
    "TLS_CHACHA20_POLY1305_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256",
    "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384",
    "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256",
];

/// A reader's room for no record, for short ones, and for all.
pub(super) const ROOMS: [usize; 3] = [0, 4, 1 << 15];

pub(super) const OF_13: &str = SUITES[0];
pub(super) const OF_12: &str = SUITES[3];

static AUTHORITY: LazyLock<Authority> = LazyLock::new(|| Authority::new("one"));

/// It asks for certificates.
pub(super) static SERVER: LazyLock<ServerTls> = LazyLock::new(|| {
    let more = [("ssl.client.auth", "required"), ("ssl.truststore.certificates", &AUTHORITY.pem)];
    server(&AUTHORITY.sign("broker", &["localhost"]), &more)
});

pub(super) fn config(suite: &str) -> ClientConfig {
    let client = client(&AUTHORITY.pem, Some(&AUTHORITY.sign("alice", &[])), &[("ssl.cipher.suites", suite)]);
    ClientConfig::clone(client.connector().config())
}

pub(super) fn dial(config: ClientConfig) -> ClientConnection {
    let mut client = ClientConnection::new(Arc::new(config), server_name("localhost").unwrap()).unwrap();
    client.set_buffer_limit(None);
    client
}

/// Does the handshake, `piece` bytes at a time. Also returns what the client has sent behind it.
pub(super) fn accept(client: &mut ClientConnection, piece: usize) -> (Session, Vec<u8>) {
    let mut handshake = SERVER.handshake().unwrap();
    for _ in 0..3 {
        let (mut answer, mut is_done) = (Vec::new(), false);
        for bytes in sent_by(client).chunks(piece) {
            is_done = handshake.advance(bytes, &mut answer).unwrap();
        }
        assert_eq!(give(client, &answer), (vec![], Ok(false)));
        if is_done {
            return handshake.finish().unwrap();
        }
    }
    panic!("the handshake does not end")
}

pub(super) fn connected(suite: &str) -> (ClientConnection, Session) {
    let mut client = dial(config(suite));
    let (session, _) = accept(&mut client, usize::MAX);
    (client, session)
}

pub(super) fn sent_by<Side>(connection: &mut ConnectionCommon<Side>) -> Vec<u8> {
    let mut bytes = Vec::new();
    while connection.wants_write() {
        connection.write_tls(&mut bytes).unwrap();
    }
    bytes
}

pub(super) fn unsent(session: &mut Session) -> Vec<u8> {
    session.unsent().drain(..).flatten().collect()
}

/// The data that have arrived, and then whether the end has been announced.
pub(super) type Heard = (Vec<u8>, Result<bool, Error>);

/// What rustls makes of `bytes`.
pub(super) fn give<Side>(connection: &mut ConnectionCommon<Side>, mut bytes: &[u8]) -> Heard {
    let (mut data, mut end) = (Vec::new(), Ok(false));
    while !bytes.is_empty() && end == Ok(false) {
        connection.read_tls(&mut bytes).unwrap();
        end = connection.process_new_packets().map(|state| state.peer_has_closed());
        // It fails when nothing more is there.
        let _ = connection.reader().read_to_end(&mut data);
    }
    (data, end)
}

/// What a session makes of `bytes` in place.
pub(super) fn open_all(session: &mut Session, bytes: &mut [u8]) -> Heard {
    open_all_with(session, bytes, 0)
}

/// The same for a reader with so much room.
pub(super) fn open_all_with(session: &mut Session, mut bytes: &mut [u8], room: usize) -> Heard {
    let (mut all, mut room) = (Vec::new(), vec![0; room]);
    loop {
        let needs_more = session.needs_more(bytes);
        let opened = session.open(bytes, |count| room.get_mut(..count));
        assert_eq!(needs_more, opened == Ok(Opened::Incomplete));
        let (length, data) = match opened {
            Ok(Opened::Record { length, data }) => (length, &bytes[data]),
            Ok(Opened::Delivered { length, count }) => (length, &room[..count]),
            other => return (all, other.map(|opened| opened == Opened::End)),
        };
        all.extend(data);
        bytes = &mut bytes[length..];
    }
}

/// A client that obeys no rule once it is in.
pub(super) struct Forger {
    schedule: KernelConnection<ClientConnectionData>,
    key: SealingKey,
}

impl Forger {
    /// `server` answers what the client sends.
    pub(super) fn connect(suite: &str, mut server: impl FnMut(&[u8]) -> Vec<u8>) -> Forger {
        let mut config = config(suite);
        config.enable_secret_extraction = true;
        let mut client = UnbufferedClientConnection::new(Arc::new(config), server_name("localhost").unwrap()).unwrap();
        let mut received = Vec::new();
        loop {
            let status = client.process_tls_records(&mut received);
            let (done, mut answer) = (status.discard, Vec::new());
            match status.state.unwrap() {
                ConnectionState::EncodeTlsData(mut data) => {
                    let mut bytes = vec![0; 1 << 16];
                    let count = data.encode(&mut bytes).unwrap();
                    answer = server(&bytes[..count]);
                }
                ConnectionState::TransmitTlsData(data) => data.done(),
                ConnectionState::WriteTraffic(_) => break,
                other => panic!("{other:?}"),
            }
            received.drain(..done);
            received.extend(answer);
        }
        let (secrets, schedule) = client.dangerous_into_kernel_connection().unwrap();
        let key = SealingKey::new(schedule.negotiated_cipher_suite(), secrets.tx).unwrap();
        Forger { schedule, key }
    }

    pub(super) fn with_session(suite: &str) -> (Forger, Session) {
        let mut handshake = SERVER.handshake().unwrap();
        let forger = Forger::connect(suite, |bytes| {
            let mut answer = Vec::new();
            handshake.advance(bytes, &mut answer).unwrap();
            answer
        });
        (forger, handshake.finish().unwrap().0)
    }

    pub(super) fn record(&mut self, kind: u8, content: &[u8]) -> Vec<u8> {
        self.key.seal(kind, content.into()).unwrap()
    }

    /// TLS 1.2 has none.
    pub(super) fn next_key(&mut self) {
        if let Ok(secrets) = self.schedule.update_tx_secret() {
            self.key = SealingKey::new(self.schedule.negotiated_cipher_suite(), secrets).unwrap();
        }
    }
}
