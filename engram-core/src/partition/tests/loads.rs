//! A load against the same rows, restored and written through the log; and what may come between.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use proptest::prelude::*;

use super::support::*;
use crate::cases::cases;
use crate::command::{
    Associate, EdgeChange, EvidenceSums, Expected, Load, LoadId, Op, OpOutcome, PartitionCommand,
    Rejection, Remember, RestoreEdge, RestoreMemory, Write,
};
use crate::limits;
use crate::load::{LOAD_SEQUENCE, LoadEdge, LoadRefusal, Loader};
use crate::partition::{Direction, LoadState, LocalChange, Partition};
use crate::spread::Adjacency as _;
use crate::storage::{
    Batch, Durability, Family, MemoryStorage, Order, Reader, Records, Storage, StorageError, Tables,
};
use crate::types::{
    ActorId, EdgeContext, Hlc, MarkId, MemoryId, PartitionId, RequestId, Sequence, SlotRange, Unit,
};

const STAMP: Hlc = Hlc(77 << 16);
const ID: LoadId = LoadId([3; 16]);
const NAMES: u8 = 6;
/// One is the beginning of another, and names of an edge's key end with them.
const RELATIONS: [&str; 3] = ["r", "rr", "q"];

#[derive(Clone, Debug)]
enum Row {
    Memory(Remember),
    Edge(Associate),
}

fn name(n: u8) -> MemoryId {
    id(&format!("m{n}"))
}

fn edges() -> impl Strategy<Value = Associate> {
    let weight = || prop_oneof![Just(1 << 32), 0..=1_u64 << 32];
    let ends = (0..NAMES, 0..NAMES, 0..RELATIONS.len());
    (ends, weight(), weight()).prop_map(|((from, to, kind), weight, confidence)| Associate {
        from: name(from),
        to: name(to),
        relation: relation(RELATIONS[kind]),
        weight: Unit::from_bits(weight).expect("in range"),
        confidence: Unit::from_bits(confidence).expect("in range"),
    })
}

fn rows() -> impl Strategy<Value = Vec<Row>> {
    let memory = (0..NAMES, ".{0,3}").prop_map(|(n, content)| {
        let plain = remember(name(n).as_str(), None);
        Row::Memory(Remember { content, ..plain })
    });
    prop::collection::vec(
        prop_oneof![2 => memory, 5 => edges().prop_map(Row::Edge)],
        0..60,
    )
}

fn loader(rows: &[Row]) -> Loader {
    let mut loader = Loader::new(P, SlotRange::ALL, STAMP, usize::MAX);
    for row in rows {
        let taken = match row {
            Row::Memory(memory) => loader.memory(memory.clone(), &[], None),
            Row::Edge(edge) => loader.edge(
                LoadEdge {
                    from: edge.from.as_str(),
                    to: edge.to.as_str(),
                    relation: edge.relation.as_str(),
                    weight: edge.weight,
                    confidence: edge.confidence,
                },
                Default::default(),
            ),
        };
        taken.expect("a good row");
    }
    loader
}

/// The tables of the rows in a store, and the command that takes them in.
fn staged(rows: &[Row], storage: &dyn Storage) -> Load {
    let mut sealed = loader(rows).seal();
    let jobs = sealed.jobs().into_iter();
    let parts = jobs.map(|job| job.run(storage).expect("written"));
    let parts = parts.collect();
    sealed.finish(ID, parts)
}

fn loaded(rows: &[Row]) -> Driven {
    let mut driven = Driven::new();
    let load = staged(rows, &driven.storage);
    let (memories, edges) = (load.memories, load.edges);
    let applied = driven.apply(PartitionCommand::Load(load));
    let expected = OpOutcome::Loaded { memories, edges };
    assert_eq!(applied.outcomes, [(0, expected)]);
    driven
}

/// The operations of a backup that would bring the rows.
fn restoring(rows: &[Row]) -> Vec<Op> {
    let mut memories = BTreeMap::new();
    let mut sums = BTreeMap::new();
    for row in rows {
        match row {
            Row::Memory(memory) => {
                memories.insert(memory.id.clone(), memory);
            }
            Row::Edge(edge) => {
                let key = (edge.from.clone(), edge.to.clone(), edge.relation.clone());
                let sum: &mut (u128, u128, u64) = sums.entry(key).or_default();
                sum.0 += u128::from(edge.weight.times(edge.confidence).bits());
                sum.1 += u128::from(edge.confidence.bits());
                sum.2 += 1;
            }
        }
    }
    let memories = memories.into_values().map(|memory| {
        Op::RestoreMemory(RestoreMemory {
            memory: Remember {
                expected: Expected::Absent,
                ..memory.clone()
            },
            created: STAMP,
            updated: STAMP,
        })
    });
    let edges = sums.into_iter().map(|((from, to, relation), sum)| {
        let (sum_wc, sum_c, count) = sum;
        Op::RestoreEdge(RestoreEdge {
            from,
            to,
            relation,
            evidence: EvidenceSums {
                sum_wc,
                sum_c,
                count,
                newest: STAMP,
            },
        })
    });
    memories.chain(edges).collect()
}

/// A partition of which the next command has the sequence of a load.
fn about_to_be_loaded() -> Driven {
    let mut driven = Driven::new();
    let state = crate::partition::records::StateRecord::read(&driven.storage, P).expect("reads");
    let mut state = state.expect("it is there");
    state.sequence = Sequence(LOAD_SEQUENCE.0 - 1);
    let mut batch = Batch::new();
    state.write(None, P, &mut batch);
    driven
        .storage
        .write(batch, Durability::Sync)
        .expect("writes");
    let shared: Arc<dyn Storage> = Arc::new(driven.storage.clone());
    driven.partition = Partition::open(shared, P, None).expect("opens");
    driven
}

fn records(storage: &MemoryStorage) -> Vec<(Family, Vec<u8>, Vec<u8>)> {
    let mut records = Vec::new();
    for family in [Family::Memories, Family::Vectors, Family::Edges] {
        for entry in storage.scan(family, &[], &[0xff; 40], Order::Ascending) {
            let (key, value) = entry.expect("reads");
            records.push((family, key.into(), value.into()));
        }
    }
    records
}

/// All that a spread sees of the partition, and all memories but for their versions.
fn seen(driven: &Driven) -> String {
    let adjacency = driven.partition.adjacency(None, None, 1_000);
    let mut text = String::new();
    for n in 0..NAMES {
        let memory = name(n);
        let view = driven.partition.view();
        let mut found = view.record(memory.hash()).expect("reads");
        if let Some(found) = &mut found {
            found.memory.version = Sequence(0);
        }
        let mut edges = Vec::new();
        let is_there = adjacency.resolve(memory.hash()).expect("reads");
        adjacency
            .out_edges(memory.hash(), &mut edges)
            .expect("reads");
        edges.sort_by(|a, b| (a.to, &a.relation).cmp(&(b.to, &b.relation)));
        let into = driven.neighbors(memory.as_str(), Direction::In);
        text += &format!("{memory} {is_there} {found:?} {edges:?} {into:?}\n");
    }
    text
}

proptest! {
    #![proptest_config(cases(96))]

    #[test]
    fn a_load_leaves_what_restoring_its_rows_does(rows in rows()) {
        let loaded = loaded(&rows);
        let mut restored = about_to_be_loaded();
        restored.apply(write(1, restoring(&rows)));
        prop_assert_eq!(records(&loaded.storage), records(&restored.storage));
        let [one, other] = [&loaded, &restored].map(|driven| {
            driven.assert_scrubs();
            let status = driven.partition.status();
            (driven.partition.view().digests(), status.memories, status.edges, status.folded_edges)
        });
        prop_assert_eq!(one, other);
    }

    #[test]
    fn a_load_reads_as_its_rows_written_one_by_one(rows in rows()) {
        let loaded = loaded(&rows);
        let mut written = Driven::new();
        let ops = rows.iter().map(|row| match row {
            Row::Memory(memory) => Op::Remember(memory.clone()),
            Row::Edge(edge) => Op::Associate(edge.clone()),
        });
        written.apply(PartitionCommand::Write(Write {
            client: CLIENT,
            counter: 1,
            retried: false,
            stamp: STAMP,
            ops: (0..).zip(ops).collect(),
        }));
        prop_assert_eq!(seen(&loaded), seen(&written));
        for driven in [&loaded, &written] {
            let built = driven.partition.graph_job().expect("readers missed the arrays").build();
            driven.partition.commit_graph(built.expect("builds"));
        }
        prop_assert_eq!(seen(&loaded), seen(&written));
    }

    /// Wherever the machine dies, and whatever of the unsynced commands it keeps.
    #[test]
    fn a_crash_around_a_load_loses_nothing(
        rows in rows(),
        before in 0_usize..3,
        later in prop::collection::vec(edges(), 0..4),
        within in any::<bool>(),
        kept in 0_usize..4,
    ) {
        let mut driven = Driven::new();
        for mark in 0..before {
            driven.apply(PartitionCommand::Mark { mark: MarkId(mark as u64) });
        }
        let load = staged(&rows, &driven.storage);
        if within {
            // Its records are there, and the state record is not.
            driven.storage.tables().ingest(&load.tables).expect("takes them in");
            driven.crash(kept);
            driven.assert_scrubs();
            prop_assert_eq!(records(&driven.storage), vec![]);
        }
        driven.apply(PartitionCommand::Load(load));
        for edge in later {
            driven.op(Op::Associate(edge));
        }
        let before = (records(&driven.storage), driven.partition.summary(), seen(&driven));
        driven.crash(kept);
        prop_assert_eq!((records(&driven.storage), driven.partition.summary(), seen(&driven)), before);
        driven.assert_scrubs();
    }
}

fn some_rows() -> Vec<Row> {
    let edge = |from, to| {
        let Op::Associate(edge) = associate(name(from).as_str(), name(to).as_str(), 0.5) else {
            unreachable!("that is what it makes")
        };
        Row::Edge(edge)
    };
    let memory = |n| Row::Memory(remember(name(n).as_str(), None));
    vec![memory(0), memory(1), edge(0, 1), edge(1, 2), edge(0, 1)]
}

fn load_again(driven: &mut Driven, id: LoadId) -> OpOutcome {
    let load = staged(&some_rows(), &driven.storage);
    let applied = driven.apply(PartitionCommand::Load(Load { id, ..load }));
    applied.outcomes[0].1.clone()
}

const NOT_FRESH: OpOutcome = OpOutcome::Rejected(Rejection::NotFresh);

#[test]
fn a_load_is_taken_once() {
    let mut driven = loaded(&some_rows());
    driven.op(Op::Remember(remember("m0", None)));
    let before = driven.partition.view().digests();
    let first = OpOutcome::Loaded {
        memories: 2,
        edges: 2,
    };
    assert_eq!(load_again(&mut driven, ID), first);
    assert_eq!(load_again(&mut driven, LoadId([4; 16])), NOT_FRESH);
    driven.crash(0);
    assert_eq!(load_again(&mut driven, ID), first);
    let after = driven.partition.view().digests();
    assert_eq!((after.memory, after.edge), (before.memory, before.edge));
    driven.assert_scrubs();
}

/// A store that fails when it has taken in tables.
struct Interrupted {
    store: MemoryStorage,
    partition: OnceLock<Weak<Partition>>,
    has_tables: AtomicBool,
}

impl Reader for Interrupted {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.store.get(family, key)
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        self.store.scan(family, start, end, order)
    }
}

impl Storage for Interrupted {
    fn view(&self) -> Arc<dyn Reader> {
        self.store.view()
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), StorageError> {
        if self.has_tables.load(Ordering::Relaxed) {
            self.store.fail_next_write();
        }
        self.store.write(batch, durability)
    }

    fn tables(&self) -> &dyn Tables {
        let partition = self.partition.get().and_then(Weak::upgrade);
        let partition = partition.expect("open");
        assert!(partition.published.try_read().is_some(), "readers wait");
        self.has_tables.store(true, Ordering::Relaxed);
        self.store.tables()
    }

    fn bytes_on_disk(&self) -> u64 {
        self.store.bytes_on_disk()
    }
}

#[test]
fn readers_see_nothing_of_a_load_before_its_end() {
    let driven = Driven::new();
    let load = staged(&some_rows(), &driven.storage);
    let storage = Arc::new(Interrupted {
        store: driven.storage.clone(),
        partition: OnceLock::new(),
        has_tables: AtomicBool::new(false),
    });
    let partition = Partition::open(storage.clone(), P, None).expect("opens");
    let set = storage.partition.set(Arc::downgrade(&partition));
    assert!(set.is_ok());
    let command = PartitionCommand::Load(load);
    let applied = partition.apply(&command, &bytes_of(&command), Batch::new());
    assert!(applied.is_err());
    assert_ne!(records(&driven.storage), []);
    let (digests, view) = partition.recompute_digests().expect("read");
    assert_eq!(digests, view.digests());
}

#[test]
fn only_a_fresh_partition_takes_a_load() {
    let mut written = Driven::new();
    written.op(forget("m0", EdgeContext::default()));
    let mut adopted = Driven::new();
    let change = LocalChange {
        request: RequestId::default(),
        retried: false,
        stamp: STAMP,
        from: name(0),
        to: name(1),
        relation: relation("r"),
        change: EdgeChange::Contribute {
            weight: Unit::ONE,
            confidence: Unit::ONE,
        },
    };
    let deltas = adopted
        .partition
        .accept_local(ActorId([1; 16]), &[change], || true);
    assert_eq!(adopted.partition.load_state(), LoadState::Fresh);
    let deltas = deltas.expect("accepts");
    adopted.apply(PartitionCommand::Adopt { deltas });
    for mut driven in [written, adopted] {
        for _ in 0..2 {
            assert_eq!(driven.partition.load_state(), LoadState::Used);
            let before = driven.partition.view().digests();
            assert_eq!(load_again(&mut driven, ID), NOT_FRESH);
            let after = driven.partition.view().digests();
            assert_eq!((after.memory, after.edge), (before.memory, before.edge));
            driven.assert_scrubs();
            driven.reopen(None);
        }
    }
}

/// Who removes an edge under what was seen before the load has not seen what was loaded.
#[test]
fn an_older_removal_leaves_what_was_loaded() {
    let mut driven = Driven::new();
    driven.apply(PartitionCommand::Mark { mark: MarkId(1) });
    let context = driven.partition.context();
    load_again(&mut driven, ID);
    let before = driven.neighbors("m0", Direction::Out);
    assert_eq!(before.len(), 1);
    driven.op(dissociate("m0", "m1", context));
    assert_eq!(driven.neighbors("m0", Direction::Out), before);
    driven.op(dissociate("m0", "m1", driven.partition.context()));
    assert_eq!(driven.neighbors("m0", Direction::Out), []);
}

#[test]
fn a_snapshot_has_the_load() {
    let driven = loaded(&some_rows());
    let mut stream = Vec::new();
    let snapshot = driven.partition.snapshot().expect("saves");
    snapshot.write_to(&mut stream).expect("writes");
    let storage = MemoryStorage::new();
    let shared: Arc<dyn Storage> = Arc::new(storage);
    let copy = Partition::install(shared, P, &mut stream.as_slice(), Batch::new());
    let copy = copy.expect("installs");
    assert_eq!(copy.load_state(), driven.partition.load_state());
    assert!(matches!(
        copy.load_state(),
        LoadState::Loaded { id: ID, .. }
    ));
    assert_eq!(copy.summary(), driven.partition.summary());
}

#[test]
fn bad_rows_are_refused_and_the_others_stay() {
    let slots = SlotRange::split_evenly(2);
    let mut loader = Loader::new(PartitionId(1), slots[0], STAMP, 64 << 20);
    let here = (0..).map(name).find(|id| slots[0].contains(id.hash_slot()));
    let away = (0..).map(name).find(|id| slots[1].contains(id.hash_slot()));
    let (here, away) = (here.expect("one"), away.expect("one"));
    let edge = |from, to, relation| LoadEdge {
        from,
        to,
        relation,
        weight: Unit::ONE,
        confidence: Unit::ONE,
    };
    let (from, to) = (here.as_str(), away.as_str());
    loader
        .edge(edge(from, to, "r"), Default::default())
        .expect("a good row");
    let refused =
        |loader: &mut Loader, row| loader.edge(row, Default::default()).expect_err("refused");
    for bad in [edge("", to, "r"), edge(from, "", "r")] {
        assert!(matches!(refused(&mut loader, bad), LoadRefusal::Id(_)));
    }
    let bad = refused(&mut loader, edge(from, to, ""));
    assert!(matches!(bad, LoadRefusal::Relation { .. }));
    let bad = refused(&mut loader, edge(to, from, "r"));
    assert!(matches!(bad, LoadRefusal::NotInPartition { .. }));
    let conditional = Remember {
        expected: Expected::Absent,
        ..remember(from, None)
    };
    let bad = loader.memory(conditional, &[], None);
    assert!(matches!(bad, Err(LoadRefusal::Expected { .. })));

    let storage = MemoryStorage::new();
    let mut sealed = loader.seal();
    let parts = sealed.jobs().into_iter().map(|job| job.run(&storage));
    let parts = parts.collect::<Result<_, _>>().expect("written");
    let load = sealed.finish(ID, parts);
    assert_eq!((load.memories, load.edges), (0, 1));

    let mut full = Loader::new(PartitionId(1), slots[0], STAMP, 1);
    full.edge(edge(from, to, "r"), Default::default())
        .expect("there is room for the first");
    let bad = refused(&mut full, edge(from, to, "r"));
    assert_eq!(bad, LoadRefusal::Full { bytes_max: 1 });
}

/// The bytes of loaded records are on disks: what a load gives to digests is frozen.
#[test]
fn digests_of_a_load_are_frozen() {
    let digests = loaded(&some_rows()).partition.view().digests();
    let frozen = (
        0xc868_b520_8497_5705_11dd_b989_ce9c_9575,
        0xb92a_64e3_40a2_ec1d_e157_9373_7411_1513,
    );
    assert_eq!((digests.memory, digests.edge), frozen);
}

#[test]
fn loaded_vectors_are_indexed_also_after_a_crash_in_the_load() {
    let mut driven = Driven::new();
    let mut loader = Loader::new(P, SlotRange::ALL, STAMP, usize::MAX);
    // Enough for a new generation, if the vectors were taken for dead.
    let count = crate::index::GENERATION_SLOTS_MIN;
    for n in 0..count {
        let memory = remember(&format!("m{n}"), Some([n as f32, 0.0, 0.0, 0.0]));
        let text = crate::text::MemoryText::of(&memory.content);
        loader.memory(memory, &[], Some(&text)).expect("a good row");
    }
    let mut sealed = loader.seal();
    let parts = sealed.jobs().into_iter().map(|it| it.run(&driven.storage));
    let parts = parts.collect::<Result<_, _>>().expect("written");
    let load = sealed.finish(ID, parts);
    driven
        .storage
        .tables()
        .ingest(&load.tables)
        .expect("ingests");
    driven.reopen(None);
    assert_eq!(records(&driven.storage), []);
    driven.apply(PartitionCommand::Load(load));
    driven.remember("m0", [7.2, 0.0, 0.0, 0.0]);
    assert_eq!(driven.recall([7.0, 0.0, 0.0, 0.0], 2), ["m7", "m0"]);
    driven.assert_scrubs();
}

/// More bytes than one table has.
#[test]
fn a_large_load_is_whole() {
    const MEMORIES: usize = 130;
    const EDGES: usize = 300_000;
    let mut driven = Driven::new();
    let mut loader = Loader::new(P, SlotRange::ALL, STAMP, usize::MAX);
    for n in 0..MEMORIES {
        let plain = remember(&n.to_string(), None);
        let content = "x".repeat(limits::TABLE_BYTES_MAX / 128);
        let taken = loader.memory(Remember { content, ..plain }, &[], None);
        taken.expect("a good row");
    }
    for n in 0..EDGES {
        let ends = [n, n * 7 + 1].map(|n| (n % 1_000).to_string());
        let taken = loader.edge(
            LoadEdge {
                from: &ends[0],
                to: &ends[1],
                relation: &(n / 1_000).to_string(),
                weight: Unit::ONE,
                confidence: Unit::ONE,
            },
            Default::default(),
        );
        taken.expect("a good row");
    }
    let mut sealed = loader.seal();
    let jobs = sealed.jobs();
    assert_eq!(jobs.len(), 3);
    let parts = jobs.into_iter().map(|job| job.run(&driven.storage));
    let parts = parts.collect::<Result<_, _>>().expect("written");
    let load = sealed.finish(ID, parts);
    assert_eq!(load.tables.len(), 2 + 1 + 1);
    assert_eq!(load.memories, MEMORIES as u64);
    assert_eq!(load.edges, EDGES as u64);
    driven.apply(PartitionCommand::Load(load));
    driven.assert_scrubs();
}
