//! The columns answer as the records of their snapshot do, and are kept up without reading all records again.

mod copies;
mod upkeep;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rand::prelude::*;

use super::arrays::{local, name};
use super::history::family::Family;
use super::support::*;
use crate::cases::cases;
use crate::command::{
    Detach, EdgeChange, Expected, Forget, Op, OpOutcome, OutEdge, PartitionCommand, PutEdge,
};
use crate::keys;
use crate::partition::indexes::attributes::{Attributes, Budget};
use crate::partition::{
    ColumnView, EdgeSample, GraphAnswer, GraphNode, GraphQuestion, GraphView, JoinedColumns, Name,
    Partition, Verify,
};
use crate::scope::split_id;
use crate::storage::{
    self, Batch, Durability, Order, Reader, Records, Storage, StorageError, Tables,
};
use crate::transaction::{Commit, EdgeEdit, Heading, Lookup, Observation, Premises, ValueTest};
use crate::types::{
    ActorId, Decay, EdgeKey, HashSlot, MemoryHash, PartitionId, Relation, Release, SlotRange, Unit,
    Value, Values, set_property,
};
use crate::value::{Cell, doubles, singles};

const KEYS: [&str; 4] = ["number", "mixed", "rare", "unused"];
/// Every node has `All`. `s` is also the name of a scope and of a type.
const LABELS: [&[&str]; 6] = [&[], &["All"], &["A"], &["s"], &["A", "s"], &["unused"]];
const TYPES: [&[&str]; 4] = [&[], &["r"], &["s", "r"], &["unused", "t"]];
const HEADINGS: [Heading; 2] = [Heading::Out, Heading::In];
const SAMPLED_NODES: usize = 4;
/// A column may leave a larger value in its record.
const SHORT_BYTES_MAX: usize = 64;

type Nodes = BTreeMap<MemoryHash, GraphNode>;

fn entry(key: &str, value: Value) -> Values {
    [(key.to_owned(), value)].into()
}

fn packed(prefix: &str, bytes: &[u8]) -> Value {
    let text = format!("{prefix}{}", BASE64.encode(bytes));
    Value::Object(entry("$vector", Value::Text(text)))
}

fn number(random: &mut StdRng) -> Value {
    let extremes: [i128; 4] = [
        i64::MIN.into(),
        i64::MAX.into(),
        u64::MAX.into(),
        (1 << 53) + 1,
    ];
    match random.random_range(0..5) {
        0 => Value::Integer(*extremes.choose(random).unwrap()),
        1 => Value::Float(
            *[-0.0, 1.0, 0.1, 2.5, 2_f64.powi(53), -1e300]
                .choose(random)
                .unwrap(),
        ),
        _ => Value::Integer(random.random_range(-3..6)),
    }
}

fn value(random: &mut StdRng) -> Value {
    let float: f64 = *[0.5, 0.1].choose(random).unwrap();
    let len: usize = *[0, 1, 2, 32, 33, 100, 101].choose(random).unwrap();
    match random.random_range(0..14) {
        0 => Value::Null,
        1 => Value::Boolean(random.random()),
        2..5 => Value::Text("é".repeat(len)),
        5 => Value::List(vec![Value::Float(float); len]),
        6 => Value::List(vec![number(random), number(random)]),
        7 => Value::Object(entry("x", Value::Float(float))),
        8 => packed("f32:", &(float as f32).to_le_bytes().repeat(len)),
        9 => packed("f64:", &float.to_le_bytes()[..len.min(8)]),
        _ => number(random),
    }
}

fn properties(random: &mut StdRng) -> Values {
    let integer = Value::Integer(random.random_range(-300..70_000));
    let values = [(integer, 0.9), (value(random), 0.7), (value(random), 0.02)];
    let kept = KEYS
        .into_iter()
        .zip(values)
        .filter(|it| random.random_bool(it.1.1));
    kept.map(|(key, it)| (key.to_owned(), it.0)).collect()
}

#[track_caller]
fn check_cell(cell: Cell<'_>, expected: Option<&Value>) {
    let expected = expected.unwrap_or(&Value::Null);
    let found = match cell {
        Cell::Null => Value::Null,
        Cell::Boolean(it) => Value::Boolean(it),
        Cell::Integer(it) => Value::Integer(it.into()),
        Cell::Float(it) => Value::Float(it),
        Cell::Text(it) => Value::Text(str::from_utf8(it).unwrap().into()),
        Cell::Vector {
            bytes,
            is_double,
            is_packed,
        } => match (is_packed, is_double) {
            (true, true) => packed("f64:", bytes),
            (true, false) => packed("f32:", bytes),
            (false, true) => Value::List(doubles(bytes).map(Value::Float).collect()),
            (false, false) => Value::List(singles(bytes).map(Value::Float).collect()),
        },
        Cell::Encoded(it) => keys::decode(it).unwrap(),
        Cell::Omitted if keys::encode(expected).len() > SHORT_BYTES_MAX => return,
        _ => panic!("{cell:?} for {expected:?}"),
    };
    assert_eq!(found, *expected);
}

fn find(view: &GraphView, lookup: Lookup) -> Vec<MemoryHash> {
    let (after, limit) = (None, usize::MAX);
    match view.answer(&GraphQuestion::Find {
        lookup,
        after,
        limit,
    }) {
        Ok(GraphAnswer::Found(found)) => found,
        other => panic!("{other:?}"),
    }
}

/// With the weight, and the slot of a target in another partition.
fn edges_at(
    view: &GraphView,
    at: (MemoryHash, Heading),
) -> Vec<(MemoryHash, Relation, Unit, Option<HashSlot>)> {
    let mut found = Vec::new();
    let read = view.edges(at, &[], &mut |it| {
        found.push((it.memory, it.relation.clone(), it.weight, it.elsewhere))
    });
    read.unwrap();
    found
}

fn names_in(columns: &ColumnView, texts: &[&str]) -> Vec<Name> {
    texts.iter().map(|it| columns.name(it)).collect()
}

/// One state with and without columns. Nothing is read before it is checked.
struct Views {
    tested: GraphView,
    records: GraphView,
    scope: Option<&'static str>,
}

impl Views {
    fn of(partition: &Partition, scope: Option<&'static str>) -> Self {
        Self {
            tested: partition.graph_view(scope.map(str::to_owned)),
            records: partition.record_view(),
            scope,
        }
    }

    /// Returns the number of nodes, or `None` if the view has no columns.
    fn check(&self) -> Option<usize> {
        Some(self.check_columns(self.tested.columns().unwrap()?))
    }

    fn check_columns(&self, columns: &ColumnView) -> usize {
        assert!(self.records.columns().unwrap().is_none());
        let hashes = find(&self.records, Lookup::default());
        // Each replica repeats the reads of a commit on its records.
        let reads = hashes.windows(2).take(12).flat_map(|it| {
            [
                Observation::Version(it[0]),
                Observation::Exists(it[0]),
                Observation::Between(it[0], it[1]),
                Observation::Edges(it[0], Heading::Out, Vec::new()),
                Observation::Edges(it[0], Heading::In, Vec::new()),
            ]
        });
        let reads = GraphQuestion::Observe(reads.collect());
        assert_eq!(
            self.tested.answer(&reads).unwrap(),
            self.records.answer(&reads).unwrap()
        );
        let question = GraphQuestion::Nodes {
            memories: hashes.clone(),
            with_embeddings: false,
        };
        let Ok(GraphAnswer::Nodes(all)) = self.records.answer(&question) else {
            panic!("no nodes")
        };
        let mut nodes =
            Nodes::from_iter(hashes.into_iter().zip(all.into_iter().map(Option::unwrap)));
        nodes.retain(|hash, node| {
            let is_shown = self.scope.is_none() || split_id(node.id.as_str()).0 == self.scope;
            assert_eq!(columns.node(*hash).is_some(), is_shown);
            is_shown
        });
        let vertices = Vec::from_iter((0..columns.vertex_end()).map(|it| columns.hash(it)));
        let one_by_one = Vec::from_iter(vertices.iter().map(|it| columns.node(*it)));
        assert_eq!(columns.nodes_of(&vertices), one_by_one);
        for labels in LABELS {
            self.check_labels(columns, &nodes, labels);
        }
        check_node_cells(columns, &nodes);
        for heading in HEADINGS {
            self.check_edges(columns, &nodes, heading);
        }
        nodes.len()
    }

    fn check_labels(&self, columns: &ColumnView, nodes: &Nodes, labels: &[&str]) {
        let (names, mut members) = (names_in(columns, labels), Vec::new());
        for (hash, node) in nodes {
            let fits = labels.iter().all(|it| node.labels.contains(*it));
            let vertex = columns.node(*hash).unwrap();
            assert_eq!(names.iter().all(|it| columns.has_label(vertex, *it)), fits);
            members.extend(fits.then_some(*hash));
        }
        assert_eq!(columns.count_nodes(&names), members.len(), "{labels:?}");
        for limit in [1, 7, usize::MAX] {
            let mut after = None;
            for page in members.chunks(limit).chain([&[][..]]) {
                let found = columns.nodes(&names, after, limit).into_iter();
                assert_eq!(
                    Vec::from_iter(found.map(|it| columns.hash(it))),
                    page,
                    "{labels:?}"
                );
                after = page.last().copied();
            }
        }
        if labels.len() > 1 {
            return;
        }
        for heading in HEADINGS {
            let take = || {
                let mut sample = EdgeSample {
                    last: members.get(SAMPLED_NODES - 1).copied(),
                    ..EdgeSample::default()
                };
                for hash in members.iter().take(SAMPLED_NODES) {
                    sample.nodes += 1;
                    let edges = edges_at(&self.records, (*hash, heading));
                    for edge in edges.iter().filter(|it| nodes.contains_key(&it.0)) {
                        *sample.by_type.entry(edge.1.type_name().into()).or_default() += 1;
                    }
                }
                sample
            };
            let joined = JoinedColumns::new(vec![columns.clone()], vec![0]).unwrap();
            let kept = joined.sample((&names, heading), || Ok::<_, ()>(take()));
            let (kept, fresh) = (kept.unwrap(), take());
            assert_eq!(
                (&kept.by_type, kept.nodes, kept.last),
                (&fresh.by_type, fresh.nodes, fresh.last)
            );
        }
    }

    fn check_edges(&self, columns: &ColumnView, nodes: &Nodes, heading: Heading) {
        let mut totals = [0_u64; TYPES.len()];
        for &hash in nodes.keys() {
            let mut stored = edges_at(&self.records, (hash, heading));
            stored.retain(|it| self.scope.is_none() || nodes.contains_key(&it.0));
            assert_eq!(edges_at(&self.tested, (hash, heading)), stored);
            stored.retain(|it| nodes.contains_key(&it.0));
            let at = (columns.node(hash).unwrap(), heading);
            let all = Vec::from_iter(stored.into_iter().map(|(other, relation, ..)| {
                let (from, to) = if heading == Heading::Out {
                    (hash, other)
                } else {
                    (other, hash)
                };
                let key = EdgeKey { from, to, relation };
                (self.checked_edge(columns, &key), key.relation)
            }));
            let present = columns.types_at(at);
            assert!(all.iter().all(|it| present.contains(&columns.kind(it.0))));
            for (types, total) in TYPES.into_iter().zip(&mut totals) {
                let wanted = all
                    .iter()
                    .filter(|it| types.is_empty() || types.contains(&it.1.type_name()));
                let expected = Vec::from_iter(wanted.map(|it| it.0));
                let (names, mut found) = (names_in(columns, types), Vec::new());
                columns.edges(at, &names, &mut found);
                assert_eq!(found, expected, "{types:?} {heading:?}");
                assert!(
                    columns
                        .degree(at, &names)
                        .is_none_or(|it| it == expected.len())
                );
                *total += expected.len() as u64;
                let ends =
                    |edge: &u32| [Heading::In, Heading::Out].map(|it| columns.other_end(*edge, it));
                for parallel in expected.chunk_by(|a, b| ends(a) == ends(b)) {
                    found.clear();
                    columns.edges_between(ends(&parallel[0]), &names, &mut found);
                    assert_eq!(found, parallel);
                }
            }
            // The hub may be missing, or have no edge with this node.
            let between = GraphQuestion::Between(hash, MemoryHash::of("m0"));
            assert_eq!(
                self.tested.answer(&between).unwrap(),
                self.records.answer(&between).unwrap()
            );
        }
        for (types, total) in TYPES.into_iter().zip(totals) {
            assert_eq!(
                columns.count_edges(&names_in(columns, types)),
                total,
                "{types:?}"
            );
        }
    }

    /// The number of an edge whose key and cells are those of its record.
    fn checked_edge(&self, columns: &ColumnView, key: &EdgeKey) -> u32 {
        let edge = columns.find_edge(key).unwrap();
        assert_eq!(columns.edge_key(edge).as_ref(), Some(key));
        let question = GraphQuestion::Edges(vec![key.clone()]);
        let Ok(GraphAnswer::Edges(stored)) = self.records.answer(&question) else {
            panic!("no edge")
        };
        assert_eq!(
            self.tested.edge_properties(&[key]).unwrap()[0],
            stored[0].properties
        );
        for key in KEYS {
            let cell = columns.edge_cell(edge, columns.name(key));
            assert_eq!(columns.edge_cells(&[edge], columns.name(key)), [cell]);
            check_cell(cell, stored[0].properties.get(key));
        }
        edge
    }
}

fn check_node_cells(columns: &ColumnView, nodes: &Nodes) {
    let vertices = columns.nodes(&[], None, usize::MAX);
    let check = |key: Name, stored: &dyn Fn(&GraphNode) -> Option<Value>| {
        let cells = columns.node_cells(&vertices, key);
        for (at, node) in nodes.values().enumerate() {
            assert_eq!(columns.node_cell(vertices[at], key), cells[at]);
            check_cell(cells[at], stored(node).as_ref());
        }
    };
    for key in KEYS {
        check(columns.name(key), &|it| it.properties.get(key).cloned());
    }
    check(Name::CONTENT, &|it| {
        (!it.content.is_empty()).then(|| Value::Text(it.content.clone()))
    });
    check(Name::CONFIDENCE, &|it| {
        (it.confidence != Unit::ONE).then(|| Value::Float(it.confidence.to_decimal()))
    });
    check(Name::EXPIRES_AT, &|it| {
        it.expires_at_millis.map(|it| Value::Integer(it.into()))
    });
}

/// Runs the job if a reader finds no columns. Returns views that have them.
fn with_columns(partition: &Partition) -> Views {
    if partition.graph_view(None).columns().unwrap().is_none() {
        assert!(partition.wants_columns());
        assert!(partition.maintain_columns(Duration::ZERO, 2_000).unwrap());
    }
    let views = Views::of(partition, None);
    assert!(views.tested.columns().unwrap().is_some());
    views
}

fn edit_edge(
    family: &mut Family,
    partition: PartitionId,
    key: EdgeKey,
    edit: EdgeEdit,
) -> OpOutcome {
    commit(family, partition, vec![(key, edit)], Vec::new())
}

fn commit(
    family: &mut Family,
    partition: PartitionId,
    edges: Vec<(EdgeKey, EdgeEdit)>,
    ops: Vec<Op>,
) -> OpOutcome {
    family.clock += 1;
    let PartitionCommand::Write(write) = write(family.clock, ops) else {
        unreachable!("it writes")
    };
    let premises = Premises {
        state: family.get(partition).record_view().summary().state,
        ..Premises::default()
    };
    let commit = Commit {
        premises,
        edges,
        write,
    };
    family
        .apply(partition, &PartitionCommand::Commit(Box::new(commit)))
        .remove(0)
}

/// Purges a memory and the edges into it, in the branches first.
fn purge(family: &mut Family, name: &str) {
    for partition in Vec::from_iter(family.partitions.keys().rev().copied()) {
        let forget = Forget {
            id: id(name),
            expected: Expected::Anything,
            context: family.get(partition).context(),
            purge: true,
        };
        let detach = Detach {
            slot: HashSlot(0),
            targets: [id(name).hash()].into(),
            purge: true,
        };
        family.write(partition, vec![Op::Forget(forget)]);
        family.write(partition, vec![Op::Detach(detach)]);
    }
    family
        .partitions
        .values()
        .skip(1)
        .for_each(|it| it.discard_columns());
}

/// A family whose writes draw from fixed nodes and edges, so that they meet.
struct World {
    random: StdRng,
    family: Family,
    nodes: Vec<String>,
    edges: Vec<(String, String, Relation)>,
}

impl World {
    fn new(seed: u32) -> Self {
        let mut random = StdRng::seed_from_u64(seed.into());
        // A reader builds the columns of the smallest itself. The largest has several chunks.
        let size: u8 = [8, 30, 150][seed as usize % 3];
        let decay = [
            Decay::None,
            Decay::Exponential {
                half_life_millis: 50,
            },
        ][seed as usize % 2];
        let slots = if seed % 5 == 4 {
            SlotRange::split_evenly(2)[0]
        } else {
            SlotRange::ALL
        };
        let all = Vec::from_iter((0..size).map(|it| {
            format!(
                "{}m{it}",
                ["", "{s}", "", "{s}", "{t}"][usize::from(it % 5)]
            )
        }));
        let mut nodes = all.clone();
        nodes.retain(|it| slots.contains(id(it).hash_slot()));
        nodes.extend(
            (size..)
                .map(name)
                .find(|it| slots.contains(id(it).hash_slot())),
        );
        let mut edges = Vec::new();
        for _ in 0..size {
            let (from, to) = (
                nodes.choose(&mut random).unwrap(),
                all.choose(&mut random).unwrap(),
            );
            let shapes = [
                (from, to),
                (from, to),
                (from, from),
                (from, &all[0]),
                (&nodes[0], to),
            ];
            let (from, to) = *shapes.choose(&mut random).unwrap();
            for position in 0..random.random_range(1..4) {
                let kind = *["r", "r", "s", "t"].choose(&mut random).unwrap();
                let parallel = Relation::parallel(kind, position, 7).filter(|_| position > 0);
                edges.push((
                    from.clone(),
                    to.clone(),
                    parallel.unwrap_or_else(|| relation(kind)),
                ));
            }
        }
        let mut world = Self {
            random,
            family: Family::with(decay, slots),
            nodes,
            edges,
        };
        let mut ops = Vec::from_iter((0..world.nodes.len()).map(|at| world.put_node(at)));
        ops.extend((0..world.edges.len() * 3 / 4).map(|at| world.put_edge(at)));
        world.family.write(P, ops);
        world
    }

    fn put_node(&mut self, at: usize) -> Op {
        let (random, mut memory) = (&mut self.random, remember(&self.nodes[at], None));
        let labels = ["A", "s"].into_iter().filter(|_| random.random_bool(0.5));
        memory.labels = labels.chain(["All"]).map(str::to_owned).collect();
        memory.content = "c".repeat(*[0, 3, 5, 70, 300].choose(random).unwrap());
        memory.confidence = unit(*[1.0, 1.0, 0.3].choose(random).unwrap());
        let expiry = self.family.millis() + random.random_range(2..30_u64);
        memory.expires_at_millis = random.random_bool(0.1).then_some(expiry);
        for (key, value) in properties(random) {
            set_property(&mut memory.properties, &mut memory.values, key, value);
        }
        Op::Remember(memory)
    }

    fn put_edge(&mut self, at: usize) -> Op {
        let (from, to, relation) = self.edges[at].clone();
        let weight = *[0.0, 0.3, 1.0].choose(&mut self.random).unwrap();
        Op::PutEdge(PutEdge {
            from: id(&from),
            edge: OutEdge {
                relation,
                ..out_edge(&to, weight)
            },
            properties: properties(&mut self.random),
            replace: self.random.random(),
        })
    }

    fn op(&mut self, partition: &Partition) -> Op {
        let [node, edge] =
            [self.nodes.len(), self.edges.len()].map(|it| self.random.random_range(0..it));
        match self.random.random_range(0..12) {
            0..4 => self.put_node(node),
            4..9 => self.put_edge(edge),
            9 => forget(&self.nodes[node], partition.context()),
            10 => Op::Expire(id(&self.nodes[node])),
            _ => dissociate(
                &self.edges[edge].0,
                &self.edges[edge].1,
                partition.context(),
            ),
        }
    }

    fn step(&mut self, step: u64, target: PartitionId) {
        let (random, family) = (&mut self.random, &mut self.family);
        let partition = Arc::clone(family.get(target));
        partition.set_release(Release::FOURTH);
        let (from, to, relation) = self.edges.choose(random).unwrap().clone();
        match random.random_range(0..30) {
            0..3 => {
                let edit = match random.random_bool(0.5) {
                    true => EdgeEdit::Remove,
                    false => EdgeEdit::Properties(Vec::from_iter(properties(random))),
                };
                edit_edge(
                    family,
                    target,
                    EdgeKey::of(&id(&from), &id(&to), &relation),
                    edit,
                );
            }
            3..7 => {
                let mut change = local(1_000 + step, 0, 0, random.random_range(0..=4));
                (change.from, change.to, change.relation) = (id(&from), id(&to), relation);
                if random.random_bool(0.3) {
                    change.change = EdgeChange::Remove {
                        context: partition.context(),
                    };
                }
                partition
                    .accept_local(ActorId([target.0 as u8; 16]), &[change], || true)
                    .unwrap();
            }
            7 => {
                let deltas = partition.adoptable(usize::MAX, usize::MAX);
                family.apply(target, &PartitionCommand::Adopt { deltas });
            }
            8..11 => {
                partition
                    .maintain_columns(
                        Duration::from_secs(10 * step),
                        [2_000, 20_000][step as usize % 2],
                    )
                    .unwrap();
            }
            11..14 => family.run_jobs(),
            14..16 => family.reopen(),
            16 => purge(family, &from),
            17 if family.partitions.len() < 3 => {
                family.fork(target, None);
            }
            18 => partition.derive_again(family.get(P)).unwrap(),
            _ => {
                let count = *[1, 1, 3, 8, 70].choose(random).unwrap();
                let ops = Vec::from_iter((0..count).map(|_| self.op(&partition)));
                if step.is_multiple_of(2) {
                    self.family.write(target, ops);
                } else {
                    partition.graph_view(None).columns().unwrap();
                    commit(&mut self.family, target, Vec::new(), ops);
                }
            }
        }
    }
}

#[test]
fn columns_answer_as_the_records_do() {
    // By kind of view: the most nodes that one with columns had.
    let mut largest = BTreeMap::<&str, usize>::new();
    for seed in 0..cases(24).cases {
        let (mut world, mut held, mut states) = (World::new(seed), Vec::new(), Vec::new());
        for step in 0..60 {
            let target = *world
                .family
                .partitions
                .keys()
                .choose(&mut world.random)
                .unwrap();
            world.step(step, target);
            let World { random, family, .. } = &mut world;
            let partition = family.get(target);
            partition.set_time(family.millis());
            states.push((target, partition.sequence(), family.millis()));
            let scope = *[None, None, None, Some("s"), Some("s"), Some("unused")]
                .choose(random)
                .unwrap();
            let (kind, views) = match random.random_range(0..10) {
                0..2 => (
                    if target == P { "root" } else { "branch" },
                    with_columns(partition),
                ),
                2..5 => ("without the job", Views::of(partition, scope)),
                5 => {
                    let (origin, at, millis) = *states.choose(random).unwrap();
                    (
                        "past",
                        Views::of(&family.get(origin).as_of(at, millis).unwrap(), scope),
                    )
                }
                6 if !held.is_empty() => ("late", held.remove(0)),
                7 => {
                    held.push(Views::of(partition, scope));
                    continue;
                }
                _ => continue,
            };
            println!("seed {seed}, step {step}: {kind}, scope {:?}", views.scope);
            let most = largest.entry(kind).or_default();
            *most = views.check().unwrap_or(0).max(*most);
        }
    }
    assert!(
        largest.len() == 5 && largest.values().all(|it| *it > 64),
        "{largest:?}"
    );
}

/// Counts lookups, scans, and the records that scans yield.
struct Counted<T: ?Sized>(Arc<T>, Arc<AtomicUsize>);

impl<T: Reader + ?Sized> Reader for Counted<T> {
    fn get(&self, family: storage::Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.1.fetch_add(1, Ordering::Relaxed);
        self.0.get(family, key)
    }

    fn scan<'a>(
        &'a self,
        family: storage::Family,
        start: &[u8],
        end: &[u8],
        order: Order,
    ) -> Records<'a> {
        self.1.fetch_add(1, Ordering::Relaxed);
        Box::new(self.0.scan(family, start, end, order).inspect(move |_| {
            self.1.fetch_add(1, Ordering::Relaxed);
        }))
    }
}

impl Storage for Counted<dyn Storage> {
    fn view(&self) -> Arc<dyn Reader> {
        Arc::new(Counted(self.0.view(), Arc::clone(&self.1)))
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), StorageError> {
        self.0.write(batch, durability)
    }

    fn tables(&self) -> &dyn Tables {
        self.0.tables()
    }

    fn bytes_on_disk(&self) -> u64 {
        self.0.bytes_on_disk()
    }
}

fn reopen_counted(family: &mut Family) -> Arc<AtomicUsize> {
    let reads = Arc::new(AtomicUsize::new(0));
    let counted: Counted<dyn Storage> = Counted(Arc::clone(&family.storage), Arc::clone(&reads));
    family.storage = Arc::new(counted);
    family.reopen();
    reads.store(0, Ordering::Relaxed);
    reads
}

/// The hub `m0` has an edge to each other node.
fn star(nodes: u8) -> Vec<Op> {
    let memories = (0..nodes).map(|it| Op::Remember(remember(&name(it), None)));
    memories
        .chain((1..nodes).map(|it| associate("m0", &name(it), 1.0)))
        .collect()
}

/// Its columns are in a checkpoint.
fn saved(ops: Vec<Op>) -> Family {
    let mut family = Family::new();
    family.write(P, ops);
    with_columns(family.get(P));
    family.run_jobs();
    family
}

fn position_of(text: &str, bytes: &[u8]) -> Option<usize> {
    bytes
        .windows(text.len())
        .position(|it| it == text.as_bytes())
}

#[test]
fn a_start_uses_the_saved_base_and_reads_only_what_has_changed() {
    let mut family = saved(star(200));
    // One change is listed in the checkpoint, and one in the journal.
    family.write(P, vec![associate("m1", "m2", 0.5)]);
    family.run_jobs();
    family.write(P, vec![Op::Remember(remember("new", None))]);
    let reads = reopen_counted(&mut family);
    let views = with_columns(family.get(P));
    assert!(
        (1..10).contains(&reads.load(Ordering::Relaxed)),
        "{reads:?}"
    );
    assert_eq!(views.check(), Some(201));
}

#[test]
fn a_commit_reads_only_its_edges_and_leaves_the_next_reader_nothing_to_read() {
    let mut ops = star(40);
    ops.extend((1..40).map(|it| associate(&name(it), "m0", 1.0)));
    let mut family = saved(ops);
    let reads = reopen_counted(&mut family);
    with_columns(family.get(P));
    let edits = (1..40).map(|it| {
        let edit = match it % 2 {
            0 => EdgeEdit::Remove,
            _ => EdgeEdit::Properties(Vec::from_iter(entry("number", Value::Integer(it.into())))),
        };
        (EdgeKey::of(&id(&name(it)), &id("m0"), &relation("r")), edit)
    });
    reads.store(0, Ordering::Relaxed);
    let new = vec![Op::Remember(remember("new", None))];
    assert_eq!(
        commit(&mut family, P, edits.collect(), new),
        OpOutcome::DONE
    );
    assert!(reads.load(Ordering::Relaxed) < 2 * 39 + 10, "{reads:?}");
    reads.store(0, Ordering::Relaxed);
    assert!(family.get(P).graph_view(None).columns().unwrap().is_some());
    assert_eq!(reads.load(Ordering::Relaxed), 0);
    assert_eq!(Views::of(family.get(P), None).check(), Some(41));
}

#[test]
fn an_edge_at_a_hub_costs_the_next_reader_a_constant_number_of_reads() {
    let [small, large] = [3, 250].map(|nodes| {
        let mut family = saved(star(nodes));
        let reads = reopen_counted(&mut family);
        with_columns(family.get(P));
        family.write(P, vec![associate("m0", "m0", 1.0)]);
        reads.store(0, Ordering::Relaxed);
        let (view, hub) = (family.get(P).graph_view(None), MemoryHash::of("m0"));
        assert_eq!(
            edges_at(&view, (hub, Heading::Out)).len(),
            usize::from(nodes)
        );
        let columns = view.columns().unwrap().unwrap();
        let at = (columns.node(hub).unwrap(), Heading::Out);
        assert_eq!(columns.degree(at, &[]), Some(usize::from(nodes)));
        reads.load(Ordering::Relaxed)
    });
    assert!(small == large && large < 5, "{small} and {large}");
}

#[test]
fn a_purged_value_is_in_no_checkpoint_file() {
    let mut ops = star(100);
    ops.push(Op::PutEdge(PutEdge {
        from: id("m77"),
        edge: out_edge("m1", 1.0),
        properties: entry("secret key", Value::Text("secret value".into())),
        replace: false,
    }));
    let mut family = saved(ops);
    let held = |family: &Family| {
        let files = family.files.lock()[&P].contents().clone();
        ["about m77", "secret key", "secret value", "about m78"]
            .map(|text| files.values().any(|it| position_of(text, it).is_some()))
    };
    assert_eq!(held(&family), [true; 4]);
    purge(&mut family, "m77");
    family.run_jobs();
    assert_eq!(held(&family)[..3], [false; 3]);

    assert_eq!(with_columns(family.get(P)).check(), Some(99));
    let is_built = |seconds| {
        (family
            .get(P)
            .maintain_columns(Duration::from_secs(seconds), 2_000))
        .unwrap()
    };
    assert_eq!([1, 30, 61].map(is_built), [false, false, true]);
    family.run_jobs();
    assert_eq!(held(&family), [false, false, false, true]);
}

#[test]
fn damaged_columns_are_built_again() {
    for verify in [Verify::AtFirstUse, Verify::AtOnce] {
        let mut driven = Driven::new();
        driven.apply(write(1, star(100)));
        with_columns(&driven.partition);
        driven.checkpoint();
        driven.files.edit(|files| {
            let found = files
                .values_mut()
                .find_map(|it| Some((position_of("about m77", it)?, it)));
            let (at, bytes) = found.expect("the columns hold contents");
            bytes[at] ^= 1;
        });
        driven.reopen_checkpointed(verify);
        assert!(!matches!(
            driven.partition.graph_view(None).columns(),
            Ok(Some(_))
        ));
        let outcome = driven.partition.maintain_columns(Duration::ZERO, 2_000);
        if driven.partition.has_damaged_index() {
            driven.reopen_checkpointed(Verify::AtOnce);
        } else {
            outcome.unwrap();
        }
        assert_eq!(with_columns(&driven.partition).check(), Some(100));
    }
}

#[test]
fn a_reopened_branch_shows_an_edge_of_which_it_changed_only_a_property() {
    let mut family = saved(star(100));
    let (branch, key) = (
        family.fork(P, None),
        EdgeKey::of(&id("m0"), &id("m1"), &relation("r")),
    );
    let edit = EdgeEdit::Properties(Vec::from_iter(entry("number", Value::Integer(5))));
    assert_eq!(
        edit_edge(&mut family, branch, key.clone(), edit),
        OpOutcome::DONE
    );
    family.reopen();
    for (partition, expected) in [(branch, Cell::Integer(5)), (P, Cell::Null)] {
        let views = with_columns(family.get(partition));
        let columns = views.tested.columns().unwrap().unwrap();
        let edge = columns.find_edge(&key).unwrap();
        assert_eq!(columns.edge_cell(edge, columns.name("number")), expected);
    }
    assert!(family.get(branch).published.read().columns.is_inherited());
}

#[test]
fn a_lookup_of_a_range_finds_what_its_filter_passes() {
    for seed in 0..cases(12).cases {
        let (mut world, mut driven) = (World::new(seed), Driven::new());
        let mut ops = Vec::from_iter((0..world.nodes.len()).map(|at| world.put_node(at)));
        if seed % 4 == 3 {
            let mut infinite = remember("infinite", None);
            infinite.values = entry(
                "mixed",
                Value::Object(entry("$float", Value::Text("Infinity".into()))),
            );
            ops.push(Op::Remember(infinite));
        }
        driven.apply(write(1, ops));
        let (partition, random) = (&driven.partition, &mut world.random);
        for bytes in [usize::MAX, 3_000, 0] {
            let index = Attributes::read_within(
                Budget {
                    bytes,
                    ..Budget::default()
                },
                &driven.storage,
                P,
            );
            partition.published.write().attributes = Arc::new(index);
            let (view, records) = (partition.record_view(), partition.view());
            for _ in 0..40 {
                let [low, high] = [(); 2].map(|()| random.random_bool(0.8).then(|| number(random)));
                let key = *["mixed", "mixed", "mixed.x", "number"]
                    .choose(random)
                    .unwrap();
                let lookup = Lookup {
                    scope: random.random_bool(0.3).then(|| "s".to_owned()),
                    labels: Vec::from_iter(random.random_bool(0.3).then(|| "A".to_owned())),
                    property: Some((key.into(), ValueTest::Between(low, high))),
                };
                let (filter, mut expected) =
                    (lookup.filter().unwrap(), find(&view, Lookup::default()));
                expected.retain(|it| records.passes(&filter, *it).unwrap());
                assert_eq!(
                    find(&view, lookup.clone()),
                    expected,
                    "seed {seed}, {bytes} bytes: {lookup:?}"
                );
            }
        }
    }
}
