//! Classifies ZooKeeper's keys: supported, safely ignored, or harmful to ignore.

use dohle_text::nearest::fewest_edits;

use super::tls_keys::TlsKeys;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Known {
    /// Acted on.
    Here,
    /// Asks for what keeper does anyway.
    Done,
    /// Tunes what is only in ZooKeeper. Keeper serves the same without it.
    Idle,
    /// Asks for what keeper cannot do, and would be missed. Says what that is.
    Missing(&'static str),
    /// Has no effect on keeper, for a reason that the operator should know.
    Ineffective(&'static str),
    /// The nearest known key, if one is near.
    No(Option<&'static str>),
}

/// Beside those of [`TlsKeys`]. Names that end with a dot are the beginnings of names.
const HERE: &[&str] = &[
    "4lw.commands.whitelist",
    "DigestAuthenticationProvider.superDigest",
    "SASLAuthenticationProvider.superPassword",
    "X509AuthenticationProvider.superUser",
    "admin.commandURL",
    "admin.enableServer",
    "admin.serverAddress",
    "admin.serverPort",
    "allowSaslFailedClients",
    "authProvider.",
    "clientPort",
    "clientPortAddress",
    "dataDir",
    "dataLogDir",
    "db.autocreate",
    "dynamicConfigFile",
    "electionAlg",
    "enforce.auth.enabled",
    "enforce.auth.schemes",
    "enforceQuota",
    "extendedTypesEnabled",
    "initLimit",
    "java.security.auth.login.config",
    "jute.maxbuffer",
    "kerberos.removeHostFromPrincipal",
    "kerberos.removeRealmFromPrincipal",
    "letAnySaslUserDoX",
    "maxClientCnxns",
    "maxCnxns",
    "maxSessionTimeout",
    "metricsProvider.className",
    "metricsProvider.httpHost",
    "metricsProvider.httpPort",
    "minSessionTimeout",
    "peerType",
    "portUnification",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "quorumListenOnAllIPs",
    "quorumRequestTimeout",
    "reconfigEnabled",
    "requireClientAuthScheme",
    "sasl.serverconfig",
    "secureClientPort",
    "secureClientPortAddress",
    "security.auth_to_local",
    "server.",
    "sessionRequireClientSASLAuth",
    "skipACL",
    "ssl.quorum.clientHostnameVerification",
    "ssl.quorum.crl",
    "ssl.quorum.hostnameVerification",
    "ssl.quorum.ocsp",
    "sslQuorum",
    "standaloneEnabled",
    "superUser",
    "superUser.",
    "syncLimit",
    "tickTime",
    "version",
    "znode.container.checkIntervalMs",
];

/// Snapshots are taken in time, old files go when nobody needs them any more, and certificates are read again when they have changed. Names that end
/// with a dot are the beginnings of names.
const DONE: &[&str] = &[
    "autopurge.",
    "client.certReload",
    "preAllocSize",
    "snapCount",
    "snapSizeLimitInKb",
    "sslQuorumReloadCertFiles",
    "txnLogSizeLimitInKb",
];

const NO_TLS: &str = "only secureClientPort has TLS";
pub(super) const NO_REVOCATION: &str =
    "keeper checks certificate revocation only against the file in ssl.crl.location or ssl.quorum.crl.location";
const NO_CLASSES: &str = "keeper cannot load Java classes";
const FOR_CLIENTS: &str = "it is a ZooKeeper client setting";
const MAJORITY: &str = "a majority of the participants always decides, and each has one vote";

/// Names that end with a dot are the beginnings of names.
const MISSING: &[(&str, &str)] = &[
    (
        "DigestAuthenticationProvider.digestAlg",
        "passwords are stored as SHA1, ZooKeeper's default",
    ),
    ("admin.forceHttps", NO_TLS),
    ("admin.needClientAuth", NO_TLS),
    ("client.portUnification", NO_TLS),
    ("group.", MAJORITY),
    ("oraclePath", MAJORITY),
    (
        "ssl.clientHostnameVerification",
        "hostname verification of client certificates is not supported",
    ),
    ("ssl.crl", NO_REVOCATION),
    ("ssl.ocsp", NO_REVOCATION),
    ("weight.", MAJORITY),
];

const UNENFORCED: &[(&str, &str)] = &[
    ("DigestAuthenticationProvider.enabled", "the scheme digest is always available"),
    ("admin.portUnification", NO_TLS),
    ("audit.enable", "keeper writes no audit log"),
    ("ensembleAuthName", "keeper does not check the ensemble name of clients"),
    ("metricsProvider.httpsPort", NO_TLS),
    ("ssl.authProvider", "client certificates are always checked by the scheme x509"),
    ("ssl.context.supplier.class", NO_CLASSES),
    ("ssl.quorum.context.supplier.class", NO_CLASSES),
];

/// Names that end with a dot are the beginnings of names.
const INEFFECTIVE: &[(&str, &str)] = &[
    ("audit.impl.class", NO_CLASSES),
    ("client.secure", FOR_CLIENTS),
    ("clientCnxnSocket", FOR_CLIENTS),
    ("kerberos.", "keeper only accepts Kerberos tickets, and never logs in itself"),
    ("sasl.client", FOR_CLIENTS),
    ("sasl.client.", FOR_CLIENTS),
    ("sasl.clientconfig", FOR_CLIENTS),
    ("ssl.client.enable", FOR_CLIENTS),
    ("ssl.quorum.enabled", "TLS between members is turned on by sslQuorum=true"),
];

/// Keys without which the service is open to more people than its operator wants.
const PROTECTIONS: &[&str] = &[
    "clientPortAddress",
    "enforce.auth.enabled",
    "java.security.auth.login.config",
    "quorum.auth.serverRequireSasl",
    "secureClientPortAddress",
    "sessionRequireClientSASLAuth",
    "sslQuorum",
];

/// Names that end with a dot are the beginnings of names.
const IDLE: &[&str] = &[
    "IPAuthenticationProvider.",
    "admin.",
    "advancedFlowControlEnabled",
    "bitHashCacheSize",
    "clientPortListenBacklog",
    "clientTcpKeepAlive",
    "closeSessionTxn.enabled",
    "cnxTimeout",
    "commitLogCount",
    "commitProcessor.",
    "connectToLearnerMasterLimit",
    "connectionDecreaseRatio",
    "connectionDropDecrease",
    "connectionDropIncrease",
    "connectionFreezeTime",
    "connectionMaxTokens",
    "connectionTokenFillCount",
    "connectionTokenFillTime",
    "connection_throttle_",
    "console.threshold",
    "datadir.autocreate",
    "digest.enabled",
    "electionPortBindRetry",
    "emulate353TTLNodes",
    "enableEagerACLCheck",
    "fastleader.",
    "fips-mode",
    "flushDelay",
    "follower.",
    "forceSnapshotSync",
    "forceSync",
    "forward_learner_requests_to_commit_processor_disabled",
    "fsync.warningthresholdms",
    "globalOutstandingLimit",
    "intBufferStartingSizeBytes",
    "jaasLoginRenew",
    "jmx.",
    "jute.maxbuffer.extrasize",
    "jvm.pause.",
    "largeRequestMaxBytes",
    "largeRequestThreshold",
    "leader.",
    "leaderConnectDelayDuringRetryMs",
    "leaderServes",
    "learner.",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
    "log.",
    "maxBatchSize",
    "maxConcurrentDiffSyncs",
    "maxConcurrentSnapSyncs",
    "maxGetChildrenResponseCacheSize",
    "maxInProcessingDeadWatchers",
    "maxResponseCacheSize",
    "maxTimeToWaitForEpoch",
    "maxWriteQueuePollTime",
    "messageTracker.",
    "metricsProvider.",
    "multiAddress.",
    "netty.",
    "nio.",
    "observer.",
    "observerMaster.",
    "observerMasterPort",
    "outstandingHandshake.limit",
    "pathStats.",
    "quorum.auth.",
    "quorum.cnxn.threads.size",
    "quorumCnxnTimeoutMs",
    "readonlymode.enabled",
    "requestStaleConnectionCheck",
    "requestStaleLatencyCheck",
    "requestThrottleDropStale",
    "requestThrottleLimit",
    "requestThrottleStallTime",
    "request_stale_",
    "request_throttle_",
    "request_throttler.shutdownTimeout",
    "root.logger",
    "serializeLastProcessedZxid.enabled",
    "serverCnxnFactory",
    "snapshot.",
    "snapshotSizeFactor",
    "ssl.allowReverseDnsLookup",
    "ssl.handshakeDetectionTimeoutMillis",
    "ssl.hostnameVerification",
    "ssl.protocol",
    "ssl.quorum.allowReverseDnsLookup",
    "ssl.quorum.handshakeDetectionTimeoutMillis",
    "ssl.quorum.protocol",
    "syncEnabled",
    "tcpKeepAlive",
    "throttledOpWaitTime",
    "throttled_op_wait_time",
    "traceFile",
    "watchManagerName",
    "watcherCleanIntervalInSeconds",
    "watcherCleanThreadsNum",
    "watcherCleanThreshold",
    "znode.container.",
];

fn is_named(name: &str, key: &str) -> bool {
    name == key || (name.ends_with(['.', '_']) && key.starts_with(name))
}

pub(super) fn look_up(key: &str) -> Known {
    let is_in = |names: &[&str]| names.iter().any(|name| is_named(name, key));
    let reason_in = |table: &[(&str, &'static str)]| table.iter().find(|(name, _)| is_named(name, key)).map(|(_, reason)| *reason);
    if is_in(HERE) || TlsKeys::CLIENT.contains(key) || TlsKeys::QUORUM.contains(key) {
        Known::Here
    } else if let Some(reason) = reason_in(MISSING).or(reason_in(UNENFORCED)) {
        Known::Missing(reason)
    } else if let Some(reason) = reason_in(INEFFECTIVE) {
        Known::Ineffective(reason)
    } else if is_in(DONE) {
        Known::Done
    } else if is_in(IDLE) {
        Known::Idle
    } else {
        Known::No(nearest(key))
    }
}

fn nearest(key: &str) -> Option<&'static str> {
    let all = HERE.iter().chain(DONE).chain(IDLE).filter(|name| !name.ends_with(['.', '_']));
    let (distance, known) = fewest_edits(without_property_prefix(key), all.copied())?;
    (distance <= known.len() / 3).then_some(known)
}

pub(super) fn is_same_but_for_typos(key: &str, known: &str) -> bool {
    fewest_edits(without_property_prefix(key), [known]).is_some_and(|(distance, _)| distance <= 2)
}

/// Removes the prefix that a key has as a Java system property.
fn without_property_prefix(key: &str) -> &str {
    key.trim_start_matches("-D").trim_start_matches("zookeeper.")
}

/// Whether an unknown key looks like a misspelt `server.N`.
pub(super) fn resembles_member(key: &str) -> bool {
    let stem = key.trim_end_matches(|letter: char| letter.is_ascii_digit());
    stem != key && is_same_but_for_typos(stem, "server.")
}

pub(super) fn is_protection(key: &str) -> bool {
    PROTECTIONS.contains(&key)
}

pub(super) fn is_off(value: &str) -> bool {
    ["", "false", "no"].iter().any(|off| value.eq_ignore_ascii_case(off))
}

/// Whether the value of a key that keeper lacks asks for what keeper does anyway.
pub(super) fn is_harmless(key: &str, value: &str) -> bool {
    match key {
        "DigestAuthenticationProvider.digestAlg" => ["", "SHA1", "SHA-1"].iter().any(|name| value.eq_ignore_ascii_case(name)),
        "DigestAuthenticationProvider.enabled" => value.eq_ignore_ascii_case("true"),
        "ssl.authProvider" => ["", "x509"].contains(&value),
        _ => is_off(value),
    }
}
