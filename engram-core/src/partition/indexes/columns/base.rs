//! The immutable arrays of one logged state, in memory or in a checkpoint.
//!
//! Vertices are the nodes in the order of their hashes, followed by the other ends of edges: memories that are missing,
//! or in another partition. Edges are numbered by type, then in the order of their keys. So the edges of one type at
//! one vertex are a range of that vertex's list, and a type's properties are adjacent.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::RwLock;

use super::names::{Name, Names};
use super::table::Table;
use crate::by_hash::{buckets_of, find_in_buckets};
use crate::checkpoint::{Array, Block, Reader, Writer};
use crate::kernel::window::{WINDOW, count_below};
use crate::types::{MemoryHash, Sequence};

/// No vertex and no edge has this number.
pub const NOWHERE: u32 = u32::MAX;
const ARRAYS: usize = 23;

pub struct Base {
    /// The arrays hold nothing that was removed up to this command.
    pub built_at: Sequence,
    /// The position in the change log from which the arrays may be outdated.
    pub position: usize,
    pub names: Arc<RwLock<Names>>,
    /// `names` without those that changes have added.
    pub encoded_names: Array<u8>,
    pub nodes: Hashes,
    pub other_ends: Hashes,
    /// For each node, where its labels are in `label_sets`: their count, then their numbers.
    pub label_set_of: Array<u32>,
    pub label_sets: Array<u32>,
    /// The nodes of each label.
    pub members: Lists,
    pub node_table: Table,
    /// By name.
    pub types: Array<TypeExtent>,
    /// The type of each chunk of edges. A type begins a chunk, and the rest of its last chunk leads [`NOWHERE`].
    pub type_of_chunk: Array<u32>,
    /// The source, and the target, of each edge.
    pub ends: [Array<u32>; 2],
    /// The edges out of, and into, each vertex.
    pub adjacency: [Lists; 2],
    pub edge_table: Table,
}

#[derive(Clone, Copy, Default, bytemuck::Pod, bytemuck::Zeroable)]
#[repr(C)]
pub struct TypeExtent {
    pub first: u32,
    pub counts: EdgeCounts,
}

#[derive(Clone, Copy, Default, bytemuck::Pod, bytemuck::Zeroable)]
#[repr(C)]
pub struct EdgeCounts {
    pub all: u32,
    /// The edges with an end that is no node of this partition.
    pub dangling: u32,
}

/// Ascending hashes, with a table that leads to each.
pub struct Hashes {
    pub sorted: Array<[u8; 16]>,
    buckets: Array<u32>,
}

impl Hashes {
    pub fn new(sorted: Vec<[u8; 16]>) -> Self {
        Self {
            buckets: buckets_of(&sorted).into(),
            sorted: sorted.into(),
        }
    }

    #[inline]
    pub fn len(&self) -> u32 {
        self.sorted.len() as u32
    }

    #[inline]
    pub fn find(&self, hash: MemoryHash) -> Option<u32> {
        find_in_buckets(&self.sorted, &self.buckets, hash)
    }
}

/// A list of numbers for each of many owners.
pub struct Lists {
    starts: Array<u32>,
    items: Array<u32>,
}

impl Lists {
    /// Sorts pairs of an owner and an item by counting. Each list keeps the order of the pairs.
    pub fn new(owners: usize, pairs: impl Iterator<Item = (u32, u32)> + Clone) -> Self {
        let mut starts = vec![0_u32; owners + 2];
        pairs
            .clone()
            .for_each(|(owner, _)| starts[owner as usize + 2] += 1);
        (1..starts.len()).for_each(|at| starts[at] += starts[at - 1]);
        let mut items = vec![0; starts[owners + 1] as usize];
        pairs.for_each(|(owner, item)| {
            let next = &mut starts[owner as usize + 1];
            items[*next as usize] = item;
            *next += 1;
        });
        Self {
            starts: starts.into(),
            items: items.into(),
        }
    }

    #[inline(always)]
    pub fn of(&self, owner: u32) -> &[u32] {
        match self.starts.get(owner as usize..) {
            Some([start, end, ..]) => &self.items[*start as usize..*end as usize],
            _ => &[],
        }
    }

    /// The items of a short, ascending list that lie in a range: a window that begins with them, and their count.
    ///
    /// Lists differ in length, so a loop over one mispredicts its end. A whole window takes a few vector instructions.
    #[inline(always)]
    pub fn window(&self, owner: u32, range: &Range<u32>) -> Option<(&[u32; WINDOW], usize)> {
        let [start, end] = *self.starts.get(owner as usize..)?.first_chunk()?;
        let len = Some(end - start).filter(|it| *it as usize <= WINDOW)?;
        let items: &[u32; 2 * WINDOW] = self.items.get(start as usize..)?.first_chunk()?;
        let window = items.first_chunk()?;
        let first = count_below(window, len as usize, range.start);
        Some((
            items[first..].first_chunk()?,
            count_below(window, len as usize, range.end) - first,
        ))
    }
}

impl Base {
    #[inline]
    pub fn vertices(&self) -> u32 {
        self.nodes.len() + self.other_ends.len()
    }

    /// One more than the highest number of an edge.
    #[inline]
    pub fn edges(&self) -> u32 {
        self.ends[0].len() as u32
    }

    /// The entry of [`Name::NODE`] counts the edges of all types.
    #[inline]
    pub fn extent(&self, kind: Name) -> TypeExtent {
        self.types.get(kind.index()).copied().unwrap_or_default()
    }

    #[inline]
    pub fn edges_of(&self, kind: Name) -> Range<u32> {
        let extent = self.extent(kind);
        extent.first..extent.first + extent.counts.all
    }

    /// In the order in which [`StoredBase::open`] reads them.
    fn arrays(&self) -> [(&[u8], Option<&Block>); ARRAYS] {
        [
            self.encoded_names.raw(),
            self.nodes.sorted.raw(),
            self.nodes.buckets.raw(),
            self.other_ends.sorted.raw(),
            self.other_ends.buckets.raw(),
            self.label_set_of.raw(),
            self.label_sets.raw(),
            self.members.starts.raw(),
            self.members.items.raw(),
            self.node_table.extents.raw(),
            self.node_table.chunks.raw(),
            self.node_table.bytes.raw(),
            self.types.raw(),
            self.type_of_chunk.raw(),
            self.ends[0].raw(),
            self.ends[1].raw(),
            self.adjacency[0].starts.raw(),
            self.adjacency[0].items.raw(),
            self.adjacency[1].starts.raw(),
            self.adjacency[1].items.raw(),
            self.edge_table.extents.raw(),
            self.edge_table.chunks.raw(),
            self.edge_table.bytes.raw(),
        ]
    }

    pub fn resident_bytes(&self) -> usize {
        let unsaved = self.arrays().into_iter().filter(|it| it.1.is_none());
        unsaved.map(|it| it.0.len()).sum()
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        (self.arrays().into_iter()).try_for_each(|(bytes, block)| match block {
            Some(block) => writer.reuse(block),
            None => writer.block(bytes),
        })
    }
}

/// A base in a checkpoint that has not been verified.
pub struct StoredBase {
    pub built_at: Sequence,
    blocks: Vec<Block>,
}

struct Blocks<'a>(std::slice::Iter<'a, Block>);

impl Blocks<'_> {
    fn array<T: bytemuck::Pod>(&mut self) -> Option<Array<T>> {
        Array::of_block(self.0.next()?)
    }

    fn hashes(&mut self) -> Option<Hashes> {
        Some(Hashes {
            sorted: self.array()?,
            buckets: self.array()?,
        })
    }

    fn lists(&mut self) -> Option<Lists> {
        Some(Lists {
            starts: self.array()?,
            items: self.array()?,
        })
    }

    fn table(&mut self) -> Option<Table> {
        Some(Table::new(self.array()?, self.array()?, self.array()?))
    }
}

impl StoredBase {
    pub fn load(reader: &mut Reader<'_>, built_at: Sequence) -> io::Result<Self> {
        let blocks = (0..ARRAYS)
            .map(|_| reader.block())
            .collect::<io::Result<_>>()?;
        Ok(Self { built_at, blocks })
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        self.blocks.iter().try_for_each(|block| writer.reuse(block))
    }

    pub fn bytes(&self) -> usize {
        self.blocks.iter().map(Block::len).sum()
    }

    /// Verifies all arrays. `None` if one is damaged.
    pub fn open(&self) -> Option<Base> {
        let mut blocks = Blocks(self.blocks.iter());
        let encoded_names = blocks.array()?;
        Some(Base {
            built_at: self.built_at,
            position: 0,
            names: Arc::new(RwLock::new(Names::decode(&encoded_names)?)),
            encoded_names,
            nodes: blocks.hashes()?,
            other_ends: blocks.hashes()?,
            label_set_of: blocks.array()?,
            label_sets: blocks.array()?,
            members: blocks.lists()?,
            node_table: blocks.table()?,
            types: blocks.array()?,
            type_of_chunk: blocks.array()?,
            ends: [blocks.array()?, blocks.array()?],
            adjacency: [blocks.lists()?, blocks.lists()?],
            edge_table: blocks.table()?,
        })
    }
}

/// The labels that begin at a position of [`Base::label_sets`].
#[inline(always)]
pub fn label_set(sets: &[u32], position: u32) -> &[u32] {
    let set = &sets[position as usize..];
    &set[1..1 + set[0] as usize]
}
