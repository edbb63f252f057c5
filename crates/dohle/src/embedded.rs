//! Starts the services embedded in a node's process, if configured: the schema registry's server (`schema.registry.listeners`), the REST
//! proxy (`rest.listeners`), the console (`console.listener`), an agent (`agent.config`), and Iceberg tables (`tables.config`).

use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use dohle_agent::EmbeddedAgent;
use dohle_broker_startup::config::{HttpServer, NodeConfig};
use dohle_broker_startup::{Broker, Companion};
use dohle_client::Properties;
use dohle_rest::{RestConfig, RestConfigError, RestServer};
use dohle_table_runtime::EmbeddedTables;

use crate::schema_registry::RegistryService;

#[derive(Default)]
pub(crate) struct Embedded {
    schema_registry: Option<RestServer>,
    rest: Option<RestServer>,
    console: Option<RestServer>,
    agent: Option<EmbeddedAgent>,
    tables: Option<EmbeddedTables>,
}

struct HttpConfigs {
    schema_registry: Option<RestConfig>,
    rest: Option<RestConfig>,
    console: Option<RestConfig>,
}

impl HttpConfigs {
    fn of(config: &NodeConfig, bootstrap: &str) -> Result<HttpConfigs, String> {
        let with_routes = |server: HttpServer, read: Result<RestConfig, RestConfigError>| {
            let mut read = read?;
            for route in config.login_routes(server) {
                read.add_route(&properties(bootstrap, route))?;
            }
            Ok::<_, RestConfigError>(read)
        };
        let registry = config.schema_registry();
        let registry = registry.map(|it| with_routes(HttpServer::SchemaRegistry, RestConfig::from_properties(&properties(bootstrap, it))));
        let rest = config
            .rest()
            .map(|it| with_routes(HttpServer::Rest, RestConfig::from_properties(&properties(bootstrap, it))));
        let console = config
            .console()
            .map(|it| with_routes(HttpServer::Console, RestConfig::of_console(&properties(bootstrap, it))));
        Ok(HttpConfigs {
            schema_registry: registry.transpose().map_err(|error| format!("schema.registry.{error}"))?,
            rest: rest.transpose().map_err(|error| format!("rest.{error}"))?,
            console: console.transpose().map_err(|error| format!("console.{error}"))?,
        })
    }
}

fn properties<T: AsRef<str>>(bootstrap: &str, settings: impl IntoIterator<Item = (T, T)>) -> Properties {
    let mut properties = Properties::default();
    properties.set("bootstrap.servers", bootstrap);
    settings
        .into_iter()
        .for_each(|(key, value)| properties.set(key.as_ref(), value.as_ref()));
    properties
}

impl Companion for Embedded {
    fn check(&self, config: &NodeConfig) -> Result<(), String> {
        // Nothing connects, so any address will do.
        HttpConfigs::of(config, "localhost:9092").map(drop)
    }

    fn start<'a>(
        &'a mut self,
        broker: &'a Broker,
        config: &'a NodeConfig,
        bootstrap: &'a str,
    ) -> Pin<Box<dyn Future<Output = Result<(), String>> + 'a>> {
        // Set by `build.rs`.
        if option_env!("DOHLE_QUICK_BUILD").is_some() {
            tracing::warn!("this build optimises only the broker's data path. For production and benchmarks, use `cargo build --release`");
        }
        Box::pin(self.start_all(broker, config, bootstrap))
    }

    fn shutdown(self: Box<Self>) -> Pin<Box<dyn Future<Output = ()>>> {
        Box::pin(self.shut_down_all())
    }
}

impl Embedded {
    /// The proxy and the console use this node's registry, unless they are told of another.
    fn with_registry(&self, mut config: RestConfig) -> Result<RestConfig, RestConfigError> {
        if let Some(registry) = &self.schema_registry {
            config.use_own_registry(&registry.local_url())?;
        }
        Ok(config)
    }

    async fn start_all(&mut self, broker: &Broker, config: &NodeConfig, bootstrap: &str) -> Result<(), String> {
        let mut configs = HttpConfigs::of(config, bootstrap)?;
        let servers = [
            ("schema.registry.", &mut configs.schema_registry),
            ("rest.", &mut configs.rest),
            ("console.", &mut configs.console),
        ];
        for (prefix, server) in servers {
            let Some(server) = server else { continue };
            server.audit = Arc::clone(broker.audit_log());
            server.set_user_mechanisms(broker.password_mechanisms());
            server.server_tls().for_each(|tls| config.security_files.add_server(prefix, tls));
        }
        if let Some(config) = configs.schema_registry {
            let server = RestServer::start_service(config, Arc::new(RegistryService(Arc::clone(broker.schema_registry())))).await;
            self.schema_registry = Some(server.map_err(|error| format!("schema.registry.listeners: {error}"))?);
        }
        if let Some(config) = configs.rest {
            let config = self.with_registry(config).map_err(|error| format!("rest.{error}"))?;
            let server = RestServer::start(config).await;
            self.rest = Some(server.map_err(|error| format!("rest.listeners: {error}"))?);
        }
        if let Some(config) = configs.console {
            let config = self.with_registry(config).map_err(|error| format!("console.{error}"))?;
            let server = RestServer::start(config).await;
            self.console = Some(server.map_err(|error| format!("console.listener: {error}"))?);
        }
        if let Some(file) = config.tables() {
            let registry = self.schema_registry.as_ref().map(RestServer::local_url);
            let memory = dohle_table_runtime::Memory::OfNode(dohle_broker_startup::memory::budget);
            let tables = EmbeddedTables::start(Path::new(file), bootstrap, registry.as_deref(), memory).await;
            self.tables = Some(tables.map_err(|error| format!("tables.config: {error}"))?);
        }
        if let Some((file, name)) = config.agent() {
            self.agent = Some(EmbeddedAgent::start(Path::new(file), name, bootstrap));
        }
        Ok(())
    }

    async fn shut_down_all(self) {
        if let Some(agent) = self.agent {
            agent.shutdown().await;
        }
        if let Some(tables) = self.tables {
            tables.shutdown().await;
        }
        for server in self.console.into_iter().chain(self.rest).chain(self.schema_registry) {
            server.shutdown().await;
        }
    }
}
