//! Key stores and trust stores: PEM, PKCS#12 or JKS. Which of them a file is, its bytes say.

use p12_keystore::Pkcs12Archive;
use pkcs5::EncryptionScheme;
use pkcs5::der::Decode;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer};

use crate::der;
use crate::jks::{self, Entry};
use crate::pem::{self, Section};

/// A private key, and the certificates beside it in any order.
pub(crate) struct Identity {
    pub(crate) key: PrivateKeyDer<'static>,
    pub(crate) certificates: Vec<CertificateDer<'static>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Format {
    Pem,
    Jks,
    Pkcs12,
    /// One certificate, as some systems export it.
    Certificate,
}

impl Format {
    fn of(bytes: &[u8]) -> Result<Format, String> {
        const JCEKS: [u8; 4] = [0xce; 4];
        match bytes.first_chunk() {
            Some(&jks::MAGIC) => return Ok(Format::Jks),
            Some(&JCEKS) => {
                return Err(
                    "this is a JCEKS key store, which cannot be read; `keytool -importkeystore -deststoretype PKCS12` converts it"
                        .to_owned(),
                );
            }
            _ => {}
        }
        // PKCS#12 begins with its version.
        match der::sequence(bytes).as_deref() {
            Some([first, ..]) if first.tag == der::INTEGER => Ok(Format::Pkcs12),
            Some(_) => Ok(Format::Certificate),
            None => Ok(Format::Pem),
        }
    }
}

/// The first private key of a key store.
pub(crate) fn identity(bytes: &[u8], password: Option<&str>, key_password: Option<&str>) -> Result<Identity, String> {
    let all = identities(bytes, password, key_password)?;
    if all.len() > 1 && Format::of(bytes)? == Format::Pem {
        return Err("it holds more than one private key".to_owned());
    }
    all.into_iter().next().ok_or_else(no_key)?
}

/// Each private key of a key store, or why it cannot be read: keys may have passwords of their own.
pub(crate) fn identities(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
) -> Result<Vec<Result<Identity, String>>, String> {
    let key_password = key_password.or(password);
    Ok(match Format::of(bytes)? {
        Format::Pem => {
            let sections = sections(bytes)?;
            let keys = sections.iter().filter_map(|section| private_key(section, key_password));
            let identity = |key| Identity {
                key,
                certificates: certificates(&sections),
            };
            keys.map(|key| key.map(identity)).collect()
        }
        Format::Pkcs12 => {
            let archive = pkcs12(bytes, password)?;
            let all = archive.keys.iter().map(|bag| Identity {
                key: PrivatePkcs8KeyDer::from(bag.key.as_der().to_vec()).into(),
                certificates: archive.certs.iter().map(|bag| owned(bag.cert.as_der())).collect(),
            });
            all.map(Ok).collect()
        }
        Format::Jks => {
            let identity = |entry| match entry {
                Entry::Key { masked, chain } => Some(jks::unlock(&masked, key_password.unwrap_or_default()).map(|key| Identity {
                    key: PrivatePkcs8KeyDer::from(key).into(),
                    certificates: chain.into_iter().map(CertificateDer::from).collect(),
                })),
                Entry::Certificate(_) => None,
            };
            jks::entries(bytes, password)?.into_iter().filter_map(identity).collect()
        }
        Format::Certificate => Vec::new(),
    })
}

/// The certificates that a trust store vouches for. Of a private key that is the one which belongs to it.
pub(crate) fn trusted(bytes: &[u8], password: Option<&str>) -> Result<Vec<CertificateDer<'static>>, String> {
    let found: Vec<CertificateDer<'static>> = match Format::of(bytes)? {
        Format::Pem => certificates(&sections(bytes)?),
        Format::Pkcs12 => {
            let archive = pkcs12(bytes, password)?;
            // Java marks what is trusted. Other programs do not, and have nothing else in such a file.
            let all = archive.keys.is_empty() && !archive.certs.iter().any(|bag| bag.trusted);
            let bags = archive.certs.iter().filter(|bag| all || bag.trusted || bag.local_key_id.is_some());
            bags.map(|bag| owned(bag.cert.as_der())).collect()
        }
        Format::Jks => {
            let entries = jks::entries(bytes, password)?.into_iter();
            let trusted = entries.filter_map(|entry| match entry {
                Entry::Key { chain, .. } => chain.into_iter().next(),
                Entry::Certificate(certificate) => Some(certificate),
            });
            trusted.map(CertificateDer::from).collect()
        }
        Format::Certificate => vec![owned(bytes)],
    };
    match found.is_empty() {
        true => Err("it holds no certificate".to_owned()),
        false => Ok(found),
    }
}

/// `None`: the section is something else.
fn private_key(section: &Section, password: Option<&str>) -> Option<Result<PrivateKeyDer<'static>, String>> {
    let der = section.der.clone();
    Some(match section.label.as_str() {
        "PRIVATE KEY" => Ok(PrivatePkcs8KeyDer::from(der).into()),
        "RSA PRIVATE KEY" => Ok(PrivatePkcs1KeyDer::from(der).into()),
        "EC PRIVATE KEY" => Ok(PrivateSec1KeyDer::from(der).into()),
        "ENCRYPTED PRIVATE KEY" => decrypt(&der, password).map(|key| PrivatePkcs8KeyDer::from(key).into()),
        _ => return None,
    })
}

fn decrypt(der: &[u8], password: Option<&str>) -> Result<Vec<u8>, String> {
    let password = password.ok_or("the private key is encrypted, and ssl.key.password is not set")?;
    let envelope = der::sequence(der).unwrap_or_default();
    let [scheme, data] = envelope[..] else {
        return Err("the encrypted private key is damaged".to_owned());
    };
    let scheme = EncryptionScheme::from_der(scheme.whole).map_err(|error| format!("the encryption of the private key: {error}"))?;
    if scheme.pbes2().is_none() {
        return Err("the private key is encrypted in an old way; `openssl pkcs8 -topk8 -v2 aes-256-cbc` converts it".to_owned());
    }
    let key = scheme.decrypt(password, data.content);
    key.map_err(|_| "the private key cannot be decrypted with ssl.key.password".to_owned())
}

fn certificates(sections: &[Section]) -> Vec<CertificateDer<'static>> {
    let sections = sections.iter().filter(|section| section.label.ends_with("CERTIFICATE"));
    sections.map(|section| owned(&section.der)).collect()
}

fn sections(bytes: &[u8]) -> Result<Vec<Section>, String> {
    let text = dohle_text::decode(bytes).map_err(|_| "it is neither PEM nor PKCS#12 nor JKS".to_owned())?;
    let sections = pem::sections(&text)?;
    match sections.is_empty() {
        true => Err("it is neither PEM nor PKCS#12 nor JKS".to_owned()),
        false => Ok(sections),
    }
}

fn pkcs12(bytes: &[u8], password: Option<&str>) -> Result<Pkcs12Archive, String> {
    let archive = Pkcs12Archive::from_pkcs12(bytes, password.unwrap_or_default());
    archive.map_err(|error| match error {
        p12_keystore::error::Error::MacError(_) => "the password is wrong, or the file is damaged".to_owned(),
        error => error.to_string(),
    })
}

fn owned(der: &[u8]) -> CertificateDer<'static> {
    CertificateDer::from(der.to_vec())
}

fn no_key() -> String {
    "it holds no private key".to_owned()
}

#[cfg(test)]
mod tests;
