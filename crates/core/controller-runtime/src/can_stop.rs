//! Checks whether a node can stop now without blocking writes or the metadata quorum.

mod evidence;

use dohle_metadata::controller::Refusal;
use dohle_metadata::controller::balancer::require_broker;
use dohle_protocol::ErrorCode;
use dohle_protocol::id::{BrokerId, Offset};
use dohle_protocol::messages::balancer::ProblemDescription;
use dohle_protocol::messages::describe_quorum::{PartitionData, ReplicaState};
use dohle_protocol::node_report::UnwritableReplica;
use dohle_service::system;
use tokio::time::{Instant, sleep, timeout};

use crate::client::ControllerClient;
use crate::limits::{CONTROLLER_RETRY, MAJORITY_ROUND_TRIPS};
use crate::majority::{ask_leader, majority_timeout};
pub use evidence::{measuring_time, readiness};

/// The reasons why the node cannot stop now; empty if it can. `unwritable` lists the replicas of this node that reject writes.
pub async fn blockers(
    controller: &ControllerClient,
    node: i32,
    unwritable: Vec<UnwritableReplica>,
) -> Result<Vec<ProblemDescription>, Refusal> {
    let transient = |message: &str| Ok(vec![ProblemDescription::new(message.to_owned(), true)]);
    let Some((quorum, offset, has_majority)) = poll_other_voters(controller, node).await else {
        return transient("The active controller cannot be reached, so no leader can change.");
    };
    let (mut versions, limit) = (
        controller.quorum.watch(),
        majority_timeout(controller.config.quorum_request_timeout()),
    );
    if !timeout(limit, versions.wait_for(|version| version.offset >= offset))
        .await
        .is_ok_and(|reached| reached.is_ok())
    {
        return transient("The metadata of the node that was asked is out of date.");
    }
    let image = controller.quorum.image();
    if !quorum
        .current_voters
        .iter()
        .chain(&quorum.observers)
        .any(|member| member.replica_id == node)
    {
        require_broker(&image, BrokerId(node))?;
    }
    controller.balancer.note_stop_check(&image, BrokerId(node));
    let evidence = evidence::collect(controller, &image, BrokerId(node), unwritable).await;
    // A broker may have begun its shutdown meanwhile.
    let image = controller.quorum.image();
    let config = controller.config.balancer(&image);
    let check = move || dohle_balancer::can_stop::blockers(&image, |topic| config.min_isr(&image, topic), BrokerId(node), &evidence);
    let checked = system::spawn_blocking(check).await;
    let mut blockers = checked.map_err(|error| Refusal::new(ErrorCode::UnknownServerError, error.to_string()))?;
    if !has_majority {
        let is_transient = is_majority(&quorum, node, |_| true);
        let why = if is_transient {
            "other voters are down or behind"
        } else {
            "it has fewer than three voters"
        };
        blockers.push(ProblemDescription::new(
            format!("The metadata quorum would have no majority: {why}."),
            is_transient,
        ));
    }
    Ok(blockers)
}

/// Whether the voters other than `node` that count are a majority.
fn is_majority(quorum: &PartitionData, node: i32, counts: impl Fn(&ReplicaState) -> bool) -> bool {
    2 * quorum
        .current_voters
        .iter()
        .filter(|voter| voter.replica_id != node && counts(voter))
        .count()
        > quorum.current_voters.len()
}

/// Only a voter that responds after this call has begun counts: in a rolling restart, another may have stopped a moment ago.
async fn poll_other_voters(controller: &ControllerClient, node: i32) -> Option<(PartitionData, Offset, bool)> {
    let limit = majority_timeout(controller.config.quorum_request_timeout());
    let (mut quorum, mut offset) = ask_leader(controller, limit).await?;
    let leader = quorum.current_voters.iter().find(|voter| voter.replica_id == quorum.leader_id)?;
    let (leader_id, since_ms, committed) = (leader.replica_id, leader.last_fetch_timestamp, quorum.high_watermark);
    let is_up = |voter: &ReplicaState| voter.last_fetch_timestamp >= since_ms.max(0) && voter.log_end_offset >= committed;
    let deadline = Instant::now() + 2 * limit / MAJORITY_ROUND_TRIPS;
    loop {
        let has_majority = is_majority(&quorum, node, is_up);
        if has_majority || !is_majority(&quorum, node, |_| true) || Instant::now() >= deadline {
            return Some((quorum, offset, has_majority));
        }
        sleep(CONTROLLER_RETRY).await;
        (quorum, offset) = ask_leader(controller, limit)
            .await
            .filter(|(quorum, _)| quorum.leader_id == leader_id)?;
    }
}
