//! What a node does about its replica of one group, given what all replicas said. A pure step.
//!
//! A rebuild deletes every partition of the group. It therefore needs a majority of the group's
//! replicas, without this one, that agree on each partition and have just scrubbed it.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::planted;
use engram_core::types::{NodeId, PartitionId};
use engram_proto::peer::MarkDigests;

use crate::admin::verify::alike;

/// The digests of one partition, from the replicas that gave any.
type Answers = BTreeMap<NodeId, MarkDigests>;
/// What is wrong with this node's partitions.
pub(super) type Faults = BTreeMap<PartitionId, String>;

pub(super) struct Evidence {
    pub local: NodeId,
    pub leader: Option<NodeId>,
    /// How many replicas the group has, silent ones included.
    pub replicas: usize,
    pub partitions: BTreeMap<PartitionId, Answers>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// The replica belongs to a healthy majority.
    Keep,
    /// No fault shows, but too few replicas could be compared.
    Undecided,
    /// There is a fault, and no healthy majority without this replica.
    Alarm,
    /// The replica is outvoted. The majority has yet to scrub, or to lead.
    Confirm,
    Rebuild {
        successor: NodeId,
    },
}

pub(super) fn decide(evidence: &Evidence) -> (Action, Faults) {
    let (local, quorum) = (evidence.local, evidence.replicas / 2 + 1);
    let (mut faults, mut is_kept, mut is_outvoted) = (Faults::new(), true, false);
    // The other replicas that are healthy in every partition, and whether they have scrubbed all.
    let mut witnesses: Option<BTreeMap<NodeId, bool>> = None;
    for (id, answers) in &evidence.partitions {
        let healthy = healthy_majority(answers, quorum);
        if planted!("majority-rebuilt-from-minority")
            && healthy.contains(&local)
            && let Some((other, _)) = answers.iter().find(|(_, it)| !it.damage.is_empty())
        {
            return (Action::Rebuild { successor: *other }, faults);
        }
        is_kept &= healthy.contains(&local);
        if let Some(own) = answers.get(&local).filter(|_| !healthy.contains(&local)) {
            let outvoted = healthy.iter().find_map(|node| fault(own, &answers[node]));
            is_outvoted |= outvoted.is_some();
            let any = || answers.values().find_map(|other| fault(own, other));
            faults.extend(outvoted.or_else(any).map(|fault| (*id, fault)));
        }
        let all = || healthy.iter().map(|node| (*node, true)).collect();
        witnesses.get_or_insert_with(all).retain(|node, scrubbed| {
            *scrubbed &= answers.get(node).is_some_and(|it| it.is_scrubbed);
            *node != local && healthy.contains(node)
        });
    }
    let witnesses = witnesses.unwrap_or_default();
    let scrubbed = witnesses.iter().filter(|(_, scrubbed)| **scrubbed);
    let scrubbed: Vec<NodeId> = scrubbed.map(|(node, _)| *node).collect();
    // The leader supplies the new copy. If this replica leads, it hands over first.
    let has_source = (evidence.leader).is_some_and(|it| it == local || scrubbed.contains(&it));
    let action = if is_kept {
        Action::Keep
    } else if faults.is_empty() {
        Action::Undecided
    } else if !is_outvoted || witnesses.len() < quorum {
        Action::Alarm
    } else if scrubbed.len() < quorum || !has_source {
        Action::Confirm
    } else {
        let successor = scrubbed[0];
        Action::Rebuild { successor }
    };
    (action, faults)
}

/// The undamaged replicas with equal digests, if they are a quorum; otherwise none.
fn healthy_majority(answers: &Answers, quorum: usize) -> BTreeSet<NodeId> {
    let undamaged = || answers.iter().filter(|(_, it)| it.damage.is_empty());
    let mut camps = undamaged().map(|(_, one)| {
        let equal = undamaged().filter(|(_, other)| alike(one, other));
        equal.map(|(node, _)| *node).collect::<BTreeSet<_>>()
    });
    camps.find(|camp| camp.len() >= quorum).unwrap_or_default()
}

/// What is wrong with `own`: its scrub's finding, or how it differs from `other` at one sequence.
fn fault(own: &MarkDigests, other: &MarkDigests) -> Option<String> {
    if !own.damage.is_empty() {
        return Some(own.damage.clone());
    }
    if own.sequence != other.sequence || alike(own, other) {
        return None;
    }
    let what = if own.log_hash != other.log_hash {
        "log"
    } else if own.memory_digest != other.memory_digest {
        "memories"
    } else if own.edge_digest != other.edge_digest {
        "edges"
    } else {
        "index"
    };
    Some(format!(
        "the digest of its {what} differs from another replica's"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const REBUILD: Action = Action::Rebuild {
        successor: NodeId(2),
    };

    /// One word for each replica, from node 1, which decides. `-` is silent. Otherwise a letter is
    /// the topology, `!` is damage, `?` has not scrubbed, and `+` is at a later sequence.
    fn answers(words: &str) -> Answers {
        let words = (1..).zip(words.split(' ')).filter(|(_, word)| *word != "-");
        let answer = |word: &str| MarkDigests {
            sequence: 9 + u64::from(word.contains('+')),
            topology_digest: word.as_bytes()[..1].to_vec().into(),
            damage: word.matches('!').collect(),
            is_scrubbed: !word.contains('?'),
            ..MarkDigests::default()
        };
        let answers = words.map(|(node, word)| (NodeId(node), answer(word)));
        answers.collect()
    }

    fn decided(leader: Option<u64>, partitions: &[&str]) -> (Action, Faults) {
        let all = (1..).zip(partitions);
        decide(&Evidence {
            local: NodeId(1),
            leader: leader.map(NodeId),
            replicas: partitions[0].split(' ').count(),
            partitions: all.map(|(id, it)| (PartitionId(id), answers(it))).collect(),
        })
    }

    fn assert_all(expected: Action, cases: &[&str]) {
        for case in cases {
            let partitions: Vec<&str> = case.split(", ").collect();
            assert_eq!(decided(Some(1), &partitions).0, expected, "{case}");
        }
    }

    #[test]
    fn a_member_of_the_majority_is_kept() {
        assert_all(Action::Keep, &["a", "a a", "a a b", "a a a!", "a a -"]);
    }

    #[test]
    fn the_minority_is_rebuilt_once_the_majority_has_scrubbed() {
        let confirmed = ["b a a", "a! a a", "a! a+ a+", "b a a a -", "a a a, b a a"];
        assert_all(REBUILD, &confirmed);
        assert_all(Action::Confirm, &["b a a?", "a! a? a?", "b a a, a a? a"]);
    }

    #[test]
    fn a_tie_or_an_unhealthy_majority_only_raises_an_alarm() {
        assert_all(Action::Alarm, &["a b", "a b c", "a a b b", "b a -"]);
        assert_all(Action::Alarm, &["a!", "a! a", "a! a! a", "b a a!"]);
        assert_all(Action::Alarm, &["b a a - -", "a! a b", "a! a a+"]);
    }

    #[test]
    fn the_only_good_copy_of_another_partition_in_the_group_is_not_deleted() {
        let cases = ["b a a, a a! a!", "b a a, a a b", "b a a, a a -"];
        assert_all(Action::Alarm, &cases);
    }

    #[test]
    fn digests_of_different_sequences_prove_nothing() {
        assert_all(Action::Undecided, &["b a+ a+", "a - -", "- a a", "a a! a!"]);
    }

    #[test]
    fn the_new_copy_comes_from_a_healthy_leader() {
        let led_by = |leader| decided(leader, &["b a a a a!"]).0;
        assert_eq!(led_by(Some(3)), REBUILD);
        assert_eq!(led_by(Some(5)), Action::Confirm);
        assert_eq!(led_by(None), Action::Confirm);
    }

    #[test]
    fn only_the_faulty_partition_is_named() {
        let faults = decided(Some(2), &["a a a", "b a a"]).1;
        assert_eq!(Vec::from_iter(faults.keys()), [&PartitionId(2)]);
        assert!(faults[&PartitionId(2)].contains("index"), "{faults:?}");
    }
}
