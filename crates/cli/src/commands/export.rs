//! `dohle export`: writes the state of a cluster as a file that `dohle apply` reads.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::Parser;
use dohle_client::admin::entity_configs::EntityType;
use dohle_client::{Admin, ClientError};
use dohle_protocol::ErrorCode;

use crate::arguments::run_tool;
use crate::cluster_file::{GroupConfigs, State, collect, to_yaml};
use crate::connect::{ServerArgs, block_on};
use crate::output::stdout;

/// Print topics, the configurations of topics and groups, ACLs, quotas and user names as a file for `dohle apply`.
///
/// Internal topics, default configurations, passwords and client metrics subscriptions are omitted.
#[derive(Debug, Parser)]
#[command(name = "dohle export", version)]
struct ExportArgs {
    #[command(flatten)]
    server: ServerArgs,
}

pub(crate) fn run(arguments: &[OsString]) -> ExitCode {
    run_tool(arguments, export)
}

fn export(args: &ExportArgs) -> anyhow::Result<ExitCode> {
    block_on(async {
        let admin = args.server.admin().await?;
        let state = State {
            topics: collect::topics(&admin, |topic| !topic.is_internal).await?,
            groups: groups(&admin).await?,
            acls: collect::acls(&admin).await?.unwrap_or_default(),
            quotas: collect::quotas(&admin).await?,
            users: collect::users(&admin).await?,
        };
        let mut out = stdout();
        out.write_all(to_yaml(&state).as_bytes())?;
        out.flush()?;
        warn_of_omissions(&admin).await;
        Ok(ExitCode::SUCCESS)
    })
}

/// A user who may not see groups still gets the rest of the file.
async fn groups(admin: &Admin) -> anyhow::Result<GroupConfigs> {
    let groups = match admin.list_config_entities(EntityType::Group).await {
        Ok(names) => collect::groups(admin, &names).await,
        Err(ClientError::Unsupported { .. }) => Ok(GroupConfigs::new()),
        Err(error) => Err(anyhow::Error::new(error).context("Failed to list group configurations")),
    };
    groups.or_else(|error| match error.downcast_ref().and_then(ClientError::code) {
        Some(ErrorCode::ClusterAuthorizationFailed | ErrorCode::GroupAuthorizationFailed) => {
            eprintln!("WARN the configurations of groups are not exported: {error:#}");
            Ok(GroupConfigs::new())
        }
        _ => Err(error),
    })
}

/// Somebody who rebuilds a cluster from the file must know what it lacks.
async fn warn_of_omissions(admin: &Admin) {
    // Older servers have no such configurations.
    let subscriptions = admin.list_config_entities(EntityType::ClientMetrics).await;
    if subscriptions.is_ok_and(|names| !names.is_empty()) {
        eprintln!(
            "WARN the configurations of client-metrics are not exported. To see them: dohle configs --describe --entity-type client-metrics"
        );
    }
}
