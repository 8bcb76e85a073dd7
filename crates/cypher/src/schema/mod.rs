//! Declared indexes and constraints.

mod settings;
mod statements;

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_types::transaction::requirements::{KEY_OPTION, TYPE_OPTION};

pub use settings::{Similarity, VECTOR_DIMENSION_MAX, VectorSettings};
pub(crate) use statements::quoted;

use crate::value::Value;

/// The definitions of a graph, in order of creation. Indexes and constraints share one namespace.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Schema {
    pub definitions: Vec<Definition>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EntityKind {
    Node,
    Relationship,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum DefinitionKind {
    RangeIndex,
    TextIndex,
    PointIndex,
    LookupIndex,
    FullTextIndex,
    VectorIndex,
    /// No two entities with the label or type have the same values for all of the properties.
    UniqueConstraint,
    /// Every entity with the label or type has the property.
    ExistenceConstraint,
    /// The property has one of some types, wherever it exists.
    TypeConstraint,
    /// A named selection of labels and types for `gds.*`.
    #[doc(hidden)]
    GraphProjection,
}

/// A key is a [`DefinitionKind::UniqueConstraint`] whose properties must also exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConstraintKind {
    Unique,
    Key,
    Existence,
    Type,
}

/// An index or a constraint.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Definition {
    pub name: Arc<str>,
    pub kind: DefinitionKind,
    pub entity: EntityKind,
    /// Labels or relationship types: none for a lookup index, one or more for a full-text index, otherwise one.
    pub labels: Vec<Arc<str>>,
    pub properties: Vec<Arc<str>>,
    /// The evaluated `OPTIONS`.
    pub options: BTreeMap<Arc<str>, Value>,
}

impl Definition {
    pub fn new(
        name: Arc<str>,
        kind: DefinitionKind,
        entity: EntityKind,
        labels: Vec<Arc<str>>,
        properties: Vec<Arc<str>>,
    ) -> Self {
        Self {
            name,
            kind,
            entity,
            labels,
            properties,
            options: BTreeMap::new(),
        }
    }

    pub fn is_constraint(&self) -> bool {
        self.constraint_kind().is_some()
    }

    /// Whether it is a unique constraint or a key.
    #[doc(hidden)]
    pub fn is_unique(&self) -> bool {
        self.kind == DefinitionKind::UniqueConstraint
    }

    pub(crate) fn constraint_kind(&self) -> Option<ConstraintKind> {
        match self.kind {
            DefinitionKind::UniqueConstraint if self.options.contains_key(KEY_OPTION) => {
                Some(ConstraintKind::Key)
            }
            DefinitionKind::UniqueConstraint => Some(ConstraintKind::Unique),
            DefinitionKind::ExistenceConstraint => Some(ConstraintKind::Existence),
            DefinitionKind::TypeConstraint => Some(ConstraintKind::Type),
            _ => None,
        }
    }

    /// Whether `SHOW INDEXES` lists it. A unique constraint is also the index that serves it.
    pub(crate) fn is_index(&self) -> bool {
        self.is_unique() || !self.is_constraint() && self.kind != DefinitionKind::GraphProjection
    }

    pub(crate) fn declared_type(&self) -> Option<&str> {
        self.options.get(TYPE_OPTION)?.as_str()
    }

    /// The options without those that hold what the statement said outside `OPTIONS`.
    fn given_options(&self) -> impl Iterator<Item = (Arc<str>, Value)> {
        let options = self.options.clone().into_iter();
        options.filter(|it| ![KEY_OPTION, TYPE_OPTION].contains(&&*it.0))
    }

    pub(crate) fn noun(&self) -> &'static str {
        match self.is_constraint() {
            true => "constraint",
            false => "index",
        }
    }

    /// Whether the two differ only in their names and options.
    pub(crate) fn is_equivalent(&self, other: &Self) -> bool {
        (self.kind, self.entity, &self.labels, &self.properties)
            == (other.kind, other.entity, &other.labels, &other.properties)
    }
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum SchemaChange {
    Create(Definition),
    /// Drops the definition of this name.
    Drop(Arc<str>),
}

impl Schema {
    pub fn new(definitions: Vec<Definition>) -> Self {
        Self { definitions }
    }

    pub fn get(&self, name: &str) -> Option<&Definition> {
        self.definitions.iter().find(|it| &*it.name == name)
    }

    /// A name such as `index_Person_name`, with a number if that is taken.
    pub(crate) fn free_name(&self, definition: &Definition) -> Arc<str> {
        let parts = definition.labels.iter().chain(&definition.properties);
        let parts = [definition.noun()].into_iter().chain(parts.map(|it| &**it));
        let stem = Vec::from_iter(parts).join("_");
        let (mut name, mut number) = (stem.clone(), 1);
        while self.get(&name).is_some() {
            number += 1;
            name = format!("{stem}_{number}");
        }
        name.into()
    }

    pub fn apply(&mut self, change: &SchemaChange) {
        match change {
            SchemaChange::Create(definition) => self.definitions.push(definition.clone()),
            SchemaChange::Drop(name) => self.definitions.retain(|it| it.name != *name),
        }
    }
}
