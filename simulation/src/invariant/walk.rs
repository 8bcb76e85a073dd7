//! Walks agree with a plain search over the graph that the operations make
//! (one answer on any layout): what can be reached by edges that were acknowledged and not
//! taken away is reached, in no more hops than that takes; what is reached can be, by edges that may
//! have been there.
//!
//! A walk reads its partitions round after round, while others write. So there are two graphs: the sure
//! one, of what was there from the question to the answer, and the possible one, of what may have been
//! there at some moment in between. All evidence of an edge has one weight, so that is known. Broken by:
//! partitions that are not asked; replicas that are behind; a memory that is walked through although it
//! is gone; a better path that is not taken.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::types::Unit;

use super::edges::{by_majority, is_covered, surely_covers};
use super::evidence::{Stories, stories};
use super::{Ended, Findings};
use crate::history::{Answer, Direction, Level, Op, PathStep, Record};

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let is_walk = |record: &&Record| {
        let answer = record.answer();
        matches!(
            answer,
            Some(Answer::Members { .. } | Answer::Path { .. } | Answer::Reached { .. })
        )
    };
    let walks: Vec<&Record> = ended.records.iter().filter(is_walk).collect();
    if walks.is_empty() {
        return;
    }
    let stories = stories(ended.records);
    for walk in walks {
        let graphs = Graphs::new(ended.records, &stories, walk);
        let wrong = match (&walk.op, walk.answer()) {
            (
                Op::Neighborhood {
                    ids,
                    direction,
                    hops,
                    ..
                },
                Some(Answer::Members {
                    members,
                    missing,
                    truncated,
                }),
            ) => {
                let cut = truncated.then(|| "it was cut".to_owned());
                let asked = (ids.as_slice(), *direction, hops.unwrap_or(u32::MAX));
                cut.or_else(|| graphs.judge_members(asked, members, missing))
            }
            (Op::FindPath { .. }, Some(answer)) => graphs.judge_path(&walk.op, answer),
            (Op::Reaches { from, to, .. }, Some(Answer::Reached { reaches, missing })) => graphs
                .judge_missing(missing)
                .or_else(|| graphs.judge_reach(from, to, *reaches)),
            _ => None,
        };
        if let Some(wrong) = wrong {
            findings.report_at(walk.completed_at, format!("{wrong}: {}", walk.line()));
        }
    }
}

/// (from, to, relation) and weight, with the memories that there are.
#[derive(Default)]
struct Graph<'a> {
    memories: BTreeSet<&'a str>,
    edges: BTreeMap<(&'a str, &'a str, &'a str), u64>,
}

struct Graphs<'a> {
    sure: Graph<'a>,
    possible: Graph<'a>,
}

/// How a memory is reached best.
#[derive(Clone, Copy, PartialEq)]
struct Reached {
    hops: u32,
    strength: f64,
}

impl<'a> Graphs<'a> {
    fn new(records: &'a [Record], stories: &Stories<'a>, walk: &Record) -> Self {
        let (mut sure, mut possible) = (Graph::default(), Graph::default());
        // Only of a walk through what is now it is known what it must see.
        let is_of_now = match &walk.op {
            Op::Neighborhood { level, .. }
            | Op::FindPath { level, .. }
            | Op::Reaches { level, .. } => *level == Level::Linearizable,
            _ => false,
        };
        for (id, story) in memories(records, &walk.space) {
            if is_of_now && story.is_sure(walk) {
                sure.memories.insert(id);
            }
            if story.is_possible(walk, is_of_now) {
                possible.memories.insert(id);
            }
        }
        for ((_, edge), story) in stories
            .iter()
            .filter(|((space, _), _)| *space == walk.space)
        {
            let key = (edge.from.as_str(), edge.to.as_str(), edge.relation.as_str());
            for contribution in story.contributions.values() {
                let record = contribution.record;
                let known = by_majority(contribution) && record.is_before(walk);
                if is_of_now && known && !is_covered(story, record, walk) {
                    sure.edges.insert(key, contribution.weight);
                }
                let mut removals = story.removals.iter();
                let is_gone = is_of_now
                    && removals.any(|it| surely_covers(it, contribution) && it.is_before(walk));
                if record.may_have_happened() && !walk.is_before(record) && !is_gone {
                    possible.edges.insert(key, contribution.weight);
                }
            }
        }
        Self { sure, possible }
    }

    fn judge_missing(&self, missing: &[String]) -> Option<String> {
        let mut missing = missing.iter();
        let there = missing.find(|id| self.sure.memories.contains(id.as_str()));
        there.map(|id| format!("{id} is there"))
    }

    fn judge_members(
        &self,
        (ids, direction, hops): (&[String], Direction, u32),
        members: &[(String, u32)],
        missing: &[String],
    ) -> Option<String> {
        let wanted = self.sure.reach(ids, direction, hops);
        let possible = self.possible.reach(ids, direction, hops);
        let found: BTreeMap<&str, u32> =
            members.iter().map(|(id, at)| (id.as_str(), *at)).collect();
        if found.len() < members.len() {
            return Some("a memory is there twice".into());
        }
        let late = wanted.iter().find_map(|(id, best)| match found.get(id) {
            None => Some(format!(
                "{id} is reached in {} hops, and not there",
                best.hops
            )),
            Some(at) if *at > best.hops => Some(format!("{id} is reached in {} hops", best.hops)),
            Some(_) => None,
        });
        let strange = found.iter().find_map(|(id, at)| match possible.get(id) {
            None => Some(format!("nothing leads to {id}")),
            Some(best) if *at < best.hops => Some(format!("{id} takes {} hops", best.hops)),
            Some(_) => None,
        });
        self.judge_missing(missing).or(late).or(strange)
    }

    fn judge_reach(&self, from: &str, to: &str, reaches: bool) -> Option<String> {
        let leads_there = |graph: &Graph<'_>| {
            let reached = graph.reach(&[from.to_owned()], Direction::Out, u32::MAX);
            reached.contains_key(to)
        };
        match reaches {
            true => (!leads_there(&self.possible)).then(|| "there is no path".into()),
            false => leads_there(&self.sure).then(|| "there is a path".into()),
        }
    }

    fn judge_path(&self, op: &Op, answer: &Answer) -> Option<String> {
        let (
            Op::FindPath {
                from,
                to,
                direction,
                hops,
                strongest,
                ..
            },
            Answer::Path {
                steps,
                strength,
                missing,
            },
        ) = (op, answer)
        else {
            return None;
        };
        if let Some(wrong) = self.judge_missing(missing) {
            return Some(wrong);
        }
        let reached = self
            .sure
            .reach(std::slice::from_ref(from), *direction, *hops);
        let best = reached.get(to.as_str());
        let (Some(first), Some(last)) = (steps.first(), steps.last()) else {
            return best.map(|best| format!("there is a path of {} hops", best.hops));
        };
        let length = steps.len() as u32 - 1;
        if (&first.id, &last.id) != (from, to) || first.by.is_some() || length > *hops {
            return Some("it does not lead there".into());
        }
        let mut product = 1.0;
        for step in steps.windows(2) {
            match self.possible.weight(&step[0].id, &step[1], *direction) {
                Some(weight) => product *= weight,
                None => {
                    return Some(format!(
                        "nothing leads from {} to {:?}",
                        step[0].id, step[1]
                    ));
                }
            }
        }
        if product != *strength {
            return Some(format!("its strength is {product}"));
        }
        // No way of so many hops is stronger, where none has fewer.
        let shortest = || {
            let from = std::slice::from_ref(from);
            let reached = self.sure.reach(from, *direction, length);
            let best = reached.get(to.as_str());
            best.is_some_and(|best| best.strength > *strength)
        };
        let better = best.filter(|best| match strongest {
            true => best.strength > *strength,
            false => best.hops < length || shortest(),
        });
        better.map(|best| {
            let Reached { hops, strength } = best;
            format!("there is one of {hops} hops, and one of the strength {strength}")
        })
    }
}

impl<'a> Graph<'a> {
    /// The edges that may be followed from a memory, by where they lead.
    fn ways(&self, direction: Direction) -> BTreeMap<&'a str, Vec<(&'a str, f64)>> {
        let mut ways: BTreeMap<&str, Vec<(&str, f64)>> = BTreeMap::new();
        for ((from, to, _), weight) in &self.edges {
            let weight = share(*weight);
            if direction != Direction::In {
                ways.entry(from).or_default().push((to, weight));
            }
            if direction != Direction::Out {
                ways.entry(to).or_default().push((from, weight));
            }
        }
        ways
    }

    /// Fewest hops and greatest strength of everything within so many hops.
    fn reach(&self, ids: &[String], direction: Direction, hops: u32) -> BTreeMap<&'a str, Reached> {
        let ways = self.ways(direction);
        let starts = self
            .memories
            .iter()
            .filter(|id| ids.iter().any(|it| it == **id));
        let mut layer: BTreeMap<&str, f64> = starts.map(|id| (*id, 1.0)).collect();
        let mut reached: BTreeMap<&str, Reached> = BTreeMap::new();
        // No best path is longer than there are memories.
        for at in 0..=hops.min(self.memories.len() as u32) {
            let mut next: BTreeMap<&str, f64> = BTreeMap::new();
            for (id, strength) in layer {
                match reached.get_mut(id) {
                    Some(best) if strength <= best.strength => continue,
                    Some(best) => best.strength = strength,
                    None => drop(reached.insert(id, Reached { hops: at, strength })),
                }
                for (to, weight) in ways.get(id).into_iter().flatten() {
                    if self.memories.contains(to) {
                        let held = next.entry(to).or_insert(0.0);
                        *held = held.max(strength * weight);
                    }
                }
            }
            layer = next;
        }
        reached
    }

    /// The weight of the edge that led to a step, if there is one.
    fn weight(&self, from: &str, step: &PathStep, direction: Direction) -> Option<f64> {
        let (relation, weight, reversed) = step.by.as_ref()?;
        let (from, to) = match reversed {
            true => (step.id.as_str(), from),
            false => (from, step.id.as_str()),
        };
        let allowed = match direction {
            Direction::Out => !reversed,
            Direction::In => *reversed,
            Direction::Both => true,
        };
        let there = self.memories.contains(from) && self.memories.contains(to);
        let known = self.edges.get(&(from, to, relation.as_str()));
        (allowed && there && known == Some(weight)).then(|| share(*weight))
    }
}

fn share(weight: u64) -> f64 {
    weight as f64 / Unit::ONE.bits() as f64
}

/// What happened to a memory.
#[derive(Default)]
struct Story<'a> {
    writes: Vec<&'a Record>,
    forgets: Vec<&'a Record>,
}

fn memories<'a>(records: &'a [Record], space: &str) -> BTreeMap<&'a str, Story<'a>> {
    let mut memories: BTreeMap<&str, Story<'_>> = BTreeMap::new();
    for record in records.iter().filter(|record| record.space == space) {
        match &record.op {
            Op::Remember { id, .. } => memories.entry(id).or_default().writes.push(record),
            Op::Forget { id, .. } => memories.entry(id).or_default().forgets.push(record),
            _ => {}
        }
    }
    memories
}

impl Story<'_> {
    /// It was there from the question to the answer.
    fn is_sure(&self, walk: &Record) -> bool {
        let stays = |write: &&Record| {
            let mut forgets = self.forgets.iter();
            !forgets.any(|it| it.may_have_happened() && !it.is_before(write) && !walk.is_before(it))
        };
        let mut writes = self.writes.iter();
        writes.any(|write| write.is_acked() && write.is_before(walk) && stays(write))
    }

    /// It may have been there at some moment in between.
    fn is_possible(&self, walk: &Record, is_of_now: bool) -> bool {
        let is_gone = |write: &Record| {
            let mut forgets = self.forgets.iter();
            let surely = |it: &&Record| it.is_acked() && write.is_before(it) && it.is_before(walk);
            is_of_now && forgets.any(surely)
        };
        let mut writes = self.writes.iter();
        writes.any(|write| write.may_have_happened() && !walk.is_before(write) && !is_gone(write))
    }
}

#[cfg(test)]
mod tests {
    use super::super::evidence::confidence;
    use super::super::trial::judged;
    use super::*;
    use crate::history::{EdgeName, build};

    const HALF: u64 = 1 << 31;

    /// a -> b -> c, each half as strong as can be, and nothing else about d.
    fn graph() -> Vec<Record> {
        let wrote = |(at, id): (u64, &str)| {
            let answer = Answer::Written { version: at };
            build::acked(0, (at, at), build::write(id, id), answer, at)
        };
        let mut records: Vec<Record> = [(1, "a"), (2, "b"), (3, "c"), (4, "d")].map(wrote).into();
        records.push(joined(5, "a", "b"));
        records.push(joined(6, "b", "c"));
        records
    }

    fn joined(at: u64, from: &str, to: &str) -> Record {
        let edge = EdgeName {
            from: from.into(),
            to: to.into(),
            relation: "r".into(),
        };
        let op = Op::Contribute {
            edge,
            weight: HALF,
            confidence: confidence(1),
            local: false,
        };
        build::acked(0, (at, at), op, Answer::EdgeChanged { majority: true }, at)
    }

    fn found(changes: &[Record], op: Op, answer: Answer) -> usize {
        let mut records = graph();
        records.extend_from_slice(changes);
        records.push(build::acked(1, (20, 30), op, answer, 9));
        judged(judge, &records).len()
    }

    fn around(changes: &[Record], direction: Direction, members: &[(&str, u32)]) -> usize {
        let op = Op::Neighborhood {
            ids: vec!["b".into()],
            direction,
            hops: Some(1),
            level: Level::Linearizable,
        };
        let members = members.iter().map(|(id, hops)| ((*id).to_owned(), *hops));
        let answer = Answer::Members {
            members: members.collect(),
            missing: Vec::new(),
            truncated: false,
        };
        found(changes, op, answer)
    }

    #[test]
    fn a_memory_reaches_what_its_edges_lead_to() {
        let wrong = |to: &str, reaches| {
            let op = Op::Reaches {
                from: "a".into(),
                to: to.into(),
                level: Level::Linearizable,
            };
            let missing = Vec::new();
            found(&[], op, Answer::Reached { reaches, missing })
        };
        assert_eq!([wrong("c", true), wrong("d", false)], [0, 0]);
        assert_eq!([wrong("c", false), wrong("d", true)], [1, 1]);
    }

    #[test]
    fn neighbourhoods_are_what_the_edges_say() {
        use Direction::{Both, In, Out};
        assert_eq!(around(&[], Out, &[("b", 0), ("c", 1)]), 0);
        assert_eq!(around(&[], In, &[("b", 0), ("a", 1)]), 0);
        assert_eq!(around(&[], Both, &[("b", 0), ("a", 1), ("c", 1)]), 0);
        assert_eq!(around(&[], Both, &[("b", 0), ("c", 1)]), 1, "a is missing");
        assert_eq!(around(&[], Out, &[("b", 0), ("c", 1), ("d", 1)]), 1);
        assert_eq!(around(&[], Out, &[("b", 0), ("c", 0)]), 1, "it takes a hop");
    }

    #[test]
    fn what_changes_meanwhile_may_be_seen_or_not() {
        let both = [("b", 0), ("c", 1), ("d", 1)];
        let late = Record {
            completed: crate::history::Stamp(40),
            ..joined(25, "b", "d")
        };
        let late = std::slice::from_ref(&late);
        assert_eq!(around(late, Direction::Out, &both), 0);
        assert_eq!(around(late, Direction::Out, &both[..2]), 0);
        let before = [joined(10, "b", "d")];
        assert_eq!(around(&before, Direction::Out, &both[..2]), 1);
        let op = Op::Forget {
            id: "c".into(),
            purge: false,
        };
        let gone = [build::acked(
            0,
            (8, 9),
            op,
            Answer::Forgotten { existed: true },
            9,
        )];
        assert_eq!(around(&gone, Direction::Out, &[("b", 0)]), 0);
        assert_eq!(around(&gone, Direction::Out, &both[..2]), 1);
    }

    fn path(changes: &[Record], ids: &[&str], strength: f64) -> usize {
        let op = Op::FindPath {
            from: "a".into(),
            to: "c".into(),
            direction: Direction::Out,
            hops: 4,
            strongest: false,
            level: Level::Linearizable,
        };
        let step = |(at, id): (usize, &&str)| PathStep {
            id: (*id).to_owned(),
            by: (at > 0).then(|| ("r".to_owned(), HALF, false)),
        };
        let answer = Answer::Path {
            steps: ids.iter().enumerate().map(step).collect(),
            strength,
            missing: Vec::new(),
        };
        found(changes, op, answer)
    }

    #[test]
    fn paths_are_there_and_the_best() {
        assert_eq!(path(&[], &["a", "b", "c"], 0.25), 0);
        assert_eq!(path(&[], &["a", "b", "c"], 0.5), 1);
        assert_eq!(path(&[], &["a", "c"], 0.5), 1, "there is no such edge");
        assert_eq!(path(&[], &[], 0.0), 1, "there is a path");
        let shorter = [joined(10, "a", "c")];
        assert_eq!(path(&shorter, &["a", "b", "c"], 0.25), 1);
        assert_eq!(path(&shorter, &["a", "c"], 0.5), 0);
    }
}
