//! What watchers see of an association.

use super::super::support::{CLIENT, P, associate, id, out_edge, relation, unit, write};
use super::family::Family;
use crate::command::{EdgeChange, Op, OverlayDelta, PartitionCommand, PutEdge};
use crate::types::{ActorId, Hlc, OverlayDot, RequestId, Unit};

/// The attempt that one replica accepts of request 1 when the majority is slow.
fn fallback() -> PartitionCommand {
    let delta = OverlayDelta {
        dot: OverlayDot {
            actor: ActorId([1; 16]),
            n: 1,
        },
        request: RequestId {
            client: CLIENT,
            counter: 1,
            index: 0,
        },
        from: id("a"),
        to: id("b"),
        relation: relation("r"),
        stamp: Hlc::from_millis(5_000),
        retried: true,
        change: EdgeChange::Contribute {
            weight: unit(0.5),
            confidence: Unit::ONE,
        },
    };
    PartitionCommand::Adopt {
        deltas: vec![delta],
    }
}

fn changes_seen(commands: &[PartitionCommand]) -> usize {
    let family = Family::new();
    let start = family.get(P).sequence();
    for command in commands {
        family.apply(P, command);
    }
    family.changes(P, start).len()
}

#[test]
fn two_attempts_of_one_association_are_one_change_in_either_order() {
    let attempt = |counter| write(counter, vec![associate("a", "b", 0.5)]);
    assert_eq!(changes_seen(&[attempt(1), fallback()]), 1);
    assert_eq!(changes_seen(&[fallback(), attempt(1)]), 1);
    assert_eq!(changes_seen(&[fallback(), attempt(2)]), 2);
}

#[test]
fn a_replacement_with_the_same_weight_is_a_change() {
    let replace = |counter| {
        let put = PutEdge {
            from: id("a"),
            edge: out_edge("b", 0.5),
            properties: Default::default(),
            replace: true,
        };
        write(counter, vec![Op::PutEdge(put)])
    };
    assert_eq!(changes_seen(&[replace(1), replace(2)]), 2);
}
