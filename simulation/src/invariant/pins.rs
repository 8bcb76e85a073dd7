//! The log that follows a snapshot stays while that one is being sent (ADR 0011): no newer one is begun, behind
//! which the log would be cut. No run is as long as a pin may last. What would break it: a builder that does
//! not wait, so that a slow receiver needs snapshot after snapshot.

use super::{Findings, Moment, Watcher};

/// One may have been begun before the transfer.
const BUILT_MAX: u64 = 1;

pub struct Pins;

impl Watcher for Pins {
    fn name(&self) -> &'static str {
        "logs are pinned"
    }

    fn watch(&mut self, moment: &Moment<'_>, findings: &mut Findings<'_>) {
        for node in moment.nodes {
            for replica in &node.groups {
                let (node, group, built) = (node.node, replica.group, replica.built_while_sending);
                if built > BUILT_MAX {
                    findings.report(format!(
                        "node {node} wrote {built} snapshots of group {group} while it sent one"
                    ));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::trial::{group, node, watch};
    use super::*;

    #[test]
    fn a_second_snapshot_during_a_transfer_is_found() {
        for (built, found) in [(1, 0), (2, 1)] {
            let mut leader = group(1, true);
            leader.built_while_sending = built;
            assert_eq!(watch(&mut Pins, &[node(0, vec![leader])]).len(), found);
        }
    }
}
