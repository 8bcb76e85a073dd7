//! The clauses that write, and the patterns that they create.

use super::pattern::{NODE, RELATIONSHIP};
use super::scope::Scope;
use super::{Checker, StaticType};
use crate::store::Direction;
use crate::syntax::ast::{
    Clause, ClauseKind, Expr, ExprKind, Foreach, Label, LabelExpr, Link, Merge, NodePattern,
    PathPattern, RelationshipPattern, RemoveItem, Selector, SetItem, Span,
};
use crate::value::Types;
use crate::{Error, Result};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Creator {
    Create,
    Merge,
}

impl<'a> Checker<'a> {
    /// Refuses a clause that does not write, as `FOREACH` must.
    pub(super) fn update(&mut self, clause: &'a Clause) -> Result<()> {
        self.record_write(clause.span)?;
        match &clause.kind {
            ClauseKind::Create(patterns) => patterns
                .iter()
                .try_for_each(|pattern| self.new_path(pattern, Creator::Create)),
            ClauseKind::Merge(merge) => self.merge(merge),
            ClauseKind::Set(items) => items.iter().try_for_each(|item| self.set_item(item)),
            ClauseKind::Remove(items) => items.iter().try_for_each(|item| self.remove_item(item)),
            ClauseKind::Delete { targets, .. } => targets.iter().try_for_each(|it| self.delete(it)),
            ClauseKind::Foreach(foreach) => self.foreach(foreach),
            ClauseKind::Match(_)
            | ClauseKind::Unwind(_)
            | ClauseKind::LoadCsv(_)
            | ClauseKind::With(_)
            | ClauseKind::Return(_)
            | ClauseKind::Finish
            | ClauseKind::Call(_)
            | ClauseKind::Subquery(_)
            | ClauseKind::Show(_) => {
                let message =
                    "FOREACH takes only clauses that write; use UNWIND in CALL { } for others";
                Err(self.error(clause.span, "InvalidClauseComposition", message))
            }
        }
    }

    pub(super) fn record_write(&mut self, span: Span) -> Result<()> {
        if self.read_only {
            let message = "a subquery in an expression cannot write; use CALL { }";
            return Err(self.error(span, "InvalidClauseComposition", message));
        }
        self.writes = true;
        Ok(())
    }

    fn merge(&mut self, merge: &'a Merge) -> Result<()> {
        self.new_path(&merge.pattern, Creator::Merge)?;
        let mut items = merge.on_create.iter().chain(&merge.on_match).flatten();
        items.try_for_each(|item| self.set_item(item))
    }

    fn foreach(&mut self, foreach: &'a Foreach) -> Result<()> {
        let element = self
            .operand(&foreach.list, Types::LIST, "FOREACH")?
            .element();
        self.within(
            Scope::with([(&*foreach.variable.text, element)]),
            |checker| {
                foreach
                    .clauses
                    .iter()
                    .try_for_each(|clause| checker.update(clause))
            },
        )
    }

    fn set_item(&mut self, item: &'a SetItem) -> Result<()> {
        match item {
            SetItem::Property { target, key, value } => {
                self.changed_property(target, key)?;
                self.expr(value).map(drop)
            }
            SetItem::Replace { target, value } | SetItem::Extend { target, value } => {
                self.operand(target, Types::ENTITY, "SET")?;
                self.operand(
                    value,
                    Types::MAP.or(Types::ENTITY),
                    "setting all properties",
                )
                .map(drop)
            }
            SetItem::Labels { target, labels } => self.changed_labels(target, labels),
        }
    }

    fn remove_item(&mut self, item: &'a RemoveItem) -> Result<()> {
        match item {
            RemoveItem::Property { target, key } => self.changed_property(target, key),
            RemoveItem::Labels { target, labels } => self.changed_labels(target, labels),
        }
    }

    fn changed_property(&mut self, target: &'a Expr, key: &'a Expr) -> Result<()> {
        self.operand(target, Types::ENTITY, "changing a property")?;
        self.operand(key, Types::STRING, "the name of a property")
            .map(drop)
    }

    fn changed_labels(&mut self, target: &'a Expr, labels: &'a [Label]) -> Result<()> {
        self.operand(target, Types::NODE, "changing labels")?;
        labels
            .iter()
            .filter_map(Label::expr)
            .try_for_each(|expr| self.dynamic_label(expr))
    }

    fn delete(&mut self, target: &'a Expr) -> Result<()> {
        if matches!(target.kind, ExprKind::HasLabels(..)) {
            let message = "DELETE cannot take a label away; use REMOVE";
            return Err(self.error(target.span, "InvalidDelete", message));
        }
        self.operand(target, Types::ENTITY.or(Types::PATH), "DELETE")
            .map(drop)
    }

    /// Each part sees the parts that are created before it: a relationship comes after both its ends.
    fn new_path(&mut self, pattern: &'a PathPattern, creator: Creator) -> Result<()> {
        if pattern.selector != Selector::All {
            return Err(self.only_for_matching(pattern.span, "a shortest path"));
        }
        if let Some(predicate) = &pattern.predicate {
            return Err(self.only_for_matching(predicate.span, "WHERE"));
        }
        let chain = &pattern.chain;
        self.new_node(&chain.start, creator, chain.steps.is_empty())?;
        for step in &chain.steps {
            self.new_node(&step.node, creator, false)?;
            match &step.link {
                Link::Relationship(relationship) => self.new_relationship(relationship, creator)?,
                Link::Group(group) => return Err(self.variable_length(group.span)),
            }
        }
        pattern
            .variable
            .iter()
            .try_for_each(|name| self.declare(name, StaticType::PATH))
    }

    fn new_node(&mut self, node: &'a NodePattern, creator: Creator, is_alone: bool) -> Result<()> {
        if node
            .labels
            .as_ref()
            .is_some_and(|labels| labels.as_conjunction().is_none())
        {
            return Err(self.only_for_matching(node.span, "a choice of labels"));
        }
        self.dynamic_labels(node.labels.as_ref())?;
        self.new_properties(
            node.properties.as_deref(),
            node.predicate.as_deref(),
            creator,
        )?;
        let is_described = node.labels.is_some() || node.properties.is_some();
        if let Some(name) = node.variable.as_ref().filter(|_| is_described || is_alone)
            && self.find(&name.text, name.span)?.is_some()
        {
            let message = format!(
                "the node `{}` is already declared; use SET to change it, or choose another name",
                name.text
            );
            return Err(self.error(name.span, "VariableAlreadyBound", message));
        }
        self.bind(node.variable.as_ref(), NODE)
    }

    fn new_relationship(
        &mut self,
        relationship: &'a RelationshipPattern,
        creator: Creator,
    ) -> Result<()> {
        let RelationshipPattern {
            variable,
            types,
            properties,
            predicate,
            span,
            ..
        } = relationship;
        self.dynamic_labels(types.as_ref())?;
        self.new_properties(properties.as_ref(), predicate.as_ref(), creator)?;
        variable
            .iter()
            .try_for_each(|name| self.declare(name, RELATIONSHIP))?;
        if relationship.length.is_some() {
            return Err(self.variable_length(*span));
        }
        if !matches!(types, Some(LabelExpr::Label(_))) {
            let message = "a new relationship needs exactly one type, as in -[:KNOWS]->";
            return Err(self.error(*span, "NoSingleRelationshipType", message));
        }
        if creator == Creator::Create && relationship.direction == Direction::Both {
            let message = "a new relationship needs one direction; write -[..]-> or <-[..]-";
            return Err(self.error(*span, "RequiresDirectedRelationship", message));
        }
        Ok(())
    }

    fn new_properties(
        &mut self,
        properties: Option<&'a Expr>,
        predicate: Option<&Expr>,
        creator: Creator,
    ) -> Result<()> {
        if let Some(predicate) = predicate {
            return Err(self.only_for_matching(predicate.span, "WHERE"));
        }
        match (creator, properties) {
            (Creator::Create, Some(properties)) => self.expr(properties).map(drop),
            _ => self.property_filter(properties),
        }
    }

    fn variable_length(&self, span: Span) -> Error {
        let message = "a path of variable length cannot be created; write out each relationship";
        self.error(span, "CreatingVarLength", message)
    }

    fn only_for_matching(&self, span: Span, what: &str) -> Error {
        self.error(
            span,
            "UnexpectedSyntax",
            format!("{what} is valid in MATCH, but not in CREATE or MERGE"),
        )
    }
}
