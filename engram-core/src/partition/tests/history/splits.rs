//! The children of a split together answer as their parent does: now, in the past, and after
//! further commands.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::support::{P, associate, bytes_of, config, id, remember, write};
use super::family::Family;
use super::model::{NAMES, Run};
use crate::command::{Forget, Op, OpOutcome, PartitionCommand};
use crate::history::{Choice, HistoryCommand, Policy, Position};
use crate::partition::{ChangeQuery, Partition, RecallQuery, SplitSource};
use crate::split::{SplitCommand, SplitOutcome, divide};
use crate::storage::{Batch, Durability, MemoryStorage};
use crate::types::{Hlc, PartitionId, Sequence, SlotRange};

/// The children of each member of a family, under the same ids in stores of their own.
struct Children {
    slots: Vec<SlotRange>,
    families: Vec<Family>,
    pages: BTreeMap<(usize, PartitionId), u64>,
    attempt: u64,
    split_at: BTreeMap<PartitionId, Sequence>,
}

fn tell(family: &mut Family, id: PartitionId, command: SplitCommand) {
    let outcomes = family.apply(id, &PartitionCommand::Split(command));
    let is_done = matches!(outcomes[..], [OpOutcome::Split(SplitOutcome::Done(_))]);
    assert!(is_done, "{outcomes:?}");
    if family.get(id).is_retired() {
        family.reopen();
    }
}

impl Children {
    fn new(parents: &Family, count: usize) -> Self {
        let slots = divide(&[SlotRange::ALL], count).remove(0);
        let empty = |slots: &SlotRange| {
            let mut family = Family::new();
            family.storage = Arc::new(MemoryStorage::new());
            for id in parents.partitions.keys() {
                let (storage, mut batch) = (Arc::clone(&family.storage), Batch::new());
                let child = Partition::create_child(storage, *id, (config(), *slots), &mut batch);
                (family.storage.write(batch, Durability::Sync)).expect("writes");
                family.partitions.insert(*id, child);
            }
            family
        };
        Self {
            families: slots.iter().map(empty).collect(),
            slots,
            pages: BTreeMap::new(),
            attempt: 0,
            split_at: BTreeMap::new(),
        }
    }

    fn send_round(&mut self, source: &mut SplitSource, ids: &[PartitionId]) {
        while let Some(page) = source.next_page().expect("reads") {
            for (child, records) in page.records.into_iter().enumerate() {
                let pages = self.pages.entry((child, ids[page.member])).or_default();
                let fill = SplitCommand::Fill {
                    attempt: self.attempt,
                    page: std::mem::replace(pages, *pages + 1),
                    records,
                };
                tell(&mut self.families[child], ids[page.member], fill);
            }
        }
    }

    /// One attempt, with writes between its rounds. It leaves the parents sealed.
    fn copy(&mut self, run: &mut Run) {
        let ids = Vec::from_iter(run.family.partitions.keys().copied());
        (self.attempt, self.pages) = (self.attempt + 1, BTreeMap::new());
        let attempt = self.attempt;
        for id in ids.iter().rev() {
            tell(&mut run.family, *id, SplitCommand::Begin { attempt: None });
            for family in &mut self.families {
                tell(family, *id, SplitCommand::Reset { attempt });
            }
        }
        let mut parents = Vec::from_iter(run.family.partitions.values().cloned());
        let mut source = SplitSource::new(parents.remove(0), parents, self.slots.clone());
        for _ in 0..2 {
            for id in ids.iter().cycle().take(6) {
                let ops = run.ops(*id);
                run.family.write(*id, ops);
            }
            (run.family).command(
                P,
                HistoryCommand::Trim {
                    retention_millis: 30,
                },
            );
            run.family.run_jobs();
            self.send_round(&mut source, &ids);
            self.families[0].move_away();
            source.next_round().expect("has followed");
        }
        for id in &ids {
            tell(&mut run.family, *id, SplitCommand::Seal { attempt });
        }
        self.send_round(&mut source, &ids);
        for (id, parent) in &run.family.partitions {
            self.split_at.insert(*id, parent.sequence());
            let open = SplitCommand::Open {
                attempt,
                origin: parent.split_origin(),
                forked_from: parent.fork().map(|fork| fork.parent),
            };
            (self.families.iter_mut()).for_each(|family| tell(family, *id, open.clone()));
        }
    }

    fn assert_answer_as(&self, parents: &Family) {
        for (id, parent) in &parents.partitions {
            let children = Vec::from_iter(self.families.iter().map(|it| Arc::clone(it.get(*id))));
            let whole = [Arc::clone(parent)];
            let floor = parent.history_status().floor;
            for at in (floor.0..=parent.sequence().0)
                .rev()
                .step_by(5)
                .map(Sequence)
            {
                let then = |all: &[Arc<Partition>]| {
                    Vec::from_iter(all.iter().map(|it| it.as_of(at, 0).expect("is kept")))
                };
                assert_eq!(
                    contents(&then(&children)),
                    contents(&then(&whole)),
                    "as of {at}"
                );
                // Later commands number their changes in each child.
                for skip in 0..=u32::from(at < self.split_at[id]) {
                    let after = Position { sequence: at, skip };
                    let (found, wanted) = (changes(&children, after), changes(&whole, after));
                    let odd = found.iter().zip(&wanted).find(|(one, two)| one != two);
                    assert_eq!((odd, found.len()), (None, wanted.len()), "after {after:?}");
                }
            }
            assert_eq!(contents(&children), contents(&whole));
            let memories = children.iter().map(|it| it.status().memories);
            assert_eq!(memories.sum::<u64>(), parent.status().memories);
        }
        self.families.iter().for_each(Family::assert_scrubs);
    }

    fn apply(&self, id: PartitionId, command: &PartitionCommand) {
        self.families
            .iter()
            .for_each(|it| drop(it.apply(id, command)));
    }
}

/// All memories, their distances and all edges, in an order that no layout changes.
fn contents(partitions: &[Arc<Partition>]) -> Vec<String> {
    let mut lines = Vec::new();
    for partition in partitions {
        let view = partition.view();
        let memories = view.export_memories(None, 100, usize::MAX).expect("reads");
        lines.extend(memories.memories.iter().map(|it| format!("{it:?}")));
        let edges = view.export_edges(None, 100, true).expect("reads");
        lines.extend(edges.edges.iter().map(|it| format!("{it:?}")));
        let recalled = partition.recall(&RecallQuery::new(&[0.0; 4], 100));
        let hits = recalled.expect("recalls").hits;
        lines.extend(hits.iter().map(|hit| format!("{hit:?}")));
    }
    lines.sort();
    lines
}

fn changes(partitions: &[Arc<Partition>], after: Position) -> Vec<String> {
    let mut query = ChangeQuery::default();
    (query.after, query.with_embedding) = (after, true);
    let pages = partitions
        .iter()
        .map(|it| it.changes(&query).expect("is kept"));
    let mut lines = Vec::from_iter(
        pages
            .flat_map(|page| page.changes)
            .map(|it| format!("{it:?}")),
    );
    lines.sort();
    lines
}

#[test]
fn children_answer_as_their_parent() {
    for seed in 0..u64::from(crate::cases::cases(20).cases) {
        let mut run = Run::new(seed);
        (0..80).for_each(|_| run.step());
        let mut children = Children::new(&run.family, 3);
        for _ in 0..=seed % 2 {
            children.copy(&mut run);
        }
        children.assert_answer_as(&run.family);
        children.families[1].move_away();
        children.families[2].run_jobs();

        let ids = Vec::from_iter(run.family.partitions.keys().copied());
        for id in &ids {
            tell(&mut run.family, *id, SplitCommand::Begin { attempt: None });
        }
        for id in ids.iter().cycle().take(10) {
            let ops = run.ops(*id);
            run.family.write(*id, ops.clone());
            children.apply(*id, &write(run.family.clock, ops));
        }
        children.assert_answer_as(&run.family);
        if let Some(branch) = ids.get(1) {
            let policy = Policy {
                rules: vec![("*".into(), Choice::Theirs)],
                ..Policy::default()
            };
            let merge = PartitionCommand::History {
                stamp: Hlc::from_millis(run.family.millis()),
                command: HistoryCommand::Merge(run.family.spec(*branch, policy)),
            };
            run.family.apply(P, &merge);
            children.apply(P, &merge);
            let roots = Vec::from_iter(children.families.iter().map(|it| Arc::clone(it.get(P))));
            assert_eq!(
                contents(&roots),
                contents(&[Arc::clone(run.family.get(P))]),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn a_purge_and_a_repeated_request_reach_one_child_and_a_sealed_parent_takes_nothing() {
    let mut run = Run::new(0);
    let stored = ["kept", "purged"].map(|name| Op::Remember(remember(name, Some([1.0; 4]))));
    run.family.write(P, stored.into());
    let purge = Forget {
        id: id("purged"),
        expected: Default::default(),
        context: run.family.get(P).context(),
        purge: true,
    };
    run.family.write(P, vec![Op::Forget(purge)]);
    let evidence = vec![associate("kept", NAMES[0], 1.0)];
    run.family.write(P, evidence.clone());
    let repeated = write(run.family.clock, evidence);
    let mut children = Children::new(&run.family, 4);
    children.copy(&mut run);
    children.assert_answer_as(&run.family);

    let parent = run.family.get(P);
    let (before, late) = (
        parent.summary(),
        write(1_000, vec![associate("a", "b", 1.0)]),
    );
    let refused = parent.apply(&late, &bytes_of(&late), Batch::new());
    let outcomes = refused.expect("answers").outcomes;
    assert_eq!(outcomes, [(0, OpOutcome::Split(SplitOutcome::NotServing))]);
    assert_eq!(parent.summary(), before);

    children.apply(P, &repeated);
    let roots = Vec::from_iter(children.families.iter().map(|it| Arc::clone(it.get(P))));
    assert_eq!(contents(&roots), contents(&[Arc::clone(parent)]));
}

#[test]
fn children_share_the_change_log_of_a_load() {
    let mut run = Run::new(0);
    run.family = super::loads::load(Family::new());
    // It keeps the trims during the copy from taking the load.
    run.family.pin(P, Some(Sequence(1)));
    let mut children = Children::new(&run.family, 2);
    children.copy(&mut run);
    let roots = Vec::from_iter(children.families.iter().map(|it| Arc::clone(it.get(P))));
    for skip in [0, 400, 700] {
        let after = Position {
            sequence: Sequence(crate::load::LOAD_SEQUENCE.0 - 1),
            skip,
        };
        let wanted = changes(&[Arc::clone(run.family.get(P))], after);
        assert!(wanted.len() > 100);
        assert_eq!(changes(&roots, after), wanted);
    }
}

/// Digests cover keys, and with them the partition's id, which the other tests keep.
#[test]
fn a_child_with_another_id_travels_in_a_snapshot() {
    let mut run = Run::new(1);
    for _ in 0..10 {
        let ops = run.ops(P);
        run.family.write(P, ops);
    }
    let (parent, id) = (Arc::clone(run.family.get(P)), PartitionId(P.0 + 9));
    let (mut family, mut batch) = (run.family, Batch::new());
    let shape = (config(), SlotRange::ALL);
    let child = Partition::create_child(Arc::clone(&family.storage), id, shape, &mut batch);
    (family.storage.write(batch, Durability::Sync)).expect("writes");
    family.partitions.insert(id, child);
    let (attempt, origin) = (1, parent.split_origin());
    tell(&mut family, id, SplitCommand::Reset { attempt });
    let mut source = SplitSource::new(Arc::clone(&parent), Vec::new(), vec![SlotRange::ALL]);
    for (page, mut read) in (0..).zip(std::iter::from_fn(|| source.next_page().expect("reads"))) {
        let records = read.records.remove(0);
        tell(
            &mut family,
            id,
            SplitCommand::Fill {
                attempt,
                page,
                records,
            },
        );
    }
    tell(
        &mut family,
        id,
        SplitCommand::Open {
            attempt,
            origin,
            forked_from: None,
        },
    );
    family.move_away();
    family.assert_scrubs();
    assert_eq!(contents(&[Arc::clone(family.get(id))]), contents(&[parent]));
}
