//! Matches the first steps of an order once, if they start at fixed nodes and then meet a node that differs between rows.

use rustc_hash::FxHashSet;

use super::EdgeKind;
use super::emit::Emitter;
use super::order::{Order, Step};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::plan::operator::{NeighborJoin, Op, Target};
use crate::plan::walk::{Use, walk};

impl Emitter<'_, '_> {
    fn is_fixed(&self, slots: &[Slot]) -> bool {
        slots.iter().all(|it| self.planner.slots[*it].is_fixed)
    }

    fn varies(&self, node: usize) -> bool {
        self.is_bound(node) && !self.is_fixed(&[self.pattern.nodes[node].slot])
    }

    /// The steps that find the same for many rows, and the edge from the last to a node that varies. `None` unless they
    /// may find much.
    fn repeated_steps<'o>(&self, order: &'o Order) -> Option<(&'o [Step], usize)> {
        let is_plain = |number: usize| {
            let edge = &self.pattern.edges[number];
            matches!(edge.kind, EdgeKind::Single) && edge.reads.is_empty()
        };
        let mut may_meet_hub = false;
        for (at, step) in order.steps.iter().enumerate() {
            let mut facts = self.usable_facts(step.node);
            if !facts.all(|it| self.is_fixed(&it.1.value.reads)) {
                return None;
            }
            if let Some(number) = step.edge {
                let from = self.pattern.edges[number].other_end(step.node);
                (is_plain(number) && !self.varies(from)).then_some(())?;
                may_meet_hub |= self.statistics.may_be_hub(&self.pattern, number, from);
            } else if self.computed_key(step.node).is_some() {
                return None;
            }
            let mut edges = self.statistics.nodes[step.node].edges.iter().copied();
            if let Some(number) =
                edges.find(|it| self.varies(self.pattern.edges[*it].other_end(step.node)))
            {
                return (may_meet_hub && is_plain(number)).then_some((&order.steps[..=at], number));
            }
        }
        None
    }

    /// Returns whether it has written the first steps, as a join.
    pub fn join_neighbors(&mut self, order: &Order) -> Result<bool> {
        let Some((steps @ [.., last], number)) = self.repeated_steps(order) else {
            return Ok(false);
        };
        let fixed = self.filled.iter().copied();
        let fixed = FxHashSet::from_iter(fixed.filter(|it| self.is_fixed(&[*it])));
        let filled = std::mem::replace(&mut self.filled, fixed);
        let expanded = std::mem::take(&mut self.expanded);
        let outer = self.planner.enter_frame();
        self.planner.frame.clause_start = outer.clause_start;
        self.reads_only_fixed = true;
        self.steps(steps)?;
        self.reads_only_fixed = false;
        let (rows, mut key) = (self.planner.frame.rows, self.pattern.nodes[last.node].slot);
        let is_built = !self.statistics.may_be_hub(&self.pattern, number, last.node);
        if is_built {
            key = self.follow_to_any_node(number, last.node)?;
        }
        let frame = self.planner.leave_frame(outer);
        let mut saved = Vec::from_iter(self.filled.difference(&filled).copied());
        saved.sort_unstable();
        self.filled.extend(filled);
        let (mut inputs, mut written) = (Vec::new(), Vec::new());
        walk(&frame.plan, &mut |it| match it {
            Use::Read(slot) => inputs.push(slot),
            Use::Write(slot) => written.push(slot),
            Use::Expr(_) | Use::Plan(_) => {}
        });
        inputs.retain(|it| self.is_fixed(&[*it]) && !written.contains(it));
        inputs.sort_unstable();
        inputs.dedup();
        let from = self.pattern.edges[number].other_end(last.node);
        let built = self.expanded.clone();
        self.expanded.splice(..0, expanded.iter().copied());
        let hop = (!is_built).then(|| self.hop(number, from)).transpose()?;
        if let Some((hop, _)) = &hop {
            self.prefetch(hop.from, Some((hop.direction, &hop.types)), None);
        }
        (self.planner).scale_rows(rows * self.statistics.edges[number].selectivity);
        let op = Op::NeighborJoin(Box::new(NeighborJoin {
            build: frame.plan,
            inputs,
            saved,
            from: self.pattern.nodes[from].slot,
            key,
            hop: hop.map(|it| it.0),
        }));
        self.push_expansion(op, number, from);
        self.expanded = built;
        self.keep_apart(expanded);
        self.expanded.extend((!is_built).then_some(number));
        Ok(true)
    }

    /// Expands an edge of which each node has about one. Returns a new slot for its other end.
    fn follow_to_any_node(&mut self, number: usize, from: usize) -> Result<Slot> {
        let (mut hop, _) = self.hop(number, from)?;
        let end = self.planner.slot("");
        hop.to = Target::Bind(self.planner.read(end));
        self.prefetch(hop.from, Some((hop.direction, &hop.types)), None);
        self.push_expansion(Op::Expand(hop, None), number, from);
        self.expanded.push(number);
        Ok(end)
    }
}
