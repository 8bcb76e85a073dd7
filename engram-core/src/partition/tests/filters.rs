//! The attribute index agrees with a scan of the stored memories, whatever happened before.

use std::collections::BTreeSet;
use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::select;

use super::support::*;
use crate::cases::cases;
use crate::command::{Op, Update};
use crate::filter::Filter;
use crate::limits::{INDEXED_TEXT_BYTES_MAX, INDEXED_VALUES_MAX};
use crate::partition::indexes::attributes::{Attributes, Budget};
use crate::partition::{Partition, RecallQuery, Verify};
use crate::spread::Adjacency as _;
use crate::storage::{Batch, MemoryStorage};
use crate::types::{MemoryId, Value, Values, set_property};

const MEMORIES: u8 = 24;
const KEYS: [&str; 4] = ["a", "b", "a.b", ""];
const PATHS: [&str; 7] = ["a", "b", "a.b", "a.a", "b.a.b", "''", "''.a"];

fn long_text() -> String {
    "m".repeat(INDEXED_TEXT_BYTES_MAX + 1)
}

const TIMES: [(&str, &str); 6] = [
    ("$date", "2030-01-01"),
    ("$date", "20300301"),
    ("$datetime", "2029-12-31T23:00-01:00"),
    ("$localdatetime", "2031-03-04T10:00"),
    ("$time", "10:00+01:00"),
    ("$duration", "P1D"),
];

fn value() -> impl Strategy<Value = Value> {
    let scalar = prop_oneof![
        1 => Just(Value::Null),
        1 => any::<bool>().prop_map(Value::Boolean),
        3 => select(vec![-1, 0, 1, 2, (1 << 53) + 1]).prop_map(Value::Integer),
        2 => select(vec![-0.0, 1.0, 1.5, 9_007_199_254_740_992.0]).prop_map(Value::Float),
        3 => select(vec![String::new(), "m".into(), "z".into(), long_text()]).prop_map(Value::Text),
        4 => select(TIMES.to_vec())
            .prop_map(|(tag, text)| Value::Object([(tag.into(), Value::Text(text.into()))].into())),
    ];
    scalar.prop_recursive(3, 8, 3, |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::List),
            prop::collection::btree_map(key(), inner, 0..3)
                .prop_map(|it| Value::Object(Values::from_iter(it))),
        ]
    })
}

fn key() -> impl Strategy<Value = String> {
    select(KEYS.to_vec()).prop_map(String::from)
}

fn values() -> impl Strategy<Value = Values> {
    prop::collection::btree_map(key(), value(), 0..5).prop_map(Values::from_iter)
}

fn labels() -> impl Strategy<Value = BTreeSet<String>> {
    prop::collection::btree_set(select(vec!["x", "y", "z"]).prop_map(String::from), 0..3)
}

fn filter() -> impl Strategy<Value = String> {
    let literals = "null true false -1 0 1 1.0 1.5 2 9007199254740992 9007199254740993 '' 'm' 'z'";
    let literals = literals.split(' ').map(String::from);
    let literal = select(
        literals
            .chain([format!("'{}'", long_text())])
            .chain(TIMES.map(|(_, text)| format!("'{text}'")))
            .collect::<Vec<_>>(),
    );
    let comparison = select(vec!["=", "!=", "<", "<=", ">", ">="]);
    let path = select(PATHS.to_vec());
    let test = prop_oneof![
        6 => (path.clone(), comparison.clone(), literal.clone())
            .prop_map(|(path, how, literal)| format!("property.{path} {how} {literal}")),
        3 => (path.clone(), literal.clone(), literal.clone())
            .prop_map(|(path, low, high)| format!("(property.{path} >= {low} and property.{path} < {high})")),
        2 => (path.clone(), literal.clone())
            .prop_map(|(path, literal)| format!("property.{path} has {literal}")),
        1 => (path.clone(), literal.clone(), literal)
            .prop_map(|(path, one, other)| format!("property.{path} in ({one}, {other})")),
        1 => path.prop_map(|path| format!("exists(property.{path})")),
        1 => comparison.prop_map(|how| format!("confidence {how} 0.5")),
        2 => select(vec!["label = 'x'", "label in ('y', 'z')", "edge('r')", "edge('r') = '1'"])
            .prop_map(String::from),
    ];
    test.prop_recursive(3, 6, 2, |inner| {
        prop_oneof![
            (inner.clone(), select(vec!["and", "or"]), inner.clone())
                .prop_map(|(one, word, other)| format!("({one} {word} {other})")),
            inner.prop_map(|inner| format!("not {inner}")),
        ]
    })
}

#[derive(Clone, Debug)]
enum Event {
    Write(Box<Op>),
    Forget(u8),
    Restart,
    Checkpoint,
    CheckpointedRestart,
    Snapshot,
}

fn event() -> impl Strategy<Value = Event> {
    let write = |op| Event::Write(Box::new(op));
    let parts = || (0..MEMORIES, labels(), values(), 0..3_u8, any::<u8>());
    prop_oneof![
        8 => parts().prop_map(move |(name, labels, values, halves, salt)| {
            let vector = (salt % 5 > 0).then_some([f32::from(salt), f32::from(name), 0.0, 0.0]);
            let mut memory = remember(&name.to_string(), vector);
            (memory.labels, memory.confidence) = (labels, unit(f64::from(halves) / 2.0));
            memory.expires_at_millis = (salt % 7 == 0).then_some(LATER);
            for (key, value) in values {
                set_property(&mut memory.properties, &mut memory.values, key, value);
            }
            write(Op::Remember(memory))
        }),
        3 => (parts(), key()).prop_map(move |((name, labels, values, kind, _), unset)| {
            let mut update = Update::new(id(&name.to_string()));
            (update.clear_labels, update.add_labels) = (kind == 0, labels);
            (update.unset_properties, update.set_properties) = ([unset].into(), values);
            update.embedding = (kind == 1).then_some(None);
            write(Op::Update(update))
        }),
        2 => (0..MEMORIES, 0..3_u8)
            .prop_map(move |(from, to)| write(associate(&from.to_string(), &to.to_string(), 1.0))),
        2 => (0..MEMORIES).prop_map(Event::Forget),
        1 => Just(Event::Restart),
        1 => Just(Event::Checkpoint),
        1 => Just(Event::CheckpointedRestart),
        1 => Just(Event::Snapshot),
    ]
}

/// Later than the stamp of any write here.
const LATER: u64 = 1 << 40;

fn happen(driven: &mut Driven, event: Event) {
    match event {
        Event::Write(op) => drop(driven.op(*op)),
        Event::Forget(name) => {
            let context = driven.partition.context();
            driven.op(forget(&name.to_string(), context));
        }
        Event::Restart => driven.reopen(None),
        Event::Checkpoint => drop(driven.checkpoint()),
        Event::CheckpointedRestart => drop(driven.reopen_checkpointed(Verify::AtFirstUse)),
        Event::Snapshot => {
            let mut bytes = Vec::new();
            let snapshot = driven.partition.snapshot().expect("saves");
            snapshot.write_to(&mut bytes).expect("writes");
            driven.storage = MemoryStorage::new();
            let storage = Arc::new(driven.storage.clone());
            let installed = Partition::install(storage, P, &mut &bytes[..], Batch::new());
            driven.partition = installed.expect("installs");
        }
    }
}

/// Every way to ask gives the memories that a scan gives.
fn assert_agrees(partition: &Partition, text: &str) {
    let filter = Filter::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    let view = partition.view();
    let all = view.export_memories(None, usize::MAX, usize::MAX).unwrap();
    let mut scanned = all.memories;
    scanned.retain(|found| view.passes(&filter, found.memory.id.hash()).unwrap());

    let selection = partition.select(Some(filter.clone()));
    assert_eq!(
        selection.count().unwrap().matches,
        scanned.len() as u64,
        "{text}"
    );
    let (mut listed, mut has_more) = (Vec::new(), true);
    while has_more {
        let after = listed
            .last()
            .map(|last: &crate::partition::FoundMemory| last.memory.id.hash());
        let page = selection.list(after, 5, usize::MAX, true).unwrap();
        has_more = page.has_more;
        listed.extend(page.memories);
    }
    assert_eq!(listed, scanned, "{text}");

    let query = RecallQuery {
        filter: Some(&filter),
        ..RecallQuery::new(&[0.0; 4], 100)
    };
    let whole = partition.recall(&query).unwrap();
    // A limit of 100 takes 300,000 steps, so the smaller bounds run out at various later points.
    for steps in (300_000..302_000).step_by(101).chain([usize::MAX]) {
        let short = partition.recall_within(&query, steps);
        assert!(short.is_none_or(|short| short == whole), "{text}");
    }
    let hits = whole.hits.into_iter();
    let recalled: BTreeSet<MemoryId> = hits.map(|hit| hit.memory.id).collect();
    let embedded = scanned.iter().filter(|found| found.embedding.is_some());
    assert_eq!(
        recalled,
        embedded.map(|found| found.memory.id.clone()).collect(),
        "{text}"
    );

    let adjacency = partition.adjacency(Some(filter), None, 0);
    for name in 0..MEMORIES {
        let id = id(&name.to_string());
        let passes = scanned.iter().any(|found| found.memory.id == id);
        assert_eq!(adjacency.resolve(id.hash()).unwrap(), passes, "{text}");
    }
}

proptest! {
    #![proptest_config(cases(200))]
    #[test]
    fn indexed_and_scanned_filters_agree(
        events in prop::collection::vec(event(), 1..80),
        filters in prop::collection::vec(filter(), 12),
        limits in prop::option::of((200..3_000_usize, 0..6_usize, 1..5_usize)),
    ) {
        let mut driven = Driven::new();
        for (number, event) in events.into_iter().enumerate() {
            happen(&mut driven, event);
            if let Some((bytes, paths, values_per_property)) = limits.filter(|_| number % 16 == 0) {
                let budget = Budget { bytes, paths, values_per_property };
                let tight = Attributes::read_within(budget, &driven.storage, P);
                driven.partition.published.write().attributes = Arc::new(tight);
            }
            assert_agrees(&driven.partition, &filters[number % filters.len()]);
        }
        for now_millis in [0, LATER] {
            driven.partition.set_time(now_millis);
            filters.iter().for_each(|filter| assert_agrees(&driven.partition, filter));
        }
        // Nothing of a forgotten memory stays in the index.
        let rows = Attributes::read(&driven.storage, P).unwrap().len();
        prop_assert_eq!(driven.partition.published.read().attributes.len(), rows);
        (0..MEMORIES).for_each(|name| happen(&mut driven, Event::Forget(name)));
        // A free row stays in the table, with 40 bytes, and in the set of free rows.
        prop_assert!(driven.partition.attribute_bytes() <= usize::from(MEMORIES) * 48);
    }
}

#[test]
fn a_field_behind_a_long_list_leaves_the_index_with_its_value() {
    let tagged = |tag: &str| {
        let list = Value::List(vec![Value::Integer(1); INDEXED_VALUES_MAX]);
        let fields = [
            ("list".into(), list),
            ("tag".into(), Value::Text(tag.into())),
        ];
        let mut memory = remember("1", None);
        memory.values = [("a".into(), Value::Object(fields.into()))].into();
        Op::Remember(memory)
    };
    let mut driven = Driven::new();
    driven.op(tagged("old"));
    driven.op(tagged("new"));
    assert_agrees(&driven.partition, "property.a.tag = 'old'");
    // The next memory takes over the row.
    happen(&mut driven, Event::Forget(1));
    driven.op(Op::Remember(remember("2", None)));
    assert_agrees(&driven.partition, "property.a.tag = 'new'");
}

fn owned(memories: u32) -> Driven {
    let mut driven = Driven::new();
    let numbers: Vec<u32> = (0..memories).collect();
    for numbers in numbers.chunks(500) {
        let memory = |n: &u32| {
            let hash = id(&n.to_string()).hash().0;
            let point = [0, 1, 2, 3].map(|lane| f32::from(hash[lane]) / 4.0);
            let mut memory = remember(&n.to_string(), Some(point));
            let number = n.wrapping_mul(2_654_435_761) % 1_000;
            memory
                .values
                .insert("n".into(), Value::Integer(number.into()));
            Op::Remember(memory)
        };
        let counter = driven.log.len() as u64 + 500;
        driven.apply(write(counter, numbers.iter().map(memory).collect()));
    }
    driven.run_jobs();
    driven
}

#[test]
fn a_large_partition_is_recalled_at_every_selectivity_without_a_scan_of_storage() {
    let driven = owned(8_000);
    let all = driven
        .partition
        .export_memories(None, usize::MAX, usize::MAX);
    let all = all.unwrap().memories;
    for text in [
        "property.n >= 0",
        "property.n < 600",
        "property.n < 100",
        "property.n = 7",
    ] {
        let filter = Filter::parse(text).unwrap();
        let counted = driven.partition.select(Some(filter.clone())).count();
        assert_eq!(counted.unwrap().scanned, 0);
        let (mut found, mut wanted) = (0, 0);
        for n in 0..20 {
            let point = [n as f32 * 3.0, 30.3, 60.0 - n as f32, 17.7];
            let distance = |row: &[f32]| (0..4).map(|at| (row[at] - point[at]).powi(2)).sum();
            let passing = all.iter().filter(|found| filter.matches(&found.memory));
            let mut exact: Vec<f32> = passing
                .map(|it| distance(it.embedding.as_ref().unwrap()))
                .collect();
            exact.sort_by(f32::total_cmp);
            exact.truncate(10);
            let query = RecallQuery {
                filter: Some(&filter),
                ..RecallQuery::new(&point, 10)
            };
            let hits = driven.partition.recall(&query).unwrap().hits;
            assert_eq!(hits.len(), exact.len());
            assert!(hits.iter().all(|hit| filter.matches(&hit.memory)));
            let worst = exact[exact.len() - 1] * 1.0001;
            found += hits.iter().filter(|hit| hit.distance <= worst).count();
            wanted += exact.len();
        }
        assert!(found * 100 >= wanted * 95, "{text}: {found} of {wanted}");
    }
    assert_agrees_on_listing(&driven.partition, "property.n = 7");
}

/// Few matches in a large partition are listed by sorting them.
fn assert_agrees_on_listing(partition: &Partition, text: &str) {
    let filter = Filter::parse(text).unwrap();
    let mut all = partition
        .export_memories(None, usize::MAX, usize::MAX)
        .unwrap()
        .memories;
    all.retain(|found| filter.matches(&found.memory));
    let after = Some(all[1].memory.id.hash());
    let page = partition
        .select(Some(filter))
        .list(after, 3, usize::MAX, true)
        .unwrap();
    assert_eq!((&page.memories[..], page.has_more), (&all[2..5], true));
}

#[test]
fn a_selection_keeps_its_state_while_the_partition_goes_on() {
    let mut driven = owned(100);
    let before = driven
        .partition
        .select(Filter::parse("property.n >= 0").ok());
    (0..50).for_each(|name| happen(&mut driven, Event::Forget(name)));
    assert_eq!(before.count().unwrap().matches, 100);
    assert_eq!(
        before
            .list(None, 100, usize::MAX, false)
            .unwrap()
            .memories
            .len(),
        100
    );
    assert_eq!(driven.partition.select(None).count().unwrap().matches, 50);
}
