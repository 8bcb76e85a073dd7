//! The immutable arrays of one logged state, in memory or in a checkpoint.
//!
//! Vertices are the nodes in the order of their hashes, followed by the other ends of edges: memories that are missing,
//! or in another partition. Edges are numbered by type, then in the order of their keys. So the edges of one type at
//! one vertex are a range of that vertex's list, and a type's properties are adjacent.

use std::io;
use std::ops::Range;
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;

use super::derived::{self, Derived};
use super::names::{Name, Names};
use super::table::Table;
use crate::by_hash::{buckets_of, fetch_buckets, find_in_buckets};
use crate::checkpoint::{Array, Block, NoSpill, Reader, Spill, Writer, scaled, write_array};
use crate::kernel::prefetch;
use crate::kernel::window::{WINDOW, count_below};
use crate::planted::Limit;
use crate::types::{MemoryHash, Sequence};

/// No vertex and no edge has this number.
pub const NOWHERE: u32 = u32::MAX;
const ARRAYS: usize = 24;
/// So many items of lists are sorted in memory at a time, or one longer list.
const SORTED_ITEMS: Limit<u32> = scaled(16 << 20, 100);
/// A list is loaded so many owners ahead of its use, and its start twice as many.
pub const PREFETCHED_LISTS: usize = 8;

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
    /// Empty unless the base is [compact](derived).
    pub packed_sources: Array<u8>,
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
    pub fn new(sorted: Array<[u8; 16]>) -> Self {
        Self {
            buckets: buckets_of(&sorted).into(),
            sorted,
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

    /// Makes finding these faster.
    pub fn fetch(&self, hashes: &[MemoryHash]) {
        fetch_buckets(&self.sorted, &self.buckets, hashes);
    }
}

/// A list of numbers for each of many owners.
#[derive(Clone)]
pub struct Lists {
    starts: Array<u32>,
    items: Array<u32>,
}

impl Lists {
    /// Sorts pairs of an owner and an item by counting. Each list keeps the order of the pairs.
    pub fn new(
        owners: usize,
        pairs: &(impl Iterator<Item = (u32, u32)> + Clone),
        scratch: &dyn Spill,
    ) -> io::Result<Self> {
        let mut next = vec![0_u32; owners + 1];
        pairs
            .clone()
            .for_each(|(owner, _)| next[owner as usize + 1] += 1);
        (1..next.len()).for_each(|at| next[at] += next[at - 1]);
        let starts = write_array(scratch, next.len(), &mut |sink| {
            sink.write_all(bytemuck::cast_slice(&next))
        })?;
        let items = write_array(scratch, next[owners] as usize, &mut |sink| {
            let mut first = 0;
            while first < owners {
                let offset = next[first];
                let fitting =
                    next[first + 1..].partition_point(|end| end - offset <= SORTED_ITEMS.get());
                let end = first + fitting.max(1);
                let mut items = vec![0_u32; (next[end] - offset) as usize];
                let places = &mut next[first..end];
                pairs.clone().for_each(|(owner, item)| {
                    if let Some(place) = places.get_mut((owner as usize).wrapping_sub(first)) {
                        items[(*place - offset) as usize] = item;
                        *place += 1;
                    }
                });
                sink.write_all(bytemuck::cast_slice(&items))?;
                first = end;
            }
            Ok(())
        })?;
        Ok(Self { starts, items })
    }

    #[inline(always)]
    pub fn of(&self, owner: u32) -> &[u32] {
        match self.starts.get(owner as usize..) {
            Some([start, end, ..]) => &self.items[*start as usize..*end as usize],
            _ => &[],
        }
    }

    /// For a loop over scattered owners, which calls it with those that are left. Their misses of the cache then overlap.
    #[inline(always)]
    pub fn prefetch(&self, owners: &[u32]) {
        let ahead = |at: usize| owners.get(at).copied();
        self.prefetch_ahead(ahead(PREFETCHED_LISTS), ahead(2 * PREFETCHED_LISTS));
    }

    /// Starts to load the list of `near`, and where that of `far` begins.
    #[inline(always)]
    pub fn prefetch_ahead(&self, near: Option<u32>, far: Option<u32>) {
        let start = |owner: Option<u32>| self.starts.get(owner? as usize);
        start(far).inspect(|it| prefetch(*it));
        if let Some(first) = start(near)
            && let Some([first, .., last]) =
                (self.items.get(*first as usize..)).and_then(|it| it.first_chunk::<WINDOW>())
        {
            prefetch(first);
            prefetch(last);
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
    pub(crate) fn edges_of(&self, kind: Name) -> Range<u32> {
        let extent = self.extent(kind);
        extent.first..extent.first + extent.counts.all
    }

    fn is_compact(&self) -> bool {
        !self.packed_sources.is_empty()
    }

    fn unless_derived<'a>(&self, array: &'a Array<u32>) -> (&'a [u8], Option<&'a Block>) {
        if self.is_compact() {
            (&[], None)
        } else {
            array.raw()
        }
    }

    /// In the order in which [`Arrays::open`] reads them.
    fn arrays(&self) -> [(&[u8], Option<&Block>); ARRAYS] {
        [
            self.encoded_names.raw(),
            self.nodes.sorted.raw(),
            self.nodes.buckets.raw(),
            self.other_ends.sorted.raw(),
            self.other_ends.buckets.raw(),
            self.label_set_of.raw(),
            self.label_sets.raw(),
            self.unless_derived(&self.members.starts),
            self.unless_derived(&self.members.items),
            self.node_table.extents.raw(),
            self.node_table.chunks.raw(),
            self.node_table.bytes.raw(),
            self.types.raw(),
            self.type_of_chunk.raw(),
            self.unless_derived(&self.ends[0]),
            self.ends[1].raw(),
            self.unless_derived(&self.adjacency[0].starts),
            self.unless_derived(&self.adjacency[0].items),
            self.unless_derived(&self.adjacency[1].starts),
            self.unless_derived(&self.adjacency[1].items),
            self.edge_table.extents.raw(),
            self.edge_table.chunks.raw(),
            self.edge_table.bytes.raw(),
            self.packed_sources.raw(),
        ]
    }

    /// Its size in a checkpoint.
    pub fn bytes(&self) -> usize {
        self.arrays().iter().map(|it| it.0.len()).sum()
    }

    /// With the arrays that a compact base derives.
    pub fn open_bytes(&self) -> usize {
        let lists = self.adjacency.iter().chain([&self.members]);
        let items = lists.map(|it| it.starts.len() + it.items.len());
        let derived = (items.sum::<usize>() + self.ends[0].len()) * size_of::<u32>();
        self.bytes() + if self.is_compact() { derived } else { 0 }
    }

    pub fn array_bytes(&self) -> impl Iterator<Item = &[u8]> {
        self.arrays().into_iter().map(|it| it.0)
    }

    /// The reverse of [`Self::array_bytes`].
    pub fn of_arrays(arrays: Vec<Vec<u8>>) -> Option<Self> {
        Arrays::Sent(arrays.into_iter()).open(Sequence(0), &OnceLock::new())
    }

    /// Checks the arrays in files against their checksums once more.
    pub(crate) fn is_still_intact(&self) -> bool {
        let mut blocks = self.arrays().into_iter().filter_map(|it| it.1);
        blocks.all(Block::is_still_intact)
    }

    /// The memory that a checkpoint would free.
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
    /// Branches and past states that open a compact base share them.
    derived: OnceLock<Option<Derived>>,
}

enum Arrays<'a> {
    Stored(std::slice::Iter<'a, Block>),
    /// By another node.
    Sent(std::vec::IntoIter<Vec<u8>>),
}

impl Arrays<'_> {
    fn array<T: bytemuck::Pod>(&mut self) -> Option<Array<T>> {
        match self {
            Self::Stored(blocks) => Array::of_block(blocks.next().inspect(|it| it.expect_scans())?),
            Self::Sent(arrays) => {
                let bytes = arrays.next()?;
                let items = bytes.chunks_exact(size_of::<T>());
                Some(Vec::from_iter(items.map(bytemuck::pod_read_unaligned)).into())
            }
        }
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

    fn open(mut self, built_at: Sequence, derived: &OnceLock<Option<Derived>>) -> Option<Base> {
        let encoded_names = self.array()?;
        let mut base = Base {
            built_at,
            position: 0,
            names: Arc::new(RwLock::new(Names::decode(&encoded_names)?)),
            encoded_names,
            nodes: self.hashes()?,
            other_ends: self.hashes()?,
            label_set_of: self.array()?,
            label_sets: self.array()?,
            members: self.lists()?,
            node_table: self.table()?,
            types: self.array()?,
            type_of_chunk: self.array()?,
            ends: [self.array()?, self.array()?],
            adjacency: [self.lists()?, self.lists()?],
            edge_table: self.table()?,
            packed_sources: self.array()?,
        };
        if base.is_compact() {
            let derive = || {
                let sources = derived::unpack(&base.packed_sources)?;
                let labels = (base.types.len(), &*base.label_set_of, &*base.label_sets);
                Derived::new(
                    labels,
                    (base.vertices() as usize, sources, &base.ends[1]),
                    &NoSpill,
                )
                .ok()
            };
            let derived = derived.get_or_init(derive).clone()?;
            (base.members, base.ends[0], base.adjacency) =
                (derived.members, derived.sources, derived.adjacency);
        }
        Some(base)
    }
}

impl StoredBase {
    pub fn load(reader: &mut Reader<'_>, built_at: Sequence) -> io::Result<Self> {
        let blocks = (0..ARRAYS)
            .map(|_| reader.block())
            .collect::<io::Result<_>>()?;
        Ok(Self {
            built_at,
            blocks,
            derived: OnceLock::new(),
        })
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        self.blocks.iter().try_for_each(|block| writer.reuse(block))
    }

    pub fn bytes(&self) -> usize {
        self.blocks.iter().map(Block::len).sum()
    }

    /// As [`Self::open`], if `saved` is the base that was written. Derives nothing again.
    pub fn reopen(&self, saved: &Base) -> Option<Base> {
        if saved.is_compact() {
            self.derived.get_or_init(|| Some(Derived::of(saved)));
        }
        self.open()
    }

    /// Verifies all arrays. `None` if one is damaged.
    pub fn open(&self) -> Option<Base> {
        Arrays::Stored(self.blocks.iter()).open(self.built_at, &self.derived)
    }
}

/// The labels that begin at a position of [`Base::label_sets`].
#[inline(always)]
pub fn label_set(sets: &[u32], position: u32) -> &[u32] {
    let set = &sets[position as usize..];
    &set[1..1 + set[0] as usize]
}
