//! Operators that find nodes and relationships without starting from another.

use rustc_hash::FxHashSet;

use super::table::ENTRY_BYTES;
use super::{Executor, Flow, Sink, proceed};
use crate::error::Result;
use crate::plan::expression::Slot;
use crate::plan::operator::{Ends, Lookup, LookupKey, Relation, Scan, Seek, members};
use crate::store::{Direction, Nodes, Predicate, Selection, Store, Test, Token};
use crate::transaction::Entity;
use crate::value::Value;

impl<'a> Executor<'a> {
    pub(super) fn candidates(&mut self, scan: &Scan) -> Result<Nodes<'a>> {
        self.budget.work(1)?;
        if let Some(nodes) = self.joined_nodes(scan)? {
            return Ok(nodes);
        }
        match self.nodes_by_key(scan)? {
            Some(nodes) => Ok(nodes),
            None => self.selected(scan),
        }
    }

    pub(super) fn selected(&mut self, scan: &Scan) -> Result<Nodes<'a>> {
        match self.selection(scan)? {
            Some(selection) => self.graph.candidates(&selection),
            None => Ok(Box::new(std::iter::empty())),
        }
    }

    /// None if no node can match.
    pub(super) fn selection(&mut self, scan: &Scan) -> Result<Option<Selection>> {
        let Some(predicates) = self.predicates(&scan.seeks)? else {
            return Ok(None);
        };
        Ok(Some(Selection {
            relevant: scan.relevant.clone(),
            ..Selection::new(self.tokens(&scan.labels)?, predicates)
        }))
    }

    /// None if no node can pass.
    pub(super) fn predicates(&mut self, seeks: &[Seek]) -> Result<Option<Vec<Predicate>>> {
        let mut predicates: Vec<Predicate> = Vec::new();
        for seek in seeks {
            let value = self.evaluate(&seek.value)?;
            self.weigh(&value)?;
            let Some(test) = seek.relation.test(value)? else {
                return Ok(None);
            };
            let mut same_key = predicates.iter_mut().filter(|it| it.key == seek.key);
            if !same_key.any(|it| it.test.close_range(&test)) {
                predicates.push(Predicate {
                    key: seek.key,
                    test,
                });
            }
        }
        Ok(Some(predicates))
    }

    pub(super) fn lookup(&mut self, lookup: &Lookup, sink: Sink<'_, 'a>) -> Result<Flow> {
        let value = self.evaluate(&lookup.value)?;
        let is_list = lookup.relation == Relation::In;
        let keys: Vec<&Value> = if is_list {
            members(&value)?.collect()
        } else {
            vec![&value]
        };
        let (mut seen, mut held) = (FxHashSet::default(), self.budget.reserve());
        for key in keys {
            self.budget.work(1)?;
            for found in self.find(lookup, key)? {
                if Entity::of(&found).is_some_and(|it| !self.graph.is_deleted(it))
                    && (!is_list || seen.insert(found.clone()))
                {
                    held.grow(ENTRY_BYTES)?;
                    self.row[lookup.slot] = found;
                    proceed!(sink(self));
                }
            }
        }
        Ok(Flow::Continue)
    }

    fn find(&mut self, lookup: &Lookup, value: &Value) -> Result<Vec<Value>> {
        let found: Value = match (lookup.by, value) {
            (LookupKey::Node, Value::Node(_))
            | (LookupKey::Relationship, Value::Relationship(_)) => value.clone(),
            (LookupKey::NodeElementId, Value::String(id)) => {
                self.graph.node_by_element_id(id)?.into()
            }
            (LookupKey::NodeId, Value::Int(id)) => self.graph.node_by_id(*id)?.into(),
            (LookupKey::NodeId, Value::Float(id)) => self.graph.node_by_id(*id as i64)?.into(),
            (LookupKey::RelationshipElementId, Value::String(id)) => {
                self.graph.relationship_by_element_id(id)?.into()
            }
            (LookupKey::RelationshipId, Value::Int(id)) => {
                self.graph.relationship_by_id(*id)?.into()
            }
            (LookupKey::RelationshipId, Value::Float(id)) => {
                self.graph.relationship_by_id(*id as i64)?.into()
            }
            (LookupKey::RelationshipProperty { kind, key }, _)
                if let Some(test) = self.property_test(lookup, value)? =>
            {
                let found = self.graph.relationships_with(kind, key, &test)?;
                return Ok(found.into_iter().map(Value::from).collect());
            }
            _ => Value::Null,
        };
        Ok(vec![found])
    }

    /// `None` if no relationship can pass.
    fn property_test(&mut self, lookup: &Lookup, value: &Value) -> Result<Option<Test>> {
        let relation = match lookup.relation {
            Relation::In => Relation::Equals,
            other => other,
        };
        let mut test = relation.test(value.clone())?;
        if let (Some(test), Some((relation, bound))) = (&mut test, &lookup.bound) {
            match relation.test(self.evaluate(bound)?)? {
                Some(other) => test.close_range(&other),
                None => return Ok(None),
            };
        }
        Ok(test)
    }

    pub(super) fn ends(&mut self, op: &Ends, sink: Sink<'_, 'a>) -> Result<Flow> {
        let Value::Relationship(relationship) = self.row[op.relationship] else {
            return Ok(Flow::Continue);
        };
        let ends = self.graph.ends(relationship)?;
        let has_type = op.types.is_empty() || op.types.contains(&ends.kind);
        if !has_type || self.is_taken(&op.distinct_from, relationship) {
            return Ok(Flow::Continue);
        }
        let forward = op.direction != Direction::Incoming;
        let backward = op.direction != Direction::Outgoing && !(forward && ends.start == ends.end);
        for (wanted, left, right) in [
            (forward, ends.start, ends.end),
            (backward, ends.end, ends.start),
        ] {
            if wanted && self.reach(op.left, left) && self.reach(op.right, right) {
                proceed!(sink(self));
            }
        }
        Ok(Flow::Continue)
    }

    pub(super) fn count_nodes(
        &mut self,
        label: Option<Token>,
        slot: Slot,
        sink: Sink<'_, 'a>,
    ) -> Result<Flow> {
        let count = match self.graph.count_nodes(label)? {
            Some(count) => count,
            None => self.count_by_scan(label)?,
        };
        self.row[slot] = Value::Int(count.try_into().unwrap_or(i64::MAX));
        sink(self)
    }

    fn count_by_scan(&self, label: Option<Token>) -> Result<u64> {
        let mut count = 0;
        for node in self
            .graph
            .nodes(&Selection::new(Vec::from_iter(label), Vec::new()))?
        {
            let node = node?;
            self.budget.work(1)?;
            count += u64::from(label.map_or(Ok(true), |it| self.graph.has_label(node, it))?);
        }
        Ok(count)
    }
}
