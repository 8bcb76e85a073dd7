//! The numbers that other partitions' arrays give to the targets of this partition's edges (ADR 0069).
//!
//! Dictionaries belong to one [`Projection`] and end with it. A dictionary is learned page by page, each time that
//! arrivals by hash have cost about as much as the next page will.
//!
//! What must hold: a dictionary is used only for arrays with its [`Numbering`].

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::numbered::Numbered;
use super::projection::Projection;
use super::scratch::{BLOCK, Marked, bit_of};
use crate::limits::HASH_SLOTS;
use crate::planted;
use crate::types::SlotRange;

/// Hashes whose numbers a node asks for in one spread.
pub(super) const ASKED_HASHES_MAX: planted::Limit =
    planted::limit(if cfg!(test) { 6 } else { 1 << 18 }, 8);
/// Dictionaries for one other partition, whose replicas can differ in their numbering.
const NUMBERINGS_MAX: usize = 3;
/// Entries of a page that cost about as much as one arrival by hash. Their hashes ascend, so their lookups hit the cache.
const ENTRIES_PER_ARRIVAL: u64 = 4;
/// Arrivals that are gathered before they are encoded, at least.
const CHUNK: usize = 256;

/// A digest of the vertices of a projection. Arrays with the same digest give each memory the same number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Numbering([u8; 16]);

impl Numbering {
    pub fn of(names: &[[u8; 16]]) -> Self {
        let digest = blake3::hash(names.as_flattened());
        Self(std::array::from_fn(|at| digest.as_bytes()[at]))
    }
}

/// Vertices here with their numbers there. Both ascend, since both are in the order of hashes.
///
/// The vertices are bits, like the marks of a hop, so that a hop passes over those that it has not reached by the word.
#[derive(Default)]
struct Page {
    /// The blocks that have any of the vertices, and the bits of these.
    blocks: Vec<u32>,
    bits: Vec<u64>,
    numbers: Vec<u32>,
}

impl Page {
    fn new(entries: impl Iterator<Item = (u32, u32)>) -> Self {
        let mut page = Self::default();
        for (vertex, number) in entries {
            let block = vertex / BLOCK as u32;
            match page.bits.last_mut() {
                Some(bits) if page.blocks.last() == Some(&block) => *bits |= bit_of(vertex),
                _ => {
                    page.blocks.push(block);
                    page.bits.push(bit_of(vertex));
                }
            }
            page.numbers.push(number);
        }
        page.blocks.shrink_to_fit();
        page.bits.shrink_to_fit();
        page.numbers.shrink_to_fit();
        page
    }
}

#[derive(Clone)]
pub(super) struct Dictionary {
    pub numbering: Numbering,
    pages: Vec<Arc<Page>>,
    /// The pages cover the vertices below this one.
    covered: u32,
    /// Arrivals that went by hash since a page was last asked for.
    named: u64,
}

impl Dictionary {
    /// Takes the amounts of its vertices out of `amounts`.
    pub fn take(&self, amounts: &mut Marked<'_>) -> Numbered {
        let (mut numbered, mut gathered) = (Numbered::default(), [(0, 0); CHUNK + BLOCK]);
        let keeps = planted!("spread-numbered-and-named");
        let mut encode = |amounts: &mut Marked<'_>, reached: &[(u32, u32)]| {
            for (arrival, &(vertex, number)) in gathered.iter_mut().zip(reached) {
                *arrival = (number, amounts.take(vertex));
                if keeps {
                    amounts.put(vertex, arrival.1);
                }
            }
            numbered.extend(&gathered[..reached.len()]);
        };
        let (mut reached, mut len) = ([(0, 0); CHUNK + BLOCK], 0);
        for page in &self.pages {
            let mut first = 0;
            for (&block, &bits) in page.blocks.iter().zip(&page.bits) {
                for vertex in amounts.among(block as usize, bits) {
                    let before = (bits & (bit_of(vertex) - 1)).count_ones();
                    reached[len] = (vertex, page.numbers[first + before as usize]);
                    len += 1;
                }
                first += bits.count_ones() as usize;
                if len >= CHUNK {
                    encode(amounts, &reached[..std::mem::take(&mut len)]);
                }
            }
        }
        encode(amounts, &reached[..len]);
        numbered
    }

    fn is_due(&self, graph: &Projection, slots: SlotRange) -> bool {
        let left = u64::from(graph.vertices() - self.covered);
        let expected = left * u64::from(slots.end - slots.start) / u64::from(HASH_SLOTS);
        left > 0 && self.named > expected.min(ASKED_HASHES_MAX.get() as u64) / ENTRIES_PER_ARRIVAL
    }
}

/// A page whose numbers have been asked for.
pub(super) struct OpenPage {
    slots: SlotRange,
    range: Range<u32>,
    /// Those of the range that belong to the slots.
    pub vertices: Vec<u32>,
}

/// By the slots of the other partition. The dictionary that was used last comes last.
#[derive(Default)]
pub(super) struct Dictionaries(Mutex<BTreeMap<(u16, u16), Vec<Dictionary>>>);

impl Projection {
    /// Changes the dictionary for this partition and numbering, which begins empty.
    fn with_dictionary<T>(
        &self,
        (slots, numbering): (SlotRange, Numbering),
        change: impl FnOnce(&mut Dictionary) -> T,
    ) -> T {
        let (mut all, key) = (self.dictionaries.0.lock(), (slots.start, slots.end));
        if !all.contains_key(&key) {
            // Those that overlap are of a partition that was split.
            all.retain(|(start, end), _| *end <= slots.start || slots.end <= *start);
        }
        let kept = all.entry(key).or_default();
        let place = kept.iter().position(|it| it.numbering == numbering);
        let empty = || Dictionary {
            numbering,
            pages: Vec::new(),
            covered: 0,
            named: 0,
        };
        let mut dictionary = place.map_or_else(empty, |place| kept.remove(place));
        if kept.len() == NUMBERINGS_MAX {
            kept.remove(0);
        }
        let result = change(&mut dictionary);
        kept.push(dictionary);
        result
    }

    pub(super) fn dictionary(&self, target: (SlotRange, Numbering)) -> Dictionary {
        self.with_dictionary(target, |it| it.clone())
    }

    /// Counts arrivals that a dictionary could have numbered.
    pub(super) fn count_named(&self, target: (SlotRange, Numbering), arrivals: u64) {
        self.with_dictionary(target, |it| it.named = it.named.saturating_add(arrivals));
    }

    /// The slots of the partitions for which a page is due.
    pub(super) fn due_pages(&self) -> Vec<SlotRange> {
        let all = self.dictionaries.0.lock();
        let due = all.iter().filter_map(|(&(start, end), kept)| {
            let slots = SlotRange { start, end };
            kept.last()?.is_due(self, slots).then_some(slots)
        });
        due.collect()
    }

    /// The page that is due for these slots, with at most `vertices_max` vertices. Only one caller gets it.
    pub(super) fn open_page(&self, slots: SlotRange, vertices_max: usize) -> Option<OpenPage> {
        let first = {
            let mut all = self.dictionaries.0.lock();
            let dictionary = all.get_mut(&(slots.start, slots.end))?.last_mut()?;
            if vertices_max == 0 || !dictionary.is_due(self, slots) {
                return None;
            }
            dictionary.named = 0;
            dictionary.covered
        };
        let mut theirs = (first..self.vertices())
            .filter(|vertex| self.slot(*vertex).is_some_and(|slot| slots.contains(slot)));
        let vertices = theirs.by_ref().take(vertices_max).collect();
        Some(OpenPage {
            slots,
            range: first..theirs.next().unwrap_or(self.vertices()),
            vertices,
        })
    }

    /// Keeps the answer, unless it does not fit the page or the page does not continue the dictionary.
    pub(super) fn close_page(
        &self,
        page: &OpenPage,
        numbering: Numbering,
        numbers: &[Option<u32>],
    ) {
        if numbers.len() != page.vertices.len() || !numbers.iter().flatten().is_sorted() {
            return;
        }
        let entries = page.vertices.iter().zip(numbers);
        let entries = Page::new(entries.filter_map(|(vertex, number)| Some((*vertex, (*number)?))));
        self.with_dictionary((page.slots, numbering), |dictionary| {
            let last = dictionary.pages.last().and_then(|it| it.numbers.last());
            let ascends = last.zip(entries.numbers.first()).is_none_or(|(a, b)| a < b);
            if dictionary.covered == page.range.start && ascends {
                dictionary.covered = page.range.end;
                (dictionary.pages).extend((!entries.numbers.is_empty()).then(|| Arc::new(entries)));
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, btree_set};
    use proptest::prelude::*;

    use super::*;
    use crate::spread::scratch::Scratch;

    const VERTICES: u32 = 1_500;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn it_takes_the_amounts_of_its_vertices_and_leaves_the_others(
            known in btree_set(0..VERTICES, 0..1_200),
            arrived in btree_map(0..VERTICES, 0..1_000_u64, 0..1_200),
            page_len in 1..700_usize,
        ) {
            let number = |vertex: u32| 3 * vertex + 1;
            let entries = Vec::from_iter(known.iter().map(|it| (*it, number(*it))));
            let page = |entries: &[_]| Arc::new(Page::new(entries.iter().copied()));
            let dictionary = Dictionary {
                numbering: Numbering::of(&[]),
                pages: entries.chunks(page_len).map(page).collect(),
                covered: VERTICES,
                named: 0,
            };
            let mut scratch = Scratch::new(VERTICES as usize);
            let mut adder = scratch.marked().adder();
            for (vertex, amount) in &arrived {
                adder.put(*vertex, *amount);
            }
            drop(adder);

            let mut taken = Vec::new();
            dictionary.take(&mut scratch.marked()).for_each(|number, amount| taken.push((number, amount)));
            scratch.list_marked();
            let left = scratch.touched.iter().map(|it| (*it, scratch.next[*it as usize]));
            let arrived = arrived.into_iter().filter(|(_, amount)| *amount > 0);
            let (theirs, others): (Vec<_>, Vec<_>) = arrived.partition(|it| known.contains(&it.0));
            prop_assert_eq!(taken, Vec::from_iter(theirs.into_iter().map(|it| (number(it.0), it.1))));
            prop_assert_eq!(scratch.next.iter().filter(|it| **it > 0).count(), others.len());
            prop_assert_eq!(Vec::from_iter(left), others);
        }
    }
}
