//! Plans patterns, in three steps.
//!
//! 1. This file, `conditions` and `alternatives` turn clauses into a [`Pattern`]: nodes, edges and conditions.
//!    The rules for patterns then rewrite it, with the help of `failures`.
//! 2. `statistics` estimates each of them, and `order` searches for the cheapest order in which to bind the nodes.
//! 3. `emit` and `access` write the operators, with each condition as early as its variables allow.
//!
//! `select` plans a path with a selector such as `SHORTEST 2`, whose parts one operator searches together.

mod access;
mod alternatives;
mod conditions;
mod emit;
mod failures;
mod neighbor_join;
mod order;
mod relationship_seek;
mod select;
mod spatial;
mod statistics;

use rustc_hash::FxHashMap;

pub(super) use self::conditions::{Attribute, Condition};
use super::expression::{Expr, Labels, Name, Slot};
use super::operator::{PathParts, StepFilter};
use super::{Planner, unsupported};
use crate::error::{Error, ErrorKind, Result};
use crate::store::{Direction, Token};
use crate::syntax::analysis;
use crate::syntax::ast::{self, Bounds, Clause, ClauseKind, Link, Selector};
use crate::value::Types;

/// Nodes and relationships in one `MATCH` or `MERGE`. Planning takes time quadratic in their number.
const PATTERN_ELEMENTS_MAX: usize = 1000;
/// A choice of more relationship types is tested on each relationship, and not passed to the store.
pub(super) const EXPANDED_TYPES_MAX: usize = 256;

#[derive(Clone)]
pub(super) struct Pattern {
    /// Lower slots are bound before the pattern runs.
    pub first_slot: Slot,
    /// See [`VariableExpand::ignores_duplicates`](super::operator::VariableExpand::ignores_duplicates).
    ignores_duplicates: bool,
    pub nodes: Vec<Node>,
    node_numbers: FxHashMap<Slot, usize>,
    pub edges: Vec<Edge>,
    /// The paths that a variable names.
    pub paths: Vec<PathParts>,
    pub conditions: Vec<Condition>,
    /// Conditions that are tested last, on whole matches.
    deferred: Vec<Condition>,
    clause_count: usize,
    /// The nodes and edges before the current clause.
    earlier_elements: usize,
}

#[derive(Clone)]
pub(super) struct Node {
    pub slot: Slot,
    pub is_bound: bool,
    /// Whether a table by a computed key is expected to serve its scan.
    pub is_hashed: bool,
    /// Labels that it must have.
    labels: Vec<Token>,
}

#[derive(Clone)]
pub(super) struct Edge {
    pub left: usize,
    pub right: usize,
    pub slot: Slot,
    /// From left to right.
    direction: Direction,
    /// Any of these, or any type if there is none.
    pub types: Vec<Token>,
    /// Edges of one clause never share a relationship.
    clause: usize,
    /// The slots that its own conditions read. They must be bound before it is expanded.
    pub reads: Vec<Slot>,
    pub kind: EdgeKind,
    span: ast::Span,
}

#[derive(Clone)]
pub(super) enum EdgeKind {
    Single,
    Variable(Bounds, StepFilter),
    Shortest(Bounds, StepFilter, Selection),
    Group(Box<Group>),
    /// Its operator has been written.
    Done,
}

#[derive(Clone, Copy)]
pub(super) struct Selection {
    all: bool,
    /// Whether the path must be shortest among those that satisfy the `WHERE`.
    pub follows_conditions: bool,
}

#[derive(Clone)]
pub(super) struct Group {
    bounds: Bounds,
    body: Pattern,
    parts: PathParts,
    variables: Vec<(Slot, Slot)>,
}

impl Pattern {
    pub fn new(planner: &Planner<'_>, ignores_duplicates: bool) -> Self {
        Self {
            first_slot: planner.slots.len(),
            ignores_duplicates,
            nodes: Vec::new(),
            node_numbers: FxHashMap::default(),
            edges: Vec::new(),
            paths: Vec::new(),
            conditions: Vec::new(),
            deferred: Vec::new(),
            clause_count: 0,
            earlier_elements: 0,
        }
    }

    pub fn has_node(&self, slot: Slot) -> bool {
        self.node_numbers.contains_key(&slot)
    }

    pub fn has_shortest(&self) -> bool {
        self.edges.iter().any(Edge::is_shortest)
    }

    fn node_number(&mut self, slot: Slot) -> usize {
        *self.node_numbers.entry(slot).or_insert_with(|| {
            self.nodes.push(Node {
                slot,
                is_bound: slot < self.first_slot,
                is_hashed: false,
                labels: Vec::new(),
            });
            self.nodes.len() - 1
        })
    }

    fn check_size(&self) -> Result<()> {
        if self.nodes.len() + self.edges.len() - self.earlier_elements <= PATTERN_ELEMENTS_MAX {
            return Ok(());
        }
        let message = format!(
            "a pattern has more than {PATTERN_ELEMENTS_MAX} nodes and relationships; split it with WITH"
        );
        Err(Error::new(ErrorKind::Limit, "PatternTooLarge", message))
    }
}

impl Edge {
    fn other_end(&self, node: usize) -> usize {
        if node == self.left {
            self.right
        } else {
            self.left
        }
    }

    fn is_shortest(&self) -> bool {
        matches!(self.kind, EdgeKind::Shortest(..))
    }
}

/// The slots of a chain. Its variables are declared before any of its expressions is compiled.
struct Declared {
    parts: PathParts,
    /// For each step, the earlier slot of a relationship variable that was already bound.
    rebound: Vec<Option<Slot>>,
    /// For each step that is a group, the slots of its variables' lists.
    lists: Vec<Vec<Slot>>,
}

impl<'q> Planner<'q> {
    pub(super) fn matches(
        &mut self,
        run: &'q [Clause],
        later: &'q [Clause],
        ignores_duplicates: bool,
    ) -> Result<()> {
        if let ClauseKind::Match(it) = &run[0].kind {
            let selector = it.patterns[0].selector;
            if let Selector::Counted { count, groups } = selector {
                return self.select(it, (count, groups), None);
            }
            if let Some(is_reversed) = super::rules::search_from_start::apply(self, it, later)? {
                return self.select(
                    it,
                    (1, selector == Selector::AllShortest),
                    Some(is_reversed),
                );
            }
        }
        let is_random = run.iter().any(analysis::clause_is_random);
        let mut pattern = Pattern::new(self, ignores_duplicates && !is_random);
        for clause in run {
            if let ClauseKind::Match(it) = &clause.kind {
                self.add_match(&mut pattern, &it.patterns, it.predicate.as_ref())?;
            }
        }
        self.plan_pattern(pattern, if is_random { &[] } else { later })
    }

    /// Adds the paths and the `WHERE` of one clause. Returns the slots of each path.
    pub(super) fn add_match(
        &mut self,
        pattern: &mut Pattern,
        paths: &'q [ast::PathPattern],
        predicate: Option<&'q ast::Expr>,
    ) -> Result<Vec<PathParts>> {
        pattern.clause_count += 1;
        pattern.earlier_elements = pattern.nodes.len() + pattern.edges.len();
        let declared = paths
            .iter()
            .map(|it| self.declare_chain(&it.chain, it.variable.as_ref()));
        let declared: Vec<Declared> = declared.collect();
        for (path, declared) in paths.iter().zip(&declared) {
            self.add_chain(pattern, &path.chain, declared, selection(path))?;
            if path.variable.is_some() {
                self.name_path(pattern, &declared.parts);
            }
        }
        for predicate in paths
            .iter()
            .flat_map(|it| it.predicate.as_deref())
            .chain(predicate)
        {
            self.add_predicate(pattern, predicate)?;
        }
        Ok(declared.into_iter().map(|it| it.parts).collect())
    }

    /// Adds a path that is itself the value of an expression, and returns its slot.
    pub(super) fn add_unnamed_path(
        &mut self,
        pattern: &mut Pattern,
        path: &'q ast::PathPattern,
    ) -> Result<Slot> {
        let declared = self.declare_chain(&path.chain, None);
        self.add_chain(pattern, &path.chain, &declared, selection(path))?;
        self.name_path(pattern, &declared.parts);
        Ok(declared.parts.slot)
    }

    fn name_path(&mut self, pattern: &mut Pattern, parts: &PathParts) {
        pattern.paths.push(parts.clone());
        self.paths.push(parts.clone());
    }

    fn declare_node(&mut self, node: &'q ast::NodePattern) -> Slot {
        let name = node.variable.as_ref();
        match self.find(name) {
            Some(slot) => self.read(slot),
            None => {
                let slot = self.declare_optional(name);
                self.typed(slot, Types::NODE)
            }
        }
    }

    fn declare_chain(&mut self, chain: &'q ast::Chain, name: Option<&'q ast::Name>) -> Declared {
        let start = self.declare_node(&chain.start);
        let (mut steps, mut rebound, mut lists) = (Vec::new(), Vec::new(), Vec::new());
        for step in &chain.steps {
            let (name, inner) = match &step.link {
                Link::Relationship(it) => (it.variable.as_ref(), Vec::new()),
                Link::Group(group) => (None, group_variables(&group.chain)),
            };
            let earlier = self.find(name);
            let slot = self.declare_optional(name.filter(|_| earlier.is_none()));
            rebound.push(earlier);
            lists.push(inner.into_iter().map(|it| self.declare(it)).collect());
            steps.push((slot, self.declare_node(&step.node)));
        }
        let slot = self.declare_optional(name);
        Declared {
            parts: PathParts { slot, start, steps },
            rebound,
            lists,
        }
    }

    fn add_chain(
        &mut self,
        pattern: &mut Pattern,
        chain: &'q ast::Chain,
        declared: &Declared,
        selection: Option<Selection>,
    ) -> Result<()> {
        let mut left = self.add_node(pattern, &chain.start, declared.parts.start)?;
        if chain.steps.is_empty() && pattern.nodes[left].is_bound {
            pattern.require_node(declared.parts.start, chain.start.span);
        }
        for (at, step) in chain.steps.iter().enumerate() {
            let (slot, right) = declared.parts.steps[at];
            let right = self.add_node(pattern, &step.node, right)?;
            let mut edge = Edge {
                left,
                right,
                slot,
                direction: Direction::Both,
                types: Vec::new(),
                clause: pattern.clause_count,
                reads: Vec::new(),
                kind: EdgeKind::Single,
                span: step.node.span,
            };
            match &step.link {
                Link::Relationship(it) => {
                    self.add_relationship(pattern, &mut edge, it, selection)?
                }
                Link::Group(it) => self.add_group(&mut edge, it, &declared.lists[at])?,
            }
            if let Some(earlier) = declared.rebound[at] {
                pattern.require_same(self.read(slot), self.read(earlier), edge.span);
            }
            pattern.edges.push(edge);
            left = right;
        }
        Ok(())
    }

    fn add_node(
        &mut self,
        pattern: &mut Pattern,
        node: &'q ast::NodePattern,
        slot: Slot,
    ) -> Result<usize> {
        let number = pattern.node_number(slot);
        pattern.check_size()?;
        if let Some(labels) = &node.labels {
            let condition = self.label_condition(slot, labels, node.span)?;
            pattern.conditions.push(condition);
        }
        self.add_properties(&mut pattern.conditions, slot, node.properties.as_deref())?;
        if let Some(predicate) = &node.predicate {
            self.add_conjuncts(&mut pattern.conditions, predicate)?;
        }
        Ok(number)
    }

    fn add_relationship(
        &mut self,
        pattern: &mut Pattern,
        edge: &mut Edge,
        relationship: &'q ast::RelationshipPattern,
        selection: Option<Selection>,
    ) -> Result<()> {
        edge.span = relationship.span;
        edge.direction = relationship.direction;
        if relationship.length.is_none() && selection.is_none() {
            self.typed(edge.slot, Types::RELATIONSHIP);
            let conditions = self.relationship_conditions(edge, relationship, edge.slot)?;
            pattern.conditions.extend(conditions);
            return Ok(());
        }
        let [step, node] = [Types::RELATIONSHIP, Types::NODE].map(|types| {
            let slot = self.slot("");
            self.typed(slot, types)
        });
        let conditions = match &relationship.variable {
            Some(name) => self.with_variable(&name.text, step, |it| {
                it.relationship_conditions(edge, relationship, step)
            }),
            None => self.relationship_conditions(edge, relationship, step),
        }?;
        let reads = conditions.iter().flat_map(|it| &it.term.reads);
        edge.reads = reads.copied().filter(|&it| it != step).collect();
        let filter = StepFilter {
            relationship: step,
            on_relationship: conditions.into_iter().map(|it| it.term.expr).collect(),
            node,
            on_node: Vec::new(),
        };
        let (min, max) = (1, Some(1));
        let bounds = relationship.length.unwrap_or(Bounds { min, max });
        edge.kind = match selection {
            Some(selection) => EdgeKind::Shortest(bounds, filter, selection),
            None => EdgeKind::Variable(bounds, filter),
        };
        Ok(())
    }

    /// Sets the edge's types where they are a plain choice. Returns the other conditions on the relationship in `slot`.
    fn relationship_conditions(
        &mut self,
        edge: &mut Edge,
        relationship: &'q ast::RelationshipPattern,
        slot: Slot,
    ) -> Result<Vec<Condition>> {
        let mut conditions = Vec::new();
        if let Some(types) = &relationship.types {
            let condition = self.label_condition(slot, types, relationship.span)?;
            match &condition.term.expr {
                Expr::HasLabels(_, types) if collect_choice(types, &mut edge.types) => {}
                _ => {
                    edge.types.clear();
                    conditions.push(condition);
                }
            }
        }
        self.add_properties(&mut conditions, slot, relationship.properties.as_ref())?;
        if let Some(predicate) = &relationship.predicate {
            self.add_conjuncts(&mut conditions, predicate)?;
        }
        for &slot in conditions.iter().flat_map(|it| &it.term.reads) {
            self.slots[slot].is_read = true;
        }
        Ok(conditions)
    }

    fn add_group(&mut self, edge: &mut Edge, group: &'q ast::Group, lists: &[Slot]) -> Result<()> {
        let names = group_variables(&group.chain);
        let outer = self.scope.clone();
        for name in &names {
            self.scope.variables.remove(name);
        }
        let mut body = Pattern::new(self, false);
        let declared = self.declare_chain(&group.chain, None);
        self.add_chain(&mut body, &group.chain, &declared, None)?;
        if let Some(predicate) = &group.predicate {
            self.add_conjuncts(&mut body.conditions, predicate)?;
        }
        declared
            .parts
            .steps
            .iter()
            .for_each(|it| self.slots[it.0].is_read = true);
        let singles = names.iter().map(|it| self.variable(it));
        let singles: Vec<Slot> = singles.collect::<Result<_>>()?;
        self.scope = outer;
        if body
            .edges
            .iter()
            .any(|it| !matches!(it.kind, EdgeKind::Single))
        {
            return Err(unsupported(
                "a quantified pattern cannot hold another; write them in a row",
            ));
        }
        let reads = body.conditions.iter().flat_map(|it| &it.term.reads);
        edge.reads = reads.copied().filter(|&it| it < body.first_slot).collect();
        edge.span = group.span;
        edge.kind = EdgeKind::Group(Box::new(Group {
            bounds: group.repetitions,
            body,
            parts: declared.parts,
            variables: singles.into_iter().zip(lists.iter().copied()).collect(),
        }));
        Ok(())
    }
}

fn selection(path: &ast::PathPattern) -> Option<Selection> {
    (path.selector != Selector::All).then_some(Selection {
        all: path.selector == Selector::AllShortest,
        follows_conditions: path.filters_before_selection,
    })
}

fn group_variables(chain: &ast::Chain) -> Vec<&str> {
    let relationships = chain.steps.iter().map(|step| match &step.link {
        Link::Relationship(it) => &it.variable,
        Link::Group(_) => &None,
    });
    let names = chain.nodes().map(|it| &it.variable).chain(relationships);
    let mut names: Vec<&str> = names.flatten().map(|it| it.text.as_str()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Collects the types of `A` or `A|B`, and returns false for any other form.
pub(super) fn collect_choice(labels: &Labels, types: &mut Vec<Token>) -> bool {
    match labels {
        Labels::All(Name::Static(kind)) => {
            types.extend(Some(*kind).filter(|it| !types.contains(it)));
            true
        }
        Labels::Or(choices) if types.len() + choices.len() <= EXPANDED_TYPES_MAX => {
            choices.iter().all(|it| collect_choice(it, types))
        }
        _ => false,
    }
}
