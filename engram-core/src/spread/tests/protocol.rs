//! What the machine does with frames, starts and reports that do not fit, and with hostile bytes.

use proptest::prelude::*;

use super::super::{
    Alone, Arrival, Content, Coordinator, CoordinatorError, Delivery, Message, ONE, Pace,
    Participant, PlanError, QueryId, Report, ReportEnd, SpreadError, SpreadParameters, SpreadPlan,
    WireError,
};
use super::arrays::Projecting;
use super::cluster::{Arrays, COORDINATOR, frame_of, layout, participant, plan, source};
use super::graph::{Graph, Part, hash};
use crate::types::{NodeId, PartitionId};

fn graph() -> Graph {
    Graph::new(
        6,
        &[
            (0, 1, "r", 1.0),
            (0, 2, "r", 1.0),
            (1, 3, "r", 1.0),
            (2, 4, "r", 0.5),
            (3, 5, "r", 1.0),
        ],
    )
}

fn two_nodes() -> SpreadPlan {
    let rules = SpreadParameters {
        explain: true,
        ..SpreadParameters::default()
    };
    plan(
        layout(2, 2),
        rules,
        &[(0, ONE), (1, ONE), (2, ONE), (3, ONE)],
    )
}

fn advance(participant: &mut Participant<Projecting<'_>>) -> Vec<(NodeId, Message)> {
    let step = participant.advance(Pace::Whole, &Alone);
    step.expect("the graph can be read").messages
}

fn participants(graph: &Graph, plan: SpreadPlan) -> Vec<Participant<Projecting<'_>>> {
    let starts = Coordinator::new(plan).expect("a sound plan").starts();
    let source = source(graph, Arrays::None);
    Vec::from_iter(starts.into_iter().map(|start| participant(start, &source)))
}

/// The first of two participants after hop 0, with the frame of hop 1 that the second sent it.
fn begun(graph: &Graph) -> (Participant<Projecting<'_>>, Message) {
    let mut both = participants(graph, two_nodes());
    assert_eq!(advance(&mut both[0]).len(), 1);
    let (to, mut frame) = advance(&mut both[1]).remove(0);
    assert_eq!((to, frame_of(&mut frame).hop), (NodeId(1), 1));
    (both.remove(0), frame)
}

#[test]
fn frames_that_do_not_fit_change_nothing() {
    let graph = graph();
    let (mut first, frame) = begun(&graph);
    let changes: [fn(&mut Message); 12] = [
        |it| it.attempt = 2,
        |it| it.query = QueryId([8; 16]),
        |it| it.source = NodeId(3),
        |it| it.source = NodeId(1),
        |it| it.content = Content::Exhausted(String::new()),
        |it| frame_of(it).hop = 3,
        |it| frame_of(it).hop = u32::MAX,
        |it| frame_of(it).sections[0].hop = 2,
        |it| frame_of(it).sections[0].from = Some(0),
        |it| frame_of(it).sections[0].from = None,
        |it| frame_of(it).sections[0].to = 2,
        |it| {
            let named = &mut frame_of(it).sections[0].named;
            let plain = |arrival| Arrival {
                best: None,
                ..arrival
            };
            *named = named.iter().map(plain).collect();
        },
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut bad = frame.clone();
        change(&mut bad);
        assert!(first.receive(bad).is_err(), "change {number}");
        assert!(advance(&mut first).is_empty());
    }
    let mut late = frame.clone();
    frame_of(&mut late).hop = 0;
    assert_eq!(first.receive(late), Ok(()));
    assert!(advance(&mut first).is_empty());

    assert_eq!(first.receive(frame.clone()), Ok(()));
    let mut sent = advance(&mut first);
    assert_eq!((sent.len(), frame_of(&mut sent[0].1).hop), (1, 2));
    assert_eq!(first.receive(frame), Ok(()));
    assert!(advance(&mut first).is_empty(), "it was a repetition");
}

#[test]
fn a_lone_participant_runs_through_and_does_nothing_after_its_end() {
    let graph = graph();
    let plan = plan(layout(3, 1), SpreadParameters::default(), &[(0, ONE)]);
    let mut alone = participants(&graph, plan).remove(0);
    let messages = advance(&mut alone);
    let [(COORDINATOR, message)] = &messages[..] else {
        panic!("its own frames stay inside: {messages:?}");
    };
    let Content::Report(report) = &message.content else {
        panic!("not a report");
    };
    assert_eq!(
        (report.end, report.hops.len(), report.activated_total),
        (ReportEnd::Complete, 4, 6)
    );
    assert!(alone.is_done() && advance(&mut alone).is_empty());
}

#[test]
fn a_store_that_fails_loses_the_participant() {
    let graph = graph();
    let plan = plan(layout(1, 1), SpreadParameters::default(), &[(0, ONE)]);
    let mut lost = Participant::new(plan, NodeId(1), Delivery::Direct).expect("a sound start");
    let part = graph.whole();
    part.fail_after(3);
    lost.open(0, part);
    let step = lost.advance(Pace::Whole, &Alone);
    assert!(matches!(step, Err(SpreadError::Adjacency(_))));
}

#[test]
fn plans_that_make_no_sense_are_refused() {
    let refused = |change: fn(&mut SpreadPlan), error: PlanError| {
        let mut plan = two_nodes();
        change(&mut plan);
        assert_eq!(Coordinator::new(plan).err(), Some(error));
    };
    refused(|plan| plan.partitions.clear(), PlanError::Slots { slot: 0 });
    refused(
        |plan| plan.partitions.truncate(1),
        PlanError::Slots { slot: 8_192 },
    );
    refused(
        |plan| plan.partitions[1].slots.start = 8_191,
        PlanError::Slots { slot: 8_192 },
    );
    refused(
        |plan| plan.partitions[1].partition = PartitionId(1_000),
        PlanError::PartitionTwice(PartitionId(1_000)),
    );
    refused(
        |plan| plan.seeds = vec![plan.seeds[0]; crate::limits::SEEDS_MAX + 1],
        PlanError::TooManySeeds {
            actual: crate::limits::SEEDS_MAX + 1,
        },
    );
    let mut plan = two_nodes();
    plan.parameters.hops = 17;
    assert!(matches!(
        Coordinator::new(plan).err(),
        Some(PlanError::Parameters(_))
    ));
}

#[test]
fn starts_must_fit_their_node() {
    let coordinator = Coordinator::new(two_nodes()).expect("a sound plan");
    let (_, start) = coordinator.starts().remove(0);
    let make = |start: &SpreadPlan, node: u64| {
        Participant::<Part<'_>>::new(start.clone(), NodeId(node), Delivery::Direct).err()
    };
    assert_eq!(make(&start, 1), None);
    assert_eq!(make(&start, 3), Some(PlanError::NotAParticipant(NodeId(3))));
    assert_eq!(make(&two_nodes(), 1), Some(PlanError::ForeignSeed));
    let mut unordered = start;
    unordered.partitions.reverse();
    assert_eq!(make(&unordered, 1), Some(PlanError::Slots { slot: 0 }));
}

/// The reports of both participants, by node.
fn reports(graph: &Graph) -> Vec<Message> {
    let (mut both, mut reports) = (participants(graph, two_nodes()), Vec::new());
    while reports.len() < 2 {
        for (to, message) in Vec::from_iter(both.iter_mut().flat_map(advance)) {
            match both.get_mut(to.0 as usize - 1) {
                Some(participant) => participant.receive(message).expect("a sound frame"),
                None => reports.push(message),
            }
        }
    }
    reports
}

#[test]
fn reports_that_do_not_fit_are_told() {
    let reports = reports(&graph()).into_iter().map(|it| match it.content {
        Content::Report(report) => *report,
        other => panic!("not a report: {other:?}"),
    });
    let [one, two] = <[Report; 2]>::try_from(Vec::from_iter(reports)).unwrap();
    let (first, second) = (NodeId(1), NodeId(2));
    let new = || Coordinator::new(two_nodes()).expect("a sound plan");

    let mut coordinator = new();
    assert_eq!(
        coordinator.on_report(NodeId(3), one.clone()),
        Err(CoordinatorError::NotAParticipant(NodeId(3)))
    );
    assert_eq!(coordinator.on_report(first, one.clone()), Ok(None));
    assert_eq!(coordinator.on_report(first, one.clone()), Ok(None));
    assert_eq!(coordinator.outstanding().collect::<Vec<_>>(), [second]);
    let other_end = Report {
        end: ReportEnd::TooManyActivated { hop: 1 },
        ..two.clone()
    };
    assert_eq!(
        coordinator.on_report(second, other_end),
        Err(CoordinatorError::Contradiction(first, second))
    );

    let mut unnamed = new();
    let nameless = Report {
        names: Vec::new(),
        ..one.clone()
    };
    assert_eq!(unnamed.on_report(first, nameless), Ok(None));
    assert!(matches!(
        unnamed.on_report(second, two.clone()),
        Err(CoordinatorError::Unnamed(_))
    ));

    let mut sound = new();
    assert_eq!(sound.on_report(second, two), Ok(None));
    let finished = sound.on_report(first, one.clone()).expect("sound reports");
    let outcome = finished.expect("the last one").outcome;
    assert_eq!(outcome.activated_total, 6);
    assert!(outcome.activated.iter().any(|one| one.memory == hash(5)));
    assert_eq!(sound.on_report(first, one), Ok(None));
}

#[test]
fn versions_and_lengths_are_checked() {
    let start = two_nodes();
    let bytes = start.encode();
    assert_eq!(SpreadPlan::decode(&bytes), Ok(start));
    let mut newer = bytes.clone();
    newer[0] = 9;
    assert!(matches!(
        SpreadPlan::decode(&newer),
        Err(WireError::Version { found: 9, .. })
    ));
    let mut longer = bytes.clone();
    longer.push(0);
    assert!(matches!(
        SpreadPlan::decode(&longer),
        Err(WireError::Malformed(_))
    ));
    assert!(matches!(
        SpreadPlan::decode(&bytes[..9]),
        Err(WireError::Malformed(_))
    ));
    assert!(Message::decode(&[]).is_err());
    let huge = vec![1; crate::limits::SPREAD_START_BYTES_MAX + 1];
    assert!(matches!(
        SpreadPlan::decode(&huge),
        Err(WireError::TooLong { .. })
    ));
}

proptest! {
    /// Damaged messages are refused or, where they still make sense, taken: never a panic.
    #[test]
    fn no_bytes_make_it_panic(
        position in any::<prop::sample::Index>(), flip in 1_u8.., noise in prop::collection::vec(any::<u8>(), 0..200),
    ) {
        let graph = graph();
        let damaged = |mut bytes: Vec<u8>| {
            let position = position.index(bytes.len());
            bytes[position] ^= flip;
            bytes
        };
        let (mut first, frame) = begun(&graph);
        if let Ok(message) = Message::decode(&damaged(frame.encode())) {
            // The test's graph insists on memories that it knows.
            let is_known = |arrival: Arrival| (0..6).any(|index| hash(index) == arrival.target);
            let are_known = match &message.content {
                Content::Frame(frame) => frame.sections.iter().flat_map(|it| it.named.iter()).all(is_known),
                _ => true,
            };
            if are_known && first.receive(message).is_ok() {
                advance(&mut first);
            }
        }
        let mut coordinator = Coordinator::new(two_nodes()).expect("a sound plan");
        for report in reports(&graph) {
            if let Ok(Message { source, content: Content::Report(report), .. }) = Message::decode(&damaged(report.encode())) {
                let _ = coordinator.on_report(source, *report);
            }
        }
        if let Ok(start) = SpreadPlan::decode(&damaged(two_nodes().encode())) {
            let _ = Participant::<Part<'_>>::new(start, NodeId(1), Delivery::Rounds);
        }
        let _ = (SpreadPlan::decode(&noise), Message::decode(&noise));
    }
}
