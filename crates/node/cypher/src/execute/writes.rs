//! `CREATE`, `MERGE`, `SET`, `REMOVE` and `DELETE`.

use super::entities::checked_name;
use super::{Executor, Flow, Sink, proceed, type_error};
use crate::error::{Error, ErrorKind, Result};
use crate::plan::expression::{Expr, Name, Slot};
use crate::plan::operator::{Change, Creation, Merge, Properties, Update};
use crate::store::{Ends, Store, Token};
use crate::transaction::Entity;
use crate::value::{NodeId, Value};

impl<'a> Executor<'a> {
    /// A `MERGE` refuses null properties, since it could never match what it created.
    pub(super) fn create(&mut self, creations: &[Creation], is_merge: bool) -> Result<()> {
        // An expression that names an entity before it is created must not see that of the row before.
        for creation in creations {
            if let Creation::Node { slot, .. } | Creation::Relationship { slot, .. } = creation {
                self.row[*slot] = Value::Null;
            }
        }
        for creation in creations {
            match creation {
                Creation::Node {
                    slot,
                    labels,
                    properties,
                } => {
                    let (labels, properties) = (
                        self.tokens(labels)?,
                        self.new_properties(properties, is_merge)?,
                    );
                    self.row[*slot] = self.graph.create_node(&labels, properties)?.into();
                }
                Creation::Relationship {
                    slot,
                    start,
                    kind,
                    end,
                    properties,
                } => {
                    let ends = Ends {
                        start: self.end_node(*start)?,
                        kind: self.single_type(kind)?,
                        end: self.end_node(*end)?,
                    };
                    let properties = self.new_properties(properties, is_merge)?;
                    self.row[*slot] = self.graph.create_relationship(ends, properties)?.into();
                }
                Creation::Path(parts) => self.build_path(parts)?,
            }
        }
        Ok(())
    }

    fn end_node(&self, slot: Slot) -> Result<NodeId> {
        self.node_in(slot)?.ok_or_else(|| {
            let message =
                "cannot create a relationship to a node that is null; filter such rows with WHERE";
            Error::new(ErrorKind::Semantic, "NullEndNode", message)
        })
    }

    fn single_type(&mut self, kind: &Name) -> Result<Token> {
        match self.tokens(std::slice::from_ref(kind))?[..] {
            [kind] => Ok(kind),
            _ => {
                let message = "a new relationship needs exactly one type";
                Err(Error::new(
                    ErrorKind::Argument,
                    "NoSingleRelationshipType",
                    message,
                ))
            }
        }
    }

    fn new_properties(
        &mut self,
        properties: &Properties,
        is_merge: bool,
    ) -> Result<Vec<(Token, Value)>> {
        let (mut entries, mut held) = (Vec::new(), self.budget.reserve());
        match properties {
            Properties::Map(expr) => entries = self.entries_of(expr)?,
            Properties::Entries(exprs) => {
                for (key, expr) in exprs {
                    let value = self.evaluate(expr)?;
                    held.grow(expr.new_bytes(&value))?;
                    entries.push((*key, value));
                }
            }
        }
        if is_merge && let Some((key, _)) = entries.iter().find(|it| it.1.is_null()) {
            let key = self.graph.name(*key)?;
            let message = format!(
                "cannot MERGE with null for the property `{key}`; give it a value, or SET it afterwards"
            );
            return Err(Error::new(
                ErrorKind::Semantic,
                "MergeReadOwnWrites",
                message,
            ));
        }
        Ok(entries)
    }

    fn entries_of(&mut self, expr: &Expr) -> Result<Vec<(Token, Value)>> {
        let value = self.evaluate(expr)?;
        let map = self.as_map(&value)?;
        map.iter()
            .map(|(key, it)| Ok((self.graph.token(key)?, it.clone())))
            .collect()
    }

    pub(super) fn merge(&mut self, merge: &Merge, sink: Sink<'_, 'a>) -> Result<Flow> {
        let matches = self.run_into_table(&merge.search, &merge.slots)?;
        if matches.len() == 0 {
            self.create(&merge.create, true)?;
            self.update(&merge.on_create)?;
            return sink(self);
        }
        for at in 0..matches.len() {
            self.load(matches.row(at), &merge.slots);
            self.update(&merge.on_match)?;
            proceed!(sink(self));
        }
        Ok(Flow::Continue)
    }

    pub(super) fn update(&mut self, updates: &[Update]) -> Result<()> {
        self.budget.work(updates.len())?;
        for Update { target, change } in updates {
            if let Some(entity) = self.entity(target)? {
                self.change(entity, change)?;
            }
        }
        Ok(())
    }

    fn assignments(&mut self, exprs: &[(Name, Expr)]) -> Result<Vec<(Token, Value)>> {
        let (mut entries, mut held) = (Vec::with_capacity(exprs.len()), self.budget.reserve());
        for (key, expr) in exprs {
            let key = match key {
                Name::Static(key) => *key,
                Name::Dynamic(key) => {
                    let key = self.evaluate(key)?;
                    self.graph.token(checked_name(&key)?)?
                }
            };
            let value = self.evaluate(expr)?;
            self.weigh(&value)?;
            held.grow(expr.new_bytes(&value))?;
            entries.push((key, value));
        }
        Ok(entries)
    }

    fn change(&mut self, entity: Entity, change: &Change) -> Result<()> {
        match change {
            Change::Properties(exprs) => (self.assignments(exprs)?.into_iter())
                .try_for_each(|(key, it)| self.graph.set_property(entity, key, it)),
            Change::Replace(map) | Change::Extend(map) => {
                let mut entries = self.entries_of(map)?;
                if matches!(change, Change::Replace(_)) {
                    let kept: rustc_hash::FxHashSet<Token> =
                        entries.iter().map(|it| it.0).collect();
                    let old = self.graph.entries(entity)?.into_iter();
                    entries.extend(
                        old.filter(|it| !kept.contains(&it.0))
                            .map(|it| (it.0, Value::Null)),
                    );
                }
                (entries.into_iter())
                    .try_for_each(|(key, it)| self.graph.set_property(entity, key, it))
            }
            Change::AddLabels(labels) | Change::RemoveLabels(labels) => {
                let node = match entity {
                    Entity::Node(node) => node,
                    Entity::Relationship(it) => return Err(type_error("a node", &it.into())),
                };
                let present = matches!(change, Change::AddLabels(_));
                (self.tokens(labels)?.into_iter())
                    .try_for_each(|it| self.graph.set_label(node, it, present))
            }
        }
    }

    pub(super) fn delete(&mut self, detach: bool, targets: &[Expr]) -> Result<()> {
        for target in targets {
            let value = self.evaluate(target)?;
            self.delete_value(&value, detach)?;
        }
        Ok(())
    }

    fn delete_value(&mut self, value: &Value, detach: bool) -> Result<()> {
        self.budget.work(1)?;
        match value {
            Value::Null => Ok(()),
            Value::Relationship(it) => self.graph.delete(Entity::Relationship(*it)),
            Value::Node(node) => {
                if detach {
                    self.graph.detach(*node)?;
                }
                self.graph.delete(Entity::Node(*node))
            }
            Value::Path(path) => {
                let relationships = path.relationships.iter().map(|&it| Value::from(it));
                let mut parts = relationships.chain(path.nodes.iter().map(|&it| it.into()));
                parts.try_for_each(|it| self.delete_value(&it, detach))
            }
            other => Err(type_error(
                "a node, a relationship or a path to delete",
                other,
            )),
        }
    }
}
