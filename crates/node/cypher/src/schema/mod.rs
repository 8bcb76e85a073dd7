//! Declared indexes and constraints.

mod settings;
mod statements;

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use engram_types::transaction::requirements::{KEY_OPTION, TYPE_OPTION};
use rustc_hash::FxHashMap;

pub use settings::{Similarity, VECTOR_DIMENSION_MAX, VectorSettings};
pub(crate) use statements::quoted;

use crate::value::Value;

/// The definitions of a graph. Indexes and constraints share one namespace.
#[derive(Debug, Default)]
pub struct Schema {
    definitions: Vec<Arc<Definition>>,
    /// Built at its first use, which a series of `CREATE INDEX` never makes.
    positions: OnceLock<Positions>,
}

#[derive(Debug, Default)]
struct Positions {
    by_name: FxHashMap<Arc<str>, usize>,
    by_label: FxHashMap<Arc<str>, Vec<usize>>,
    has_constraints: bool,
}

/// A store's own definitions, and those inherited ones whose names are free.
pub struct UsableSchema {
    pub(crate) own: Arc<Schema>,
    pub(crate) inherited: Option<Arc<Schema>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum EntityKind {
    Node,
    Relationship,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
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
pub enum SchemaChange {
    Create(Definition),
    /// Drops the definition of this name.
    Drop(Arc<str>),
}

impl UsableSchema {
    fn select<'a, I: Iterator<Item = &'a Arc<Definition>> + Clone>(
        &'a self,
        of: impl Fn(&'a Schema) -> I + Clone,
    ) -> impl Iterator<Item = &'a Definition> + Clone {
        let inherited = self.inherited.as_deref().into_iter().flat_map(of.clone());
        let inherited = inherited.filter(|it| self.own.get(&it.name).is_none());
        of(&self.own).chain(inherited).map(|it| &**it)
    }

    /// Whether an index or a constraint orders the entities of a label or a type by this property first.
    pub fn has_range_index(&self, entity: EntityKind, label: &str, key: &str) -> bool {
        use DefinitionKind::{PointIndex, RangeIndex, UniqueConstraint};
        self.on(entity, label).any(|it| {
            matches!(it.kind, RangeIndex | PointIndex | UniqueConstraint)
                && it.properties.first().is_some_and(|it| **it == *key)
        })
    }

    pub fn iter(&self) -> impl Iterator<Item = &Definition> + Clone {
        self.select(|it| it.definitions.iter())
    }

    pub fn get(&self, name: &str) -> Option<&Definition> {
        (self.own.get(name)).or_else(|| self.inherited.as_ref()?.get(name))
    }

    /// Those on a label or a type.
    pub(crate) fn on<'a>(
        &'a self,
        entity: EntityKind,
        label: &'a str,
    ) -> impl Iterator<Item = &'a Definition> + Clone {
        self.select(move |it| it.on(entity, label))
    }
}

impl Schema {
    pub fn new(definitions: Vec<Arc<Definition>>) -> Self {
        let positions = OnceLock::new();
        Self {
            definitions,
            positions,
        }
    }

    fn positions(&self) -> &Positions {
        self.positions.get_or_init(|| {
            let mut all = Positions::default();
            for (at, it) in self.definitions.iter().enumerate() {
                all.by_name.entry(Arc::clone(&it.name)).or_insert(at);
                for label in &it.labels {
                    all.by_label.entry(Arc::clone(label)).or_default().push(at);
                }
                all.has_constraints |= it.is_constraint();
            }
            all
        })
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &Definition> {
        self.definitions.iter().map(|it| &**it)
    }

    pub fn get(&self, name: &str) -> Option<&Definition> {
        Some(&self.definitions[*self.positions().by_name.get(name)?])
    }

    pub(crate) fn has_constraints(&self) -> bool {
        !self.definitions.is_empty() && self.positions().has_constraints
    }

    /// Those on a label or a type.
    pub(crate) fn on(
        &self,
        entity: EntityKind,
        label: &str,
    ) -> impl Iterator<Item = &Arc<Definition>> + Clone + use<'_> {
        let positions = self.positions().by_label.get(label).into_iter().flatten();
        (positions.map(|at| &self.definitions[*at])).filter(move |it| it.entity == entity)
    }

    /// A name such as `index_Person_name`, with a number if that is taken.
    pub(crate) fn free_name(&self, definition: &Definition) -> Arc<str> {
        let parts = definition.labels.iter().chain(&definition.properties);
        let parts = [definition.noun()].into_iter().chain(parts.map(|it| &**it));
        let stem = Vec::from_iter(parts).join("_");
        let (mut name, mut number) = (stem.clone(), 1);
        while self.iter().any(|it| *it.name == *name) {
            number += 1;
            name = format!("{stem}_{number}");
        }
        name.into()
    }

    pub(crate) fn after(&self, change: &SchemaChange) -> Arc<Self> {
        let mut definitions = self.definitions.clone();
        match change {
            SchemaChange::Create(definition) => definitions.push(Arc::new(definition.clone())),
            SchemaChange::Drop(name) => definitions.retain(|it| it.name != *name),
        }
        Arc::new(Self::new(definitions))
    }
}
