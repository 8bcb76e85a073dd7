//! What each prefetch of a fragment should get from other partitions: only the labels, keys and lists that are read.
//!
//! No answer depends on a hint. What it misses is found by a dry run, or fetched when it is read.

use rustc_hash::FxHashMap;

use super::expression::{Expr, Labels, MapSelector, Name, Slot, Subquery, SubqueryResult};
use super::fragments::Fragment;
use super::operator::{Branch, Hop, Op, Operator, Target};
use super::rules::demanded_labels;
use super::walk::{Use, walk};
use crate::store::Token;
use crate::store::pushdown::{Reach, WantedHop, Wants};

/// The hops that one hint follows.
const DEPTH_MAX: usize = 4;
/// The hops that it follows from one slot.
const HOPS_MAX: usize = 4;

pub(crate) struct Hint {
    pub wants: Vec<(Slot, Wants)>,
    pub reach: Reach,
}

#[derive(Default)]
pub(crate) struct Hints<'p> {
    labels: Vec<(Slot, Token)>,
    keys: Vec<(Slot, Token)>,
    /// For a slot that copies another: that slot.
    copies: FxHashMap<Slot, Slot>,
    hops: Vec<&'p Hop>,
    /// The slots of the relationships that a subquery only counts.
    counted: Vec<Slot>,
    /// The number of the prefetch that serves the branches.
    last_prefetch: Option<usize>,
    branches: &'p [Branch],
}

impl<'p> Hints<'p> {
    pub fn new(fragment: &Fragment<'p>) -> Self {
        let mut hints = Self::default();
        let consumer = fragment.shared_consumer().map(std::slice::from_ref);
        for operators in [fragment.steps(), consumer.unwrap_or_default()] {
            walk(operators, &mut |it| match it {
                Use::Plan(plan) => hints.note_plan(plan),
                Use::Expr(expr) => hints.note_expr(expr),
                Use::Read(_) | Use::Write(_) => {}
            });
        }
        if let Some(Op::Count(count)) = fragment.shared_consumer().map(|it| &it.op) {
            hints.branches = &count.branches;
            let last = fragment.steps().last();
            hints.last_prefetch = last.filter(|it| it.is_prefetch()).map(|it| it.number);
        }
        hints
    }

    fn note_plan(&mut self, plan: &'p [Operator]) {
        for operator in plan {
            match &operator.op {
                Op::Expand(hop, _) => self.hops.push(hop),
                Op::Shortest(it) => self.hops.push(&it.hop),
                Op::VariableExpand(it) => self.hops.push(&it.hop),
                Op::Project(items) => {
                    for (slot, expr) in items {
                        if let Expr::Slot(source) = expr {
                            self.copies.insert(*slot, self.source(*source));
                        }
                    }
                }
                _ => {}
            }
        }
    }

    fn note_expr(&mut self, expr: &'p Expr) {
        match expr {
            Expr::Property(target, key) if let Expr::Slot(slot) = **target => {
                self.keys.push((slot, key.token));
            }
            Expr::MapProjection(target, selectors) if let Expr::Slot(slot) = **target => {
                for selector in selectors {
                    if let MapSelector::Property(key) = selector {
                        self.keys.push((slot, key.token));
                    }
                }
            }
            Expr::HasLabels(target, labels) if let Expr::Slot(slot) = **target => {
                self.note_labels(slot, labels);
            }
            Expr::Subquery(subquery) => self.counted.extend(counted_slot(subquery)),
            _ => {}
        }
    }

    fn note_labels(&mut self, slot: Slot, labels: &Labels) {
        match labels {
            Labels::All(Name::Static(label)) => self.labels.push((slot, *label)),
            Labels::Not(inner) => self.note_labels(slot, inner),
            Labels::And(all) | Labels::Or(all) => {
                all.iter().for_each(|it| self.note_labels(slot, it));
            }
            Labels::All(_) | Labels::AnyOf(_) | Labels::Wildcard => {}
        }
    }

    fn source(&self, slot: Slot) -> Slot {
        self.copies.get(&slot).copied().unwrap_or(slot)
    }

    fn tokens_of(&self, slot: Slot, uses: &[(Slot, Token)]) -> Vec<Token> {
        let own = uses
            .iter()
            .filter(|it| self.source(it.0) == self.source(slot));
        let mut tokens = Vec::from_iter(own.map(|it| it.1));
        tokens.sort_unstable_by_key(|it| it.0);
        tokens.dedup();
        tokens
    }

    /// For a prefetch of the fragment.
    pub fn hint(&self, operator: &Operator) -> Option<Hint> {
        let Op::Prefetch(prefetch) = &operator.op else {
            return None;
        };
        let (slot, mut wants) = (prefetch.node, self.wants(prefetch.node, 0));
        let Some((direction, types)) = &prefetch.relationships else {
            let (wants, reach) = (vec![(slot, wants)], Reach::Nodes);
            return Some(Hint { wants, reach });
        };
        if self.last_prefetch == Some(operator.number) && !self.branches.is_empty() {
            let all = (self.branches.iter()).flat_map(|it| it.unless.iter().chain([it]));
            let wants = all.map(|it| (it.from, only(branch_hop(it))));
            let (wants, reach) = (wants.collect(), Reach::All);
            return Some(Hint { wants, reach });
        }
        (wants.hops).retain(|it| it.direction == *direction && it.types == *types);
        (wants.labels, wants.keys) = Default::default();
        let (wants, reach) = (vec![(slot, wants)], Reach::Hop);
        Some(Hint { wants, reach })
    }

    /// What is read of the nodes in a slot, and from them on.
    pub fn wants(&self, slot: Slot, depth: usize) -> Wants {
        let from_it = |from: Slot| self.source(from) == self.source(slot) && depth < DEPTH_MAX;
        // A batch asks for the pairs instead of the lists.
        let hops =
            (self.hops.iter()).filter(|it| from_it(it.from) && matches!(it.to, Target::Bind(_)));
        let hops = hops.map(|it| self.hop(it, depth));
        let branches = self.branches.iter().filter(|it| from_it(it.from));
        Wants {
            labels: self.tokens_of(slot, &self.labels),
            keys: self.tokens_of(slot, &self.keys),
            hops: hops
                .chain(branches.map(branch_hop))
                .take(HOPS_MAX)
                .collect(),
        }
    }

    pub fn hop(&self, hop: &Hop, depth: usize) -> WantedHop {
        WantedHop {
            direction: hop.direction,
            types: hop.types.clone(),
            keys: self.tokens_of(hop.slot, &self.keys),
            is_counted: self.counted.contains(&hop.slot),
            far: match hop.to {
                Target::Bind(slot) => self.wants(slot, depth + 1),
                Target::Check(_) => Wants::default(),
            },
        }
    }
}

fn only(hop: WantedHop) -> Wants {
    Wants {
        hops: vec![hop],
        ..Wants::default()
    }
}

fn branch_hop(branch: &Branch) -> WantedHop {
    WantedHop {
        direction: branch.direction,
        types: branch.types.clone(),
        keys: Vec::new(),
        is_counted: branch.branches.is_empty() && !branch.is_listed,
        far: Wants {
            labels: branch.labels.clone(),
            keys: Vec::new(),
            hops: branch.branches.iter().map(branch_hop).collect(),
        },
    }
}

/// The slot of a subquery's only relationship, if its degrees answer it.
fn counted_slot(subquery: &Subquery) -> Option<Slot> {
    let mut ops = (subquery.plan.iter().filter(|it| !it.is_prefetch())).map(|it| &it.op);
    let (Op::Expand(hop, _), SubqueryResult::Exists | SubqueryResult::Count) =
        (ops.next()?, &subquery.result)
    else {
        return None;
    };
    let is_counted = match (hop.to, ops.next(), ops.next()) {
        (Target::Bind(_), None, _) => true,
        (Target::Bind(node), Some(Op::Filter(it)), None) => demanded_labels(it, node).is_some(),
        _ => false,
    };
    is_counted.then_some(hop.slot)
}
