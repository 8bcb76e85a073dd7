//! Builds a base in one pass over the memories and one over the edges. What grows with the number of edges or values
//! goes through spools into arrays, and both move to temporary files when they are large.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use parking_lot::RwLock;
use rustc_hash::FxHashMap;

use super::base::{Base, EdgeCounts, Hashes, NOWHERE, TypeExtent};
use super::derived::{self, Derived};
use super::merge::EdgeSink;
use super::names::{Name, Names};
use super::row::{LiveEdge, Row};
use super::table::{CHUNK_ROWS, Table, TableBuilder};
use super::version::Version;
use crate::by_hash::ByHash;
use crate::checkpoint::{Array, NoSpill, Spill, Spiller, Spool, scaled, write_array, write_items};
use crate::keys;
use crate::partition::PartitionView;
use crate::partition::records::borrowed::BorrowedMemory;
use crate::partition::records::read;
use crate::planted::Limit;
use crate::storage::{Family, StorageError};
use crate::transaction::SCHEMA_LABEL;
use crate::types::{MemoryHash, SlotRange, Values};

/// Vertices, edges and labels on nodes that a base can number. The upper half of the numbers is left to changes.
const COLUMN_ROWS_MAX: usize = 1 << 31;
/// So many targets are looked up together.
const TARGET_BATCH: Limit = scaled(256, 5);

#[derive(Debug, thiserror::Error)]
enum BuildError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("a temporary file in the data directory cannot be written: {0}")]
    Spill(#[from] io::Error),
    #[error("they hold at most {COLUMN_ROWS_MAX} nodes, labels or edges; split the partition")]
    TooLarge,
}

fn check_count(count: usize) -> Result<(), BuildError> {
    match count < COLUMN_ROWS_MAX {
        true => Ok(()),
        false => Err(BuildError::TooLarge),
    }
}

/// Reads what the log has, with expired memories and without the overlay. It takes that from `version`, if given.
/// The base takes at most `long_bytes` of long texts, lists and vectors.
pub fn build(
    view: &PartitionView,
    version: Option<&Version>,
    position: usize,
    long_bytes: usize,
    scratch: &dyn Spill,
) -> Result<Base, StorageError> {
    let builder = Builder {
        view,
        version,
        scratch,
        names: Names::default(),
        long_bytes,
    };
    builder.build(position).map_err(|error| match error {
        BuildError::Storage(error) => error,
        other => StorageError::Read {
            family: "the columns",
            reason: other.to_string(),
        },
    })
}

struct Builder<'a> {
    view: &'a PartitionView,
    version: Option<&'a Version>,
    scratch: &'a dyn Spill,
    names: Names,
    /// The room that is left for long values.
    long_bytes: usize,
}

struct Nodes {
    hashes: Hashes,
    label_set_of: Array<u32>,
    label_sets: Vec<u32>,
    /// On all nodes together.
    labels: usize,
    table: Table,
}

#[derive(Default)]
struct Edges {
    by_type: BTreeMap<Name, EdgesOfType>,
    /// The ends that are no nodes, numbered as they were met.
    other_ends: ByHash<u32>,
    /// The types and sources of the edges whose `targets` have no number yet.
    open: Vec<(Name, u32)>,
    targets: Vec<MemoryHash>,
    table: TableBuilder,
}

#[derive(Default)]
struct EdgesOfType {
    /// Sources and targets.
    ends: [Spool; 2],
    counts: EdgeCounts,
}

impl Builder<'_> {
    fn build(mut self, position: usize) -> Result<Base, BuildError> {
        let (scratch, long_bytes) = (self.scratch, self.long_bytes);
        let nodes = self.read_nodes()?;
        let Edges {
            by_type,
            other_ends,
            table,
            ..
        } = self.read_edges(&nodes.hashes)?;
        let (types, type_of_chunk) = place_types(&by_type, self.names.len())?;
        let edge_table = table.finish(&|kind| types[kind.index()].first, scratch)?;

        let node_count = nodes.hashes.len();
        let (other_ends, ranks) = sort_other_ends(other_ends, scratch)?;
        let vertices = (node_count + other_ends.len()) as usize;
        let edges = type_of_chunk.len() * CHUNK_ROWS as usize;
        let is_compact = derived::fits(vertices, edges, nodes.labels, long_bytes);
        let derived_scratch: &dyn Spill = if is_compact { &NoSpill } else { scratch };
        let renumbered = |end: u32| {
            end.checked_sub(node_count)
                .map_or(end, |it| node_count + ranks[it as usize])
        };
        let ends = |side: usize, scratch: &dyn Spill| {
            write_array(scratch, edges, &mut |sink| {
                write_items(
                    sink,
                    by_type.values().flat_map(|own| {
                        let padding = own.counts.all.next_multiple_of(CHUNK_ROWS) - own.counts.all;
                        (own.ends[side].items().map(renumbered))
                            .chain(std::iter::repeat_n(NOWHERE, padding as usize))
                    }),
                )
            })
        };
        let (sources, targets): (Array<u32>, _) = (ends(0, derived_scratch)?, ends(1, scratch)?);
        drop((by_type, ranks));

        let packed_sources = if is_compact {
            derived::pack(&sources)
        } else {
            Vec::new()
        };
        let Derived {
            members,
            sources,
            adjacency,
        } = Derived::new(
            (self.names.len(), &nodes.label_set_of, &nodes.label_sets),
            (vertices, sources, &targets),
            derived_scratch,
        )?;
        Ok(Base {
            built_at: self.view.sequence(),
            position,
            members,
            encoded_names: self.names.encode().into(),
            names: Arc::new(RwLock::new(self.names)),
            nodes: nodes.hashes,
            other_ends,
            label_set_of: nodes.label_set_of,
            label_sets: nodes.label_sets.into(),
            node_table: nodes.table,
            types: types.into(),
            type_of_chunk: type_of_chunk.into(),
            ends: [sources, targets],
            adjacency,
            edge_table,
            packed_sources: packed_sources.into(),
        })
    }

    fn read_nodes(&mut self) -> Result<Nodes, BuildError> {
        let (mut hashes, mut label_set_of, mut label_sets) =
            (Spool::default(), Spool::default(), Vec::new());
        let (mut table, mut spiller) = (TableBuilder::default(), Spiller::new(self.scratch));
        table.long_bytes = self.long_bytes;
        let (mut known, mut count, mut labels) = (FxHashMap::<Vec<u32>, u32>::default(), 0, 0);
        self.visit_nodes(&mut |hash, row| {
            table.push((Name::NODE, count), row);
            hashes.push(hash.0);
            label_set_of.push(known.get(&row.labels).copied().unwrap_or_else(|| {
                let position = label_sets.len() as u32;
                known.insert(row.labels.clone(), position);
                label_sets.push(row.labels.len() as u32);
                label_sets.extend(&row.labels);
                position
            }));
            if spiller.is_due(row.bytes()) {
                spiller.spill(table.spools().chain([&mut hashes, &mut label_set_of]))?;
            }
            count += 1;
            labels += row.labels.len();
            check_count(labels)
        })?;
        self.long_bytes = table.long_bytes;
        Ok(Nodes {
            table: table.finish(&|_| 0, self.scratch)?,
            label_set_of: label_set_of.into_array(self.scratch)?,
            hashes: Hashes::new(hashes.into_array(self.scratch)?),
            label_sets,
            labels,
        })
    }

    fn read_edges(&mut self, nodes: &Hashes) -> Result<Edges, BuildError> {
        let (mut edges, mut spiller) = (Edges::default(), Spiller::new(self.scratch));
        edges.table.long_bytes = self.long_bytes;
        let (mut last_from, mut source) = (None, 0);
        self.visit_edges(&mut |[from, to], kind, row| {
            if last_from.replace(from) != Some(from) {
                source = edges.vertex(nodes, from);
            }
            let EdgesOfType { ends, counts } = edges.by_type.entry(kind).or_default();
            edges.table.push((kind, counts.all), row);
            ends[0].push(source);
            counts.all += 1;
            let vertices = nodes.len() as usize + edges.other_ends.len() + TARGET_BATCH.get();
            let highest = vertices.max(counts.all as usize);
            edges.open.push((kind, source));
            edges.targets.push(to);
            if edges.targets.len() == TARGET_BATCH.get() {
                edges.number_targets(nodes);
            }
            if spiller.is_due(row.bytes()) {
                let ends = edges.by_type.values_mut().flat_map(|it| &mut it.ends);
                spiller.spill(edges.table.spools().chain(ends))?;
            }
            check_count(highest)
        })?;
        edges.number_targets(nodes);
        Ok(edges)
    }

    fn visit_nodes(
        &mut self,
        visit: &mut dyn FnMut(MemoryHash, &Row) -> Result<(), BuildError>,
    ) -> Result<(), BuildError> {
        if let Some(version) = self.version {
            return version.visit_nodes(&mut self.names, visit);
        }
        let (view, mut row) = (self.view, Row::default());
        let ranges = [keys::partition_records(view.partition)];
        read::visit(&*view.reader, Family::Memories, &ranges, |_, key, value| {
            let memory = BorrowedMemory::decode(value)?;
            if memory.fields.labels.contains(&SCHEMA_LABEL) {
                return Ok(());
            }
            row.set_borrowed(&memory, &mut self.names);
            let hash = keys::parse_hash(key).ok_or_else(|| read::bad_key("a memory"))?;
            visit(hash, &row)
        })
    }

    fn visit_edges(&mut self, visit: EdgeSink<'_, BuildError>) -> Result<(), BuildError> {
        if let Some(version) = self.version {
            return version.visit_edges(&mut self.names, visit);
        }
        let (view, no_properties) = (self.view, Values::new());
        let mut row = Row::default();
        let is_whole = view.state.slots == SlotRange::ALL;
        let ranges = [keys::all_edges(view.partition)];
        read::visit_edges(&*view.reader, &ranges, |_, edge| {
            if !edge.value.is_live() {
                return Ok(());
            }
            let live = LiveEdge {
                relation: edge.relation,
                target: edge.to_id,
                value: &edge.value,
                properties: &no_properties,
            };
            let kind = row.set_edge(&live, is_whole, &view.state, &mut self.names);
            row.add_edge_properties(edge.properties, &mut self.names)?;
            visit([edge.from, edge.to], kind, &row)
        })
    }
}

impl Edges {
    fn number_targets(&mut self, nodes: &Hashes) {
        nodes.fetch(&self.targets);
        for at in 0..self.targets.len() {
            let ((kind, source), hash) = (self.open[at], self.targets[at]);
            let target = self.vertex(nodes, hash);
            let EdgesOfType { ends, counts } = self.by_type.entry(kind).or_default();
            ends[1].push(target);
            counts.dangling += u32::from(source.max(target) >= nodes.len());
        }
        self.open.clear();
        self.targets.clear();
    }

    fn vertex(&mut self, nodes: &Hashes, hash: MemoryHash) -> u32 {
        let next = self.other_ends.len() as u32;
        (nodes.find(hash))
            .unwrap_or_else(|| nodes.len() + *self.other_ends.entry(hash).or_insert(next))
    }
}

/// Returns [`Base::types`] and [`Base::type_of_chunk`].
fn place_types(
    by_type: &BTreeMap<Name, EdgesOfType>,
    names: usize,
) -> Result<(Vec<TypeExtent>, Vec<u32>), BuildError> {
    let (mut types, mut type_of_chunk) = (vec![TypeExtent::default(); names], Vec::new());
    for (kind, &EdgesOfType { counts, .. }) in by_type {
        let first = type_of_chunk.len() as u32 * CHUNK_ROWS;
        let end = first + counts.all.next_multiple_of(CHUNK_ROWS);
        check_count(end as usize)?;
        types[kind.index()] = TypeExtent { first, counts };
        types[Name::NODE.index()].counts.all += counts.all;
        types[Name::NODE.index()].counts.dangling += counts.dangling;
        type_of_chunk.resize((end / CHUNK_ROWS) as usize, kind.0);
    }
    Ok((types, type_of_chunk))
}

/// Also returns the rank of each end, by the number under which it was met.
fn sort_other_ends(ends: ByHash<u32>, scratch: &dyn Spill) -> io::Result<(Hashes, Vec<u32>)> {
    let mut sorted = Vec::from_iter(ends);
    sorted.sort_unstable();
    let mut ranks = vec![0; sorted.len()];
    (sorted.iter().zip(0..)).for_each(|(it, rank)| ranks[it.1 as usize] = rank);
    let hashes = write_array(scratch, sorted.len(), &mut |sink| {
        write_items(sink, sorted.iter().map(|it| it.0.0))
    })?;
    Ok((Hashes::new(hashes), ranks))
}
