//! Values as the TCK compares them: nodes and relationships by their contents, times as strings.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use engram_cypher::outcome::{self, Output};
use engram_cypher::value::Value;

pub(crate) type Properties = BTreeMap<String, Datum>;

#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Datum {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    /// A string, or the ISO 8601 text of a temporal value.
    String(String),
    List(Vec<Datum>),
    Map(BTreeMap<String, Datum>),
    Node(Node),
    Relationship(Relationship),
    /// The first node, then each relationship, whether it points along the path, and the next node.
    Path(Node, Vec<(Relationship, bool, Node)>),
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Node {
    pub labels: BTreeSet<String>,
    pub properties: BTreeMap<String, Datum>,
}

#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Relationship {
    pub kind: String,
    pub properties: BTreeMap<String, Datum>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ListOrder {
    Significant,
    Ignored,
}

impl Datum {
    /// A text that is equal for two values exactly if the TCK takes them as equal.
    pub(crate) fn canonical(&self, order: ListOrder) -> String {
        match self {
            Self::Null => "null".to_owned(),
            Self::Bool(value) => value.to_string(),
            Self::Int(value) => value.to_string(),
            // The sum turns -0.0 into 0.0, which it equals.
            Self::Float(value) => format!("{:?}", value + 0.0),
            Self::String(text) => format!("{text:?}"),
            Self::List(items) => {
                let mut items: Vec<_> = items.iter().map(|item| item.canonical(order)).collect();
                if order == ListOrder::Ignored {
                    items.sort();
                }
                format!("[{}]", items.join(", "))
            }
            Self::Map(entries) => canonical_map(entries, order),
            Self::Node(node) => node.canonical(order),
            Self::Relationship(relationship) => relationship.canonical(order),
            Self::Path(start, steps) => {
                let mut text = start.canonical(order);
                for (relationship, forward, node) in steps {
                    let (left, right) = if *forward { ("-", "->") } else { ("<-", "-") };
                    text.extend([
                        left,
                        &relationship.canonical(order),
                        right,
                        &node.canonical(order),
                    ]);
                }
                format!("<{text}>")
            }
        }
    }

    /// As a parameter or the result of a procedure, neither of which can hold a part of the graph.
    pub(crate) fn to_value(&self) -> Result<Value, String> {
        Ok(match self {
            Self::Null => Value::Null,
            Self::Bool(value) => Value::Bool(*value),
            Self::Int(value) => Value::Int(*value),
            Self::Float(value) => Value::Float(*value),
            Self::String(text) => text.as_str().into(),
            Self::List(items) => {
                let items: Result<Vec<_>, _> = items.iter().map(Self::to_value).collect();
                items?.into()
            }
            Self::Map(entries) => {
                let entries = entries
                    .iter()
                    .map(|(key, item)| Ok((Arc::from(&**key), item.to_value()?)));
                Value::Map(entries.collect::<Result<_, String>>()?)
            }
            Self::Node(_) | Self::Relationship(_) | Self::Path(..) => {
                return Err("a part of the graph cannot be passed in".to_owned());
            }
        })
    }
}

impl Node {
    pub fn new(labels: BTreeSet<String>, properties: BTreeMap<String, Datum>) -> Self {
        Self { labels, properties }
    }

    fn canonical(&self, order: ListOrder) -> String {
        let labels: String = self.labels.iter().flat_map(|label| [":", label]).collect();
        format!("({labels} {})", canonical_map(&self.properties, order))
    }
}

impl Relationship {
    pub fn new(kind: String, properties: BTreeMap<String, Datum>) -> Self {
        Self { kind, properties }
    }

    fn canonical(&self, order: ListOrder) -> String {
        format!(
            "[:{} {}]",
            self.kind,
            canonical_map(&self.properties, order)
        )
    }
}

fn canonical_map(entries: &Properties, order: ListOrder) -> String {
    let entries = entries
        .iter()
        .map(|(key, item)| format!("{key}: {}", item.canonical(order)));
    format!("{{{}}}", entries.collect::<Vec<_>>().join(", "))
}

fn converted<T>(entries: &BTreeMap<Arc<str>, T>) -> Properties
where
    for<'a> &'a T: Into<Datum>,
{
    entries
        .iter()
        .map(|(key, item)| (key.to_string(), item.into()))
        .collect()
}

impl From<&Value> for Datum {
    fn from(value: &Value) -> Self {
        match value {
            Value::Null => Self::Null,
            Value::Bool(value) => Self::Bool(*value),
            Value::Int(value) => Self::Int(*value),
            Value::Float(value) => Self::Float(*value),
            Value::String(text) => Self::String(text.to_string()),
            Value::List(items) => Self::List(items.iter().map(Self::from).collect()),
            Value::Map(map) => {
                Self::Map(map.iter().map(|(k, v)| (k.to_string(), v.into())).collect())
            }
            Value::Date(value) => Self::String(value.to_string()),
            Value::LocalTime(value) => Self::String(value.to_string()),
            Value::Time(value) => Self::String(value.to_string()),
            Value::LocalDateTime(value) => Self::String(value.to_string()),
            Value::DateTime(value) => Self::String(value.to_string()),
            Value::Duration(value) => Self::String(value.to_string()),
            other => Self::String(format!("{other:?}")),
        }
    }
}

impl From<&Output> for Datum {
    fn from(output: &Output) -> Self {
        let node = |node: &outcome::Node| {
            let labels = node.labels.iter().map(|label| label.to_string());
            Node::new(labels.collect(), converted::<Value>(&node.properties))
        };
        let relationship = |relationship: &outcome::Relationship| {
            let properties = converted::<Value>(&relationship.properties);
            Relationship::new(relationship.kind.to_string(), properties)
        };
        match output {
            Output::Value(value) => value.into(),
            Output::List(items) => Self::List(items.iter().map(Self::from).collect()),
            Output::Map(entries) => Self::Map(converted::<Output>(entries)),
            Output::Node(value) => Self::Node(node(value)),
            Output::Relationship(value) => Self::Relationship(relationship(value)),
            Output::Path(path) => {
                let steps = path.relationships.iter().zip(path.nodes.windows(2));
                let steps = steps.map(|(step, ends)| {
                    (
                        relationship(step),
                        step.start == ends[0].identity,
                        node(&ends[1]),
                    )
                });
                Self::Path(node(&path.nodes[0]), steps.collect())
            }
        }
    }
}
