//! The environment variables and `-D` properties of the process.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// Where variables in the values of a file come from, besides other keys of the file.
#[derive(Debug, Clone, Default)]
pub struct Outside {
    pub environment: BTreeMap<String, String>,
    /// Java's system properties: what was given as `-Dname=value`.
    pub properties: BTreeMap<String, String>,
    /// Flume's `--conf` directory, then the entries of `--classpath`: Hadoop's XML files are looked for there first.
    pub class_path: Vec<PathBuf>,
}

impl Outside {
    /// A system property of Java: from the command line, or else from the variables that hold the options of a JVM.
    pub fn java_property(&self, name: &str) -> Option<&str> {
        let variables = ["JAVA_TOOL_OPTIONS", "JAVA_OPTS", "FLUME_JAVA_OPTS"].iter();
        let options = variables
            .filter_map(|name| self.environment.get(*name))
            .flat_map(|text| text.split_whitespace());
        let mut values = options.filter_map(|option| option.strip_prefix("-D")?.strip_prefix(name)?.strip_prefix('='));
        let value = self.properties.get(name).map(String::as_str).or_else(|| values.next_back())?;
        Some(value.trim_matches(['"', '\''])).filter(|value| !value.is_empty())
    }
}
