//! The flags that all loads with librdkafka share.

use clap::Args;
use rdkafka::ClientConfig;

/// Whom to load, and with which settings of librdkafka.
#[derive(Args)]
pub(crate) struct Target {
    #[arg(long)]
    bootstrap_server: String,
    #[arg(long)]
    pub(crate) topic: String,
    /// `key=value`, any number of times.
    #[arg(long = "set")]
    settings: Vec<String>,
}

impl Target {
    pub(crate) fn config(&self, defaults: &[(&str, &str)]) -> ClientConfig {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", &self.bootstrap_server);
        for (key, value) in defaults {
            config.set(*key, *value);
        }
        for (key, value) in self.settings.iter().filter_map(|setting| setting.split_once('=')) {
            config.set(key, value);
        }
        config
    }
}
