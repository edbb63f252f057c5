//! What it costs to ignore a key, judged by the words in its name.

/// Keys with one of these words in their last part only tune speed, memory or the size of files.
const TUNING: [&str; 13] = [
    "backoff",
    "batch",
    "buffer",
    "capacity",
    "checkpoint",
    "interval",
    "keep-alive",
    "poolsize",
    "rollcount",
    "rollsize",
    "thread",
    "timeout",
    "worker",
];

/// Words in keys that protect events, or say which are read and what they mean.
const CRITICAL: [&str; 20] = [
    "auth",
    "charset",
    "cipher",
    "encoding",
    "encrypt",
    "group.id",
    "ipfilter",
    "isolation.level",
    "jaas",
    "kerberos",
    "keystore",
    "keytab",
    "offset.reset",
    "password",
    "sasl",
    "secur",
    "ssl",
    "timezone",
    "tls",
    "truststore",
];

/// Whether the same events reach the same places without the key.
pub fn is_tuning(key: &str) -> bool {
    let last = key.rsplit('.').next().unwrap_or_default().to_ascii_lowercase();
    TUNING.iter().any(|word| last.contains(word))
}

/// Whether ignoring the key may leak, skip or garble events, even if no known key resembles it.
pub fn is_critical(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    CRITICAL.iter().any(|word| key.contains(word)) && !is_tuning(&key)
}
