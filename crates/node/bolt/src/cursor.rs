//! The result of a statement, or a part of it, encoded once, from which `PULL` takes records.

use std::time::Duration;

use bytes::Bytes;
use engram_cypher::outcome::{Counters, Plan, PlanNode};
use engram_cypher::{Error, ErrorKind, Outcome, Prepared, Result};

use crate::chunks::{begin_message, end_message, length_of_messages};
use crate::limits::BOLT_RESULT_BYTES_MAX;
use crate::packstream::{Encoder, STEP_BYTES, Write as _};

const RECORD: u8 = 0x71;

/// The memory for the records of one result. It is dropped when the last of them has been written.
pub trait Room: Send + 'static {
    /// Grows to so many bytes.
    fn cover(&self, bytes: usize) -> Result<()>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatementKind {
    Read,
    Write,
    /// It changes indexes, constraints or databases.
    Schema,
}

impl StatementKind {
    /// `EXPLAIN` does not change it. Clients explain a statement to learn whether it is safe to run.
    pub fn of(statement: &Prepared) -> Self {
        match statement.would_write() {
            false => Self::Read,
            true if statement.is_command() => Self::Schema,
            true => Self::Write,
        }
    }
}

#[derive(Debug)]
#[non_exhaustive]
pub struct Cursor {
    pub database: String,
    /// Of a statement that has committed.
    pub bookmark: Option<String>,
    /// Databases created and dropped.
    pub system_updates: u64,
    pub took: Duration,
    /// The statement is still running, and a further cursor will continue this one.
    pub is_partial: bool,
    /// That cursor, if it came before this one was read.
    next: Option<Box<Cursor>>,
    pub(crate) columns: Vec<String>,
    records: Bytes,
    left: usize,
    kind: StatementKind,
    counters: Counters,
    plan: Option<Plan>,
}

struct Records<R> {
    bytes: Vec<u8>,
    _room: R,
}

impl<R> AsRef<[u8]> for Records<R> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Cursor {
    /// Takes time in proportion to the result.
    pub fn new(outcome: Outcome, kind: StatementKind, room: impl Room) -> Result<Self> {
        // A column without an alias is named by its text, and a plan repeats that, so they can be as long as the statement.
        let columns: usize = outcome.columns.iter().map(String::len).sum();
        let kept = columns + outcome.plan.as_ref().map_or(0, plan_bytes);
        let allow = |bytes| match bytes > BOLT_RESULT_BYTES_MAX {
            true => Err(too_large()),
            false => room.cover(kept + bytes),
        };
        if kept > STEP_BYTES {
            allow(0)?;
        }
        let (mut encoder, left) = (Encoder::new(&allow), outcome.rows.len());
        for row in outcome.rows {
            let start = begin_message(encoder.room_for(0)?);
            encoder.out.structure(RECORD, 1).list(row.len());
            row.iter().try_for_each(|it| encoder.output(it))?;
            end_message(&mut encoder.out, start);
        }
        let bytes = encoder.out;
        Ok(Self {
            database: String::new(),
            bookmark: None,
            system_updates: 0,
            took: Duration::ZERO,
            is_partial: false,
            next: None,
            columns: outcome.columns,
            records: Bytes::from_owner(Records { bytes, _room: room }),
            left,
            kind,
            counters: outcome.counters,
            plan: outcome.plan,
        })
    }

    pub(crate) fn has_more(&self) -> bool {
        self.left > 0 || self.is_partial || self.next.is_some()
    }

    /// Whether it lacks rows that its statement has yet to produce.
    pub(crate) fn is_open(&self) -> bool {
        (self.next.as_ref()).map_or(self.is_partial, |it| it.is_open())
    }

    pub(crate) fn extend(&mut self, next: Box<Self>) {
        match &mut self.next {
            Some(own) => own.extend(next),
            none => *none = Some(next),
        }
    }

    /// Gives `deliver` the next records as messages, and returns how many of `count` it does not have.
    pub(crate) fn take(&mut self, mut count: usize, mut deliver: impl FnMut(Bytes)) -> usize {
        loop {
            let taken = count.min(self.left);
            let length = match taken < self.left {
                true => length_of_messages(&self.records, taken),
                false => self.records.len(),
            };
            (self.left, count) = (self.left - taken, count - taken);
            deliver(self.records.split_to(length));
            match self.next.take_if(|_| self.left == 0) {
                Some(next) => *self = *next,
                None => return count,
            }
        }
    }

    /// The metadata that follows the last record.
    pub(crate) fn write_summary(&self, out: &mut Vec<u8>) {
        let plan = self.plan.as_ref().filter(|it| !it.is_empty());
        out.map(4 + usize::from(self.bookmark.is_some()) + usize::from(plan.is_some()));
        out.string("db").string(&self.database);
        // Unless the result was streamed, the records were ready when `RUN` was answered.
        out.string("t_last").int(0);
        out.string("type").string(match self.kind {
            StatementKind::Read => "r",
            StatementKind::Write if self.columns.is_empty() => "w",
            StatementKind::Write => "rw",
            StatementKind::Schema => "s",
        });
        self.write_stats(out.string("stats"));
        if let Some(bookmark) = &self.bookmark {
            out.string("bookmark").string(bookmark);
        }
        if let Some(plan) = plan {
            let was_run = plan.iter().any(|it| it.rows.is_some());
            write_plan(out.string(if was_run { "profile" } else { "plan" }), plan);
        }
    }

    fn write_stats(&self, out: &mut Vec<u8>) {
        let system = ("system_updates", self.system_updates);
        let counts = self.counters.named().chain([system]);
        let counts = counts.filter(|(_, count)| *count > 0);
        out.map(counts.clone().count());
        for (name, count) in counts {
            out.string(&name.replace('_', "-")).int(count.cast_signed());
        }
    }
}

/// Joins the remaining parts of a result, so that its transaction can run another statement.
pub struct Backlog<R> {
    records: Vec<u8>,
    count: usize,
    room: R,
}

impl<R: Room> Backlog<R> {
    pub fn new(room: R) -> Self {
        Self {
            records: Vec::new(),
            count: 0,
            room,
        }
    }

    pub fn push(&mut self, part: &Cursor) -> Result<()> {
        match self.records.len() + part.records.len() {
            bytes if bytes > BOLT_RESULT_BYTES_MAX => return Err(too_large()),
            bytes => self.room.cover(bytes)?,
        }
        self.records.extend_from_slice(&part.records);
        self.count += part.left;
        Ok(())
    }

    /// Returns `last` with the records of all parts.
    pub fn finish(mut self, mut last: Box<Cursor>) -> Result<Box<Cursor>> {
        self.push(&last)?;
        last.left = self.count;
        last.records = Bytes::from_owner(Records {
            bytes: self.records,
            _room: self.room,
        });
        Ok(last)
    }
}

fn too_large() -> Error {
    let message = format!(
        "the result has more than {BOLT_RESULT_BYTES_MAX} bytes and cannot be streamed; return less, or read it with a \
         statement that does not write"
    );
    Error::new(ErrorKind::Limit, "ResultTooLarge", message)
}

fn plan_bytes(plan: &Plan) -> usize {
    let bytes = |it: &PlanNode| {
        size_of::<PlanNode>() + it.details.len() + own_plans(it).map(plan_bytes).sum::<usize>()
    };
    plan.iter().map(bytes).sum()
}

fn own_plans(operator: &PlanNode) -> impl Iterator<Item = &Plan> {
    operator.children.iter().filter(|it| !it.is_empty())
}

/// A tree whose root is the last operator. The first child of each is the operator before it, and the others are the plans
/// that it runs. Only those cost recursion.
fn write_plan(out: &mut Vec<u8>, plan: &Plan) {
    for (place, operator) in plan.iter().enumerate().rev() {
        out.map(4 + usize::from(operator.rows.is_some()));
        out.string("operatorType").string(operator.operator);
        out.string("identifiers").list(0);
        out.string("args").map(2);
        out.string("Details").string(&operator.details);
        out.string("EstimatedRows").float(operator.estimated_rows);
        if let Some(rows) = operator.rows {
            out.string("rows").int(rows.cast_signed());
        }
        let children = usize::from(place > 0) + own_plans(operator).count();
        out.string("children").list(children);
    }
    for own in plan.iter().flat_map(own_plans) {
        write_plan(out, own);
    }
}

#[cfg(test)]
mod tests {
    use engram_cypher::{MemoryStore, Options, prepare};

    use super::*;

    struct Full;

    impl Room for Full {
        fn cover(&self, _: usize) -> Result<()> {
            Err(too_large())
        }
    }

    #[test]
    fn long_names_of_columns_and_plans_need_room() {
        let fits = |text: &str| {
            let prepared = prepare(text, &[]).unwrap();
            let outcome = MemoryStore::new().run(&prepared, &Options::new(0, &|| 0));
            Cursor::new(outcome.unwrap(), StatementKind::Read, Full).is_ok()
        };
        let long = "x".repeat(2 * STEP_BYTES);
        assert!(fits(&format!("RETURN size('{long}') AS n")));
        assert!(!fits(&format!("RETURN size('{long}')")));
        assert!(!fits(&format!("EXPLAIN MATCH (a:{long}) RETURN 1")));
    }
}
