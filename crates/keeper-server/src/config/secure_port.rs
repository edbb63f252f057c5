//! `secureClientPort` and ZooKeeper's `ssl.*`: the port at which clients speak TLS.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use dohle_tls::{ServerTls, TlsError, TlsSettings};

use super::Address;
use super::given::Given;
use super::resolve::{ReadFile, address};

const PORT: &str = "secureClientPort";
const HOST: &str = "secureClientPortAddress";
const CLIENT_AUTH: &str = "ssl.clientAuth";
const KEY_STORE: &str = "ssl.keyStore.location";
const TRUST_STORE: &str = "ssl.trustStore.location";

/// ZooKeeper's keys, and Kafka's for the same.
const KEYS: [(&str, &str); 10] = [
    (CLIENT_AUTH, "ssl.client.auth"),
    ("ssl.ciphersuites", "ssl.cipher.suites"),
    ("ssl.enabledProtocols", "ssl.enabled.protocols"),
    (KEY_STORE, "ssl.keystore.location"),
    ("ssl.keyStore.password", "ssl.keystore.password"),
    // A key has the password of its store.
    ("ssl.keyStore.password", "ssl.key.password"),
    ("ssl.keyStore.type", "ssl.keystore.type"),
    (TRUST_STORE, "ssl.truststore.location"),
    ("ssl.trustStore.password", "ssl.truststore.password"),
    ("ssl.trustStore.type", "ssl.truststore.type"),
];

/// Where clients connect with TLS, and how.
#[derive(Clone, PartialEq, Eq)]
pub struct SecurePort {
    /// `secureClientPort` and `secureClientPortAddress`.
    pub address: Address,
    /// By Kafka's keys.
    settings: BTreeMap<&'static str, String>,
}

impl SecurePort {
    pub(super) fn read(given: &mut Given, read: ReadFile<'_>) -> Option<SecurePort> {
        if !given.has(PORT) {
            if given.has(HOST) || given.has(KEY_STORE) {
                let key = if given.has(HOST) { HOST } else { KEY_STORE };
                given.warn(key, format!("without {PORT} no connection is encrypted"));
            }
            return None;
        }
        let mut settings = BTreeMap::new();
        for (key, kafkas) in KEYS {
            let value = password_in_file(given, key, read).or_else(|| given.text(key).map(str::to_owned));
            settings.extend(value.map(|value| (kafkas, value)));
        }
        let client_auth = client_auth(given);
        settings.insert("ssl.client.auth", client_auth.to_owned());
        if given.text(KEY_STORE).is_none() {
            given.refuse(PORT, format!("{KEY_STORE} must name the file with the certificate and its key"));
        }
        // The system's authorities vouch for everybody who has a domain.
        if client_auth != "none" && given.text(TRUST_STORE).is_none() {
            let reason = format!("{TRUST_STORE} must name the authorities of clients, unless {CLIENT_AUTH}=none");
            given.refuse(PORT, reason);
        }
        let address = address(given, HOST, PORT, 0);
        let port = SecurePort { address, settings };
        given.faults.extend(port.tls_settings().err().map(in_zookeepers_words));
        Some(port)
    }

    /// Reads the stores. The error names the key.
    pub(crate) fn tls(&self) -> Result<ServerTls, String> {
        self.tls_settings().and_then(ServerTls::new).map_err(in_zookeepers_words)
    }

    fn tls_settings(&self) -> Result<TlsSettings, TlsError> {
        TlsSettings::read(&mut |key| self.settings.get(key).cloned())
    }
}

/// Without the passwords.
impl fmt::Debug for SecurePort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecurePort").field("address", &self.address).finish_non_exhaustive()
    }
}

/// As Kafka calls it.
fn client_auth(given: &mut Given) -> &'static str {
    match given.text(CLIENT_AUTH).unwrap_or("need").to_ascii_lowercase().as_str() {
        "none" => return "none",
        "want" => return "requested",
        "need" => {}
        _ => given.refuse(CLIENT_AUTH, "it must be need, want or none"),
    }
    "required"
}

/// What the file of `ssl.keyStore.passwordPath` or its like holds, if `key` is that of a password.
fn password_in_file(given: &mut Given, key: &str, read: ReadFile<'_>) -> Option<String> {
    let key = format!("{key}Path");
    let found = read(Path::new(given.text(&key)?));
    let bytes = found.map_err(|error| given.refuse(&key, error)).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
}

/// A text of the `tls` crate, with the keys that the operator has written.
pub(crate) fn in_zookeepers_words(text: impl fmt::Display) -> String {
    let text = text.to_string().replace("ssl.client.auth=required", "ssl.clientAuth=need");
    KEYS.iter().fold(text, |text, (key, kafkas)| text.replace(kafkas, key))
}
