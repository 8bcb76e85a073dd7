//! Commits, their premises, unique constraints, and the reads of a graph view.

use std::sync::Arc;

use super::support::{
    CLIENT, Driven, P, associate, bytes_of, dissociate, id, relation, remember, write,
};
use crate::command::{Op, OpOutcome, PartitionCommand, Rejection, Write};
use crate::history::HistoryOutcome;
use crate::partition::indexes::attributes::{Attributes, Budget};
use crate::partition::{Direction, GraphAnswer, GraphQuestion, WholeRecord};
use crate::storage::Batch;
use crate::transaction::{
    Commit, EdgeEdit, Heading, Lookup, Observation, Premises, SCHEMA_ID, SCHEMA_LABEL,
    UNIQUE_PROPERTY, UniqueKey, ValueTest,
};
use crate::types::{EdgeKey, Hlc, MemoryHash, Relation, Value, Values, set_property};

const COMMITTED: OpOutcome = OpOutcome::History(HistoryOutcome::Done);
const CONFLICT: OpOutcome = OpOutcome::History(HistoryOutcome::Conflict);

pub(super) fn person(name: &str, key: &str, value: Value) -> Op {
    let mut memory = remember(name, None);
    memory.labels.insert("Person".into());
    set_property(
        &mut memory.properties,
        &mut memory.values,
        key.into(),
        value,
    );
    Op::Remember(memory)
}

pub(super) fn aged(name: &str, age: i128) -> Op {
    person(name, "age", Value::Integer(age))
}

fn people(test: ValueTest) -> Lookup {
    Lookup {
        scope: None,
        labels: vec!["Person".into()],
        property: Some(("age".into(), test)),
    }
}

fn ask(driven: &Driven, question: &GraphQuestion) -> GraphAnswer {
    driven.partition.graph_view(None).answer(question).unwrap()
}

pub(super) fn premises(driven: &Driven, reads: Vec<Observation>) -> Premises {
    let GraphAnswer::Digests(digests) = ask(driven, &GraphQuestion::Observe(reads.clone())) else {
        panic!("no digests");
    };
    Premises {
        state: driven.partition.graph_view(None).summary().state,
        now_millis: 0,
        observed: Some(reads.into_iter().zip(digests).collect()),
    }
}

pub(super) fn commit(counter: u64, premises: Premises, ops: Vec<Op>) -> Commit {
    let write = Write {
        client: CLIENT,
        counter: 500 + counter,
        retried: false,
        stamp: Hlc::from_millis(2_000),
        ops: (0..).zip(ops).collect(),
    };
    let edges = Vec::new();
    Commit {
        premises,
        edges,
        write,
    }
}

fn outcome(driven: &mut Driven, commit: Commit) -> OpOutcome {
    let command = PartitionCommand::Commit(Box::new(commit));
    driven.apply(command).outcomes.remove(0).1
}

fn has(driven: &Driven, name: &str) -> bool {
    driven.partition.graph_view(None).exists(id(name).hash())
}

fn pair() -> Driven {
    let mut driven = Driven::new();
    for op in [aged("a", 1), aged("b", 2), associate("a", "b", 0.5)] {
        driven.op(op);
    }
    driven
}

#[test]
fn a_commit_conflicts_exactly_if_what_it_read_has_changed() {
    let [a, b, c] = ["a", "b", "c"].map(MemoryHash::of);
    let edge = EdgeKey::of(&id("a"), &id("b"), &relation("r"));
    let of_age = Observation::Lookup(people(ValueTest::OneOf(vec![Value::Float(3.0)])));
    let into_b = Observation::Edges(b, Heading::In, vec!["r".into()]);
    let cases = [
        (Observation::Version(a), aged("b", 9), aged("a", 9)),
        (Observation::Exists(c), aged("d", 9), aged("c", 9)),
        (of_age, aged("c", 4), aged("d", 3)),
        (into_b, associate("a", "b", 1.0), associate("b", "b", 1.0)),
        (
            Observation::Between(b, a),
            associate("a", "a", 1.0),
            associate("b", "a", 1.0),
        ),
        (
            Observation::Edge(edge),
            aged("a", 9),
            associate("a", "b", 1.0),
        ),
    ];
    for (read, unrelated, related) in cases {
        let mut driven = pair();
        let premises = premises(&driven, vec![read.clone()]);
        driven.op(unrelated);
        let first = commit(1, premises.clone(), vec![aged("first", 50)]);
        assert_eq!(outcome(&mut driven, first), COMMITTED, "{read:?}");
        driven.op(related);
        let second = commit(2, premises, vec![aged("second", 50)]);
        assert_eq!(outcome(&mut driven, second), CONFLICT, "{read:?}");
        assert!(has(&driven, "first") && !has(&driven, "second"));
        driven.assert_scrubs();
    }
}

#[test]
fn a_commit_applies_wholly_or_not_at_all_and_at_most_once() {
    let mut driven = pair();
    let mut too_wide = remember("wide", None);
    too_wide.embedding = crate::types::Embedding::from_log(vec![1.0; 9]).ok();
    let ops = vec![aged("c", 3), Op::Remember(too_wide)];
    let failing = commit(1, premises(&driven, Vec::new()), ops);
    let rejected = outcome(&mut driven, failing);
    assert!(matches!(
        rejected,
        OpOutcome::Rejected(Rejection::WrongDimension { .. })
    ));
    assert!(!has(&driven, "c"));

    let absent = premises(&driven, vec![Observation::Exists(MemoryHash::of("d"))]);
    let late = commit(2, absent, vec![aged("e", 5)]);
    driven.op(aged("d", 4));
    assert_eq!(outcome(&mut driven, late.clone()), CONFLICT);
    driven.op(super::support::forget("d", driven.partition.context()));
    assert_eq!(outcome(&mut driven, late), CONFLICT);
    driven.assert_scrubs();
}

#[test]
fn new_properties_keep_the_evidence_and_go_with_it() {
    let mut driven = pair();
    let (key, seen) = (
        EdgeKey::of(&id("a"), &id("b"), &relation("r")),
        driven.partition.context(),
    );
    let properties = Values::from([("since".to_owned(), Value::Integer(2020))]);
    let mut edit = commit(1, premises(&driven, Vec::new()), Vec::new());
    edit.edges = vec![(
        key.clone(),
        EdgeEdit::Properties(Vec::from_iter(properties.clone())),
    )];
    let before = driven.neighbors("a", Direction::Out);
    assert_eq!(outcome(&mut driven, edit), COMMITTED);
    assert_eq!(driven.neighbors("a", Direction::Out), before);
    assert_eq!(
        driven.partition.view().properties_of(&key).unwrap(),
        properties
    );
    driven.op(dissociate("a", "b", seen));
    assert!(
        driven
            .partition
            .view()
            .properties_of(&key)
            .unwrap()
            .is_empty()
    );
    driven.assert_scrubs();
}

pub(super) fn unique_ages() -> Op {
    let constraint = UniqueKey {
        name: "one".into(),
        is_on_edges: false,
        label: "Person".into(),
        keys: vec!["age".into()],
    };
    let mut schema = remember(SCHEMA_ID, None);
    schema.labels.insert(SCHEMA_LABEL.into());
    (schema.values).insert(
        UNIQUE_PROPERTY.into(),
        Value::List(vec![constraint.to_entry()]),
    );
    Op::Remember(schema)
}

#[test]
fn a_unique_constraint_holds_within_a_request_and_within_a_run() {
    let mut driven = pair();
    driven.op(unique_ages());
    let run: [PartitionCommand; 2] = [
        write(
            100,
            vec![
                person("c", "age", Value::Float(1.0)),
                aged("d", 7),
                aged("e", 7),
            ],
        ),
        write(
            101,
            vec![
                aged("f", 7),
                aged("a", 8),
                aged("g", 1),
                aged("{other}h", 2),
            ],
        ),
    ];
    let bytes = run.each_ref().map(bytes_of);
    let logged = Vec::from_iter(run.iter().zip(&bytes).map(|(it, bytes)| (it, &bytes[..])));
    driven
        .partition
        .apply_run(&logged, Batch::new(), &crate::index::Alone)
        .unwrap();
    let stored = ["c", "d", "e", "f", "g", "{other}h"].map(|name| has(&driven, name));
    assert_eq!(stored, [false, true, false, false, true, true]);
}

#[test]
fn duplicates_are_found_whatever_the_index_holds() {
    let mut driven = Driven::new();
    for number in 0..40 {
        driven.op(aged(&format!("p{number}"), number));
    }
    driven.op(person("twin", "age", Value::Float(7.0)));
    driven.op(aged("{other}p8", 8));
    for name in ["long1", "long2"] {
        driven.op(person(name, "age", Value::Text("x".repeat(300))));
    }
    driven.op(unique_ages());
    for bytes in [usize::MAX, 600, 0] {
        let budget = Budget {
            bytes,
            ..Budget::default()
        };
        let index = Attributes::read_within(budget, &driven.storage, P);
        driven.partition.published.write().attributes = Arc::new(index);
        let found = driven.partition.duplicates(None).unwrap();
        let mut pairs = Vec::from_iter(found.into_iter().map(|it| it.holders));
        pairs.sort();
        assert_eq!(pairs, [["long1", "long2"], ["p7", "twin"]], "{bytes} bytes");
    }
}

#[test]
fn lookups_find_the_same_whatever_the_index_holds() {
    let mut driven = Driven::new();
    let infinite = Values::from([("$float".to_owned(), Value::Text("Infinity".into()))]);
    for number in 0..40 {
        driven.op(aged(&format!("p{number}"), number % 10));
    }
    driven.op(person("old", "age", Value::Object(infinite)));
    driven.op(person("long", "age", Value::Text("x".repeat(300))));
    let tests = [
        (
            ValueTest::OneOf(vec![Value::Float(3.0), Value::Integer(4)]),
            8,
        ),
        (ValueTest::OneOf(vec![Value::Text("x".repeat(300))]), 1),
        (ValueTest::Between(Some(Value::Integer(8)), None), 9),
        (ValueTest::Exists, 42),
    ];
    for bytes in [usize::MAX, 600, 0] {
        let budget = Budget {
            bytes,
            ..Budget::default()
        };
        let index = Attributes::read_within(budget, &driven.storage, P);
        driven.partition.published.write().attributes = Arc::new(index);
        for (test, count) in tests.clone() {
            let counted = ask(&driven, &GraphQuestion::Count(people(test)));
            assert_eq!(counted, GraphAnswer::Count(count), "{bytes} bytes");
        }
    }
}

#[test]
fn columns_and_records_show_the_same_edges() {
    let mut driven = pair();
    let Op::Associate(mut parallel) = associate("a", "b", 1.0) else {
        unreachable!()
    };
    parallel.relation = Relation::parallel("r", 1, 7).unwrap();
    let others = [
        associate("b", "a", 0.0),
        associate("a", "gone", 1.0),
        aged("c", 3),
    ];
    for op in others
        .into_iter()
        .chain([Op::Associate(parallel), associate("c", "b", 1.0)])
    {
        driven.op(op);
    }
    let degrees = |driven: &Driven| {
        [Heading::Out, Heading::In].map(|heading| {
            let question = GraphQuestion::Neighbors {
                memories: ["a", "b", "c"].map(MemoryHash::of).into(),
                heading,
                types: vec!["r".into()],
            };
            let stored = driven.partition.record_view().answer(&question).unwrap();
            assert_eq!(ask(driven, &question), stored);
            let GraphAnswer::Neighbors(lists, _) = stored else {
                panic!("no neighbours");
            };
            Vec::from_iter(lists.iter().map(Vec::len))
        })
    };
    assert_eq!(degrees(&driven), [[2, 1, 1], [1, 3, 0]]);
    assert!(driven.partition.graph_job().is_none());
    driven.op(dissociate("a", "b", driven.partition.context()));
    assert_eq!(degrees(&driven), [[0, 1, 1], [1, 1, 0]]);
}

#[test]
fn the_pages_of_a_small_and_of_a_large_scope_hold_each_member_once() {
    let (mut driven, scopes) = (Driven::new(), [("small", 600), ("large", 4_200)]);
    let names = |(scope, count)| (0..count).map(move |number| format!("{{{scope}}}{number}"));
    let all = Vec::from_iter(scopes.into_iter().flat_map(names));
    for (counter, some) in (1..).zip(all.chunks(200)) {
        let ops = some.iter().map(|name| {
            let mut memory = remember(name, None);
            memory.content = "x".repeat(2_000);
            Op::Remember(memory)
        });
        driven.apply(write(counter, ops.collect()));
    }
    for scope in scopes {
        let view = driven.partition.graph_view(Some(scope.0.into()));
        let (mut found, mut pages, mut next) = (Vec::new(), 0, Some(None));
        while let Some(after) = next {
            let Ok(GraphAnswer::Records(records, last)) =
                view.answer(&GraphQuestion::Records(after))
            else {
                panic!("no records");
            };
            found.extend(records.into_iter().map(|record| match record {
                WholeRecord::Memory(whole) => whole.memory.id.to_string(),
                WholeRecord::Edge(edge) => panic!("{edge:?}"),
            }));
            (pages, next) = (pages + 1, last.map(Some));
        }
        let mut expected = Vec::from_iter(names(scope));
        expected.sort_by_key(|name| MemoryHash::of(name));
        assert!(found == expected && pages > 1, "{scope:?}");
    }
}

#[test]
fn a_sample_shows_that_a_value_is_common_and_never_overcounts() {
    let mut driven = Driven::new();
    for number in 0..40 {
        driven.op(aged(&format!("m{number}"), number % 2));
    }
    let view = driven.partition.graph_view(None);
    let one = || Value::Integer(1);
    for test in [
        ValueTest::OneOf(vec![one(), one()]),
        ValueTest::Between(Some(one()), None),
    ] {
        let mut lookup = people(test);
        assert_eq!(
            [1, 19, 20].map(|it| view.surely_exceeds(&lookup, it)),
            [true, true, false]
        );
        lookup.labels.push("unused".into());
        assert!(!view.surely_exceeds(&lookup, 1));
    }
}
