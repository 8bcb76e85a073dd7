//! Finds the lookups that an operator makes for each row, so that a remote store can answer those of many rows at once.

use super::Planner;
use super::expression::{Expr, Name, Slot};
use super::fragments::written_slots;
use super::operator::{Creation, LookAhead, LookupKey, Op, Operator, Properties, Relation, Seek};
use super::walk::{Use, walk_expr};
use crate::store::{ID_FIELD, Store, Token};

/// The operators of a subquery that are searched for the ends of its first new relationship.
const END_SEARCH_OPERATORS_MAX: usize = 32;

/// What an operator looks up first.
#[derive(Default)]
pub(crate) struct RowLookup {
    pub labels: Vec<Token>,
    /// The keys that must equal a value of the row.
    pub keys: Vec<(Token, Expr)>,
    /// The bounds of the only key that it tests, if one is a value of the row.
    pub range: Vec<Seek>,
    /// The ends of the relationships that it may create, each as a node or an id. Their names must be free.
    pub pairs: Vec<[Expr; 2]>,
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
                let is_bound =
                    |it: &Seek| !it.relation.is_equality() && it.key == scan.seeks[0].key;
                let is_range = scan.seeks.iter().all(is_bound)
                    && scan.seeks.iter().any(|it| !it.value.is_constant());
                Self {
                    range: if is_range {
                        scan.seeks.clone()
                    } else {
                        Vec::new()
                    },
                    labels: labels.collect::<Option<_>>()?,
                    keys: equalities.map(|it| (it.key, it.value.clone())).collect(),
                    pairs: Vec::new(),
                }
            }
            Op::Lookup(it)
                if matches!(it.by, LookupKey::NodeElementId) && it.relation == Relation::Equals =>
            {
                Self {
                    keys: vec![(store.token(ID_FIELD).ok()?, it.value.clone())],
                    ..Self::default()
                }
            }
            // Each given id must be free.
            Op::Create(creations) => {
                let id = store.token(ID_FIELD).ok()?;
                let ids = creations.iter().filter_map(|it| given_id(it, id));
                Self {
                    keys: ids.map(|it| (id, it.clone())).collect(),
                    pairs: created_pairs(creations, id),
                    ..Self::default()
                }
            }
            Op::Merge(merge) => Self {
                pairs: created_pairs(&merge.create, store.token(ID_FIELD).ok()?),
                ..Self::of(&merge.search.first()?.op, store).unwrap_or_default()
            },
            _ => return None,
        };
        lookup.keys.retain(|it| !it.1.is_constant());
        lookup.unless_empty()
    }

    fn unless_empty(self) -> Option<Self> {
        (!self.keys.is_empty() || !self.range.is_empty() || !self.pairs.is_empty()).then_some(self)
    }

    /// What can be evaluated before a plan that fills these ascending slots. A loop is left out too, because the plan
    /// may skip it.
    fn known_before(mut self, slots: &[Slot]) -> Option<Self> {
        let is_known = |expr: &Expr| {
            let mut is_known = true;
            walk_expr(expr, &mut |it| {
                is_known &= match it {
                    Use::Read(slot) => slots.binary_search(&slot).is_err(),
                    Use::Write(_) | Use::Plan(_) => false,
                    Use::Expr(it) => !matches!(
                        it,
                        Expr::Comprehension(..) | Expr::Quantified(..) | Expr::Reduce(_)
                    ),
                };
            });
            is_known
        };
        self.keys.retain(|it| is_known(&it.1));
        self.pairs.retain(|it| it.iter().all(is_known));
        if !self.range.iter().all(|it| is_known(&it.value)) {
            self.range.clear();
        }
        self.unless_empty()
    }

    /// The lookups of a plan that depend only on the row that it runs for.
    pub fn all_of(plan: &[Operator], store: &dyn Store) -> Vec<Self> {
        let (own, mut lookups, mut plans) = (written_slots(plan), Vec::new(), vec![plan]);
        while let Some(plan) = plans.pop() {
            for Operator { op, .. } in plan {
                plans.extend(op.plan_for_each_row());
                lookups.extend(Self::of(op, store).and_then(|it| it.known_before(&own)));
            }
        }
        lookups
    }
}

/// One operator on the way to the ends of a new relationship, without what it writes.
pub(crate) struct EndSearch<'p> {
    pub plan: &'p [Operator],
    /// For a `MERGE` that would create its node with a given id: the node's slot, and that id.
    pub or_id: Option<(Slot, &'p Expr)>,
}

/// The first operators of a plan, if they only find nodes for relationships that it creates, and the ends of these.
pub(crate) fn ends_found_first<'p>(
    plan: &'p [Operator],
    store: &dyn Store,
) -> Option<(Vec<EndSearch<'p>>, Vec<[Expr; 2]>)> {
    let (mut searches, id) = (Vec::new(), store.token(ID_FIELD).ok()?);
    let (written, mut rest) = (written_slots(plan), plan);
    for _ in 0..END_SEARCH_OPERATORS_MAX {
        let own = rest.split_off(..1)?;
        let Operator { op, subqueries, .. } = &own[0];
        if let Some(nested) = op.plan_for_each_row() {
            rest = nested;
            continue;
        }
        // A lookup that was not announced would take its rounds twice.
        let is_announced = match RowLookup::of(op, store) {
            Some(lookup) if !lookup.pairs.is_empty() => {
                return (!searches.is_empty()).then_some((searches, lookup.pairs));
            }
            lookup => lookup.and_then(|it| it.known_before(&written)).is_some(),
        };
        let (plan, or_id) = match op {
            Op::Merge(merge) if is_announced => match &merge.create[..] {
                [node @ Creation::Node { slot, .. }] => {
                    (&merge.search[..], given_id(node, id).map(|it| (*slot, it)))
                }
                _ => return None,
            },
            Op::Scan(_) | Op::Lookup(_) if is_announced => (own, None),
            Op::Filter(_) | Op::Project(_) if subqueries.is_empty() => (own, None),
            Op::Prefetch(_) | Op::LookAhead(_) | Op::Eager(_) | Op::Update(_) => continue,
            _ => return None,
        };
        searches.push(EndSearch { plan, or_id });
    }
    None
}

fn given_id(creation: &Creation, id: Token) -> Option<&Expr> {
    match creation {
        Creation::Node {
            properties: Properties::Entries(entries),
            ..
        } => entries.iter().find(|it| it.0 == id).map(|it| &it.1),
        _ => None,
    }
}

/// Leaves out the relationships of nodes that get a drawn id, since these have no others.
fn created_pairs(creations: &[Creation], id: Token) -> Vec<[Expr; 2]> {
    let mut nodes = rustc_hash::FxHashMap::default();
    let mut pairs = Vec::new();
    for creation in creations {
        match creation {
            Creation::Node { slot, .. } => drop(nodes.insert(*slot, given_id(creation, id))),
            Creation::Relationship { start, end, .. } => {
                let named = |slot: Slot| match nodes.get(&slot) {
                    Some(given) => given.cloned(),
                    None => Some(Expr::Slot(slot)),
                };
                pairs.extend(named(*start).zip(named(*end)).map(<[Expr; 2]>::from));
            }
            Creation::Path(_) => {}
        }
    }
    pairs
}

impl Planner<'_> {
    /// To be called before the operator is appended. The first of a plan gets one row, so the enclosing plan looks ahead.
    pub(super) fn look_ahead_for(&mut self, op: &Op) {
        if self.frame.plan.is_empty() {
            return;
        }
        let lookups = match op.plan_for_each_row() {
            Some(plan) => RowLookup::all_of(plan, self.sources.inputs.store_for_this_run()),
            None => Vec::from_iter(RowLookup::of(op, self.sources.inputs.store_for_this_run())),
        };
        if lookups.is_empty() {
            return;
        }
        let mut keys = Vec::from_iter(lookups.iter().flat_map(|it| &it.keys).map(|it| it.0));
        keys.extend(lookups.iter().filter_map(|it| Some(it.range.first()?.key)));
        let has_pairs = lookups.iter().any(|it| !it.pairs.is_empty());
        let (saved, subqueries) = (self.held_slots(), std::mem::take(&mut self.subqueries));
        self.append(Op::LookAhead(LookAhead { lookups, saved }), |planner| {
            let keys = keys.iter().map(|it| planner.token_name(*it));
            super::comma_separated(keys.chain(has_pairs.then(|| "relationships".to_owned())))
        });
        self.subqueries = subqueries;
    }
}
