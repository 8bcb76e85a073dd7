//! All that the planner learns of the store and the parameters, and the record of it (ADR 0080).
//!
//! What must hold: if each recorded [`Premise`] holds, the planner would make the same plan again.

use std::cell::RefCell;
use std::sync::Arc;

use super::expression::Expr;
use super::operator::Relation;
use crate::error::Result;
use crate::store::{Direction, Predicate, Selection, Store, Test, Token};
use crate::value::{Map, Types, Value};

/// A plan that rests on more premises is not kept.
const PREMISES_MAX: usize = 256;
/// The significant bits of a count of the graph, and of one that follows a parameter and so differs more often.
const COUNT_BITS: u32 = 5;
const PARAMETER_BITS: u32 = 2;

/// An answer that the planner has got.
#[derive(PartialEq)]
pub(super) enum Premise {
    Token(Arc<str>, Token),
    /// By its position among the parameters.
    Parameter(usize, Arc<str>, Types),
    Size(usize, Option<Size>),
    Count(Count, Option<u64>),
    Matches(Matches, Option<Matched>),
}

#[derive(PartialEq)]
pub(super) enum Count {
    Nodes(Vec<Token>),
    Relationships(Option<Token>),
    Incident(Token, Direction, Token),
}

/// The length of a list with the types of its items, or the value of an integer.
pub(super) type Size = (u64, Types);

/// The nodes with some labels whose key passes a test.
#[derive(PartialEq)]
pub(super) struct Matches {
    pub labels: Vec<Token>,
    pub key: Token,
    /// The test, and then others of the same key, one of which may close its range.
    pub tests: Vec<(Relation, Operand)>,
}

/// Their number, and whether another test has closed the range.
pub(super) type Matched = (u64, bool);

#[derive(PartialEq)]
pub(super) enum Operand {
    Literal(Value),
    Parameter(usize),
}

impl Operand {
    pub fn of(expr: &Expr) -> Option<Self> {
        match expr {
            Expr::Constant(value) => Some(Self::Literal(value.clone())),
            Expr::Parameter(position, _) => Some(Self::Parameter(*position)),
            _ => None,
        }
    }
}

pub(crate) struct Inputs<'q> {
    store: &'q dyn Store,
    parameters: &'q Map,
    /// `None` if the plan is only for this execution.
    premises: RefCell<Option<Vec<Premise>>>,
}

/// The nearest number with so many significant bits.
fn rounded(count: u64, bits: u32) -> u64 {
    let step = 1 << count.bit_width().saturating_sub(bits);
    count.saturating_add(step / 2) & !(step - 1)
}

fn size_of(value: &Value) -> Option<Size> {
    match value {
        Value::Int(number) => Some(((*number).max(0) as u64, Types::NONE)),
        Value::List(items) => {
            let types = items.iter().map(Types::of);
            Some((items.len() as u64, types.fold(Types::NONE, Types::or)))
        }
        _ => None,
    }
}

impl<'q> Inputs<'q> {
    pub fn new(store: &'q dyn Store, parameters: &'q Map) -> Self {
        let premises = RefCell::new(None);
        Self {
            store,
            parameters,
            premises,
        }
    }

    pub(super) fn start_recording(&self) {
        self.premises.replace(Some(Vec::new()));
    }

    pub(super) fn take_premises(&self) -> Option<Vec<Premise>> {
        self.premises.take()
    }

    fn record(&self, premise: impl FnOnce() -> Premise) {
        let premises = &mut *self.premises.borrow_mut();
        if let Some(known) = premises {
            known.extend(Some(premise()).filter(|it| !known.contains(it)));
        }
        premises.take_if(|it| it.len() > PREMISES_MAX);
    }

    /// Asks the store what the planner has asked. The premises before this one must hold.
    pub(super) fn holds(&self, premise: &Premise) -> Result<bool> {
        Ok(match premise {
            Premise::Token(name, token) => self.store.token(name)? == *token,
            Premise::Parameter(position, name, types) => (self.parameters.entries().get(*position))
                .is_some_and(|it| it.0 == *name && Types::of(&it.1) == *types),
            Premise::Size(position, size) => self.parameter_size(*position) == *size,
            Premise::Count(what, count) => self.ask_count(what)? == *count,
            Premise::Matches(what, matched) => self.ask_matches(what)? == *matched,
        })
    }

    /// For a question that has no premise. The plan is then not kept.
    pub(super) fn store_for_this_run(&self) -> &'q dyn Store {
        self.tie_to_this_run();
        self.store
    }

    pub(super) fn tie_to_this_run(&self) {
        self.premises.take();
    }

    /// The plans of such a store are not kept.
    pub(super) fn wants_prefetch(&self) -> bool {
        self.store.wants_prefetch()
    }

    /// The same holds for this.
    pub(super) fn runs_fragments(&self) -> bool {
        self.store.runs_fragments()
    }

    pub(super) fn token(&self, name: &str) -> Result<Token> {
        let token = self.store.token(name)?;
        self.record(|| Premise::Token(name.into(), token));
        Ok(token)
    }

    /// `None` if it is missing.
    pub(super) fn parameter(&self, name: &str) -> Option<Expr> {
        let entries = self.parameters.entries();
        let Ok(position) = entries.binary_search_by(|it| (*it.0).cmp(name)) else {
            self.tie_to_this_run();
            return None;
        };
        let (name, types) = (&entries[position].0, Types::of(&entries[position].1));
        self.record(|| Premise::Parameter(position, Arc::clone(name), types));
        Some(match types {
            Types::NULL => Expr::Constant(Value::Null),
            _ => Expr::Parameter(position, types),
        })
    }

    /// The value of a literal or a parameter. That of a parameter ties the plan to this run.
    pub(super) fn value(&self, expr: &Expr) -> Option<Value> {
        match expr {
            Expr::Constant(value) => Some(value.clone()),
            Expr::Parameter(position, _) => {
                self.tie_to_this_run();
                Some(self.parameters.entries()[*position].1.clone())
            }
            _ => None,
        }
    }

    /// Of a literal, or rounded of a parameter, if it has these types.
    pub(super) fn size(&self, expr: &Expr, types: Types) -> Option<Size> {
        match expr {
            Expr::Constant(value) if Types::of(value) == types => size_of(value),
            Expr::Parameter(position, own) if *own == types => {
                let size = self.parameter_size(*position);
                self.record(|| Premise::Size(*position, size));
                size
            }
            _ => None,
        }
    }

    fn parameter_size(&self, position: usize) -> Option<Size> {
        let (size, types) = size_of(&self.parameters.entries()[position].1)?;
        Some((rounded(size, PARAMETER_BITS), types))
    }

    pub(super) fn count_nodes(&self, labels: &[Token]) -> Result<u64> {
        Ok(self.count(Count::Nodes(labels.to_vec()))?.unwrap_or(0))
    }

    pub(super) fn count_relationships(&self, kind: Option<Token>) -> Result<u64> {
        Ok(self.count(Count::Relationships(kind))?.unwrap_or(0))
    }

    /// `None` if the store does not know.
    pub(super) fn count(&self, what: Count) -> Result<Option<u64>> {
        let count = self.ask_count(&what)?;
        self.record(|| Premise::Count(what, count));
        Ok(count)
    }

    fn ask_count(&self, what: &Count) -> Result<Option<u64>> {
        let count = match what {
            Count::Nodes(labels) => Some(self.estimate(labels, Vec::new())?),
            Count::Relationships(kind) => Some(self.store.estimate_relationships(*kind)?),
            Count::Incident(label, direction, kind) => {
                self.store.estimate_incident(*label, *direction, *kind)?
            }
        };
        Ok(count.map(|it| rounded(it, COUNT_BITS)))
    }

    fn estimate(&self, labels: &[Token], predicates: Vec<Predicate>) -> Result<u64> {
        (self.store).estimate(&Selection::new(labels.to_vec(), predicates))
    }

    /// `None` if the store does not compare the values, or no node can pass.
    pub(super) fn matches(&self, what: Matches) -> Result<Option<Matched>> {
        let matched = self.ask_matches(&what)?;
        self.record(|| Premise::Matches(what, matched));
        Ok(matched)
    }

    fn ask_matches(&self, what: &Matches) -> Result<Option<Matched>> {
        let mut tests = what.tests.iter().map(|(relation, operand)| {
            let value = match operand {
                Operand::Literal(value) => value,
                Operand::Parameter(position) => &self.parameters.entries()[*position].1,
            };
            relation.test(value.clone()).ok()?
        });
        let Some(mut test) = tests.next().flatten() else {
            return Ok(None);
        };
        // One bound of a narrow range may pass nearly all nodes, and counting those costs more than the statement.
        let is_closed =
            matches!(test, Test::Range(..)) && tests.flatten().any(|it| test.close_range(&it));
        let key = what.key;
        let count = self.estimate(&what.labels, vec![Predicate { key, test }])?;
        // A store that ignores the predicate returns the size of the label.
        let is_compared = count < DOMAIN_MIN || count < self.estimate(&what.labels, Vec::new())?;
        Ok(is_compared.then(|| (rounded(count, PARAMETER_BITS), is_closed)))
    }
}

/// A smaller label is taken to have this many nodes. The statement may be about to fill it, and an index lookup must
/// still look better than a scan.
pub(super) const DOMAIN_MIN: u64 = 50;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_count_goes_to_the_nearest_step() {
        let counts = [0, 1, 3, 4, 5, 6, 7, 9, 10, 1_000, u64::MAX];
        let steps = [0, 1, 3, 4, 6, 6, 8, 8, 12, 1_024, 3 << 62];
        assert_eq!(counts.map(|it| rounded(it, 2)), steps);
    }
}
