//! The constraints that one node or relationship satisfies or breaks: a property must exist, or must have a type.

use engram_types::transaction::requirements::{allows_list, allows_single};

use super::graph::{Entity, Graph};
use crate::error::{Error, ErrorKind, Result};
use crate::schema::{Definition, quoted};
use crate::store::{Store as _, Token};
use crate::value::Value;

impl Graph<'_> {
    /// The entity has the constraint's label or type, and `keys` are its properties.
    pub(super) fn check_requirement(
        &self,
        definition: &Definition,
        keys: &[Token],
        entity: Entity,
    ) -> Result<()> {
        for (key, name) in keys.iter().zip(&definition.properties) {
            let (value, name) = (self.get(entity, *key)?, quoted(name));
            let (code, demand) = match definition.declared_type() {
                None if value.is_null() => (
                    "PropertyExistenceViolation",
                    format!("must have the property {name}"),
                ),
                Some(declared) if !value.is_null() && !allows(declared, &value) => (
                    "PropertyTypeViolation",
                    format!(
                        "required the property {name} to be of type `{declared}`, but was of type `{}`",
                        value.type_name()
                    ),
                ),
                _ => continue,
            };
            let (subject, label) = self.subject(definition, entity)?;
            let message = format!(
                "{subject} with {label} {demand}; see the constraint {}",
                definition.name
            );
            return Err(Error::new(
                ErrorKind::ConstraintVerificationFailed,
                code,
                message,
            ));
        }
        Ok(())
    }

    /// `Node(7)` and ``label `Person` ``. Clients match Neo4j's words.
    pub(super) fn subject(
        &self,
        definition: &Definition,
        entity: Entity,
    ) -> Result<(String, String)> {
        let label = quoted(definition.labels.first().map_or("", |it| it));
        Ok(match entity {
            Entity::Node(it) => (format!("Node({})", self.id(it)?), format!("label {label}")),
            Entity::Relationship(it) => (
                format!("Relationship({})", self.relationship_id(it)?),
                format!("type {label}"),
            ),
        })
    }
}

fn allows(declared: &str, value: &Value) -> bool {
    match value {
        Value::List(items) => allows_list(declared, items.iter().map(Value::type_name)),
        single => allows_single(declared, single.type_name()),
    }
}
