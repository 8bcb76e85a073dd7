//! A new replica gets its vote when it has the group's state (ADR 0008). Before that the group would have one copy
//! less than it counts. What would break it: judging by entries alone how far behind somebody is.

use std::collections::BTreeMap;

use engram_core::types::{GroupId, NodeId};

use super::{Findings, Moment, Watcher};

/// The voters of each group and term, as its leader had them last.
#[derive(Default)]
pub struct Promotions(BTreeMap<(GroupId, u64), Vec<NodeId>>);

impl Watcher for Promotions {
    fn name(&self) -> &'static str {
        "who gets a vote has the state"
    }

    fn watch(&mut self, moment: &Moment<'_>, findings: &mut Findings<'_>) {
        let replicas = moment.nodes.iter().flat_map(|node| &node.groups);
        for leader in replicas.filter(|it| it.leads) {
            let group = leader.group;
            let Some(before) = self.0.insert((group, leader.term), leader.voters.clone()) else {
                continue;
            };
            for new in leader.voters.iter().filter(|node| !before.contains(node)) {
                if never_had_anything(moment, group, *new) {
                    findings.report(format!(
                        "node {new} votes in group {group}, of which it has nothing"
                    ));
                }
            }
        }
    }
}

/// Of a replica that was opened a second time nobody can tell.
fn never_had_anything(moment: &Moment<'_>, group: GroupId, node: NodeId) -> bool {
    let nodes = moment.nodes.iter();
    let first = nodes.filter(|it| it.node == node && it.incarnation == 1 && !it.disk_was_damaged);
    let mut replicas = first.flat_map(|node| &node.groups);
    replicas.any(|it| it.group == group && it.deletions == 0 && it.voters.is_empty())
}

#[cfg(test)]
mod tests {
    use super::super::trial::{group, node, watch};
    use super::*;

    #[test]
    fn a_vote_for_a_replica_that_has_nothing_is_found() {
        let knowing = |host: usize, voters: &[u64]| {
            let mut replica = group(1, host == 0);
            replica.voters = voters.iter().copied().map(NodeId).collect();
            let mut observed = node(host, vec![replica]);
            observed.incarnation = 1;
            observed
        };
        for (known, found) in [(vec![1], 0), (vec![], 1)] {
            let mut promotions = Promotions::default();
            assert_eq!(
                watch(&mut promotions, &[knowing(0, &[1]), knowing(1, &[])]),
                []
            );
            let promoted = [knowing(0, &[1, 2]), knowing(1, &known)];
            assert_eq!(watch(&mut promotions, &promoted).len(), found);
        }
    }
}
