//! A watcher that resumes from its cursors sees every acknowledged change once, and in order within
//! each partition. Its replay equals the space at its cursor. Its cursor expires only where the
//! retention is short.
//!
//! Broken by: a page that ends behind its last change; a trim that hides what it has deleted; a
//! snapshot or a move that loses the change log.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::history::Cursor;
use engram_core::types::PartitionId;

use super::evidence::counts;
use super::{Ended, Findings};
use crate::history::{Answer, Op, Record};
use crate::revision::{
    Change, Event, HistoryAnswer, HistoryCall, Point, SHORT_RETENTION_MILLIS, State,
};

/// A watch from its start until its cursor expires.
struct Replay<'a> {
    start: &'a Record,
    cursor: &'a str,
    state: State,
    /// The last sequence of each partition.
    sequences: BTreeMap<u64, u64>,
    values: BTreeSet<&'a str>,
}

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let shortens = Op::History(HistoryCall::SetRetention(SHORT_RETENTION_MILLIS));
    let may_expire = ended.records.iter().any(|record| record.op == shortens);
    let mut replay = None;
    for record in ended.records {
        if let Err(what) = step(&mut replay, record, ended.records, may_expire) {
            findings.report_at(record.completed_at, format!("{what}: {}", record.line()));
            replay = None;
        }
    }
}

fn step<'a>(
    replay: &mut Option<Replay<'a>>,
    record: &'a Record,
    records: &[Record],
    may_expire: bool,
) -> Result<(), String> {
    let (Op::History(call), Some(Answer::History(answer))) = (&record.op, record.answer()) else {
        return Ok(());
    };
    if let HistoryAnswer::Started { cursor, state } = answer {
        *replay = Some(Replay {
            start: record,
            cursor,
            state: state.clone(),
            sequences: BTreeMap::new(),
            values: BTreeSet::new(),
        });
    }
    let Some(replay) = replay else {
        return Ok(());
    };
    match (call, answer) {
        (HistoryCall::Read(Point::Cursor(_) | Point::CaughtUp), HistoryAnswer::Read(state))
            if *state != replay.state =>
        {
            Err(format!("the replay is {:?}", replay.state))
        }
        (
            _,
            HistoryAnswer::Followed {
                changes,
                cursor,
                has_expired,
            },
        ) => {
            if *has_expired && !may_expire {
                return Err("the cursor expired although all changes are kept".to_owned());
            }
            for change in changes {
                (replay.apply(change)).map_err(|what| format!("{change:?} {what}"))?;
            }
            replay.cursor = cursor;
            replay.check_acknowledged(records)
        }
        _ => Ok(()),
    }
}

impl<'a> Replay<'a> {
    fn apply(&mut self, change: &'a Change) -> Result<(), &'static str> {
        let last = self.sequences.insert(change.partition, change.sequence);
        // Only a merge makes several changes in one command.
        if last.is_some_and(|last| last + u64::from(!change.is_merged) > change.sequence) {
            return Err("is out of order");
        }
        let fits = match &change.event {
            Event::Created(id, value) | Event::Updated(id, value) => {
                if !self.values.insert(value) && !change.is_merged {
                    return Err("came twice");
                }
                let before = self.state.notes.insert(id.clone(), value.clone());
                before.is_some() == matches!(change.event, Event::Updated(..))
            }
            Event::Forgotten(id) => self.state.notes.remove(id).is_some(),
            Event::Edge(edge, evidence) => {
                let before = self.state.evidence.insert(edge.clone(), *evidence);
                let added = counts(evidence.saturating_sub(before.unwrap_or(0)));
                let added: u8 = added.iter().sum();
                added == 1 || added > 1 && change.is_merged
            }
        };
        fits.then_some(())
            .ok_or("does not follow from the changes before it")
    }

    /// Every note that was written after the start and before the cursor has come.
    fn check_acknowledged(&self, records: &[Record]) -> Result<(), String> {
        let cursor = Cursor::parse(self.cursor).ok_or("the cursor is malformed")?;
        let is_passed = |(partition, sequence): (&u64, &u64)| {
            *sequence <= cursor.sequence(PartitionId(*partition)).0
        };
        let later = records.iter().filter(|it| self.start.is_before(it));
        for write in later.filter(|it| it.space == self.start.space) {
            if let Op::History(HistoryCall::Remember { value, .. }) = &write.op
                && write.positions().is_some_and(|it| it.iter().all(is_passed))
                && !self.values.contains(value.as_str())
            {
                return Err(format!("a gap at {}", write.line()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use engram_core::types::Sequence;

    use super::super::trial::judged;
    use super::*;
    use crate::history::build;

    fn acked(at: u64, call: HistoryCall, answer: HistoryAnswer) -> Record {
        build::acked(0, (at, at), Op::History(call), Answer::History(answer), at)
    }

    fn cursor(sequence: u64) -> String {
        Cursor::new(0, [(PartitionId(1), Sequence(sequence))]).to_string()
    }

    /// The note is written by commands 2, 3 and 4. The watcher is sent those that are `seen`.
    fn found(seen: &[u64], has_expired: bool, last: u64) -> String {
        let change = |sequence: &u64| Change {
            partition: 1,
            sequence: *sequence,
            is_merged: false,
            event: match sequence {
                2 => Event::Created("a".into(), sequence.to_string()),
                _ => Event::Updated("a".into(), sequence.to_string()),
            },
        };
        let write = |at: u64| {
            let call = HistoryCall::Remember {
                id: "a".into(),
                value: at.to_string(),
                embedding: Vec::new(),
            };
            acked(at, call, HistoryAnswer::Done)
        };
        let started = HistoryAnswer::Started {
            cursor: cursor(1),
            state: State::default(),
        };
        let followed = HistoryAnswer::Followed {
            changes: seen.iter().map(change).collect(),
            cursor: cursor(4),
            has_expired,
        };
        let end = HistoryAnswer::Read(State {
            notes: [("a".into(), last.to_string())].into(),
            ..State::default()
        });
        let records = [
            acked(1, HistoryCall::Read(Point::Start), started),
            write(2),
            write(3),
            write(4),
            acked(5, HistoryCall::Follow, followed),
            acked(6, HistoryCall::Read(Point::CaughtUp), end),
        ];
        let found = judged(judge, &records).into_iter();
        found.map(|violation| violation.what).collect()
    }

    #[test]
    fn a_watch_has_each_change_once_and_in_order() {
        assert_eq!(found(&[2, 3, 4], false, 4), "");
        assert!(found(&[2, 4], false, 4).contains("a gap"));
        assert!(found(&[3, 4], false, 4).contains("does not follow"));
        assert!(found(&[2, 3, 3, 4], false, 4).contains("out of order"));
        assert!(found(&[2, 4, 3], false, 3).contains("out of order"));
        assert!(found(&[2, 3, 4], false, 3).contains("the replay is"));
        assert!(found(&[2, 3, 4], true, 4).contains("expired although"));
    }
}
