//! The validity periods of the certificates that one side presents.

use rustls::pki_types::CertificateDer;

use crate::rotation::Credentials;
use crate::{ClientTls, ServerTls, certificate, subject};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Validity {
    pub subject: String,
    /// Whether the certificate is that of an intermediate authority.
    pub is_issuer: bool,
    /// In seconds since 1970.
    pub not_before_s: i64,
    pub not_after_s: i64,
}

impl Credentials {
    /// A root in the chain is left out, because the peer uses its own copy.
    fn validities(&self) -> Vec<Validity> {
        let validity = |(index, encoded): (usize, &CertificateDer<'static>)| {
            let parsed = certificate::parse(encoded)?;
            let is_root = index > 0 && parsed.subject().as_raw() == parsed.issuer().as_raw();
            (!is_root).then(|| Validity {
                subject: subject::of(encoded).unwrap_or_default(),
                is_issuer: index > 0,
                not_before_s: parsed.validity().not_before.timestamp(),
                not_after_s: parsed.validity().not_after.timestamp(),
            })
        };
        self.chain.iter().enumerate().filter_map(validity).collect()
    }
}

impl ServerTls {
    /// The certificates that new connections get, the server's own first.
    pub fn validities(&self) -> Vec<Validity> {
        self.current.get().credentials.validities()
    }
}

impl ClientTls {
    /// The certificates that the client presents, its own first.
    pub fn validities(&self) -> Vec<Validity> {
        self.current.get().credentials.validities()
    }
}
