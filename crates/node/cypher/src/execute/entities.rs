//! Expressions that read nodes and relationships.

use std::cell::Cell;
use std::cmp::Ordering;
use std::sync::Arc;

use super::{Executor, type_error};
use crate::error::{Error, Result, invalid};
use crate::functions::GraphFunction;
use crate::plan::expression::{Expr, Key, Labels, MapSelector, Name};
use crate::store::{Store, Token};
use crate::transaction::{Entity, Graph};
use crate::value::{EntityOrder, Map, NodeId, RelationshipId, Value, operators};

/// Orders entities by `id()`. A comparison cannot fail, so an error of the store waits for [`IdOrder::check`].
pub(super) struct IdOrder<'g, 'a> {
    graph: &'g Graph<'a>,
    error: Cell<Option<Error>>,
}

impl<'g, 'a> IdOrder<'g, 'a> {
    pub fn new(graph: &'g Graph<'a>) -> Self {
        let error = Cell::new(None);
        Self { graph, error }
    }

    #[inline]
    pub fn check(&self) -> Result<()> {
        self.error.take().map_or(Ok(()), Err)
    }

    fn order(&self, a: Result<i64>, b: Result<i64>) -> Ordering {
        a.and_then(|a| Ok(a.cmp(&b?))).unwrap_or_else(|error| {
            self.error.set(Some(error));
            Ordering::Equal
        })
    }
}

impl EntityOrder for IdOrder<'_, '_> {
    fn order_nodes(&self, a: NodeId, b: NodeId) -> Ordering {
        self.order(self.graph.id(a), self.graph.id(b))
    }

    fn order_relationships(&self, a: RelationshipId, b: RelationshipId) -> Ordering {
        self.order(self.graph.relationship_id(a), self.graph.relationship_id(b))
    }
}

impl Executor<'_> {
    pub(super) fn property(&mut self, target: &Expr, key: &Key) -> Result<Value> {
        if let Expr::Slot(slot) = target {
            return self.property_of(&self.row[*slot], key);
        }
        let target = self.evaluate(target)?;
        self.property_of(&target, key)
    }

    #[inline]
    pub(super) fn property_of(&self, target: &Value, key: &Key) -> Result<Value> {
        match Entity::of(target) {
            Some(entity) => self.graph.get(entity, key.token),
            None => operators::property(target, &key.name),
        }
    }

    pub(super) fn index(&mut self, target: &Expr, index: &Expr) -> Result<Value> {
        let (target, index) = (self.evaluate(target)?, self.evaluate(index)?);
        match (Entity::of(&target), &index) {
            (Some(entity), Value::String(key)) => self.graph.get(entity, self.graph.token(key)?),
            (Some(_), _) => operators::index(&Value::Map(Map::default()), &index),
            (None, _) => operators::index(&target, &index),
        }
    }

    /// The entries of a map, or the properties of an entity.
    pub(super) fn as_map(&self, value: &Value) -> Result<Map> {
        let map = match (Entity::of(value), value) {
            (Some(entity), _) => self.graph.named_entries(entity)?,
            (None, Value::Map(map)) => map.clone(),
            (None, other) => return Err(type_error("a map, a node or a relationship", other)),
        };
        self.budget.work(map.len()).map(|()| map)
    }

    pub(super) fn map_projection(
        &mut self,
        target: &Expr,
        selectors: &[MapSelector],
    ) -> Result<Value> {
        let target = self.evaluate(target)?;
        if target.is_null() {
            return Ok(Value::Null);
        }
        let (mut entries, mut held) = (Vec::new(), self.budget.reserve());
        for selector in selectors {
            match selector {
                MapSelector::AllProperties => {
                    entries.extend_from_slice(self.as_map(&target)?.entries())
                }
                MapSelector::Property(key) => {
                    entries.push((key.name.clone(), self.property_of(&target, key)?))
                }
                MapSelector::Entry(key, expr) => {
                    let value = self.evaluate(expr)?;
                    held.grow(expr.new_bytes(&value))?;
                    entries.push((key.clone(), value));
                }
            }
        }
        Value::map(entries)
    }

    /// None if the function does not take this kind of entity.
    pub(super) fn graph_function(
        &self,
        function: GraphFunction,
        entity: Entity,
    ) -> Result<Option<Value>> {
        let graph = &self.graph;
        Ok(Some(match (function, entity) {
            (GraphFunction::Id, Entity::Node(it)) => graph.id(it)?.into(),
            (GraphFunction::Id, Entity::Relationship(it)) => graph.relationship_id(it)?.into(),
            (GraphFunction::ElementId, Entity::Node(it)) => graph.element_id(it)?.into(),
            (GraphFunction::ElementId, Entity::Relationship(it)) => {
                graph.relationship_element_id(it)?.into()
            }
            (GraphFunction::Labels, Entity::Node(it)) => {
                Value::List(graph.label_names(it)?.into_iter().collect())
            }
            (GraphFunction::Type, Entity::Relationship(it)) => {
                graph.name(graph.ends(it)?.kind)?.into()
            }
            (GraphFunction::StartNode, Entity::Relationship(it)) => graph.ends(it)?.start.into(),
            (GraphFunction::EndNode, Entity::Relationship(it)) => graph.ends(it)?.end.into(),
            (GraphFunction::Keys, _) => Value::List(
                graph
                    .named_entries::<Map>(entity)?
                    .keys()
                    .cloned()
                    .collect(),
            ),
            (GraphFunction::Properties, _) => Value::Map(graph.named_entries(entity)?),
            _ => return Ok(None),
        }))
    }

    #[inline]
    pub(super) fn has_labels(&mut self, target: &Expr, labels: &Labels) -> Result<Option<bool>> {
        if let (Expr::Slot(slot), Labels::All(Name::Static(label))) = (target, labels)
            && let Value::Node(node) = self.row[*slot]
        {
            return self.graph.has_label(node, *label).map(Some);
        }
        self.evaluate_labels(target, labels)
    }

    fn evaluate_labels(&mut self, target: &Expr, labels: &Labels) -> Result<Option<bool>> {
        let entity = self.entity(target)?;
        entity.map(|it| self.matches_labels(it, labels)).transpose()
    }

    /// None for null.
    pub(super) fn entity(&mut self, expr: &Expr) -> Result<Option<Entity>> {
        let value = self.evaluate(expr)?;
        match Entity::of(&value) {
            None if !value.is_null() => Err(type_error("a node or a relationship", &value)),
            entity => Ok(entity),
        }
    }

    fn matches_labels(&mut self, entity: Entity, labels: &Labels) -> Result<bool> {
        match labels {
            Labels::All(Name::Static(label)) => self.carries(entity, *label),
            Labels::All(Name::Dynamic(names)) | Labels::AnyOf(names) => {
                let is_any = matches!(labels, Labels::AnyOf(_));
                for label in self.dynamic_tokens(names)? {
                    if self.carries(entity, label)? == is_any {
                        return Ok(is_any);
                    }
                }
                Ok(!is_any)
            }
            Labels::Wildcard => match entity {
                Entity::Node(node) => Ok(!self.graph.labels(node)?.is_empty()),
                Entity::Relationship(_) => Ok(true),
            },
            Labels::Not(inner) => Ok(!self.matches_labels(entity, inner)?),
            Labels::And(parts) | Labels::Or(parts) => {
                let is_any = matches!(labels, Labels::Or(_));
                for part in parts {
                    if self.matches_labels(entity, part)? == is_any {
                        return Ok(is_any);
                    }
                }
                Ok(!is_any)
            }
        }
    }

    fn carries(&self, entity: Entity, label: Token) -> Result<bool> {
        match entity {
            Entity::Node(node) => self.graph.has_label(node, label),
            Entity::Relationship(it) => Ok(self.graph.ends(it)?.kind == label),
        }
    }

    pub(super) fn tokens(&mut self, names: &[Name]) -> Result<Vec<Token>> {
        let mut tokens = Vec::new();
        for name in names {
            match name {
                Name::Static(token) => tokens.push(*token),
                Name::Dynamic(expr) => tokens.extend(self.dynamic_tokens(expr)?),
            }
        }
        Ok(tokens)
    }

    /// The tokens of a string, or of each string of a list.
    fn dynamic_tokens(&mut self, expr: &Expr) -> Result<Vec<Token>> {
        let value = self.evaluate(expr)?;
        let names = value.as_items();
        self.budget.work(names.len())?;
        names
            .iter()
            .map(|it| self.graph.token(checked_name(it)?))
            .collect()
    }
}

/// A label, a type or a key that a statement computed.
pub(super) fn checked_name(value: &Value) -> Result<&Arc<str>> {
    match value {
        Value::String(name) if !name.is_empty() => Ok(name),
        Value::String(_) => {
            let message = "a label, a relationship type or a property key cannot be empty";
            Err(invalid(message))
        }
        other => Err(type_error("a string as a label, a type or a key", other)),
    }
}
