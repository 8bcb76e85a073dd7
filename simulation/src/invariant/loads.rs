//! A bulk load is whole (ADR 0059): a partition has all of its rows, with the very weights, or none; one
//! that was said to be filled stays so; and none takes a load after a client has written to it.
//!
//! An export is no snapshot: each page is read from the newest state. A load whose outcome is not known
//! can be taken in between two pages, so which edges are there is judged only when nothing can come any
//! more.
//!
//! Broken by: tables that a replica lacks or takes in part; a load applied twice, or over what clients
//! wrote; a proposal before a majority has the tables, when the others die.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::types::{HashSlot, SlotRange};

use super::acknowledged::dropped_spaces;
use super::{Ended, Findings};
use crate::history::{Answer, Contents, Op, Outcome, Record, Rows};

/// A space that one client loads.
struct Loaded<'a> {
    rows: &'a Rows,
    slots: Vec<SlotRange>,
    /// Partitions that were said to be filled, or seen so.
    filled: BTreeSet<usize>,
}

impl Loaded<'_> {
    fn home(&self, id: &str) -> usize {
        let slot = HashSlot::of(id);
        let owner = self.slots.iter().position(|range| range.contains(slot));
        owner.unwrap_or(0)
    }
}

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let dropped = dropped_spaces(ended.records);
    let mut spaces: BTreeMap<&str, Loaded<'_>> = BTreeMap::new();
    let mut written: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for record in ended.records {
        let space = record.space.as_str();
        match (&record.op, &record.outcome) {
            // Before the first load only: it must not be taken any more.
            (Op::Remember { id, .. }, Outcome::Acked { .. }) if !spaces.contains_key(space) => {
                written.entry(space).or_default().insert(id);
            }
            (Op::BulkLoad { load, partitions }, outcome) => {
                let loaded = spaces.entry(space).or_insert_with(|| Loaded {
                    rows: load,
                    slots: SlotRange::split_evenly(*partitions),
                    filled: BTreeSet::new(),
                });
                if let Outcome::Acked {
                    answer: Answer::BulkLoaded(filled),
                    ..
                } = outcome
                {
                    let now = (0..filled.len()).filter(|partition| filled[*partition]);
                    loaded.filled.extend(now);
                    let before = written.get(space).into_iter().flatten();
                    for id in before.filter(|id| loaded.filled.contains(&loaded.home(id))) {
                        let what = format!("{id} was there before: {}", line(record));
                        findings.report_at(record.completed_at, what);
                    }
                }
            }
            (
                Op::Export,
                Outcome::Acked {
                    answer: Answer::Exported(contents),
                    ..
                },
            ) if !dropped.contains(space) || record.invoked < ended.audit => {
                let Some(loaded) = spaces.get_mut(space) else {
                    continue;
                };
                for what in differences(loaded, contents) {
                    findings.report_at(record.completed_at, format!("{space}: {what}"));
                }
            }
            _ => {}
        }
    }
}

/// A load without its rows.
fn line(record: &Record) -> String {
    let (space, from, to) = (&record.space, record.invoked_at, record.completed_at);
    format!("{space} was loaded from {from:?} to {to:?}")
}

/// What an export should not show. It may be the first to say that a partition is filled.
fn differences(loaded: &mut Loaded<'_>, contents: &Contents) -> Vec<String> {
    let mut found = Vec::new();
    let Contents { memories, edges } = contents;
    let memories = memories.iter().map(|seen| (seen.id.as_str(), &seen.value));
    let memories: BTreeMap<&str, &String> = memories.collect();
    let all = loaded.rows.memories.iter();
    let mut there: BTreeMap<usize, bool> = BTreeMap::new();
    for (id, value) in all {
        let partition = loaded.home(id);
        let seen = memories.get(id.as_str()).copied();
        if seen.is_some_and(|seen| seen != value) {
            found.push(format!("{id} is {seen:?}, it was loaded as {value:?}"));
        }
        let is_there = seen.is_some();
        if *there.entry(partition).or_insert(is_there) != is_there {
            found.push(format!(
                "partition {partition} has a part of its rows: {id}"
            ));
        }
        if !is_there && loaded.filled.contains(&partition) {
            found.push(format!("partition {partition} was filled, {id} is gone"));
        }
    }
    let seen: BTreeMap<_, _> = edges.iter().map(|seen| (&seen.edge, seen)).collect();
    if seen.len() != edges.len() {
        found.push("an edge is there twice".to_owned());
    }
    let is_settled = there.keys().all(|at| loaded.filled.contains(at));
    for row in &loaded.rows.edges {
        // An edge is hidden while one of its ends is missing.
        let ends = [&row.edge.from, &row.edge.to];
        let is_visible = ends.iter().all(|end| memories.contains_key(end.as_str()));
        let seen = seen.get(&row.edge).copied();
        let is_wrong = seen.is_some_and(|seen| seen != row);
        if is_wrong || is_settled && seen.is_some() != is_visible {
            found.push(format!("there is {seen:?}, loaded was {row:?}"));
        }
    }
    let now = there.into_iter().filter(|(_, is_there)| *is_there);
    loaded.filled.extend(now.map(|(partition, _)| partition));
    found
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::trial::judged;
    use super::*;
    use crate::history::{EdgeName, EdgeSeen, MemorySeen, build};

    fn rows() -> Rows {
        let edge = EdgeSeen {
            edge: EdgeName {
                from: "a".into(),
                to: "b".into(),
                relation: "r".into(),
            },
            weight: 3,
            evidence: 4,
        };
        let memory = |id: &str| (id.to_owned(), format!("of {id}"));
        Rows {
            id: [1; 16],
            memories: vec![memory("a"), memory("b")],
            edges: vec![edge],
        }
    }

    fn load(at: u64, outcome: Option<bool>) -> Record {
        let op = Op::BulkLoad {
            load: Arc::new(rows()),
            partitions: 1,
        };
        match outcome {
            Some(filled) => build::acked(0, (at, at), op, Answer::BulkLoaded(vec![filled]), 0),
            None => build::unknown(0, at, op),
        }
    }

    fn read(at: u64, ids: &[&str], edges: Vec<EdgeSeen>) -> Record {
        let seen = |id: &&str| MemorySeen {
            id: (*id).to_owned(),
            value: format!("of {id}"),
            embedding: Vec::new(),
        };
        let memories = ids.iter().map(seen).collect();
        let contents = Contents { memories, edges };
        build::acked(0, (at, at), Op::Export, Answer::Exported(contents), 0)
    }

    fn found(records: &[Record]) -> usize {
        judged(judge, records).len()
    }

    #[test]
    fn all_is_there_or_nothing() {
        let all = || read(5, &["a", "b"], rows().edges);
        assert_eq!(found(&[load(1, Some(true)), all()]), 0);
        assert_eq!(found(&[load(1, None), all()]), 0);
        assert_eq!(found(&[load(1, None), read(5, &[], Vec::new())]), 0);
        assert_eq!(found(&[load(1, None), read(5, &["a"], Vec::new())]), 1);
        let without_edges = |at| read(at, &["a", "b"], Vec::new());
        assert_eq!(found(&[load(1, Some(true)), without_edges(5)]), 1);
        let gone = [load(1, Some(true)), read(5, &[], Vec::new())];
        assert_eq!(found(&gone), 2, "both memories");
    }

    #[test]
    fn a_load_may_be_taken_between_two_pages() {
        let edges_only = read(5, &[], rows().edges);
        let without_edges = |at| read(at, &["a", "b"], Vec::new());
        assert_eq!(found(&[load(1, None), edges_only.clone()]), 0);
        assert_eq!(found(&[load(1, None), without_edges(5)]), 0);
        let again = [load(1, None), without_edges(5), without_edges(6)];
        assert_eq!(found(&again), 1, "it was there before the second");
        let gone = [load(1, None), without_edges(5), read(6, &[], Vec::new())];
        assert_eq!(found(&gone), 2, "both memories");
        assert_eq!(found(&[load(1, Some(true)), edges_only]), 3);
    }

    #[test]
    fn weights_are_those_that_were_loaded() {
        let mut edges = rows().edges;
        edges[0].weight += 1;
        let wrong = read(5, &["a", "b"], edges);
        assert_eq!(found(&[load(1, Some(true)), wrong]), 1);
        let twice = [rows().edges, rows().edges].concat();
        let twice = read(5, &["a", "b"], twice);
        assert_eq!(found(&[load(1, Some(true)), twice]), 1);
    }

    #[test]
    fn what_was_written_to_takes_no_load() {
        let answer = Answer::Written { version: 1 };
        let write = build::acked(0, (1, 2), build::write("c", "x"), answer, 1);
        assert_eq!(found(&[write.clone(), load(3, Some(true))]), 1);
        assert_eq!(found(&[write.clone(), load(3, Some(false))]), 0);
        assert_eq!(found(&[load(1, Some(true)), write]), 0);
    }
}
