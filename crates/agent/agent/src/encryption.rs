//! TLS settings, under Flume's key names.

use std::sync::Arc;

use dohle_agent_config::{Outside, names};
use dohle_client::Properties;
use dohle_tls::tokio_rustls::rustls::crypto::aws_lc_rs;
use dohle_tls::{ClientTls, ServerTls, TlsError, TlsSettings};

use crate::settings::Settings;

/// Flume's stores, and their names in Java's properties.
const STORES: [(&str, &str); 2] = [("keystore", "keyStore"), ("truststore", "trustStore")];

/// What follows the name of a store in Flume's key, Kafka's key, Java's property and Flume's variable.
const STORE_KEYS: [[&str; 4]; 3] = [
    ["", "location", "", "PATH"],
    ["-password", "password", "Password", "PASSWORD"],
    ["-type", "type", "Type", "TYPE"],
];

/// Begins the keys with which Flume's `http` source configures Jetty's TLS.
const JETTY: &str = "SslContextFactory.";

/// Those of them that are applied, and Kafka's keys for the same.
const JETTY_KEYS: [(&str, &str); 4] = [
    ("trustStorePath", "ssl.truststore.location"),
    ("trustStorePassword", "ssl.truststore.password"),
    ("trustStoreType", "ssl.truststore.type"),
    ("crlPath", "ssl.crl.location"),
];

/// Those that keep no sender out.
const JETTY_TUNING: [&str; 7] = [
    "renegotiationAllowed",
    "sessionCachingEnabled",
    "sslSessionCacheSize",
    "sslSessionTimeout",
    "stopTimeout",
    "useCipherSuitesOrder",
    "wantClientAuth",
];

/// How connections are encrypted, if they are. Files are read when the first of them is made.
#[derive(Clone, Default)]
pub(crate) struct Encryption(Option<TlsSettings>);

impl Encryption {
    /// For a source: `ssl=true`, and a key store.
    pub(crate) fn of_source(settings: &mut Settings) -> Encryption {
        let is_wanted = settings.flag("ssl", false) | settings.flag("enableSSL", false);
        let mut kafka = stores(settings);
        // The name in old versions.
        if let Some(password) = settings.optional("keystorePassword") {
            kafka.set_default("ssl.keystore.password", password);
        }
        read_jetty(settings, is_wanted, &mut kafka);
        add_global_stores(settings.outside(), &mut kafka);
        if is_wanted && kafka.get("ssl.keystore.location").is_none() {
            settings.refuse(
                "keystore",
                "it is missing: the file with the certificate and its key, in JKS, PKCS12 or PEM",
            );
        }
        if !is_wanted
            && settings.optional("keystore").is_some()
            && settings.value("ssl").is_empty()
            && settings.value("enableSSL").is_empty()
        {
            settings.refuse(
                "keystore",
                "events would arrive in clear text; set ssl=true, or ssl=false if you mean that",
            );
        }
        if kafka.get("ssl.client.auth").is_some() && kafka.get("ssl.truststore.location").is_none() {
            settings.refuse(
                "truststore",
                "it is missing: the file with the authorities of the senders' certificates",
            );
        }
        Encryption::read(settings, is_wanted, kafka)
    }

    /// For a sink; without a trust store the authorities are believed that the system trusts.
    pub(crate) fn of_sink(settings: &mut Settings, is_wanted: bool) -> Encryption {
        if settings.flag("trust-all-certs", false) {
            settings.refuse(
                "trust-all-certs",
                "the connection could be intercepted; set truststore to the receiver's certificate, in PEM",
            );
        }
        let mut kafka = stores(settings);
        add_global_stores(settings.outside(), &mut kafka);
        Encryption::read(settings, is_wanted, kafka)
    }

    fn read(settings: &mut Settings, is_wanted: bool, mut kafka: Properties) -> Encryption {
        for (key, allowed) in [
            ("ssl.enabled.protocols", protocols(settings)),
            ("ssl.cipher.suites", cipher_suites(settings)),
        ] {
            match allowed {
                Ok(Some(allowed)) => kafka.set(key, allowed),
                Err((key, reason)) if is_wanted => settings.refuse(&key, reason),
                _ => {}
            }
        }
        let read = TlsSettings::read(&mut |key| kafka.get(key).map(str::to_owned));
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

/// The component's own stores, under Kafka's keys.
fn stores(settings: &mut Settings) -> Properties {
    let mut kafka = Properties::default();
    for (store, _) in STORES {
        for [flumes, kafkas, ..] in STORE_KEYS {
            if let Some(value) = settings.optional(&format!("{store}{flumes}")) {
                kafka.set(format!("ssl.{store}.{kafkas}"), value);
            }
        }
    }
    kafka
}

/// A setting for all of Flume's components. Java's property comes first.
fn global<'a>(outside: &'a Outside, property: &str, variable: &str) -> Option<&'a str> {
    let from_environment = || {
        outside
            .environment
            .get(variable)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    };
    outside.java_property(property).or_else(from_environment)
}

/// Fills in from `-Djavax.net.ssl.*` and `FLUME_SSL_*`, as Flume does.
pub(crate) fn add_global_stores(outside: &Outside, kafka: &mut Properties) {
    for (store, in_java) in STORES {
        // Kafka's keys can also hold the store itself.
        if kafka
            .get(&format!("ssl.{store}.certificates"))
            .or(kafka.get(&format!("ssl.{store}.key")))
            .is_some()
        {
            continue;
        }
        for [_, key, property, variable] in STORE_KEYS {
            let variable = format!("FLUME_SSL_{}_{variable}", store.to_ascii_uppercase());
            if let Some(value) = global(outside, &format!("javax.net.ssl.{in_java}{property}"), &variable)
                && (key == "location" || kafka.get(&format!("ssl.{store}.location")).is_some())
            {
                kafka.set_default(&format!("ssl.{store}.{key}"), value);
            }
        }
    }
}

fn read_jetty(settings: &mut Settings, is_wanted: bool, kafka: &mut Properties) {
    let jetty = settings.group(JETTY);
    for key in jetty.keys().filter(|_| is_wanted) {
        let (is, full_key) = (|known: &str| key.eq_ignore_ascii_case(known), format!("{JETTY}{key}"));
        if let Some((_, kafkas)) = JETTY_KEYS.iter().find(|(known, _)| is(known)) {
            kafka.set(*kafkas, jetty.get(key).unwrap_or_default());
        } else if is("needClientAuth") {
            if settings.flag(&full_key, false) {
                kafka.set("ssl.client.auth", "required");
            }
        } else if !JETTY_TUNING.into_iter().any(is) {
            let reason = "this setting of Jetty is not applied; use keystore, exclude-protocols or exclude-cipher-suites, or remove it";
            settings.refuse(&full_key, reason);
        }
    }
}

/// As Kafka lists them, or `None` for all. The error has a key, and what is wrong with it.
type Allowed = Result<Option<String>, (String, String)>;

fn protocols(settings: &mut Settings) -> Allowed {
    let excluded = settings.names("excludeProtocols");
    allowed(
        settings,
        ["protocols", "protocols"],
        excluded,
        &["TLSv1.2", "TLSv1.3"].map(str::to_owned),
    )
}

fn cipher_suites(settings: &mut Settings) -> Allowed {
    let suites = aws_lc_rs::default_provider().cipher_suites;
    let supported = suites.iter().map(|suite| format!("{:?}", suite.suite()).replace("TLS13_", "TLS_"));
    allowed(settings, ["cipher-suites", "cipherSuites"], Vec::new(), &Vec::from_iter(supported))
}

/// What is `supported`, included and not excluded. `key` and `property` end the names of the component's lists and of Flume's global ones.
fn allowed(settings: &mut Settings, [key, property]: [&str; 2], mut excluded: Vec<String>, supported: &[String]) -> Allowed {
    let [included, more_excluded] = ["include", "exclude"].map(|verb| {
        let property = format!("flume.ssl.{verb}.{property}");
        let own = settings.optional(&format!("{verb}-{key}"));
        let list = own
            .as_deref()
            .or_else(|| global(settings.outside(), &property, &property.replace('.', "_").to_ascii_uppercase()));
        Vec::from_iter(names(list.unwrap_or_default()).map(str::to_owned))
    });
    excluded.extend(more_excluded);
    if included.is_empty() && excluded.is_empty() {
        return Ok(None);
    }
    let is_allowed =
        |name: &&str| (included.is_empty() || included.iter().any(|one| one == name)) && !excluded.iter().any(|one| one == name);
    let left = Vec::from_iter(supported.iter().map(String::as_str).filter(is_allowed));
    if left.is_empty() {
        let verb = if included.is_empty() { "exclude" } else { "include" };
        return Err((format!("{verb}-{key}"), format!("it leaves none of {}", supported.join(", "))));
    }
    Ok(Some(left.join(",")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_excluded_protocol_is_not_offered() {
        let offered = |pairs| protocols(&mut Settings::of_pairs("a1.sources.r1", pairs)).unwrap();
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

    #[test]
    fn cipher_suites_are_included_and_excluded() {
        let (aes_128, aes_256) = ("TLS_AES_128_GCM_SHA256", "TLS_AES_256_GCM_SHA384");
        let offered = |pairs: &[_]| cipher_suites(&mut Settings::of_pairs("a1.sources.r1", pairs));
        let both = format!("{aes_128} {aes_256} TLS_RSA_WITH_RC4_128_MD5");
        let pairs = [("include-cipher-suites", both.as_str()), ("exclude-cipher-suites", aes_128)];
        assert_eq!(offered(&pairs).unwrap().unwrap(), aes_256);
        let others = offered(&pairs[1..]).unwrap().unwrap();
        assert!(others.contains(aes_256) && !others.contains(aes_128), "{others}");
        assert!(offered(&[("include-cipher-suites", "TLS_RSA_WITH_RC4_128_MD5")]).is_err());
    }

    #[test]
    fn the_global_settings_of_flume_apply_where_a_component_has_none() {
        let pair = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let outside = Outside {
            properties: [("javax.net.ssl.trustStore", "global"), ("flume.ssl.exclude.protocols", "TLSv1.2")]
                .map(pair)
                .into(),
            environment: [("FLUME_SSL_TRUSTSTORE_PASSWORD", "a"), ("FLUME_SSL_KEYSTORE_PASSWORD", "b")]
                .map(pair)
                .into(),
            ..Outside::default()
        };
        for (pairs, expected) in [(&[][..], "global"), (&[("truststore", "own")], "own")] {
            let mut settings = Settings::of_pairs("a1.sinks.k1", pairs).with_outside(&outside);
            let mut kafka = stores(&mut settings);
            add_global_stores(&outside, &mut kafka);
            let values = ["truststore.location", "truststore.password", "keystore.password"].map(|key| kafka.get(&format!("ssl.{key}")));
            assert_eq!(values, [Some(expected), Some("a"), None]);
            assert_eq!(protocols(&mut settings).unwrap().unwrap(), "TLSv1.3");
        }
    }

    #[test]
    fn a_protection_that_would_not_work_is_refused() {
        for (pairs, key) in [
            (&[][..], "keystore"),
            (&[("ssl", "true"), ("SslContextFactory.needClientAuth", "true")], "truststore"),
            (&[("ssl", "true"), ("SslContextFactory.enableOCSP", "true")], "enableOCSP"),
        ] {
            let mut settings = Settings::of_pairs("a1.sources.r1", &[pairs, &[("keystore", "k"), ("keystore-password", "p")]].concat());
            Encryption::of_source(&mut settings);
            let problems = settings.finish();
            assert!(
                matches!(&problems[..], [one] if one.is_error() && one.key.ends_with(key)),
                "{problems:?}"
            );
        }
    }

    #[tokio::test]
    async fn a_source_that_needs_client_certificates_takes_events_only_with_one() {
        let folder = tempfile::tempdir().unwrap();
        let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let (store, trusted) = (folder.path().join("store.pem"), folder.path().join("trusted.pem"));
        std::fs::write(&store, made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
        std::fs::write(&trusted, made.cert.pem()).unwrap();
        let stores = [("truststore", trusted.to_str().unwrap()), ("keystore", store.to_str().unwrap())];
        let required = [("ssl", "true"), ("SslContextFactory.needClientAuth", "true")];
        let tls = Encryption::of_source(&mut Settings::of_pairs("a1.sources.r1", &[stores, required].concat()));
        let (collector, mut collected) = collecting(10);
        let address = format!("localhost:{}", serve_netcat(tls.server().unwrap(), collector).await);
        for (pairs, line) in [(&stores[..1], "anonymous\n"), (&stores[..], "known\n")] {
            let tls = Encryption::of_sink(&mut Settings::of_pairs("a1.sinks.k1", pairs), true)
                .client()
                .unwrap();
            if let Ok(mut stream) = Stream::dial(&address, Duration::from_secs(60), tls.as_ref()).await {
                // Ends with the acknowledgement, or with the refusal.
                let _ = stream.write_all(line.as_bytes()).await;
                let _ = tokio::io::AsyncReadExt::read_u8(&mut stream).await;
            }
        }
        assert_eq!(collected.next().await.body, "known");
    }
}
