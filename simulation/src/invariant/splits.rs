//! A split ends (ADR 0029): after the faults, a space has the partitions that the cluster agreed to, no node
//! holds edge changes for a parent, and no parent is left.
//!
//! Broken by: a seal that outlives its leader; a retired parent whose switch nobody repeats; a node that
//! never reports itself drained; a parent that stays in a shared group.

use crate::observe::SplitObservation;

/// What has not ended yet; nothing when all has.
#[must_use]
pub fn complaints(spaces: &[SplitObservation]) -> Vec<String> {
    let mut complaints = Vec::new();
    for space in spaces {
        let (name, have, agreed) = (&space.name, space.partitions, space.agreed);
        if have < agreed {
            complaints.push(format!(
                "{name} is split into {have} of {agreed} partitions"
            ));
        }
        for (parent, node) in &space.draining {
            complaints.push(format!(
                "node {node} has not passed on the edge changes of partition {parent} of {name}"
            ));
        }
        for (parent, node) in &space.parents {
            complaints.push(format!(
                "node {node} still has the replaced partition {parent} of {name}"
            ));
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use engram_core::types::{NodeId, PartitionId};

    use super::*;

    fn after(change: impl FnOnce(&mut SplitObservation)) -> String {
        let mut space = SplitObservation {
            name: "s".into(),
            partitions: 3,
            agreed: 3,
            draining: Vec::new(),
            parents: Vec::new(),
        };
        change(&mut space);
        complaints(&[space]).concat()
    }

    #[test]
    fn each_unfinished_step_is_named() {
        let replica = (PartitionId(1), NodeId(2));
        assert_eq!(after(|_| {}), "");
        assert!(after(|it| it.partitions = 2).contains("2 of 3"));
        assert!(after(|it| it.draining.push(replica)).contains("not passed on"));
        assert!(after(|it| it.parents.push(replica)).contains("still has"));
    }
}
