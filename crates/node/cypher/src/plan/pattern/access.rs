//! Writes the operators that bind nodes and relationships: scans, lookups and expansions.

use super::conditions::{Attribute, Condition, Fact};
use super::emit::Emitter;
use super::{EdgeKind, Group, collect_choice};
use crate::error::Result;
use crate::plan::expression::{Expr, Name, Slot};
use crate::plan::operator::{
    Hop, Lookup, LookupKey, Op, Relation, Repeat, Scan, Seek, Shortest, Target, VariableExpand,
};
use crate::plan::{Planner, comma_separated};
use crate::store::{Relevant, Token};

impl Emitter<'_, '_> {
    /// The facts about a node whose values are known, each with its place in the node's statistics.
    pub fn usable_facts(&self, node: usize) -> impl Iterator<Item = (usize, &Fact)> {
        let seeks = self.statistics.nodes[node].seeks.iter();
        let facts = seeks.map(|it| &self.pattern.conditions[it.condition].facts[it.fact]);
        facts
            .enumerate()
            .filter(|it| self.can_read(&it.1.value.reads))
    }

    pub fn scan(&mut self, node: usize) {
        let slot = self.pattern.nodes[node].slot;
        let mut facts: Vec<_> = self
            .usable_facts(node)
            .map(|it| (it.0, it.1.clone()))
            .collect();
        let lookup = facts
            .iter()
            .find_map(|it| Some((it.clone(), node_lookup_key(&it.1)?)));
        let op = if let Some((fact, by)) = lookup {
            facts = vec![fact];
            lookup_operator(&facts[0].1, by, None)
        } else {
            let labels = &self.pattern.nodes[node].labels;
            let mut scan = scan_operator(slot, labels, facts.iter().map(|it| &it.1));
            if labels.is_empty() && facts.is_empty() {
                scan.relevant = self.relevant(node);
            }
            scan.key = self.computed_key(node);
            Op::Scan(scan)
        };
        let statistics = &self.statistics.nodes[node];
        let mut texts = Vec::new();
        self.planner.scale_rows(statistics.scanned);
        for seek in facts.iter().map(|it| &statistics.seeks[it.0]) {
            self.planner.scale_rows(seek.selectivity);
            self.pattern.conditions[seek.condition].is_served = true;
            texts.push(self.pattern.conditions[seek.condition].text);
        }
        if let Some((_, key)) = facts.iter().find(|it| statistics.seeks[it.0].is_key) {
            self.planner.derive(slot, &key.value.reads);
        }
        let labels = &self.pattern.nodes[node].labels;
        self.planner.push(op, |planner| {
            let mut details = planner.slot_name(slot);
            details.extend(
                labels
                    .iter()
                    .map(|&it| format!(":{}", planner.token_name(it))),
            );
            if !texts.is_empty() {
                details += " WHERE ";
                details += &comma_separated(texts.iter().map(|&it| planner.describe(it)));
            }
            details
        });
        self.filled.insert(slot);
    }

    /// See [`Scan::key`].
    pub fn computed_key(&self, node: usize) -> Option<Box<[Expr; 2]>> {
        if self
            .usable_facts(node)
            .any(|it| !it.1.value.reads.is_empty() || !it.1.value.subqueries.is_empty())
        {
            return None;
        }
        let conditions = self.statistics.nodes[node].conditions.iter();
        let mut keys = conditions.flat_map(|&it| self.pattern.conditions[it].computed_keys());
        let slot = self.pattern.nodes[node].slot;
        let (_, own, other) = keys.find(|it| it.0 == slot && self.can_read(&it.2.reads))?;
        Some(Box::new([own.expr.clone(), other.expr.clone()]))
    }

    fn relevant(&self, node: usize) -> Option<Relevant> {
        let slot = self.pattern.nodes[node].slot;
        if let Some(labels) = label_choice(&self.pattern.conditions, slot) {
            return Some(Relevant::Labelled(labels));
        }
        let edges = (self.statistics.nodes[node].edges.iter()).map(|&it| &self.pattern.edges[it]);
        let required = edges.filter(|it| match &it.kind {
            EdgeKind::Variable(bounds, _) => bounds.min > 0,
            kind => matches!(kind, EdgeKind::Single),
        });
        let edge = required.min_by_key(|it| it.types.is_empty())?;
        Some(Relevant::Related(edge.types.clone()))
    }

    /// The node counts as bound afterwards.
    pub fn target(&mut self, node: usize) -> Target {
        let slot = self.pattern.nodes[node].slot;
        if self.filled.insert(slot) {
            Target::Bind(slot)
        } else {
            Target::Check(slot)
        }
    }

    /// The slots of the expanded edges that must not, but could, share a relationship with this one.
    pub fn overlapping(&mut self, number: usize) -> Vec<Slot> {
        let edge = &self.pattern.edges[number];
        let others = self.expanded.iter().map(|&it| &self.pattern.edges[it]);
        let others = others.filter(|other| {
            let is_untyped = edge.types.is_empty() || other.types.is_empty();
            other.clause == edge.clause
                && (is_untyped || edge.types.iter().any(|it| other.types.contains(it)))
        });
        let slots: Vec<Slot> = others.map(|it| it.slot).collect();
        slots
            .iter()
            .for_each(|&it| self.planner.slots[it].is_read = true);
        slots
    }

    /// Takes the edge, to be expanded from the node `from`.
    pub fn hop(&mut self, number: usize, from: usize) -> Result<(Hop, EdgeKind)> {
        let edge = &mut self.pattern.edges[number];
        let kind = std::mem::replace(&mut edge.kind, EdgeKind::Done);
        let (reversed, to) = (from != edge.left, edge.other_end(from));
        let hop = Hop {
            from: self.pattern.nodes[from].slot,
            slot: edge.slot,
            direction: if reversed {
                edge.direction.reversed()
            } else {
                edge.direction
            },
            types: edge.types.clone(),
            reversed,
            distinct_from: match kind {
                EdgeKind::Shortest(..) => Vec::new(),
                _ => self.overlapping(number),
            },
            to: self.target(to),
            properties: Vec::new(),
        };
        self.planner
            .sources
            .budget
            .charge(size_of_val(&*hop.distinct_from))?;
        self.filled.insert(hop.slot);
        Ok((hop, kind))
    }

    pub fn expand(&mut self, number: usize, from: usize) -> Result<()> {
        let (mut hop, kind) = self.hop(number, from)?;
        if !matches!(kind, EdgeKind::Group(_)) {
            let other = match hop.to {
                Target::Check(slot) if !matches!(kind, EdgeKind::Variable(..)) => Some(slot),
                _ => None,
            };
            self.prefetch(hop.from, Some((hop.direction, &hop.types)), other);
        }
        let to = self.pattern.edges[number].other_end(from);
        self.planner.scale_rows(
            self.statistics.edges[number].selectivity
                * match hop.to {
                    Target::Bind(_) => self.statistics.nodes[to].domain,
                    Target::Check(_) => 1.0,
                },
        );
        let op = match kind {
            EdgeKind::Variable(bounds, filter) => Op::VariableExpand(VariableExpand {
                hop,
                bounds,
                filter,
                ignores_duplicates: self.pattern.ignores_duplicates,
            }),
            EdgeKind::Group(group) => self.repeat(hop, *group)?,
            _ => {
                hop.properties = self.demanded_properties(&hop);
                let seek = self.seek_from_hub(&hop, to);
                Op::Expand(hop, seek)
            }
        };
        self.expanded.push(number);
        self.push_expansion(op, number, from);
        Ok(())
    }

    /// See [`Hop::properties`].
    fn demanded_properties(&self, hop: &Hop) -> Vec<(Token, Expr)> {
        let facts = self
            .pending
            .iter()
            .flat_map(|&it| &self.pattern.conditions[it].facts);
        let demanded = facts.filter_map(|fact| match (hop.to, fact.attribute, fact.relation) {
            (Target::Check(_), Attribute::Property(key), Relation::Equals)
                if fact.slot == hop.slot
                    && fact.value.subqueries.is_empty()
                    && self.can_read(&fact.value.reads) =>
            {
                Some((key, fact.value.expr.clone()))
            }
            _ => None,
        });
        demanded.collect()
    }

    /// An index lookup for the node that a hop binds. Estimates are averages, and cannot foresee a hub.
    fn seek_from_hub(&self, hop: &Hop, node: usize) -> Option<Box<Scan>> {
        let Target::Bind(slot) = hop.to else {
            return None;
        };
        let facts = self.usable_facts(node).map(|it| it.1).filter(|it| {
            matches!(
                (it.attribute, it.relation),
                (Attribute::Property(_), Relation::Equals)
            ) && !it.value.reads.contains(&hop.slot)
                && it.value.subqueries.is_empty()
        });
        let scan = scan_operator(slot, &self.pattern.nodes[node].labels, facts);
        (!scan.seeks.is_empty()).then(|| Box::new(scan))
    }

    pub fn push_expansion(&mut self, op: Op, number: usize, from: usize) {
        let (edge, nodes) = (&self.pattern.edges[number], &self.pattern.nodes);
        self.planner.push(op, |it| {
            let [left, right, from] =
                [edge.left, edge.right, from].map(|at| it.slot_name(nodes[at].slot));
            format!("({left}){}({right}) from {from}", it.source(edge.span))
        });
    }

    fn repeat(&mut self, hop: Hop, group: Group) -> Result<Op> {
        self.filled.extend(group.variables.iter().map(|it| it.1));
        Ok(Op::Repeat(Box::new(self.planner.repeat(hop, group)?)))
    }

    pub fn shortest(&mut self, number: usize) -> Result<()> {
        let from = self.pattern.edges[number].left;
        let (hop, EdgeKind::Shortest(bounds, filter, selection)) = self.hop(number, from)? else {
            return Ok(());
        };
        let outer = self.planner.enter_frame();
        self.build_paths();
        let conditions = self.take_ready(|_| selection.follows_conditions);
        let has_conditions = !conditions.is_empty();
        self.filter(conditions);
        let op = Op::Shortest(Box::new(Shortest {
            hop,
            bounds,
            filter,
            all: selection.all,
            check: self.planner.leave_frame(outer).plan,
            has_conditions,
            refuses_cycles: selection.follows_conditions,
        }));
        self.push_expansion(op, number, from);
        Ok(())
    }
}

impl Planner<'_> {
    pub(super) fn repeat(&mut self, hop: Hop, group: Group) -> Result<Repeat> {
        let Group {
            bounds,
            mut body,
            parts,
            variables,
        } = group;
        let last = parts.steps.last().map_or(parts.start, |it| it.1);
        let (entry, exit) = if hop.reversed {
            (last, parts.start)
        } else {
            (parts.start, last)
        };
        body.nodes[body.node_numbers[&entry]].is_bound = true;
        let first_slot = body.first_slot;
        let (body, ..) = self.nested(|it| {
            it.frame.clause_start = first_slot;
            it.plan_pattern(body, &[])
        })?;
        Ok(Repeat {
            hop,
            bounds,
            body,
            entry,
            exit,
            relationships: parts.steps.iter().map(|it| it.0).collect(),
            variables,
        })
    }
}

fn node_lookup_key(fact: &Fact) -> Option<LookupKey> {
    match fact.attribute {
        Attribute::Entity => Some(LookupKey::Node),
        Attribute::ElementId => Some(LookupKey::NodeElementId),
        Attribute::Id => Some(LookupKey::NodeId),
        Attribute::Property(_) | Attribute::Label(_) | Attribute::DynamicLabels => None,
    }
}

pub(super) fn lookup_operator(fact: &Fact, by: LookupKey, bound: Option<&Fact>) -> Op {
    Op::Lookup(Lookup {
        slot: fact.slot,
        by,
        relation: fact.relation,
        value: fact.value.expr.clone(),
        bound: bound.map(|it| (it.relation, it.value.expr.clone())),
    })
}

fn scan_operator<'f>(slot: Slot, labels: &[Token], facts: impl Iterator<Item = &'f Fact>) -> Scan {
    let mut scan = Scan {
        slot,
        labels: labels.iter().copied().map(Name::Static).collect(),
        seeks: Vec::new(),
        relevant: None,
        key: None,
    };
    for fact in facts {
        let (relation, value) = (fact.relation, fact.value.expr.clone());
        match fact.attribute {
            Attribute::Property(key) => scan.seeks.push(Seek {
                key,
                relation,
                value,
            }),
            _ => scan.labels.push(Name::Dynamic(value)),
        }
    }
    scan
}

/// Labels of which the node in a slot must have one, if all these conditions are to hold.
fn label_choice(conditions: &[Condition], slot: Slot) -> Option<Vec<Token>> {
    conditions.iter().find_map(|condition| {
        let mut labels = Vec::new();
        if let Expr::HasLabels(subject, choice) = &condition.term.expr {
            let is_own = matches!(**subject, Expr::Slot(it) if it == slot);
            return (is_own && collect_choice(choice, &mut labels)).then_some(labels);
        }
        for branch in &condition.branches {
            labels.extend(label_choice(branch, slot)?);
        }
        (!labels.is_empty()).then_some(labels)
    })
}
