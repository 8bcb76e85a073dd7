//! A node's part in a spread: it gives what the engine gives on one partition, and forgets.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::config::BackupCuts;
use engram_cluster::control::ClusterMap;
use engram_cluster::routing::fakes::{
    Held, NoClocks, NoGroups, NoLinks, apply, partition, system_seams,
};
use engram_cluster::routing::{Dialer, Groups, Here, Router};
use engram_core::command::{Associate, Expected, Op, Remember};
use engram_core::partition::Partition;
use engram_core::spread::{
    Content, Coordinator, Message, Next, ONE, PartitionPlan, QueryId, Report, RoundCoordinator,
    Seed, SpreadMode, SpreadOutcome, SpreadParameters, SpreadPlan, spread,
};
use engram_core::types::{
    ClientId, EdgeContext, GroupId, MemoryId, NodeId, PartitionId, Relation, Sequence, SlotRange,
    Unit,
};
use tokio::sync::watch;

use super::coordinator::{Lead, Lost, exclude};
use super::part::Views;
use super::registry::{Heard, Listening, Registry};
use crate::base::input::Requester;
use crate::base::writes::write_of;

const HERE: NodeId = NodeId(1);
const P: PartitionId = PartitionId(7);

fn id(name: &str) -> MemoryId {
    MemoryId::new(name).unwrap()
}

/// A few memories in a ring with chords.
fn graph() -> Arc<Partition> {
    let partition = partition(P, SlotRange::ALL);
    let remember = |name: &str| {
        Op::Remember(Remember {
            id: id(name),
            content: String::new(),
            embedding: None,
            embedding_model: String::new(),
            labels: Default::default(),
            properties: Default::default(),
            confidence: Unit::ONE,
            edges: Vec::new(),
            expected: Expected::Anything,
            values: Default::default(),
            expires_at_millis: None,
        })
    };
    let edge = |from: &str, to: &str, weight: f64| {
        Op::Associate(Associate {
            from: id(from),
            to: id(to),
            relation: Relation::new("r").unwrap(),
            weight: Unit::from_f64(weight).unwrap(),
            confidence: Unit::ONE,
        })
    };
    let mut ops: Vec<Op> = ["a", "b", "c", "d"].map(remember).into();
    ops.extend([
        edge("a", "b", 0.9),
        edge("b", "c", 0.4),
        edge("c", "d", 0.7),
    ]);
    ops.extend([
        edge("d", "a", 1.0),
        edge("a", "c", 0.2),
        edge("b", "nobody", 0.5),
    ]);
    let ops = (0..).zip(ops).collect();
    let requester = Requester {
        client: ClientId([1; 16]),
        counter: 1,
        retried: false,
        checks_restores: false,
    };
    apply(&partition, write_of(requester, ops));
    partition
}

fn registry(partition: &Arc<Partition>) -> Registry {
    let (_, map) = watch::channel(Arc::<ClusterMap>::default());
    let (seams, groups): (_, Arc<dyn Groups>) = (system_seams(), Arc::new(NoGroups));
    let held = Held(vec![(GroupId(1), Arc::clone(partition))]);
    let here = Here::new(
        seams.clone(),
        HERE,
        map.clone(),
        Arc::clone(&groups),
        Arc::new(held),
        BackupCuts::default(),
    )
    .with_readers(crate::operations::READERS);
    let remote = Arc::new(Dialer::new(
        seams.clone(),
        Arc::new(NoLinks),
        Arc::new(NoClocks),
    ));
    Registry::new(
        Router::new(seams, map, groups, remote, here),
        Arc::new(NoLinks),
        engram_cluster::config::SPREAD_ATTEMPT_WAIT,
    )
}

fn plan(query: u8, attempt: u32, partitions: Vec<PartitionPlan>) -> SpreadPlan {
    let seed = Seed {
        memory: id("a").hash(),
        slot: id("a").hash_slot(),
        amount: ONE,
    };
    SpreadPlan {
        query: QueryId([query; 16]),
        attempt,
        coordinator: HERE,
        partitions,
        mode: SpreadMode::Exact,
        parameters: SpreadParameters {
            explain: true,
            ..SpreadParameters::default()
        },
        filter: String::new(),
        now_millis: 0,
        seeds: vec![seed],
    }
}

fn alone() -> Vec<PartitionPlan> {
    vec![PartitionPlan {
        partition: P,
        slots: SlotRange::ALL,
        node: Some(HERE),
    }]
}

/// The other half never answers, so this node waits for its frames.
fn halves() -> Vec<PartitionPlan> {
    let owners = [(P, HERE), (PartitionId(8), NodeId(2))];
    let halves = SlotRange::split_evenly(2).into_iter().zip(owners);
    let half = |(slots, (partition, node))| PartitionPlan {
        partition,
        slots,
        node: Some(node),
    };
    halves.map(half).collect()
}

/// Starts this node's part in an attempt.
fn start(registry: &Registry, coordinator: &Coordinator, views: &Views) -> Result<(), String> {
    let (_, start) = coordinator.starts().remove(0);
    registry.start(start, views, Duration::from_secs(600))
}

fn lead(plan: SpreadPlan, registry: &Registry) -> Lead {
    Lead {
        machine: Coordinator::new(plan).unwrap(),
        registry: registry.clone(),
    }
}

pub(super) fn message(query: u8, attempt: u32, content: Content) -> Message {
    plan(query, attempt, alone()).message(NodeId(2), content)
}

/// A frame of hop 0 with so many amounts.
pub(super) fn frame_of(amounts: usize) -> Message {
    let mut plan = plan(1, 1, alone());
    plan.seeds = vec![plan.seeds[0]; amounts];
    match RoundCoordinator::begin(plan).unwrap() {
        (_, Next::Ask(mut rounds)) => rounds.remove(0).frame,
        (_, other) => panic!("{other:?}"),
    }
}

fn oracle(partition: &Partition, plan: &SpreadPlan) -> SpreadOutcome {
    let adjacency = partition.adjacency(None, None, 0);
    spread(&adjacency, &plan.parameters, &[(id("a").hash(), ONE)]).unwrap()
}

/// Passes over faults, and what is of other attempts.
async fn next_report(listening: &mut Listening, attempt: u32) -> Report {
    loop {
        if let Heard::Message(message) = listening.heard.recv().await.unwrap()
            && message.attempt == attempt
            && let Content::Report(report) = message.content
        {
            return *report;
        }
    }
}

#[tokio::test]
async fn a_lone_participant_answers_as_the_engine_does() {
    let partition = graph();
    let registry = registry(&partition);
    let plan = plan(1, 1, alone());
    let mut coordinator = Coordinator::new(plan.clone()).unwrap();
    let mut listening = registry.listen(plan.query).unwrap();
    start(&registry, &coordinator, &Views::default()).unwrap();
    let report = next_report(&mut listening, 1).await;
    let finished = coordinator.on_report(HERE, report).unwrap();
    assert_eq!(finished.unwrap().outcome, oracle(&partition, &plan));
}

#[tokio::test]
async fn a_later_attempt_replaces_an_earlier_one() {
    let registry = registry(&graph());
    let mut listening = registry.listen(QueryId([2; 16])).unwrap();
    for plan in [plan(2, 1, halves()), plan(2, 2, alone())] {
        let coordinator = Coordinator::new(plan).unwrap();
        start(&registry, &coordinator, &Views::default()).unwrap();
    }
    assert_eq!(next_report(&mut listening, 2).await.activated_total, 4);
}

#[tokio::test]
async fn who_cannot_take_part_says_so() {
    let registry = registry(&graph());
    let refused = |partitions, views: &Views| {
        let coordinator = Coordinator::new(plan(3, 1, partitions)).unwrap();
        start(&registry, &coordinator, views).unwrap_err()
    };
    let mut foreign = alone();
    foreign[0].partition = PartitionId(99);
    let reason = refused(foreign, &Views::default());
    assert!(reason.contains("partition 99"), "{reason}");
    let ahead = EdgeContext {
        sequence: Sequence(1_000),
        ..EdgeContext::default()
    };
    let views = Views {
        positions: [(P, ahead)].into(),
        ..Views::default()
    };
    let reason = refused(alone(), &views);
    assert!(reason.contains("fell back"), "{reason}");
}

#[test]
fn early_frames_are_bounded() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .build()
        .unwrap();
    runtime.block_on(async {
        let registry = registry(&graph());
        let frame = |query, hop| {
            let mut frame = Box::<engram_core::spread::Frame>::default();
            frame.hop = hop;
            message(query, 2, Content::Frame(frame))
        };
        let taken = (1..1_000).take_while(|_| registry.deliver(frame(5, 1)).is_ok());
        assert_eq!(taken.count(), 64);
        let refused = registry.deliver(frame(6, 2)).unwrap_err();
        assert!(refused.contains("gone"), "{refused}");
        assert_eq!(registry.held(), (0, 0, 1));
        registry.deliver(message(5, 1, Content::Over)).unwrap();
        assert_eq!(registry.held(), (0, 0, 1), "an earlier attempt is over");
        registry.deliver(message(5, 2, Content::Over)).unwrap();
        assert_eq!(registry.held(), (0, 0, 0));
    });
}

#[tokio::test]
async fn without_any_participant_there_is_no_answer() {
    let registry = registry(&graph());
    let lead = || lead(plan(8, 1, alone()), &registry);
    let causes = ["node 1: too much to do".to_owned()];
    let lost = exclude(&mut lead(), &[HERE], true, &causes);
    assert!(matches!(lost, Err(Lost::Participant(cause)) if cause == causes[0]));
    let started = exclude(&mut lead(), &[], true, &causes);
    assert!(matches!(started, Ok(None)), "nobody is lost");
}

#[tokio::test]
async fn async_mode_passes_on_all_there_is() {
    let partition = graph();
    let registry = registry(&partition);
    let mut plan = plan(6, 1, alone());
    plan.mode = SpreadMode::Async { cut_off: 0 };
    plan.parameters.explain = false;
    let truth = oracle(&partition, &plan);
    let mut listening = registry.listen(plan.query).unwrap();
    let mut lead = lead(plan, &registry);
    start(&registry, &lead.machine, &Views::default()).unwrap();
    let report = next_report(&mut listening, 1).await;
    let finished = lead.machine.on_report(HERE, report).unwrap().unwrap();
    assert!(finished.accounting.missing.is_empty() && finished.accounting.bound.is_some());
    assert_eq!(finished.outcome.activated, truth.activated);
    drop((lead, listening));
    nothing_is_left(&registry).await;
}

/// Waits until the registry holds nothing of any query.
async fn nothing_is_left(registry: &Registry) {
    while registry.held() != (0, 0, 0) {
        tokio::task::yield_now().await;
    }
}

#[tokio::test]
async fn a_query_that_is_dropped_leaves_nothing_behind() {
    let registry = registry(&graph());
    let plan = plan(7, 1, halves());
    let listening = registry.listen(plan.query).unwrap();
    let lead = lead(plan, &registry);
    start(&registry, &lead.machine, &Views::default()).unwrap();
    assert_eq!(registry.held(), (1, 1, 0));
    drop((lead, listening));
    nothing_is_left(&registry).await;
}

#[tokio::test]
async fn a_start_that_comes_after_the_end_begins_nothing() {
    let registry = registry(&graph());
    registry.deliver(message(9, 1, Content::Over)).unwrap();
    let start = |attempt| {
        let (plan, wait) = (plan(9, attempt, alone()), Duration::from_secs(30));
        registry.take_part(plan, &Views::default(), wait)
    };
    assert!(start(1).unwrap().is_none(), "it is over");
    assert!(start(2).unwrap().is_some(), "the next attempt is not");
}
