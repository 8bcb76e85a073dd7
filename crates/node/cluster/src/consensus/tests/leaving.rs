//! A replica leaves its node when it counts no more, and goes on when it counts again.

use std::collections::BTreeSet;

use engram_core::storage::StorageError;
use engram_core::types::NodeId;

use super::GROUP;
use super::cluster::{Cluster, WAIT};
use super::recovery::votes_for;
use crate::consensus::LeaveError;

#[tokio::test(flavor = "multi_thread")]
async fn who_counts_goes_on_and_who_does_not_is_gone() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let node = cluster.others(leader)[0];
    let (leads, leaves) = (cluster.consensus(leader), cluster.consensus(node));
    let (spec, staying) = (cluster.spec(false), cluster.others(node));
    let address = spec.hosts[&node].clone();
    cluster.put(leader, "a", "1").await.unwrap();

    // A member is asked for nothing.
    let handed_over = async { unreachable!("it is a member") };
    let refused = leaves.leave_group(&spec, handed_over).await;
    assert!(
        matches!(refused, Err(LeaveError::Member { .. })),
        "{refused:?}"
    );

    // A member again while it hands over what it has.
    let staying: BTreeSet<NodeId> = staying.into_iter().collect();
    leads.change_voters(GROUP, &staying, WAIT).await.unwrap();
    let back = async {
        leads.add_learner(GROUP, node, address, WAIT).await.unwrap();
        true
    };
    let refused = Box::pin(leaves.leave_group(&spec, back)).await;
    assert!(
        matches!(refused, Err(LeaveError::Member { .. })),
        "{refused:?}"
    );
    cluster.put(leader, "b", "2").await.unwrap();
    cluster
        .eventually("it goes on", || cluster.get(node, "b").is_some())
        .await;

    // Nobody takes what it has.
    let learners = BTreeSet::from([node]);
    leads.drop_learners(GROUP, &learners, WAIT).await.unwrap();
    let refused = leaves.leave_group(&spec, async { false }).await;
    assert!(
        matches!(refused, Err(LeaveError::Held { .. })),
        "{refused:?}"
    );
    assert!(leaves.groups().contains(&GROUP));
    let damage = StorageError::Corrupt {
        what: "a record".into(),
        reason: "of a test".into(),
    };
    leaves.inner().damages.note(GROUP, &damage);
    leaves.leave_group(&spec, async { true }).await.unwrap();
    assert_eq!(leaves.data_groups(), 0, "the damage went with it");

    // A member that is behind may count it still: it refuses what it would have refused before.
    assert_eq!(leaves.left(), [GROUP]);
    leaves.start_group(&spec).await.unwrap();
    let behind = cluster.others(leader)[1];
    assert!(!votes_for(&cluster, node, behind, (1, 1)).await);
    let address = spec.hosts[&node].clone();
    leads.add_learner(GROUP, node, address, WAIT).await.unwrap();
    cluster
        .eventually("it is back", || cluster.get(node, "b").is_some())
        .await;
    assert!(leaves.left().is_empty());
    cluster.shutdown().await;
}
