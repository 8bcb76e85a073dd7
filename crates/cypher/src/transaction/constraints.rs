//! What must hold at the end of a statement: no deleted node has relationships, and the constraints are satisfied.

use std::hash::BuildHasher as _;
use std::sync::Arc;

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

/// A constraint in tokens.
struct Constraint {
    schema: Arc<Schema>,
    /// The place of its definition in `schema`.
    index: usize,
    label: Token,
    keys: Vec<Token>,
}

impl Constraint {
    fn definition(&self) -> &Definition {
        &self.schema.definitions[self.index]
    }
}

/// The constraints that cover an entity, and the schemas that they come from. The next entity usually has the same.
#[derive(Default)]
struct Covering {
    schemas: [Option<Arc<Schema>>; 2],
    constraints: Vec<Constraint>,
}

/// For each scope in which several entities have some values, two of them.
type Repeated = FxHashMap<Option<Arc<str>>, [Entity; 2]>;
/// For values that several scopes have, where they repeat. So a statement looks each value up once.
type Holders = FxHashMap<(EntityKind, Token, Vec<Token>, Vec<Value>), Repeated>;

/// A constraint that a transaction creates, with what its check has seen. That spares a later state the scan.
pub struct NewConstraint {
    definition: Definition,
    /// By the hash of a scope and its values: the id of the entity that has had them, or `None` if several have.
    holders: FxHashMap<u64, Option<i64>>,
}

impl NewConstraint {
    /// Checks a later state of the graph. `changed` has at least the nodes, and the relationships with properties, that
    /// were written since the last check. Without it, all are read again.
    pub fn check_again(
        &mut self,
        store: &dyn Store,
        changed: Option<&[Value]>,
        options: &Options<'_>,
    ) -> Result<()> {
        let (mut buffer, budget) = (Buffer::default(), Budget::new(options));
        let graph = Graph::new(store, &mut buffer, &budget, options.limits)?;
        let has_field =
            (self.definition.properties.iter()).any(|it| RELATIONSHIP_FIELDS.contains(&&**it));
        // `changed` lacks a relationship without properties.
        let needs_all = self.is_on_relationships()
            && matches!(
                self.definition.constraint_kind(),
                Some(ConstraintKind::Key | ConstraintKind::Existence)
            );
        match changed.filter(|_| !has_field && !needs_all) {
            Some(changed) => graph.check_changed(self, changed)?,
            None => *self = graph.check_new_constraint(&self.definition)?,
        }
        Ok(())
    }

    pub fn is_on_relationships(&self) -> bool {
        self.definition.entity == EntityKind::Relationship
    }

    /// Returns whether another entity may have these values.
    fn note(&mut self, key: &(Option<Arc<str>>, Vec<Value>), id: i64) -> bool {
        let holder = self
            .holders
            .entry(FxBuildHasher.hash_one(key))
            .or_insert(Some(id));
        *holder = holder.filter(|it| *it == id);
        holder.is_none()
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
        let address = |it: &Option<Arc<Schema>>| it.as_ref().map(Arc::as_ptr);
        if schemas.each_ref().map(address) == covering.schemas.each_ref().map(address) {
            return Ok(());
        }
        covering.constraints.clear();
        for schema in schemas.iter().flatten() {
            let definitions = schema.definitions.iter().enumerate();
            for (index, _) in definitions.filter(|it| it.1.is_constraint()) {
                covering.constraints.push(self.resolve(schema, index)?);
            }
        }
        covering.schemas = schemas;
        Ok(())
    }

    /// Checks that the whole graph satisfies a new constraint.
    pub fn check_new_constraint(&self, definition: &Definition) -> Result<NewConstraint> {
        let constraint = self.resolve_new(definition)?;
        let mut checked = NewConstraint {
            definition: definition.clone(),
            holders: FxHashMap::default(),
        };
        let mut held = self.budget.reserve();
        let mut seen = FxHashSet::default();
        let mut visit = |entity| {
            self.budget.work(1)?;
            self.check_entity(&constraint, entity)?;
            let Some(values) = self.constrained_values(&constraint, entity)? else {
                return Ok(());
            };
            held.grow(values.iter().map(|it| 2 * it.size_bytes()).sum())?;
            let key = (self.scope_of_entity(entity)?, values);
            checked.note(&key, self.number_of(entity)?);
            match seen.replace(key) {
                Some((_, values)) => Err(self.violation(definition, entity, &values)),
                None => Ok(()),
            }
        };
        if definition.entity == EntityKind::Node {
            let mut nodes = self.nodes(&Selection::new(vec![constraint.label], Vec::new()))?;
            nodes.try_for_each(|node| visit(Entity::Node(node?)))?;
            return Ok(checked);
        }
        let mut found = Vec::new();
        for node in self.nodes(&Selection::default())? {
            self.relationships(node?, Direction::Outgoing, &[constraint.label], &mut found)?;
            (found.drain(..)).try_for_each(|it| visit(Entity::Relationship(it.relationship)))?;
        }
        Ok(checked)
    }

    fn check_changed(&self, checked: &mut NewConstraint, changed: &[Value]) -> Result<()> {
        let (constraint, mut found) = (self.resolve_new(&checked.definition)?, Vec::new());
        let is_on_relationships = checked.is_on_relationships();
        if is_on_relationships && let Some(key) = constraint.keys.first() {
            // The constraint has no index yet.
            self.store.accept_unindexed_lookup(constraint.label, *key);
        }
        for written in changed.iter().filter_map(Entity::of) {
            // A new node may complete a relationship that lacked an end.
            if is_on_relationships && let Entity::Node(node) = written {
                self.relationships(node, Direction::Both, &[constraint.label], &mut found)?;
            }
            let attached = (found.drain(..)).map(|it| Entity::Relationship(it.relationship));
            for entity in attached.chain([written]) {
                self.budget.work(1)?;
                self.check_entity(&constraint, entity)?;
                if let Some(values) = self.constrained_values(&constraint, entity)?
                    && checked.note(
                        &(self.scope_of_entity(entity)?, values),
                        self.number_of(entity)?,
                    )
                {
                    self.check_unique(&constraint, entity, &mut Holders::default())?;
                }
            }
        }
        Ok(())
    }

    fn number_of(&self, entity: Entity) -> Result<i64> {
        match entity {
            Entity::Node(node) => self.id(node),
            Entity::Relationship(it) => self.relationship_id(it),
        }
    }

    fn resolve_new(&self, definition: &Definition) -> Result<Constraint> {
        self.resolve(&Arc::new(Schema::new(vec![definition.clone()])), 0)
    }

    fn resolve(&self, schema: &Arc<Schema>, index: usize) -> Result<Constraint> {
        let definition = &schema.definitions[index];
        let keys = definition.properties.iter().map(|it| self.token(it));
        Ok(Constraint {
            schema: Arc::clone(schema),
            index,
            label: self.token(definition.labels.first().map_or("", |it| it))?,
            keys: keys.collect::<Result<_>>()?,
        })
    }

    fn applies(&self, constraint: &Constraint, entity: Entity) -> Result<bool> {
        Ok(match (entity, constraint.definition().entity) {
            (Entity::Node(node), EntityKind::Node) => self.has_label(node, constraint.label)?,
            (Entity::Relationship(it), EntityKind::Relationship) => {
                self.ends(it)?.kind == constraint.label
            }
            _ => false,
        })
    }

    /// Checks what the constraint demands of an entity apart from uniqueness.
    fn check_entity(&self, constraint: &Constraint, entity: Entity) -> Result<()> {
        let definition = constraint.definition();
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
        if !constraint.definition().is_unique() || !self.applies(constraint, entity)? {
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
        let definition = constraint.definition();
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
        if constraint.definition().entity == EntityKind::Relationship {
            let others =
                self.relationships_with(constraint.label, constraint.keys[0], &values[0])?;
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
