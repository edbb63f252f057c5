//! Requests that no node of ours sends: refused, and nobody is the worse for them.

use bytes::Bytes;
use openraft::raft::VoteResponse;

use super::cluster::{Cluster, Node, PATIENCE};
use super::*;
use crate::entry_codec;
use crate::rpc::append::Append;
use crate::rpc::snapshot_chunk::{ChunkValue, SnapshotChunk};
use crate::rpc::transfer::Transfer;
use crate::rpc::values::{EntryValue, LogIdValue, VoteValue};
use crate::rpc::vote::AskVote;
use crate::rpc::{self, Call, Header, Refusal};
use crate::snapshot;
use crate::type_config::{NodeId, StoredMembership};

const TERM: i64 = 1_000;

fn vote(term: i64, voted_for: NodeId, committed: bool) -> VoteValue {
    VoteValue {
        term,
        voted_for: voted_for as i64,
        committed,
        ..VoteValue::default()
    }
}

fn blank(term: i64, index: i64) -> EntryValue {
    EntryValue {
        term,
        index,
        payload: Bytes::from_static(&[0, 0]),
        ..EntryValue::default()
    }
}

fn append(vote: VoteValue, entries: Vec<EntryValue>) -> Append {
    Append {
        vote,
        entries,
        ..Append::default()
    }
}

/// Of a term that its sender has not reached yet.
fn premature(vote: VoteValue) -> SnapshotChunk {
    let last = log_id(TERM as u64 + 1, 100_000);
    let content = snapshot::encoded(last, &StoredMembership::default(), Counter::at(3).snapshot()());
    let chunk = ChunkValue {
        last: LogIdValue::from(last),
        file_bytes: content.len() as i64,
        position: 0,
        content,
        ..ChunkValue::default()
    };
    SnapshotChunk {
        vote,
        chunk,
        ..SnapshotChunk::default()
    }
}

async fn send<C: Call>(node: &Node, from: NodeId, to: NodeId, call: C) -> Result<C::Reply, Refusal> {
    let header = Header {
        group: COUNTERS.number,
        from: from as i64,
        to: to as i64,
        ..Header::default()
    };
    let request = rpc::encode_request(&header, &call).unwrap();
    rpc::decode_reply::<C>(node.serve(request).await).unwrap()
}

async fn refuses<C: Call>(node: &Node, from: NodeId, to: NodeId, call: C) {
    let refusal = send(node, from, to, call).await.err().expect("it was taken for a request of ours");
    assert_eq!(refusal.reason, Refusal::INVALID, "{refusal:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_leader_of_a_term_fails_the_voter_that_knows_the_first_for_good() {
    let mut cluster = Cluster::start(3).await;
    cluster.agree().await;
    cluster.kill(2).await;
    cluster.kill(3).await;
    let node = &cluster.nodes[&1];
    for _ in 0..2 {
        assert!(send(node, 2, 1, append(vote(TERM, 2, true), Vec::new())).await.is_ok());
    }
    assert!(send(node, 3, 1, append(vote(TERM - 1, 3, true), Vec::new())).await.is_ok());
    assert_eq!(node.status().failure, None);

    refuses(node, 3, 1, append(vote(TERM, 3, true), Vec::new())).await;
    let failure = tokio::time::timeout(PATIENCE, node.failed()).await.unwrap();
    assert!(failure.contains("node 3 leads term 1000, which node 2 has led before"), "{failure}");
    let snapshot = send(node, 3, 1, premature(vote(TERM, 3, true))).await;
    assert_eq!(snapshot.unwrap_err().message, failure);

    cluster.kill(1).await;
    assert_eq!(cluster.start_error(1).await.to_string(), format!("{DIR}/diverged: {failure}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_no_node_of_ours_sends_are_refused() {
    let cluster = Cluster::start(3).await;
    let (leader, _) = cluster.leader().await;
    cluster.agree().await;
    for (id, node) in &cluster.nodes {
        let other = id % 3 + 1;
        // In the name of the node itself, which would take itself for a leader.
        refuses(node, other, *id, append(vote(TERM, *id, true), Vec::new())).await;
        refuses(node, *id, *id, append(vote(TERM, *id, true), Vec::new())).await;
        refuses(node, other, *id, premature(vote(TERM, *id, true))).await;
        // By somebody who was not elected.
        refuses(node, other, *id, append(vote(TERM, other, false), Vec::new())).await;
        let ask = |vote: VoteValue, trial: bool| AskVote {
            vote,
            trial,
            ..AskVote::default()
        };
        refuses(node, other, *id, ask(vote(TERM, other, true), false)).await;
        refuses(node, other, *id, ask(vote(TERM, *id, false), true)).await;
        let transfer = Transfer {
            vote: vote(TERM, *id, true),
            to: *id as i64,
            ..Transfer::default()
        };
        refuses(node, other, *id, transfer).await;
        // Of terms that cannot be.
        refuses(node, other, *id, premature(vote(TERM, other, true))).await;
        refuses(node, other, *id, append(vote(i64::from(i32::MAX) + 1, other, true), Vec::new())).await;
        refuses(node, other, *id, ask(vote(i64::from(i32::MAX) + 1, other, false), false)).await;
        let entries = vec![blank(TERM, 0), blank(TERM - 1, 1)];
        refuses(node, other, *id, append(vote(TERM, other, true), entries)).await;
        refuses(node, other, *id, append(vote(TERM, other, true), vec![blank(TERM + 1, 0)])).await;
        // With a record that the machine does not know.
        let unknown = entry_codec::encode(&EntryPayload::Normal(proposal(TERM as u64, vec![Bytes::from_static(b"?")]))).unwrap();
        let entries = vec![EntryValue {
            payload: unknown,
            ..blank(TERM, 0)
        }];
        refuses(node, other, *id, append(vote(TERM, other, true), entries)).await;
    }
    cluster.nodes[&leader].count().await.unwrap();
    cluster.agree().await;
    for node in cluster.nodes.values() {
        let status = node.status();
        assert_eq!(status.failure, None);
        assert!(i64::from(status.leader_epoch.0) < TERM);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_does_not_delay_the_pre_vote_of_its_own_restarted_leader() {
    let mut cluster = Cluster::start(3).await;
    cluster.agree().await;
    cluster.kill(2).await;
    cluster.kill(3).await;
    let node = &cluster.nodes[&1];
    let whole_log = Some(LogIdValue::from(log_id(TERM as u64, 100)));
    for (term, last, is_granted) in [
        (TERM + 1, whole_log.clone(), true),
        (TERM + 1, None, false),
        (TERM, whole_log, false),
    ] {
        send(node, 2, 1, append(vote(TERM, 2, true), Vec::new())).await.unwrap();
        let ask = AskVote {
            vote: vote(term, 2, false),
            last,
            trial: true,
            ..AskVote::default()
        };
        let response = VoteResponse::<TypeConfig>::try_from(send(node, 2, 1, ask).await.unwrap()).unwrap();
        assert_eq!(response.vote_granted, is_granted, "{response}");
    }
}
