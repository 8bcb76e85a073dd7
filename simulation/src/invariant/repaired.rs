//! A corrupted replica is repaired without a command (ADR 0030): until then the cluster has not recovered.
//!
//! [`super::undamaged`] checks that no other replica is rebuilt, and the judges that the rebuild loses
//! nothing, local changes of edges included. Broken by: a scrub whose finding is dropped; a majority that
//! never confirms; a rebuild that copies the corruption again.

use crate::observe::NodeObservation;

/// A corrupted leader may have passed its record on in a snapshot. If no healthy majority is left, the
/// replicas must stay as they are.
#[must_use]
pub fn complaints(nodes: &[NodeObservation]) -> Vec<String> {
    let mut complaints = Vec::new();
    for node in nodes {
        for group in &node.corrupt {
            let placed = node.map.as_ref().and_then(|map| map.groups.get(group));
            let replicas = placed.map_or(&[][..], Vec::as_slice);
            let healthy = nodes.iter().filter(|it| replicas.contains(&it.node));
            if healthy.filter(|it| !it.corrupt.contains(group)).count() > replicas.len() / 2 {
                let node = node.node;
                complaints.push(format!("group {group} is still corrupt on node {node}"));
            }
        }
    }
    complaints
}

#[cfg(test)]
mod tests {
    use engram_core::types::NodeId;

    use super::super::trial::{GROUP, node};
    use super::*;
    use crate::observe::MapObservation;

    #[test]
    fn a_corrupt_minority_must_be_repaired() {
        let map = MapObservation {
            groups: [(GROUP, (1..=3).map(NodeId).collect())].into(),
            ..MapObservation::default()
        };
        let found = |corrupt: usize| {
            let nodes = (0..3).map(|host| NodeObservation {
                corrupt: (host < corrupt).then_some(GROUP).into_iter().collect(),
                map: Some(map.clone()),
                ..node(host, Vec::new())
            });
            complaints(&nodes.collect::<Vec<_>>()).len()
        };
        assert_eq!([0, 1, 2].map(found), [0, 1, 0]);
    }
}
