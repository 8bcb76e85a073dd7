//! The pursuit of a group's leader by one request: whom to ask next.
//!
//! Hints are followed. Without one the replicas are asked that have not been yet; who did not answer is
//! passed over until the others were asked, also where they name it. Between rounds the request pauses.

use std::collections::BTreeSet;

use engram_core::types::NodeId;

/// Hints that are followed without a pause.
const HINTS_IN_A_ROW_MAX: u32 = 2;

/// Whom to ask for one request. Pure: the caller sleeps and asks.
#[derive(Debug, Default)]
pub struct Pursuit {
    hint: Option<NodeId>,
    /// Did not answer, or could not serve.
    failed: Option<NodeId>,
    /// Have said that they do not lead. They are asked again when somebody names them, or when all others
    /// were asked; not because this node believes that they lead.
    denied: BTreeSet<NodeId>,
    hints_in_a_row: u32,
    asked: usize,
}

impl Pursuit {
    /// The next node to ask. `believed` is who leads as far as this node knows.
    pub fn target(&mut self, believed: Option<NodeId>, replicas: &[NodeId]) -> Option<NodeId> {
        let hint = self.hint.take();
        if hint.is_some() {
            return hint;
        }
        let is_fresh = |node: &NodeId| Some(*node) != self.failed && !self.denied.contains(node);
        if let Some(node) = believed.filter(is_fresh) {
            return Some(node);
        }
        let others: Vec<NodeId> = replicas.iter().copied().filter(is_fresh).collect();
        let candidates = if others.is_empty() { replicas } else { &others };
        let target = candidates
            .get(self.asked % candidates.len().max(1))
            .copied();
        self.asked += 1;
        if others.is_empty() || self.asked.is_multiple_of(replicas.len().max(1)) {
            self.failed = None;
            self.denied.clear();
        }
        target
    }

    /// `node` named the leader, or nobody. Answers whether to pause before the next attempt.
    pub fn redirected(&mut self, node: NodeId, hint: Option<NodeId>) -> bool {
        self.denied.insert(node);
        self.hint = hint.filter(|hint| *hint != node && Some(*hint) != self.failed);
        if self.hint.is_some() && self.hints_in_a_row < HINTS_IN_A_ROW_MAX {
            self.hints_in_a_row += 1;
            return false;
        }
        self.hints_in_a_row = 0;
        true
    }

    /// `node` did not answer, or cannot serve.
    pub fn failed(&mut self, node: NodeId) {
        self.failed = Some(node);
        self.hints_in_a_row = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);
    const C: NodeId = NodeId(3);

    #[test]
    fn the_believed_leader_is_asked_first_and_hints_are_followed() {
        let mut pursuit = Pursuit::default();
        assert_eq!(pursuit.target(Some(B), &[A, B, C]), Some(B));
        assert!(
            !pursuit.redirected(B, Some(C)),
            "a hint is followed at once"
        );
        assert_eq!(pursuit.target(Some(B), &[A, B, C]), Some(C));
    }

    #[test]
    fn a_failed_node_is_passed_over_until_the_others_were_asked() {
        let mut pursuit = Pursuit::default();
        pursuit.failed(A);
        let asked: Vec<_> = (0..3)
            .filter_map(|_| pursuit.target(Some(A), &[A, B, C]))
            .collect();
        assert!(asked[0] != A && asked[1] != A, "{asked:?}");
        assert_eq!(
            pursuit.target(Some(A), &[A, B, C]),
            Some(A),
            "then it gets its chance again"
        );
    }

    #[test]
    fn two_nodes_that_name_each_other_make_the_request_pause() {
        let mut pursuit = Pursuit::default();
        let pauses = [(A, B), (B, A), (A, B)].map(|(from, to)| {
            let pause = pursuit.redirected(from, Some(to));
            assert_eq!(pursuit.target(None, &[A, B]), Some(to));
            pause
        });
        assert_eq!(pauses, [false, false, true]);
    }

    #[test]
    fn a_hint_to_a_node_that_failed_is_not_believed_at_once() {
        let mut pursuit = Pursuit::default();
        pursuit.failed(A);
        assert_eq!(pursuit.target(Some(A), &[A, B, C]), Some(B));
        assert!(pursuit.redirected(B, Some(A)));
        assert_eq!(pursuit.target(Some(A), &[A, B, C]), Some(C));
    }

    #[test]
    fn a_leader_that_failed_once_is_found_although_another_is_believed_to_lead() {
        let mut pursuit = Pursuit::default();
        assert_eq!(pursuit.target(Some(B), &[A, B, C]), Some(B));
        pursuit.redirected(B, Some(A));
        assert_eq!(pursuit.target(Some(B), &[A, B, C]), Some(A));
        // It does not lead yet, and will in a moment.
        pursuit.failed(A);
        let asked: Vec<_> = (0..6)
            .filter_map(|_| {
                let target = pursuit.target(Some(B), &[A, B, C]);
                target.inspect(|node| {
                    pursuit.redirected(*node, Some(A));
                })
            })
            .collect();
        assert!(asked.contains(&A), "{asked:?}");
    }

    #[test]
    fn who_did_not_lead_yet_is_asked_again_when_others_name_it() {
        const D: NodeId = NodeId(4);
        let mut pursuit = Pursuit::default();
        // B hands over to A, which leads a moment later; nobody here hears of it.
        let asked: Vec<_> = (0..5)
            .filter_map(|attempt| {
                let node = pursuit.target(Some(B), &[B, C, D, A])?;
                match node {
                    A if attempt == 1 => pursuit.redirected(A, None),
                    A => return Some(A),
                    other => pursuit.redirected(other, Some(A)),
                };
                Some(node)
            })
            .collect();
        assert_eq!(asked[..2], [B, A]);
        assert!(asked[2..4].contains(&A), "{asked:?}");
    }

    #[test]
    fn a_lone_replica_is_asked_again() {
        let mut pursuit = Pursuit::default();
        pursuit.failed(A);
        assert_eq!(pursuit.target(None, &[A]), Some(A));
        assert_eq!(pursuit.target(None, &[]), None);
    }
}
