//! Builds a client from the connection flags.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args;
use dohle_client::{Admin, ClientConfig, Properties};
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};

use crate::limits::ADMIN_REQUESTS_IN_FLIGHT;
use crate::output::quoted;
use crate::profiles;

/// Which server to ask, and how.
#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// The server(s) to connect to
    #[arg(long, value_name = "HOST:PORT,...", default_value = "localhost:9092")]
    pub(crate) bootstrap_server: String,
    /// Property file with settings for the client
    #[arg(long, value_name = "FILE")]
    pub(crate) command_config: Option<PathBuf>,
}

impl ServerArgs {
    pub(crate) async fn admin(&self) -> anyhow::Result<Admin> {
        connect_admin(Bootstrap::Servers(&self.bootstrap_server), self.command_config.as_ref()).await
    }

    /// The flags that lead other tools to the same cluster, ready for a shell.
    pub(crate) fn flags(&self) -> String {
        let words: Vec<String> = self.arguments().iter().map(|word| quoted(&word.to_string_lossy())).collect();
        words.join(" ")
    }

    /// The same as arguments. None if the credentials are in environment variables, which apply only to a command without these flags.
    pub(crate) fn arguments(&self) -> Vec<OsString> {
        let mut arguments = vec!["--bootstrap-server".into(), self.bootstrap_server.clone().into()];
        match &self.command_config {
            Some(file) if profiles::is_environment(file) => arguments.clear(),
            Some(file) => arguments.extend(["--command-config".into(), file.into()]),
            None => {}
        }
        arguments
    }
}

/// Whom to ask first: brokers, or the controllers themselves.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Bootstrap<'a> {
    Servers(&'a str),
    Controllers(&'a str),
}

impl<'a> Bootstrap<'a> {
    /// From two flags that exclude each other.
    pub(crate) fn of(server: &'a str, controller: Option<&'a str>) -> Bootstrap<'a> {
        controller.map_or(Bootstrap::Servers(server), Bootstrap::Controllers)
    }
}

pub(crate) async fn connect_admin(bootstrap: Bootstrap<'_>, file: Option<&PathBuf>) -> anyhow::Result<Admin> {
    let mut properties = properties_of(file)?;
    // The flag decides, whichever of the two the file names.
    properties.remove("bootstrap.servers");
    properties.remove("bootstrap.controllers");
    match bootstrap {
        Bootstrap::Servers(addresses) => properties.set("bootstrap.servers", addresses),
        Bootstrap::Controllers(addresses) => properties.set("bootstrap.controllers", addresses),
    }
    properties.set_default("client.id", "adminclient-1");
    Ok(Admin::connect(ClientConfig::from_properties(&properties)?).await?)
}

pub(crate) fn properties_of(file: Option<&PathBuf>) -> anyhow::Result<Properties> {
    if let Some(properties) = file.and_then(|file| profiles::credentials(file)) {
        return Ok(properties.clone());
    }
    Ok(file.map(|file| Properties::from_file(file)).transpose()?.unwrap_or_default())
}

/// Has several of the requests in flight, which must change nothing. Returns their results in order, or the first error.
pub(crate) async fn pipelined<T, E>(requests: impl Iterator<Item = impl Future<Output = Result<T, E>>>) -> Result<Vec<T>, E> {
    stream::iter(requests).buffered(ADMIN_REQUESTS_IN_FLIGHT).try_collect().await
}

/// Runs the asynchronous part of a tool.
pub(crate) fn block_on<T>(tool: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    // As one type, for which the runtime is compiled once.
    let tool = tool.boxed_local();
    if let Some(simulator) = dohle_service::system::installed() {
        let mut result = None;
        simulator.run_process(std::pin::pin!(async { result = Some(tool.await) }));
        return result.expect("the process has finished");
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    let result = runtime.block_on(tool);
    // A thread may be stuck in a read of standard input.
    runtime.shutdown_background();
    result
}
