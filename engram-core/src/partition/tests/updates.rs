//! Updates of single fields, and expiry.

use super::support::*;
use crate::command::{Expected, Op, OpOutcome, PartitionCommand, Rejection, Remember, Update};
use crate::limits::LABELS_MAX;
use crate::partition::{Direction, FoundMemory};
use crate::types::{Hlc, PropertyValue, Sequence, Value};

const POINT: [f32; 4] = [1.0, 2.0, 3.0, 4.0];
const EXPIRY: u64 = 1 << 40;

fn get(driven: &Driven, name: &str) -> Option<FoundMemory> {
    let mut found = driven.partition.get(&[id(name)], true).unwrap();
    found.memories.remove(0)
}

fn with_tea() -> Driven {
    let mut driven = Driven::new();
    let mut tea = remember("tea", Some(POINT));
    tea.labels = ["drink".to_owned(), "old".to_owned()].into();
    tea.properties = [("kept".to_owned(), PropertyValue::Boolean(true))].into();
    tea.values = [("cups".to_owned(), Value::Integer(2))].into();
    driven.op(Op::Remember(tea));
    driven
}

#[test]
fn an_update_changes_what_it_names_and_keeps_the_rest() {
    let mut driven = with_tea();
    let before = get(&driven, "tea").unwrap();
    let mut update = Update::new(id("tea"));
    update.remove_labels = ["old".to_owned()].into();
    update.set_properties = [("cups".to_owned(), Value::Float(2.5))].into();
    let outcome = driven.op(Op::Update(update));
    driven.reopen(None);
    let after = get(&driven, "tea").unwrap();
    let (version, created) = (after.memory.version, false);
    assert_eq!(outcome, OpOutcome::Remembered { version, created });
    assert!(version > before.memory.version);
    let mut expected = before;
    expected.memory.labels.remove("old");
    expected.memory.values.clear();
    (expected.memory.properties).insert("cups".into(), PropertyValue::Number(2.5));
    (expected.memory.version, expected.memory.updated) = (version, after.memory.updated);
    assert_eq!(after, expected);

    let mut update = Update::new(id("tea"));
    update.embedding = Some(None);
    driven.op(Op::Update(update));
    assert_eq!(driven.recall(POINT, 1), Vec::<String>::new());
    driven.assert_scrubs();
}

#[test]
fn a_refused_update_changes_nothing() {
    let mut driven = with_tea();
    let before = get(&driven, "tea");
    let mut stale = Update::new(id("tea"));
    (stale.expected, stale.embedding) = (Expected::Version(Sequence(99)), Some(None));
    let mut large = Update::new(id("tea"));
    large.add_labels = (0..LABELS_MAX).map(|n| n.to_string()).collect();
    large.embedding = Some(None);
    assert!(matches!(
        driven.op(Op::Update(stale)),
        OpOutcome::Rejected(Rejection::VersionMismatch { .. })
    ));
    assert_eq!(driven.op(Op::Update(large)), OpOutcome::OverLimit);
    let absent = Op::Update(Update::new(id("coffee")));
    assert_eq!(driven.op(absent), OpOutcome::NoSuchMemory);
    assert_eq!(
        (get(&driven, "tea"), get(&driven, "coffee")),
        (before, None)
    );
}

fn with_expiring() -> Driven {
    let mut driven = with_tea();
    driven.op(Op::Remember(Remember {
        expires_at_millis: Some(EXPIRY),
        edges: vec![out_edge("tea", 1.0)],
        ..remember("note", Some([0.0; 4]))
    }));
    driven.op(associate("tea", "note", 1.0));
    driven
}

fn op_at(driven: &mut Driven, millis: u64, op: Op) -> OpOutcome {
    let mut command = write(driven.log.len() as u64 + 100, vec![op]);
    if let PartitionCommand::Write(write) = &mut command {
        write.stamp = Hlc::from_millis(millis);
    }
    driven.apply(command).outcomes.remove(0).1
}

#[test]
fn reads_hide_a_memory_from_its_expiry_on() {
    let driven = with_expiring();
    for (now_millis, count) in [(EXPIRY - 1, 1), (EXPIRY, 0)] {
        driven.partition.set_time(now_millis);
        let exported = driven
            .partition
            .export_memories(None, 9, usize::MAX)
            .unwrap();
        assert_eq!(get(&driven, "note").iter().count(), count);
        assert_eq!(driven.recall([0.0; 4], 9).len(), 1 + count);
        assert_eq!(exported.memories.len(), 1 + count);
        assert_eq!(driven.neighbors("tea", Direction::Out).len(), count);
        assert_eq!(driven.neighbors("tea", Direction::In).len(), count);
        assert_eq!(
            driven.partition.expired(now_millis, 9).unwrap().len(),
            1 - count
        );
    }
}

#[test]
fn the_sweep_goes_by_the_stamp_of_its_write() {
    let mut driven = with_expiring();
    for (millis, existed) in [(EXPIRY - 1, false), (EXPIRY, true), (EXPIRY, false)] {
        let outcome = op_at(&mut driven, millis, Op::Expire(id("note")));
        assert_eq!(outcome, OpOutcome::Forgotten { existed });
    }
    let status = driven.partition.status();
    assert_eq!(
        (status.memories, status.edges, status.index.live),
        (1, 1, 1)
    );
    driven.assert_scrubs();
}

#[test]
fn a_write_takes_an_expired_memory_for_absent() {
    let mut driven = with_expiring();
    let anew = Op::Remember(Remember {
        expected: Expected::Absent,
        ..remember("note", None)
    });
    let outcome = op_at(&mut driven, EXPIRY, anew);
    assert!(matches!(
        outcome,
        OpOutcome::Remembered { created: true, .. }
    ));
    assert_eq!(driven.neighbors("note", Direction::Out), []);
    driven.assert_scrubs();
}
