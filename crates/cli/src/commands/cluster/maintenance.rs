//! `dohle cluster maintenance` and `can-stop`: prepare a node for a restart.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use dohle_client::Admin;
use dohle_protocol::messages::balancer::{BalancerRequest, operation};

use crate::limits::MOVES_LOOK_PAUSE;
use crate::listing::{Format, Listing, row};

/// The exit status of `can-stop` if the check itself has failed.
pub(super) const UNKNOWN: u8 = 2;

pub(super) async fn set(admin: &Admin, id: i32, enables: bool) -> anyhow::Result<()> {
    let operation = if enables {
        operation::ENABLE_MAINTENANCE
    } else {
        operation::DISABLE_MAINTENANCE
    };
    let state = admin.balancer(BalancerRequest::new(operation, id)).await?;
    match state
        .marked_brokers
        .iter()
        .find(|broker| broker.id == id && broker.in_maintenance)
        .map(|broker| broker.leaders)
    {
        None => println!("Broker {id} is not in maintenance."),
        Some(0) => println!("Broker {id} is in maintenance, and leads no partitions."),
        Some(leaders) => println!("Broker {id} is in maintenance, but still leads partitions ({leaders}) that no other broker can take."),
    }
    Ok(())
}

pub(super) async fn can_stop(admin: &Admin, id: i32, wait: Duration, format: Option<Format>) -> anyhow::Result<ExitCode> {
    let began = Instant::now();
    let blockers = loop {
        let checked = admin.balancer(BalancerRequest::new(operation::CAN_STOP, id)).await;
        let may_change = match &checked {
            Ok(response) => response.problems.iter().any(|blocker| blocker.is_transient),
            Err(error) => error.is_retriable(),
        };
        if !may_change || began.elapsed() >= wait {
            break checked?.problems;
        }
        tokio::time::sleep(MOVES_LOOK_PAUSE).await;
    };
    let reasons = Vec::from_iter(blockers.into_iter().map(|blocker| blocker.message));
    match format {
        Some(format) => Listing::new(["node", "can_stop", "reasons"], [row![id, reasons.is_empty(), reasons]]).print(format)?,
        None if reasons.is_empty() => println!("Node {id} can stop now."),
        None => println!("Node {id} cannot stop now.\n{}", reasons.join("\n")),
    }
    Ok(ExitCode::from(u8::from(!reasons.is_empty())))
}
