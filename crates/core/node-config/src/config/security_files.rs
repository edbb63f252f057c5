//! Finds the keys, certificates and revocation lists that a running node has stopped reloading, and that would prevent its next start.
//! Also lists how long the certificates in use are valid.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use dohle_tls::{ServerTls, Validity};
use parking_lot::Mutex;

use super::NodeConfig;

/// Each is a sentence that names the setting or the file.
#[derive(Debug, Default)]
pub struct FileProblems {
    pub unusable: BTreeSet<String>,
    /// Lists that are enforced, but lack revocations.
    pub crls: BTreeSet<String>,
    pub certificates: Vec<(CertificateUse, Validity)>,
}

/// Where a node presents a certificate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CertificateUse {
    Listener(String),
    /// The HTTP server whose settings have this prefix.
    Http(&'static str),
    /// On connections to other nodes.
    Outgoing,
}

impl FileProblems {
    fn add_certificates(&mut self, usage: &CertificateUse, validities: Vec<Validity>) {
        self.certificates
            .extend(validities.into_iter().map(|validity| (usage.clone(), validity)));
    }
}

type Check = Arc<dyn Fn(&mut FileProblems) + Send + Sync>;

/// The checks of all such files of a node, including those of its HTTP servers.
#[derive(Default)]
pub struct SecurityFiles(Mutex<Vec<Check>>);

impl SecurityFiles {
    /// `prefix` precedes `ssl.` in the names of the server's settings.
    pub fn add_server(&self, prefix: &'static str, tls: Arc<ServerTls>) {
        self.add_server_for(CertificateUse::Http(prefix), prefix, tls);
    }

    fn add_server_for(&self, usage: CertificateUse, prefix: &'static str, tls: Arc<ServerTls>) {
        self.add(move |found| {
            found
                .unusable
                .extend(tls.unusable_files().iter().map(|error| format!("{prefix}{error}")));
            found.crls.extend(tls.crl_problems());
            found.add_certificates(&usage, tls.validities());
        });
    }

    pub(super) fn add(&self, check: impl Fn(&mut FileProblems) + Send + Sync + 'static) {
        self.0.lock().push(Arc::new(check));
    }

    pub(super) fn add_listeners(&self, config: &NodeConfig) {
        for listener in config.listeners.clients.iter().chain(&config.listeners.controllers) {
            if let Some(tls) = &listener.security.tls {
                self.add_server_for(CertificateUse::Listener(listener.name.to_string()), "", Arc::clone(tls));
            }
            if let Some(rules) = listener.security.sasl.clone().filter(|rules| rules.tokens.is_some()) {
                self.add(move |found| found.unusable.extend(rules.tokens.as_ref().and_then(|it| it.keys.unusable_file())));
            }
        }
        for tls in [&config.outgoing.to_brokers.tls, &config.outgoing.to_controllers.tls]
            .into_iter()
            .flatten()
        {
            let tls = Arc::clone(tls);
            self.add(move |found| {
                found.unusable.extend(tls.unusable_files().map(|error| error.to_string()));
                found.add_certificates(&CertificateUse::Outgoing, tls.validities());
            });
        }
    }

    pub fn is_empty(&self) -> bool {
        self.0.lock().is_empty()
    }

    /// Reads the files that have changed. Blocks.
    pub fn check(&self) -> FileProblems {
        let (checks, mut found) = (self.0.lock().clone(), FileProblems::default());
        checks.iter().for_each(|check| check(&mut found));
        found
    }
}

impl fmt::Debug for SecurityFiles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SecurityFiles").finish_non_exhaustive()
    }
}
