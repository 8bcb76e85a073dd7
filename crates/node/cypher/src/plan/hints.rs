//! What each prefetch of a fragment should get from other partitions: only the labels, keys and lists that are read.
//!
//! No answer depends on a hint. What it misses is fetched when it is read, in more rounds.

use rustc_hash::FxHashMap;

use super::expression::{Expr, Labels, MapSelector, Name, Slot, Subquery, SubqueryResult};
use super::fragments::Fragment;
use super::operator::{Branch, Hop, Op, Operator, Target, VariableExpand};
use super::rules::demanded_labels;
use super::walk::{Use, walk};
use crate::store::Token;
use crate::store::pushdown::{Reach, WantedHop, Wants};

/// The hops that one hint follows.
const DEPTH_MAX: usize = 4;
/// The hops that it follows from one slot.
const HOPS_MAX: usize = 4;
/// The lists of a path of at most so many steps are fetched level by level.
const LENGTH_MAX: u64 = 8;

pub(crate) struct Hint {
    pub wants: Vec<(Slot, Wants)>,
    pub reach: Reach,
}

/// How the operators after a prefetch take their rows.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Pace {
    Batches,
    Rows,
}

#[derive(Default)]
pub(crate) struct Hints<'p> {
    labels: Vec<(Slot, Token)>,
    keys: Vec<(Slot, Token)>,
    /// For a slot that copies another: that slot.
    copies: FxHashMap<Slot, Slot>,
    /// Each with how often it is followed in a row.
    hops: Vec<(&'p Hop, usize)>,
    /// The slots of the relationships that a subquery only counts.
    counted: Vec<Slot>,
    /// By the number of each prefetch: the next operator of its plan that is no prefetch.
    followers: FxHashMap<usize, &'p Op>,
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
        }
        hints
    }

    fn note_plan(&mut self, plan: &'p [Operator]) {
        for (at, operator) in plan.iter().enumerate() {
            match &operator.op {
                Op::Prefetch(_) => {
                    let next = plan[at..].iter().find(|it| !it.is_prefetch());
                    (self.followers).extend(next.map(|it| (operator.number, &it.op)));
                }
                Op::Expand(hop, _) => self.hops.push((hop, 1)),
                Op::Shortest(it) => self.hops.push((&it.hop, 1)),
                Op::VariableExpand(it) => self.hops.push((&it.hop, fetched_length(it))),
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
    pub fn hint(&self, operator: &Operator, pace: Pace) -> Option<Hint> {
        let Op::Prefetch(prefetch) = &operator.op else {
            return None;
        };
        let (slot, mut wants) = (prefetch.node, self.wants(prefetch.node, pace, 0));
        let Some((direction, types)) = &prefetch.relationships else {
            let (wants, reach) = (vec![(slot, wants)], Reach::Nodes);
            return Some(Hint { wants, reach });
        };
        let reach = match self.followers.get(&operator.number) {
            Some(Op::Expand(..) | Op::VariableExpand(_) | Op::Shortest(_)) => Reach::Hop,
            Some(Op::Optional(..)) if pace == Pace::Batches => Reach::Hop,
            None if !self.branches.is_empty() => {
                let wants = (self.branches.iter()).map(|it| (it.from, only(branch_hop(it))));
                let (wants, reach) = (wants.collect(), Reach::All);
                return Some(Hint { wants, reach });
            }
            _ => Reach::All,
        };
        (wants.hops).retain(|it| it.direction == *direction && it.types == *types);
        (wants.labels, wants.keys) = Default::default();
        let wants = vec![(slot, wants)];
        Some(Hint { wants, reach })
    }

    /// What is read of the nodes in a slot, and from them on.
    pub fn wants(&self, slot: Slot, pace: Pace, depth: usize) -> Wants {
        let from_it = |from: Slot| self.source(from) == self.source(slot) && depth < DEPTH_MAX;
        // A batch asks for the pairs instead of the lists.
        let needs_list = |it: &Hop| pace == Pace::Rows || matches!(it.to, Target::Bind(_));
        let hops = (self.hops.iter()).filter(|it| from_it(it.0.from) && needs_list(it.0));
        let hops = hops.map(|(hop, length)| WantedHop {
            length: *length,
            ..self.hop(hop, pace, depth)
        });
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

    pub fn hop(&self, hop: &Hop, pace: Pace, depth: usize) -> WantedHop {
        WantedHop {
            direction: hop.direction,
            types: hop.types.clone(),
            keys: self.tokens_of(hop.slot, &self.keys),
            is_counted: pace == Pace::Batches && self.counted.contains(&hop.slot),
            length: 1,
            far: match hop.to {
                Target::Bind(slot) => self.wants(slot, pace, depth + 1),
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
        is_counted: branch.branches.is_empty(),
        length: 1,
        far: Wants {
            labels: branch.labels.clone(),
            keys: Vec::new(),
            hops: branch.branches.iter().map(branch_hop).collect(),
        },
    }
}

/// A condition on the steps may leave out most of the lists.
fn fetched_length(expand: &VariableExpand) -> usize {
    let is_plain = expand.filter.on_relationship.is_empty() && expand.filter.on_node.is_empty();
    let length = expand.bounds.max.filter(|it| is_plain && *it <= LENGTH_MAX);
    length.unwrap_or(1) as usize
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
