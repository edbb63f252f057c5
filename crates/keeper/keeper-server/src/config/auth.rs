//! How clients authenticate: the providers, the JAAS file, super users, and the schemes that are required.

use std::collections::BTreeMap;
use std::path::Path;

use dohle_auth::jaas::Section;
use dohle_auth::java_options::{JAAS_FILE, jaas_path};
use dohle_keeper::{AuthConfig, SaslUsers};
use dohle_kerberos::LOGIN_MODULE;
use dohle_text::setting;

use super::java_options::JavaOptions;
use super::kerberos::Kerberos;
use super::raw::RawConfig;
use super::resolve::ReadFile;

const JAAS_SECTION: &str = "sasl.serverconfig";
const REQUIRE_SASL: &str = "sessionRequireClientSASLAuth";
const SUPER_PASSWORD: &str = "SASLAuthenticationProvider.superPassword";

const PROVIDER_PACKAGE: &str = "org.apache.zookeeper.server.auth.";

pub(super) fn read_auth(raw: &mut RawConfig, options: &JavaOptions, read: ReadFile<'_>) -> (AuthConfig, Option<Kerberos>) {
    let faults_before = raw.faults.len();
    let section = jaas_section(raw, read);
    let module = section
        .iter()
        .flat_map(|section| &section.modules)
        .find(|module| module.name() == LOGIN_MODULE);
    let kerberos = Kerberos::read(raw, module, options);
    let sasl_users = sasl_users(raw, options, section.as_ref(), module.is_some());
    let is_jaas_valid = raw.faults.len() == faults_before;
    let providers = providers(raw);
    let super_users = raw.family("superUser").into_iter().map(|(_, user)| user);
    let mut auth = AuthConfig {
        sasl_users,
        sasl_provider: providers.contains(&"sasl"),
        x509_provider: providers.contains(&"x509") || raw.has("secureClientPort"),
        sasl_super_users: super_users.filter(|user| !user.is_empty()).collect(),
        x509_super_user: raw.text("X509AuthenticationProvider.superUser").map(str::to_owned),
        any_sasl_user: raw.text("letAnySaslUserDoX").map(str::to_owned),
        required_schemes: Vec::new(),
        allow_sasl_failed_clients: raw.flag("allowSaslFailedClients", false),
        skip_acl: skip_acl(raw),
    };
    if is_jaas_valid {
        auth.required_schemes = required_schemes(raw, &auth);
    }
    if auth.sasl_users.is_some() && !auth.sasl_provider {
        let advice = format!("ACLs with the scheme sasl are invalid without authProvider.1={PROVIDER_PACKAGE}SASLAuthenticationProvider");
        raw.warn(JAAS_FILE, advice);
    }
    // Many guides recommend this key, but ZooKeeper has never read it. Enforcing it would lock out clients that work today.
    if raw.text("requireClientAuthScheme").is_some() && auth.required_schemes.is_empty() {
        let advice = format!("this has no effect, as in ZooKeeper: authentication is optional unless {REQUIRE_SASL}=true");
        raw.warn("requireClientAuthScheme", advice);
    }
    (auth, kerberos)
}

/// The schemes of `authProvider.N`, beside those that are always there.
fn providers(raw: &mut RawConfig) -> Vec<&'static str> {
    let mut schemes = Vec::new();
    for (name, class) in raw.family("authProvider.") {
        match class.strip_prefix(PROVIDER_PACKAGE) {
            Some("SASLAuthenticationProvider") => schemes.push("sasl"),
            Some("X509AuthenticationProvider") => schemes.push("x509"),
            Some("DigestAuthenticationProvider" | "IPAuthenticationProvider") => {}
            _ => {
                let reason = format!("keeper has only the SASL, X509, Digest and IP providers of {PROVIDER_PACKAGE}*");
                raw.refuse(&format!("authProvider.{name}"), reason);
            }
        }
    }
    schemes
}

fn skip_acl(raw: &mut RawConfig) -> bool {
    const KEY: &str = "skipACL";
    let value = raw.text(KEY).unwrap_or("no").to_owned();
    match value.as_str() {
        "no" | "false" => {}
        "yes" => raw.warn(KEY, "ACLs are not enforced: every client may read and change everything"),
        _ => raw.warn(KEY, "ACLs are enforced: as in ZooKeeper, only the value yes turns them off"),
    }
    value == "yes"
}

fn required_schemes(raw: &mut RawConfig, auth: &AuthConfig) -> Vec<String> {
    const ENFORCE: &str = "enforce.auth.enabled";
    const SCHEMES: &str = "enforce.auth.schemes";
    let (key, list) = match (raw.flag(REQUIRE_SASL, false), raw.flag(ENFORCE, false)) {
        (true, _) => (REQUIRE_SASL, "sasl"),
        (false, true) => (SCHEMES, raw.text(SCHEMES).unwrap_or_default()),
        (false, false) => {
            if raw.text(SCHEMES).is_some() {
                raw.warn(SCHEMES, format!("authentication is optional unless {ENFORCE}=true"));
            }
            return Vec::new();
        }
    };
    let schemes = setting::list(list);
    let schemes: Vec<String> = schemes.map(str::to_owned).collect();
    if schemes.is_empty() {
        raw.refuse(ENFORCE, format!("{SCHEMES} must list some of digest, ip, sasl and x509"));
    }
    for scheme in &schemes {
        match scheme.as_str() {
            "sasl" if auth.sasl_users.is_none() => {
                let reason =
                    format!("no client could authenticate: name a JAAS file with a section Server, as in KAFKA_OPTS=-D{JAAS_FILE}=FILE");
                raw.refuse(key, reason);
            }
            "x509" if !raw.has("secureClientPort") => raw.refuse(key, "the scheme x509 needs secureClientPort"),
            "digest" | "ip" | "sasl" | "x509" => {}
            _ => raw.refuse(key, "the schemes are digest, ip, sasl and x509"),
        }
    }
    schemes
}

fn sasl_users(raw: &mut RawConfig, options: &JavaOptions, section: Option<&Section>, has_kerberos: bool) -> Option<SaslUsers> {
    let users = section.map(|section| users_of(section, options));
    let mut users = users.and_then(|users| users.map_err(|reason| raw.refuse(JAAS_FILE, reason)).ok());
    if has_kerberos {
        if users.replace(BTreeMap::new()).is_some_and(|users| !users.is_empty()) {
            raw.warn(
                JAAS_FILE,
                "the user_NAME options are ignored: as in ZooKeeper, a Krb5LoginModule turns DIGEST-MD5 off",
            );
        }
    } else if users.as_ref().is_some_and(BTreeMap::is_empty) {
        raw.warn(
            JAAS_FILE,
            "no client can authenticate: the section has no option user_NAME=\"PASSWORD\"",
        );
    }
    if let Some(password) = raw.text(SUPER_PASSWORD).map(str::to_owned) {
        match users.as_mut().and_then(|users| users.get_mut("super")) {
            Some(listed) => *listed = password,
            None => raw.warn(SUPER_PASSWORD, "this has no effect unless the JAAS file has an option user_super"),
        }
    }
    users.map(SaslUsers)
}

fn jaas_section(raw: &mut RawConfig, read: ReadFile<'_>) -> Option<Section> {
    let name = raw.text(JAAS_SECTION).unwrap_or("Server").to_owned();
    let Some(path) = raw.text(JAAS_FILE) else {
        if raw.has(JAAS_SECTION) {
            raw.refuse(
                JAAS_SECTION,
                format!("-D{JAAS_FILE}=FILE must name the JAAS file with this section"),
            );
        }
        return None;
    };
    let sections = read_sections(path, read).map_err(|reason| raw.refuse(JAAS_FILE, reason)).ok()?;
    let found = sections
        .into_iter()
        .find(|section| section.name == name && !section.modules.is_empty());
    match found {
        Some(_) => {}
        None if raw.has(JAAS_SECTION) => raw.refuse(JAAS_SECTION, "the JAAS file has no login module in a section of this name"),
        // The same variable may be meant for a broker or a client.
        None => raw.warn(JAAS_FILE, "SASL is off: the file has no login module in a section Server"),
    }
    found
}

fn read_sections(path: &str, read: ReadFile<'_>) -> Result<Vec<Section>, String> {
    let bytes = read(Path::new(jaas_path(path))).map_err(|error| error.to_string())?;
    Section::parse_all(&bytes).map_err(|(line, error)| format!("line {line}: {error}"))
}

/// ZooKeeper takes the `user_NAME` options of every module, so Kafka's modules serve as well as its own.
fn users_of(section: &Section, options: &JavaOptions) -> Result<BTreeMap<String, String>, String> {
    let origin = format!("line {}, section {}", section.line, section.name.escape_debug());
    let mut users = BTreeMap::new();
    for module in &section.modules {
        let class = module.class.escape_debug();
        match module.name() {
            "DigestLoginModule" | "PlainLoginModule" | "ScramLoginModule" | LOGIN_MODULE => {}
            _ => {
                return Err(format!(
                    "{origin}: keeper cannot load {class}. Use {PROVIDER_PACKAGE}DigestLoginModule or {LOGIN_MODULE}"
                ));
            }
        }
        for (option, password) in &module.options {
            let Some(user) = option.strip_prefix("user_") else { continue };
            let unset = || {
                format!(
                    "{origin}: {} has a ${{NAME}} for which there is no -DNAME=VALUE",
                    option.escape_debug()
                )
            };
            users.insert(user.to_owned(), options.expand(password).ok_or_else(unset)?);
        }
    }
    Ok(users)
}
