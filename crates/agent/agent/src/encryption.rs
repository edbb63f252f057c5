//! TLS settings, under Flume's key names.

use std::sync::Arc;

use dohle_tls::{ClientTls, ServerTls, TlsError, TlsSettings};

use crate::settings::Settings;

/// Flume's keys, and Kafka's for the same.
const KEYS: [(&str, &str); 7] = [
    ("keystore", "ssl.keystore.location"),
    ("keystore-password", "ssl.keystore.password"),
    ("keystore-type", "ssl.keystore.type"),
    ("truststore", "ssl.truststore.location"),
    ("truststore-password", "ssl.truststore.password"),
    ("truststore-type", "ssl.truststore.type"),
    ("include-protocols", "ssl.enabled.protocols"),
];

/// How connections are encrypted, if they are. Files are read when the first of them is made.
#[derive(Clone, Default)]
pub(crate) struct Encryption(Option<TlsSettings>);

impl Encryption {
    /// For a source: `ssl=true`, and a key store.
    pub(crate) fn of_source(settings: &mut Settings) -> Encryption {
        // The names of old versions.
        let old = settings.optional("keystorePassword");
        let is_wanted = settings.flag("ssl", false) | settings.flag("enableSSL", false);
        let encryption = Encryption::read(settings, is_wanted, old);
        if is_wanted && settings.optional("keystore").is_none() {
            settings.refuse(
                "keystore",
                "it is missing: the file with the certificate and its key, in JKS, PKCS12 or PEM",
            );
        }
        encryption
    }

    /// For a sink; without a trust store the authorities are believed that the system trusts.
    pub(crate) fn of_sink(settings: &mut Settings, is_wanted: bool) -> Encryption {
        if settings.flag("trust-all-certs", false) {
            settings.refuse(
                "trust-all-certs",
                "the connection could be intercepted; set truststore to the receiver's certificate, in PEM",
            );
        }
        Encryption::read(settings, is_wanted, None)
    }

    fn read(settings: &mut Settings, is_wanted: bool, mut password: Option<String>) -> Encryption {
        let mut setting = |kafkas: &str| {
            let (key, _) = KEYS.iter().find(|(_, known)| *known == kafkas)?;
            let value = match *key {
                "include-protocols" => protocols(settings),
                _ => settings.optional(key),
            };
            value.or_else(|| password.take_if(|_| *key == "keystore-password"))
        };
        let read = TlsSettings::read(&mut setting);
        // Suites are chosen by their strength.
        for prefix in ["exclude-cipher-suites", "include-cipher-suites"] {
            settings.group(prefix);
        }
        match read {
            _ if !is_wanted => Encryption(None),
            Ok(read) => Encryption(Some(read)),
            Err(error) => {
                settings.refuse("ssl", error);
                Encryption(None)
            }
        }
    }

    pub(crate) fn server(&self) -> Result<Option<Arc<ServerTls>>, TlsError> {
        self.0.clone().map(|settings| ServerTls::new(settings).map(Arc::new)).transpose()
    }

    pub(crate) fn client(&self) -> Result<Option<Arc<ClientTls>>, TlsError> {
        self.0.clone().map(|settings| ClientTls::new(settings).map(Arc::new)).transpose()
    }
}

/// The included protocols without the excluded ones, as Kafka lists them. `None` for all.
fn protocols(settings: &mut Settings) -> Option<String> {
    let excluded = [settings.names("exclude-protocols"), settings.names("excludeProtocols")].concat();
    let mut included = settings.names("include-protocols");
    if included.is_empty() && excluded.is_empty() {
        return None;
    }
    if included.is_empty() {
        included = ["TLSv1.2", "TLSv1.3"].map(str::to_owned).into();
    }
    included.retain(|protocol| !excluded.contains(protocol));
    if included.is_empty() {
        settings.refuse("exclude-protocols", "it leaves no protocol");
    }
    Some(included.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excluded_protocol_is_not_offered() {
        let offered = |pairs| protocols(&mut Settings::of_pairs("a1.sources.r1", pairs));
        assert_eq!(offered(&[("exclude-protocols", "SSLv3 TLSv1.2")]).unwrap(), "TLSv1.3");
        assert_eq!(offered(&[("excludeProtocols", "SSLv3")]).unwrap(), "TLSv1.2,TLSv1.3");
        assert_eq!(offered(&[]), None);
    }
    use crate::source::collecting;
    use crate::sources::serve_netcat;
    use dohle_client::Stream;
    use std::time::Duration;
    use tokio::io::AsyncWriteExt;

    #[tokio::test]
    async fn a_sender_that_knows_the_certificate_is_understood() {
        let folder = tempfile::tempdir().unwrap();
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let (store, trusted) = (folder.path().join("store.pem"), folder.path().join("trusted.pem"));
        std::fs::write(&store, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
        std::fs::write(&trusted, made.cert.pem()).unwrap();
        let pairs = [
            ("ssl", "true"),
            ("keystore", store.to_str().unwrap()),
            ("keystore-type", "PEM"),
            ("exclude-protocols", "SSLv3"),
        ];
        let mut settings = Settings::of_pairs("a1.sources.r1", &pairs);
        let tls = Encryption::of_source(&mut settings).server().unwrap();
        assert_eq!(settings.finish(), []);
        let (collector, mut collected) = collecting(10);
        let port = serve_netcat(tls, collector).await;
        let pairs = [("truststore", trusted.to_str().unwrap()), ("truststore-type", "PEM")];
        let mut settings = Settings::of_pairs("a1.sinks.k1", &pairs);
        let believes = Encryption::of_sink(&mut settings, true).client().unwrap();
        let warnings = Encryption::of_sink(&mut Settings::of_pairs("a1.sinks.k1", &[]), true)
            .client()
            .unwrap();
        let (address, timeout) = (format!("localhost:{port}"), Duration::from_secs(60));
        assert!(Stream::dial(&address, timeout, warnings.as_ref()).await.is_err());
        let mut stream = Stream::dial(&address, timeout, believes.as_ref()).await.unwrap();
        stream.write_all(b"secret\n").await.unwrap();
        assert_eq!(collected.next().await.body, "secret");
    }

    #[test]
    fn what_is_missing_or_unwise_is_reported() {
        let mut settings = Settings::of_pairs("a1.sources.r1", &[("ssl", "true")]);
        Encryption::of_source(&mut settings);
        assert!(settings.finish()[0].reason.contains("it is missing"));
        let mut settings = Settings::of_pairs("a1.sinks.k1", &[("trust-all-certs", "true")]);
        Encryption::of_sink(&mut settings, true);
        assert!(settings.finish()[0].reason.contains("could be intercepted"));
    }
}
