//! What the calls of an episode mean, and the search for a serial order that explains their answers.

use std::collections::{BTreeMap, BTreeSet};

/// One of four nodes with a value. The even ones are in the first partition, and the odd ones in the last.
pub type Cell = u8;
pub type Answer = Vec<i64>;

pub const AMOUNT: i64 = 7;
/// The value for which merges and claims race.
pub const CONTESTED: i64 = 5;
/// The nodes of [`Op::Upsert`] and [`Op::ClaimInScope`].
const UPSERTED: Cell = 10;
const IN_SCOPE: Cell = 11;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// Moves [`AMOUNT`] between two cells, which then no longer expire.
    Transfer(Cell, Cell),
    /// Sets the second cell to one more than the first.
    Derive(Cell, Cell),
    Read(Cell),
    ReadInScope(Cell),
    /// All values, in order.
    Scan,
    /// Creates the cell unless one has the contested value.
    Merge(Cell),
    /// Makes values unique, unless two are equal.
    Constrain,
    /// Creates the cell with the contested value, unless the constraint forbids it.
    Claim(Cell),
    /// Looks the contested value up.
    Find,
    /// Merges a node with the contested value and a drawn id.
    Upsert,
    /// Exchanges the values of two cells.
    Swap(Cell, Cell),
    Link(Cell, Cell),
    Detach(Cell),
    /// Sets the second cell to the number of the first one's relationships.
    Degree(Cell, Cell),
    /// Sets the second cell to the number of nodes with the first one's `_id`.
    CountById(Cell, Cell),
    /// Gives all cells three seconds to live. The model has no time, so a transfer must follow.
    SetExpiry,
    // The rest are plain calls.
    Get(Cell),
    Put(Cell, i64),
    PlainClaim(Cell),
    /// Gives the contested value to a memory within a scope, where the constraint does not hold.
    ClaimInScope,
    /// Gives a memory in the other partition the cell's id as its property `_id`.
    Alias(Cell),
    Forget(Cell),
    Purge(Cell),
    /// An unrelated write with many conflict keys, in the partition of the cell.
    Noise(Cell),
    Tag,
    /// The totals of the first two cells at those past times at which they differ from the present one.
    DividedTotals,
    Export,
    /// All values, and then the number of stored edges, with those that dangle.
    Backup,
}

#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    values: BTreeMap<Cell, i64>,
    edges: BTreeSet<(Cell, Cell)>,
    aliased: BTreeSet<Cell>,
    is_unique: bool,
}

impl State {
    fn has(&self, cell: Cell) -> bool {
        self.values.contains_key(&cell)
    }

    fn set(&mut self, cell: Cell, value: i64) -> Answer {
        self.values.insert(cell, value);
        vec![value]
    }

    fn apply(&mut self, op: Op) -> Answer {
        let is_taken = self.values.values().any(|it| *it == CONTESTED);
        match op {
            Op::Transfer(from, to) if self.has(from) && self.has(to) => {
                let (less, more) = (self.values[&from] - AMOUNT, self.values[&to] + AMOUNT);
                return [self.set(from, less), self.set(to, more)].concat();
            }
            Op::Derive(from, to) => return self.set(to, self.values.get(&from).unwrap_or(&0) + 1),
            Op::Read(cell) | Op::ReadInScope(cell) | Op::Get(cell) => {
                return Vec::from_iter(self.values.get(&cell).copied());
            }
            Op::Scan | Op::Tag | Op::Export | Op::Backup => {
                let mut all = Vec::from_iter(self.values.values().copied());
                all.sort_unstable();
                all.extend((op == Op::Backup).then_some(self.edges.len() as i64));
                return all;
            }
            Op::Upsert if !is_taken => return self.set(UPSERTED, CONTESTED),
            Op::Find | Op::Upsert => {
                return Vec::from_iter(self.values.values().copied().filter(|it| *it == CONTESTED));
            }
            Op::Swap(a, b) if self.has(a) && self.has(b) => {
                let (of_a, of_b) = (self.values[&a], self.values[&b]);
                return [self.set(a, of_b), self.set(b, of_a)].concat();
            }
            Op::ClaimInScope => return self.set(IN_SCOPE, CONTESTED),
            Op::Merge(_) if is_taken => {}
            Op::Claim(_) | Op::PlainClaim(_) if is_taken && self.is_unique => {}
            Op::Merge(cell) | Op::Claim(cell) | Op::PlainClaim(cell) => {
                return self.set(cell, CONTESTED);
            }
            Op::Constrain
                if BTreeSet::from_iter(self.values.values()).len() < self.values.len() =>
            {
                return vec![CONTESTED];
            }
            Op::Constrain => self.is_unique = true,
            Op::Link(from, to) if self.has(from) && self.has(to) => {
                self.edges.insert((from, to));
                return vec![1];
            }
            Op::Detach(cell) if self.has(cell) => {
                self.values.remove(&cell);
                self.edges.retain(|it| it.0 != cell && it.1 != cell);
            }
            Op::Degree(of, to) => {
                let shown = self.edges.iter().filter(|it| it.0 == of && self.has(it.1));
                return self.set(to, shown.count() as i64);
            }
            Op::CountById(of, to) => {
                let found = i64::from(self.has(of)) + i64::from(self.aliased.contains(&of));
                return self.set(to, found);
            }
            Op::Alias(cell) => self.aliased.extend([cell]),
            Op::Put(cell, value) => return self.set(cell, value),
            Op::Forget(cell) | Op::Purge(cell) => {
                self.values.remove(&cell);
                self.edges.retain(|it| it.0 != cell);
            }
            Op::Transfer(..)
            | Op::Swap(..)
            | Op::Link(..)
            | Op::Detach(_)
            | Op::SetExpiry
            | Op::DividedTotals
            | Op::Noise(_) => {}
        }
        Answer::new()
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Done,
    /// Not applied, with the error's code.
    Refused(String),
    Unknown,
}

/// A call, or an explicit transaction. Times are places in the order of all calls and replies.
#[derive(Clone, Debug)]
pub struct Call {
    pub ops: Vec<Op>,
    /// Of the operations that were answered, whatever the outcome.
    pub answers: Vec<Answer>,
    pub outcome: Outcome,
    pub began: usize,
    /// `usize::MAX` while the outcome is unknown.
    pub ended: usize,
}

/// Whether the calls are strictly serializable, with the rows that aborted transactions saw.
pub fn is_serializable(calls: &[Call]) -> bool {
    let says_nothing =
        |it: &Call| matches!(it.outcome, Outcome::Refused(_)) && it.answers.is_empty();
    let left = Vec::from_iter((0..calls.len()).filter(|at| !says_nothing(&calls[*at])));
    search(calls, &left, &State::default(), &mut BTreeSet::new())
}

fn search(
    calls: &[Call],
    left: &[usize],
    state: &State,
    tried: &mut BTreeSet<(Vec<usize>, State)>,
) -> bool {
    let Some(first_end) = left.iter().map(|at| calls[*at].ended).min() else {
        return true;
    };
    let mut candidates = left.iter().filter(|at| calls[**at].began < first_end);
    tried.insert((left.to_vec(), state.clone()))
        && candidates.any(|at| {
            let (call, mut after) = (&calls[*at], state.clone());
            let answers = Vec::from_iter(call.ops.iter().map(|op| after.apply(*op)));
            let rest = Vec::from_iter(left.iter().copied().filter(|it| it != at));
            let mut goes_on = |state: &State| search(calls, &rest, state, tried);
            answers.starts_with(&call.answers)
                && match call.outcome {
                    Outcome::Done => goes_on(&after),
                    Outcome::Refused(_) => goes_on(state),
                    Outcome::Unknown => goes_on(state) || goes_on(&after),
                }
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A transfer with this outcome, and then a transaction that scans and is aborted.
    fn accepts(transfer: Outcome, scanned: [i64; 2]) -> bool {
        let steps = [
            (vec![Op::Put(0, 10), Op::Put(1, 20)], vec![], Outcome::Done),
            (vec![Op::Transfer(0, 1)], vec![], transfer),
            (
                vec![Op::Scan],
                vec![scanned.to_vec()],
                Outcome::Refused(String::new()),
            ),
        ];
        let calls = steps
            .into_iter()
            .enumerate()
            .map(|(at, (ops, answers, outcome))| Call {
                ops,
                answers,
                began: 2 * at,
                ended: if outcome == Outcome::Unknown {
                    usize::MAX
                } else {
                    2 * at + 1
                },
                outcome,
            });
        is_serializable(&Vec::from_iter(calls))
    }

    #[test]
    fn a_reader_sees_a_transfer_whole_and_only_as_its_outcome_allows() {
        let verdicts =
            |outcome: Outcome| [[10, 20], [3, 20], [3, 27]].map(|it| accepts(outcome.clone(), it));
        assert_eq!(verdicts(Outcome::Done), [false, false, true]);
        assert_eq!(verdicts(Outcome::Unknown), [true, false, true]);
        assert_eq!(
            verdicts(Outcome::Refused(String::new())),
            [true, false, false]
        );
    }
}
