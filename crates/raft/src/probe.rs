//! Finds out whether a given voter runs at an address, and whether it has a log.

use openraft::raft::{VoteRequest, VoteResponse};

use crate::limits;
use crate::network::{CallError, Caller};
use crate::rpc::Refusal;
use crate::rpc::vote::AskVote;
use crate::runtime::Runtime;
use crate::type_config::{NodeId, TypeConfig, Vote};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Probed {
    /// Nothing responded, or another node did.
    Absent,
    /// The voter responded, and its log is empty.
    Empty,
    /// The voter responded, and may have a log.
    Present,
}

/// The probe is a pre-vote, which changes nothing on the receiver, and which every release serves.
pub(crate) async fn probe<R: Runtime>(caller: &Caller, target: NodeId, address: &str) -> Probed {
    let request = AskVote::new::<R>(&VoteRequest::new(Vote::new(1, caller.node_id()), None), true);
    match caller.send::<R, AskVote>(target, address, &request, limits::PROBE_TIMEOUT).await {
        Ok(reply) => match VoteResponse::<TypeConfig<R>>::try_from(reply) {
            Ok(response) if response.last_log_id.is_none() => Probed::Empty,
            _ => Probed::Present,
        },
        // A voter rejects a request in its own name, but only after it has checked the cluster and the receiver.
        Err(CallError::Refused(refusal)) if target == caller.node_id() && refusal.reason == Refusal::INVALID => Probed::Present,
        Err(_) => Probed::Absent,
    }
}
