//! TLS for clients and servers: loads the keys and certificates that Kafka's `ssl.*` settings name, and configures rustls with them.
//!
//! Start with [`TlsSettings`], which become a [`ServerTls`] or a [`ClientTls`]. Both notice when their files have changed.
//! An [`Authority`] makes such files.

mod authority;
mod ber;
mod certificate;
mod certified_hosts;
mod client;
#[cfg(test)]
mod connection_tests;
mod crl;
mod der;
mod failure;
#[doc(hidden)]
pub mod fuzzing;
mod jks;
mod key_limit;
mod limits;
mod p12;
mod p12_kdf;
mod path;
mod pbe;
mod pem;
mod principal_rules;
mod probe;
mod public_roots;
mod revocation;
mod rotation;
mod server;
mod settings;
mod signature;
mod stores;
mod subject;
#[cfg(test)]
mod test_certificates;
#[cfg(test)]
mod tests;
mod trust;
mod validity;
mod watched;

pub use authority::Authority;
pub use certificate::is_issued_for;
pub use client::{ClientTls, server_name};
pub use failure::{Failure, explain};
pub use limits::RECORD_BYTES_MAX;
pub use principal_rules::UnmappedSubject;
pub use probe::{CertificateProbe, SeenCertificate};
pub use revocation::{Revocable, RevocationCheck};
pub use rotation::AllowedChanges;
pub use server::ServerTls;
pub use settings::{TlsError, TlsSettings};
pub use subject::of as subject_of;
pub use tokio_rustls;
pub use validity::Validity;
