//! `dohle profile`: saves servers and their credentials under a name.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Parser;

use crate::arguments::run_tool;
use crate::listing::{Format, Listing, row};
use crate::profiles::Store;

/// Save a server and its credentials under a name.
///
/// A tool that names no server uses the profile of its flag --profile NAME, or else DOHLE_BOOTSTRAP_SERVER or DOHLE_PROFILE from the
/// environment, or else the current profile. Kafka's scripts use only the flag.
#[derive(Debug, Parser)]
#[command(name = "dohle profile", version)]
enum ProfileArgs {
    /// Save a profile
    Create {
        /// Letters, digits, and -_.
        name: String,
        /// The server(s) to connect to [default: bootstrap.servers of the property file]
        #[arg(long, value_name = "HOST:PORT,...")]
        bootstrap_server: Option<String>,
        /// The cluster's schema registry [default: schema.registry.url of the property file]
        #[arg(long, value_name = "URL,...")]
        schema_registry: Option<String>,
        /// Property file with settings for the client, which are copied into the profile
        #[arg(long, value_name = "FILE")]
        command_config: Option<PathBuf>,
    },
    /// Make a profile the current one
    Use {
        /// The profile
        name: String,
    },
    /// Use no profile by default
    Clear,
    /// List the profiles
    List {
        /// Output format
        #[arg(long, value_enum, default_value_t = Format::Table)]
        format: Format,
    },
    /// Delete a profile
    Delete {
        /// The profile
        name: String,
    },
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, |args: &ProfileArgs| {
        let store = Store::locate()?;
        match args {
            ProfileArgs::Create {
                name,
                bootstrap_server,
                schema_registry,
                command_config,
            } => {
                let file = store.create(
                    name,
                    bootstrap_server.as_deref(),
                    schema_registry.as_deref(),
                    command_config.as_deref(),
                )?;
                println!(
                    "Saved {}. Pass --profile {name} to a tool, or run: dohle profile use {name}",
                    file.display()
                );
            }
            ProfileArgs::Use { name } => {
                store.select(Some(name))?;
                println!("The current profile is {name}.");
            }
            ProfileArgs::Clear => {
                store.select(None)?;
                println!("There is no current profile.");
            }
            ProfileArgs::List { format } => list(&store, *format)?,
            ProfileArgs::Delete { name } => {
                store.delete(name)?;
                println!("Deleted profile {name}.");
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn list(store: &Store, format: Format) -> anyhow::Result<()> {
    let current = store.current()?;
    let rows = store.names()?.into_iter().map(|name| {
        let servers = store.servers(&name).inspect_err(|error| eprintln!("{error:#}")).ok();
        row![name, servers, current.as_ref() == Some(&name)]
    });
    Listing::new(["name", "bootstrap_servers", "current"], rows).print(format)
}
