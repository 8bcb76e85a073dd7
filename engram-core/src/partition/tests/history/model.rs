//! Random writes, tags, forks, merges, reverts and trims, against a model that keeps full copies.

use std::collections::{BTreeMap, BTreeSet};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::super::support::{
    P, associate, dissociate, forget, id, neighbors, relation, remember, unit,
};
use super::family::Family;
use crate::command::{Op, PartitionCommand, Update};
use crate::filter::Filter;
use crate::history::{Choice, Difference, Event, HistoryCommand, HistoryError, Policy};
use crate::partition::{DiffPlace, Direction, Partition, RecallQuery};
use crate::spread::Adjacency as _;
use crate::types::{EdgeKey, Memory, PartitionId, Sequence, Value};

pub(super) const NAMES: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];
/// The first branch, which is merged with the root.
const MERGED: PartitionId = PartitionId(P.0 + 1);

/// The content's number, which also is the embedding, and a property.
type Fields = (u32, Option<i128>);
type Ends = (String, String);

#[derive(Clone, Debug, Default)]
struct State {
    memories: BTreeMap<String, Fields>,
    /// Each observation, by a number of its own, with its weight in eighths.
    observations: BTreeMap<u64, (Ends, u64)>,
    /// Those too that were removed.
    seen: BTreeSet<u64>,
}

/// What readers see: memories, and the count and the sum of weights of each edge.
#[derive(Clone, Debug, Default, PartialEq)]
struct Seen {
    memories: BTreeMap<String, Fields>,
    edges: BTreeMap<Ends, (u64, u64)>,
}

impl State {
    fn seen(&self) -> Seen {
        let mut edges = BTreeMap::<Ends, (u64, u64)>::new();
        for (ends, weight) in self.observations.values() {
            let sums = edges.entry(ends.clone()).or_default();
            *sums = (sums.0 + 1, sums.1 + weight);
        }
        let memories = self.memories.clone();
        Seen { memories, edges }
    }

    fn observe(&mut self, number: u64, observation: (Ends, u64)) {
        self.observations.insert(number, observation);
        self.seen.insert(number);
    }

    /// Theirs wins every conflict. Evidence is an observed-remove set.
    fn merge(&mut self, base: &Self, theirs: &Self) {
        fn pick<T: Copy + PartialEq>(base: Option<T>, ours: T, theirs: T) -> T {
            if base == Some(theirs) { ours } else { theirs }
        }
        for name in NAMES {
            let [old, one, two] = [base, &*self, theirs].map(|it| it.memories.get(name).copied());
            let merged = match (one, two) {
                (Some(one), Some(two)) => Some((
                    pick(old.map(|it| it.0), one.0, two.0),
                    pick(Some(old.and_then(|it| it.1)), one.1, two.1),
                )),
                _ => pick(Some(old), one, two),
            };
            if one.is_none() && merged.is_some() {
                let revived = theirs.observations.iter().filter(|(_, it)| it.0.0 == name);
                (self.observations).extend(revived.map(|(number, it)| (*number, it.clone())));
            }
            self.memories.remove(name);
            self.memories.extend(merged.map(|it| (name.to_owned(), it)));
        }
        let stays = |number: &u64| {
            theirs.observations.contains_key(number) || !theirs.seen.contains(number)
        };
        self.observations.retain(|number, _| stays(number));
        let new = theirs
            .observations
            .iter()
            .filter(|(number, _)| !self.seen.contains(number));
        let new = Vec::from_iter(new.map(|(number, it)| (*number, it.clone())));
        self.observations.extend(new);
        self.seen.extend(&theirs.seen);
    }
}

fn vector(number: u32) -> [f32; 4] {
    [number as f32, 1.0, 0.0, 0.0]
}

fn fields(memory: &Memory, embedding: Option<&Vec<f32>>) -> Fields {
    let number = memory.content.parse().expect("a number");
    assert_eq!(embedding.map(Vec::as_slice), Some(&vector(number)[..]));
    let property = memory.values.get("k").map(|value| match value {
        Value::Integer(integer) => *integer,
        other => panic!("{other:?}"),
    });
    (number, property)
}

/// Every kind of read shows the state.
fn check_reads(partition: &Partition, state: &State) {
    let (view, expected) = (partition.view(), state.seen());
    let exported = view
        .export_memories(None, 100, usize::MAX)
        .expect("reads")
        .memories;
    let exported = exported.iter().map(|it| {
        (
            it.memory.id.to_string(),
            fields(&it.memory, it.embedding.as_ref()),
        )
    });
    assert_eq!(BTreeMap::from_iter(exported), expected.memories);
    let (mut paged, mut after) = (0, None);
    while let Some(found) = view
        .export_memories(after, 1, usize::MAX)
        .expect("reads")
        .memories
        .pop()
    {
        (paged, after) = (paged + 1, Some(found.memory.id.hash()));
        assert!(paged <= expected.memories.len());
    }
    assert_eq!(paged, expected.memories.len());

    let filter = Filter::parse("property.k >= 0").expect("parses");
    let query = vector(0);
    for filter in [None, Some(&filter)] {
        let passing = expected
            .memories
            .iter()
            .filter(|(_, it)| filter.is_none() || it.1.is_some());
        let mut nearest = Vec::from_iter(passing.map(|(name, it)| (it.0, name.clone())));
        nearest.sort();
        let count = partition
            .select(filter.cloned())
            .count()
            .expect("counts")
            .matches;
        assert_eq!(count, nearest.len() as u64);
        let recalled = partition.recall(&RecallQuery {
            filter,
            ..RecallQuery::new(&query, 4)
        });
        let recalled = recalled
            .expect("recalls")
            .hits
            .into_iter()
            .map(|hit| hit.memory.id.to_string());
        assert_eq!(
            Vec::from_iter(recalled),
            Vec::from_iter(nearest.into_iter().take(4).map(|it| it.1))
        );
    }

    let graph = partition.adjacency(None, None, 0);
    let exists = |name: &String| expected.memories.contains_key(name);
    for name in NAMES {
        assert_eq!(
            graph.resolve(id(name).hash()).expect("reads"),
            exists(&name.to_owned())
        );
        let mut stored = Vec::new();
        graph
            .out_edges(id(name).hash(), &mut stored)
            .expect("reads");
        let targets = expected
            .edges
            .keys()
            .filter(|it| it.0 == name)
            .map(|it| id(&it.1).hash());
        assert_eq!(
            BTreeSet::from_iter(stored.iter().map(|it| it.to)),
            targets.collect()
        );
        for direction in [Direction::Out, Direction::In] {
            let found = neighbors(partition, name, direction).edges.into_iter();
            let found = found.map(|it| {
                (
                    (it.from.to_string(), it.to.to_string()),
                    (it.contributions, it.weight),
                )
            });
            let wanted = expected.edges.iter().filter(|((from, to), _)| {
                exists(from)
                    && exists(to)
                    && name
                        == if direction == Direction::Out {
                            from
                        } else {
                            to
                        }
            });
            let mean = |count, sum: u64| {
                crate::types::Unit::from_bits((sum << 29) / count).expect("a weight")
            };
            let wanted =
                wanted.map(|(ends, (count, sum))| (ends.clone(), (*count, mean(*count, *sum))));
            assert_eq!(BTreeMap::from_iter(found), wanted.collect());
        }
    }
}

impl Seen {
    fn set_memory(&mut self, id: &crate::types::MemoryId, after: Option<Fields>) {
        self.memories.remove(id.as_str());
        self.memories.extend(after.map(|it| (id.to_string(), it)));
    }

    fn set_edge(&mut self, key: &EdgeKey, after: Option<&crate::history::EdgeImage>) {
        let name = |hash| {
            NAMES
                .into_iter()
                .find(|it| id(it).hash() == hash)
                .expect("a name")
                .to_owned()
        };
        let ends = (name(key.from), name(key.to));
        self.edges.remove(&ends);
        self.edges
            .extend(after.map(|it| (ends, (it.evidence.count, (it.evidence.sum_wc >> 29) as u64))));
    }
}

pub(super) struct Run {
    random: StdRng,
    pub family: Family,
    /// The state of each partition from each of these commands on, and the time of the command.
    copies: BTreeMap<PartitionId, BTreeMap<Sequence, (State, u64)>>,
    /// What the root and its first branch have both seen.
    base: State,
    tags: Vec<(PartitionId, u64, Sequence)>,
    numbers: u64,
}

impl Run {
    pub fn new(seed: u64) -> Self {
        Self {
            random: StdRng::seed_from_u64(seed),
            family: Family::new(),
            copies: [(P, [(Sequence(1), (State::default(), 0))].into())].into(),
            base: State::default(),
            tags: Vec::new(),
            numbers: 0,
        }
    }

    fn now(&self, partition: PartitionId) -> State {
        self.copies[&partition]
            .values()
            .next_back()
            .expect("a state")
            .0
            .clone()
    }

    fn note(&mut self, partition: PartitionId, state: State) {
        let (sequence, millis) = (self.family.get(partition).sequence(), self.family.millis());
        self.copies
            .entry(partition)
            .or_default()
            .insert(sequence, (state, millis));
    }

    fn any<T: Clone>(&mut self, items: impl IntoIterator<Item = T>) -> Option<T> {
        let items = Vec::from_iter(items);
        (!items.is_empty()).then(|| items[self.random.random_range(0..items.len())].clone())
    }

    /// A state that is kept.
    fn point(&mut self, partition: PartitionId) -> Option<(Sequence, State)> {
        let floor = self.family.get(partition).history_status().floor;
        let kept = self.copies[&partition]
            .range(floor..)
            .map(|(at, it)| (*at, it.0.clone()));
        self.any(Vec::from_iter(kept))
    }

    fn op(
        &mut self,
        partition: PartitionId,
        state: &mut State,
        used: &mut BTreeSet<String>,
    ) -> Option<Op> {
        let (name, to) = (self.any(NAMES)?.to_owned(), self.any(NAMES)?.to_owned());
        // A removal does not see what its own command adds.
        used.insert(name.clone()).then_some(())?;
        let (ends, context) = (
            (name.clone(), to.clone()),
            self.family.get(partition).context(),
        );
        self.numbers += 1;
        let number = self.numbers as u32;
        Some(match self.random.random_range(0..10) {
            0..3 => {
                state.memories.insert(name.clone(), (number, None));
                let mut memory = remember(&name, Some(vector(number)));
                memory.content = number.to_string();
                Op::Remember(memory)
            }
            3..5 => {
                state.memories.get_mut(&name)?.1 = Some(number.into());
                let mut update = Update::new(id(&name));
                update
                    .set_properties
                    .insert("k".into(), Value::Integer(number.into()));
                Op::Update(update)
            }
            5..8 => {
                state.memories.get(&name)?;
                let weight = self.random.random_range(1..=8);
                state.observe(self.numbers, (ends, weight));
                assert_eq!(unit(weight as f64 / 8.0).bits(), weight << 29);
                associate(&name, &to, weight as f64 / 8.0)
            }
            8 => {
                state.observations.retain(|_, it| it.0 != ends);
                dissociate(&name, &to, context)
            }
            _ => {
                state.memories.remove(&name);
                state.observations.retain(|_, it| it.0.0 != name);
                forget(&name, context)
            }
        })
    }

    /// Some operations that fit the partition, which the model takes as applied.
    pub fn ops(&mut self, partition: PartitionId) -> Vec<Op> {
        let (mut state, mut used) = (self.now(partition), BTreeSet::new());
        let ops = Vec::from_iter((0..3).filter_map(|_| self.op(partition, &mut state, &mut used)));
        self.note(partition, state);
        ops
    }

    pub fn step(&mut self) {
        let partition = self
            .any(Vec::from_iter(self.copies.keys().copied()))
            .expect("a partition");
        let mut state = self.now(partition);
        match self.random.random_range(0..40) {
            0..24 => {
                let mut used = BTreeSet::new();
                let ops = (0..3)
                    .filter_map(|_| self.op(partition, &mut state, &mut used))
                    .collect();
                self.family.write(partition, ops);
            }
            24..26 => {
                let (pin, at) = self.family.pin(partition, None);
                self.tags.push((partition, pin, at));
            }
            26 if !self.tags.is_empty() => {
                let (of, pin, _) = self.tags.remove(0);
                self.family.command(of, HistoryCommand::Unpin { pin });
                return;
            }
            27 if self.copies.len() < 4 => return self.fork(partition),
            28..32 if self.copies.len() > 1 => return self.merge(),
            32 => state = self.revert(partition, state),
            33..35 => {
                let retention_millis = self.random.random_range(0..20);
                self.family
                    .command(partition, HistoryCommand::Trim { retention_millis });
            }
            35 => {
                let key = |(from, to): &Ends| EdgeKey::of(&id(from), &id(to), &relation("r"));
                let edges = state.seen().edges.keys().map(key).collect();
                let frontier = self.family.get(partition).context();
                self.family
                    .apply(partition, &PartitionCommand::Fold { frontier, edges });
            }
            36 => return self.family.reopen(),
            37 => return self.family.move_away(),
            _ => return self.family.run_jobs(),
        }
        self.note(partition, state);
    }

    fn fork(&mut self, parent: PartitionId) {
        let Some((at, state)) = self.point(parent) else {
            return;
        };
        let branch = self.family.fork(parent, Some(at));
        if branch == MERGED {
            self.base = state.clone();
        }
        self.note(branch, state);
    }

    fn merge(&mut self) {
        let (source, target) = self.any([(P, MERGED), (MERGED, P)]).expect("a direction");
        let (theirs, mut ours) = (self.now(source), self.now(target));
        // The node drops such edges, and a merge keeps the edges of a memory that it keeps.
        let is_whole = |state: &State| {
            state
                .observations
                .values()
                .all(|it| state.memories.contains_key(&it.0.0))
        };
        ours.merge(&self.base, &theirs);
        if !is_whole(&ours) {
            return;
        }
        let policy = Policy {
            rules: vec![("*".into(), Choice::Theirs)],
            ..Policy::default()
        };
        assert_eq!(
            self.family
                .merge(source, target, policy.clone())
                .open_conflicts,
            0
        );
        let again = self.family.merge(source, target, policy);
        assert_eq!((again.memories, again.edges), (0, 0));
        self.base = theirs;
        self.note(target, ours);
    }

    fn revert(&mut self, partition: PartitionId, mut state: State) -> State {
        let Some((to, then)) = self.point(partition) else {
            return state;
        };
        self.family.revert(partition, to);
        // Restored evidence is new evidence, unless the edge has not changed.
        let of = |state: &State, ends: &Ends| {
            Vec::from_iter(
                state
                    .observations
                    .iter()
                    .filter(|it| it.1.0 == *ends)
                    .map(|it| *it.0),
            )
        };
        let all = BTreeSet::from_iter(
            state
                .seen()
                .edges
                .into_keys()
                .chain(then.seen().edges.into_keys()),
        );
        let before = self.family.get(partition).sequence();
        let rewritten = self.family.changes(
            partition,
            *self.copies[&partition].keys().next_back().expect("one"),
        );
        for ends in all {
            let key = EdgeKey::of(&id(&ends.0), &id(&ends.1), &relation("r"));
            if rewritten.iter().any(|(it, _)| {
                it.sequence <= before
                    && matches!(&it.event, Event::Edge { key: of, .. } if *of == key)
            }) {
                state.observations.retain(|_, it| it.0 != ends);
                for number in of(&then, &ends) {
                    self.numbers += 1;
                    state.observe(self.numbers, then.observations[&number].clone());
                }
            }
        }
        state.memories.clone_from(&then.memories);
        assert_eq!(state.seen(), then.seen());
        state
    }

    fn check(&mut self) {
        for partition in Vec::from_iter(self.copies.keys().copied()) {
            let (open, now) = (self.family.get(partition).clone(), self.now(partition));
            check_reads(&open, &now);
            let (status, seen) = (open.status(), now.seen());
            assert_eq!(
                (status.memories, status.edges),
                (seen.memories.len() as u64, seen.edges.len() as u64)
            );
            let floor = open.history_status().floor;
            assert!(
                self.tags
                    .iter()
                    .all(|(of, _, at)| *of != partition || *at >= floor)
            );
            assert!(matches!(
                open.as_of(Sequence(floor.0 - 1), 0),
                Err(HistoryError::Expired)
            ));
            if let Some((at, then)) = self.point(partition) {
                check_reads(&open.as_of(at, 0).expect("is kept"), &then);
                self.check_replay(partition, at, then.seen());
                self.check_diff((partition, at), then.seen());
                let by_time = open.sequence_at(self.copies[&partition][&at].1);
                if let Ok(by_time) = by_time {
                    check_reads(&open.as_of(by_time, 0).expect("is kept"), &then);
                }
            }
        }
        self.family.assert_scrubs();
    }

    fn check_replay(&self, partition: PartitionId, at: Sequence, mut seen: Seen) {
        for (change, embedding) in self.family.changes(partition, at) {
            match &change.event {
                Event::Memory { before, after, .. } => {
                    let id = &before.iter().chain(after).next().expect("a version").id;
                    assert_eq!(before.is_some(), seen.memories.contains_key(id.as_str()));
                    seen.set_memory(id, after.as_ref().map(|it| fields(it, embedding.as_ref())));
                }
                Event::Edge { key, after, .. } => seen.set_edge(key, after.as_ref()),
                Event::Conflict { .. } => {}
            }
        }
        assert_eq!(seen, self.now(partition).seen());
    }

    fn check_diff(&mut self, base: (PartitionId, Sequence), mut seen: Seen) {
        let other = self
            .any(Vec::from_iter(self.copies.keys().copied()))
            .expect("a partition");
        let Some((at, target)) = self.point(other) else {
            return;
        };
        let mut next = Some(DiffPlace::default());
        while let Some(from) = next {
            let page = self
                .family
                .get(other)
                .diff(base, (other, at), from)
                .expect("is kept");
            for difference in &page.differences {
                match difference {
                    Difference::Memory { base, target } => {
                        let id = &base.iter().chain(target).next().expect("a side").memory.id;
                        let [base, target] = [base, target].map(|it| {
                            it.as_ref()
                                .map(|it| fields(&it.memory, it.embedding.as_ref()))
                        });
                        assert_eq!(base.as_ref(), seen.memories.get(id.as_str()), "each once");
                        seen.set_memory(id, target);
                    }
                    Difference::Edge { key, target, .. } => seen.set_edge(key, target.as_ref()),
                }
            }
            next = page.next;
        }
        assert_eq!(seen, target.seen());
    }
}

#[test]
fn history_agrees_with_a_model_of_full_copies() {
    let mut trimmed = 0;
    for seed in 0..u64::from(crate::cases::cases(100).cases) {
        let mut run = Run::new(seed);
        for step in 0..160 {
            run.step();
            if step % 4 == 0 {
                let checked =
                    std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| run.check()));
                assert!(checked.is_ok(), "seed {seed}, step {step}");
            }
        }
        trimmed += usize::from(run.family.get(P).history_status().floor > Sequence(1));
    }
    assert!(trimmed > 10, "{trimmed}");
}
