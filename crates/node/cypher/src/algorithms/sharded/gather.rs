//! Brings the arrays of all shards to the statement, for the algorithms that need the whole graph in one place.

use super::wire::{NODE_BYTES, Packed, Reader, items, malformed, put_array};
use super::worker::Links;
use super::{Key, Order, Sharded, Shards, Ways, connect};
use crate::algorithms::{Meter, NONE};
use crate::store::{Topology, too_many_nodes};
use crate::value::Path;
use crate::{NodeId, RelationshipId, Result};

/// The bytes that one read takes from all shards together, and at least from each.
const READ_BYTES: usize = 4 << 20;
const PAGE_BYTES_MIN: usize = 64 << 10;
/// A node's share of the arrays and of the tables of numbers.
const GATHERED_NODE_BYTES: usize = 64;

/// The arrays that [`Exported::read`] reads.
pub(super) fn export(links: &Links, meter: &mut dyn Meter) -> Result<Vec<u8>> {
    let (shard, edges) = (&links.shard, &links.shard.edges);
    let (count, ghosts) = (shard.keys.len(), links.ghost_numbers.len());
    let edge_bytes = size_of_val(&*edges.targets)
        + size_of_val(&*edges.weights)
        + size_of_val(&*edges.relations);
    let name_bytes: usize = shard.relations.iter().map(|it| 4 + it.len()).sum();
    let bytes = 8 * 4 + count * (NODE_BYTES + 4) + ghosts * 8 + edge_bytes + name_bytes;
    meter.charge(bytes + (count + ghosts) * 4)?;
    meter.work(count + edges.targets.len())?;
    let (mut out, mut degrees) = (Vec::with_capacity(bytes), vec![0_u32; count]);
    edges
        .sources
        .iter()
        .for_each(|it| degrees[*it as usize] += 1);
    put_array(&shard.keys, &mut out);
    put_array(&shard.parts, &mut out);
    put_array(&degrees, &mut out);
    put_array(
        &Vec::from_iter(links.ghosts().map(|it| it.0 as u32)),
        &mut out,
    );
    put_array(&links.ghost_numbers, &mut out);
    put_array(&edges.targets, &mut out);
    put_array(&edges.weights, &mut out);
    put_array(&edges.relations, &mut out);
    (shard.relations.iter()).for_each(|it| put_array(it.as_bytes(), &mut out));
    Ok(out)
}

/// The readers advance as the nodes and edges are taken.
struct Exported<'b> {
    keys: &'b [u8],
    parts: Reader<'b>,
    degrees: Reader<'b>,
    ghost_homes: &'b [u8],
    ghost_numbers: &'b [u8],
    targets: Reader<'b>,
    /// `None` if every edge weighs 1.
    weights: Option<Reader<'b>>,
    relations: Reader<'b>,
    /// Where its names begin among those of all shards.
    first_relation: u64,
}

impl<'b> Exported<'b> {
    fn read(bytes: &'b [u8], names: &mut Vec<String>) -> Result<Self> {
        let mut from = Reader(bytes);
        let exported = Self {
            keys: from.array::<Key>()?,
            parts: Reader(from.array::<u16>()?),
            degrees: Reader(from.array::<u32>()?),
            ghost_homes: from.array::<u32>()?,
            ghost_numbers: from.array::<u32>()?,
            targets: Reader(from.array::<u32>()?),
            weights: Some(Reader(from.array::<f64>()?)).filter(|it| !it.0.is_empty()),
            relations: Reader(from.array::<u32>()?),
            first_relation: names.len() as u64,
        };
        while !from.0.is_empty() {
            let name = str::from_utf8(from.array::<u8>()?).map_err(|_| malformed())?;
            names.push(name.to_owned());
        }
        Ok(exported)
    }
}

/// Makes handles for the relationships of a path alone. Until then, each is the number of its start and of its name.
pub(crate) struct Relations<'a> {
    store: &'a dyn Sharded,
    names: Vec<String>,
}

impl Relations<'_> {
    /// `nodes` has the node of each number.
    pub fn resolve(&self, path: &mut Path, nodes: &[NodeId]) -> Result<()> {
        for (relationship, ends) in path.relationships.iter_mut().zip(path.nodes.windows(2)) {
            let start = nodes[(relationship.0 >> 32) as usize];
            let end = if ends[0] == start { ends[1] } else { ends[0] };
            let name = self
                .names
                .get(relationship.0 as u32 as usize)
                .ok_or_else(malformed)?;
            *relationship = self.store.relationship([start, end], name)?;
        }
        Ok(())
    }
}

/// The graph of shards whose edges are ordered. Its relationships are those that [`Relations`] resolves.
pub(crate) fn gather<'a>(
    mut shards: Box<dyn Shards + 'a>,
    store: &'a dyn Sharded,
    with_relationships: bool,
    meter: &mut dyn Meter,
) -> Result<(Topology, Relations<'a>)> {
    let census = connect(&mut *shards, Ways::FORWARD, meter)?;
    if census.nodes >= NONE as usize {
        return Err(too_many_nodes());
    }
    let weights = census.edges * usize::from(census.is_weighted);
    let relationships = census.edges * usize::from(with_relationships);
    meter.charge(
        census.nodes * GATHERED_NODE_BYTES + census.edges * 4 + (weights + relationships) * 8,
    )?;
    shards.step(&Order::Export, meter)?;
    let results = read_results(&mut *shards, meter)?;
    drop(shards);

    let mut names = Vec::new();
    let exports = results.iter().map(|it| Exported::read(it, &mut names));
    let mut exports = exports.collect::<Result<Vec<_>>>()?;
    let mut order = Vec::with_capacity(census.nodes);
    for (shard, it) in exports.iter().enumerate() {
        order.extend(items::<Key>(it.keys).map(|key| (key, shard)));
    }
    // The stable sort merges sorted runs.
    order.sort_by_key(|it| it.0);
    let numbers = numbers_of_slots(&order, &exports, meter)?;

    let mut topology = Topology {
        nodes: Vec::new(),
        offsets: Vec::with_capacity(order.len() + 1),
        targets: Vec::with_capacity(census.edges),
        weights: Vec::with_capacity(weights),
        relationships: Vec::with_capacity(relationships),
    };
    let mut parts = Vec::with_capacity(order.len());
    topology.offsets.push(0);
    for (source, &(_, shard)) in (0_u64..).zip(&order) {
        let from = &mut exports[shard];
        let degree = from.degrees.one::<u32>()? as usize;
        meter.work(1 + degree)?;
        parts.push(from.parts.one::<u16>()?);
        for slot in items::<u32>(from.targets.bytes(degree * u32::BYTES)?) {
            let target = numbers[shard].get(slot as usize).filter(|it| **it != NONE);
            topology.targets.push(*target.ok_or_else(malformed)?);
        }
        match &mut from.weights {
            Some(weights) => {
                (topology.weights).extend(items::<f64>(weights.bytes(degree * f64::BYTES)?))
            }
            None if census.is_weighted => topology.weights.resize(topology.targets.len(), 1.0),
            None => {}
        }
        if with_relationships {
            let relations = items::<u32>(from.relations.bytes(degree * u32::BYTES)?);
            let first = (source << 32) + from.first_relation;
            (topology.relationships)
                .extend(relations.map(|it| RelationshipId(first + u64::from(it))));
        }
        topology.offsets.push(topology.targets.len());
    }
    topology.nodes = store.handles(&mut parts.into_iter().zip(order.iter().map(|it| it.0)))?;
    Ok((topology, Relations { store, names }))
}

fn read_results(shards: &mut dyn Shards, meter: &mut dyn Meter) -> Result<Vec<Vec<u8>>> {
    let len = PAGE_BYTES_MIN.max(READ_BYTES / shards.count());
    let mut results = vec![Vec::new(); shards.count()];
    let mut from = Vec::from_iter((0..shards.count()).map(|shard| (shard, 0)));
    while !from.is_empty() {
        let pages = shards.read(&from, len)?;
        for ((shard, _), page) in std::mem::take(&mut from).into_iter().zip(pages) {
            meter.charge(page.len())?;
            results[shard].extend_from_slice(&page);
            from.extend((page.len() == len).then_some((shard, results[shard].len())));
        }
    }
    Ok(results)
}

/// For each shard and slot, the number of its node in the whole graph.
fn numbers_of_slots(
    order: &[(Key, usize)],
    exports: &[Exported<'_>],
    meter: &mut dyn Meter,
) -> Result<Vec<Vec<u32>>> {
    let mut numbers = vec![Vec::new(); exports.len()];
    for (number, (_, shard)) in (0_u32..).zip(order) {
        numbers[*shard].push(number);
    }
    for (shard, it) in exports.iter().enumerate() {
        meter.charge(it.ghost_numbers.len())?;
        for (home, number) in items::<u32>(it.ghost_homes).zip(items::<u32>(it.ghost_numbers)) {
            let found = numbers
                .get(home as usize)
                .and_then(|it| it.get(number as usize));
            let found = found.copied().unwrap_or(NONE);
            numbers[shard].push(found);
        }
    }
    Ok(numbers)
}
