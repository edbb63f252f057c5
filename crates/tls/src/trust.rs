//! Whom this side believes: certificates that lead to an authority in the trust store, or that stand in it themselves. As in Java a certificate there that is
//! no authority vouches for itself alone.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};

use crate::witness::Witness;
use crate::{certificate, old_certificates};

/// The certificates of a trust store.
#[derive(Debug)]
struct Trust {
    certificates: Vec<CertificateDer<'static>>,
    /// Those among them that may sign others.
    authorities: Arc<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Trust {
    fn new(certificates: Vec<CertificateDer<'static>>, provider: &CryptoProvider) -> Trust {
        let may_sign =
            |certificate: &&CertificateDer<'_>| certificate::parse(certificate).is_some_and(|it| old_certificates::may_sign(&it));
        Trust {
            authorities: Arc::new(store(certificates.iter().filter(may_sign))),
            algorithms: provider.signature_verification_algorithms,
            certificates,
        }
    }

    /// Whether a certificate is good that leads to nobody by the rules of today.
    fn knows(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
        let Some(parsed) = certificate::parse(certificate) else {
            return false;
        };
        let stands_there = self.certificates.contains(certificate);
        let is_signed = || {
            let mut issuers = self.certificates.iter();
            issuers.any(|issuer| old_certificates::is_signed_by(certificate, issuer, &self.algorithms))
        };
        certificate::is_valid_at(&parsed, now.as_secs()) && (stands_there || old_certificates::is_old(&parsed) && is_signed())
    }

    fn verify_tls12(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match certificate::parse(shown).filter(old_certificates::is_old) {
            Some(old) => old_certificates::verify_tls12_signature(message, &old, signed, &self.algorithms)
                .map(|()| HandshakeSignatureValid::assertion()),
            None => verify_tls12_signature(message, shown, signed, &self.algorithms),
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        match certificate::parse(shown).filter(old_certificates::is_old) {
            Some(old) => old_certificates::verify_tls13_signature(message, &old, signed, &self.algorithms)
                .map(|()| HandshakeSignatureValid::assertion()),
            None => verify_tls13_signature(message, shown, signed, &self.algorithms),
        }
    }
}

/// Believes servers.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    trust: Trust,
    /// Whether a certificate must be for the host that was dialled.
    checks_names: bool,
    /// It is shown the certificates in place of any check.
    witness: Option<Arc<Witness>>,
    /// It judges the certificates that lead to nobody here.
    other: Option<Box<ServerVerifier>>,
}

impl ServerVerifier {
    pub(crate) fn new(certificates: Vec<CertificateDer<'static>>, checks_names: bool, provider: &CryptoProvider) -> ServerVerifier {
        let trust = Trust::new(certificates, provider);
        ServerVerifier {
            trust,
            checks_names,
            witness: None,
            other: None,
        }
    }

    pub(crate) fn or(mut self, other: Option<ServerVerifier>) -> ServerVerifier {
        self.other = other.map(Box::new);
        self
    }

    pub(crate) fn believing_all(witness: Arc<Witness>, provider: &CryptoProvider) -> ServerVerifier {
        ServerVerifier {
            witness: Some(witness),
            ..ServerVerifier::new(Vec::new(), false, provider)
        }
    }

    fn verify_name(&self, end_entity: &CertificateDer<'_>, name: &ServerName<'_>) -> Result<(), Error> {
        if !self.checks_names {
            return Ok(());
        }
        let parsed = certificate::parse(end_entity).ok_or(CertificateError::BadEncoding)?;
        if let ServerName::DnsName(host) = name
            && certificate::common_name_is(&parsed, host.as_ref())
        {
            return Ok(());
        }
        if old_certificates::is_old(&parsed) {
            return Err(CertificateError::NotValidForName.into());
        }
        verify_server_name(&ParsedCertificate::try_from(end_entity)?, name)
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if let Some(witness) = &self.witness {
            witness.see(end_entity, intermediates);
            return Ok(ServerCertVerified::assertion());
        }
        let Trust {
            authorities, algorithms, ..
        } = &self.trust;
        let parsed = ParsedCertificate::try_from(end_entity);
        let leads_there =
            parsed.and_then(|parsed| verify_server_cert_signed_by_trust_anchor(&parsed, authorities, intermediates, now, algorithms.all));
        if let Err(error) = leads_there
            && !self.trust.knows(end_entity, now)
        {
            let Some(other) = &self.other else { return Err(error) };
            return match other.verify_server_cert(end_entity, intermediates, server_name, &[], now) {
                Err(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => Err(error),
                judged => judged,
            };
        }
        self.verify_name(end_entity, server_name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

/// Believes clients.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    trust: Trust,
    /// `None`: there is no authority, only certificates that vouch for themselves.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    is_required: bool,
    /// What clients are told, so that they find the right certificate.
    hints: Vec<DistinguishedName>,
}

impl ClientVerifier {
    /// Clients without a certificate are let in unless `is_required`.
    pub(crate) fn new(
        certificates: Vec<CertificateDer<'static>>,
        is_required: bool,
        provider: &Arc<CryptoProvider>,
    ) -> Result<ClientVerifier, String> {
        let hints = store(certificates.iter()).subjects();
        let trust = Trust::new(certificates, provider);
        let chains = (!trust.authorities.is_empty())
            .then(|| WebPkiClientVerifier::builder_with_provider(Arc::clone(&trust.authorities), Arc::clone(provider)).build());
        Ok(ClientVerifier {
            trust,
            chains: chains.transpose().map_err(|error| error.to_string())?,
            is_required,
            hints,
        })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_required
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = match &self.chains {
            Some(chains) => chains.verify_client_cert(end_entity, intermediates, now),
            None => Err(CertificateError::UnknownIssuer.into()),
        };
        match verified {
            Err(_) if self.trust.knows(end_entity, now) => Ok(ClientCertVerified::assertion()),
            done => done,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls12(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.trust.verify_tls13(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.trust.algorithms.supported_schemes()
    }
}

fn store<'a>(certificates: impl Iterator<Item = &'a CertificateDer<'static>>) -> RootCertStore {
    let mut store = RootCertStore::empty();
    store.add_parsable_certificates(certificates.cloned());
    store
}
