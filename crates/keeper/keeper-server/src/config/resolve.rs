//! Resolves raw keys into the configuration.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use dohle_keeper::AuthConfig;
use dohle_keeper::limits::{JUTE_MAXBUFFER_DEFAULT, JUTE_MAXBUFFER_MAX};

use super::address::parse_host;
use super::auth::read_auth;
use super::java_options::JavaOptions;
use super::keys::{NO_REVOCATION, is_off};
use super::raw::RawConfig;
use super::{Address, Admin, ConfigError, KeeperConfig, Loaded, MemberAddresses, QuorumTls, Role, Roster, SecurePort, environment};
use crate::words::Allowed;

const ANY: RangeInclusive<i64> = 0..=i32::MAX as i64;
const POSITIVE: RangeInclusive<i64> = 1..=i32::MAX as i64;
/// ZooKeeper takes everything below 1 for "no limit".
const LIMIT: RangeInclusive<i64> = i32::MIN as i64..=i32::MAX as i64;
const PORT: RangeInclusive<i64> = 0..=u16::MAX as i64;

const PROMETHEUS: &str = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
const NO_PROVIDERS: &[&str] = &[
    "org.apache.zookeeper.metrics.impl.DefaultMetricsProvider",
    "org.apache.zookeeper.metrics.impl.NullMetricsProvider",
];

pub(super) type ReadFile<'a> = &'a dyn Fn(&Path) -> io::Result<Vec<u8>>;

pub(super) fn resolve(text: &[u8], name: &str, variables: &BTreeMap<String, String>, read: ReadFile<'_>) -> Result<Loaded, ConfigError> {
    // Otherwise every required key of an unreadable file would be reported as missing.
    if let Err(error) = dohle_text::properties::parse(text) {
        let faults = vec![format!("{name}: {error}")];
        return Err(ConfigError { faults });
    }
    let mut raw = RawConfig::default();
    raw.add(text, name, |_| true);
    let options = JavaOptions::parse(variables);
    environment::add_options(&mut raw, &options);
    environment::check_image_variables(&mut raw, variables);
    environment::check_scripts(&mut raw, Path::new(name), &options, read);
    raw.check_spelling();
    let version = add_dynamic_file(&mut raw, read);
    let data_dir = directory(&mut raw, "dataDir").unwrap_or_default();
    let data_log_dir = directory(&mut raw, "dataLogDir");
    if data_dir.as_os_str().is_empty() {
        raw.faults.push(format!("{name}: dataDir is not set"));
    }
    let number = member_number(&mut raw, &data_dir, read);
    let may_stand_alone = raw.flag("standaloneEnabled", true);
    let (mut members, stands_alone) = members(&mut raw, number, may_stand_alone);
    let client = client(&mut raw, name, number.and_then(|number| members.get(&number)));
    if stands_alone {
        members.clear();
    }
    let quorum_tls = quorum_tls(&mut raw, !stands_alone, read);
    let (auth, kerberos) = read_auth(&mut raw, &options, read);
    let tick_ms = raw.number("tickTime", &POSITIVE).unwrap_or(2000);
    let ticks = |limit: i64| Duration::from_millis(tick_ms.saturating_mul(limit).unsigned_abs());
    let sync_limit = ticks(raw.number("syncLimit", &POSITIVE).unwrap_or(5));
    let request_timeout_ms = raw.number("quorumRequestTimeout", &POSITIVE);
    let config = KeeperConfig {
        member: number.unwrap_or_default(),
        client,
        secure: SecurePort::read(&mut raw, read),
        data_log_dir: data_log_dir.unwrap_or_else(|| data_dir.clone()),
        data_dir,
        creates_database: raw.flag("db.autocreate", true),
        tick: ticks(1),
        init_limit: ticks(raw.number("initLimit", &POSITIVE).unwrap_or(10)),
        sync_limit,
        quorum_request_timeout: request_timeout_ms.map_or(sync_limit / 3, |ms| Duration::from_millis(ms.unsigned_abs())),
        connections_per_address_max: no_zero(raw.number("maxClientCnxns", &LIMIT).unwrap_or(60)),
        connections_max: no_zero(raw.number("maxCnxns", &LIMIT).unwrap_or(0)),
        request_bytes_max: request_bytes_max(&mut raw),
        words: words(&mut raw),
        admin: admin(&mut raw),
        metrics: metrics(&mut raw),
        super_digest: raw.text("DigestAuthenticationProvider.superDigest").map(str::to_owned),
        kerberos,
        machine: machine(&mut raw, tick_ms, auth),
        roster: Roster { members, version },
        may_stand_alone,
        peers_on_all_interfaces: raw.flag("quorumListenOnAllIPs", false),
        quorum_tls,
        from_environment: raw.options(),
    };
    if raw.has("electionAlg") && raw.number("electionAlg", &ANY) != Some(3) {
        raw.refuse("electionAlg", "only 3 is supported, as in ZooKeeper");
    }
    if raw.faults.is_empty() {
        let warnings = raw.warnings;
        Ok(Loaded { config, warnings })
    } else {
        let faults = [raw.misspellings, raw.faults].concat();
        Err(ConfigError { faults })
    }
}

/// TLS is the only way in which members authenticate, so it must stand in for SASL between them.
fn quorum_tls(raw: &mut RawConfig, is_ensemble: bool, read: ReadFile<'_>) -> Option<QuorumTls> {
    const STANDALONE: &str = "this is ignored: a standalone member has no quorum port";
    const SASL: [&str; 3] = [
        "quorum.auth.serverRequireSasl",
        "quorum.auth.learnerRequireSasl",
        "quorum.auth.enableSasl",
    ];
    if !is_ensemble && raw.flag("sslQuorum", false) {
        raw.warn("sslQuorum", STANDALONE);
    }
    let tls = is_ensemble.then(|| QuorumTls::read(raw, read)).flatten();
    for key in ["ssl.quorum.crl", "ssl.quorum.ocsp"] {
        if raw.text(key).is_some_and(|value| !is_off(value)) {
            raw.refuse(key, NO_REVOCATION);
        }
    }
    if let Some(key) = SASL.into_iter().find(|key| raw.text(key).is_some() && raw.flag(key, false)) {
        if !is_ensemble {
            raw.warn(key, STANDALONE);
        } else if tls.as_ref().is_some_and(QuorumTls::authenticates_members) {
            raw.warn(key, "members authenticate with their certificates (sslQuorum) instead of SASL");
        } else {
            let advice = "keeper has no SASL between members. Let them authenticate with certificates: set sslQuorum=true, \
                ssl.quorum.keyStore.location and ssl.quorum.trustStore.location, with ssl.quorum.clientAuth=need and without portUnification";
            raw.refuse(key, advice);
        }
    }
    tls
}

/// Quotes and comments behind a value are part of it in this format, but hardly meant in the name of a directory.
fn directory(raw: &mut RawConfig, key: &str) -> Option<PathBuf> {
    let text = raw.text(key)?.to_owned();
    if text.starts_with(['"', '\'']) || text.contains(" #") || text.contains("\t#") {
        raw.refuse(key, "it must be a path without quotes, and a comment must have a line of its own");
    }
    Some(text.into())
}

/// Reads the file with the members, if there is one. Returns its version: the hexadecimal number behind the last dot of its name.
fn add_dynamic_file(raw: &mut RawConfig, read: ReadFile<'_>) -> i64 {
    let Some(file) = raw.text("dynamicConfigFile").map(str::to_owned) else {
        return 0;
    };
    for (number, _) in raw.family("server.") {
        raw.refuse(&format!("server.{number}"), "it must be in the dynamicConfigFile, since one is set");
    }
    match read(Path::new(&file)) {
        Ok(text) => raw.add(&text, &file, |key| {
            key == "version" || ["server.", "group.", "weight."].iter().any(|family| key.starts_with(family))
        }),
        Err(error) => raw.refuse("dynamicConfigFile", error),
    }
    let version = file.rsplit_once('.').map(|(_, version)| i64::from_str_radix(version, 16));
    version.and_then(Result::ok).unwrap_or_default()
}

fn member_number(raw: &mut RawConfig, data_dir: &Path, read: ReadFile<'_>) -> Option<u64> {
    let path = data_dir.join("myid");
    let text = match read(&path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return None,
        Err(error) => {
            raw.faults.push(format!("{}: {error}", path.display()));
            return None;
        }
    };
    let text = dohle_text::decode_lossy(&text);
    let number = text.lines().next().unwrap_or_default().trim().parse::<i64>().ok();
    let number = number.and_then(|number| u64::try_from(number).ok());
    if number.is_none() {
        let fault = format!("{}: the first line must be the id of this member, as in server.N", path.display());
        raw.faults.push(fault);
    }
    number
}

/// Also returns whether this member serves alone.
fn members(raw: &mut RawConfig, own: Option<u64>, may_stand_alone: bool) -> (BTreeMap<u64, MemberAddresses>, bool) {
    let mut members = BTreeMap::new();
    for (name, value) in raw.family("server.") {
        let key = format!("server.{name}");
        match name.parse::<i64>().ok().and_then(|number| u64::try_from(number).ok()) {
            None => raw.refuse(&key, "server. must be followed by a whole number"),
            Some(number) => match MemberAddresses::parse(&value) {
                Ok(member) => drop(members.insert(number, member)),
                Err(fault) => raw.refuse(&key, fault),
            },
        }
    }
    let voters = members.values().filter(|member| member.role == Role::Participant).count();
    match voters {
        0 if members.is_empty() && may_stand_alone => {}
        0 if members.is_empty() => raw.refuse("standaloneEnabled", "at least one member is required: server.N=HOST:PORT:PORT"),
        0 => raw.faults.push("server.N: at least one member must be a participant".to_owned()),
        1 if may_stand_alone && members.len() > 1 => {
            raw.faults
                .push("server.N: observers need at least two participants, or standaloneEnabled=false".to_owned());
        }
        _ if voters > 1 || !may_stand_alone => check_own(raw, &members, own),
        _ => {}
    }
    (members, may_stand_alone && voters <= 1)
}

fn check_own(raw: &mut RawConfig, members: &BTreeMap<u64, MemberAddresses>, own: Option<u64>) {
    let Some(number) = own else {
        let fault = "the file myid is missing in dataDir: it must hold the id of this member, as in server.N";
        return raw.faults.push(fault.to_owned());
    };
    let Some(member) = members.get(&number) else {
        return raw
            .faults
            .push(format!("the file myid in dataDir says {number}, but there is no server.{number}"));
    };
    let role = raw.text("peerType").map(Role::parse);
    match role {
        Some(None) => raw.refuse("peerType", "it must be participant or observer"),
        Some(Some(role)) if role != member.role => raw.warn("peerType", format!("server.{number} says otherwise, and takes precedence")),
        _ => {}
    }
}

/// `server.N` wins, where it names a port.
fn client(raw: &mut RawConfig, name: &str, own: Option<&MemberAddresses>) -> Option<Address> {
    let address = client_address(raw, "clientPortAddress", "clientPort");
    let mut dynamic = own.and_then(|own| own.client.clone());
    if !raw.has("clientPort") && !address.host.is_empty() {
        match &mut dynamic {
            Some(dynamic) if dynamic.host.is_empty() || dynamic.host == address.host => dynamic.host.clone_from(&address.host),
            Some(dynamic) => raw.refuse("clientPortAddress", format!("server.N of this member says {dynamic}")),
            None if raw.has("secureClientPort") && !raw.has("secureClientPortAddress") => {
                raw.refuse(
                    "clientPortAddress",
                    "it needs clientPort; the address of secureClientPort is secureClientPortAddress",
                );
            }
            None => {}
        }
    }
    let stated = raw.has("clientPort").then_some(address);
    match (&stated, &dynamic) {
        (Some(stated), Some(dynamic)) if stated.port != dynamic.port || (!stated.host.is_empty() && stated.host != dynamic.host) => {
            raw.refuse("clientPort", format!("server.N of this member says {dynamic}"));
        }
        (None, None) if !raw.has("clientPort") && !raw.has("secureClientPort") => {
            raw.faults.push(format!("{name}: clientPort is not set; the usual port is 2181"));
        }
        _ => {}
    }
    dynamic.or(stated)
}

/// An empty host is the loopback address, as in ZooKeeper.
pub(super) fn client_address(raw: &mut RawConfig, host_key: &str, port_key: &str) -> Address {
    let address = address(raw, host_key, port_key, 0);
    if raw.has(host_key) && raw.text(host_key).is_none() {
        raw.warn(host_key, "an empty address means localhost; write 0.0.0.0 for all interfaces");
        return Address::new("localhost", address.port);
    }
    address
}

fn request_bytes_max(raw: &mut RawConfig) -> usize {
    const KEY: &str = "jute.maxbuffer";
    let (default, most) = (JUTE_MAXBUFFER_DEFAULT, JUTE_MAXBUFFER_MAX);
    let faults = raw.faults.len();
    let bytes = raw.number(KEY, &POSITIVE).map_or(default, size);
    // ZooKeeper starts with a value such as `4M`, too.
    let malformed = raw.faults.split_off(faults).into_iter();
    raw.warnings.extend(malformed.map(|fault| format!("{fault}; {default} is used")));
    if bytes > most {
        raw.warn(KEY, format!("requests of more than {most} bytes are still rejected"));
    }
    bytes.min(most)
}

fn words(raw: &mut RawConfig) -> Allowed {
    const KEY: &str = "4lw.commands.whitelist";
    let (allowed, unknown) = Allowed::parse(raw.text(KEY).unwrap_or_default());
    if !unknown.is_empty() {
        raw.warn(KEY, format!("unknown commands: {}", unknown.join(", ")));
    }
    allowed
}

fn admin(raw: &mut RawConfig) -> Option<Admin> {
    let is_named = raw.has("admin.serverPort") || raw.has("admin.serverAddress");
    let is_on = raw.flag("admin.enableServer", is_named);
    let address = address(raw, "admin.serverAddress", "admin.serverPort", 8080);
    let path = raw.text("admin.commandURL").unwrap_or("/commands").trim_end_matches('/').to_owned();
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "/-_.".contains(character);
    if !path.starts_with('/') || !path.chars().all(is_plain) {
        raw.refuse("admin.commandURL", "it must be a path that begins with a slash, such as /commands");
    }
    is_on.then_some(Admin { address, path })
}

fn metrics(raw: &mut RawConfig) -> Option<Address> {
    const KEY: &str = "metricsProvider.className";
    let address = address(raw, "metricsProvider.httpHost", "metricsProvider.httpPort", 7000);
    match raw.text(KEY).map(str::to_owned).as_deref() {
        Some(PROMETHEUS) => Some(address),
        Some(other) if !NO_PROVIDERS.contains(&other) => {
            raw.refuse(KEY, format!("only {PROMETHEUS} is supported"));
            None
        }
        _ => None,
    }
}

fn address(raw: &mut RawConfig, host_key: &str, port_key: &str, port: u16) -> Address {
    let port = raw
        .number(port_key, &PORT)
        .and_then(|port| u16::try_from(port).ok())
        .unwrap_or(port);
    let host = raw.text(host_key).unwrap_or("0.0.0.0").to_owned();
    parse_host(&host).map_or_else(
        || {
            raw.refuse(host_key, "it must be a host name or an address, without a port");
            Address::new("", port)
        },
        |host| Address::new(host, port),
    )
}

fn machine(raw: &mut RawConfig, tick_ms: i64, auth: AuthConfig) -> dohle_keeper::KeeperConfig {
    const SHORTEST: &str = "minSessionTimeout";
    let default = dohle_keeper::KeeperConfig::default();
    let mut timeout = |key: &str, ticks: i64| {
        let raw = raw.number(key, &(-1..=*ANY.end())).filter(|&ms| ms != -1);
        ms(raw.unwrap_or(tick_ms.saturating_mul(ticks)))
    };
    let (least, most) = (timeout(SHORTEST, 2), timeout("maxSessionTimeout", 20));
    if least > most {
        raw.refuse(
            SHORTEST,
            format!("it must not exceed the maximum session timeout, which is {most} ms"),
        );
    }
    dohle_keeper::KeeperConfig {
        session_timeout_ms_min: least,
        session_timeout_ms_max: most,
        report_interval_ms: (least / dohle_keeper::limits::REPORTS_PER_TIMEOUT_MIN).clamp(1, default.report_interval_ms),
        sweep_interval_ms: ms(raw
            .number("znode.container.checkIntervalMs", &POSITIVE)
            .unwrap_or(default.sweep_interval_ms.into())),
        enforce_quota: raw.flag("enforceQuota", default.enforce_quota),
        ttl_nodes: raw.flag("extendedTypesEnabled", default.ttl_nodes),
        reconfig: raw.flag("reconfigEnabled", default.reconfig),
        auth,
    }
}

fn ms(number: i64) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}

fn size(number: i64) -> usize {
    usize::try_from(number).unwrap_or_default()
}

fn no_zero(number: i64) -> Option<usize> {
    Some(size(number)).filter(|&number| number > 0)
}
