//! The rows of the merge table, rules, and jobs that are repeated or overtaken.

use super::super::prepared::{decide, prepare, transaction};
use super::super::support::{CLIENT, P, associate, forget, id, neighbors, remember};
use super::family::{Family, MERGER};
use crate::command::{Op, OpOutcome, PartitionCommand, Update};
use crate::history::{Choice, Event, HistoryCommand, HistoryOutcome, Policy, Position};
use crate::partition::{Direction, FoundMemory};
use crate::types::{Hlc, PartitionId, Sequence, Value};

fn forked() -> (Family, PartitionId) {
    let mut family = Family::new();
    let mut first = remember("a", Some([1.0; 4]));
    first.labels = ["old".into(), "kept".into()].into();
    family.write(
        P,
        vec![
            Op::Remember(first),
            Op::Remember(remember("b", None)),
            associate("a", "b", 0.5),
        ],
    );
    let branch = family.fork(P, None);
    (family, branch)
}

fn update(change: impl FnOnce(&mut Update)) -> Vec<Op> {
    let mut update = Update::new(id("a"));
    change(&mut update);
    vec![Op::Update(update)]
}

fn content(text: &str, component: f32) -> Vec<Op> {
    update(|it| {
        it.content = Some(text.into());
        it.embedding = Some(remember("a", Some([component; 4])).embedding);
    })
}

fn stored(family: &Family, partition: PartitionId) -> Option<FoundMemory> {
    family
        .get(partition)
        .get(&[id("a")], true)
        .expect("reads")
        .memories
        .remove(0)
}

fn rule(field: &str, choice: Choice) -> Policy {
    Policy {
        rules: vec![(field.into(), choice)],
        ..Policy::default()
    }
}

#[test]
fn different_fields_combine_and_the_embedding_follows_the_content() {
    let (mut family, branch) = forked();
    family.write(branch, content("theirs", 2.0));
    family.write(
        branch,
        update(|it| it.remove_labels = ["old".into()].into()),
    );
    family.write(
        P,
        update(|it| {
            it.add_labels = ["new".into()].into();
            it.set_properties = [("k".into(), Value::Integer(1))].into();
            it.embedding = Some(remember("a", Some([3.0; 4])).embedding);
        }),
    );
    assert_eq!(family.merge(branch, P, Policy::default()).open_conflicts, 0);
    let FoundMemory { memory, embedding } = stored(&family, P).expect("is there");
    assert_eq!(
        (memory.content.as_str(), embedding),
        ("theirs", Some(vec![2.0; 4]))
    );
    assert_eq!(Vec::from_iter(&memory.labels), ["kept", "new"]);
    assert_eq!(memory.values["k"], Value::Integer(1));
}

#[test]
fn a_conflict_changes_nothing_until_a_rule_decides_it() {
    let choices = [
        (Choice::Ours, "our side"),
        (Choice::Theirs, "theirs"),
        (Choice::Newer, "theirs"),
        (Choice::Longer, "our side"),
    ];
    for (choice, winner) in choices {
        let (mut family, branch) = forked();
        family.write(P, content("our side", 2.0));
        family.write(branch, content("theirs", 3.0));
        let plan = family
            .get(P)
            .plan_merge(&family.spec(branch, Policy::default()), Position::default());
        assert_eq!(plan.expect("plans").conflicts[0].fields, ["content"]);

        let before = family.get(P).sequence();
        assert_eq!(
            family
                .merge(branch, P, rule("confidence", choice))
                .open_conflicts,
            1
        );
        let announced = &family.changes(P, before)[0].0;
        let Event::Conflict {
            ours,
            theirs,
            is_resolved: false,
            ..
        } = announced.event
        else {
            panic!("{announced:?}");
        };
        assert_eq!(
            (announced.writer, ours, theirs),
            (Some(MERGER), Some(CLIENT), Some(CLIENT))
        );

        assert_eq!(
            family
                .merge(branch, P, rule("content", choice))
                .open_conflicts,
            0
        );
        assert_eq!(stored(&family, P).expect("is there").memory.content, winner);
        assert_eq!(
            family.merge(branch, P, Policy::default()).open_conflicts,
            0,
            "it stays resolved"
        );
    }
}

#[test]
fn a_memory_that_outlives_a_forget_keeps_its_edges() {
    let (mut family, branch) = forked();
    family.write(P, content("ours", 2.0));
    family.write(branch, vec![forget("a", family.get(branch).context())]);
    assert_eq!(family.merge(branch, P, Policy::default()).open_conflicts, 1);
    assert_eq!(
        family
            .merge(branch, P, rule("existence", Choice::Ours))
            .open_conflicts,
        0
    );
    assert_eq!(neighbors(family.get(P), "a", Direction::Out).edges.len(), 1);
}

#[test]
fn evidence_counts_once_however_often_it_is_merged() {
    let (mut family, branch) = forked();
    family.write(P, vec![associate("a", "b", 1.0)]);
    family.write(branch, vec![associate("a", "b", 0.0)]);
    for (source, target) in [
        (branch, P),
        (branch, P),
        (P, branch),
        (branch, P),
        (P, branch),
    ] {
        family.merge(source, target, Policy::default());
        assert_eq!(
            neighbors(family.get(target), "a", Direction::Out).edges[0].contributions,
            3
        );
    }
}

#[test]
fn a_late_command_of_a_finished_revert_undoes_nothing() {
    let (mut family, _) = forked();
    let to = family.get(P).sequence();
    family.write(P, content("second", 2.0));
    let kind = crate::history::MergeKind::Revert {
        to,
        until: family.get(P).sequence(),
    };
    let spec = crate::history::MergeSpec {
        kind,
        ..family.spec(P, Policy::default())
    };
    assert_eq!(family.run(P, &spec).memories, 1);
    family.write(P, content("third", 3.0));
    let late = family.command(P, HistoryCommand::Merge(spec));
    assert!(matches!(late, HistoryOutcome::Merged(progress) if progress.next.is_none()));
    assert_eq!(
        stored(&family, P).expect("is there").memory.content,
        "third"
    );
}

#[test]
fn a_large_command_is_read_and_merged_in_pages() {
    let (mut family, branch) = forked();
    let many = (0..2_500).map(|n| Op::Remember(remember(&format!("m{n}"), None)));
    family.write(branch, many.collect());
    assert_eq!(family.changes(branch, Sequence(3)).len(), 2_500);
    assert_eq!(family.merge(branch, P, Policy::default()).memories, 2_500);
    family.assert_scrubs();
}

#[test]
fn the_versions_of_a_memory_go_on_in_the_parent() {
    let (mut family, branch) = forked();
    family.write(P, content("only in the parent", 2.0));
    family.write(branch, vec![forget("a", family.get(branch).context())]);
    family.write(branch, vec![Op::Remember(remember("a", None))]);
    let (mut versions, mut until) = (Vec::new(), None);
    loop {
        let page = family
            .get(branch)
            .versions(id("a").hash(), until, 2)
            .expect("reads");
        versions.extend(page.changes.iter().map(|(change, _)| match &change.event {
            Event::Memory { after, .. } => (change.sequence.0, after.is_some()),
            other => panic!("{other:?}"),
        }));
        until = Some(page.next.sequence);
        if !page.has_more {
            break;
        }
    }
    assert_eq!(versions, [(5, true), (4, false), (2, true)]);
}

#[test]
fn what_only_a_merge_has_stored_survives_a_restart() {
    let mut family = Family::new();
    let branch = family.fork(P, None);
    family.write(branch, vec![Op::Remember(remember("a", None))]);
    family.merge(branch, P, Policy::default());
    let pin = family.get(branch).fork().expect("a branch").pin;
    family.command(P, HistoryCommand::Unpin { pin });
    family.partitions.remove(&branch);
    family.reopen();
    let stored = family.get(P).view().export_memories(None, 9, usize::MAX);
    assert_eq!(stored.expect("reads").memories.len(), 1);
}

#[test]
fn a_merge_waits_for_a_lock_and_then_keeps_both_changes() {
    let (mut family, branch) = forked();
    family.write(branch, content("theirs", 2.0));
    let ours = update(|it| it.add_labels = ["ours".into()].into());
    family.apply(P, &prepare(100, ours));
    let spec = family.spec(branch, Policy::default());
    let (stamp, command) = (Hlc::default(), HistoryCommand::Merge(spec.clone()));
    assert_eq!(
        family.apply(P, &PartitionCommand::History { stamp, command }),
        [OpOutcome::Locked(transaction(100))]
    );
    assert_eq!(stored(&family, P).unwrap().memory.content, "about a");
    assert_eq!(family.apply(P, &decide(100, true)), [OpOutcome::DONE]);
    family.run(P, &spec);
    let merged = stored(&family, P).unwrap().memory;
    assert_eq!(merged.content, "theirs");
    assert!(merged.labels.contains("ours"));
    family.assert_scrubs();
}
