//! What an index covers, and what the engine needs from the query language to fill and search it.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use serde::{Deserialize, Serialize};

use super::{Statistics, TextSearch, Version};
use crate::history::Subject;
use crate::index::IndexShape;
use crate::partition::GraphNode;
use crate::scope::split_id;
use crate::types::{IndexCodes, IndexParameters, Metric, Value, Values};

const EMBEDDING: &str = "_embedding";

/// Definitions of the same shape share an index.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shape {
    pub scope: Option<String>,
    pub is_on_edges: bool,
    /// An entry has any of these labels or types.
    pub labels: Vec<String>,
    pub keys: Vec<String>,
    pub method: Method,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Method {
    Vectors(VectorMethod),
    /// With the name of the analyser.
    Texts(String),
    /// Each value is one term, and the terms are in the order of the values.
    Ordered,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct VectorMethod {
    pub dimension: u32,
    pub is_cosine: bool,
    pub may_quantize: bool,
    pub links: u32,
    pub effort_of_linking: u32,
}

/// What an index holds of one memory or edge.
pub enum Content {
    /// Finite, of the shape's dimension, and of unit length under cosine.
    Vector(Vec<f32>),
    /// For each key, the positions of each term.
    Terms(Vec<BTreeMap<String, Vec<u32>>>),
}

/// Counts units of work, and returns false to stop the search.
pub type Work<'a> = &'a dyn Fn(usize) -> bool;

/// The query language lies above this crate. All its methods are pure functions.
pub trait Language: Sync {
    /// Takes one value for each key. `None` if there is nothing to index.
    fn content(&self, method: &Method, values: Vec<Value>) -> Option<Content>;

    /// Whether the properties of a schema still ask for an index of this shape.
    fn declares(&self, schema: &Values, shape: &Shape) -> bool;

    /// The indexes in the properties of a space's schema that are built before their first use.
    fn eager_shapes(&self, schema: &Values) -> Vec<Shape>;

    /// `None` if it was stopped.
    fn statistics(
        &self,
        index: &Version,
        search: &TextSearch,
        work: Work<'_>,
    ) -> Option<Statistics>;

    /// All documents that match, scored with the statistics of the whole space. `None` if it was stopped.
    fn scores(
        &self,
        index: &Version,
        search: &TextSearch,
        statistics: &Statistics,
        work: Work<'_>,
    ) -> Option<Vec<(u64, f64)>>;
}

static LANGUAGE: OnceLock<&'static dyn Language> = OnceLock::new();

/// Until this is called, partitions keep their declared indexes but neither update nor search them.
pub fn install(language: &'static dyn Language) {
    LANGUAGE.get_or_init(|| language);
}

pub(super) fn language() -> Option<&'static dyn Language> {
    LANGUAGE.get().copied()
}

impl Content {
    /// About what it takes in memory.
    #[must_use]
    pub fn bytes(&self) -> usize {
        match self {
            Self::Vector(components) => size_of_val(&components[..]),
            Self::Terms(fields) => {
                let terms = fields.iter().flatten();
                terms
                    .map(|(term, at)| {
                        size_of::<(String, Vec<u32>)>() + term.len() + size_of_val(&at[..])
                    })
                    .sum()
            }
        }
    }
}

impl Shape {
    /// Whether a change of this subject can change an entry. An edge belongs to a scope only while its source exists.
    pub(super) fn follows(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Memory(_) => !self.is_on_edges || self.scope.is_some(),
            Subject::Edge(key) => {
                self.is_on_edges && self.labels.iter().any(|it| it == key.relation.type_name())
            }
        }
    }

    pub(super) fn graph(&self) -> Option<IndexShape> {
        let Method::Vectors(method) = &self.method else {
            return None;
        };
        let metric = if method.is_cosine {
            Metric::Cosine
        } else {
            Metric::L2
        };
        // The candidates are scored again from the snapshot, so the graph needs no full vectors beside its codes.
        let codes = match IndexCodes::default_for(method.dimension, metric) {
            IndexCodes::Int4 if method.may_quantize => IndexCodes::Int8OnDisk,
            _ => IndexCodes::F32,
        };
        let parameters = IndexParameters {
            m: method.links.clamp(4, 64),
            ef_construction: method.effort_of_linking.clamp(8, 2_000),
            ..IndexParameters::new(0).with_codes(codes, metric)
        };
        Some(IndexShape::new(parameters, method.dimension, metric))
    }

    /// About what a vector takes with its links.
    pub(super) fn slot_bytes(&self) -> usize {
        self.graph().map_or(0, |it| {
            let width = if it.parameters.codes() == IndexCodes::F32 {
                size_of::<f32>()
            } else {
                1
            };
            it.dimension as usize * width + 2 * it.parameters.m as usize * size_of::<u32>()
        })
    }

    pub fn needs_embeddings(&self) -> bool {
        self.keys.iter().any(|it| it == EMBEDDING)
    }

    /// One value for each key. `None` if the node has none of the labels.
    pub fn values_of_node(&self, node: &GraphNode) -> Option<Vec<Value>> {
        let field = |key: &str| match key {
            "_id" if self.scope.is_some() => {
                Some(Value::Text(split_id(node.id.as_str()).1.to_owned()))
            }
            "_id" => Some(Value::Text(node.id.as_str().to_owned())),
            "_content" => Some(Value::Text(node.content.clone())),
            EMBEDDING => {
                let components = node.embedding.as_ref()?.iter();
                Some(Value::List(
                    components.map(|it| Value::Float((*it).into())).collect(),
                ))
            }
            _ => None,
        };
        let is_covered = self.labels.iter().any(|it| node.labels.contains(it));
        is_covered.then(|| self.values_under(&node.properties, field))
    }

    pub fn values_of_edge(&self, properties: &Values) -> Vec<Value> {
        self.values_under(properties, |_| None)
    }

    /// A stored property with the name of a field takes its place.
    fn values_under(
        &self,
        properties: &Values,
        field: impl Fn(&str) -> Option<Value>,
    ) -> Vec<Value> {
        let value = |key: &String| properties.get(key).cloned().or_else(|| field(key));
        self.keys
            .iter()
            .map(|it| value(it).unwrap_or(Value::Null))
            .collect()
    }
}
