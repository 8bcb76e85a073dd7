//! Reads of the whole graph, built on the other methods of a store.

use rustc_hash::{FxHashMap, FxHashSet};

use super::{Direction, NameKind, Selection, Store, Token};
use crate::error::{Error, ErrorKind, Result, invalid};
use crate::value::{NodeId, RelationshipId, Value, excerpt};

/// The part of a graph that an algorithm runs on.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Projection {
    /// Nodes with any of these labels; all nodes if there is none.
    pub labels: Vec<Token>,
    /// Relationships of any of these types between those nodes; all if there is none.
    pub types: Vec<Token>,
    pub weights: Weights,
    /// Whether [`Topology::relationships`] is needed.
    pub with_relationships: bool,
}

/// Where the weights of relationships are stored. The first entry for a type counts; a type without one weighs 1.
#[derive(Clone, Debug, Default)]
pub struct Weights(pub Vec<Weight>);

#[derive(Clone, Copy, Debug)]
pub struct Weight {
    /// `None` stands for every type.
    pub kind: Option<Token>,
    /// A property or a field.
    pub key: Token,
    /// The weight of a relationship that lacks the key. Without a default, that is an error.
    pub default: Option<f64>,
}

impl Weights {
    /// The weight of a relationship of the type `kind`.
    pub fn of<S: Store + ?Sized>(
        &self,
        store: &S,
        relationship: RelationshipId,
        kind: Token,
    ) -> Result<f64> {
        let mut weights = self.0.iter();
        let Some(weight) = weights.find(|it| it.kind.is_none_or(|it| it == kind)) else {
            return Ok(1.0);
        };
        let value = store.relationship_property(relationship, weight.key)?;
        match (value, weight.default) {
            (Value::Int(weight), _) => Ok(weight as f64),
            (Value::Float(weight), _) | (Value::Null, Some(weight)) => Ok(weight),
            (Value::Null, None) => Err(invalid(format!(
                "a relationship of the type {} has no property {} for its weight; check the name, or project the \
                 property with a `defaultValue`",
                excerpt(&store.name(kind)?),
                excerpt(&store.name(weight.key)?)
            ))),
            _ => Err(Error::new(
                ErrorKind::Type,
                "InvalidArgumentType",
                "a relationship's weight is not a number; name a numeric property",
            )),
        }
    }
}

/// A directed graph in compressed sparse rows. A node's position in `nodes` is its number.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Topology {
    /// In ascending order of [`Store::id`], so that every layout gives the same arrays.
    pub nodes: Vec<NodeId>,
    /// The outgoing relationships of node `n` are at `offsets[n]..offsets[n + 1]` in the arrays below.
    pub offsets: Vec<usize>,
    pub targets: Vec<u32>,
    /// Empty unless the projection names a weight.
    pub weights: Vec<f64>,
    /// Empty unless the projection asks for them.
    pub relationships: Vec<RelationshipId>,
}

/// A node's share of the arrays and of the table of numbers.
const NODE_BYTES: usize = 64;
const RELATIONSHIP_BYTES: usize = 20;

type Progress<'a> = &'a mut dyn FnMut(usize) -> Result<()>;

/// The default of [`Store::topology`].
pub fn gather_topology<S: Store + ?Sized>(
    store: &S,
    projection: &Projection,
    progress: Progress<'_>,
) -> Result<Topology> {
    let nodes = projected_nodes(store, &projection.labels, progress)?;
    if u32::try_from(nodes.len()).is_err() {
        return Err(too_many_nodes());
    }
    let numbers: FxHashMap<NodeId, u32> = nodes.iter().copied().zip(0..).collect();
    let mut topology = Topology::default();
    let mut found = Vec::new();
    topology.offsets.push(0);
    for &node in &nodes {
        found.clear();
        store.relationships(node, Direction::Outgoing, &projection.types, &mut found)?;
        progress(found.len() * RELATIONSHIP_BYTES)?;
        for neighbor in &found {
            let Some(&target) = numbers.get(&neighbor.node) else {
                continue;
            };
            topology.targets.push(target);
            if !projection.weights.0.is_empty() {
                let weight = (projection.weights).of(store, neighbor.relationship, neighbor.kind);
                topology.weights.push(weight?);
            }
            if projection.with_relationships {
                topology.relationships.push(neighbor.relationship);
            }
        }
        topology.offsets.push(topology.targets.len());
    }
    topology.nodes = nodes;
    Ok(topology)
}

pub(crate) fn too_many_nodes() -> Error {
    let message = "an algorithm takes fewer than 2^32 nodes; restrict it to some labels";
    Error::new(ErrorKind::Limit, "TooManyNodes", message)
}

fn projected_nodes<S: Store + ?Sized>(
    store: &S,
    labels: &[Token],
    progress: Progress<'_>,
) -> Result<Vec<NodeId>> {
    let mut nodes = Vec::new();
    let mut seen = FxHashSet::default();
    for at in 0..labels.len().max(1) {
        let label = labels.get(at).copied();
        for node in store.nodes(&Selection::new(label.into_iter().collect(), Vec::new()))? {
            let node = node?;
            progress(NODE_BYTES)?;
            if label.map_or(Ok(true), |it| store.has_label(node, it))? && seen.insert(node) {
                nodes.push((store.id(node)?, node));
            }
        }
    }
    nodes.sort_by_key(|&(id, _)| id);
    Ok(nodes.into_iter().map(|(_, node)| node).collect())
}

/// The default of [`Store::names_in_use`].
pub fn scan_names<S: Store + ?Sized>(
    store: &S,
    kind: NameKind,
    progress: Progress<'_>,
) -> Result<Vec<Token>> {
    let mut names = FxHashSet::default();
    let mut found = Vec::new();
    for node in store.nodes(&Selection::default())? {
        let node = node?;
        progress(0)?;
        found.clear();
        if kind != NameKind::Label {
            store.relationships(node, Direction::Outgoing, &[], &mut found)?;
        }
        match kind {
            NameKind::Label => names.extend(store.labels(node)?),
            NameKind::RelationshipType => names.extend(found.iter().map(|it| it.kind)),
            NameKind::PropertyKey => {
                names.extend(store.properties(node)?.iter().map(|it| it.0));
                for neighbor in &found {
                    let properties = store.relationship_properties(neighbor.relationship)?;
                    names.extend(properties.iter().map(|it| it.0));
                }
            }
        }
    }
    Ok(names.into_iter().collect())
}
