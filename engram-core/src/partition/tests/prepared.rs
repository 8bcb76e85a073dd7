//! One partition's part in a transaction across several: its lock, what waits for that, and how it ends.

use std::sync::Arc;

use super::support::*;
use super::transactions::{commit, premises};
use crate::command::{
    Detach, EdgeChange, InternalCommand, Op, OpOutcome, OverlayDelta, PartitionCommand, Reembed,
    ReembedPhase, Rejection, ReplaceEdges, Update,
};
use crate::history::{HistoryCommand, Position};
use crate::partition::{ChangeQuery, Direction, Partition, PartitionOptions, RequestBounds};
use crate::split::{SplitCommand, SplitStage};
use crate::storage::{Batch, MemoryStorage};
use crate::transaction::{Observation, Piece, Prepare, TransactionId, WriteKeys};
use crate::types::{
    ActorId, EdgeKey, HashSlot, Hlc, MemoryHash, OverlayDot, RequestId, SlotRange, Unit,
};

const DONE: OpOutcome = OpOutcome::DONE;
const CONFLICT: OpOutcome = OpOutcome::CONFLICT;

pub fn transaction(counter: u64) -> TransactionId {
    TransactionId {
        client: CLIENT,
        counter,
    }
}

pub fn prepare(counter: u64, ops: Vec<Op>) -> PartitionCommand {
    let prepare = Prepare {
        age: counter,
        home: HashSlot(0),
        others: vec![HashSlot(1)],
        reserved: WriteKeys::default(),
        edges: Vec::new(),
        write: write(counter, ops).write().unwrap().clone(),
    };
    InternalCommand::Prepare(Box::new(prepare)).into()
}

/// Stamped long after every `Prepare`.
pub fn decide(counter: u64, commit: bool) -> PartitionCommand {
    let id = transaction(counter);
    PartitionCommand::Internal {
        stamp: Hlc::from_millis(1_000_000),
        command: InternalCommand::Decide { id, commit },
    }
}

fn delete_decision(counter: u64) -> PartitionCommand {
    InternalCommand::DeleteDecisions(vec![transaction(counter); 2]).into()
}

/// A command without outcomes counts as done.
fn answer(driven: &mut Driven, command: PartitionCommand) -> OpOutcome {
    let outcomes = driven.apply(command).outcomes;
    driven.assert_scrubs();
    outcomes.into_iter().next().map_or(DONE, |it| it.1)
}

fn create(name: &str) -> Op {
    Op::Remember(remember(name, Some([1.0; 4])))
}

fn update(name: &str) -> Op {
    Op::Update(Update::new(id(name)))
}

fn has(driven: &Driven, name: &str) -> bool {
    driven.partition.graph_view(None).exists(id(name).hash())
}

fn adoption(from: &str, to: &str) -> PartitionCommand {
    let delta = OverlayDelta {
        dot: OverlayDot {
            actor: ActorId([1; 16]),
            n: 1,
        },
        request: RequestId::default(),
        from: id(from),
        to: id(to),
        relation: relation("r"),
        stamp: Hlc(1),
        retried: false,
        change: EdgeChange::Contribute {
            weight: Unit::ONE,
            confidence: Unit::ONE,
        },
    };
    PartitionCommand::Adopt {
        deltas: vec![delta],
    }
}

#[test]
fn the_first_decision_stands_and_late_copies_change_nothing() {
    for (commits, outcome) in [(true, DONE), (false, CONFLICT)] {
        let mut driven = Driven::new();
        let command = prepare(100, vec![create("a"), associate("a", "a", 0.5)]);
        assert_eq!(answer(&mut driven, command.clone()), DONE);
        assert_eq!(answer(&mut driven, command.clone()), DONE);
        assert!(!has(&driven, "a"));
        assert_eq!(answer(&mut driven, decide(100, commits)), outcome);
        assert_eq!(driven.partition.decision_count(), usize::from(commits));
        assert_eq!(answer(&mut driven, delete_decision(100)), DONE);
        for late in [command, decide(100, true), decide(100, false)] {
            assert_eq!(answer(&mut driven, late), outcome);
            assert!(!driven.partition.has_transactions());
        }
        assert_eq!(driven.recall([1.0; 4], 5).len(), usize::from(commits));
        assert_eq!(
            driven.neighbors("a", Direction::Out).len(),
            usize::from(commits)
        );
    }
}

#[test]
fn a_prepare_takes_no_lock_after_its_abort_or_if_it_cannot_apply() {
    let mut driven = Driven::new();
    assert_eq!(answer(&mut driven, decide(100, false)), CONFLICT);
    for (counter, op) in [(100, create("b")), (101, update("absent"))] {
        assert_eq!(
            answer(&mut driven, prepare(counter, vec![create("a"), op])),
            CONFLICT
        );
        assert_eq!(answer(&mut driven, decide(counter, true)), CONFLICT);
    }
    assert!(!has(&driven, "a") && !driven.partition.has_transactions());
}

#[test]
fn a_command_waits_exactly_if_it_meets_a_lock() {
    let plain = |op| write(50, vec![create("beside"), op]);
    let gone = |name| forget(name, Default::default());
    let detach = Op::Detach(Detach {
        slot: HashSlot(0),
        targets: [MemoryHash::of("b")].into(),
        purge: true,
    });
    let replace = Op::ReplaceEdges(ReplaceEdges {
        from: id("a"),
        source: "s".into(),
        edges: Vec::new(),
    });
    let seal_model =
        || PartitionCommand::Reembed(Reembed::new(1, ReembedPhase::Sealed, "m".into(), 4));
    let edge = || associate("a", "b", 0.5);
    let cases = [
        (update("a"), plain(create("a")), true),
        (update("a"), plain(create("b")), false),
        (update("a"), plain(edge()), false),
        (create("new"), plain(update("new")), true),
        (edge(), plain(edge()), true),
        (edge(), plain(associate("a", "c", 0.5)), false),
        (edge(), plain(gone("a")), true),
        (edge(), plain(detach), true),
        (edge(), plain(replace), true),
        (edge(), adoption("a", "b"), true),
        (edge(), adoption("b", "a"), false),
        (gone("a"), plain(edge()), true),
        (create("new"), seal_model(), true),
        (update("a"), seal_model(), false),
    ];
    for (held, command, waits) in cases {
        let mut driven = Driven::new();
        driven.op(create("a"));
        assert_eq!(answer(&mut driven, prepare(100, vec![held])), DONE);
        let before = driven.partition.summary();
        let holder = answer(&mut driven, command.clone()).lock_holder();
        assert_eq!(holder, waits.then_some(transaction(100)), "{command:?}");
        if waits {
            let after = driven.partition.summary();
            let [before, after] =
                [before, after].map(|it| (it.memory_digest, it.edge_digest, it.request_digest));
            assert_eq!(before, after, "{command:?}");
        }
        assert_eq!(answer(&mut driven, decide(100, true)), DONE);
        let is_write = command.write().is_some();
        assert_eq!(answer(&mut driven, command).lock_holder(), None);
        assert_eq!(has(&driven, "beside"), is_write);
    }
}

#[test]
fn at_a_lock_a_prepare_conflicts_a_commit_waits_and_a_retry_gets_its_outcome() {
    let mut driven = Driven::new();
    let earlier = write(1, vec![create("a")]);
    let first = answer(&mut driven, earlier.clone());
    answer(&mut driven, prepare(100, vec![update("a")]));
    assert_eq!(answer(&mut driven, earlier), first);
    assert_eq!(
        answer(&mut driven, prepare(101, vec![update("a")])),
        CONFLICT
    );
    let read = premises(&driven, vec![Observation::Version(MemoryHash::of("a"))]);
    let reader = commit(1, read, vec![create("b")]);
    let writer = commit(2, premises(&driven, Vec::new()), vec![update("a")]);
    let commands = [reader, writer].map(|it| PartitionCommand::Commit(Box::new(it)));
    let holders = commands
        .clone()
        .map(|it| answer(&mut driven, it).lock_holder());
    assert_eq!(holders, [Some(transaction(100)); 2]);
    answer(&mut driven, decide(100, true));
    assert_eq!(commands.map(|it| answer(&mut driven, it)), [CONFLICT, DONE]);
}

#[test]
fn a_locked_write_leaves_the_rest_of_its_run_as_it_would_be_alone() {
    let [mut alone, mut together] = [Driven::new(), Driven::new()];
    for driven in [&mut alone, &mut together] {
        answer(driven, prepare(100, vec![create("b")]));
    }
    let commands =
        [(1, "a"), (2, "b"), (3, "c")].map(|(counter, name)| write(counter, vec![create(name)]));
    let bytes = commands.each_ref().map(bytes_of);
    let run = Vec::from_iter(commands.iter().zip(bytes.iter().map(Vec::as_slice)));
    let applied = together
        .partition
        .apply_run(&run, Batch::new(), &crate::index::Alone)
        .unwrap();
    assert_eq!(applied, commands.map(|it| alone.apply(it)));
    assert_eq!(together.partition.summary(), alone.partition.summary());
    assert_eq!(
        ["a", "b", "c"].map(|it| has(&together, it)),
        [true, false, true]
    );
}

#[test]
fn locks_and_decisions_survive_restarts_and_snapshots_and_keep_a_split_waiting() {
    let mut driven = Driven::new();
    let seal = || PartitionCommand::Split(SplitCommand::Seal { attempt: 0 });
    answer(&mut driven, prepare(100, vec![create("a")]));
    answer(&mut driven, prepare(101, vec![create("b")]));
    answer(&mut driven, decide(100, true));
    driven.reopen(None);
    let (mut stream, storage) = (Vec::new(), Arc::new(MemoryStorage::new()));
    driven
        .partition
        .snapshot()
        .unwrap()
        .write_to(&mut stream)
        .unwrap();
    driven.partition = Partition::install(storage, P, &mut &stream[..], Batch::new()).unwrap();

    assert_eq!(
        answer(&mut driven, seal()).lock_holder(),
        Some(transaction(101))
    );
    assert_eq!(answer(&mut driven, decide(101, true)), DONE);
    assert!(has(&driven, "a") && has(&driven, "b"));
    answer(&mut driven, delete_decision(101));
    assert_eq!(
        answer(&mut driven, seal()).lock_holder(),
        Some(transaction(100))
    );
    answer(&mut driven, delete_decision(100));
    answer(&mut driven, seal());
    assert_eq!(driven.partition.split_state().stage, SplitStage::Sealed);
}

#[test]
fn a_transaction_that_the_request_table_forgot_still_commits_and_is_later_unknown() {
    let options = PartitionOptions {
        requests: RequestBounds {
            per_client: 1,
            clients: 1,
        },
        ..PartitionOptions::default()
    };
    let mut driven = Driven::with(SlotRange::ALL, options);
    let command = prepare(100, vec![create("a")]);
    answer(&mut driven, command.clone());
    answer(&mut driven, write(101, vec![create("b")]));
    assert_eq!(answer(&mut driven, decide(100, true)), DONE);
    assert_eq!(answer(&mut driven, decide(100, false)), DONE);
    assert!(has(&driven, "a"));
    answer(&mut driven, delete_decision(100));
    assert_eq!(
        answer(&mut driven, decide(100, true)),
        OpOutcome::CommitUnknown
    );
    assert_eq!(
        answer(&mut driven, command),
        OpOutcome::Rejected(Rejection::RequestTooOld)
    );
}

#[test]
fn a_memory_does_not_expire_under_a_lock() {
    let mut driven = Driven::new();
    let mut memory = remember("a", None);
    memory.expires_at_millis = Some(2_000);
    driven.op(Op::Remember(memory));
    let mut keep = Update::new(id("a"));
    keep.expires_at_millis = Some(None);
    answer(&mut driven, prepare(100, vec![Op::Update(keep)]));
    let sweep = write(5_000, vec![Op::Expire(id("a"))]);
    assert!(answer(&mut driven, sweep.clone()).lock_holder().is_some());
    answer(&mut driven, decide(100, true));
    answer(&mut driven, sweep);
    assert!(has(&driven, "a"));
}

#[test]
fn the_feed_shows_a_part_when_it_is_applied_with_the_number_of_parts() {
    let mut driven = Driven::new();
    let command = HistoryCommand::Configure {
        is_on: true,
        map_index: 1,
    };
    let start = driven.apply(PartitionCommand::History {
        stamp: Hlc(1),
        command,
    });
    let query = ChangeQuery {
        after: Position::after(start.sequence),
        ..ChangeQuery::default()
    };
    answer(
        &mut driven,
        prepare(100, vec![create("a"), associate("a", "b", 0.5)]),
    );
    assert!(driven.partition.changes(&query).unwrap().changes.is_empty());
    answer(&mut driven, decide(100, true));
    driven.op(create("b"));
    let changes = driven.partition.changes(&query).unwrap().changes;
    let writers = changes
        .iter()
        .map(|it| format!("{:?}", it.0.writer.unwrap()));
    let parts = Vec::from_iter(writers.map(|it| TransactionId::parts_of_writer(&it)));
    assert_eq!(parts, [Some(2), Some(2), None]);
    assert_eq!(changes[0].0.millis, 1_000_000);
}

#[test]
fn folding_leaves_a_locked_edge_for_its_next_pass() {
    let mut driven = Driven::new();
    driven.apply(write(
        1,
        vec![associate("a", "b", 0.5), associate("a", "c", 0.5)],
    ));
    let fold = PartitionCommand::Fold {
        frontier: driven.partition.context(),
        edges: ["b", "c"]
            .map(|to| EdgeKey::of(&id("a"), &id(to), &relation("r")))
            .into(),
    };
    answer(&mut driven, prepare(100, vec![associate("a", "b", 0.5)]));
    assert_eq!(answer(&mut driven, fold.clone()), DONE);
    assert_eq!(driven.partition.status().folded_edges, 1);
    assert_eq!(answer(&mut driven, decide(100, true)), DONE);
    answer(&mut driven, fold);
    assert_eq!(driven.partition.status().folded_edges, 2);
}

fn piece(counter: u64, number: u32, op: Op) -> PartitionCommand {
    let whole = prepare(counter, vec![op]).prepare().cloned().unwrap();
    InternalCommand::PreparePiece(
        Box::new(whole),
        Piece {
            number,
            is_last: number == 2,
            total: 3,
        },
    )
    .into()
}

#[test]
fn pieces_apply_one_by_one_and_stay_locked_until_the_last_even_after_a_restart() {
    let (mut driven, names) = (Driven::new(), ["a", "b", "c"]);
    assert_eq!(answer(&mut driven, piece(100, 1, create("b"))), CONFLICT);
    for (number, name) in (0..).zip(names).flat_map(|it| [it; 2]) {
        assert_eq!(answer(&mut driven, piece(100, number, create(name))), DONE);
    }
    assert_eq!(driven.partition.locks().len(), 1);
    for (applied, commit) in [(1, true), (2, false), (3, false)] {
        let early = write(50, vec![create("a")]);
        assert_eq!(
            answer(&mut driven, early),
            OpOutcome::Locked(transaction(100))
        );
        let outcomes = driven.apply(decide(100, commit)).outcomes;
        assert_eq!((&outcomes[0].1, outcomes.len() > 1), (&DONE, applied < 3));
        driven.reopen(None);
        driven.assert_scrubs();
        assert_eq!(
            names.map(|it| has(&driven, it)),
            [0, 1, 2].map(|it| it < applied)
        );
    }
    assert_eq!(answer(&mut driven, piece(100, 2, create("c"))), CONFLICT);
    assert!(driven.partition.locks().is_empty());
}

#[test]
fn an_abort_removes_all_pieces_and_later_ones_are_refused() {
    let mut driven = Driven::new();
    for (number, name) in [(0, "a"), (1, "b")] {
        assert_eq!(answer(&mut driven, piece(100, number, create(name))), DONE);
    }
    assert_eq!(answer(&mut driven, piece(101, 0, create("b"))), CONFLICT);
    assert_eq!(answer(&mut driven, decide(100, false)), CONFLICT);
    for late in [
        piece(100, 0, create("a")),
        piece(100, 2, create("c")),
        decide(100, true),
    ] {
        assert_eq!(answer(&mut driven, late), CONFLICT);
    }
    assert!(!has(&driven, "a") && !driven.partition.has_transactions());
}
