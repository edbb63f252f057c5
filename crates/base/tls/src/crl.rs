//! Certificate revocation lists (RFC 5280, section 5): parses a file of them, and finds out whether a certificate is on one.
//!
//! rustls checks revocation only as part of its own path validation, which this crate does not use.

use std::collections::BTreeSet;

use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::CertificateDer;
use x509_parser::certificate::X509Certificate;
use x509_parser::num_bigint::BigUint;
use x509_parser::prelude::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::x509::ReasonCode;

use crate::limits::{INTERMEDIATES_MAX, OBJECT_IDENTIFIER_BYTES_MAX};
use crate::subject::{self, CanonicalName};
use crate::{certificate, der, pem, signature};

const PEM_LABEL: &str = "X509 CRL";
const NO_SIGNER: &str = "is not signed by a certificate in ssl.truststore.location, or is signed with SHA-1 or MD5";

/// The object identifiers 2.5.29.27 and 2.5.29.28.
const DELTA_INDICATOR: &[u8] = &[0x55, 0x1d, 27];
const DISTRIBUTION_POINT: &[u8] = &[0x55, 0x1d, 28];

/// The lists of one file. Each is signed by a certificate of the trust store.
pub(crate) struct RevocationLists {
    lists: Vec<List>,
    /// Why each list of an authority that has left the trust store is ignored.
    ignored: Vec<String>,
    /// The revoked certificates of the trust store. All that they have issued counts as revoked.
    revoked_authorities: Vec<CertificateDer<'static>>,
    algorithms: WebPkiSupportedAlgorithms,
}

struct List {
    signer: CertificateDer<'static>,
    serials: BTreeSet<Vec<u8>>,
    /// In seconds since 1970.
    next_update: Option<i64>,
    number: Option<BigUint>,
    /// For a delta CRL, the number of the complete list since which it has the changes (RFC 5280, 5.2.4).
    base_number: Option<BigUint>,
}

impl RevocationLists {
    pub(crate) fn empty(algorithms: WebPkiSupportedAlgorithms) -> RevocationLists {
        RevocationLists {
            lists: Vec::new(),
            ignored: Vec::new(),
            revoked_authorities: Vec::new(),
            algorithms,
        }
    }

    /// `bytes` are one or more lists, in PEM or DER.
    pub(crate) fn parse(
        bytes: &[u8],
        trusted: &[CertificateDer<'static>],
        algorithms: WebPkiSupportedAlgorithms,
    ) -> Result<RevocationLists, String> {
        let mut parsed = RevocationLists::empty(algorithms);
        let mut unverified = Vec::new();
        for bytes in split(bytes)? {
            match List::parse(&bytes, trusted, &algorithms) {
                Ok(list) => parsed.lists.push(list),
                Err(error) if error.ends_with(NO_SIGNER) => unverified.push((bytes, error)),
                Err(error) => return Err(error),
            }
        }
        if let Some(delta) = parsed.lists.iter().find(|list| parsed.lacks_base(list)) {
            return Err(format!(
                "the CRL of {} is a delta CRL, and lacks the earlier revocations: add the latest complete list to its file",
                subject::of(&delta.signer).unwrap_or_default().escape_debug()
            ));
        }
        for (bytes, error) in unverified {
            if !parsed.can_do_without(&bytes, trusted) {
                return Err(error);
            }
            parsed.ignored.push(format!("{error}. It is ignored: remove it from its file"));
        }
        // Each round may reveal authorities below those of the last one.
        loop {
            let revoked = Vec::from_iter(trusted.iter().filter(|authority| parsed.is_revoked(authority)).cloned());
            if revoked.len() == parsed.revoked_authorities.len() {
                return Ok(parsed);
            }
            parsed.revoked_authorities = revoked;
        }
    }

    fn lacks_base(&self, list: &List) -> bool {
        let is_base = |other: &List| {
            let is_recent = other.number.is_none() || other.number >= list.base_number;
            other.signer == list.signer && other.base_number.is_none() && is_recent
        };
        list.base_number.is_some() && !self.lists.iter().any(is_base)
    }

    /// Whether an unverified list is left over from a change of authority: each trusted one of that name has a complete list of its own.
    fn can_do_without(&self, bytes: &[u8], trusted: &[CertificateDer<'static>]) -> bool {
        let Ok((_, list)) = CertificateRevocationList::from_der(bytes) else {
            return false;
        };
        let issuer = CanonicalName::of(list.issuer());
        let is_namesake =
            |der: &CertificateDer<'static>| certificate::parse(der).is_some_and(|it| CanonicalName::of(it.subject()) == issuer);
        let has_list = |der: &CertificateDer<'static>| self.lists.iter().any(|it| it.signer == *der);
        let is_delta = list.extensions().iter().any(|it| it.oid.as_bytes() == DELTA_INDICATOR);
        !self.lists.is_empty() && trusted.iter().all(|der| !is_namesake(der) || has_list(der) && !is_delta)
    }

    /// The first revoked certificate among those that a peer has presented.
    pub(crate) fn find_revoked<'a, 'b>(&self, chain: impl IntoIterator<Item = &'a CertificateDer<'b>>) -> Option<&'a CertificateDer<'b>> {
        chain
            .into_iter()
            .take(1 + INTERMEDIATES_MAX)
            .find(|presented| self.is_revoked(presented))
    }

    /// What makes the lists miss revocations at `now`, in seconds since 1970.
    pub(crate) fn problems(&self, now: i64) -> Vec<String> {
        let problem = |list: &List| {
            list.next_update.filter(|next| *next < now)?;
            Some(format!(
                "the CRL of {} has expired. It is still enforced, but lacks later revocations: replace its file",
                subject::of(&list.signer)?.escape_debug()
            ))
        };
        self.lists.iter().filter_map(problem).chain(self.ignored.iter().cloned()).collect()
    }

    fn is_revoked(&self, der: &CertificateDer<'_>) -> bool {
        if self.lists.is_empty() {
            return false;
        }
        let Some(certificate) = certificate::parse(der) else { return false };
        let serial = certificate.serial.to_bytes_be();
        let listing = self.lists.iter().filter(|list| list.serials.contains(&serial));
        let mut issuers = listing.map(|list| &list.signer).chain(&self.revoked_authorities);
        issuers.any(|issuer| self.is_issued_by(&certificate, issuer))
    }

    /// The name is not enough: an authority's successor often has the same name, and uses the same serial numbers again.
    fn is_issued_by(&self, certificate: &X509Certificate<'_>, issuer: &CertificateDer<'_>) -> bool {
        certificate::parse(issuer).is_some_and(|issuer| {
            CanonicalName::of(issuer.subject()) == CanonicalName::of(certificate.issuer())
                && signature::verify_certificate(certificate, &issuer, &self.algorithms).is_ok()
        })
    }
}

impl List {
    fn parse(bytes: &[u8], trusted: &[CertificateDer<'static>], algorithms: &WebPkiSupportedAlgorithms) -> Result<List, String> {
        let (_, list) = CertificateRevocationList::from_der(bytes).map_err(|error| format!("a CRL is malformed: {error}"))?;
        let mut attributes = list.issuer().iter_attributes();
        if attributes.any(|attribute| attribute.attr_type().as_bytes().len() > OBJECT_IDENTIFIER_BYTES_MAX) {
            return Err("a CRL is malformed: its issuer has an overlong object identifier".to_owned());
        }
        let (issuer, name) = (CanonicalName::of(list.issuer()), subject::name(list.issuer()));
        let name = name.escape_debug();
        let has_signed = |authority: &&CertificateDer<'static>| {
            certificate::parse(authority).is_some_and(|authority| {
                CanonicalName::of(authority.subject()) == issuer && signature::is_signed_by(bytes, &authority, algorithms)
            })
        };
        let signer = trusted
            .iter()
            .find(has_signed)
            .ok_or_else(|| format!("the CRL of {name} {NO_SIGNER}"))?;
        let mut serials = BTreeSet::new();
        for entry in list.iter_revoked_certificates() {
            if entry.extensions().iter().any(|extension| extension.critical) {
                return Err(format!(
                    "the CRL of {name} has an entry with a critical extension; indirect CRLs are not supported"
                ));
            }
            if entry.reason_code().is_none_or(|(_, reason)| reason != ReasonCode::RemoveFromCRL) {
                serials.insert(entry.serial().to_bytes_be());
            }
        }
        let mut critical = list.extensions().iter().filter(|it| it.critical);
        if critical.any(|it| ![DELTA_INDICATOR, DISTRIBUTION_POINT].contains(&it.oid.as_bytes())) {
            return Err(format!(
                "the CRL of {name} has an unsupported critical extension, and may lack revocations"
            ));
        }
        let delta = list.extensions().iter().find(|it| it.oid.as_bytes() == DELTA_INDICATOR);
        let base = delta.map(|it| der::element(it.value).ok_or_else(|| format!("the CRL of {name} has a malformed delta indicator")));
        Ok(List {
            number: list.crl_number().cloned(),
            base_number: base.transpose()?.map(|(number, _)| BigUint::from_bytes_be(number.content)),
            signer: signer.clone(),
            serials,
            next_update: list.next_update().map(|time| time.timestamp()),
        })
    }
}

/// The lists in DER. An empty file is an error, because that is what an interrupted download leaves.
fn split(bytes: &[u8]) -> Result<Vec<Vec<u8>>, String> {
    let is_der = |elements: &Vec<der::Element<'_>>| elements.iter().all(|element| element.tag == der::SEQUENCE);
    let lists = match der::elements(bytes).filter(is_der) {
        Some(elements) => Vec::from_iter(elements.iter().map(|element| element.whole.to_vec())),
        None => {
            let sections = pem::sections(&dohle_text::decode_lossy(bytes))?.into_iter();
            Vec::from_iter(sections.filter(|section| section.label == PEM_LABEL).map(|section| section.der))
        }
    };
    match lists.is_empty() {
        true => Err(format!("it holds no CRL, in DER or as a PEM section {PEM_LABEL}")),
        false => Ok(lists),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::test_certificates::{Authority, to_pem};

    fn decode(text: &str) -> CertificateDer<'static> {
        pem::sections(text).unwrap().remove(0).der.into()
    }

    fn parse(bytes: &[u8], trusted: &[&Authority]) -> Result<RevocationLists, String> {
        let trusted = Vec::from_iter(trusted.iter().map(|authority| decode(&authority.pem)));
        let algorithms = rustls::crypto::aws_lc_rs::default_provider().signature_verification_algorithms;
        RevocationLists::parse(bytes, &trusted, algorithms)
    }

    #[test]
    fn a_list_revokes_only_what_its_own_signer_has_issued() {
        let (old, new) = (Authority::new("ca"), Authority::new("ca"));
        let [revoked, valid, of_successor] = [&old, &old, &new].map(|authority| authority.sign("app", &[]).pem);
        let list = old.revoke(&[&revoked, &of_successor]);
        let both = to_pem(PEM_LABEL, &new.revoke(&[])) + to_pem(PEM_LABEL, &list).as_str();
        for bytes in [&list[..], both.as_bytes()] {
            let lists = parse(bytes, &[&new, &old]).unwrap();
            let found = [&revoked, &valid, &of_successor].map(|text| lists.is_revoked(&decode(text)));
            assert_eq!(found, [true, false, false]);
            assert!(lists.problems(1_800_000_000).is_empty());
            assert!(lists.problems(1_900_000_000)[0].starts_with("the CRL of CN=ca has expired"));
        }
    }

    #[test]
    fn a_file_without_a_list_of_a_trusted_authority_is_refused() {
        let (trusted, other) = (Authority::new("ca"), Authority::new("ca"));
        let error = |bytes: &[u8]| parse(bytes, &[&trusted]).err().unwrap();
        assert!(error(&other.revoke(&[])).contains("the CRL of CN=ca is not signed by"));
        assert!(error(b"").contains("holds no CRL"));
        assert!(error(trusted.pem.as_bytes()).contains("holds no CRL"));
    }

    #[test]
    fn the_list_of_a_removed_authority_is_ignored_but_not_a_bad_one_of_a_trusted_authority() {
        for name in ["ca", "old"] {
            let (old, new) = (Authority::new(name), Authority::new("ca"));
            let revoked = new.sign("app", &[]).pem;
            let both = to_pem(PEM_LABEL, &old.revoke(&[])) + to_pem(PEM_LABEL, &new.revoke(&[&revoked])).as_str();
            let lists = parse(both.as_bytes(), &[&new]).unwrap();
            assert!(lists.is_revoked(&decode(&revoked)));
            assert!(lists.problems(1_800_000_000)[0].contains("It is ignored"));
            assert!(parse(both.as_bytes(), &[&new, &Authority::new(name)]).is_err());
        }
    }

    #[test]
    fn a_delta_needs_a_complete_list_of_its_signer_that_is_not_older_than_its_base() {
        let (authority, other) = (Authority::new("ca"), Authority::new("other"));
        // The lists of the test authority have the number 1.
        let lacks_base = |signers: [&Authority; 2], base_number: u8| {
            let mut lists = parse(&signers.map(|it| it.revoke(&[])).concat(), &[&authority, &other]).unwrap();
            lists.lists[1].base_number = Some(base_number.into());
            lists.lacks_base(&lists.lists[1])
        };
        assert!(!lacks_base([&authority, &authority], 1));
        assert!(lacks_base([&authority, &authority], 2));
        assert!(lacks_base([&other, &authority], 1));
    }

    proptest! {
        #[test]
        fn a_damaged_list_is_refused_or_still_revokes(at in any::<prop::sample::Index>(), flip in 1..=u8::MAX, is_cut in any::<bool>()) {
            let authority = Authority::new("ca");
            let revoked = authority.sign("app", &[]).pem;
            let mut list = authority.revoke(&[&revoked]);
            let at = at.index(list.len());
            list[at] ^= flip;
            if is_cut {
                list.truncate(at);
            }
            if let Ok(lists) = parse(&list, &[&authority]) {
                prop_assert!(lists.is_revoked(&decode(&revoked)));
            }
        }
    }
}
