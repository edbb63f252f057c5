//! Settings that ZooKeeper takes from outside `zoo.cfg`. Each is applied, refused, or named in a warning.

use std::collections::BTreeMap;
use std::path::Path;

use dohle_auth::java_options::JAAS_FILE;

use super::java_options::{JavaOptions, Property};
use super::keys::{self, Known};
use super::raw::RawConfig;
use super::resolve::ReadFile;

/// Properties that ZooKeeper reads without the prefix `zookeeper.`.
const UNPREFIXED: [&str; 4] = [JAAS_FILE, "jute.maxbuffer", "readonlymode.enabled", "znode.container."];

const JVM_SECURITY: [&str; 3] = ["java.security.", "javax.net.ssl.", "jdk.tls."];

/// ZooKeeper takes these keys only from the file. A leftover option must not move the data or change the members.
const FILE_ONLY: [&str; 4] = ["dataDir", "dataLogDir", "dynamicConfigFile", "server."];

/// The shell scripts that ZooKeeper's start scripts run if they lie next to `zoo.cfg`.
const SCRIPTS: [&str; 3] = ["zookeeper-env.sh", "java.env", "environment"];

/// Adds the options to what the file has given. As in ZooKeeper, the file wins, except over the properties without a prefix.
pub(super) fn add_options(raw: &mut RawConfig, options: &JavaOptions) {
    for (name, Property { value, variable }) in &options.properties {
        let shown = name.escape_debug();
        match key_of(name) {
            Some(key) if FILE_ONLY.iter().any(|only| key.starts_with(only)) => {
                raw.warnings.push(format!("{variable}: -D{shown} is ignored, as in ZooKeeper"));
            }
            Some(key) => raw.add_option(key, value, variable, key == name),
            None if matches!(keys::look_up(name), Known::Here | Known::Missing(_) | Known::Ineffective(_)) => {
                let warning = format!("{variable}: -D{shown} is ignored, as in ZooKeeper: it lacks the prefix zookeeper.");
                raw.warnings.push(warning);
            }
            None if name.starts_with("java.security.krb5.") => {}
            None if JVM_SECURITY.iter().any(|prefix| name.starts_with(prefix)) => {
                raw.warnings.push(format!("{variable}: -D{shown} is ignored: it configures a JVM"));
            }
            None => {}
        }
    }
    for variable in &options.with_option_files {
        let warning = format!("{variable} names a file with more options, which is not read: put its -D options into the variable");
        raw.warnings.push(warning);
    }
}

/// The key of `zoo.cfg` that a property stands for.
fn key_of(property: &str) -> Option<&str> {
    let is_unprefixed = || UNPREFIXED.iter().any(|name| property.starts_with(name));
    property.strip_prefix("zookeeper.").or_else(|| is_unprefixed().then_some(property))
}

/// The entry points of container images write `ZOO_*` and `ZOOKEEPER_*` variables into `zoo.cfg`. Keeper does not.
pub(super) fn check_image_variables(raw: &mut RawConfig, environment: &BTreeMap<String, String>) {
    const PARTS: [&str; 6] = ["AUTH", "SASL", "SSL", "TLS", "SECURE", "CFG_EXTRA"];
    let is_relevant = |name: &str| {
        let setting = name.strip_prefix("ZOO_").or(name.strip_prefix("ZOOKEEPER_"));
        setting.is_some_and(|setting| PARTS.iter().any(|part| setting.contains(part)))
    };
    let found = environment.iter().filter(|(name, value)| is_relevant(name) && !keys::is_off(value));
    let names: Vec<String> = found.map(|(name, _)| name.escape_debug().to_string()).collect();
    if !names.is_empty() {
        let names = names.join(", ");
        let warning = format!("these environment variables are ignored: {names}. Put the settings into the configuration file");
        raw.warnings.push(warning);
    }
}

/// Keeper runs no scripts, so it names the options in them that have reached it neither through the environment nor through the file.
pub(super) fn check_scripts(raw: &mut RawConfig, config: &Path, options: &JavaOptions, read: ReadFile<'_>) {
    for script in SCRIPTS.map(|name| config.with_file_name(name)) {
        let Ok(bytes) = read(&script) else { continue };
        let text = dohle_text::decode_lossy(&bytes).replace("\\\n", " ").replace(['"', '\''], "");
        let lines = text.lines().filter(|line| !line.contains("CLIENT_JVMFLAGS="));
        let words = lines.flat_map(|line| line.split([' ', '\t', ';']).take_while(|word| !word.starts_with('#')));
        // The first option of an assignment is in one word with the variable's name.
        for (_, option) in words.filter_map(|word| word.split_once("-D")) {
            let (name, value) = option.split_once('=').unwrap_or((option, ""));
            let Some(key) = key_of(name).filter(|key| !raw.has(key) && !options.properties.contains_key(name)) else {
                continue;
            };
            let (script, name) = (script.display(), name.escape_debug());
            let text =
                format!("{script} sets -D{name}, but keeper does not run this script: export its variables, or use the configuration file");
            if keys::is_protection(key) && !keys::is_off(value) {
                raw.faults.push(text);
            } else if matches!(keys::look_up(key), Known::Here | Known::Missing(_)) {
                raw.warnings.push(text);
            }
        }
    }
}
