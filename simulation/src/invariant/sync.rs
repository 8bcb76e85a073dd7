//! Once nothing is pending, the hub and its devices are equal. They hold every acknowledged fact,
//! unless a side that had seen it removed it or a resolution chose the other side. No observation
//! counts twice, and a removed fact returns only if a resolution chose it (docs/guides/sync.md).
//!
//! The judge knows nothing of versions. It knows what each write replaced, and from the order of the
//! syncs the earliest moment at which a fact can have reached a side.
//!
//! Broken by: a push that overwrites a concurrent version; an operation that is applied again when its
//! push is repeated; a removal that takes evidence which its device had not pulled.

use std::collections::{BTreeMap, BTreeSet};

use super::evidence::counts;
use super::{Ended, Findings};
use crate::history::{Answer, EdgeName, Op, Record, Stamp};
use crate::sync::{Direction, Fact, HUB, NOTE, State, SyncAnswer, SyncCall};

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    let calls = Calls::of(ended);
    let mut exports = BTreeMap::new();
    for Call { record, .. } in &calls.all {
        let sums = match record.answer() {
            Some(Answer::Sync(SyncAnswer::Evidence(sum))) => vec![*sum],
            Some(Answer::Sync(SyncAnswer::Exported(state))) => {
                exports.insert(record.space.as_str(), (record.completed_at, state));
                state.evidence.values().copied().collect()
            }
            _ => continue,
        };
        if sums.into_iter().flat_map(counts).any(|times| times > 1) {
            let what = format!("evidence is counted twice: {}", record.line());
            findings.report_at(record.completed_at, what);
        }
    }
    let Some(&(at, hub)) = exports.get(HUB) else {
        return;
    };
    for (device, (_, state)) in &exports {
        let memories = difference(&state.memories, &hub.memories);
        if let Some(what) = memories.or_else(|| difference(&state.evidence, &hub.evidence)) {
            findings.report_at(at, format!("{device} and the hub differ in {what}"));
        }
    }
    for what in calls.check(&facts_of(hub)) {
        findings.report_at(at, what);
    }
}

fn difference<K, V>(left: &BTreeMap<K, V>, right: &BTreeMap<K, V>) -> Option<String>
where
    K: Ord + std::fmt::Debug,
    V: PartialEq + std::fmt::Debug,
{
    let mut keys = left.keys().chain(right.keys());
    let key = keys.find(|key| left.get(key) != right.get(key))?;
    let (left, right) = (left.get(key), right.get(key));
    Some(format!("{key:?}: {left:?} and {right:?}"))
}

fn observations(edge: &EdgeName, sum: u64) -> impl Iterator<Item = Fact> {
    let counted = (0..).zip(counts(sum)).filter(|(_, times)| *times > 0);
    counted.map(|(number, _)| Fact::Observation(edge.clone(), number))
}

fn facts_of(state: &State) -> BTreeSet<Fact> {
    let mut facts = BTreeSet::new();
    for (id, note) in state.memories.iter().filter(|it| it.0.starts_with(NOTE)) {
        let texts = note.texts().into_iter();
        facts.extend(texts.map(|text| Fact::Text(id.clone(), text)));
    }
    for (edge, sum) in &state.evidence {
        facts.extend(observations(edge, *sum));
    }
    facts
}

struct Call<'a> {
    record: &'a Record,
    call: &'a SyncCall,
    /// When its client had stopped waiting. A sync reads nothing later, though its writes may land later.
    left: Stamp,
}

impl Call<'_> {
    fn adds(&self) -> Vec<Fact> {
        match self.call {
            SyncCall::Write { id, write, .. } => {
                let texts = write.adds().into_iter();
                texts.map(|it| Fact::Text(id.clone(), it.clone())).collect()
            }
            SyncCall::Observe(edge, number) => vec![Fact::Observation(edge.clone(), *number)],
            _ => Vec::new(),
        }
    }

    /// Whether the client had read the fact, and asked to remove it.
    fn removes(&self, fact: &Fact) -> bool {
        match (self.call, fact) {
            (SyncCall::Write { id, replaces, .. }, Fact::Text(of, text)) => {
                id == of && replaces.contains(text)
            }
            (SyncCall::Dissociate(edge, seen), _) => {
                observations(edge, *seen).any(|it| it == *fact)
            }
            _ => false,
        }
    }
}

struct Calls<'a> {
    /// In the order of their invocations.
    all: Vec<Call<'a>>,
    audit: Stamp,
}

impl<'a> Calls<'a> {
    fn of(ended: &Ended<'a>) -> Self {
        let (mut all, mut next) = (Vec::new(), BTreeMap::new());
        for record in ended.records.iter().rev() {
            let next = next.insert(record.client, record.invoked);
            if let Op::Sync(call) = &record.op {
                let left = record.completed.min(next.unwrap_or(record.completed));
                all.push(Call { record, call, left });
            }
        }
        all.reverse();
        let audit = ended.audit;
        Self { all, audit }
    }

    fn check(&self, held: &BTreeSet<Fact>) -> Vec<String> {
        let (mut wrong, mut unwritten) = (Vec::new(), held.clone());
        for write in self.all.iter().filter(|it| it.record.may_have_happened()) {
            for fact in write.adds() {
                wrong.extend(match unwritten.remove(&fact) {
                    true => self.check_held(&fact, write.record),
                    false => self.check_missing(&fact, write.record),
                });
            }
        }
        wrong.extend(unwritten.iter().map(|it| format!("no write made {it:?}")));
        wrong
    }

    fn check_held(&self, fact: &Fact, write: &Record) -> Option<String> {
        let mut acked = self.all.iter().filter(|it| it.record.is_acked());
        let removal = acked.find(|it| it.removes(fact))?.record;
        let is_chosen = self.may_be_decided(fact, write, true);
        (!is_chosen).then(|| format!("{fact:?} is back after {}", removal.line()))
    }

    fn check_missing(&self, fact: &Fact, write: &Record) -> Option<String> {
        let may_remove = |it: &Call<'_>| match (it.call, fact) {
            (SyncCall::Dissociate(edge, _), Fact::Observation(of, _)) => {
                edge == of && self.may_have_seen(it.record, write)
            }
            _ => it.removes(fact),
        };
        let mut possible = self.all.iter().filter(|it| it.record.may_have_happened());
        let is_excused = possible.any(may_remove) || self.may_be_decided(fact, write, false);
        (write.is_acked() && !is_excused).then(|| format!("{fact:?} is lost: {}", write.line()))
    }

    /// Whether a resolution may have kept, or given up, a fact that only one side had. Before the
    /// audit, a sync may change a conflict between its listing and its resolution.
    fn may_be_decided(&self, fact: &Fact, write: &Record, is_kept: bool) -> bool {
        self.all.iter().any(|it| match (it.call, fact) {
            (
                SyncCall::Resolve {
                    conflict,
                    keeps_ours,
                },
                Fact::Text(id, text),
            ) if conflict.id == *id => {
                let has = (conflict.ours.contains(text), conflict.theirs.contains(text));
                match it.record.invoked >= self.audit {
                    true => has == (*keeps_ours == is_kept, *keeps_ours != is_kept),
                    false => self.may_have_seen(it.record, write),
                }
            }
            _ => false,
        })
    }

    fn may_have_seen(&self, call: &Record, write: &Record) -> bool {
        let arrival = self.earliest_arrival(write, &call.space);
        arrival.is_some_and(|arrival| arrival < call.completed)
    }

    /// A push also fetches the hub's state of what it has pushed, so every sync may bring a write.
    fn earliest_arrival(&self, write: &Record, side: &str) -> Option<Stamp> {
        if write.space == side {
            return Some(write.invoked);
        }
        let at_hub = self.carried(&write.space, write.invoked, |it| it != Direction::Pull)?;
        self.carried(side, at_hub, |_| true)
    }

    /// The earliest moment at which a sync of `side` can have carried what was there `since`. A sync
    /// that failed may have carried it, too.
    fn carried(&self, side: &str, since: Stamp, carries: fn(Direction) -> bool) -> Option<Stamp> {
        if side == HUB {
            return Some(since);
        }
        let first = self.all.iter().find(|it| {
            let is_fit = matches!(it.call, SyncCall::Transfer(way, _) if carries(*way));
            is_fit && it.record.space == side && since < it.left
        });
        first.map(|it| it.record.invoked.max(since))
    }
}

#[cfg(test)]
mod tests {
    use super::super::evidence::confidence;
    use super::super::trial::judged;
    use super::*;
    use crate::history::build::{self, edge};
    use crate::sync::{Conflict, DEVICES, Note, Texts, Write};

    const DEVICE: &str = DEVICES[0];
    const ID: &str = "note-0";
    /// The first stamp of the audit.
    const AUDIT: u64 = 1_000;

    fn texts(texts: &[&str]) -> Texts {
        texts.iter().map(|it| (*it).to_owned()).collect()
    }

    fn answered(at: u64, side: &str, call: SyncCall, answer: SyncAnswer) -> Record {
        Record {
            space: side.into(),
            ..build::acked(0, (at, at + 1), Op::Sync(call), Answer::Sync(answer), at)
        }
    }

    fn done(at: u64, side: &str, call: SyncCall) -> Record {
        answered(at, side, call, SyncAnswer::Done)
    }

    fn write(at: u64, side: &str, content: &str, replaces: &[&str]) -> Record {
        let call = SyncCall::Write {
            id: ID.into(),
            version: 1,
            write: Write::SetContent(content.into()),
            replaces: texts(replaces),
        };
        done(at, side, call)
    }

    fn export(side: &str, content: Option<&str>, evidence: u64) -> Record {
        let note = |content: &str| Note {
            content: content.into(),
            ..Note::default()
        };
        let state = State {
            memories: content
                .map(|it| (ID.into(), note(it)))
                .into_iter()
                .collect(),
            evidence: [(edge(), evidence)].into(),
        };
        let answer = SyncAnswer::Exported(state);
        answered(2 * AUDIT, side, SyncCall::Export, answer)
    }

    fn found(records: &[Record], content: Option<&str>, evidence: u64) -> usize {
        let records = [records, &[export(HUB, content, evidence)]].concat();
        judged(judge, &records).len()
    }

    #[test]
    fn sides_that_differ_are_found() {
        let with = |content| [write(2, HUB, "x", &[]), export(DEVICE, content, 0)];
        assert_eq!(found(&with(Some("x")), Some("x"), 0), 0);
        assert_eq!(found(&with(None), Some("x"), 0), 1);
    }

    #[test]
    fn a_replaced_content_stays_away() {
        let records = [write(2, HUB, "x", &[]), write(4, DEVICE, "y", &["x"])];
        assert_eq!(found(&records, Some("y"), 0), 0);
        assert_eq!(found(&records, Some("x"), 0), 2, "x is back, y is lost");
        assert_eq!(found(&[], Some("z"), 0), 1, "no write made it");
    }

    #[test]
    fn only_a_resolution_gives_up_a_concurrent_write() {
        let mut records = vec![write(2, HUB, "x", &[]), write(4, DEVICE, "y", &[])];
        assert_eq!(found(&records, Some("y"), 0), 1);
        let call = SyncCall::Resolve {
            conflict: Conflict {
                id: ID.into(),
                ours: texts(&["y"]),
                theirs: texts(&["x"]),
            },
            keeps_ours: true,
        };
        records.push(done(AUDIT, DEVICE, call));
        assert_eq!(found(&records, Some("y"), 0), 0);
        assert_eq!(
            found(&records, Some("x"), 0),
            1,
            "the other side was chosen"
        );
    }

    #[test]
    fn a_removal_takes_only_what_may_have_reached_its_side() {
        let pulled_at = |at| {
            let mut records = [
                done(4, HUB, SyncCall::Observe(edge(), 1)),
                done(at, DEVICE, SyncCall::Transfer(Direction::Pull, None)),
                done(8, DEVICE, SyncCall::Dissociate(edge(), 0)),
            ];
            records.sort_by_key(|it| it.invoked);
            found(&records, None, 0)
        };
        assert_eq!([2, 6, 10].map(pulled_at), [1, 0, 1]);
    }

    #[test]
    fn evidence_counts_once_and_stays_removed() {
        let mut records = vec![done(2, DEVICE, SyncCall::Observe(edge(), 1))];
        assert_eq!(found(&records, None, confidence(1)), 0);
        assert_eq!(found(&records, None, 2 * confidence(1)), 1);
        records.push(done(4, DEVICE, SyncCall::Dissociate(edge(), confidence(1))));
        assert_eq!(found(&records, None, 0), 0);
        assert_eq!(found(&records, None, confidence(1)), 1);
    }
}
