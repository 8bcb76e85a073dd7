//! Conflict keys, and the check of a view's reads against later changes and locks.

use proptest::prelude::*;
use proptest::sample::{select, subsequence};

use super::prepared::{decide, prepare, transaction};
use super::support::{Driven, associate, dissociate, forget, id, relation, remember};
use crate::cases::cases;
use crate::command::Op;
use crate::partition::{ChangePin, GraphAnswer, GraphQuestion, GraphView};
use crate::transaction::{
    Heading, Lookup, Observation, ReadKeys, SCHEMA_LABEL, ValueTest, Verdict, WriteKeys,
};
use crate::types::{EdgeKey, MemoryHash, Value, Values, set_property};

const NAMES: [&str; 3] = ["a", "b", "{s}c"];
const PATHS: [&str; 2] = ["p", "p.q"];
const NOW_MILLIS: u64 = 1_000_000;

fn values() -> Vec<Value> {
    let inner = Value::Object(Values::from([("q".to_owned(), Value::Integer(1))]));
    vec![
        Value::Integer(1),
        Value::Float(1.0),
        Value::Float(-0.0),
        Value::Text("x".into()),
        Value::Boolean(true),
        Value::Null,
        Value::List(vec![inner.clone()]),
        inner,
    ]
}

fn node(name: &str, labels: &[&str], properties: Vec<(&str, Value)>, expiry: Option<u64>) -> Op {
    let mut memory = remember(name, None);
    memory.labels = labels.iter().map(|it| (*it).to_owned()).collect();
    memory.expires_at_millis = expiry;
    for (key, value) in properties {
        set_property(
            &mut memory.properties,
            &mut memory.values,
            key.into(),
            value,
        );
    }
    Op::Remember(memory)
}

fn valued(name: &str, label: &str, value: i128) -> Op {
    node(name, &[label], vec![("p", Value::Integer(value))], None)
}

fn lookup(
    scope: Option<&str>,
    labels: &[&str],
    property: Option<(&str, ValueTest)>,
) -> Observation {
    Observation::Lookup(Lookup {
        scope: scope.map(str::to_owned),
        labels: labels.iter().map(|it| (*it).to_owned()).collect(),
        property: property.map(|(path, test)| (path.to_owned(), test)),
    })
}

fn equals(value: i128) -> ValueTest {
    ValueTest::OneOf(vec![Value::Integer(value)])
}

fn observations() -> Vec<Observation> {
    let mut all = Vec::new();
    for name in NAMES {
        let hash = MemoryHash::of(name);
        all.extend([
            Observation::Exists(hash),
            Observation::Version(hash),
            Observation::Label(hash, "A".into()),
        ]);
        for heading in [Heading::Out, Heading::In] {
            all.extend(
                [Vec::new(), vec!["r".to_owned()]].map(|it| Observation::Edges(hash, heading, it)),
            );
        }
        for other in NAMES {
            all.push(Observation::Between(hash, MemoryHash::of(other)));
            all.push(Observation::Edge(EdgeKey::of(
                &id(name),
                &id(other),
                &relation("r"),
            )));
        }
    }
    let others = ValueTest::OneOf(vec![
        Value::Integer(0),
        Value::Text("x".into()),
        Value::Boolean(true),
    ]);
    let tests = [
        equals(1),
        others,
        ValueTest::Between(Some(Value::Integer(1)), None),
        ValueTest::Exists,
    ];
    for scope in [None, Some("s")] {
        for count in 0..3 {
            let labels = &["A", "B"][..count];
            all.push(lookup(scope, labels, None));
            for path in PATHS {
                all.extend(
                    tests
                        .iter()
                        .map(|it| lookup(scope, labels, Some((path, it.clone())))),
                );
            }
        }
    }
    all
}

#[derive(Clone, Debug)]
enum Change {
    Write(Box<Op>),
    Forget(&'static str),
    Dissociate(&'static str, &'static str),
}

fn change() -> impl Strategy<Value = Change> {
    let name = || select(NAMES.to_vec());
    let labels =
        prop_oneof![9 => subsequence(vec!["A", "B"], 0..=2), 1 => Just(vec!["A", SCHEMA_LABEL])];
    let properties = prop::collection::vec((select(PATHS.to_vec()), select(values())), 0..3);
    let expiry = prop::option::weighted(0.15, Just(NOW_MILLIS - 1));
    let write = (name(), labels, properties, expiry).prop_map(|it| node(it.0, &it.1, it.2, it.3));
    prop_oneof![
        6 => write.prop_map(|it| Change::Write(Box::new(it))),
        3 => (name(), name()).prop_map(|it| Change::Write(Box::new(associate(it.0, it.1, 0.5)))),
        1 => name().prop_map(Change::Forget),
        1 => (name(), name()).prop_map(|it| Change::Dissociate(it.0, it.1)),
    ]
}

fn observed(driven: &Driven, reads: &[Observation]) -> (GraphView, Vec<u128>) {
    let view = driven.partition.graph_view(None);
    match view.answer(&GraphQuestion::Observe(reads.to_vec())) {
        Ok(GraphAnswer::Digests(digests)) => (view, digests),
        other => panic!("{other:?}"),
    }
}

proptest! {
    #![proptest_config(cases(12))]

    #[test]
    fn a_change_that_alters_a_digest_meets_the_keys_of_its_read(
        changes in prop::collection::vec(change(), 1..40),
    ) {
        let (mut driven, reads) = (Driven::new(), observations());
        driven.partition.set_time(NOW_MILLIS);
        let mut last = observed(&driven, &reads);
        for change in changes {
            let context = driven.partition.context();
            driven.op(match change {
                Change::Write(op) => *op,
                Change::Forget(name) => forget(name, context),
                Change::Dissociate(from, to) => dissociate(from, to, context),
            });
            let (view, before) = std::mem::replace(&mut last, observed(&driven, &reads));
            let changed = driven.partition.unsettled(&view.pin());
            prop_assert_ne!(&changed, &WriteKeys::everything());
            for (at, read) in reads.iter().enumerate() {
                let meets = || view.read_keys([read]).unwrap().meets(&changed);
                prop_assert!(before[at] == last.1[at] || meets(), "{:?}", read);
            }
        }
    }
}

fn pin(driven: &Driven) -> ChangePin {
    driven.partition.graph_view(None).pin()
}

fn keys_of(read: &Observation) -> ReadKeys {
    let mut keys = Vec::new();
    read.push_keys(&mut keys);
    ReadKeys::from_iter(keys)
}

fn verdict(driven: &Driven, pin: &ChangePin, read: &Observation) -> Verdict {
    driven.partition.check(pin, &keys_of(read), None)
}

fn is_clear(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Clear { .. })
}

#[test]
fn unrelated_changes_pass_a_check() {
    let [a, b] = ["a", "b"].map(MemoryHash::of);
    let cases = [
        (Observation::Exists(a), valued("a", "B", 2)),
        (Observation::Label(a, "A".into()), valued("a", "A", 2)),
        (Observation::Version(a), associate("a", "c", 1.0)),
        (Observation::Between(a, b), associate("a", "c", 1.0)),
        (
            Observation::Edges(a, Heading::Out, Vec::new()),
            associate("a", "b", 1.0),
        ),
        (
            Observation::Edges(a, Heading::Out, vec!["s".into()]),
            associate("a", "c", 1.0),
        ),
        (lookup(None, &["A"], None), valued("a", "A", 2)),
        (lookup(Some("s"), &["A"], None), valued("{t}a", "A", 1)),
        (
            lookup(None, &["A"], Some(("p", equals(1)))),
            valued("b", "A", 2),
        ),
        (
            lookup(None, &["A"], Some(("p", ValueTest::Exists))),
            valued("b", "B", 1),
        ),
    ];
    for (read, change) in cases {
        let mut driven = Driven::new();
        driven.op(valued("a", "A", 1));
        driven.op(associate("a", "b", 0.5));
        let pin = pin(&driven);
        driven.op(change);
        assert!(!driven.partition.unsettled(&pin).is_empty(), "{read:?}");
        assert!(is_clear(verdict(&driven, &pin, &read)), "{read:?}");
    }
}

#[test]
fn a_check_meets_a_lock_and_then_its_change_even_if_that_is_undone() {
    let (mut driven, read) = (Driven::new(), lookup(None, &["A"], Some(("p", equals(1)))));
    let (pin, own) = (pin(&driven), transaction(501));
    driven.apply(prepare(501, vec![valued("a", "A", 1)]));
    assert!(matches!(verdict(&driven, &pin, &read), Verdict::Locked { id, .. } if id == own));
    assert!(is_clear(driven.partition.check(
        &pin,
        &keys_of(&read),
        Some(own)
    )));
    driven.apply(decide(501, true));
    driven.op(forget("a", driven.partition.context()));
    assert_eq!(verdict(&driven, &pin, &read), Verdict::Changed);
}

#[test]
fn the_ring_keeps_only_what_pins_need_and_admits_what_it_has_lost() {
    let (mut driven, read) = (Driven::new(), Observation::Exists(MemoryHash::of("n0")));
    let kept = |driven: &Driven| driven.partition.change_tracker.conflicts.kept_runs();
    let write = |driven: &mut Driven, numbers: std::ops::Range<i128>| {
        for number in numbers {
            driven.op(valued(&format!("n{number}"), "A", number));
        }
    };
    write(&mut driven, -2..0);
    assert_eq!(kept(&driven), 0);
    let old = pin(&driven);
    write(&mut driven, 0..20);
    assert_eq!(verdict(&driven, &old, &read), Verdict::Changed);
    let recent = pin(&driven);
    write(&mut driven, 20..40);
    assert_eq!(verdict(&driven, &old, &read), Verdict::CannotTell);
    assert!(is_clear(verdict(&driven, &recent, &read)));
    assert_eq!(kept(&driven), 20);
    drop(recent);
    write(&mut driven, 40..42);
    assert_eq!(kept(&driven), 0);

    let losses: [fn(&mut Driven); 2] = [
        |it| it.reopen(None),
        |it| it.partition.discard_change_ring(),
    ];
    for lose in losses {
        let lost = pin(&driven);
        write(&mut driven, 42..43);
        lose(&mut driven);
        assert_eq!(driven.partition.unsettled(&lost), WriteKeys::everything());
    }
}
