//! What must hold at the end of a statement: no deleted node has relationships, and unique values are unique.

use std::hash::BuildHasher as _;
use std::sync::Arc;

use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::graph::{Buffer, Entity, Graph};
use crate::budget::Budget;
use crate::error::{Error, ErrorKind, Result};
use crate::options::Options;
use crate::schema::{Definition, EntityKind, Schema};
use crate::store::{Direction, Predicate, RELATIONSHIP_FIELDS, Selection, Store, Test, Token};
use crate::value::{NodeId, RelationshipId, Value};

/// The written entities whose values a remote store looks up together.
const CHECKS_AHEAD: usize = 1024;

/// A unique constraint in tokens.
struct Unique {
    schema: Arc<Schema>,
    /// The place of its definition in `schema`.
    index: usize,
    label: Token,
    keys: Vec<Token>,
    is_per_scope: bool,
}

impl Unique {
    fn definition(&self) -> &Definition {
        &self.schema.definitions[self.index]
    }
}

/// The constraints that cover an entity, and the schemas that they come from. The next entity usually has the same.
#[derive(Default)]
struct Covering {
    schemas: [Option<Arc<Schema>>; 2],
    constraints: Vec<Unique>,
}

type Groups = FxHashSet<Option<Arc<str>>>;
/// For values that several scopes have, the scopes that have them twice. So a statement looks each value up once.
type Holders = FxHashMap<(EntityKind, Token, Vec<Token>, Vec<Value>), Groups>;

/// A constraint that a transaction creates, with what its check has seen. That spares a later state the scan.
pub struct NewConstraint {
    definition: Definition,
    /// By the hash of a group and its values: the id of the entity that has had them, or `None` if several have.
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
        match changed.filter(|_| !has_field) {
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
                for unique in &covering.constraints {
                    self.check_unique(unique, entity, &mut holders)?;
                }
            } else if let Entity::Node(node) = entity {
                self.check_detached(node)?;
            }
        }
        Ok(())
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
            for unique in &covering.constraints {
                let Some(values) = self.constrained_values(unique, entity)? else {
                    continue;
                };
                held.grow(size_of_val(&*values))?;
                let known = lookups.iter().position(|(label, keys)| {
                    *label == unique.label && keys.iter().map(|it| &it.0).eq(&unique.keys)
                });
                let at = known.unwrap_or_else(|| {
                    let keys = unique.keys.iter().map(|it| (*it, Vec::new()));
                    lookups.push((unique.label, keys.collect()));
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
    fn group_of(&self, unique: &Unique, entity: Entity) -> Result<Option<Arc<str>>> {
        if !unique.is_per_scope {
            return Ok(None);
        }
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
        for (schema, is_of_scope) in schemas.iter().zip([false, true]) {
            let Some(schema) = schema else { continue };
            let definitions = schema.definitions.iter().enumerate();
            for (index, _) in definitions.filter(|it| it.1.is_constraint()) {
                covering
                    .constraints
                    .push(self.resolve(schema, index, is_of_scope)?);
            }
        }
        covering.schemas = schemas;
        Ok(())
    }

    /// Checks that the whole graph satisfies a new unique constraint.
    pub fn check_new_constraint(&self, definition: &Definition) -> Result<NewConstraint> {
        let unique = self.resolve_new(definition)?;
        let mut checked = NewConstraint {
            definition: definition.clone(),
            holders: FxHashMap::default(),
        };
        let mut held = self.budget.reserve();
        let mut seen = FxHashSet::default();
        let mut visit = |entity| {
            self.budget.work(1)?;
            let Some(values) = self.constrained_values(&unique, entity)? else {
                return Ok(());
            };
            held.grow(values.iter().map(|it| 2 * it.size_bytes()).sum())?;
            let key = (self.group_of(&unique, entity)?, values);
            checked.note(&key, self.number_of(entity)?);
            match seen.replace(key) {
                Some((_, values)) => Err(violation(definition, &values)),
                None => Ok(()),
            }
        };
        if definition.entity == EntityKind::Node {
            let mut nodes = self.nodes(&Selection::new(vec![unique.label], Vec::new()))?;
            nodes.try_for_each(|node| visit(Entity::Node(node?)))?;
            return Ok(checked);
        }
        let mut found = Vec::new();
        for node in self.nodes(&Selection::default())? {
            self.relationships(node?, Direction::Outgoing, &[unique.label], &mut found)?;
            (found.drain(..)).try_for_each(|it| visit(Entity::Relationship(it.relationship)))?;
        }
        Ok(checked)
    }

    fn check_changed(&self, checked: &mut NewConstraint, changed: &[Value]) -> Result<()> {
        let (unique, mut found) = (self.resolve_new(&checked.definition)?, Vec::new());
        let is_on_relationships = checked.is_on_relationships();
        if is_on_relationships && let Some(key) = unique.keys.first() {
            // The constraint has no index yet.
            self.store.accept_unindexed_lookup(unique.label, *key);
        }
        for written in changed.iter().filter_map(Entity::of) {
            // A new node may complete a relationship that lacked an end.
            if is_on_relationships && let Entity::Node(node) = written {
                self.relationships(node, Direction::Both, &[unique.label], &mut found)?;
            }
            let attached = (found.drain(..)).map(|it| Entity::Relationship(it.relationship));
            for entity in attached.chain([written]) {
                self.budget.work(1)?;
                if let Some(values) = self.constrained_values(&unique, entity)?
                    && checked.note(
                        &(self.group_of(&unique, entity)?, values),
                        self.number_of(entity)?,
                    )
                {
                    self.check_unique(&unique, entity, &mut Holders::default())?;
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

    fn resolve_new(&self, definition: &Definition) -> Result<Unique> {
        self.resolve(&Arc::new(Schema::new(vec![definition.clone()])), 0, false)
    }

    fn resolve(&self, schema: &Arc<Schema>, index: usize, is_of_scope: bool) -> Result<Unique> {
        let definition = &schema.definitions[index];
        let keys = definition.properties.iter().map(|it| self.token(it));
        Ok(Unique {
            schema: Arc::clone(schema),
            index,
            is_per_scope: is_of_scope || definition.holds_in_each_scope(),
            label: self.token(definition.labels.first().map_or("", |it| it))?,
            keys: keys.collect::<Result<_>>()?,
        })
    }

    /// The entity's values for the constraint's keys, if the constraint applies to it.
    fn constrained_values(&self, unique: &Unique, entity: Entity) -> Result<Option<Vec<Value>>> {
        let applies = match (entity, unique.definition().entity) {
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

    fn check_unique(&self, unique: &Unique, entity: Entity, holders: &mut Holders) -> Result<()> {
        let Some(values) = self.constrained_values(unique, entity)? else {
            return Ok(());
        };
        if !unique.is_per_scope {
            return self.visit_others(unique, (entity, &values), &mut |_| {
                Err(violation(unique.definition(), &values))
            });
        }
        let key = (
            unique.definition().entity,
            unique.label,
            unique.keys.clone(),
            values,
        );
        let group = self.group_of(unique, entity)?;
        let check = |repeated: &Groups| match repeated.contains(&group) {
            true => Err(violation(unique.definition(), &key.3)),
            false => Ok(()),
        };
        if let Some(repeated) = holders.get(&key) {
            return check(repeated);
        }
        let (mut firsts, mut repeated) = (FxHashMap::default(), Groups::default());
        firsts.insert(group.clone(), entity);
        self.visit_others(unique, (entity, &key.3), &mut |other| {
            let group = self.group_of(unique, other)?;
            if *firsts.entry(group.clone()).or_insert(other) != other {
                repeated.insert(group);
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
        unique: &Unique,
        (entity, values): (Entity, &[Value]),
        visit: &mut dyn FnMut(Entity) -> Result<()>,
    ) -> Result<()> {
        let mut compare = |other: Entity| {
            self.budget.work(1)?;
            match other != entity
                && self.constrained_values(unique, other)?.as_deref() == Some(values)
            {
                true => visit(other),
                false => Ok(()),
            }
        };
        if unique.definition().entity == EntityKind::Relationship {
            let others = self.relationships_with(unique.label, unique.keys[0], &values[0])?;
            return (others.into_iter()).try_for_each(|it| compare(Entity::Relationship(it)));
        }
        let predicates = unique
            .keys
            .iter()
            .zip(values)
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
