//! Plans a path pattern with a selector. An ordinary pattern binds the node at which the search starts, and the other
//! end if conditions narrow it. Each condition on one node or relationship then prunes the search, and the others test
//! whole paths.

use super::conditions::Condition;
use super::{Declared, Edge, EdgeKind, Group, Pattern};
use crate::error::Result;
use crate::plan::expression::{Expr, Slot};
use crate::plan::operator::{Hop, Op, PathParts, Segment, Select, Target};
use crate::plan::{Planner, unsupported};
use crate::store::Direction;
use crate::syntax::ast::{self, Bounds, ComparisonOp, Link};

/// Which slots have their values when the search starts.
struct Known {
    first_slot: Slot,
    ends: Vec<Slot>,
}

impl Known {
    fn has(&self, slot: Slot) -> bool {
        slot < self.first_slot || self.ends.contains(&slot)
    }

    /// Removes the conditions that read only known slots and `also`.
    fn take(&self, conditions: &mut Vec<Condition>, also: Option<Slot>) -> Vec<Condition> {
        let is_ready = |it: &mut Condition| {
            !it.term.is_random
                && it
                    .term
                    .reads
                    .iter()
                    .all(|it| self.has(*it) || Some(*it) == also)
        };
        conditions.extract_if(.., is_ready).collect()
    }
}

fn single_edge(slot: Slot, direction: Direction, span: ast::Span) -> Edge {
    Edge {
        left: 0,
        right: 1,
        slot,
        direction,
        types: Vec::new(),
        clause: 0,
        reads: Vec::new(),
        kind: EdgeKind::Single,
        span,
    }
}

impl<'q> Planner<'q> {
    /// `is_reversed` is given if the other end is known to be free.
    pub(super) fn select(
        &mut self,
        clause: &'q ast::Match,
        (count, groups): (u64, bool),
        is_reversed: Option<bool>,
    ) -> Result<()> {
        let path = &clause.patterns[0];
        let (mut nodes, mut ends) = (Pattern::new(self, false), Pattern::new(self, false));
        let declared = self.declare_chain(&path.chain, path.variable.as_ref());
        let parts = &declared.parts;
        let slots = Vec::from_iter(
            [parts.start]
                .into_iter()
                .chain(parts.steps.iter().map(|it| it.1)),
        );
        for (node, slot) in path.chain.nodes().zip(&slots) {
            self.add_node(&mut nodes, node, *slot)?;
        }
        let (mut before, mut after) = (nodes.conditions, Vec::new());
        (path.predicate.iter()).try_for_each(|it| self.add_conjuncts(&mut before, it))?;
        (clause.predicate.iter()).try_for_each(|it| self.add_conjuncts(&mut after, it))?;

        let (left, right) = (parts.start, slots[slots.len() - 1]);
        let is_narrowed = |slot: Slot| {
            let mut own = before.iter().chain(&after).filter(|it| !it.tests_labels());
            slot < ends.first_slot || own.any(|it| it.facts.iter().any(|fact| fact.slot == slot))
        };
        let has_end = is_reversed.is_none() && is_narrowed(right);
        let is_reversed = is_reversed.unwrap_or_else(|| has_end && !is_narrowed(left));
        let known = Known {
            first_slot: ends.first_slot,
            ends: match (is_reversed, has_end) {
                (true, _) => vec![right],
                (false, true) => vec![left, right],
                (false, false) => vec![left],
            },
        };
        // Paths are selected for each pair of ends, so a later condition on an end can come first.
        ends.conditions = [known.take(&mut before, None), known.take(&mut after, None)].concat();
        for end in &known.ends {
            ends.node_number(self.read(*end));
        }
        self.plan_pattern(ends, &[])?;

        let mut order = Vec::from_iter(0..path.chain.steps.len());
        if is_reversed {
            order.reverse();
        }
        let mut segments = Vec::new();
        for at in order {
            let (from, to) = if is_reversed {
                (slots[at + 1], slots[at])
            } else {
                (slots[at], slots[at + 1])
            };
            let hop = Hop {
                from,
                to: if known.has(to) {
                    Target::Check(to)
                } else {
                    Target::Bind(to)
                },
                slot: self.read(parts.steps[at].0),
                direction: Direction::Both,
                types: Vec::new(),
                reversed: is_reversed,
                distinct_from: Vec::new(),
                properties: Vec::new(),
            };
            let link = &path.chain.steps[at].link;
            let group = self.link_as_group((link, &declared, at), &known, &mut before)?;
            segments.push(Segment {
                repeat: self.repeat(hop, group)?,
                is_single: matches!(link, Link::Relationship(it) if it.length.is_none()),
                on_node: self.place_all(known.take(&mut before, Some(to))),
            });
        }
        // The paths to an end that is ruled out may be very many.
        if let Some(last) = segments.last_mut() {
            let end = Some(if is_reversed { left } else { right });
            let mut early =
                Vec::from_iter(after.extract_if(.., |it| !self.may_fail(&it.term.expr)));
            last.on_node
                .extend(self.place_all(known.take(&mut early, end)));
            after.splice(..0, early);
            // `shortestPath` has no path from a node back to itself.
            if path.filters_before_selection && last.repeat.bounds.min > 0 {
                let [left, right] = [left, right].map(|it| Expr::Slot(self.read(it)));
                let differ = vec![(ComparisonOp::NotEqual, right)];
                last.on_node.push(Expr::Comparison(Box::new(left), differ));
            }
        }
        self.scale_rows(count as f64);
        let op = Op::Select(Box::new(Select {
            segments,
            start: known.ends[0],
            path: parts.clone(),
            conditions: self.place_all(before),
            count,
            groups,
        }));
        self.push(op, |it| it.source(path.span));
        if let Some(predicate) = clause.predicate.as_ref().filter(|_| !after.is_empty()) {
            let op = Op::Filter(self.place_all(after));
            self.push(op, |it| it.source(predicate.span));
        }
        Ok(())
    }

    fn place_all(&mut self, conditions: Vec<Condition>) -> Vec<Expr> {
        let mut exprs = Vec::new();
        for condition in conditions {
            condition
                .term
                .reads
                .iter()
                .for_each(|it| self.slots[*it].is_read = true);
            exprs.push(self.place(condition.term));
        }
        exprs
    }

    /// Conditions that need the whole path are added to `on_path`.
    fn link_as_group(
        &mut self,
        (link, declared, at): (&'q Link, &Declared, usize),
        known: &Known,
        on_path: &mut Vec<Condition>,
    ) -> Result<Group> {
        let not_local = || {
            unsupported(
                "a condition inside a repeated pattern reads another part of the path; put the path and its WHERE in parentheses",
            )
        };
        let slot = declared.parts.steps[at].0;
        let relationship = match link {
            Link::Relationship(it) => it,
            Link::Group(group) => {
                let mut edge = single_edge(slot, Direction::Both, group.span);
                self.add_group(&mut edge, group, &declared.lists[at])?;
                return match edge.kind {
                    EdgeKind::Group(group) if edge.reads.iter().all(|it| known.has(*it)) => {
                        Ok(*group)
                    }
                    _ => Err(not_local()),
                };
            }
        };
        let mut body = Pattern::new(self, false);
        let [entry, step, exit] = [(); 3].map(|()| self.slot(""));
        let mut edge = single_edge(self.read(step), relationship.direction, relationship.span);
        (edge.left, edge.right) = (body.node_number(entry), body.node_number(exit));
        let mut compile = |it: &mut Self| it.relationship_conditions(&mut edge, relationship, step);
        let mut own = match &relationship.variable {
            Some(name) => self.with_variable(&name.text, step, compile),
            None => compile(self),
        }?;
        body.conditions = known.take(&mut own, Some(step));
        if !own.is_empty() {
            if relationship.length.is_some() {
                return Err(not_local());
            }
            on_path.extend(self.relationship_conditions(&mut edge.clone(), relationship, slot)?);
        }
        if let Some(earlier) = declared.rebound[at] {
            let mut same = Pattern::new(self, false);
            same.require_same(slot, self.read(earlier), relationship.span);
            on_path.append(&mut same.conditions);
        }
        body.edges.push(edge);
        Ok(Group {
            bounds: relationship.length.unwrap_or(Bounds {
                min: 1,
                max: Some(1),
            }),
            body,
            parts: PathParts {
                slot,
                start: entry,
                steps: vec![(step, exit)],
            },
            variables: Vec::new(),
        })
    }
}
