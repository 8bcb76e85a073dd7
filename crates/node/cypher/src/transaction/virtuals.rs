//! Nodes and relationships that a procedure makes up, such as those that draw the schema. Within a statement they are
//! maps. In its result they are nodes and relationships, which is what tools that draw graphs need.

use std::sync::Arc;

use rustc_hash::FxHashMap;

use crate::outcome::{Node, Output, Relationship};
use crate::store::Identity;
use crate::value::{Map, Value};

/// By the address of a map's entries. Keeping the map keeps that address from being used again.
#[derive(Default)]
pub(crate) struct Virtuals(FxHashMap<usize, (Map, Output)>);

impl Virtuals {
    /// Their ids are negative, as in Neo4j.
    fn identity(&self) -> Identity {
        let id = -1 - self.0.len() as i64;
        Identity {
            element_id: id.to_string().into(),
            id,
        }
    }

    fn keep(&mut self, map: Map, output: Output) -> Value {
        self.0
            .insert(map.entries().as_ptr().addr(), (map.clone(), output));
        map.into()
    }

    /// `properties` must not be empty.
    pub fn node(&mut self, label: Arc<str>, properties: Map) -> (Identity, Value) {
        let identity = self.identity();
        let node = Node {
            identity: identity.clone(),
            labels: vec![label],
            content: None,
            properties: properties.iter().cloned().collect(),
        };
        (
            identity,
            self.keep(properties, Output::Node(Arc::new(node))),
        )
    }

    pub fn relationship(
        &mut self,
        [start, end]: [Identity; 2],
        kind: Arc<str>,
        properties: Map,
    ) -> Value {
        let relationship = Relationship {
            identity: self.identity(),
            start,
            kind,
            end,
            properties: properties.iter().cloned().collect(),
        };
        self.keep(properties, Output::Relationship(Arc::new(relationship)))
    }

    /// `None` unless the value is one of them, or a list with one.
    #[inline]
    pub fn output(&self, value: &Value) -> Option<Output> {
        match value {
            _ if self.0.is_empty() => None,
            Value::Map(map) => Some(self.0.get(&map.entries().as_ptr().addr())?.1.clone()),
            Value::List(items) => {
                let outputs = Vec::from_iter(items.iter().map(|it| self.output(it)));
                outputs.iter().any(Option::is_some).then(|| {
                    let outputs = outputs.into_iter().zip(items);
                    Output::List(
                        outputs
                            .map(|(own, it)| own.unwrap_or_else(|| Output::Value(it.clone())))
                            .collect(),
                    )
                })
            }
            _ => None,
        }
    }
}
