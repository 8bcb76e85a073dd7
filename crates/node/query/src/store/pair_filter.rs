//! Rules out most pairs of nodes that no relationship joins, while one end of the pairs stays the same.
//!
//! What must hold: it passes every pair that has a relationship.

use engram_core::partition::{JoinedColumns, Name};
use engram_core::planted;
use engram_cypher::store::Direction;

use super::relationships::headings;

/// So many pairs with one end are searched before its neighbours are counted.
const PAIRS_BEFORE_COUNT: planted::Limit = planted::limit(8, 2);
/// Searching for one pair costs about as much as listing so many neighbours.
const NEIGHBORS_PER_PAIR: usize = 8;
/// One in so many other nodes passes by chance.
const BITS_PER_NEIGHBOR: usize = 64;
/// A larger hub gets no filter, since its memory is not charged to the statement.
const NEIGHBORS_MAX: usize = 1 << 14;
/// The filters of a transaction: one for each end of a few expansions.
const FILTERS_MAX: usize = 8;

#[derive(Default)]
pub struct PairFilters(Vec<PairFilter>);

/// For one end of the pairs of one expansion.
pub struct PairFilter {
    way: (Direction, Vec<Name>, usize),
    node: u32,
    /// The pairs in a row that have had `node`, and at how many its neighbours are listed.
    pairs: usize,
    due: usize,
    /// A bit for the hash of each neighbour. Empty until they are listed.
    words: Vec<u64>,
}

impl PairFilters {
    /// Those for the first and for the second end of pairs. `direction` leads from the first to the second.
    pub fn of(&mut self, direction: Direction, types: &[Name]) -> [&mut PairFilter; 2] {
        let is_wanted =
            |it: &PairFilter| (it.way.0, &it.way.1[..], it.way.2) == (direction, types, 0);
        let at = self.0.iter().position(is_wanted).unwrap_or_else(|| {
            self.0.truncate(FILTERS_MAX - 2);
            let ends = [direction, direction.reversed()].into_iter().zip(0..);
            self.0.extend(ends.map(|(direction, end)| PairFilter {
                way: (direction, types.to_vec(), end),
                node: 0,
                pairs: 0,
                due: 0,
                words: Vec::new(),
            }));
            self.0.len() - 2
        });
        let (first, second) = self.0.split_at_mut(at + 1);
        [&mut first[at], &mut second[0]]
    }
}

impl PairFilter {
    /// False only if no relationship joins `node`, which is at this end, and `other`.
    #[inline]
    pub fn passes(&mut self, view: &JoinedColumns, node: u32, other: u32) -> bool {
        if node != self.node {
            (self.node, self.pairs, self.due) = (node, 0, 0);
            self.words.clear();
        }
        if self.words.is_empty() {
            self.pairs += 1;
            if self.pairs >= self.due.max(PAIRS_BEFORE_COUNT.get()) {
                self.fill(view);
            }
            return true;
        }
        let (word, bit) = self.place(other);
        self.words[word] & bit != 0
    }

    #[inline]
    fn place(&self, node: u32) -> (usize, u64) {
        let hash = u64::from(node).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> u32::BITS;
        let word = (hash / u64::from(u64::BITS)) as usize & (self.words.len() - 1);
        (word, 1 << (hash % u64::from(u64::BITS)))
    }

    /// Lists the neighbours, or sets the time at which that pays.
    #[cold]
    fn fill(&mut self, view: &JoinedColumns) {
        let (headings, types) = (headings(self.way.0), &self.way.1);
        let degrees = headings.iter().map(|it| (self.node, *it));
        let degree: usize = degrees
            .map(|it| view.degree_bound(it, types) as usize)
            .sum();
        self.due = match degree {
            ..=NEIGHBORS_MAX => degree / NEIGHBORS_PER_PAIR,
            _ => usize::MAX,
        };
        if self.pairs < self.due {
            return;
        }
        let (mut edges, mut ends) = (Vec::with_capacity(degree), Vec::with_capacity(degree));
        for heading in headings {
            view.edges((self.node, *heading), types, [&mut edges, &mut ends]);
        }
        let words = degree * BITS_PER_NEIGHBOR / u64::BITS as usize;
        self.words.resize(words.next_power_of_two(), 0);
        for end in ends {
            let (word, bit) = self.place(end);
            self.words[word] |= bit;
        }
    }
}
