//! A backup is of one state, and a restore gives it back (ADR 0010): what a partition's backup holds is
//! what the partition held at the sequence that it states, and a space that was made from a backup holds
//! each of its memories once, and each of its edges with the same evidence.
//!
//! Each memory of a backup is judged as a read of it at that sequence, each edge by the sequences at
//! which its evidence was acknowledged. Broken by: a backup that goes on in another view than it began
//! in; a chunk taken for one that is known; a view of a replica that has not caught up; a restore that
//! loses a batch or applies one twice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::edges::{by_majority, check_weight, is_covered, surely_covers};
use super::evidence::{Contribution, EdgeStory, Stories, counts, stories};
use super::linearizable::{Register, registers};
use super::recall::stored;
use super::{Ended, Findings};
use crate::history::{Answer, Contents, EdgeSeen, MemorySeen, Op, Record};

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    judge_restores(ended.records, findings);
    let is_backup = |record: &&Record| matches!(record.answer(), Some(Answer::BackedUp { .. }));
    let backups: Vec<&Record> = ended.records.iter().filter(is_backup).collect();
    if backups.is_empty() {
        return;
    }
    let all: Vec<&Record> = ended.records.iter().collect();
    let known = Known {
        records: ended.records,
        registers: registers(&all),
        stories: stories(ended.records),
    };
    for backup in backups {
        known.judge(backup, findings);
    }
}

/// What the operations say.
struct Known<'a> {
    records: &'a [Record],
    registers: BTreeMap<(&'a str, &'a str), Register<'a>>,
    stories: Stories<'a>,
}

impl Known<'_> {
    fn judge(&self, backup: &Record, findings: &mut Findings<'_>) {
        let (Op::BackUp { partition }, Some(Answer::BackedUp { sequence, contents })) =
            (&backup.op, backup.answer())
        else {
            return;
        };
        let at = (*partition, *sequence);
        let mut wrong = |what: String| {
            let line = backup.line();
            findings.report_at(backup.completed_at, format!("{what}: {line}"));
        };
        if let Some((seen, earlier)) = self.seen_before(backup, *partition)
            && seen > *sequence
        {
            wrong(format!(
                "the partition was at {seen} already ({})",
                earlier.line()
            ));
        }
        if let Some(twice) = twice(contents) {
            wrong(format!("{twice} is there twice"));
        }
        self.judge_memories(backup, at, contents, findings);
        self.judge_edges(backup, at, contents, findings);
    }

    /// The greatest sequence of a partition that somebody had heard of before a question.
    fn seen_before(&self, backup: &Record, partition: u64) -> Option<(u64, &Record)> {
        let earlier = self
            .records
            .iter()
            .filter(|record| record.is_before(backup));
        let seen = earlier.filter_map(|record| {
            let sequence = record.positions()?.get(&partition)?;
            Some((*sequence, record))
        });
        seen.max_by_key(|(sequence, _)| *sequence)
    }

    fn judge_memories(
        &self,
        backup: &Record,
        (partition, sequence): (u64, u64),
        contents: &Contents,
        findings: &mut Findings<'_>,
    ) {
        let memories = contents.memories.iter();
        let mut found: BTreeMap<&str, &MemorySeen> = memories
            .map(|memory| (memory.id.as_str(), memory))
            .collect();
        let here = self.registers.iter();
        for ((_, id), register) in here.filter(|((space, _), _)| *space == backup.space) {
            let found = found.remove(id);
            let home = home(register);
            if found.is_none() && home != Some(partition) {
                continue;
            }
            if found.is_some() && home.is_some_and(|home| home != partition) {
                let what = format!("{id} belongs to partition {home:?}: {}", backup.line());
                findings.report_at(backup.completed_at, what);
            }
            // What is wrong with the versions themselves is another invariant's find.
            let mut elsewhere = Vec::new();
            let mut ignored = Findings::new("versions", Duration::ZERO, &mut elsewhere);
            let versions = register.versions(&mut ignored);
            if let Some(memory) = found {
                judge_embedding(register, backup, memory, findings);
            }
            let found = found.map(|memory| {
                let mut known = versions.iter();
                let known = known.find(|(_, value)| **value == memory.value);
                (known.map(|(version, _)| *version), memory.value.as_str())
            });
            let found = match found {
                None => None,
                Some((Some(version), value)) => Some((version, value)),
                // Nobody heard of that write: it may be of any sequence.
                Some((None, value)) => {
                    judge_unheard(register, backup, value, findings);
                    continue;
                }
            };
            register.check_read(&versions, (backup, sequence), found, findings);
        }
        if let Some(id) = found.keys().next() {
            let what = format!("nobody wrote {id}: {}", backup.line());
            findings.report_at(backup.completed_at, what);
        }
    }

    fn judge_edges(
        &self,
        backup: &Record,
        (partition, sequence): (u64, u64),
        contents: &Contents,
        findings: &mut Findings<'_>,
    ) {
        let held = contents.memories.iter().map(|memory| memory.id.as_str());
        let held: BTreeSet<&str> = held.collect();
        let edges = contents.edges.iter().map(|seen| (&seen.edge, seen));
        let found: BTreeMap<_, &EdgeSeen> = edges.collect();
        for ((_, edge), story) in self
            .stories
            .iter()
            .filter(|((at, _), _)| *at == backup.space)
        {
            let source = self
                .registers
                .get(&(backup.space.as_str(), edge.from.as_str()));
            let home = source.and_then(|register| home(register));
            let seen = found.get(*edge).copied();
            if let Some(seen) = seen {
                check_weight(story, backup, seen, findings);
            } else if home != Some(partition) || !held.contains(edge.from.as_str()) {
                continue;
            }
            let evidence = seen.map_or(0, |seen| seen.evidence);
            for wrong in judge_edge(story, backup, (partition, sequence), evidence) {
                let what = format!("{edge:?}: {wrong}: {}", backup.line());
                findings.report_at(backup.completed_at, what);
            }
        }
    }
}

/// The partition that owns a memory, by the answer to one of its writes.
fn home(register: &Register<'_>) -> Option<u64> {
    let positions = register.writes.iter().filter_map(|write| write.positions());
    positions.flat_map(BTreeMap::keys).next().copied()
}

/// A memory is there with the embedding that it was written with, as the engine keeps it.
fn judge_embedding(
    register: &Register<'_>,
    backup: &Record,
    found: &MemorySeen,
    findings: &mut Findings<'_>,
) {
    let mut writes = register.writes.iter();
    let written = writes.find_map(|write| match &write.op {
        Op::Remember {
            value, embedding, ..
        } if *value == found.value => Some(embedding),
        _ => None,
    });
    if let Some(embedding) = written
        && stored(embedding) != found.embedding
    {
        let what = format!("{found:?} was written with {embedding:?}");
        findings.report_at(backup.completed_at, format!("{what}: {}", backup.line()));
    }
}

fn judge_unheard(
    register: &Register<'_>,
    backup: &Record,
    found: &str,
    findings: &mut Findings<'_>,
) {
    let wrote =
        |write: &&&Record| matches!(&write.op, Op::Remember { value, .. } if value == found);
    let write = register.writes.iter().find(wrote);
    let may_be = |write: &&Record| write.may_have_happened() && !backup.is_before(write);
    if !write.is_some_and(may_be) {
        let what = format!("nobody had written {found}: {}", backup.line());
        findings.report_at(backup.completed_at, what);
    }
}

/// What is wrong with the evidence of one edge.
fn judge_edge(
    story: &EdgeStory<'_>,
    backup: &Record,
    (partition, sequence): (u64, u64),
    evidence: u64,
) -> Vec<String> {
    let counts = counts(evidence);
    let mut wrong = Vec::new();
    for (number, contribution) in &story.contributions {
        let record = contribution.record;
        let count = counts[*number as usize];
        let at = acknowledged_at(contribution, partition);
        let is_due = at.is_some_and(|at| at <= sequence) && !is_covered(story, record, backup);
        if count > 1 {
            wrong.push(format!("counted {count} times: {}", record.line()));
        }
        if count == 0 && is_due {
            wrong.push(format!("lost: {}", record.line()));
        }
        if count > 0 && (is_later(contribution, sequence) || backup.is_before(record)) {
            wrong.push(format!("of a later state: {}", record.line()));
        }
        let removed = story.removals.iter().find(|removal| {
            let removed_at = removal.positions().and_then(|at| at.get(&partition));
            surely_covers(removal, contribution) && removed_at.is_some_and(|at| *at <= sequence)
        });
        if let Some(removal) = removed.filter(|_| count > 0) {
            wrong.push(format!(
                "removed, but there: {}; removed by {}",
                record.line(),
                removal.line()
            ));
        }
    }
    wrong
}

/// A sequence at which evidence was in the log for sure.
fn acknowledged_at(contribution: &Contribution<'_>, partition: u64) -> Option<u64> {
    let positions = contribution.record.positions()?;
    let at = positions.get(&partition).copied();
    at.filter(|_| by_majority(contribution))
}

/// Evidence that travelled with a memory has the memory's version; other evidence may have been beside
/// the log before.
fn is_later(contribution: &Contribution<'_>, sequence: u64) -> bool {
    let answer = contribution.record.answer();
    matches!(answer, Some(Answer::Written { version }) if *version > sequence)
}

fn twice(contents: &Contents) -> Option<String> {
    let mut seen = BTreeSet::new();
    let twice = contents.memories.iter().find(|it| !seen.insert(&it.id));
    let mut ways = BTreeSet::new();
    let edge = contents.edges.iter().find(|it| !ways.insert(&it.edge));
    let memory = twice.map(|memory| memory.id.clone());
    memory.or_else(|| edge.map(|seen| format!("{:?}", seen.edge)))
}

// ---- restores -------------------------------------------------------------------------------

/// What is known of a space that is restored.
#[derive(Default)]
struct Restored<'a> {
    /// Attempts so far; what an earlier one has stored is there for the next.
    attempts: u32,
    /// What it holds, once all of it was acknowledged.
    whole: Option<&'a Contents>,
}

fn judge_restores(records: &[Record], findings: &mut Findings<'_>) {
    let mut spaces: BTreeMap<&str, Restored<'_>> = BTreeMap::new();
    for record in records {
        let mut wrong = |what: String| {
            let line = record.line();
            findings.report_at(record.completed_at, format!("{what}: {line}"));
        };
        match (&record.op, record.answer()) {
            (Op::Restore { contents }, answer) => {
                let space = spaces.entry(&record.space).or_default();
                let is_first = space.attempts == 0;
                space.attempts += 1;
                if let Some(Answer::Restored {
                    fresh,
                    present,
                    refused,
                }) = answer
                {
                    let all = (contents.memories.len() + contents.edges.len()) as u64;
                    if *refused > 0 || fresh + present != all || is_first && *present > 0 {
                        wrong(format!("a new space takes all {all} records, each once"));
                    }
                    space.whole = Some(contents);
                }
            }
            (Op::Export, Some(Answer::Exported(found))) => {
                let space = spaces.get(record.space.as_str());
                if let Some(kept) = space.and_then(|space| space.whole)
                    && let Some(difference) = difference(kept, found)
                {
                    wrong(difference);
                }
            }
            (Op::DropSpace, _) => drop(spaces.remove(record.space.as_str())),
            _ => {}
        }
    }
}

/// An export shows no edges towards memories that do not exist.
fn difference(kept: &Contents, found: &Contents) -> Option<String> {
    let memories = |of: &'_ Contents| -> BTreeMap<String, MemorySeen> {
        let memories = of.memories.iter().cloned();
        memories.map(|memory| (memory.id.clone(), memory)).collect()
    };
    let (wanted, there) = (memories(kept), memories(found));
    let edges = |of: &Contents| {
        let seen = of.edges.iter();
        let seen = seen.filter(|seen| wanted.contains_key(&seen.edge.to));
        let mut seen: Vec<EdgeSeen> = seen.cloned().collect();
        seen.sort_by(|one, other| one.edge.cmp(&other.edge));
        seen
    };
    if let Some(twice) = twice(found) {
        return Some(format!("{twice} is there twice"));
    }
    if wanted != there {
        let differs = |id: &&String| wanted.get(*id) != there.get(*id);
        let first = wanted.keys().chain(there.keys()).find(differs);
        return first.map(|id| {
            let (kept, found) = (wanted.get(id), there.get(id));
            format!("the backup has {kept:?}, the space {found:?}")
        });
    }
    let (kept, found) = (edges(kept), edges(found));
    let differs = kept.iter().find(|edge| !found.contains(edge));
    let differs = differs.or_else(|| found.iter().find(|edge| !kept.contains(edge)));
    differs.map(|edge| format!("{edge:?} is only on one side of backup and space"))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::super::evidence::confidence;
    use super::super::trial::judged;
    use super::*;
    use crate::history::build::{self, edge};

    /// A write of `a` at a sequence, with evidence of that number.
    fn wrote(at: u64, number: u32) -> Record {
        let op = Op::Remember {
            id: "a".into(),
            value: at.to_string(),
            embedding: Vec::new(),
            expected: None,
            edges: vec![(edge(), confidence(number))],
        };
        build::acked(0, (at, at), op, Answer::Written { version: at }, at)
    }

    fn forgot(at: u64) -> Record {
        let op = Op::Forget {
            id: "a".into(),
            purge: false,
        };
        build::acked(0, (at, at), op, Answer::Forgotten { existed: true }, at)
    }

    fn contents(value: Option<u64>, evidence: u64) -> Contents {
        let memory = |value: u64| MemorySeen {
            id: "a".into(),
            value: value.to_string(),
            embedding: Vec::new(),
        };
        let seen = EdgeSeen {
            edge: edge(),
            weight: 1 << 32,
            evidence,
        };
        Contents {
            memories: value.into_iter().map(memory).collect(),
            edges: (evidence > 0).then_some(seen).into_iter().collect(),
        }
    }

    /// What is found in a backup that was taken between the writes 10 and 30 of a memory.
    fn found(writes: &[Record], sequence: u64, contents: Contents) -> usize {
        let answer = Answer::BackedUp { sequence, contents };
        let op = Op::BackUp { partition: 1 };
        let mut records = writes.to_vec();
        records.push(build::acked(1, (15, 40), op, answer, 0));
        judged(judge, &records).len()
    }

    #[test]
    fn a_backup_is_of_its_sequence() {
        let writes = [wrote(10, 0), wrote(30, 1)];
        let (first, second) = (confidence(0), confidence(0) + confidence(1));
        assert_eq!(found(&writes, 20, contents(Some(10), first)), 0);
        assert_eq!(found(&writes, 30, contents(Some(30), second)), 0);
        // The memory and its edge are of another sequence than it says.
        assert_eq!(found(&writes, 20, contents(Some(30), second)), 2);
        assert_eq!(found(&writes, 30, contents(Some(10), first)), 2);
        assert_eq!(found(&writes, 20, contents(None, 0)), 1);
        assert_eq!(found(&writes, 20, contents(Some(10), 0)), 1, "no evidence");
        assert_eq!(found(&writes, 9, contents(None, 0)), 1, "it is too old");
        assert_eq!(found(&writes, 20, contents(Some(77), first)), 1);
    }

    #[test]
    fn what_was_forgotten_is_gone() {
        let writes = [wrote(10, 0), forgot(12)];
        assert_eq!(found(&writes, 14, contents(None, 0)), 0);
        assert_eq!(found(&writes, 14, contents(Some(10), confidence(0))), 2);
    }

    #[test]
    fn nothing_is_there_twice() {
        let mut twice = contents(Some(10), confidence(0));
        twice.memories.push(twice.memories[0].clone());
        assert_eq!(found(&[wrote(10, 0)], 14, twice), 1);
    }

    #[test]
    fn a_restored_space_is_the_backup() {
        let restored = |present| {
            let kept = Arc::new(contents(Some(1), 1));
            let (fresh, refused) = (2 - present, 0);
            let op = Op::Restore { contents: kept };
            let answer = Answer::Restored {
                fresh,
                present,
                refused,
            };
            build::acked(0, (1, 2), op, answer, 0)
        };
        let export = |of: Contents| build::acked(0, (3, 4), Op::Export, Answer::Exported(of), 0);
        let found = |present, of| judged(judge, &[restored(present), export(of)]).len();
        let mut whole = contents(Some(1), 1);
        whole.edges.clear();
        assert_eq!(found(0, whole.clone()), 0, "the edge's target is not there");
        assert_eq!(found(1, whole.clone()), 1, "something was there already");
        assert_eq!(found(0, contents(None, 0)), 1);
        assert_eq!(found(0, contents(Some(2), 0)), 1);
        whole.memories.push(whole.memories[0].clone());
        assert_eq!(found(0, whole), 1);
    }

    #[test]
    fn associations_are_restored_to_the_bit() {
        let with_target = |evidence| {
            let mut contents = contents(Some(1), evidence);
            let target = MemorySeen {
                id: "b".into(),
                ..contents.memories[0].clone()
            };
            contents.memories.push(target);
            contents
        };
        let op = Op::Restore {
            contents: Arc::new(with_target(7)),
        };
        let answer = Answer::Restored {
            fresh: 3,
            present: 0,
            refused: 0,
        };
        let restored = build::acked(0, (1, 2), op, answer, 0);
        let found = |evidence| {
            let answer = Answer::Exported(with_target(evidence));
            let export = build::acked(0, (3, 4), Op::Export, answer, 0);
            judged(judge, &[restored.clone(), export]).len()
        };
        assert_eq!((found(7), found(6), found(0)), (0, 1, 1));
    }
}
