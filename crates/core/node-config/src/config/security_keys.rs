//! The registry of TLS and SASL keys. With the prefix `listener.name.NAME.`, a key applies to one listener.
//!
//! A value is validated only if a listener uses it, as in earlier versions. [`super::altered`] handles dynamic changes.

use dohle_metadata::config::key::ConfigKind::{Boolean, List, Password, String as Text};
use dohle_metadata::config::key::{ConfigKey, ConfigKind, Dynamic};

const fn key(name: &'static str, kind: ConfigKind, default: Option<&'static str>, doc: &'static str) -> ConfigKey {
    fixed(name, kind, default, doc).dynamic(Dynamic::PerBroker)
}

/// A key that is read-only in Kafka too.
const fn fixed(name: &'static str, kind: ConfigKind, default: Option<&'static str>, doc: &'static str) -> ConfigKey {
    ConfigKey::new(name, kind, default, doc)
}

/// In the order of their names.
pub(super) const SECURITY_KEYS: &[ConfigKey] = &[
    fixed(
        "connection.failed.authentication.delay.ms",
        Text,
        Some("100"),
        "Delay of the response to a failed authentication.",
    ),
    fixed(
        "connections.max.reauth.ms",
        Text,
        Some("0"),
        "SASL clients must re-authenticate within this time, or their connection is closed; 0: never. It can be prefixed with a listener \
         and a mechanism.",
    ),
    fixed(
        "mirror.aws.iam.enable",
        Boolean,
        Some("false"),
        "Whether mirrors may authenticate to Amazon MSK with the AWS credentials of this broker. It takes no listener prefix.",
    ),
    fixed(
        "mirror.kerberos.keytabs",
        List,
        None,
        "Paths of the keytabs with which mirrors may authenticate to their sources. It takes no listener prefix.",
    ),
    fixed(
        "mirror.secret.key",
        Password,
        None,
        "Encrypts the passwords with which mirrors connect to their sources. It must be the same on all brokers, and takes no listener \
         prefix. A single broker generates one.",
    ),
    key(
        "sasl.enabled.mechanisms",
        List,
        None,
        "SASL mechanisms that clients may authenticate with: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER, GSSAPI. If it is not set: \
         GSSAPI.",
    ),
    key(
        "sasl.jaas.config",
        Password,
        None,
        "The login module of a mechanism, preferably with the prefix `listener.name.NAME.MECHANISM.`: username and password are this \
         node's credentials at other nodes, and user_NAME=\"PASSWORD\" defines a user of PLAIN.",
    ),
    key(
        "sasl.kerberos.principal.to.local.rules",
        List,
        Some("DEFAULT"),
        "Rules that map a Kerberos principal to a user name. DEFAULT takes the first component of a principal in the default realm.",
    ),
    key(
        "sasl.kerberos.service.name",
        Text,
        None,
        "The first component of the other nodes' Kerberos principals, such as kafka.",
    ),
    fixed(
        "sasl.mechanism.controller.protocol",
        Text,
        None,
        "SASL mechanism for connections to controllers, if their listener has SASL. If it is not set: GSSAPI.",
    ),
    key(
        "sasl.mechanism.inter.broker.protocol",
        Text,
        None,
        "SASL mechanism for connections to other brokers, if their listener has SASL. If it is not set: GSSAPI.",
    ),
    fixed(
        "sasl.oauthbearer.client.credentials.client.id",
        Text,
        None,
        "OAuth client id with which this node requests its own tokens.",
    ),
    fixed(
        "sasl.oauthbearer.client.credentials.client.secret",
        Password,
        None,
        "OAuth client secret for that client id.",
    ),
    fixed(
        "sasl.oauthbearer.clock.skew.seconds",
        Text,
        Some("30"),
        "Allowed clock skew between this node and the identity provider.",
    ),
    fixed(
        "sasl.oauthbearer.expected.audience",
        List,
        None,
        "Audience (aud) that tokens must have; one of several is enough. OAUTHBEARER needs it.",
    ),
    fixed(
        "sasl.oauthbearer.expected.issuer",
        Text,
        None,
        "Issuer (iss) that tokens must have. OAUTHBEARER needs it.",
    ),
    fixed(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Text,
        Some("3600000"),
        "How often the JWKS is refreshed. An unknown key id triggers an earlier refresh.",
    ),
    fixed(
        "sasl.oauthbearer.jwks.endpoint.url",
        Text,
        None,
        "URL of the keys that sign the tokens (JWKS): https://, http:// or file://. OAUTHBEARER needs it.",
    ),
    fixed(
        "sasl.oauthbearer.scope",
        Text,
        None,
        "OAuth scope that this node requests for its own tokens, if the identity provider needs one.",
    ),
    fixed(
        "sasl.oauthbearer.sub.claim.name",
        Text,
        Some("sub"),
        "The token claim that holds the user name. A nested claim is written like `auth.userid`.",
    ),
    fixed(
        "sasl.oauthbearer.token.endpoint.url",
        Text,
        None,
        "Token endpoint where this node gets the tokens with which it authenticates to other nodes: https://, http:// or file://.",
    ),
    fixed(
        "sasl.server.max.receive.size",
        Text,
        Some("524288"),
        "Maximum bytes of a request before authentication.",
    ),
    fixed(
        "security.inter.broker.protocol",
        Text,
        None,
        "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL: brokers use the first listener with this protocol among themselves, if inter.broker.listener.name is not set.",
    ),
    fixed(
        "ssl.allow.dn.changes",
        Text,
        Some("false"),
        "true: a key store that is set at run time may have a certificate with another subject.",
    ),
    fixed(
        "ssl.allow.san.changes",
        Text,
        Some("false"),
        "true: a key store that is set at run time may have a certificate with fewer alternative names.",
    ),
    key(
        "ssl.cipher.suites",
        List,
        None,
        "Enabled cipher suites, such as TLS_AES_256_GCM_SHA384; all that are safe if it is not set.",
    ),
    key(
        "ssl.client.auth",
        Text,
        Some("none"),
        "Client certificate authentication (mutual TLS): required, requested or none. The subject of the certificate is the principal \
         name.",
    ),
    fixed(
        "ssl.crl.location",
        Text,
        None,
        "A file of certificate revocation lists, in PEM or DER. Clients whose certificates are on them are refused and disconnected. \
         The file is reloaded when it changes.",
    ),
    key(
        "ssl.enabled.protocols",
        List,
        Some("TLSv1.2,TLSv1.3"),
        "Enabled TLS versions. Older ones may be listed, but are never negotiated.",
    ),
    key(
        "ssl.endpoint.identification.algorithm",
        Text,
        Some("https"),
        "Host name verification for the certificates of other nodes: https, or empty to disable it.",
    ),
    key(
        "ssl.key.password",
        Password,
        None,
        "Password of the private key, if that has one of its own.",
    ),
    key(
        "ssl.keystore.certificate.chain",
        Password,
        None,
        "The node's certificate chain in PEM; with ssl.keystore.key, instead of a file.",
    ),
    key(
        "ssl.keystore.key",
        Password,
        None,
        "The node's private key in PEM, in place of a file.",
    ),
    key(
        "ssl.keystore.location",
        Text,
        None,
        "File with the private key and the certificate of this node. It is reloaded when it changes.",
    ),
    key(
        "ssl.keystore.password",
        Password,
        None,
        "Password of that file, if it is JKS or PKCS#12.",
    ),
    key(
        "ssl.keystore.type",
        Text,
        Some("JKS"),
        "JKS, JCEKS, PKCS12 or PEM. The format is detected from the content of the file.",
    ),
    fixed(
        "ssl.principal.mapping.rules",
        Text,
        Some("DEFAULT"),
        "Comma-separated rules RULE:pattern/replacement/, with a trailing L or U for lower or upper case. The first that matches the \
         subject of a client certificate maps it to the principal name. DEFAULT keeps the subject.",
    ),
    key(
        "ssl.protocol",
        Text,
        Some("TLSv1.3"),
        "TLSv1.2 disables TLS 1.3. Other values leave the choice to ssl.enabled.protocols.",
    ),
    fixed(
        "ssl.rekey.bytes",
        Text,
        Some("137438953472"),
        "With TLS 1.3, the maximum bytes that are encrypted with one key before a KeyUpdate; at least 1048576. It must not exceed \
         jdk.tls.keyLimits of Java clients.",
    ),
    key(
        "ssl.truststore.certificates",
        Password,
        None,
        "Trusted CA certificates for clients and nodes, in PEM, instead of a file.",
    ),
    key(
        "ssl.truststore.location",
        Text,
        None,
        "File with the trusted CA certificates, reloaded when it changes. Without it, clients are verified against the system's CAs, and \
         other nodes against the certificates in the key store.",
    ),
    key("ssl.truststore.password", Password, None, "Password of that file, if it has one."),
    key("ssl.truststore.type", Text, Some("JKS"), "As ssl.keystore.type."),
];
