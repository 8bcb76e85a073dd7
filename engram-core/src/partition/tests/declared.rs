//! Declared indexes find what the records have, and last through restarts without being built again.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use rand::prelude::*;

use super::history::family::Family;
use super::support::*;
use crate::cases::cases;
use crate::command::{Expected, Forget, Op, PutEdge};
use crate::history::Subject;
use crate::partition::declared::{
    Answer, Content, Language, Method, Probe, Request, Shape, Statistics, TextSearch, VectorMethod,
    Version, Work, install,
};
use crate::partition::{GraphAnswer, GraphQuestion, GraphView, Partition, Verify};
use crate::transaction::{SCHEMA_ID, SCHEMA_LABEL};
use crate::types::{EdgeKey, MemoryHash, Value, Values};

thread_local! {
    /// The values that this test has had analysed, those of its questions included.
    static ANALYSED: Cell<usize> = const { Cell::new(0) };
}

/// A text is one term, or the two components of a vector.
struct Plain;

impl Language for Plain {
    fn content(&self, method: &Method, values: Vec<Value>) -> Option<Content> {
        ANALYSED.set(ANALYSED.get() + 1);
        let Some(Value::Text(text)) = values.first() else {
            return None;
        };
        Some(match method {
            Method::Vectors(_) => Content::Vector(vec![text.parse().ok()?, 1.0]),
            _ => Content::Terms(vec![BTreeMap::from([(text.clone(), vec![0])])]),
        })
    }

    fn declares(&self, _: &Values, _: &Shape) -> bool {
        false
    }

    fn eager_shapes(&self, _: &Values) -> Vec<Shape> {
        vec![equal(false, "").shape]
    }

    fn statistics(&self, index: &Version, _: &TextSearch, _: Work<'_>) -> Option<Statistics> {
        Some(Statistics {
            totals: index.totals.clone(),
            ..Statistics::default()
        })
    }

    fn scores(
        &self,
        _: &Version,
        _: &TextSearch,
        _: &Statistics,
        _: Work<'_>,
    ) -> Option<Vec<(u64, f64)>> {
        None
    }
}

fn schema() -> Op {
    install(&Plain);
    let mut schema = remember(SCHEMA_ID, None);
    schema.labels.insert(SCHEMA_LABEL.into());
    Op::Remember(schema)
}

fn node(number: usize, text: &str) -> Op {
    let mut node = remember(&format!("m{number}"), None);
    node.labels.insert("r".into());
    node.content = text.into();
    Op::Remember(node)
}

fn edge(number: usize, text: &str) -> Op {
    Op::PutEdge(PutEdge {
        from: id(&format!("m{number}")),
        edge: out_edge("m0", 1.0),
        properties: Values::from([("text".to_owned(), Value::Text(text.into()))]),
        replace: false,
    })
}

fn purge(number: usize, partition: &Partition) -> Op {
    Op::Forget(Forget {
        id: id(&format!("m{number}")),
        expected: Expected::Anything,
        context: partition.context(),
        purge: true,
    })
}

fn memory(number: usize) -> Subject {
    Subject::Memory(MemoryHash::of(&format!("m{number}")))
}

fn equal(is_on_edges: bool, text: &str) -> Request {
    let key = if is_on_edges { "text" } else { "_content" };
    Request {
        shape: Shape {
            scope: None,
            is_on_edges,
            labels: vec!["r".into()],
            keys: vec![key.into()],
            method: Method::Ordered,
        },
        bytes_max: 1 << 30,
        hidden: Vec::new(),
        probe: Probe::Terms(vec![text.into()..=text.into()]),
        limit: usize::MAX,
        skip: 0,
    }
}

fn vectors(probe: Probe) -> Request {
    let mut request = Request {
        probe,
        limit: 1,
        ..equal(false, "")
    };
    request.shape.method = Method::Vectors(VectorMethod {
        dimension: 2,
        is_cosine: false,
        may_quantize: false,
        links: 4,
        effort_of_linking: 8,
    });
    request
}

fn ask(view: &GraphView, request: &Request) -> Answer {
    match view
        .answer(&GraphQuestion::Declared(Box::new(request.clone())))
        .unwrap()
    {
        GraphAnswer::Declared(answer) => answer,
        other => panic!("{other:?}"),
    }
}

/// All pages.
fn found(view: &GraphView, mut request: Request) -> Vec<Subject> {
    let mut all = Vec::new();
    loop {
        match ask(view, &request) {
            Answer::Progressed => {}
            Answer::Hits { hits, has_more } => {
                all.extend(hits.into_iter().map(|it| it.1));
                request.skip = all.len();
                if !has_more {
                    return all;
                }
            }
            other => panic!("{other:?}"),
        }
    }
}

fn run_job(partition: &Partition) {
    while partition.maintain_declared(Duration::ZERO).unwrap() {}
}

const NODES: usize = 70;
const TEXTS: [&str; 3] = ["red", "green", "blue"];

fn assert_finds_the_records(view: &GraphView) {
    let mut memories = Vec::from_iter((0..NODES).map(|it| memory(it).home()));
    memories.sort_unstable();
    let to = memory(0).home();
    let keys = Vec::from_iter(memories.iter().map(|it| EdgeKey {
        from: *it,
        to,
        relation: relation("r"),
    }));
    let questions = [
        GraphQuestion::Nodes {
            memories,
            with_embeddings: false,
        },
        GraphQuestion::Edges(keys.clone()),
    ];
    let [GraphAnswer::Nodes(nodes), GraphAnswer::Edges(edges)] =
        questions.map(|it| view.answer(&it).unwrap())
    else {
        panic!("the answers do not fit");
    };
    for text in TEXTS {
        let matching = nodes.iter().flatten().filter(|it| it.content == text);
        assert_eq!(
            found(view, equal(false, text)),
            Vec::from_iter(matching.map(|it| Subject::Memory(it.id.hash())))
        );
        let value = Value::Text(text.into());
        let matching = keys
            .iter()
            .zip(&edges)
            .filter(|it| it.1.properties.get("text") == Some(&value));
        assert_eq!(
            found(view, equal(true, text)),
            Vec::from_iter(matching.map(|it| Subject::Edge(it.0.clone())))
        );
    }
    let probe = Probe::Statistics(TextSearch {
        query: String::new(),
        analyser: String::new(),
    });
    let count = nodes.iter().flatten().count() as u64;
    let expected = Statistics {
        totals: vec![(count, count)],
        ..Statistics::default()
    };
    assert_eq!(
        ask(
            view,
            &Request {
                probe,
                ..equal(false, "")
            }
        ),
        Answer::Statistics(expected)
    );
}

#[test]
fn every_snapshot_finds_what_its_records_have() {
    for seed in 0..cases(6).cases {
        let (mut random, mut family) = (StdRng::seed_from_u64(seed.into()), Family::new());
        let (mut held, mut states) = (Vec::<GraphView>::new(), Vec::new());
        family.write(
            P,
            (0..NODES)
                .map(|it| node(it, "red"))
                .chain([schema()])
                .collect(),
        );
        for step in 0..60 {
            println!("seed {seed}, step {step}");
            let target = *family.partitions.keys().choose(&mut random).unwrap();
            let count = *[1, 2, 5, 30].choose(&mut random).unwrap();
            let ops = Vec::from_iter((0..count).map(|_| {
                let (number, text) = (
                    random.random_range(0..NODES),
                    *TEXTS.choose(&mut random).unwrap(),
                );
                match random.random_range(0..8) {
                    0 => forget(&format!("m{number}"), family.get(target).context()),
                    1..4 => edge(number, text),
                    _ => node(number, text),
                }
            }));
            family.write(target, ops);
            states.push((target, family.get(target).sequence(), family.millis()));
            match random.random_range(0..14) {
                0..2 => run_job(family.get(target)),
                2..4 => family.run_jobs(),
                4 => family.reopen(),
                5 if family.partitions.len() < 3 => {
                    family.fork(target, None);
                }
                6 if family.partitions.len() == 1 => {
                    let op = purge(random.random_range(0..NODES), family.get(P));
                    family.write(P, vec![op]);
                }
                7 => held.push(family.get(target).graph_view(None)),
                8 if !held.is_empty() => assert_finds_the_records(&held.remove(0)),
                9 => {
                    let (origin, at, millis) = *states.choose(&mut random).unwrap();
                    assert_finds_the_records(
                        &family
                            .get(origin)
                            .as_of(at, millis)
                            .unwrap()
                            .graph_view(None),
                    );
                }
                _ => assert_finds_the_records(&family.get(target).graph_view(None)),
            }
        }
    }
}

/// The text of each node is its number and a quarter.
fn numbered(nodes: usize) -> Driven {
    let mut driven = Driven::new();
    driven.op(schema());
    for number in 0..nodes {
        driven.op(node(number, &format!("{number}.25")));
    }
    driven
}

#[test]
fn a_crash_and_a_purge_keep_the_entries_and_their_links() {
    let mut driven = numbered(1_400);
    driven.op(edge(5, "old"));
    let search =
        |driven: &Driven, request: Request| found(&driven.partition.graph_view(None), request);
    let nearest = |it: f32| vectors(Probe::Nearest(vec![it, 1.0]));
    assert_eq!(search(&driven, equal(false, "1234.25")), [memory(1_234)]);
    assert_eq!(search(&driven, equal(true, "old")).len(), 1);
    search(&driven, vectors(Probe::Build));
    run_job(&driven.partition);
    // One change is listed in the checkpoint, and one in the journal.
    driven.op(node(7, "-7"));
    driven.checkpoint();
    driven.op(edge(5, "new"));
    driven.storage = driven.storage.crash(0);
    driven.reopen_checkpointed(Verify::AtFirstUse);
    driven.reopen_checkpointed(Verify::AtFirstUse);
    ANALYSED.set(0);
    assert_eq!(search(&driven, equal(false, "-7")), [memory(7)]);
    assert_eq!(search(&driven, equal(true, "new")).len(), 1);
    assert_eq!(search(&driven, nearest(-9.0)), [memory(7)]);
    assert_eq!(search(&driven, nearest(1_234.0)), [memory(1_234)]);
    assert_eq!(ANALYSED.get(), 3, "only the changed entries");

    let held = |driven: &Driven| {
        let files = driven.files.contents().clone();
        let vector = [1_234.25_f32, 1.0].map(f32::to_ne_bytes).concat();
        [&b"1234.25"[..], &vector[..], &b"1235.25"[..]].map(|bytes| {
            files
                .values()
                .any(|file| file.windows(bytes.len()).any(|it| it == bytes))
        })
    };
    assert_eq!(held(&driven), [true; 3]);
    let op = purge(1_234, &driven.partition);
    driven.op(op);
    for _ in 0..2 {
        driven.checkpoint();
        assert_eq!(held(&driven), [false, false, true]);
    }
    driven.reopen_checkpointed(Verify::AtOnce);
    let built = ask(&driven.partition.graph_view(None), &vectors(Probe::Build));
    assert!(matches!(built, Answer::Hits { .. }), "{built:?}");
    assert_eq!(search(&driven, nearest(1_234.0)), [memory(1_233)]);
    assert_eq!(ANALYSED.get(), 3);
}

#[test]
fn the_job_finishes_a_first_build_beside_a_writer_and_drops_what_is_not_declared() {
    let mut driven = numbered(200);
    let (first, request) = (driven.partition.graph_view(None), equal(false, "3.25"));
    driven.op(node(3, "changed"));
    assert_eq!(ask(&first, &request), Answer::Progressed);
    assert!(driven.partition.maintain_declared(Duration::ZERO).unwrap());
    assert_eq!(ask(&first, &request), Answer::Waiting);
    run_job(&driven.partition);
    assert_eq!(found(&first, request.clone()), [memory(3)]);
    assert!(found(&driven.partition.graph_view(None), request).is_empty());
    assert!(ANALYSED.get() < 210, "it was built once");

    let is_on = |seconds| {
        driven
            .partition
            .maintain_declared(Duration::from_secs(seconds))
            .unwrap();
        driven.partition.published.read().declared.is_on()
    };
    assert_eq!([1, 30, 61].map(is_on), [true, true, false]);
}

#[test]
fn the_job_builds_what_the_schema_declares_before_its_first_use() {
    let starts = |partition: &Partition, seconds: u64| {
        partition
            .start_declared(Duration::from_secs(seconds), 1 << 30)
            .unwrap();
        partition.published.read().declared.is_on()
    };
    let (mut driven, schema) = (Driven::new(), schema());
    driven.op(node(3, "red"));
    assert_eq!([0, 1].map(|it| starts(&driven.partition, it)), [false; 2]);
    driven.op(schema);
    assert_eq!(
        [2, 3].map(|it| starts(&driven.partition, it)),
        [false, true]
    );
    run_job(&driven.partition);
    ANALYSED.set(0);
    assert_eq!(
        found(&driven.partition.graph_view(None), equal(false, "red")),
        [memory(3)]
    );
    assert_eq!(ANALYSED.get(), 0, "the job has done all");

    driven.partition.discard_declared();
    assert_eq!(
        [4, 5].map(|it| starts(&driven.partition, it)),
        [false, true]
    );
}

#[test]
fn only_an_index_that_no_checkpoint_holds_is_bound_by_memory() {
    let mut family = Family::new();
    family.write(
        P,
        (0..200)
            .map(|it| node(it, "red"))
            .chain([schema()])
            .collect(),
    );
    let branch = family.fork(P, None);
    let request = Request {
        bytes_max: 100,
        ..equal(false, "red")
    };
    assert_eq!(
        ask(&family.get(branch).graph_view(None), &request),
        Answer::TooLarge
    );
    assert_eq!(
        found(&family.get(P).graph_view(None), request.clone()).len(),
        200
    );
    family.run_jobs();
    assert_eq!(family.get(P).published.read().declared.resident_bytes(), 0);
    family.get(branch).derive_again(family.get(P)).unwrap();
    assert_eq!(
        found(&family.get(branch).graph_view(None), request).len(),
        200
    );
}

#[test]
fn an_index_reads_only_the_changes_of_its_labels() {
    let (mut driven, request) = (numbered(3), equal(false, "1.25"));
    let find = |driven: &Driven| found(&driven.partition.graph_view(None), request.clone());
    assert_eq!(find(&driven), [memory(1)]);
    let without_label = |number: usize| Op::Remember(remember(&format!("m{number}"), None));
    for number in 10..50 {
        driven.op(without_label(number));
    }
    assert!(!driven.partition.maintain_declared(Duration::ZERO).unwrap());
    driven.op(without_label(1));
    assert!(driven.partition.maintain_declared(Duration::ZERO).unwrap());
    assert!(find(&driven).is_empty());
    driven.op(node(10, "1.25"));
    assert_eq!(find(&driven), [memory(10)]);
}
