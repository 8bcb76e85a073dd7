//! Copies the selected nodes and edges of one node's partitions into one shard.
//!
//! Edges are translated by the numbers of their vertices. A hash is read once for each node and each distinct target.

use engram_core::partition::{ColumnView, Name};
use engram_core::transaction::Heading;
use engram_core::types::Unit;
use engram_core::value::Cell;
use engram_cypher::algorithms::Meter;
use engram_cypher::algorithms::sharded::{Key, Shard};
use engram_cypher::{Error, ErrorKind, Result};
use rustc_hash::FxHashMap;
use serde::{Deserialize, Serialize};

use crate::store::WEIGHT;

/// A node in the shard, and in the list from which that is made.
const NODE_BYTES: usize = 18 + 4 + size_of::<Node>();
/// The same for a ghost.
const GHOST_BYTES: usize = 16 + 8 + size_of::<(Key, u32)>();
const SPARSE_ENTRY_BYTES: usize = 20;
/// A selection gets an array for all vertices of its partition if it has one node for so many of them.
const VERTICES_PER_NODE_MAX: usize = 32;
const NODES_PER_REPORT: usize = 1024;
/// Slots and degrees are numbers of 32 bits, and turning edges around adds to both.
const SHARD_SIZE_MAX: usize = 1 << 30;

/// The slots of a vertex that no edge has led to yet, and of one that is not in the graph.
const UNSEEN: u32 = u32::MAX;
const ABSENT: u32 = u32::MAX - 1;

/// What to load. Field order is part of the peer protocol.
#[derive(Clone, Serialize, Deserialize)]
pub struct Plan {
    pub labels: Vec<String>,
    pub types: Vec<String>,
    pub weights: Vec<NamedWeight>,
    pub is_ordered: bool,
    /// Whether the edges of a node are ordered if one may have a weight other than 1.
    pub orders_weighted: bool,
    pub with_relations: bool,
    /// For each part of the snapshot, its first hash slot and its shard.
    pub homes: Vec<(u16, usize)>,
}

/// An [`engram_cypher::store::Weight`] with names for its tokens.
#[derive(Clone, Serialize, Deserialize)]
pub struct NamedWeight {
    pub kind: Option<String>,
    pub key: String,
    pub default: Option<f64>,
}

/// A [`NamedWeight`] in the columns of one part.
struct WeightColumn {
    kind: Option<Name>,
    key: Name,
    default: Option<f64>,
    /// Whether the weight is the field, where no property has its name.
    is_field: bool,
}

struct Node {
    key: Key,
    /// The position of its part in [`Loader::parts`].
    home: u16,
    vertex: u32,
}

/// The slot of each vertex of a part.
enum Slots {
    Dense(Vec<u32>),
    Sparse(FxHashMap<u32, u32>),
}

impl Slots {
    #[inline]
    fn get(&self, vertex: u32) -> u32 {
        match self {
            Self::Dense(slots) => slots[vertex as usize],
            Self::Sparse(slots) => slots.get(&vertex).copied().unwrap_or(UNSEEN),
        }
    }

    #[inline]
    fn set(&mut self, vertex: u32, slot: u32) {
        match self {
            Self::Dense(slots) => slots[vertex as usize] = slot,
            Self::Sparse(slots) => drop(slots.insert(vertex, slot)),
        }
    }

    /// If they are dense, the vertices ascend.
    fn for_each(&self, mut visit: impl FnMut(u32, u32)) {
        match self {
            Self::Dense(slots) => (0..)
                .zip(slots)
                .for_each(|(vertex, slot)| visit(vertex, *slot)),
            Self::Sparse(slots) => slots
                .iter()
                .for_each(|(vertex, slot)| visit(*vertex, *slot)),
        }
    }
}

struct Part<'v> {
    number: u16,
    view: &'v ColumnView,
    types: Vec<Name>,
    slots: Slots,
    weights: Vec<WeightColumn>,
    /// Whether an unchanged edge may have a weight other than 1.
    has_weights: bool,
    relations: FxHashMap<Name, u32>,
}

struct Loader<'v> {
    plan: &'v Plan,
    parts: Vec<Part<'v>>,
    shard: Shard,
    /// The shard of each ghost. Until they are sorted, ghosts have their slots in the order in which they were met.
    ghost_homes: Vec<u32>,
    /// Finding the decimal of a weight is slow, and many edges have the same.
    last_weight: (Unit, f64),
}

/// `views` has the numbers of their parts, in ascending order. `None` if a weight is missing, in no column, or not a number.
pub fn load(
    plan: &Plan,
    views: &[(u16, &ColumnView)],
    meter: &mut dyn Meter,
) -> Result<Option<Shard>> {
    let mut loader = Loader {
        plan,
        parts: Vec::new(),
        shard: Shard::default(),
        ghost_homes: Vec::new(),
        last_weight: (Unit::ONE, 1.0),
    };
    let mut nodes = Vec::new();
    for &(number, view) in views {
        loader.add_part(number, view, &mut nodes, meter)?;
    }
    // The stable sort merges sorted runs.
    nodes.sort_by_key(|it| it.key);
    loader.add_nodes(&nodes, meter)?;
    if !loader.add_edges(&nodes, meter)? {
        return Ok(None);
    }
    drop(nodes);
    loader.sort_ghosts(meter).map(Some)
}

fn key_of(view: &ColumnView, vertex: u32) -> Key {
    Key::from_be_bytes(view.hash(vertex).0)
}

impl<'v> Loader<'v> {
    fn add_part(
        &mut self,
        number: u16,
        view: &'v ColumnView,
        nodes: &mut Vec<Node>,
        meter: &mut dyn Meter,
    ) -> Result<()> {
        let (plan, mut vertices) = (self.plan, Vec::new());
        for at in 0..plan.labels.len().max(1) {
            let label = Vec::from_iter(plan.labels.get(at).map(|it| view.name(it)));
            let count = view.count_nodes(&label);
            meter.charge(count * NODE_BYTES)?;
            meter.work(count)?;
            vertices.extend(view.nodes(&label, None, usize::MAX));
        }
        if plan.labels.len() > 1 {
            view.sort(&mut vertices);
            vertices.dedup();
        }
        let slots = match view.vertex_bound() / VERTICES_PER_NODE_MAX <= vertices.len() {
            true => {
                meter.charge(view.vertex_bound() * size_of::<u32>())?;
                Slots::Dense(vec![UNSEEN; view.vertex_bound()])
            }
            false => {
                meter.charge(vertices.len() * SPARSE_ENTRY_BYTES)?;
                Slots::Sparse(FxHashMap::default())
            }
        };
        let home = self.parts.len() as u16;
        nodes.extend(vertices.into_iter().map(|vertex| Node {
            key: key_of(view, vertex),
            home,
            vertex,
        }));
        let weights = Vec::from_iter(plan.weights.iter().map(|it| WeightColumn {
            kind: it.kind.as_ref().map(|it| view.name(it)),
            key: view.name(&it.key),
            default: it.default,
            is_field: it.key == WEIGHT,
        }));
        let has_weights = weights.iter().any(|it| {
            view.has_edge_column(it.key)
                || match it.is_field {
                    true => view.has_weights(),
                    false => it.default != Some(1.0),
                }
        });
        self.parts.push(Part {
            number,
            view,
            types: plan.types.iter().map(|it| view.name(it)).collect(),
            slots,
            weights,
            has_weights,
            relations: FxHashMap::default(),
        });
        Ok(())
    }

    /// Also makes room for their edges.
    fn add_nodes(&mut self, nodes: &[Node], meter: &mut dyn Meter) -> Result<()> {
        let (shard, mut count) = (&mut self.shard, 0);
        shard.keys = nodes.iter().map(|it| it.key).collect();
        shard.parts.reserve_exact(nodes.len());
        for (slot, node) in (0..).zip(nodes) {
            let part = &mut self.parts[usize::from(node.home)];
            part.slots.set(node.vertex, slot);
            shard.parts.push(part.number);
            count += part.view.count_outgoing(node.vertex, &part.types);
        }
        if nodes.len() + count > SHARD_SIZE_MAX {
            let message = format!(
                "an algorithm takes at most {SHARD_SIZE_MAX} nodes and relationships from one node; select fewer \
                 labels and types, or spread the space over more nodes"
            );
            return Err(Error::new(ErrorKind::Limit, "TooManyNodes", message));
        }
        let relations = if self.plan.with_relations { count } else { 0 };
        meter.charge((2 * count + relations) * size_of::<u32>())?;
        shard.edges.sources.reserve_exact(count);
        shard.edges.targets.reserve_exact(count);
        shard.edges.relations.reserve_exact(relations);
        Ok(())
    }

    /// Returns whether the columns have all weights.
    fn add_edges(&mut self, nodes: &[Node], meter: &mut dyn Meter) -> Result<bool> {
        let (mut edges, mut work) = (Vec::new(), 0);
        for (source, node) in (0_u32..).zip(nodes) {
            let home = usize::from(node.home);
            let (view, types) = (self.parts[home].view, &self.parts[home].types);
            edges.clear();
            let orders_weighted = self.plan.orders_weighted;
            let mut is_ordered =
                self.plan.is_ordered || orders_weighted && self.parts[home].has_weights;
            if !is_ordered {
                view.unordered_edges(node.vertex, types, &mut edges);
                is_ordered = orders_weighted && edges.iter().any(|it| view.is_changed_edge(*it));
            }
            if is_ordered {
                edges.clear();
                view.all_edges((node.vertex, Heading::Out), types, &mut edges);
            }
            work += 1 + edges.len();
            if (source as usize).is_multiple_of(NODES_PER_REPORT) {
                meter.work(std::mem::take(&mut work))?;
            }
            for &edge in &edges {
                let vertex = view.other_end(edge, Heading::Out);
                let target = match self.parts[home].slots.get(vertex) {
                    UNSEEN => self.meet(home, edge, vertex, meter)?,
                    slot => slot,
                };
                if target == ABSENT {
                    continue;
                }
                let Some(weight) = self.weight(home, edge) else {
                    return Ok(false);
                };
                let arrays = &mut self.shard.edges;
                if weight != 1.0 && arrays.weights.is_empty() {
                    meter.charge(arrays.sources.capacity() * size_of::<f64>())?;
                    arrays.weights.reserve_exact(arrays.sources.capacity());
                }
                arrays.push(source, target, weight);
                if self.plan.with_relations {
                    self.add_relation(home, edge, meter)?;
                }
            }
        }
        Ok(true)
    }

    /// The slot of an edge's target, which is none of the selected nodes of the edge's own part.
    fn meet(&mut self, home: usize, edge: u32, vertex: u32, meter: &mut dyn Meter) -> Result<u32> {
        let (view, homes, count) = (
            self.parts[home].view,
            &self.plan.homes,
            self.shard.keys.len(),
        );
        let part = view.remote_slot(edge);
        let part = part.and_then(|slot| homes.partition_point(|it| it.0 <= slot.0).checked_sub(1));
        let here = |part: usize| {
            self.parts
                .binary_search_by_key(&part, |it| it.number.into())
        };
        let slot = match part.map(|it| (it, here(it))) {
            None => ABSENT,
            Some((_, Ok(at))) => {
                let other = &self.parts[at];
                let slot = other
                    .view
                    .vertex(view.hash(vertex))
                    .map(|it| other.slots.get(it));
                slot.filter(|it| (*it as usize) < count).unwrap_or(ABSENT)
            }
            Some((part, Err(_))) => {
                let ghost = self.ghost_homes.len();
                if ghost.is_multiple_of(NODES_PER_REPORT) {
                    meter.charge(NODES_PER_REPORT * GHOST_BYTES)?;
                }
                self.ghost_homes.push(homes[part].1 as u32);
                (count + ghost) as u32
            }
        };
        let slots = &mut self.parts[home].slots;
        if matches!(slots, Slots::Sparse(_)) {
            meter.charge(SPARSE_ENTRY_BYTES)?;
        }
        slots.set(vertex, slot);
        Ok(slot)
    }

    #[inline]
    fn weight(&mut self, home: usize, edge: u32) -> Option<f64> {
        let part = &self.parts[home];
        if !part.has_weights && !part.view.is_changed_edge(edge) {
            return Some(1.0);
        }
        let fits = |it: &&WeightColumn| it.kind.is_none_or(|it| it == part.view.kind(edge));
        let Some(column) = part.weights.iter().find(fits) else {
            return Some(1.0);
        };
        match part.view.edge_cell(edge, column.key) {
            Cell::Null if column.is_field => {
                let weight = part.view.weight(edge);
                if weight != self.last_weight.0 {
                    self.last_weight = (weight, weight.to_decimal());
                }
                Some(self.last_weight.1)
            }
            Cell::Null => column.default,
            Cell::Integer(weight) => Some(weight as f64),
            Cell::Float(weight) => Some(weight),
            _ => None,
        }
    }

    fn add_relation(&mut self, home: usize, edge: u32, meter: &mut dyn Meter) -> Result<()> {
        let (part, names) = (&mut self.parts[home], &mut self.shard.relations);
        let name = part.view.relation(edge);
        let number = *part.relations.entry(name).or_insert(names.len() as u32);
        if number as usize == names.len() {
            meter.charge(2 * SPARSE_ENTRY_BYTES)?;
            names.push(part.view.text(name));
        }
        self.shard.edges.relations.push(number);
        Ok(())
    }

    /// Gives the ghosts their slots by shard and key. A target that several parts have met gets one.
    fn sort_ghosts(mut self, meter: &mut dyn Meter) -> Result<Shard> {
        let shards = self.plan.homes.iter().map(|it| it.1 + 1).max().unwrap_or(1);
        let count = self.shard.keys.len() as u32;
        let mut met: Vec<Vec<(Key, u32)>> = vec![Vec::new(); shards];
        if self.ghost_homes.is_empty() {
            self.shard.ghosts = vec![Vec::new(); shards];
            return Ok(self.shard);
        }
        meter.charge(self.shard.keys.len() * size_of::<u32>())?;
        meter.work(self.shard.edges.targets.len())?;
        for part in &self.parts {
            part.slots.for_each(|vertex, slot| {
                if let Some(home) = self.ghost_homes.get(slot.wrapping_sub(count) as usize) {
                    met[*home as usize].push((key_of(part.view, vertex), slot));
                }
            });
        }
        let mut slots = Vec::from_iter(0..count + self.ghost_homes.len() as u32);
        let mut next = count;
        for mut ghosts in met {
            ghosts.sort_by_key(|it| it.0);
            let mut keys = Vec::with_capacity(ghosts.len());
            for (key, slot) in ghosts {
                if keys.last() != Some(&key) {
                    keys.push(key);
                    next += 1;
                }
                slots[slot as usize] = next - 1;
            }
            self.shard.ghosts.push(keys);
        }
        (self.shard.edges.targets.iter_mut()).for_each(|it| *it = slots[*it as usize]);
        Ok(self.shard)
    }
}
