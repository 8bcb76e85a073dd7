//! Groups whose first member is gone before anybody else has an entry.

use engram_core::types::NodeId;
use engram_proto::peer::raft_message::Body;
use engram_proto::peer::{RaftLogId, RaftVote, RaftVoteRequest};

use super::GROUP;
use super::cluster::Cluster;
use crate::transport::RaftHandler as _;

/// `founder` has written the first entry and asks for a vote, which it gets.
async fn elect(cluster: &Cluster, founder: NodeId, voter: NodeId) {
    let request = Body::Vote(RaftVoteRequest {
        vote: Some(RaftVote {
            term: 1,
            node: founder.0,
            committed: false,
        }),
        last: Some(RaftLogId { term: 0, index: 0 }),
        leadership_transfer: false,
    });
    let consensus = cluster.consensus(voter);
    match consensus.inner().handle(founder, GROUP, request).await {
        Body::VoteAnswer(answer) => assert!(answer.granted),
        other => panic!("not an answer to a vote: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_others_found_a_group_whose_founder_was_elected_and_lost() {
    let cluster = Cluster::without_group(3, |_| ()).await;
    let (founder, others) = (NodeId(1), [NodeId(2), NodeId(3)]);
    for node in others {
        cluster.try_start_group(node, false).await.unwrap();
        elect(&cluster, founder, node).await;
    }
    cluster.kill(founder).await;
    // One was down meanwhile, the other one runs.
    cluster.kill(others[0]).await;
    cluster.reopen(others[0]).await;
    for node in others {
        cluster.try_start_group(node, true).await.unwrap();
    }
    let leader = cluster.leader_among(&others).await;
    cluster.put(leader, "a", "1").await.unwrap();
    // Once founded, it is not founded again.
    for node in others {
        cluster.try_start_group(node, true).await.unwrap();
    }
    cluster.put(leader, "b", "2").await.unwrap();
    cluster.shutdown().await;
}
