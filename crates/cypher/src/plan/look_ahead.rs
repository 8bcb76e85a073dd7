//! Finds the lookups that an operator makes for each row, so that a remote store can answer those of many rows at once.

use super::Planner;
use super::expression::{Expr, Name};
use super::operator::{Creation, LookAhead, LookupKey, Op, Properties, Relation};
use crate::store::{ID_FIELD, Store, Token};

/// The first lookup of an operator: the labels, and the keys that must equal a value of the row.
pub(crate) struct RowLookup {
    pub labels: Vec<Token>,
    pub keys: Vec<(Token, Expr)>,
}

impl RowLookup {
    pub fn of(op: &Op, store: &dyn Store) -> Option<Self> {
        let mut lookup = match op {
            Op::Scan(scan) => {
                let labels = scan.labels.iter().map(|it| match it {
                    Name::Static(label) => Some(*label),
                    Name::Dynamic(_) => None,
                });
                let seeks = scan.seeks.iter();
                let equalities = seeks.filter(|it| it.relation == Relation::Equals);
                Self {
                    labels: labels.collect::<Option<_>>()?,
                    keys: equalities.map(|it| (it.key, it.value.clone())).collect(),
                }
            }
            Op::Lookup(it) if matches!(it.by, LookupKey::NodeElementId) && !it.is_list => Self {
                labels: Vec::new(),
                keys: vec![(store.token(ID_FIELD).ok()?, it.value.clone())],
            },
            // Each given id must be free.
            Op::Create(creations) => {
                let id = store.token(ID_FIELD).ok()?;
                let entries = creations.iter().flat_map(|it| match it {
                    Creation::Node {
                        properties: Properties::Entries(entries),
                        ..
                    } => &entries[..],
                    _ => &[],
                });
                Self {
                    labels: Vec::new(),
                    keys: entries.filter(|it| it.0 == id).cloned().collect(),
                }
            }
            Op::Merge(merge) => return Self::of(&merge.search.first()?.op, store),
            Op::Optional(plan, _) | Op::Apply(plan) | Op::Run(plan) => {
                return Self::of(&plan.first()?.op, store);
            }
            _ => return None,
        };
        lookup.keys.retain(|it| !it.1.is_constant());
        (!lookup.keys.is_empty()).then_some(lookup)
    }
}

impl Planner<'_> {
    /// To be called before the operator is appended. The first of a plan gets one row, so the enclosing plan looks ahead.
    pub(super) fn look_ahead_for(&mut self, op: &Op) {
        if !self.frame.plan.is_empty()
            && let Some(lookup) = RowLookup::of(op, self.sources.graph)
        {
            let keys = Vec::from_iter(lookup.keys.iter().map(|it| it.0));
            let inputs = self.frame.clause_inputs.iter().copied();
            let saved = Vec::from_iter(inputs.chain(self.frame.clause_start..self.slots.len()));
            let subqueries = std::mem::take(&mut self.subqueries);
            self.append(Op::LookAhead(LookAhead { lookup, saved }), |planner| {
                super::comma_separated(keys.iter().map(|it| planner.token_name(*it)))
            });
            self.subqueries = subqueries;
        }
    }
}
