//! Edge properties, and the edge writes that log order decides.

use std::sync::Arc;

use super::support::*;
use crate::command::{
    Detach, EdgeChange, Op, OpOutcome, OverlayDelta, PartitionCommand, PutEdge, ReplaceEdges,
};
use crate::limits::{EDGE_PROPERTIES_MAX, EDGES_PER_DETACH_MAX};
use crate::partition::{BackupRecord, Direction, LocalChange, Partition};
use crate::storage::{Batch, MemoryStorage};
use crate::types::{ActorId, EdgeKey, HashSlot, Hlc, RequestId, Unit, Value, Values};

fn graph() -> Driven {
    let mut driven = Driven::new();
    for name in ["a", "b", "c", "d", "e"] {
        driven.op(Op::Remember(remember(name, None)));
    }
    driven
}

fn texts(pairs: &[(&str, &str)]) -> Values {
    let pair = |(key, text): &(&str, &str)| ((*key).to_owned(), Value::Text((*text).to_owned()));
    pairs.iter().map(pair).collect()
}

fn put(to: &str, weight: f64, properties: Values, replace: bool) -> Op {
    Op::PutEdge(PutEdge {
        from: id("a"),
        edge: out_edge(to, weight),
        properties,
        replace,
    })
}

fn detach(target: &str, purge: bool) -> Op {
    Op::Detach(Detach {
        slot: HashSlot(0),
        targets: [id(target).hash()].into(),
        purge,
    })
}

/// Weight, number of contributions and properties of the edge from `a`.
fn shown(partition: &Partition, to: &str) -> Option<(f64, u64, Values)> {
    let edges = neighbors(partition, "a", Direction::Out).edges;
    let edge = edges.iter().find(|edge| edge.to == id(to))?;
    let properties = partition.view().edge_properties(edge).unwrap();
    Some((edge.weight.to_f64(), edge.contributions, properties))
}

fn local(driven: &Driven, counter: u64, to: &str, change: EdgeChange) -> Vec<OverlayDelta> {
    let change = LocalChange {
        request: RequestId {
            client: CLIENT,
            counter: 9_000 + counter,
            index: 0,
        },
        retried: false,
        stamp: Hlc(1),
        from: id("a"),
        to: id(to),
        relation: relation("r"),
        change,
    };
    let accepted = driven
        .partition
        .accept_local(ActorId([1; 16]), &[change], || true);
    accepted.unwrap()
}

const EVIDENCE: EdgeChange = EdgeChange::Contribute {
    weight: Unit::ONE,
    confidence: Unit::ONE,
};

/// Applies an operation as a leader proposes it.
fn lead(driven: &mut Driven, op: Op) -> OpOutcome {
    let PartitionCommand::Write(write) = write(0, vec![op.clone()]) else {
        unreachable!("it is a write");
    };
    for deltas in driven.partition.adoptions_before(&write) {
        driven.apply(PartitionCommand::Adopt { deltas });
    }
    driven.op(op)
}

#[test]
fn the_last_write_of_each_key_wins() {
    let mut driven = graph();
    driven.op(put("b", 1.0, texts(&[("x", "1"), ("y", "1")]), false));
    driven.op(put("b", 0.5, texts(&[("y", "2")]), false));
    driven.op(associate("a", "b", 0.0));
    let merged = texts(&[("x", "1"), ("y", "2")]);
    assert_eq!(shown(&driven.partition, "b"), Some((0.5, 3, merged)));
    driven.assert_scrubs();
}

#[test]
fn too_many_properties_change_nothing() {
    let mut driven = graph();
    let full = (0..EDGE_PROPERTIES_MAX).map(|n| (n.to_string(), Value::Null));
    driven.op(put("b", 1.0, full.collect(), false));
    let before = shown(&driven.partition, "b");
    let outcome = driven.op(put("b", 0.0, texts(&[("more", "")]), false));
    assert_eq!(outcome, OpOutcome::OverLimit);
    assert_eq!(shown(&driven.partition, "b"), before);
}

#[test]
fn every_removal_takes_the_properties_and_their_digest() {
    let removals: [fn(&mut Driven); 4] = [
        |driven| drop(driven.op(dissociate("a", "b", driven.partition.context()))),
        |driven| drop(driven.op(forget("a", driven.partition.context()))),
        |driven| drop(driven.op(detach("b", false))),
        |driven| {
            let context = Default::default();
            let deltas = local(driven, 1, "b", EdgeChange::Remove { context });
            driven.apply(PartitionCommand::Adopt { deltas });
        },
    ];
    for remove in removals {
        let mut driven = graph();
        driven.op(put("b", 1.0, texts(&[("x", "1")]), false));
        remove(&mut driven);
        assert_eq!(driven.partition.status().edge_digest, 0);
        driven.op(Op::Remember(remember("a", None)));
        driven.op(associate("a", "b", 1.0));
        assert_eq!(shown(&driven.partition, "b"), Some((1.0, 1, texts(&[]))));
        driven.assert_scrubs();
    }
}

#[test]
fn a_removal_spares_the_keys_that_it_has_not_seen() {
    let mut driven = graph();
    driven.op(put("b", 1.0, texts(&[("old", "1")]), false));
    let context = Default::default();
    let deltas = local(&driven, 1, "b", EdgeChange::Remove { context });
    driven.op(put("b", 0.5, texts(&[("new", "1")]), false));
    let expected = Some((0.5, 1, texts(&[("new", "1")])));
    assert_eq!(shown(&driven.partition, "b"), expected, "in the overlay");
    driven.apply(PartitionCommand::Adopt { deltas });
    assert_eq!(shown(&driven.partition, "b"), expected, "in the log");
}

#[test]
fn a_replacement_leaves_one_contribution() {
    let mut driven = graph();
    driven.op(put("b", 1.0, texts(&[("x", "1")]), false));
    let frontier = driven.partition.context();
    let edges = vec![EdgeKey::of(&id("a"), &id("b"), &relation("r"))];
    driven.apply(PartitionCommand::Fold { frontier, edges });
    driven.op(associate("a", "b", 1.0));
    local(&driven, 1, "b", EVIDENCE);
    lead(&mut driven, put("b", 0.25, texts(&[("y", "1")]), true));
    let expected = Some((0.25, 1, texts(&[("y", "1")])));
    assert_eq!(shown(&driven.partition, "b"), expected);

    let twice = [0.75, 0.5].map(|weight| put("b", weight, texts(&[]), true));
    driven.apply(write(500, twice.into()));
    assert_eq!(shown(&driven.partition, "b"), Some((0.5, 1, texts(&[]))));
    let status = driven.partition.status();
    assert_eq!((status.edges, status.folded_edges), (1, 0));
    driven.assert_scrubs();
}

#[test]
fn replacing_by_source_spares_other_edges() {
    let by_indexer = |targets: &[&str]| {
        let edge = |to: &&str| (out_edge(to, 0.5), texts(&[("line", to)]));
        Op::ReplaceEdges(ReplaceEdges {
            from: id("a"),
            source: "indexer".into(),
            edges: targets.iter().map(edge).collect(),
        })
    };
    let replaced = |removed, skipped: &[u32]| OpOutcome::EdgesReplaced {
        removed,
        skipped: skipped.to_vec(),
    };
    let mut driven = graph();
    let person = texts(&[("source", "person")]);
    driven.op(put("b", 1.0, person.clone(), false));
    local(&driven, 1, "c", EVIDENCE);
    for _ in 0..2 {
        let outcome = lead(&mut driven, by_indexer(&["b", "c", "d", "e"]));
        assert_eq!(outcome, replaced(0, &[0, 1]));
        let indexed = texts(&[("line", "d"), ("source", "indexer")]);
        assert_eq!(shown(&driven.partition, "d"), Some((0.5, 1, indexed)));
    }
    assert_eq!(lead(&mut driven, by_indexer(&["e"])), replaced(1, &[]));
    assert_eq!(lead(&mut driven, by_indexer(&[])), replaced(1, &[]));
    assert_eq!(driven.neighbors("a", Direction::Out).len(), 2);
    assert_eq!(shown(&driven.partition, "b"), Some((1.0, 1, person)));
    assert_eq!(shown(&driven.partition, "c"), Some((1.0, 1, texts(&[]))));
    driven.assert_scrubs();
}

#[test]
fn detaching_takes_bounded_steps() {
    let mut driven = graph();
    let many = (0..EDGES_PER_DETACH_MAX).map(|n| associate(&n.to_string(), "b", 1.0));
    driven.apply(write(500, many.collect()));
    driven.op(associate("a", "c", 1.0));
    local(&driven, 1, "b", EVIDENCE);
    for (removed, complete) in [(EDGES_PER_DETACH_MAX as u64, false), (1, true), (0, true)] {
        let outcome = lead(&mut driven, detach("b", true));
        assert_eq!(outcome, OpOutcome::Detached { removed, complete });
    }
    assert_eq!(driven.neighbors("b", Direction::In), []);
    assert_eq!(driven.partition.status().edges, 1);
    assert_eq!(
        driven.partition.purges().asked,
        2,
        "only for what it removed"
    );
    driven.assert_scrubs();
}

#[test]
fn snapshots_and_backups_hold_the_properties() {
    let mut driven = graph();
    let nested = Value::List(vec![Value::Null, Value::Integer(u64::MAX.into())]);
    driven.op(put("b", 0.5, [("k".to_owned(), nested)].into(), false));
    let expected = shown(&driven.partition, "b");

    let mut bytes = Vec::new();
    let snapshot = driven.partition.snapshot().unwrap();
    snapshot.write_to(&mut bytes).unwrap();
    let storage = Arc::new(MemoryStorage::new());
    let installed = Partition::install(storage, P, &mut &bytes[..], Batch::new()).unwrap();
    assert_eq!(shown(&installed, "b"), expected);
    let (recomputed, _) = installed.recompute_digests().unwrap();
    assert_eq!(recomputed, driven.partition.view().digests());

    let mut restored = Driven::new();
    let backed_up = driven.partition.view().back_up(None, &mut |_, record| {
        if let BackupRecord::Kept(op) = record {
            restored.op(op);
        }
        true
    });
    assert!(backed_up.unwrap());
    assert_eq!(shown(&restored.partition, "b"), expected);
}

#[test]
fn only_a_repeated_observation_makes_a_search_for_foldable_edges_due() {
    let mut driven = graph();
    driven.op(associate("a", "b", 0.5));
    assert_eq!(driven.partition.last_foldable().0, 0);
    driven.op(associate("a", "b", 0.5));
    let repeated = driven.partition.sequence();
    driven.op(associate("a", "c", 0.5));
    assert_eq!(driven.partition.last_foldable(), repeated);
}
