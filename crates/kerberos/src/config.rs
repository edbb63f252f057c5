//! The settings of `krb5.conf` that are used: realms, their KDCs, the allowed clock skew and encryption types.

pub(crate) mod profile;

use std::path::Path;

use dohle_auth::java_options::property;
use dohle_service::host_port;

use crate::crypto::EncryptionType;
use crate::error::{KerberosError, Result, ensure};
use profile::Profile;

const KDC_PORT: u16 = 88;

/// The Kerberos configuration. It is read once.
#[derive(Debug, Clone)]
pub struct Krb5Config {
    profile: Profile,
    /// The files, for messages.
    source: String,
    pub(crate) clock_skew_s: i64,
    pub(crate) permitted: Vec<EncryptionType>,
}

impl Krb5Config {
    /// The configuration of this process: see [`Krb5Config::find_with`] and [`crate::java_options`].
    pub fn find() -> Result<Krb5Config> {
        let [tool, launcher] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"].map(|name| std::env::var(name).unwrap_or_default());
        let options = format!("{tool} {launcher} {}", crate::java_options());
        Krb5Config::find_with(&|name| property(&options, name))
    }

    /// Reads the file in the system property `java.security.krb5.conf`, or else those in `KRB5_CONFIG`, or else `/etc/krb5.conf` if it
    /// exists. The properties `java.security.krb5.realm` and `java.security.krb5.kdc` take precedence.
    pub fn find_with<'a>(property: &dyn Fn(&str) -> Option<&'a str>) -> Result<Krb5Config> {
        let mut profile = Profile::default();
        let (realm, kdcs) = (property("java.security.krb5.realm"), property("java.security.krb5.kdc"));
        ensure!(
            realm.is_some() == kdcs.is_some(),
            "java.security.krb5.realm and java.security.krb5.kdc must be set together"
        );
        if let Some((realm, kdcs)) = realm.zip(kdcs) {
            profile.add(&["libdefaults", "default_realm"], realm);
            let has_port = kdcs.split(':').any(|host| host.parse::<u16>().is_ok());
            ensure!(
                !has_port,
                "java.security.krb5.kdc lists hosts between colons; a port can only be set in krb5.conf"
            );
            kdcs.split(':').for_each(|host| profile.add(&["realms", realm, "kdc"], host));
        }
        if let Some(path) = property("java.security.krb5.conf") {
            if realm.is_none() || Path::new(path).exists() {
                profile.include(Path::new(path))?;
            }
            return Krb5Config::new(profile, path);
        }
        let paths = std::env::var("KRB5_CONFIG").unwrap_or_else(|_| "/etc/krb5.conf".to_owned());
        let existing = Vec::from_iter(paths.split(':').map(Path::new).filter(|path| path.exists()));
        existing.iter().try_for_each(|path| profile.include(path))?;
        Krb5Config::new(
            profile,
            &format!("{paths}{}", if existing.is_empty() { " (not found)" } else { "" }),
        )
    }

    pub fn load(path: &Path) -> Result<Krb5Config> {
        let mut profile = Profile::default();
        profile.include(path)?;
        Krb5Config::new(profile, &path.to_string_lossy())
    }

    pub(crate) fn new(profile: Profile, source: &str) -> Result<Krb5Config> {
        let skew = profile.first(&["libdefaults", "clockskew"]).unwrap_or("300");
        let invalid = || KerberosError::new(format!("{source}: clockskew must be a time such as 300 or 5m, not {skew:?}"));
        let permitted = permitted(profile.first(&["libdefaults", "permitted_enctypes"]).unwrap_or("DEFAULT"));
        ensure!(
            !permitted.is_empty(),
            "{source}: permitted_enctypes has no AES type; RC4, DES and Camellia are not supported"
        );
        Ok(Krb5Config {
            clock_skew_s: seconds(skew).ok_or_else(invalid)?,
            permitted,
            source: source.to_owned(),
            profile,
        })
    }

    pub fn default_realm(&self) -> Option<&str> {
        self.libdefault("default_realm")
    }

    /// A value of `[libdefaults]`.
    pub(crate) fn libdefault(&self, name: &str) -> Option<&str> {
        self.profile.first(&["libdefaults", name])
    }

    /// By the most specific entry of `[domain_realm]`, or else the default realm.
    pub(crate) fn realm_of_host(&self, host: &str) -> Option<&str> {
        let domains = host.match_indices('.').flat_map(|(dot, _)| [&host[dot..], &host[dot + 1..]]);
        let mapped = [host]
            .into_iter()
            .chain(domains)
            .find_map(|name| self.profile.first(&["domain_realm", name]));
        mapped.or(self.default_realm())
    }

    /// The hosts and ports of a realm's KDCs: at least one.
    pub(crate) fn kdcs(&self, realm: &str) -> Result<Vec<(String, u16)>> {
        let (source, mut kdcs) = (&self.source, Vec::new());
        let entries = self.profile.all(&["realms", realm, "kdc"]);
        for entry in entries
            .iter()
            .flat_map(|entry| entry.split_whitespace().take_while(|word| !word.starts_with(['#', ';'])))
        {
            if entry.contains("://") {
                continue;
            }
            let (host, port) = host_port::split_optional(entry.trim_start_matches("tcp/"));
            let port = port.map_or(Ok(KDC_PORT), str::parse);
            let port = port.map_err(|_| KerberosError::new(format!("{source}: the kdc {entry:?} is not HOST or HOST:PORT")))?;
            kdcs.push((host_port::unbracket(host).unwrap_or(host).to_owned(), port));
        }
        ensure!(
            !kdcs.is_empty(),
            "{source} has no kdc = HOST for {realm:?} in [realms]; DNS SRV records and KDC proxies are not supported"
        );
        Ok(kdcs)
    }

    pub(crate) fn check_permitted(&self, kind: EncryptionType) -> Result<()> {
        ensure!(
            self.permitted.contains(&kind),
            "{kind} is not among the permitted_enctypes of {}",
            self.source
        );
        Ok(())
    }
}

/// Evaluates a list of names and families, in which `-` removes one.
fn permitted(list: &str) -> Vec<EncryptionType> {
    let mut kinds = Vec::new();
    for word in list.to_lowercase().split([' ', '\t', ',']) {
        let name = word.trim_start_matches(['+', '-']);
        let is_meant =
            |kind: &EncryptionType| matches!(name, "default" | "aes") || kind.names().contains(&name) || name.parse() == Ok(*kind as u8);
        kinds.retain(|kind| !is_meant(kind));
        if !word.starts_with('-') {
            kinds.extend(EncryptionType::ALL.into_iter().filter(is_meant));
        }
    }
    kinds
}

fn seconds(text: &str) -> Option<i64> {
    let mut units = [("s", 1), ("m", 60), ("h", 3600), ("", 1)].into_iter();
    units.find_map(|(unit, seconds)| Some(i64::from(text.strip_suffix(unit)?.parse::<u32>().ok()?) * seconds))
}
