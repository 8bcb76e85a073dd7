//! Updates, listings, counts and removals by filter agree with a sequential model of each batch
//! ([`crate::edit`]). A refused write changes nothing.
//!
//! Broken by: an update that changes what it does not name; an attribute index that differs from the
//! records; a page that skips or repeats a memory; an expired memory that shows or can be updated.

use std::collections::BTreeMap;

use super::{Ended, Findings};
use crate::edit::{Call, Change, Condition, EditAnswer, Expiry, Item};
use crate::history::{Answer, Op, Outcome, Record};

const NO_SUCH_MEMORY: &str = "UNKNOWN_MEMORY";

/// The memories of a batch that may exist.
#[derive(Debug, Default)]
struct Model(BTreeMap<String, (Item, Expiry)>);

pub fn judge(ended: &Ended<'_>, findings: &mut Findings<'_>) {
    // `None`: a write had no known effect, so the batch is not judged further.
    let mut models: BTreeMap<u64, Option<Model>> = BTreeMap::new();
    for record in ended.records {
        let Op::Edit(edit) = &record.op else {
            continue;
        };
        let known = models.entry(edit.owner);
        let known = known.or_insert_with(|| Some(Model::default()));
        let Some(model) = known else {
            continue;
        };
        match model.step(&edit.call, record) {
            Ok(true) => {}
            Ok(false) => *known = None,
            Err(what) => {
                let what = format!("{what}: {}; expected {:?}", record.line(), model.0);
                findings.report_at(record.completed_at, what);
                *known = None;
            }
        }
    }
}

fn require(holds: bool, otherwise: &'static str) -> Result<(), &'static str> {
    holds.then_some(()).ok_or(otherwise)
}

impl Model {
    /// Checks an outcome and follows it. Says whether the state is still known.
    fn step(&mut self, call: &Call, record: &Record) -> Result<bool, &'static str> {
        match &record.outcome {
            Outcome::Unknown(_) => return Ok(call.level().is_some()),
            Outcome::Refused(code) => self.check_refusal(call, code)?,
            Outcome::Acked { answer, .. } => return self.follow(call, answer),
        }
        Ok(true)
    }

    fn check_refusal(&self, call: &Call, code: &str) -> Result<(), &'static str> {
        require(!code.starts_with("INVALID"), "a valid call was refused")?;
        let Call::Update { id, .. } = call else {
            return Ok(());
        };
        let exists = self.0.get(id).is_some_and(|(_, it)| *it != Expiry::Soon);
        let is_missed = exists && code == NO_SUCH_MEMORY;
        require(!is_missed, "an update missed its memory")
    }

    fn follow(&mut self, call: &Call, answer: &Answer) -> Result<bool, &'static str> {
        match (call, answer) {
            (Call::Remember { id, item, expiry }, _) => {
                self.0.insert(id.clone(), (item.clone(), *expiry));
            }
            (Call::Update { id, change }, _) => {
                let memory = self.0.get_mut(id);
                apply(change, memory.ok_or("an absent memory was updated")?);
            }
            (Call::List(condition, _), Answer::Edit(EditAnswer::Listed(listed))) => {
                self.check_listing(condition, listed)?;
            }
            (Call::Count(condition, _), Answer::Edit(EditAnswer::Counted(count))) => {
                let (least, most) = self.count(condition);
                require((least..=most).contains(count), "the count is wrong")?;
            }
            (
                Call::ForgetWhere(condition),
                Answer::Edit(EditAnswer::Forgotten { count, complete }),
            ) => {
                require(*count <= self.count(condition).1, "too many were forgotten")?;
                // One that expires soon may have been hidden by a clock that is ahead.
                (self.0).retain(|_, (item, it)| !condition.holds(item) || *it == Expiry::Soon);
                return Ok(*complete);
            }
            _ => return Err("the answer is that of another call"),
        }
        self.0.retain(|_, (_, expiry)| *expiry != Expiry::LongAgo);
        Ok(true)
    }

    /// How many memories pass, at least and at most.
    fn count(&self, condition: &Condition) -> (u64, u64) {
        let passing = self.0.values().filter(|(item, _)| condition.holds(item));
        let lasting = passing.clone().filter(|(_, it)| *it != Expiry::Soon);
        (lasting.count() as u64, passing.count() as u64)
    }

    fn check_listing(
        &self,
        condition: &Condition,
        listed: &[(String, Item)],
    ) -> Result<(), &'static str> {
        let by_id: BTreeMap<_, _> = listed.iter().map(|(id, item)| (id, item)).collect();
        require(by_id.len() == listed.len(), "a memory is listed twice")?;
        let mut lasting = 0;
        for (id, found) in by_id {
            let (item, expiry) = self.0.get(id).ok_or("an absent memory is listed")?;
            require(found == item, "a memory is not as it was written")?;
            require(condition.holds(item), "a listed memory does not pass")?;
            lasting += u64::from(*expiry != Expiry::Soon);
        }
        require(lasting == self.count(condition).0, "a memory is not listed")
    }
}

fn apply(change: &Change, (item, expiry): &mut (Item, Expiry)) {
    match change.clone() {
        Change::Content(content) => item.content = content,
        Change::AddLabel(label) => item.labels.extend([label]),
        Change::RemoveLabel(label) => item.labels.retain(|held| *held != label),
        Change::Set(key, value) => item.properties.extend([(key, value)]),
        Change::Unset(key) => item.properties.retain(|held, _| *held != key),
        Change::Expiry(new) => *expiry = new,
    }
}

#[cfg(test)]
mod tests {
    use super::super::trial::judged;
    use super::*;
    use crate::edit::Edit;
    use crate::history::{Level, Positions, build};

    fn item(labels: &[&str]) -> Item {
        Item {
            labels: labels.iter().map(|label| (*label).to_owned()).collect(),
            ..Item::default()
        }
    }

    fn acked(answer: Answer) -> Outcome {
        let positions = Positions::new();
        Outcome::Acked { answer, positions }
    }

    /// Whether a listing may show these labels after an update of a memory that had the label "old".
    fn allows(change: &Change, outcome: &Outcome, shown: &[&[&str]]) -> bool {
        let id = || "a".to_owned();
        let remember = Call::Remember {
            id: id(),
            item: item(&["old"]),
            expiry: Expiry::Never,
        };
        let change = change.clone();
        let listed = shown.iter().map(|labels| (id(), item(labels))).collect();
        let calls = [
            (remember, acked(Answer::Written { version: 1 })),
            (Call::Update { id: id(), change }, outcome.clone()),
            (
                Call::List(Condition::All, Level::Linearizable),
                acked(Answer::Edit(EditAnswer::Listed(listed))),
            ),
        ];
        let records = calls.map(|(call, outcome)| {
            build::record(0, (1, 2), Op::Edit(Edit { owner: 1, call }), outcome)
        });
        judged(judge, &records).is_empty()
    }

    #[test]
    fn a_listing_shows_exactly_what_was_acknowledged() {
        let (add, done) = (
            Change::AddLabel("new".into()),
            acked(Answer::Written { version: 2 }),
        );
        let both: &[&str] = &["new", "old"];
        assert!(allows(&add, &done, &[both]));
        assert!(!allows(&add, &done, &[&["new"]]));
        assert!(!allows(&add, &done, &[]));
        assert!(!allows(&add, &done, &[both, both]));
        let pending = Outcome::Refused("QUOTA_EXCEEDED".into());
        assert!(allows(&add, &pending, &[&["old"]]) && !allows(&add, &pending, &[both]));
        let expire = Change::Expiry(Expiry::LongAgo);
        assert!(allows(&expire, &done, &[]) && !allows(&expire, &done, &[&["old"]]));
    }
}
