//! What must hold at the end of a statement: no deleted node has relationships, and unique values are unique.

use rustc_hash::FxHashSet;

use super::graph::{Entity, Graph};
use crate::error::{Error, ErrorKind, Result};
use crate::schema::{Definition, EntityKind};
use crate::store::{Direction, Predicate, Selection, Store, Test, Token};
use crate::value::{NodeId, RelationshipId, Value};

/// A unique constraint in tokens.
struct Unique<'d> {
    definition: &'d Definition,
    label: Token,
    keys: Vec<Token>,
}

impl Graph<'_> {
    /// Checks the entities that were written since the last check.
    pub fn check_writes(&mut self) -> Result<()> {
        let mut written = Vec::new();
        for at in self.buffer.nodes.take_unchecked() {
            written.push(Entity::Node(NodeId(self.buffer.nodes.all()[at].handle)));
        }
        for at in self.buffer.relationships.take_unchecked() {
            let handle = self.buffer.relationships.all()[at].handle;
            written.push(Entity::Relationship(RelationshipId(handle)));
        }
        if written.is_empty() {
            return Ok(());
        }
        let schema = self.schema()?;
        let constraints = schema.definitions.iter().filter(|it| it.is_constraint());
        let constraints: Vec<_> = constraints
            .map(|it| self.resolve(it))
            .collect::<Result<_>>()?;
        for entity in written {
            self.budget.work(1 + constraints.len())?;
            if !self.is_deleted(entity) {
                (constraints.iter()).try_for_each(|it| self.check_unique(it, entity))?;
            } else if let Entity::Node(node) = entity {
                self.check_detached(node)?;
            }
        }
        Ok(())
    }

    /// Checks that the whole graph satisfies a new unique constraint.
    pub fn check_new_constraint(&self, definition: &Definition) -> Result<()> {
        let unique = self.resolve(definition)?;
        let mut held = self.budget.reserve();
        let mut seen = FxHashSet::default();
        let mut visit = |entity| {
            self.budget.work(1)?;
            let Some(values) = self.constrained_values(&unique, entity)? else {
                return Ok(());
            };
            held.grow(values.iter().map(|it| 2 * it.size_bytes()).sum())?;
            match seen.replace(values) {
                Some(values) => Err(violation(definition, &values)),
                None => Ok(()),
            }
        };
        if definition.entity == EntityKind::Node {
            let mut nodes = self.nodes(&Selection::new(vec![unique.label], Vec::new()))?;
            return nodes.try_for_each(|node| visit(Entity::Node(node?)));
        }
        let mut found = Vec::new();
        for node in self.nodes(&Selection::default())? {
            self.relationships(node?, Direction::Outgoing, &[unique.label], &mut found)?;
            (found.drain(..)).try_for_each(|it| visit(Entity::Relationship(it.relationship)))?;
        }
        Ok(())
    }

    fn resolve<'d>(&self, definition: &'d Definition) -> Result<Unique<'d>> {
        let keys = definition.properties.iter().map(|it| self.token(it));
        Ok(Unique {
            definition,
            label: self.token(definition.labels.first().map_or("", |it| it))?,
            keys: keys.collect::<Result<_>>()?,
        })
    }

    /// The entity's values for the constraint's keys, if the constraint applies to it.
    fn constrained_values(
        &self,
        unique: &Unique<'_>,
        entity: Entity,
    ) -> Result<Option<Vec<Value>>> {
        let applies = match (entity, unique.definition.entity) {
            (Entity::Node(node), EntityKind::Node) => self.has_label(node, unique.label)?,
            (Entity::Relationship(it), EntityKind::Relationship) => {
                self.ends(it)?.kind == unique.label
            }
            _ => false,
        };
        if !applies {
            return Ok(None);
        }
        let values = unique.keys.iter().map(|&key| self.get(entity, key));
        let values: Vec<Value> = values.collect::<Result<_>>()?;
        Ok(Some(values).filter(|it| !it.is_empty() && !it.iter().any(Value::is_null)))
    }

    fn check_unique(&self, unique: &Unique<'_>, entity: Entity) -> Result<()> {
        let Some(values) = self.constrained_values(unique, entity)? else {
            return Ok(());
        };
        let compare = |other: Entity| {
            self.budget.work(1)?;
            if other != entity && self.constrained_values(unique, other)?.as_ref() == Some(&values)
            {
                return Err(violation(unique.definition, &values));
            }
            Ok(())
        };
        if let Entity::Relationship(_) = entity {
            let others = self.relationships_with(unique.label, unique.keys[0], &values[0])?;
            return (others.into_iter()).try_for_each(|it| compare(Entity::Relationship(it)));
        }
        let predicates = unique
            .keys
            .iter()
            .zip(&values)
            .map(|(&key, value)| Predicate {
                key,
                test: Test::Equals(value.clone()),
            });
        let selection = Selection::new(vec![unique.label], predicates.collect());
        (self.nodes(&selection)?).try_for_each(|node| compare(Entity::Node(node?)))
    }

    fn check_detached(&self, node: NodeId) -> Result<()> {
        let mut found = Vec::new();
        self.relationships(node, Direction::Both, &[], &mut found)?;
        if found.is_empty() {
            return Ok(());
        }
        let message = format!(
            "cannot delete the node {:?}, because it still has relationships; delete them too, or use DETACH DELETE",
            self.element_id(node)?
        );
        let kind = ErrorKind::ConstraintVerificationFailed;
        Err(Error::new(kind, "DeleteConnectedNode", message))
    }
}

fn violation(definition: &Definition, values: &[Value]) -> Error {
    let entries = definition.properties.iter().zip(values);
    let entries: Vec<_> = entries.map(|(key, it)| format!("{key} = {it}")).collect();
    let entities = match definition.entity {
        EntityKind::Node => "nodes with the label",
        EntityKind::Relationship => "relationships of the type",
    };
    let message = format!(
        "two {entities} {} have {}, which the constraint {} forbids; use MERGE, or change one of them",
        definition.labels.join(", "),
        entries.join(" and "),
        definition.name
    );
    let kind = ErrorKind::ConstraintVerificationFailed;
    Error::new(kind, "UniqueConstraintViolation", message)
}
