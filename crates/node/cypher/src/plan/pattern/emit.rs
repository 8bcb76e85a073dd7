//! Writes the operators of a pattern: its connected parts in turn, then its shortest paths.

use engram_types::planted;
use rustc_hash::FxHashSet;

use super::conditions::{Condition, Text};
use super::order::{Order, Search, Step};
use super::statistics::Statistics;
use super::{EdgeKind, Pattern};
use crate::error::Result;
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{HashJoin, Op, Prefetch};
use crate::plan::{Planner, Term, comma_separated, rules, unsupported};
use crate::store::{Direction, Token};
use crate::syntax::ast::Clause;

/// Of more connected parts than this, only the first so many are compared for the next place.
const COMPARED_PARTS_MAX: usize = 8;

/// A pattern, and how much of it has been written.
pub(super) struct Emitter<'e, 'q> {
    pub planner: &'e mut Planner<'q>,
    pub pattern: Pattern,
    pub statistics: Statistics,
    /// The slots of the pattern that have their value.
    pub filled: FxHashSet<Slot>,
    /// False on the build side of a join, which cannot read the row.
    pub is_correlated: bool,
    /// True on the build side of a join with neighbours, which reads only the fixed slots of the row.
    pub reads_only_fixed: bool,
    /// The conditions that have not been written.
    pub pending: Vec<usize>,
    /// The edges that have been written, without shortest paths.
    pub expanded: Vec<usize>,
}

impl<'q> Planner<'q> {
    pub(in crate::plan) fn plan_pattern(
        &mut self,
        mut pattern: Pattern,
        later: &'q [Clause],
    ) -> Result<()> {
        rules::rewrite_pattern(self, &mut pattern, later)?;
        if self.plan_alternatives(&pattern)? {
            Ok(())
        } else {
            self.plan_whole_pattern(pattern)
        }
    }

    pub(super) fn plan_whole_pattern(&mut self, mut pattern: Pattern) -> Result<()> {
        pattern.prefer_joins_to_areas();
        let statistics = self.statistics(&mut pattern)?;
        let bound = pattern.nodes.iter().filter(|it| it.is_bound);
        let mut emitter = Emitter {
            planner: self,
            filled: bound.map(|it| it.slot).collect(),
            is_correlated: true,
            reads_only_fixed: false,
            pending: (0..pattern.conditions.len()).collect(),
            expanded: Vec::new(),
            statistics,
            pattern,
        };
        emitter.emit()
    }
}

impl Emitter<'_, '_> {
    fn emit(&mut self) -> Result<()> {
        self.settle()?;
        let mut parts = self.connected_parts();
        while !parts.is_empty() {
            let (at, order) = self.cheapest_part(&parts)?;
            let part = parts.remove(at);
            if !self.join(&part, &order)? {
                self.part(&part, order)?;
            }
        }
        for edge in 0..self.pattern.edges.len() {
            if self.pattern.edges[edge].is_shortest()
                && self.can_read(&self.pattern.edges[edge].reads)
            {
                self.shortest(edge)?;
                self.settle()?;
            }
        }
        if self
            .pattern
            .edges
            .iter()
            .any(|it| !matches!(it.kind, EdgeKind::Done))
        {
            return Err(unsupported(
                "a condition inside a repeated pattern depends on that pattern's own result; move it to WHERE",
            ));
        }
        let rest = std::mem::take(&mut self.pending);
        self.filter(rest);
        let deferred = std::mem::take(&mut self.pattern.deferred);
        if !deferred.is_empty() {
            let tests = deferred
                .iter()
                .map(|it| self.planner.place(it.term.clone()));
            let op = Op::Filter(tests.collect());
            self.planner.push(op, |planner| {
                Vec::from_iter(deferred.iter().map(|it| planner.describe(it.text))).join(" AND ")
            });
        }
        Ok(())
    }

    /// The sets of nodes that edges join, if they have a node that is not bound.
    fn connected_parts(&self) -> Vec<Vec<usize>> {
        let mut is_seen = vec![false; self.pattern.nodes.len()];
        let mut parts = Vec::new();
        for first in 0..is_seen.len() {
            let (mut part, mut pending) = (Vec::new(), vec![first]);
            while let Some(node) = pending.pop() {
                if !std::mem::replace(&mut is_seen[node], true) {
                    part.push(node);
                    let edges = self.statistics.nodes[node].edges.iter();
                    pending.extend(edges.map(|&it| self.pattern.edges[it].other_end(node)));
                }
            }
            if part.iter().any(|&it| !self.is_bound(it)) {
                part.sort_unstable();
                parts.push(part);
            }
        }
        parts
    }

    pub fn is_bound(&self, node: usize) -> bool {
        self.filled.contains(&self.pattern.nodes[node].slot)
    }

    pub fn can_read(&self, slots: &[Slot]) -> bool {
        let is_outer = |it: Slot| {
            self.is_correlated
                && it < self.pattern.first_slot
                && (!self.reads_only_fixed || self.planner.slots[it].is_fixed)
        };
        slots
            .iter()
            .all(|it| is_outer(*it) || self.filled.contains(it))
    }

    fn order(&self, part: &[usize]) -> Result<Order> {
        let search = Search {
            pattern: &self.pattern,
            statistics: &self.statistics,
            budget: self.planner.sources.budget,
            is_correlated: self.is_correlated,
        };
        let is_bound = (0..self.pattern.nodes.len()).map(|it| self.is_bound(it));
        search.best(part, is_bound.collect())
    }

    fn cheapest_part(&self, parts: &[Vec<usize>]) -> Result<(usize, Order)> {
        let mut best = (0, self.order(&parts[0])?);
        for (at, part) in parts.iter().enumerate().take(COMPARED_PARTS_MAX).skip(1) {
            let order = self.order(part)?;
            // Whichever comes second runs once for each row of the first.
            if order.cost + order.rows * best.1.cost < best.1.cost + best.1.rows * order.cost {
                best = (at, order);
            }
        }
        Ok(best)
    }

    fn part(&mut self, part: &[usize], mut order: Order) -> Result<()> {
        let rows = self.planner.frame.rows;
        if self.seek_relationship(part, &order)? {
            self.settle()?;
            order = self.order(part)?;
        } else if self.join_neighbors(&order)? {
            self.settle()?;
            order.steps = self.order(part)?.steps;
        }
        self.steps(&order.steps)?;
        self.planner.frame.rows = rows;
        self.planner.scale_rows(order.rows);
        Ok(())
    }

    pub fn steps(&mut self, steps: &[Step]) -> Result<()> {
        for step in steps {
            match step
                .edge
                .filter(|&it| self.can_read(&self.pattern.edges[it].reads))
            {
                Some(edge) => self.expand(edge, self.pattern.edges[edge].other_end(step.node))?,
                None => self.scan(step.node),
            }
            self.prefetch_node(step.node);
            self.settle()?;
        }
        Ok(())
    }

    /// Writes all that needs no further node: conditions, paths, and edges between bound nodes.
    fn settle(&mut self) -> Result<()> {
        loop {
            let work = self.pending.len() + self.pattern.edges.len();
            self.planner.sources.budget.work(work)?;
            self.build_paths();
            // A subquery costs more than closing a cycle, so it waits for that. So does a property, if one end is fixed.
            let closing = self.closing_edge();
            let is_cheap = closing.is_some_and(|it| {
                let ends = [self.pattern.edges[it].left, self.pattern.edges[it].right];
                let is_fixed =
                    |it: &usize| self.planner.slots[self.pattern.nodes[*it].slot].is_fixed;
                ends.iter().filter(|it| is_fixed(it)).count() == 1
            });
            let ready = self.take_ready(|it| match closing {
                None => true,
                Some(_) if is_cheap => it.tests_labels(),
                Some(_) => it.term.subqueries.is_empty(),
            });
            self.filter(ready);
            if self.planner.stage_is_full() {
                self.planner.barrier(self.planner.frame.clause_start)?;
            }
            let Some(edge) = closing else { return Ok(()) };
            self.close(edge)?;
        }
    }

    fn closing_edge(&self) -> Option<usize> {
        self.pattern.edges.iter().position(|it| {
            !matches!(it.kind, EdgeKind::Done | EdgeKind::Shortest(..))
                && self.is_bound(it.left)
                && self.is_bound(it.right)
                && self.can_read(&it.reads)
        })
    }

    fn close(&mut self, number: usize) -> Result<()> {
        let edge = &self.pattern.edges[number];
        let [from_left, from_right] = self.statistics.edges[number].degrees;
        self.expand(
            number,
            if from_left <= from_right {
                edge.left
            } else {
                edge.right
            },
        )
    }

    pub fn build_paths(&mut self) {
        for at in 0..self.pattern.paths.len() {
            let path = &self.pattern.paths[at];
            let is_complete = self.can_read(&[path.start])
                && path.steps.iter().all(|it| self.can_read(&[it.0, it.1]));
            if is_complete && self.filled.insert(path.slot) {
                self.planner
                    .push(Op::Path(path.clone()), |it| it.slot_name(path.slot));
            }
        }
    }

    /// Removes the conditions that can run now from those pending. A random one runs once for each whole match.
    pub fn take_ready(&mut self, is_wanted: impl Fn(&Condition) -> bool) -> Vec<usize> {
        let pending = std::mem::take(&mut self.pending).into_iter();
        let ready;
        (ready, self.pending) = pending.partition(|&at| {
            let condition = &self.pattern.conditions[at];
            !condition.term.is_random
                && is_wanted(condition)
                && self.can_read(&condition.term.reads)
        });
        ready
    }

    pub fn filter(&mut self, mut numbers: Vec<usize>) {
        if numbers.is_empty() {
            return;
        }
        let conditions = &self.pattern.conditions;
        numbers.sort_by_key(|&at| {
            (
                !conditions[at].tests_labels(),
                !conditions[at].term.subqueries.is_empty(),
            )
        });
        let mut exprs = Vec::new();
        for &at in &numbers {
            let condition = &mut self.pattern.conditions[at];
            // An index has already taken its share of the rows.
            if !condition.is_served {
                self.planner
                    .scale_rows(self.statistics.conditions[at].selectivity);
            }
            exprs.push(self.planner.place(condition.term.clone()));
        }
        let texts = numbers.iter().map(|&at| self.pattern.conditions[at].text);
        self.planner.push(Op::Filter(exprs), |planner| {
            let texts: Vec<_> = texts.map(|it| planner.describe(it)).collect();
            texts.join(" AND ")
        });
    }

    fn prefetch_node(&mut self, node: usize) {
        let slot = self.pattern.nodes[node].slot;
        if self.planner.slots[slot].name.is_empty()
            && self.statistics.nodes[node].conditions.is_empty()
        {
            return;
        }
        self.prefetch(slot, None, None);
    }

    pub fn prefetch(
        &mut self,
        node: Slot,
        relationships: Option<(Direction, &[Token])>,
        other: Option<Slot>,
    ) {
        if self.planner.sources.inputs.wants_prefetch() {
            let op = Op::Prefetch(Prefetch {
                node,
                relationships: relationships.map(|it| (it.0, it.1.to_vec())),
                other,
                saved: self.planner.held_slots(),
            });
            let prefix = if relationships.is_some() {
                "relationships of "
            } else {
                ""
            };
            self.planner
                .push(op, |it| format!("{prefix}{}", it.slot_name(node)));
        }
    }

    /// Matches a part once and joins it with every row, where that beats matching it for each row.
    fn join(&mut self, part: &[usize], order: &Order) -> Result<bool> {
        if self.planner.frame.plan.is_empty()
            || !self.is_independent(part, order)
            || self.relationship_seek(part, order)?.is_some()
        {
            return Ok(false);
        }
        let keys = self.join_keys(part);
        let is_hashed =
            (order.steps.first()).is_some_and(|it| self.computed_key(it.node).is_some());
        let is_filtered = order.cost > 10.0 * order.rows && !is_hashed;
        if keys.is_empty() && !(is_filtered && self.planner.frame.rows > 2.0) {
            return Ok(false);
        }
        let filled = std::mem::take(&mut self.filled);
        let expanded = std::mem::take(&mut self.expanded);
        self.is_correlated = false;
        let outer = self.planner.enter_frame();
        self.planner.frame.clause_start = outer.clause_start;
        self.part(part, self.order(part)?)?;
        let build = self.planner.leave_frame(outer).plan;
        self.is_correlated = true;
        let mut saved: Vec<Slot> = self.filled.iter().copied().collect();
        saved.sort_unstable();
        self.filled.extend(filled);
        let texts: Vec<Text> = keys.iter().map(|it| it.2).collect();
        let keys = keys
            .into_iter()
            .map(|it| (self.planner.place(it.0), self.planner.place(it.1)));
        let (build_keys, probe_keys) = keys.unzip();
        self.planner.scale_rows(order.rows);
        let op = Op::HashJoin(Box::new(HashJoin {
            build,
            saved,
            build_keys,
            probe_keys,
        }));
        self.planner.push(op, |planner| {
            comma_separated(texts.into_iter().map(|it| planner.describe(it)))
        });
        self.keep_apart(expanded);
        self.settle().map(|()| true)
    }

    /// Whether the row gives no help in matching the part.
    fn is_independent(&self, part: &[usize], order: &Order) -> bool {
        let mut scanned = order.steps.iter().filter(|it| it.edge.is_none());
        let seeks_by_row = scanned.any(|step| {
            self.usable_facts(step.node)
                .any(|(_, fact)| !fact.value.reads.is_empty())
        });
        let mut edges = part.iter().flat_map(|&it| &self.statistics.nodes[it].edges);
        !seeks_by_row
            && part.iter().all(|&it| !self.is_bound(it))
            && edges.all(|&it| self.pattern.edges[it].reads.is_empty())
    }

    /// The equalities between the part and the row: the part's side, the row's side and the text.
    fn join_keys(&self, part: &[usize]) -> Vec<(Term, Term, Text)> {
        let edges = part.iter().flat_map(|&it| &self.statistics.nodes[it].edges);
        let nodes = part.iter().map(|&it| self.pattern.nodes[it].slot);
        let own: FxHashSet<Slot> = edges
            .map(|&it| self.pattern.edges[it].slot)
            .chain(nodes)
            .collect();
        let is_own = |it: &Term| !it.reads.is_empty() && it.reads.iter().all(|it| own.contains(it));
        let is_known = |it: &Term| !it.reads.is_empty() && self.can_read(&it.reads);
        let keys = self.pending.iter().filter_map(|&at| {
            let condition = &self.pattern.conditions[at];
            // The join would report the error of a key.
            let [a, b] = condition
                .sides
                .as_ref()
                .filter(|_| !condition.is_lenient())?;
            let (build, probe) = [(a, b), (b, a)]
                .into_iter()
                .find(|it| is_own(it.0) && is_known(it.1))?;
            Some((build.clone(), probe.clone(), condition.text))
        });
        keys.collect()
    }

    /// After a join, demands that the edges of its two sides share no relationship.
    pub fn keep_apart(&mut self, earlier: Vec<usize>) {
        let built = std::mem::replace(&mut self.expanded, earlier);
        let mut tests = Vec::new();
        for &edge in &built {
            let others = self.overlapping(edge);
            let slot = self.pattern.edges[edge].slot;
            self.planner.slots[slot].is_read |= !others.is_empty();
            tests.extend(others.into_iter().map(|it| Expr::Disjoint(slot, it)));
        }
        self.expanded.extend(built);
        if !tests.is_empty() && !planted!("query-join-reuses-relationships") {
            self.planner
                .push(Op::Filter(tests), |_| "distinct relationships".to_owned());
        }
    }
}

impl Planner<'_> {
    pub(super) fn describe(&self, text: Text) -> String {
        match text {
            Text::Source(span) => self.source(span),
            Text::EarlierBranch(span) => format!("no earlier branch of {}", self.source(span)),
            Text::Entry(slot, key, value) => {
                format!(
                    "{}.{} = {}",
                    self.slot_name(slot),
                    self.token_name(key),
                    self.source(value)
                )
            }
        }
    }
}
