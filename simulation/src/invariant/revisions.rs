//! A tag holds what was acknowledged before it, and never changes. An acknowledged merge has
//! brought every earlier write of its source, and in the end a merge that has brought any has brought
//! all. No revision counts an observation twice.
//!
//! Broken by: a read of the past that misses a change; a trim past a pin; a merge that is abandoned
//! with its coordinator, or that forgets what it has merged before.

use super::evidence::counts;
use super::{Ended, Findings};
use crate::history::{Answer, Op, Outcome, Record};
use crate::revision::{CONTESTED, EXPIRED, HistoryAnswer, HistoryCall, Point, State};

type Verdict = Result<(), String>;

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let of_workload = ended.records.iter().filter(|it| call(it).is_some());
    let calls = Calls(of_workload.collect());
    for record in &calls.0 {
        if let Err(what) = calls.check(record, record.invoked >= ended.audit) {
            findings.report_at(record.completed_at, format!("{what}; in {}", record.line()));
        }
    }
}

fn call(record: &Record) -> Option<&HistoryCall> {
    match &record.op {
        Op::History(call) => Some(call),
        _ => None,
    }
}

fn state(record: &Record) -> Option<&State> {
    match record.answer()? {
        Answer::History(HistoryAnswer::Read(state) | HistoryAnswer::Started { state, .. }) => {
            Some(state)
        }
        _ => None,
    }
}

/// How often a state has a write; `None` if a later write may replace it.
fn times(state: &State, write: &Record) -> Option<u8> {
    match call(write)? {
        HistoryCall::Observe(edge, number) => {
            Some(counts(state.evidence.get(edge).copied().unwrap_or(0))[*number as usize])
        }
        HistoryCall::Remember { id, value, .. } if write.space.contains('@') && id != CONTESTED => {
            Some(u8::from(state.notes.get(id) == Some(value)))
        }
        _ => None,
    }
}

fn is_merge_from(record: &Record, from: &str) -> bool {
    matches!(call(record), Some(HistoryCall::Merge { source }) if source == from)
}

/// The records of the history workload.
struct Calls<'a>(Vec<&'a Record>);

impl<'a> Calls<'a> {
    fn iter(&self) -> impl Iterator<Item = &'a Record> {
        self.0.iter().copied()
    }

    fn find(&self, wanted: &HistoryCall) -> Option<&'a Record> {
        self.iter().find(|it| call(it) == Some(wanted))
    }

    fn check(&self, record: &Record, is_audit: bool) -> Verdict {
        if record.answer() == Some(&Answer::History(HistoryAnswer::Merged(false))) {
            return Err("a rule decides every conflict, but the merge stopped".to_owned());
        }
        let Some(HistoryCall::Read(point)) = call(record) else {
            return Ok(());
        };
        if let Point::Tag(name) = point {
            return self.check_tag(record, name);
        }
        let Some(state) = state(record) else {
            return Ok(());
        };
        self.check_counts(state, record)?;
        if !matches!(point, Point::Cursor(_)) {
            self.check_complete(state, record)?;
        }
        match is_audit {
            true => self.check_whole(state, &record.space),
            false => Ok(()),
        }
    }

    fn check_tag(&self, read: &Record, name: &str) -> Verdict {
        let Some(created) = self.find(&HistoryCall::CreateTag(name.to_owned())) else {
            return Ok(());
        };
        let Some(found) = state(read) else {
            let is_gone = |code: &str| [EXPIRED, "UNKNOWN_TAG"].contains(&code);
            return match &read.outcome {
                Outcome::Refused(code) if is_gone(code) => Err("the tag is lost".to_owned()),
                _ => Ok(()),
            };
        };
        let first = self.iter().filter(|it| it.op == read.op).find_map(state);
        if first != Some(found) {
            return Err(format!("the tag has changed from {first:?}"));
        }
        self.check_counts(found, created)?;
        self.check_complete(found, created)
    }

    /// The state that `cut` has fixed has each write at most once, and none that is later or refused.
    fn check_counts(&self, state: &State, cut: &Record) -> Verdict {
        for write in self.iter() {
            let what = match times(state, write) {
                Some(2..) => "counts more than once",
                Some(1) if !write.may_have_happened() => "was refused, but is there",
                Some(1) if cut.is_before(write) => "is there too early",
                _ => continue,
            };
            return Err(format!("{} {what}", write.line()));
        }
        Ok(())
    }

    /// The state that `cut` has fixed has the earlier writes and merges of its space.
    fn check_complete(&self, state: &State, cut: &Record) -> Verdict {
        self.check_writes(state, &cut.space, cut)?;
        let earlier = self.iter().filter(|it| it.is_acked() && it.is_before(cut));
        for merge in earlier.filter(|it| it.space == cut.space) {
            if let Some(HistoryCall::Merge { source }) = call(merge) {
                (self.check_writes(state, source, merge))
                    .map_err(|what| format!("{what} after {}", merge.line()))?;
            }
        }
        Ok(())
    }

    /// Each write of a branch that is in the parent shows that a merge has started.
    fn check_whole(&self, state: &State, space: &str) -> Verdict {
        let of_branches = self.iter().filter(|it| it.space != space && it.is_acked());
        for write in of_branches.filter(|it| times(state, it) == Some(1)) {
            let mut later = self.iter().filter(|it| write.is_before(it));
            let merge = later.find(|it| is_merge_from(it, &write.space) && it.may_have_happened());
            let merge = merge.ok_or_else(|| format!("no merge has taken {}", write.line()))?;
            (self.check_writes(state, &write.space, merge))
                .map_err(|what| format!("{} is applied in part: {what}", merge.line()))?;
        }
        Ok(())
    }

    /// The state has every write to `space` that was acknowledged before `cut`.
    fn check_writes(&self, state: &State, space: &str, cut: &Record) -> Verdict {
        let acked = self.iter().filter(|it| it.is_acked() && it.is_before(cut));
        let mut writes = acked.filter(|it| it.space == space);
        match writes.find(|write| times(state, write) == Some(0)) {
            Some(write) => Err(format!("{} is missing", write.line())),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::evidence::confidence;
    use super::super::trial::judged;
    use super::*;
    use crate::history::build::{self, edge};

    fn acked(at: u64, call: HistoryCall, answer: HistoryAnswer) -> Record {
        build::acked(0, (at, at), Op::History(call), Answer::History(answer), at)
    }

    fn observe(at: u64, space: &str, number: u32) -> Record {
        Record {
            space: space.into(),
            ..acked(
                at,
                HistoryCall::Observe(edge(), number),
                HistoryAnswer::Done,
            )
        }
    }

    fn read(at: u64, point: Point, numbers: &[u32]) -> Record {
        let state = State {
            evidence: [(edge(), numbers.iter().copied().map(confidence).sum())].into(),
            ..State::default()
        };
        acked(at, HistoryCall::Read(point), HistoryAnswer::Read(state))
    }

    fn found(records: &[Record]) -> String {
        let found = judged(judge, records).into_iter();
        found.map(|violation| violation.what).collect()
    }

    #[test]
    fn a_merge_is_applied_whole_and_once() {
        let call = HistoryCall::Merge {
            source: "s@b".into(),
        };
        let done = acked(3, call.clone(), HistoryAnswer::Merged(true));
        let unknown = build::unknown(0, 3, Op::History(call.clone()));
        let refused = build::record(0, (3, 3), Op::History(call), Outcome::Refused("X".into()));
        let after = |merge: &Record, numbers: &[u32]| {
            let (one, two) = (observe(1, "s@b", 0), observe(2, "s@b", 1));
            found(&[one, two, merge.clone(), read(2_000, Point::Now, numbers)])
        };
        assert_eq!(after(&done, &[0, 1]), "");
        assert_eq!(after(&unknown, &[0, 1]) + &after(&unknown, &[]), "");
        assert!(after(&done, &[]).contains("is missing"));
        assert!(after(&done, &[0, 0, 1]).contains("more than once"));
        assert!(after(&unknown, &[1]).contains("applied in part"));
        assert!(after(&refused, &[0, 1]).contains("no merge has taken"));
    }

    #[test]
    fn a_tag_has_what_came_before_it_and_never_changes() {
        let tag = || Point::Tag("v1".into());
        let with = |first: &[u32], second: Record| {
            let created = acked(2, HistoryCall::CreateTag("v1".into()), HistoryAnswer::Done);
            let (before, after) = (observe(1, "s", 0), observe(3, "s", 1));
            found(&[before, created, after, read(4, tag(), first), second])
        };
        assert_eq!(with(&[0], read(5, tag(), &[0])), "");
        assert!(with(&[0], read(5, tag(), &[0, 1])).contains("has changed"));
        assert!(with(&[], read(5, tag(), &[])).contains("is missing"));
        assert!(with(&[0, 1], read(5, tag(), &[0, 1])).contains("too early"));
        let (op, expired) = (HistoryCall::Read(tag()), Outcome::Refused(EXPIRED.into()));
        let lost = build::record(0, (5, 5), Op::History(op), expired);
        assert!(with(&[0], lost).contains("is lost"));
    }
}
