//! What must hold at the end of a statement: no deleted node has relationships, and the constraints are satisfied.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use engram_types::transaction::DigestPage;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::graph::{Buffer, Entity, Graph};
use crate::budget::Budget;
use crate::error::{Error, ErrorKind, Result};
use crate::options::Options;
use crate::schema::{ConstraintKind, Definition, EntityKind, Schema, quoted};
use crate::store::{Direction, Predicate, RELATIONSHIP_FIELDS, Selection, Store, Test, Token};
use crate::value::{NodeId, RelationshipId, Value};

/// The written entities whose values a remote store looks up together.
const CHECKS_AHEAD: usize = 1024;

/// The hashes of values that the check of a new constraint holds at a time. More values take further scans.
const CHECKED_DIGESTS: usize = 4 << 20;
/// The check keeps one hash for so many bytes that the statement has left.
const BYTES_PER_DIGEST: usize = 64;
/// The repeated hashes whose values one scan compares.
const COMPARED_DIGESTS: usize = 256;

/// A constraint in tokens.
struct Constraint {
    definition: Arc<Definition>,
    label: Token,
    keys: Vec<Token>,
}

/// The constraints that cover an entity, and what they follow from. The next entity usually has the same.
#[derive(Default)]
struct Covering {
    schemas: [Option<Arc<Schema>>; 2],
    /// The labels of a node, or the type of a relationship.
    labels: Option<(EntityKind, Vec<Token>)>,
    constraints: Vec<Constraint>,
}

/// An entity's scope, and its values under a constraint.
type ScopedValues = (Option<Arc<str>>, Vec<Value>);
/// For each scope in which several entities have some values, two of them.
type Repeated = FxHashMap<Option<Arc<str>>, [Entity; 2]>;
/// For values that several scopes have, where they repeat. So a statement looks each value up once.
type Holders = FxHashMap<(EntityKind, Token, Vec<Token>, Vec<Value>), Repeated>;

impl Definition {
    /// Checks a new constraint in a later state of the graph. `changed` has at least the nodes, and the relationships with
    /// properties, that were written since the last check. Without it, all are read again.
    pub fn check_again(
        &self,
        store: &dyn Store,
        changed: Option<&[Value]>,
        options: &Options<'_>,
    ) -> Result<()> {
        let (mut buffer, budget) = (Buffer::default(), Budget::new(options));
        let graph = Graph::new(store, &mut buffer, &budget, options.limits)?;
        let has_field = (self.properties.iter()).any(|it| RELATIONSHIP_FIELDS.contains(&&**it));
        // `changed` lacks a relationship without properties.
        let needs_all = self.entity == EntityKind::Relationship
            && matches!(
                self.constraint_kind(),
                Some(ConstraintKind::Key | ConstraintKind::Existence)
            );
        match changed.filter(|_| !has_field && !needs_all) {
            Some(changed) => graph.check_changed(self, changed),
            None => graph.check_new_constraint(self),
        }
    }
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
        let (mut covering, mut holders) = (Covering::default(), Holders::default());
        for (at, &entity) in written.iter().enumerate() {
            if at % CHECKS_AHEAD == 0 && written.len() > 1 && self.store.wants_prefetch() {
                self.prefetch_checks(&written[at..written.len().min(at + CHECKS_AHEAD)])?;
            }
            self.budget.work(1 + covering.constraints.len())?;
            if !self.is_deleted(entity) {
                self.find_constraints(entity, &mut covering)?;
                for constraint in &covering.constraints {
                    let checked = self.check_entity(constraint, entity);
                    let checked =
                        checked.and_then(|()| self.check_unique(constraint, entity, &mut holders));
                    checked.map_err(|error| self.in_line_of(entity, error))?;
                }
            } else if let Entity::Node(node) = entity {
                self.check_detached(node)?;
            }
        }
        Ok(())
    }

    fn line_of(&self, entity: Entity) -> Option<&(Arc<str>, i64)> {
        self.records(entity).get(entity.handle())?.line.as_ref()
    }

    /// Names the row of `LOAD CSV` that wrote an entity.
    fn in_line_of(&self, entity: Entity, error: Error) -> Error {
        match self.line_of(entity) {
            Some((file, line)) => error.in_line(file, *line),
            None => error,
        }
    }

    /// Tells the store the values that the checks of these nodes will look up.
    fn prefetch_checks(&self, written: &[Entity]) -> Result<()> {
        let (mut covering, mut held) = (Covering::default(), self.budget.reserve());
        let mut lookups = Vec::<(Token, Vec<(Token, Vec<Value>)>)>::new();
        for &entity in written {
            if matches!(entity, Entity::Relationship(_)) || self.is_deleted(entity) {
                continue;
            }
            self.find_constraints(entity, &mut covering)?;
            self.budget.work(1 + covering.constraints.len())?;
            for constraint in &covering.constraints {
                let Some(values) = self.constrained_values(constraint, entity)? else {
                    continue;
                };
                held.grow(size_of_val(&*values))?;
                let known = lookups.iter().position(|(label, keys)| {
                    *label == constraint.label && keys.iter().map(|it| &it.0).eq(&constraint.keys)
                });
                let at = known.unwrap_or_else(|| {
                    let keys = constraint.keys.iter().map(|it| (*it, Vec::new()));
                    lookups.push((constraint.label, keys.collect()));
                    lookups.len() - 1
                });
                for ((_, all), value) in lookups[at].1.iter_mut().zip(values) {
                    all.push(value);
                }
            }
        }
        (lookups.iter()).try_for_each(|(label, keys)| self.store.prefetch_lookups(&[*label], keys))
    }

    /// A relationship is stored with its start node, and is in that node's scope.
    fn owner(&self, entity: Entity) -> Result<NodeId> {
        match entity {
            Entity::Node(node) => Ok(node),
            Entity::Relationship(it) => Ok(self.ends(it)?.start),
        }
    }

    /// Two entities may have the same values only if this differs.
    fn scope_of_entity(&self, entity: Entity) -> Result<Option<Arc<str>>> {
        Ok(self.store.scope_of(&self.element_id(self.owner(entity)?)?))
    }

    fn find_constraints(&self, entity: Entity, covering: &mut Covering) -> Result<()> {
        let node = self.owner(entity)?;
        let stored = (!Entity::Node(node).is_created()).then_some(node);
        let (own, of_scope) = self.store.schemas_at(stored, &|| self.element_id(node))?;
        let schemas = [self.buffer.schema.clone().or(Some(own)), of_scope];
        let labels = match entity {
            _ if !schemas.iter().flatten().any(|it| it.has_constraints()) => None,
            Entity::Node(node) => Some((EntityKind::Node, self.labels(node)?)),
            Entity::Relationship(it) => Some((EntityKind::Relationship, vec![self.ends(it)?.kind])),
        };
        let address = |it: &Option<Arc<Schema>>| it.as_ref().map(Arc::as_ptr);
        if schemas.each_ref().map(address) == covering.schemas.each_ref().map(address)
            && labels == covering.labels
        {
            return Ok(());
        }
        covering.constraints.clear();
        if let Some((kind, labels)) = &labels {
            // The order of tokens depends on the layout, and decides which broken constraint is named.
            let mut names = (labels.iter().map(|it| self.name(*it))).collect::<Result<Vec<_>>>()?;
            names.sort_unstable();
            for schema in schemas.iter().flatten() {
                let definitions = names.iter().flat_map(|it| schema.on(*kind, it));
                for definition in definitions.filter(|it| it.is_constraint()) {
                    covering
                        .constraints
                        .push(self.resolve(Arc::clone(definition))?);
                }
            }
        }
        (covering.schemas, covering.labels) = (schemas, labels);
        Ok(())
    }

    /// Checks that the whole graph satisfies a new constraint. Each scan keeps one range of the hashes of the values.
    pub(crate) fn check_new_constraint(&self, definition: &Definition) -> Result<()> {
        let constraint = self.resolve(Arc::new(definition.clone()))?;
        let room = CHECKED_DIGESTS.min(self.budget.bytes_left() / BYTES_PER_DIGEST);
        let (mut held, mut next) = (self.budget.reserve(), Some(None));
        while let Some(after) = next {
            let mut page = DigestPage::new(after, room);
            self.visit_values(&constraint, &mut |_, key| {
                page.push(FxBuildHasher.hash_one(key));
                held.cover(page.bytes())
            })?;
            let (repeated, end) = DigestPage::repeated([page]);
            for digests in repeated.chunks(COMPARED_DIGESTS) {
                let (mut seen, mut held) = (FxHashSet::default(), self.budget.reserve());
                self.visit_values(&constraint, &mut |entity, key| {
                    if digests
                        .binary_search(&FxBuildHasher.hash_one(&key))
                        .is_err()
                    {
                        return Ok(());
                    }
                    held.grow(key.1.iter().map(Value::size_bytes).sum())?;
                    (seen.replace(key))
                        .map_or(Ok(()), |it| Err(self.violation(definition, entity, &it.1)))
                })?;
            }
            next = end.map(Some);
        }
        Ok(())
    }

    /// Checks each entity that a constraint covers by itself, and visits those whose values must be unique.
    fn visit_values(
        &self,
        constraint: &Constraint,
        visit: &mut dyn FnMut(Entity, ScopedValues) -> Result<()>,
    ) -> Result<()> {
        let mut each = |entity| {
            self.budget.work(1)?;
            self.check_entity(constraint, entity)?;
            match self.constrained_values(constraint, entity)? {
                Some(values) => visit(entity, (self.scope_of_entity(entity)?, values)),
                None => Ok(()),
            }
        };
        // The store does not know what the transaction has written.
        let source: &dyn Store = if self.buffer.has_entities() {
            self
        } else {
            self.store
        };
        if constraint.definition.entity == EntityKind::Node {
            return source.visit_nodes(&[constraint.label], &mut |node| each(Entity::Node(node)));
        }
        let mut found = Vec::new();
        source.visit_nodes(&[], &mut |node| {
            self.budget.work(1)?;
            self.relationships(node, Direction::Outgoing, &[constraint.label], &mut found)?;
            (found.drain(..)).try_for_each(|it| each(Entity::Relationship(it.relationship)))
        })
    }

    fn check_changed(&self, definition: &Definition, changed: &[Value]) -> Result<()> {
        let (constraint, mut found) = (self.resolve(Arc::new(definition.clone()))?, Vec::new());
        let is_on_relationships = definition.entity == EntityKind::Relationship;
        if is_on_relationships && let Some(key) = constraint.keys.first() {
            // The constraint has no index yet.
            self.store.accept_unindexed_lookup(constraint.label, *key);
        }
        let mut holders = Holders::default();
        let changed = Vec::from_iter(changed.iter().filter_map(Entity::of));
        for (at, &written) in changed.iter().enumerate() {
            if at % CHECKS_AHEAD == 0 && !is_on_relationships && self.store.wants_prefetch() {
                let ahead = &changed[at..changed.len().min(at + CHECKS_AHEAD)];
                self.prefetch_values(&constraint, ahead)?;
            }
            // A new node may complete a relationship that lacked an end.
            if is_on_relationships && let Entity::Node(node) = written {
                self.relationships(node, Direction::Both, &[constraint.label], &mut found)?;
            }
            let attached = (found.drain(..)).map(|it| Entity::Relationship(it.relationship));
            for entity in attached.chain([written]) {
                self.budget.work(1)?;
                self.check_entity(&constraint, entity)?;
                self.check_unique(&constraint, entity, &mut holders)?;
            }
        }
        Ok(())
    }

    /// As [`Self::prefetch_checks`], for a constraint that no schema has yet.
    fn prefetch_values(&self, constraint: &Constraint, written: &[Entity]) -> Result<()> {
        let mut keys = Vec::from_iter(constraint.keys.iter().map(|it| (*it, Vec::new())));
        for &entity in written {
            let values = self.constrained_values(constraint, entity)?;
            for ((_, all), value) in keys.iter_mut().zip(values.unwrap_or_default()) {
                all.push(value);
            }
        }
        match keys.first().is_some_and(|it| it.1.len() > 1) {
            true => self.store.prefetch_lookups(&[constraint.label], &keys),
            false => Ok(()),
        }
    }

    fn resolve(&self, definition: Arc<Definition>) -> Result<Constraint> {
        let keys = definition.properties.iter().map(|it| self.token(it));
        Ok(Constraint {
            label: self.token(definition.labels.first().map_or("", |it| it))?,
            keys: keys.collect::<Result<_>>()?,
            definition,
        })
    }

    fn applies(&self, constraint: &Constraint, entity: Entity) -> Result<bool> {
        Ok(match (entity, constraint.definition.entity) {
            (Entity::Node(node), EntityKind::Node) => self.has_label(node, constraint.label)?,
            (Entity::Relationship(it), EntityKind::Relationship) => {
                self.ends(it)?.kind == constraint.label
            }
            _ => false,
        })
    }

    /// Checks what the constraint demands of an entity apart from uniqueness.
    fn check_entity(&self, constraint: &Constraint, entity: Entity) -> Result<()> {
        let definition = &*constraint.definition;
        if definition.constraint_kind() == Some(ConstraintKind::Unique)
            || !self.applies(constraint, entity)?
        {
            return Ok(());
        }
        self.check_requirement(definition, &constraint.keys, entity)
    }

    /// The entity's values for the constraint's keys, if they must be unique.
    fn constrained_values(
        &self,
        constraint: &Constraint,
        entity: Entity,
    ) -> Result<Option<Vec<Value>>> {
        if !constraint.definition.is_unique() || !self.applies(constraint, entity)? {
            return Ok(None);
        }
        let values = constraint.keys.iter().map(|&key| self.get(entity, key));
        let values: Vec<Value> = values.collect::<Result<_>>()?;
        Ok(Some(values).filter(|it| !it.is_empty() && !it.iter().any(Value::is_null)))
    }

    fn check_unique(
        &self,
        constraint: &Constraint,
        entity: Entity,
        holders: &mut Holders,
    ) -> Result<()> {
        let Some(values) = self.constrained_values(constraint, entity)? else {
            return Ok(());
        };
        let definition = &*constraint.definition;
        let (kind, keys) = (definition.entity, constraint.keys.clone());
        let key = (kind, constraint.label, keys, values);
        let check = |repeated: &Repeated| {
            if repeated.is_empty() {
                return Ok(());
            }
            let Some(pair) = repeated.get(&self.scope_of_entity(entity)?) else {
                return Ok(());
            };
            let other = pair[usize::from(pair[0] == entity)];
            // Of two rows of a file, the later one repeats the values.
            let line = |it| self.line_of(it).map(|line| line.1);
            let (first, second) = match line(other) > line(entity) {
                true => (entity, other),
                false => (other, entity),
            };
            Err(self.in_line_of(second, self.violation(definition, first, &key.3)))
        };
        if let Some(repeated) = holders.get(&key) {
            return check(repeated);
        }
        let (mut firsts, mut repeated) = (FxHashMap::default(), Repeated::default());
        self.visit_others(constraint, (entity, &key.3), &mut |other| {
            if firsts.is_empty() {
                firsts.insert(self.scope_of_entity(entity)?, entity);
            }
            let scope = self.scope_of_entity(other)?;
            let first = *firsts.entry(scope.clone()).or_insert(other);
            if first != other {
                repeated.entry(scope).or_insert([first, other]);
            }
            Ok(())
        })?;
        check(&repeated)?;
        if firsts.len() > 1 {
            holders.insert(key, repeated);
        }
        Ok(())
    }

    /// Visits the other entities of all scopes that have these values under a constraint.
    fn visit_others(
        &self,
        constraint: &Constraint,
        (entity, values): (Entity, &[Value]),
        visit: &mut dyn FnMut(Entity) -> Result<()>,
    ) -> Result<()> {
        let mut compare = |other: Entity| {
            self.budget.work(1)?;
            match other != entity
                && self.constrained_values(constraint, other)?.as_deref() == Some(values)
            {
                true => visit(other),
                false => Ok(()),
            }
        };
        if constraint.definition.entity == EntityKind::Relationship {
            let others = self.relationships_with(
                constraint.label,
                constraint.keys[0],
                &Test::Equals(values[0].clone()),
            )?;
            return (others.into_iter()).try_for_each(|it| compare(Entity::Relationship(it)));
        }
        let predicates = constraint
            .keys
            .iter()
            .zip(values)
            .map(|(&key, value)| Predicate {
                key,
                test: Test::Equals(value.clone()),
            });
        let selection = Selection::new(vec![constraint.label], predicates.collect());
        (self.nodes(&selection)?).try_for_each(|node| compare(Entity::Node(node?)))
    }

    fn check_detached(&self, node: NodeId) -> Result<()> {
        let mut found = Vec::new();
        self.attached(node, &mut found)?;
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

    /// `holder` has the values.
    fn violation(&self, definition: &Definition, holder: Entity, values: &[Value]) -> Error {
        let (subject, label) = match self.subject(definition, holder) {
            Ok(named) => named,
            Err(error) => return error,
        };
        let entries = definition.properties.iter().zip(values);
        let entries = Vec::from_iter(entries.map(|(key, it)| format!("{} = {it}", quoted(key))));
        let noun = if entries.len() == 1 {
            "property"
        } else {
            "properties"
        };
        let message = format!(
            "{subject} already exists with {label} and {noun} {}, and the constraint {} forbids a second; use MERGE, or change one of them",
            entries.join(", "),
            definition.name
        );
        Error::new(
            ErrorKind::ConstraintVerificationFailed,
            "UniqueConstraintViolation",
            message,
        )
    }
}
