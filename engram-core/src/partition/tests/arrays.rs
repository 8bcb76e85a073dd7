//! The arrays and their notes against the store: whatever was written while arrays were made, both
//! say the same of every memory, forwards and backwards.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use proptest::prelude::*;

use super::support::*;
use crate::command::{EdgeChange, Op, PartitionCommand};
use crate::partition::{
    GraphJob, LocalChange, Partition, PartitionAdjacency, PartitionOptions, ReadError, Verify,
};
use crate::spread::{
    Adjacency as _, Crew, Normalization, ONE, SpreadError, SpreadParameters, run, spread,
};
use crate::types::{ActorId, EdgeContext, Hlc, MemoryHash, RequestId, SlotRange, Unit};
use crate::walk::Ask;

const NAMES: u8 = 7;

#[derive(Clone, Debug)]
enum Event {
    Remember(u8),
    Forget(u8),
    Associate(u8, u8, u8),
    Dissociate(u8, u8),
    /// Beside the log.
    Local(u8, u8, u8),
    Adopt,
    /// Takes the state of which arrays are made.
    Begin,
    /// Makes them and puts them in place.
    Commit,
    /// Writes a checkpoint.
    Save,
    /// Opens the partition with the last checkpoint, however old.
    Restart,
}

fn events() -> impl Strategy<Value = Event> {
    let name = || 0..NAMES;
    prop_oneof![
        4 => name().prop_map(Event::Remember),
        1 => name().prop_map(Event::Forget),
        6 => (name(), name(), 0_u8..=4).prop_map(|(from, to, weight)| Event::Associate(from, to, weight)),
        2 => (name(), name()).prop_map(|(from, to)| Event::Dissociate(from, to)),
        2 => (name(), name(), 1_u8..=4).prop_map(|(from, to, weight)| Event::Local(from, to, weight)),
        1 => Just(Event::Adopt),
        2 => Just(Event::Begin),
        3 => Just(Event::Commit),
        3 => Just(Event::Save),
        3 => Just(Event::Restart),
    ]
}

pub fn name(n: u8) -> String {
    format!("m{n}")
}

pub fn local(counter: u64, from: u8, to: u8, weight: u8) -> LocalChange {
    LocalChange {
        request: RequestId {
            client: CLIENT,
            counter: 1_000_000 + counter,
            index: 0,
        },
        retried: false,
        stamp: Hlc::from_millis(counter),
        from: id(&name(from)),
        to: id(&name(to)),
        relation: relation("r"),
        change: EdgeChange::Contribute {
            weight: unit(f64::from(weight) / 4.0),
            confidence: Unit::ONE,
        },
    }
}

/// What spreading sees of a memory: whether it is there, and its out-edges but those of weight 0.
fn forwards(
    adjacency: &PartitionAdjacency,
    memory: MemoryHash,
) -> (bool, BTreeSet<(MemoryHash, u64)>) {
    let mut edges = Vec::new();
    let is_there = adjacency.resolve(memory).expect("it can be read");
    adjacency
        .out_edges(memory, &mut edges)
        .expect("they can be read");
    let edges = edges.iter().map(|edge| (edge.to, edge.weight.bits()));
    (is_there, edges.filter(|(_, weight)| *weight > 0).collect())
}

fn backwards(adjacency: &PartitionAdjacency, memory: MemoryHash) -> BTreeSet<(MemoryHash, u64)> {
    let mut edges = BTreeSet::new();
    let push = |edge: crate::partition::InEdge| {
        if edge.weight > Unit::ZERO {
            assert!(edges.insert((edge.from, edge.weight.bits())), "twice");
        }
    };
    adjacency.in_edges(memory, push).expect("they can be read");
    edges
}

#[test]
fn records_are_read_until_the_query_is_called_off() {
    let mut driven = Driven::new();
    driven.op(Op::Remember(remember("m1", None)));
    let called_off = Arc::new(AtomicBool::new(false));
    let adjacency = driven.partition.adjacency(None, None, 0);
    let adjacency = adjacency.without_arrays().until(Arc::clone(&called_off));
    let memory = id("m1").hash();
    assert!(matches!(adjacency.resolve(memory), Ok(true)));
    called_off.store(true, Ordering::Relaxed);
    let edges = adjacency.out_edges(memory, &mut Vec::new());
    assert!(matches!(edges, Err(ReadError::CalledOff)));
    assert!(matches!(
        adjacency.resolve(memory),
        Err(ReadError::CalledOff)
    ));
}

pub fn check(partition: &Partition) {
    let adjacency = partition.adjacency(None, None, 0);
    let truth = adjacency.without_arrays();
    for n in 0..NAMES {
        let memory = id(&name(n)).hash();
        assert_eq!(
            forwards(&adjacency, memory),
            forwards(&truth, memory),
            "m{n}"
        );
        assert_eq!(
            backwards(&adjacency, memory),
            backwards(&truth, memory),
            "into m{n}"
        );
    }
}

/// Does the pieces last to first.
struct Backwards;

impl Crew for Backwards {
    fn lanes(&self) -> usize {
        2
    }

    fn run(&self, pieces: usize, piece: &(dyn Fn(usize) + Sync)) {
        (0..pieces).rev().for_each(piece);
    }
}

fn rules() -> Vec<SpreadParameters> {
    let changes: [fn(&mut SpreadParameters); 8] = [
        |_| (),
        |it| it.fan_limit = Some(2),
        |it| (it.hops, it.refractory_hops) = (5, 2),
        |it| (it.threshold, it.revisit) = (ONE / 64, unit(0.25)),
        |it| it.normalization = Normalization::None,
        |it| it.relations = Some([relation("s")].into()),
        |it| it.relation_factors = [(relation("r"), unit(0.3))].into(),
        |it| it.activated_max = 4,
    ];
    let changed = changes.map(|change| {
        let mut parameters = SpreadParameters::default();
        change(&mut parameters);
        parameters
    });
    changed.into()
}

/// Spreads from `seeds` under each of the rules, and compares with the reference.
pub fn spreads(adjacency: &PartitionAdjacency, seeds: &[u8]) -> Vec<String> {
    let seeds: Vec<_> = seeds.iter().map(|n| (id(&name(*n)).hash(), ONE)).collect();
    let outcome = |parameters| {
        let found = format!("{:?}", run(adjacency, &parameters, &seeds, &Backwards));
        let truth = format!("{:?}", spread(adjacency, &parameters, &seeds));
        assert_eq!(found, truth, "{parameters:?}");
        found
    };
    rules().into_iter().map(outcome).collect()
}

#[test]
fn one_changed_hub_gets_new_arrays_once_spreads_have_paid_for_them() {
    let mut driven = Driven::new();
    let mut hub = remember(&name(0), None);
    hub.edges
        .extend((1..=100).map(|to| out_edge(&name(to), 1.0)));
    driven.op(Op::Remember(hub));
    let jobs_in_spreads = |driven: &Driven, count: usize| {
        let (seeds, parameters) = ([(id(&name(0)).hash(), ONE)], SpreadParameters::default());
        let jobs = (0..count).filter_map(|_| {
            let adjacency = driven.partition.adjacency(None, None, 0);
            run(&adjacency, &parameters, &seeds, &Backwards).expect("spreads");
            let job = driven.partition.graph_job()?;
            driven.partition.commit_graph(job.build().expect("builds"));
            Some(())
        });
        jobs.count()
    };
    assert_eq!(jobs_in_spreads(&driven, 200), 1);
    driven.op(associate(&name(0), &name(101), 1.0));
    assert_eq!(jobs_in_spreads(&driven, 10), 0);
    assert_eq!(jobs_in_spreads(&driven, 200), 1);
}

#[test]
fn the_first_spread_after_a_restart_needs_no_arrays() {
    // Some targets are missing; in the second round, half of them belong to another partition.
    for slots in [SlotRange::ALL, SlotRange::split_evenly(2)[0]] {
        let mut driven = Driven::with(slots, PartitionOptions::default());
        let is_here = |n: &u8| slots.contains(id(&name(*n)).hash_slot());
        let here: Vec<u8> = (0..60).filter(is_here).collect();
        for &from in &here {
            let mut memory = remember(&name(from), None);
            for step in 1..=8 {
                let to = name((u32::from(from) * 7 + u32::from(step).pow(2)) as u8 % 70);
                let mut edge = out_edge(&to, f64::from(step % 3) / 2.0);
                edge.relation = relation(["r", "s"][usize::from(step % 2_u8)]);
                memory.edges.push(edge);
            }
            driven.op(Op::Remember(memory));
        }
        driven.reopen(None);
        let before = driven.partition.adjacency(None, None, 0);
        assert!(before.projected().is_none());
        let (seed, parameters) = (id(&name(here[0])).hash(), SpreadParameters::default());
        let first = run(&before, &parameters, &[(seed, ONE)], &Backwards).expect("spreads");
        assert!(first.activated_total > 10, "{first:?}");

        let job = driven.partition.graph_job().expect("arrays are wanted");
        driven.partition.commit_graph(job.build().expect("builds"));
        let after = driven.partition.adjacency(None, None, 0);
        assert!(after.projected().is_some());
        assert_eq!(spreads(&before, &here[..3]), spreads(&after, &here[..3]));

        let called_off = before.until(Arc::new(AtomicBool::new(true)));
        assert!(matches!(
            run(&called_off, &parameters, &[(seed, ONE)], &Backwards),
            Err(SpreadError::Adjacency(ReadError::CalledOff))
        ));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn arrays_and_store_say_the_same(events in prop::collection::vec(events(), 1..60)) {
        let mut driven = Driven::new();
        let mut job: Option<GraphJob> = None;
        let mut counter = 0;
        for event in events {
            counter += 1;
            match event {
                Event::Remember(n) => {
                    driven.op(Op::Remember(remember(&name(n), None)));
                }
                Event::Forget(n) => {
                    let context = driven.partition.context();
                    driven.op(forget(&name(n), context));
                }
                Event::Associate(from, to, weight) => {
                    driven.op(associate(&name(from), &name(to), f64::from(weight) / 4.0));
                }
                Event::Dissociate(from, to) => {
                    let context: EdgeContext = driven.partition.context();
                    driven.op(dissociate(&name(from), &name(to), context));
                }
                Event::Local(from, to, weight) => {
                    let actor = ActorId([1; 16]);
                    let change = local(counter, from, to, weight);
                    driven.partition.accept_local(actor, &[change], || true).expect("accepts");
                }
                Event::Adopt => {
                    let deltas = driven.partition.adoptable(usize::MAX, usize::MAX);
                    driven.apply(PartitionCommand::Adopt { deltas });
                }
                Event::Begin => {
                    // The first reader asks for arrays.
                    drop(driven.partition.adjacency(None, None, 0));
                    job = job.or_else(|| driven.partition.graph_job());
                }
                Event::Save => drop(driven.checkpoint()),
                Event::Restart => {
                    job = None;
                    drop(driven.reopen_checkpointed(Verify::AtFirstUse));
                }
                Event::Commit => {
                    if let Some(job) = job.take() {
                        driven.partition.commit_graph(job.build().expect("it can be read"));
                    }
                }
            }
            check(&driven.partition);
        }
        // With whatever is beside the log by now.
        let adjacency = driven.partition.adjacency(None, None, 0);
        spreads(&adjacency.without_arrays(), &[0, 1]);
    }
}

#[test]
fn a_walk_reads_both_ways() {
    let mut driven = Driven::new();
    for n in 0..3 {
        driven.op(Op::Remember(remember(&name(n), None)));
    }
    driven.op(associate("m0", "m1", 0.5));
    driven.op(associate("m2", "m1", 1.0));
    let ask = |own: &[u8], into: &[u8], edges_max| {
        let hashes = |names: &[u8]| names.iter().map(|n| id(&name(*n)).hash()).collect();
        Ask {
            partition: P,
            own: hashes(own),
            out_edges: true,
            into: hashes(into),
            edges_max,
        }
    };
    let adjacency = driven.partition.adjacency(None, None, 0);
    let expanded = adjacency.expand(&ask(&[0, 5], &[1], 10)).expect("reads");
    assert_eq!(expanded.ids, [Some(id("m0")), None]);
    let ends: Vec<_> = expanded
        .edges
        .iter()
        .map(|edge| (edge.at, edge.other))
        .collect();
    let [zero, one, two] = ["m0", "m1", "m2"].map(|name| id(name).hash());
    assert_eq!(ends[0], (zero, one));
    let into: BTreeSet<_> = ends[1..].iter().copied().collect();
    assert_eq!(into, [(one, zero), (one, two)].into());
    assert!(!expanded.is_cut);
    let cut = adjacency.expand(&ask(&[0], &[1], 2)).expect("reads");
    assert_eq!((cut.is_cut, cut.edges.len()), (true, 2));
}
