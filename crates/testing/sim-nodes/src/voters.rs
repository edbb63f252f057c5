//! An operator removes a controller's vote, and adds it again.

use std::rc::Rc;
use std::time::Duration;

use anyhow::Result;
use dohle_protocol::messages::add_raft_voter::Listener;

use crate::clients::Shared;
use crate::os::{CONTROLLER_PORT, host_name, now};
use crate::settings::PROMPT_REQUEST_MAX;
use crate::time::{retry, secs};
use crate::{Cluster, MachineId, trace};

pub(crate) async fn remove_for(shared: Rc<Shared>, id: MachineId, duration: Duration) -> Result<()> {
    let admin = shared.cluster.connect_admin().await?;
    let started = now();
    shared.removed_voters.borrow_mut().push(id);
    let result = admin.remove_voter(id as i32, Default::default()).await;
    let is_prompt = now() < started + PROMPT_REQUEST_MAX;
    trace::line(format_args!("the removal of voter {id} has returned {result:?}"));
    if result.is_ok() {
        trace::count("operator: removed a voter");
    }
    tokio::time::sleep(duration).await;
    while add(&shared.cluster, id).await.is_err() {
        tokio::time::sleep(secs(3)).await;
    }
    if is_prompt {
        let removed = &mut *shared.removed_voters.borrow_mut();
        let index = removed.iter().position(|other| *other == id);
        removed.swap_remove(index.expect("it was added above"));
    }
    Ok(())
}

/// After the faults, every controller must be able to vote again.
pub(crate) fn add_all(shared: &Shared) {
    for id in shared.removed_voters.borrow().clone() {
        retry(&format!("the vote of node {id}"), async || add(&shared.cluster, id).await);
    }
}

async fn add(cluster: &Cluster, id: MachineId) -> Result<()> {
    let admin = cluster.connect_admin().await?;
    if admin
        .describe_quorum()
        .await?
        .voters
        .iter()
        .any(|voter| voter.replica_id == id as i32)
    {
        return Ok(());
    }
    let listener = Listener {
        name: "CONTROLLER".to_owned(),
        host: host_name(id),
        port: CONTROLLER_PORT,
        ..Default::default()
    };
    admin.add_voter(id as i32, Default::default(), vec![listener]).await?;
    trace::line(format_args!("has added voter {id}"));
    trace::count("operator: added a voter");
    Ok(())
}
