//! Memory of one running query, by vertex number. Zero where nothing happened, so that it can be
//! handed to the next query after what was touched is put back to zero.

use std::ops::Range;

use crate::kernel::prefetch;
use crate::types::MemoryHash;

/// Vertices in one word of marks.
pub(super) const BLOCK: usize = u64::BITS as usize;
/// Amounts that an [`Adder`] holds back.
const DELAY: usize = 32;

/// A memory, its vertex, and the amount that it sends.
pub(super) type Sender = (MemoryHash, u32, u64);

/// How the vertices with arrivals are found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Found {
    /// They are in `touched`, once each.
    #[default]
    Listed,
    /// Their bits are set in `marks`.
    Marked,
    /// By looking at all amounts.
    Dense,
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Scratch {
    /// What has arrived for the next hop; 0 is nothing.
    pub(super) next: Vec<u64>,
    /// What counted so far; 0 is: never activated.
    pub(super) total: Vec<u64>,
    /// One more than the last hop in which the vertex sent; empty unless `keeps_sent`.
    pub(super) last_sent: Vec<u8>,
    /// A rule asks when a vertex has sent.
    pub(super) keeps_sent: bool,
    pub(super) found: Found,
    /// Empty unless [`Found::Listed`].
    pub(super) touched: Vec<u32>,
    /// Zero unless [`Found::Marked`].
    marks: Vec<u64>,
    /// Vertices that counted, once each.
    pub(super) activated: Vec<u32>,
    /// Vertices with their amounts that send in this hop, over the edges of the projection.
    pub(super) senders: Vec<(u32, u64)>,
    /// Edges of these.
    pub(super) expected: u64,
    /// Those that send over edges which have to be read.
    pub(super) others: Vec<Sender>,
}

/// Amounts by vertex, and a bit for each that is above 0. The bits fit in a cache, while the amounts do not.
pub(super) struct Marked<'a> {
    amounts: &'a mut [u64],
    marks: &'a mut [u64],
}

impl<'a> Marked<'a> {
    /// The marked ones among these vertices of a block. Their amounts are on their way into the cache.
    #[inline]
    pub(super) fn among(&self, block: usize, bits: u64) -> impl Iterator<Item = u32> {
        let marked = vertices_of((block, self.marks[block] & bits));
        marked.inspect(|vertex| prefetch(&self.amounts[*vertex as usize]))
    }

    #[inline]
    pub(super) fn put(&mut self, vertex: u32, amount: u64) {
        let held = &mut self.amounts[vertex as usize];
        *held = held.saturating_add(amount);
        self.marks[vertex as usize / BLOCK] |= u64::from(amount > 0) << (vertex % u64::BITS);
    }

    #[inline]
    pub(super) fn take(&mut self, vertex: u32) -> u64 {
        self.marks[vertex as usize / BLOCK] &= !bit_of(vertex);
        std::mem::take(&mut self.amounts[vertex as usize])
    }

    pub(super) fn adder(self) -> Adder<'a> {
        Adder {
            marked: self,
            waiting: [(0, 0); DELAY],
            count: 0,
        }
    }
}

/// Puts in many amounts, each only after its place has been fetched from memory, and the last ones when it is dropped.
pub(super) struct Adder<'a> {
    marked: Marked<'a>,
    waiting: [(u32, u64); DELAY],
    count: usize,
}

impl Adder<'_> {
    #[inline]
    pub(super) fn put(&mut self, vertex: u32, amount: u64) {
        prefetch(&self.marked.amounts[vertex as usize]);
        let due = std::mem::replace(&mut self.waiting[self.count % DELAY], (vertex, amount));
        self.count += 1;
        self.marked.put(due.0, due.1);
    }
}

impl Drop for Adder<'_> {
    fn drop(&mut self) {
        for (vertex, amount) in self.waiting.into_iter().take(self.count) {
            self.marked.put(vertex, amount);
        }
    }
}

impl Scratch {
    pub(super) fn new(vertices: usize) -> Self {
        Self {
            next: vec![0; vertices],
            total: vec![0; vertices],
            marks: vec![0; vertices.div_ceil(BLOCK)],
            ..Self::default()
        }
    }

    /// Makes room for vertices up to `len`.
    pub(super) fn grow(&mut self, len: usize) {
        self.next.resize(len, 0);
        self.total.resize(len, 0);
        self.marks.resize(len.div_ceil(BLOCK), 0);
        if self.keeps_sent {
            self.last_sent.resize(len, 0);
        }
    }

    pub(super) fn blocks(&self) -> Range<usize> {
        0..self.next.len().div_ceil(BLOCK)
    }

    /// The vertices of a block that have arrivals, found by looking at their amounts.
    #[inline]
    pub(super) fn reached_in(&self, block: usize) -> impl Iterator<Item = u32> + use<> {
        vertices_of((block, self.bits_of(block)))
    }

    /// A branch for each vertex would be mispredicted often.
    #[inline]
    fn bits_of(&self, block: usize) -> u64 {
        let first = block * BLOCK;
        let amounts = &self.next[first..self.next.len().min(first + BLOCK)];
        let bit = |bits: u64, amount: &u64| bits << 1 | u64::from(*amount > 0);
        amounts.iter().rev().fold(0, bit)
    }

    /// Changes to [`Found::Marked`].
    pub(super) fn marked(&mut self) -> Marked<'_> {
        if std::mem::replace(&mut self.found, Found::Marked) == Found::Dense {
            for block in self.blocks() {
                self.marks[block] = self.bits_of(block);
            }
        }
        for vertex in self.touched.drain(..) {
            self.marks[vertex as usize / BLOCK] |= bit_of(vertex);
        }
        Marked {
            amounts: &mut self.next,
            marks: &mut self.marks,
        }
    }

    /// Changes from [`Found::Marked`] to a list, which then ascends.
    pub(super) fn list_marked(&mut self) {
        if self.found == Found::Marked {
            for (block, bits) in self.marks.iter_mut().enumerate() {
                (self.touched).extend(vertices_of((block, std::mem::take(bits))));
            }
            self.found = Found::Listed;
        }
    }

    /// Back to zero, for a graph of `vertices`.
    pub(super) fn clean(&mut self, vertices: usize) {
        self.list_marked();
        if std::mem::take(&mut self.found) == Found::Dense {
            self.next.fill(0);
        }
        for vertex in self.touched.drain(..) {
            self.next[vertex as usize] = 0;
        }
        for vertex in self.activated.drain(..) {
            self.total[vertex as usize] = 0;
        }
        self.keeps_sent = false;
        self.last_sent.clear();
        self.senders.clear();
        self.others.clear();
        self.grow(vertices);
    }
}

#[inline]
pub(super) fn bit_of(vertex: u32) -> u64 {
    1 << (vertex % u64::BITS)
}

#[inline]
fn vertices_of((block, mut bits): (usize, u64)) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        let vertex = (bits > 0).then(|| (block * BLOCK) as u32 + bits.trailing_zeros())?;
        bits &= bits - 1;
        Some(vertex)
    })
}
