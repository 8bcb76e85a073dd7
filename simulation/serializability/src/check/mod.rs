//! Judges a history: totals of accounts here, and strict serializability of lists in [`lists`] and [`graph`].

mod graph;
mod lists;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use crate::model::{Outcome, Record, Shape, Step};

/// The workload's statements are valid on every serializable state, so no fault explains these errors.
pub const WRONG_ERRORS: [&str; 6] = [
    "CONSTRAINT_VIOLATED",
    "ENTITY_NOT_FOUND",
    "PARAMETER_MISSING",
    "SEMANTIC_ERROR",
    "SYNTAX_ERROR",
    "TYPE_ERROR",
];

#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Violation {
    /// Begins with the name of the anomaly. It calls a transaction `T` and the time at which it began.
    pub message: String,
    /// The transactions that show it, by their places in the history.
    pub records: Vec<usize>,
}

#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Verdict {
    pub violations: Vec<Violation>,
    /// How many appended values were seen in the lists of each shape.
    pub appended: BTreeMap<Shape, usize>,
    /// Transactions that read all balances.
    pub totals: usize,
    /// Transactions of unknown outcome that were seen to have committed.
    pub recovered: usize,
}

impl Verdict {
    fn report(&mut self, message: String, records: &[usize]) {
        let records = records.to_vec();
        self.violations.push(Violation { message, records });
    }
}

/// Takes time in proportion to the size of the history, apart from sorting.
#[must_use]
pub fn check(history: &[Record]) -> Verdict {
    let mut verdict = Verdict::default();
    for (at, record) in history.iter().enumerate() {
        match &record.outcome {
            Outcome::Committed(..) => check_total(at, record, &mut verdict),
            Outcome::Refused(code) if WRONG_ERRORS.contains(&code.as_str()) => {
                let message = format!("wrong error: T{} failed with {code}", record.began);
                verdict.report(message, &[at]);
            }
            Outcome::Refused(_) | Outcome::Unknown => {}
        }
    }
    let graph = lists::dependencies(history, &mut verdict);
    verdict.violations.extend(graph.cycle());
    verdict
}

fn check_total(at: usize, record: &Record, verdict: &mut Verdict) {
    let (began, mut total) = (record.began, None);
    for (step, balances) in record.answered() {
        let Step::Balances { start, end } = step else {
            continue;
        };
        if balances.len() > (start..end).len() {
            let message = format!("duplicate account: T{began} read {balances:?} for {step:?}");
            verdict.report(message, &[at]);
        }
        *total.get_or_insert(0) += balances.iter().copied().map(i128::from).sum::<i128>();
    }
    verdict.totals += usize::from(total.is_some());
    if let Some(total) = total.filter(|it| *it != 0) {
        let message = format!("wrong total: the balances that T{began} read add up to {total}");
        verdict.report(message, &[at]);
    }
}
