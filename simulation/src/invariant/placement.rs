//! Placement: a partition has as many replicas as its space asks for,
//! no two of them on one node, and all of a group's voters are nodes of the cluster, also when nodes
//! leave it; a process keeps a replica for as long as its map places it there. That replicas
//! are only where the map says, and at full number, is asked of the healed cluster by
//! [`super::liveness`].
//!
//! Broken by: a planner that counts a node twice; a move that removes before it has added, on the
//! map or on a disk; a map that differs between nodes at one index; a node that is let go while it has a
//! vote.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::types::{GroupId, NodeId, PartitionId};

use super::{Findings, Moment, Watcher};
use crate::observe::{GroupObservation, MapObservation, NodeObservation};

/// Remembers which replicas were where.
#[derive(Default)]
pub struct Placement {
    /// By node and process.
    here: BTreeMap<(NodeId, u64), BTreeSet<GroupId>>,
    /// The newest term in which somebody led a group.
    terms: BTreeMap<GroupId, u64>,
    /// By partition and wanted number of replicas: the lowest map index at which it was seen with that many.
    full_since: BTreeMap<(PartitionId, u32), u64>,
}

impl Watcher for Placement {
    fn name(&self) -> &'static str {
        "placement"
    }

    fn watch(&mut self, moment: &Moment<'_>, findings: &mut Findings<'_>) {
        let maps: Vec<(&NodeObservation, &MapObservation)> = moment
            .nodes
            .iter()
            .filter_map(|node| Some((node, node.map.as_ref()?)))
            .collect();
        let leaders = || moment.nodes.iter().flat_map(|node| &node.groups);
        for group in leaders().filter(|group| group.leads) {
            let term = self.terms.entry(group.group).or_default();
            *term = group.term.max(*term);
        }
        for (_, map) in &maps {
            self.note_full_partitions(map);
        }
        for (node, map) in &maps {
            self.check_replica_counts(node, map, findings);
            self.check_voters(node, map, findings);
            self.check_kept(node, map, findings);
            check(node, map, findings);
            let same = maps.iter().find(|(_, other)| other.index == map.index);
            if let Some((other, theirs)) = same
                && theirs != map
            {
                findings.report(format!(
                    "nodes {} and {} have different maps at index {}",
                    other.node, node.node, map.index
                ));
            }
        }
    }
}

impl Placement {
    fn note_full_partitions(&mut self, map: &MapObservation) {
        for (partition, (group, _, wanted)) in &map.partitions {
            if map.groups.get(group).map_or(0, Vec::len) >= *wanted as usize {
                let since = self.full_since.entry((*partition, *wanted));
                let since = since.or_insert(map.index);
                *since = map.index.min(*since);
            }
        }
    }

    /// A space that is altered asks for more replicas before it has them. Spaces finish growing before the
    /// watchers start, but a node that replays the control log, after a crash or a join, shows those earlier maps.
    fn check_replica_counts(
        &self,
        node: &NodeObservation,
        map: &MapObservation,
        findings: &mut Findings<'_>,
    ) {
        for (partition, (group, space, wanted)) in &map.partitions {
            let held = map.groups.get(group).map_or(0, Vec::len);
            let full_since = self.full_since.get(&(*partition, *wanted));
            let is_growing = full_since.is_some_and(|since| map.index < *since);
            if held < *wanted as usize && !is_growing {
                findings.report(format!(
                    "map of node {}: partition {partition} of space {space} has {held} replicas of {wanted}",
                    node.node
                ));
            }
        }
    }

    /// Who leads a group now counts no votes of nodes that have left. One that was deposed may not
    /// know better; and a group that the map does not have any more is about to be removed.
    fn check_voters(
        &self,
        node: &NodeObservation,
        map: &MapObservation,
        findings: &mut Findings<'_>,
    ) {
        let leads = |group: &&GroupObservation| {
            let exists = group.group == GroupId::CONTROL || map.groups.contains_key(&group.group);
            exists && group.leads && self.terms.get(&group.group) == Some(&group.term)
        };
        for group in node.groups.iter().filter(leads) {
            if let Some(voter) = group.voters.iter().find(|voter| map.left.contains(voter)) {
                findings.report(format!(
                    "node {voter} has left the cluster, and votes in group {}",
                    group.group
                ));
            }
        }
    }

    fn check_kept(
        &mut self,
        node: &NodeObservation,
        map: &MapObservation,
        findings: &mut Findings<'_>,
    ) {
        let here = node.groups.iter().map(|group| group.group);
        // One that met damaged records begins anew here, one that is called back while it leaves is opened
        // again: they are away only for that.
        let away = node.damaged.iter().chain(&node.remains).copied();
        let now: BTreeSet<GroupId> = here.chain(away).collect();
        let key = (node.node, node.incarnation);
        let before = self.here.insert(key, now.clone()).unwrap_or_default();
        for group in before.difference(&now) {
            let placed = map.groups.get(group);
            if placed.is_some_and(|nodes| nodes.contains(&node.node)) {
                findings.report(format!(
                    "node {} has given up its replica of group {group}, which its map places there",
                    node.node
                ));
            }
        }
    }
}

fn check(node: &NodeObservation, map: &MapObservation, findings: &mut Findings<'_>) {
    for (group, replicas) in &map.groups {
        let distinct: BTreeSet<_> = replicas.iter().collect();
        if distinct.len() != replicas.len() {
            findings.report(format!(
                "map of node {}: group {group} has two replicas on one node: {replicas:?}",
                node.node
            ));
        }
        if let Some(stranger) = replicas.iter().find(|replica| !map.nodes.contains(replica)) {
            findings.report(format!(
                "map of node {}: group {group} has a replica on {stranger}, which is no node",
                node.node
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use engram_core::types::{GroupId, NodeId, PartitionId, SpaceId};

    use super::super::trial::{group, node, watch};
    use super::*;

    fn map(replicas: &[u64]) -> MapObservation {
        MapObservation {
            index: 7,
            nodes: vec![NodeId(1), NodeId(2), NodeId(3)],
            left: vec![NodeId(9)],
            groups: BTreeMap::from([(GroupId(1), replicas.iter().copied().map(NodeId).collect())]),
            dropping: Vec::new(),
            partitions: BTreeMap::from([(PartitionId(1), (GroupId(1), SpaceId(1), 3))]),
            ..MapObservation::default()
        }
    }

    fn knowing(host: usize, map: MapObservation) -> NodeObservation {
        NodeObservation {
            map: Some(map),
            ..node(host, Vec::new())
        }
    }

    fn found(nodes: &[NodeObservation]) -> usize {
        watch(&mut Placement::default(), nodes).len()
    }

    #[test]
    fn replicas_are_enough_apart_and_on_nodes() {
        assert_eq!(found(&[knowing(0, map(&[1, 2, 3]))]), 0);
        assert_eq!(found(&[knowing(0, map(&[1, 2, 2]))]), 1);
        assert_eq!(found(&[knowing(0, map(&[1, 2]))]), 1);
        assert_eq!(found(&[knowing(0, map(&[1, 2, 9]))]), 1);
    }

    #[test]
    fn a_replayed_map_may_show_a_space_growing_but_no_map_shows_it_shrinking() {
        let replaying = |index, replicas: &[u64], wanted| {
            let mut replayed = map(replicas);
            replayed.index = index;
            replayed.partitions = [(PartitionId(1), (GroupId(1), SpaceId(1), wanted))].into();
            [knowing(0, replayed), knowing(1, map(&[1, 2, 3]))]
        };
        let mut watcher = Placement::default();
        assert_eq!(watch(&mut watcher, &replaying(4, &[1], 1)), []);
        assert_eq!(watch(&mut watcher, &replaying(5, &[1], 3)), []);
        assert_eq!(watch(&mut watcher, &replaying(8, &[1, 2], 3)).len(), 1);
    }

    #[test]
    fn who_left_has_no_vote() {
        let voting = |term, voters: &[u64]| {
            let group = GroupObservation {
                group: GroupId(1),
                voters: voters.iter().copied().map(NodeId).collect(),
                ..group(term, true)
            };
            NodeObservation {
                groups: vec![group],
                ..knowing(0, map(&[1, 2, 3]))
            }
        };
        let mut watcher = Placement::default();
        assert_eq!(watch(&mut watcher, &[voting(5, &[1, 2, 3])]), []);
        assert_eq!(watch(&mut watcher, &[voting(5, &[1, 2, 9])]).len(), 1);
        let deposed = [voting(4, &[1, 2, 9])];
        assert_eq!(watch(&mut watcher, &deposed), []);
    }

    #[test]
    fn a_replica_stays_while_it_is_placed() {
        let group = |id| GroupObservation {
            group: GroupId(id),
            ..group(1, false)
        };
        let at = |incarnation, groups, replicas: &[u64]| NodeObservation {
            incarnation,
            groups,
            ..knowing(0, map(replicas))
        };
        let mut watcher = Placement::default();
        let here = || vec![group(1), group(2)];
        assert_eq!(watch(&mut watcher, &[at(1, here(), &[1, 2, 3])]), []);
        // The map knows nothing of group 2 any more.
        assert_eq!(
            watch(&mut watcher, &[at(1, vec![group(1)], &[1, 2, 3])]),
            []
        );
        let gone = [at(1, Vec::new(), &[1, 2, 3])];
        assert_eq!(watch(&mut watcher, &gone).len(), 1);
        assert_eq!(watch(&mut watcher, &[at(2, here(), &[1, 2, 3])]), []);
        assert_eq!(watch(&mut watcher, &[at(3, Vec::new(), &[1, 2, 3])]), []);
    }

    #[test]
    fn one_index_has_one_map() {
        let other = MapObservation {
            nodes: vec![NodeId(1), NodeId(2), NodeId(3), NodeId(4)],
            ..map(&[1, 2, 3])
        };
        let nodes = [knowing(0, map(&[1, 2, 3])), knowing(1, other.clone())];
        assert_eq!(found(&nodes), 1);
        let later = MapObservation { index: 8, ..other };
        assert_eq!(found(&[knowing(0, map(&[1, 2, 3])), knowing(1, later)]), 0);
    }
}
