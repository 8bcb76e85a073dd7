//! The graph that the spaces must hold, as two lists.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value as Json, json};

use crate::syntax::Name;
use crate::value::{Determined, Undetermined, Value};

/// Without nulls.
pub type Properties = BTreeMap<Name, Value>;

#[derive(Clone, Default)]
pub struct Graph {
    pub nodes: Vec<Node>,
    pub relationships: Vec<Relationship>,
    /// What `id()` has returned on one partition, by element id.
    pub numbers: BTreeMap<String, i64>,
}

#[derive(Clone, Default)]
pub struct Node {
    pub id: String,
    pub labels: BTreeSet<Name>,
    pub properties: Properties,
    pub is_deleted: bool,
}

#[derive(Clone)]
pub struct Relationship {
    pub start: usize,
    pub kind: Name,
    pub end: usize,
    pub properties: Properties,
    pub is_deleted: bool,
}

impl Graph {
    pub fn node(&self, at: usize) -> Determined<&Node> {
        Some(&self.nodes[at])
            .filter(|it| !it.is_deleted)
            .ok_or(Undetermined)
    }

    pub fn relationship(&self, at: usize) -> Determined<&Relationship> {
        Some(&self.relationships[at])
            .filter(|it| !it.is_deleted)
            .ok_or(Undetermined)
    }

    pub fn property(&self, entity: &Value, key: Name) -> Determined<Value> {
        let properties = match entity {
            Value::Null => return Ok(Value::Null),
            Value::Node(at) if key == "_id" => return Ok(Value::Text(self.node(*at)?.id.clone())),
            Value::Node(at) => &self.node(*at)?.properties,
            Value::Relationship(at) => &self.relationship(*at)?.properties,
            _ => return Err(Undetermined),
        };
        Ok(properties.get(key).cloned().unwrap_or(Value::Null))
    }

    pub fn number(&self, node: usize) -> Determined<i64> {
        self.numbers
            .get(&self.node(node)?.id)
            .copied()
            .ok_or(Undetermined)
    }

    /// As [`Self::number`], and 0 for a node that does not exist.
    pub fn number_of(&self, id: &str) -> Value {
        Value::Int(self.numbers.get(id).copied().unwrap_or(0))
    }

    /// With its relationships.
    pub fn delete_node(&mut self, at: usize) {
        self.nodes[at].is_deleted = true;
        for it in &mut self.relationships {
            it.is_deleted |= it.start == at || it.end == at;
        }
    }

    /// Removes what is deleted, which changes the positions of the rest.
    pub fn compact(&mut self) {
        self.relationships.retain(|it| !it.is_deleted);
        let position = |at: usize| self.nodes[..at].iter().filter(|it| !it.is_deleted).count();
        for it in &mut self.relationships {
            (it.start, it.end) = (position(it.start), position(it.end));
        }
        self.nodes.retain(|it| !it.is_deleted);
    }

    /// The ascending order of `ORDER BY`, `min` and `max`.
    pub fn order(&self, a: &Value, b: &Value) -> Determined<Ordering> {
        match (a, b) {
            _ if a.rank()? != b.rank()? => Ok(a.rank()?.cmp(&b.rank()?)),
            (Value::List(a), Value::List(b)) => {
                for (a, b) in a.iter().zip(b) {
                    let order = self.order(a, b)?;
                    if order.is_ne() {
                        return Ok(order);
                    }
                }
                Ok(a.len().cmp(&b.len()))
            }
            _ if a == b => Ok(Ordering::Equal),
            (Value::Node(a), Value::Node(b)) => Ok(self.number(*a)?.cmp(&self.number(*b)?)),
            _ => a.compare(b)?.ok_or(Undetermined),
        }
    }

    /// A value as the client's API has it, without the ids that a space chooses.
    pub fn json(&self, value: &Value) -> Determined<Json> {
        let list = |items: &mut dyn Iterator<Item = Value>| -> Determined<Json> {
            items.map(|it| self.json(&it)).collect()
        };
        Ok(match value {
            Value::Null => Json::Null,
            Value::Bool(it) => json!(it),
            Value::Int(it) => json!(it),
            Value::Float(it) => json!(it),
            Value::Text(it) => json!(it),
            Value::Date(day) => json!({"$date": format!("2024-01-{day:02}")}),
            Value::List(items) | Value::Bag(items) => list(&mut items.iter().cloned())?,
            Value::Node(at) => json!({"$node": self.node_json(self.node(*at)?)}),
            Value::Relationship(at) => {
                json!({"$relationship": self.relationship_json(self.relationship(*at)?)})
            }
            Value::Path(nodes, relationships) => json!({"$path": {
                "nodes": list(&mut nodes.iter().copied().map(Value::Node))?,
                "relationships": list(&mut relationships.iter().copied().map(Value::Relationship))?,
            }}),
            Value::Route(_) => return Err(Undetermined),
        })
    }

    pub fn node_json(&self, node: &Node) -> Json {
        let properties = self.properties_json(&node.properties);
        json!({"id": node.id, "labels": node.labels, "properties": properties})
    }

    pub fn relationship_json(&self, it: &Relationship) -> Json {
        let [start, end] = [it.start, it.end].map(|at| &self.nodes[at].id);
        let properties = self.properties_json(&it.properties);
        json!({"start": start, "type": it.kind, "end": end, "properties": properties})
    }

    pub fn properties_json(&self, properties: &Properties) -> serde_json::Map<String, Json> {
        let plain = |it| self.json(it).expect("a property holds no entity");
        (properties
            .iter()
            .map(|(key, it)| ((*key).to_owned(), plain(it))))
        .collect()
    }
}
