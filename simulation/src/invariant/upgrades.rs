//! Until an upgrade is finished, nodes of the older release read whatever the others write (ADR 0015). What
//! would break it: a primary that writes by its own release, or by a map that is ahead of its group; an
//! upgrade that is finished although the map has a node of the older release.

use engram_core::types::NodeId;

use super::{Findings, Moment, Watcher};

/// What a replica says that stopped at something of a later release.
const UNREAD: &str = "and this program reads";

pub struct Upgrades;

impl Watcher for Upgrades {
    fn name(&self) -> &'static str {
        "releases are read"
    }

    fn watch(&mut self, moment: &Moment<'_>, findings: &mut Findings<'_>) {
        let maps = moment.nodes.iter().filter_map(|node| node.map.as_ref());
        let newest = maps.max_by_key(|map| map.index);
        if let Some(node) = newest.and_then(|map| map.outdated.first()) {
            findings.report(format!("the upgrade was finished without node {node}"));
        }
        let has_left = |node: &NodeId| newest.is_some_and(|map| map.left.contains(node));
        // The cluster may go on without those who went back, and without those who left.
        let members = moment
            .nodes
            .iter()
            .filter(|node| !node.went_back && !has_left(&node.node));
        for node in members {
            for group in &node.groups {
                if let Some(reason) = group.stopped.as_ref().filter(|it| it.contains(UNREAD)) {
                    let (node, group) = (node.node, group.group);
                    findings.report(format!("node {node}, group {group}: {reason}"));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::trial::{group, node, watch};
    use super::*;
    use crate::observe::MapObservation;

    #[test]
    fn a_replica_that_cannot_read_its_log_is_found_unless_its_node_went_back() {
        let mut stopped = group(1, false);
        let reason = "it is written by release 0.2, and this program reads 0.1: run a newer one";
        stopped.stopped = Some(reason.into());
        let mut observed = node(0, vec![stopped, group(1, true)]);
        assert_eq!(
            watch(&mut Upgrades, std::slice::from_ref(&observed)).len(),
            1
        );
        observed.went_back = true;
        assert_eq!(watch(&mut Upgrades, &[observed]), []);
    }

    #[test]
    fn an_upgrade_that_leaves_a_node_behind_is_found() {
        let mut observed = node(0, Vec::new());
        observed.map = Some(MapObservation {
            outdated: vec![NodeId(2)],
            ..MapObservation::default()
        });
        assert_eq!(watch(&mut Upgrades, &[observed]).len(), 1);
    }
}
