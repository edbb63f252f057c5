//! Which keys there are: those that are acted on, those that only ZooKeeper needs, and those whose absence would harm somebody.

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
    /// The nearest known key, if one is near.
    No(Option<&'static str>),
}

const HERE: &[&str] = &[
    "4lw.commands.whitelist",
    "DigestAuthenticationProvider.superDigest",
    "admin.commandURL",
    "admin.enableServer",
    "admin.serverAddress",
    "admin.serverPort",
    "clientPort",
    "clientPortAddress",
    "dataDir",
    "dataLogDir",
    "dynamicConfigFile",
    "electionAlg",
    "enforceQuota",
    "extendedTypesEnabled",
    "initLimit",
    "jute.maxbuffer",
    "maxClientCnxns",
    "maxCnxns",
    "maxSessionTimeout",
    "metricsProvider.className",
    "metricsProvider.httpHost",
    "metricsProvider.httpPort",
    "minSessionTimeout",
    "peerType",
    "quorumListenOnAllIPs",
    "reconfigEnabled",
    "secureClientPort",
    "secureClientPortAddress",
    "ssl.ciphersuites",
    "ssl.clientAuth",
    "ssl.enabledProtocols",
    "ssl.keyStore.location",
    "ssl.keyStore.password",
    "ssl.keyStore.passwordPath",
    "ssl.keyStore.type",
    "ssl.trustStore.location",
    "ssl.trustStore.password",
    "ssl.trustStore.passwordPath",
    "ssl.trustStore.type",
    "standaloneEnabled",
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
    "txnLogSizeLimitInKb",
];

const NO_TLS: &str = "only secureClientPort has TLS";
const NO_REVOCATION: &str = "nobody is asked whether a certificate was revoked";
const NO_LOGIN: &str = "keeper cannot demand logins yet, so everybody would be let in";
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
    ("enforce.auth.enabled", NO_LOGIN),
    ("group.", MAJORITY),
    ("oraclePath", MAJORITY),
    ("quorum.auth.enableSasl", NO_LOGIN),
    ("quorum.auth.learnerRequireSasl", NO_LOGIN),
    ("quorum.auth.serverRequireSasl", NO_LOGIN),
    ("requireClientAuthScheme", NO_LOGIN),
    ("sessionRequireClientSASLAuth", NO_LOGIN),
    ("ssl.clientHostnameVerification", "a client's certificate need not name its host"),
    ("ssl.crl", NO_REVOCATION),
    ("ssl.ocsp", NO_REVOCATION),
    ("sslQuorum", NO_TLS),
    ("weight.", MAJORITY),
];

/// Values that ask for nothing.
const HARMLESS: &[&str] = &["", "false", "SHA1"];

/// Names that end with a dot are the beginnings of names.
const IDLE: &[&str] = &[
    "DigestAuthenticationProvider.",
    "IPAuthenticationProvider.",
    "X509AuthenticationProvider.",
    "admin.",
    "advancedFlowControlEnabled",
    "audit.",
    "authProvider.",
    "bitHashCacheSize",
    "clientPortListenBacklog",
    "clientTcpKeepAlive",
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
    "digest.enabled",
    "electionPortBindRetry",
    "emulate353TTLNodes",
    "enableEagerACLCheck",
    "enforce.auth.schemes",
    "ensembleAuthName",
    "fastleader.",
    "fips-mode",
    "flushDelay",
    "follower.",
    "forceSync",
    "forward_learner_requests_to_commit_processor_disabled",
    "fsync.warningthresholdms",
    "globalOutstandingLimit",
    "jaasLoginRenew",
    "jute.maxbuffer.extrasize",
    "jvm.pause.",
    "kerberos.",
    "largeRequestMaxBytes",
    "largeRequestThreshold",
    "leader.",
    "leaderServes",
    "learner.",
    "localSessionsEnabled",
    "localSessionsUpgradingEnabled",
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
    "observerMasterPort",
    "outstandingHandshake.limit",
    "portUnification",
    "quorum.auth.",
    "quorum.cnxn.threads.size",
    "quorumCnxnTimeoutMs",
    "readonlymode.enabled",
    "requestStaleConnectionCheck",
    "requestStaleLatencyCheck",
    "requestThrottleDropStale",
    "requestThrottleLimit",
    "requestThrottleStallTime",
    "request_throttler.shutdownTimeout",
    "serializeLastProcessedZxid.enabled",
    "serverCnxnFactory",
    "skipACL",
    "snapshot.",
    "ssl.",
    "sslQuorumReloadCertFiles",
    "superUser",
    "syncEnabled",
    "tcpKeepAlive",
    "throttledOpWaitTime",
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
    if HERE.contains(&key) || key.starts_with("server.") {
        return Known::Here;
    }
    if let Some((_, reason)) = MISSING.iter().find(|(name, _)| is_named(name, key)) {
        return Known::Missing(reason);
    }
    if DONE.iter().any(|name| is_named(name, key)) {
        return Known::Done;
    }
    if IDLE.iter().any(|name| is_named(name, key)) {
        return Known::Idle;
    }
    let all = HERE.iter().chain(DONE).chain(IDLE).filter(|name| !name.ends_with(['.', '_']));
    let nearest = all.map(|known| (strsim::damerau_levenshtein(key, known), *known)).min();
    Known::No(
        nearest
            .filter(|(distance, _)| *distance <= key.chars().count() / 3)
            .map(|(_, known)| known),
    )
}

pub(super) fn is_harmless(value: &str) -> bool {
    HARMLESS.iter().any(|harmless| value.eq_ignore_ascii_case(harmless))
}
