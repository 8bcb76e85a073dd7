//! A move ends in the map after it has come about (ADR 0008): when a node becomes a replica there, a majority
//! of those before has given it a vote. What would break it: a step of an earlier move that counts again.

use engram_core::types::{GroupId, NodeId};

use super::{Findings, Moment, Watcher};
use crate::observe::MapObservation;

/// The newest map so far.
#[derive(Default)]
pub struct Moves(MapObservation);

impl Watcher for Moves {
    fn name(&self) -> &'static str {
        "moves end when they are done"
    }

    fn watch(&mut self, moment: &Moment<'_>, findings: &mut Findings<'_>) {
        let maps = moment.nodes.iter().filter_map(|node| node.map.as_ref());
        let newer = maps.filter(|map| map.index > self.0.index);
        let Some(map) = newer.max_by_key(|map| map.index) else {
            return;
        };
        for (group, before) in &self.0.groups {
            let now = map.groups.get(group).into_iter().flatten();
            for new in now.filter(|node| !before.contains(node)) {
                if before.iter().all(|old| denies(moment, *group, *old, *new)) {
                    findings.report(format!(
                        "group {group} has moved to node {new}, and none of {before:?} knows of it"
                    ));
                }
            }
        }
        self.0 = map.clone();
    }
}

/// Whether `old` surely does not count `new` as a voter. Who is away or may have lost entries says nothing.
fn denies(moment: &Moment<'_>, group: GroupId, old: NodeId, new: NodeId) -> bool {
    let nodes = moment.nodes.iter();
    let sound = nodes.filter(|it| it.node == old && !it.disk_was_damaged && !it.was_corrupted);
    let replica = sound
        .flat_map(|node| &node.groups)
        .find(|it| it.group == group && it.stopped.is_none());
    replica.is_some_and(|it| it.voters.contains(&old) && !it.voters.contains(&new))
}

#[cfg(test)]
mod tests {
    use super::super::trial::{GROUP, group, node, watch};
    use super::*;
    use crate::observe::NodeObservation;

    fn at(index: u64, placed: &[u64], voters: &[u64]) -> [NodeObservation; 1] {
        let mut replica = group(1, true);
        replica.voters = voters.iter().copied().map(NodeId).collect();
        let placed: Vec<NodeId> = placed.iter().copied().map(NodeId).collect();
        let mut observed = node(0, vec![replica]);
        observed.map = Some(MapObservation {
            index,
            groups: [(GROUP, placed)].into(),
            ..MapObservation::default()
        });
        [observed]
    }

    #[test]
    fn a_move_that_ends_before_its_target_votes_is_found() {
        for (voters, found) in [(vec![1, 2], 0), (vec![], 0), (vec![1], 1)] {
            let mut moves = Moves::default();
            assert_eq!(watch(&mut moves, &at(1, &[1], &[1])), []);
            assert_eq!(watch(&mut moves, &at(2, &[1, 2], &voters)).len(), found);
        }
    }
}
