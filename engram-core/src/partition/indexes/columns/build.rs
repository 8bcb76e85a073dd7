//! Builds a base in one pass over the memories and one over the edges.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::RwLock;
use rustc_hash::FxHashMap;

use super::base::{Base, EdgeCounts, Hashes, Lists, NOWHERE, TypeExtent, label_set};
use super::names::{Name, Names};
use super::row::{LiveEdge, Row};
use super::table::{CHUNK_ROWS, Table, TableBuilder};
use crate::by_hash::ByHash;
use crate::edges::Properties;
use crate::keys::{self, history};
use crate::partition::PartitionView;
use crate::partition::records::MemoryRecord;
use crate::partition::records::read::{self, LoggedEdge};
use crate::storage::{Family, Records, StorageError};
use crate::transaction::SCHEMA_LABEL;
use crate::types::{MemoryHash, Values};

/// Vertices, edges and labels on nodes that a base can number. The upper half of the numbers is left to changes.
const COLUMN_ROWS_MAX: usize = 1 << 31;

fn check_count(count: usize) -> Result<(), StorageError> {
    match count < COLUMN_ROWS_MAX {
        true => Ok(()),
        false => Err(StorageError::Read {
            family: "the columns",
            reason: format!(
                "they hold at most {COLUMN_ROWS_MAX} nodes, labels or edges; split the partition"
            ),
        }),
    }
}

/// Reads what the log has, with expired memories and without the overlay.
/// A base is built in memory, so it takes at most `long_bytes` of long texts, lists and vectors.
pub fn build(
    view: &PartitionView,
    position: usize,
    mut long_bytes: usize,
) -> Result<Base, StorageError> {
    let mut names = Names::default();
    let nodes = read_nodes(view, &mut names, &mut long_bytes)?;
    let mut edges = read_edges(view, &nodes.hashes, &mut names, long_bytes)?;
    let padded = |ends: &[Vec<u32>; 2]| ends[0].len().next_multiple_of(CHUNK_ROWS as usize);
    let edge_count = edges.by_type.values().map(padded).sum();
    check_count(edge_count)?;
    let node_count = nodes.hashes.len();
    let other_ends = edges.sort_other_ends(node_count);
    let mut types = vec![TypeExtent::default(); names.len()];
    let (mut type_of_chunk, mut ends) =
        (Vec::new(), [0; 2].map(|_| Vec::with_capacity(edge_count)));
    for (kind, own) in edges.by_type {
        let (first, end) = (ends[0].len(), ends[0].len() + padded(&own));
        let dangling = own[0]
            .iter()
            .zip(&own[1])
            .filter(|it| *it.0.max(it.1) >= node_count);
        let counts = EdgeCounts {
            all: own[0].len() as u32,
            dangling: dangling.count() as u32,
        };
        types[kind.index()] = TypeExtent {
            first: first as u32,
            counts,
        };
        types[Name::NODE.index()].counts.all += counts.all;
        types[Name::NODE.index()].counts.dangling += counts.dangling;
        type_of_chunk.resize(end / CHUNK_ROWS as usize, kind.0);
        for (all, own) in ends.iter_mut().zip(own) {
            all.extend(own);
            all.resize(end, NOWHERE);
        }
    }
    let edge_table = edges.table.finish(&|kind| types[kind.index()].first);
    let vertices = (node_count + other_ends.len()) as usize;
    let adjacency = (ends.each_ref()).map(|ends| {
        Lists::new(
            vertices,
            ends.iter().copied().zip(0..).filter(|it| it.0 != NOWHERE),
        )
    });
    let labelled = (nodes.label_set_of.iter().zip(0..)).flat_map(|(set, node)| {
        label_set(&nodes.label_sets, *set)
            .iter()
            .map(move |label| (*label, node))
    });
    Ok(Base {
        built_at: view.sequence(),
        position,
        members: Lists::new(names.len(), labelled),
        encoded_names: names.encode().into(),
        names: Arc::new(RwLock::new(names)),
        nodes: nodes.hashes,
        other_ends,
        label_set_of: nodes.label_set_of.into(),
        label_sets: nodes.label_sets.into(),
        node_table: nodes.table,
        types: types.into(),
        type_of_chunk: type_of_chunk.into(),
        ends: ends.map(Into::into),
        adjacency,
        edge_table,
    })
}

struct Nodes {
    hashes: Hashes,
    label_set_of: Vec<u32>,
    label_sets: Vec<u32>,
    table: Table,
}

fn read_nodes(
    view: &PartitionView,
    names: &mut Names,
    long_bytes: &mut usize,
) -> Result<Nodes, StorageError> {
    let (mut hashes, mut label_set_of, mut label_sets) = (Vec::new(), Vec::new(), Vec::new());
    let (mut table, mut row, mut labels) = (TableBuilder::default(), Row::default(), 0);
    table.long_bytes = *long_bytes;
    let mut known = FxHashMap::<Vec<u32>, u32>::default();
    let ranges = [keys::partition_records(view.partition)];
    read::visit(&*view.reader, Family::Memories, &ranges, |_, key, value| {
        let memory = MemoryRecord::decode(value)?.memory;
        if memory.labels.contains(SCHEMA_LABEL) {
            return Ok(());
        }
        row.set_memory(&memory, names);
        table.push((Name::NODE, hashes.len() as u32), &row);
        hashes.push(
            keys::parse_hash(key)
                .ok_or_else(|| read::bad_key("a memory"))?
                .0,
        );
        if !known.contains_key(&row.labels) {
            known.insert(row.labels.clone(), label_sets.len() as u32);
            label_sets.push(row.labels.len() as u32);
            label_sets.extend(&row.labels);
        }
        label_set_of.push(known[&row.labels]);
        labels += row.labels.len();
        check_count(labels)
    })?;
    *long_bytes = table.long_bytes;
    Ok(Nodes {
        hashes: Hashes::new(hashes),
        label_set_of,
        label_sets,
        table: table.finish(&|_| 0),
    })
}

#[derive(Default)]
struct Edges {
    /// Sources and targets.
    by_type: BTreeMap<Name, [Vec<u32>; 2]>,
    /// The ends that are no nodes, numbered as they were met.
    other_ends: ByHash<u32>,
    table: TableBuilder,
}

impl Edges {
    fn vertex(&mut self, nodes: &Hashes, hash: MemoryHash) -> u32 {
        let next = self.other_ends.len() as u32;
        (nodes.find(hash))
            .unwrap_or_else(|| nodes.len() + *self.other_ends.entry(hash).or_insert(next))
    }

    /// Renumbers the other ends in the order of their hashes, from `first` on.
    fn sort_other_ends(&mut self, first: u32) -> Hashes {
        let mut sorted = Vec::from_iter(std::mem::take(&mut self.other_ends));
        sorted.sort_unstable();
        let mut numbers = vec![0; sorted.len()];
        (sorted.iter().zip(first..)).for_each(|(it, number)| numbers[it.1 as usize] = number);
        for end in self
            .by_type
            .values_mut()
            .flatten()
            .flatten()
            .filter(|it| **it >= first)
        {
            *end = numbers[(*end - first) as usize];
        }
        Hashes::new(sorted.into_iter().map(|it| it.0.0).collect())
    }
}

fn read_edges(
    view: &PartitionView,
    nodes: &Hashes,
    names: &mut Names,
    long_bytes: usize,
) -> Result<Edges, StorageError> {
    let (mut edges, mut row) = (Edges::default(), Row::default());
    edges.table.long_bytes = long_bytes;
    let mut properties = PropertyCursor::new(view)?;
    read::visit_edges(
        &*view.reader,
        &[keys::all_edges(view.partition)],
        |_, edge| {
            if !edge.value.is_live() {
                return Ok(());
            }
            let [source, target] = [edge.from, edge.to].map(|it| edges.vertex(nodes, it));
            let live = LiveEdge {
                relation: edge.relation,
                target: edge.to_id,
                value: &edge.value,
                properties: &properties.advance_to(&edge)?,
            };
            let kind = row.set_edge(&live, target < nodes.len(), &view.state, names);
            let [sources, targets] = edges.by_type.entry(kind).or_default();
            edges.table.push((kind, sources.len() as u32), &row);
            sources.push(source);
            targets.push(target);
            check_count(sources.len().max(source.max(target) as usize))
        },
    )?;
    Ok(edges)
}

/// A key and a value of the store.
type Record = (Box<[u8]>, Box<[u8]>);

/// Reads the properties of edges beside the edges, whose keys have the same order.
struct PropertyCursor<'a> {
    records: Records<'a>,
    next: Option<Record>,
    key: Vec<u8>,
    prefix: usize,
}

impl<'a> PropertyCursor<'a> {
    fn new(view: &'a PartitionView) -> Result<Self, StorageError> {
        let table = history::Table::EdgeProperties;
        let mut records = read::range(
            &*view.reader,
            Family::Edges,
            &table.range(view.partition, (&[], None)),
        );
        let key = table.key(view.partition, &[]);
        Ok(Self {
            next: records.next().transpose()?,
            records,
            prefix: key.len(),
            key,
        })
    }

    fn advance_to(&mut self, edge: &LoggedEdge<'_>) -> Result<Values, StorageError> {
        self.key.truncate(self.prefix);
        for part in [&edge.from.0, &edge.to.0, edge.relation.as_str().as_bytes()] {
            self.key.extend_from_slice(part);
        }
        while let Some((key, value)) = self.next.take_if(|it| *it.0 <= *self.key) {
            self.next = self.records.next().transpose()?;
            if *key == *self.key {
                let decoded = keys::decode(&value).map(Properties::into_values);
                return decoded.map_err(|error| error.at("the properties of an edge"));
            }
        }
        Ok(Values::new())
    }
}
