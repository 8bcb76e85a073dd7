//! An immutable layer of the keyword index, and the documents that were removed from it since.
//!
//! Terms, memory hashes and vector keys are all hashes, so each is found in a sorted array near where its value says.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use roaring::RoaringBitmap;

use super::top::{BLOCK_POSTINGS, Bound, List};
use super::{Document, IndexedText, Layer, Posting};
use crate::checkpoint::{Block, Reader, Writer};
use crate::text::{Term, VectorKey};
use crate::types::MemoryHash;

#[derive(Clone)]
pub struct Run {
    blocks: Arc<Blocks>,
    removed: Arc<Removed>,
    /// It is in memory, and in no checkpoint yet.
    pub is_resident: bool,
}

struct Blocks {
    documents: Block,
    lengths: Block,
    /// Of [`entry`], ascending.
    by_hash: Block,
    by_key: Block,
    /// Ascending.
    terms: Block,
    /// For each term its first posting, and at last the number of postings.
    starts: Block,
    postings: Block,
    /// One for each [`BLOCK_POSTINGS`] postings.
    bounds: Block,
}

#[derive(Clone, Default)]
struct Removed {
    documents: RoaringBitmap,
    /// How many of them have each term.
    frequencies: BTreeMap<u64, u32>,
}

/// A run while it is filled.
#[derive(Default)]
pub struct NewRun {
    pub(super) documents: Vec<Document>,
    pub lengths: Vec<u32>,
    pub terms: Vec<u64>,
    pub starts: Vec<u64>,
    pub(super) postings: Vec<Posting>,
}

/// The first four bytes of a hash, above a document's number.
fn entry([a, b, c, d, ..]: [u8; 16], document: u32) -> u64 {
    u64::from(u32::from_be_bytes([a, b, c, d])) << 32 | u64::from(document)
}

/// The position of the first item that is not below `value`.
fn first_at_least(sorted: &[u64], value: u64) -> usize {
    let guess = ((u128::from(value) * sorted.len() as u128) >> 64) as usize;
    let (mut low, mut high, mut step) = (guess, guess, 64);
    while low > 0 && sorted[low - 1] >= value {
        (high, low, step) = (low, low.saturating_sub(step), step * 2);
    }
    while high < sorted.len() && sorted[high] < value {
        (low, high, step) = (high, sorted.len().min(high + step), step * 2);
    }
    low + sorted[low..high].partition_point(|item| *item < value)
}

impl NewRun {
    fn entries(&self, hash: fn(&Document) -> Option<[u8; 16]>) -> Vec<u64> {
        let documents = (0..).zip(&self.documents);
        let entries = documents.filter_map(|(number, it)| Some(entry(hash(it)?, number)));
        let mut entries = Vec::from_iter(entries);
        entries.sort_unstable();
        entries
    }

    pub fn finish(self) -> Run {
        let blocks = self.postings.chunks(BLOCK_POSTINGS.get());
        let bounds = Vec::from_iter(blocks.map(|it| Bound::of(it, &self.lengths)));
        Run {
            blocks: Arc::new(Blocks {
                documents: Block::resident(&self.documents),
                lengths: Block::resident(&self.lengths),
                by_hash: Block::resident(&self.entries(|it| Some(it.hash))),
                by_key: Block::resident(&self.entries(|it| Some(it.key()?.0))),
                terms: Block::resident(&self.terms),
                starts: Block::resident(&self.starts),
                postings: Block::resident(&self.postings),
                bounds: Block::resident(&bounds),
            }),
            removed: Arc::default(),
            is_resident: true,
        }
    }
}

impl Removed {
    fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        let mut documents = Vec::new();
        self.documents.serialize_into(&mut documents)?;
        writer.value(&(documents, &self.frequencies));
        Ok(())
    }
}

impl Run {
    fn all_blocks(&self) -> [&Block; 8] {
        let it = &*self.blocks;
        [
            &it.documents,
            &it.lengths,
            &it.by_hash,
            &it.by_key,
            &it.terms,
            &it.starts,
            &it.postings,
            &it.bounds,
        ]
    }

    pub fn save(&self, writer: &mut Writer<'_>) -> io::Result<()> {
        self.removed.save(writer)?;
        self.all_blocks()
            .into_iter()
            .try_for_each(|it| writer.reuse(it))
    }

    pub fn load(reader: &mut Reader<'_>) -> io::Result<Self> {
        let (documents, frequencies): (Vec<u8>, _) = reader.value()?;
        Ok(Self {
            is_resident: false,
            removed: Arc::new(Removed {
                documents: RoaringBitmap::deserialize_from(&documents[..])?,
                frequencies,
            }),
            blocks: Arc::new(Blocks {
                documents: reader.block()?,
                lengths: reader.block()?,
                by_hash: reader.block()?,
                by_key: reader.block()?,
                terms: reader.block()?,
                starts: reader.block()?,
                postings: reader.block()?,
                bounds: reader.block()?,
            }),
        })
    }

    pub fn bytes(&self) -> usize {
        self.all_blocks().into_iter().map(Block::len).sum()
    }

    /// Its documents, and how many of them are removed.
    pub fn counts(&self) -> (usize, usize) {
        let documents = self.blocks.lengths.len() / size_of::<u32>();
        (documents, self.removed.documents.len() as usize)
    }

    /// Its documents and postings together.
    pub fn size(&self) -> usize {
        self.counts().0 + self.blocks.postings.len() / size_of::<Posting>()
    }

    /// The documents that are not removed, and whose entries begin like `hash`.
    fn candidates<'a>(
        &'a self,
        index: &'a Block,
        hash: [u8; 16],
    ) -> impl Iterator<Item = (u32, Document)> + 'a {
        let (entries, first) = (index.all::<u64>(), entry(hash, 0));
        let entries = entries[first_at_least(entries, first)..].iter();
        let numbers = entries.map_while(move |it| u32::try_from(it - first).ok());
        numbers.filter_map(|number| Some((number, self.document(number)?)))
    }

    pub(super) fn find(&self, hash: MemoryHash) -> Option<(u32, Document)> {
        let mut candidates = self.candidates(&self.blocks.by_hash, hash.0);
        candidates.find(|(_, document)| document.hash == hash.0)
    }

    pub fn holders(&self, key: VectorKey) -> impl Iterator<Item = MemoryHash> + '_ {
        let candidates = self.candidates(&self.blocks.by_key, key.0);
        candidates.filter_map(move |(_, it)| (it.key() == Some(key)).then_some(MemoryHash(it.hash)))
    }

    /// Returns the document's length, if it was here.
    pub fn remove(&mut self, hash: MemoryHash, indexed: &IndexedText) -> Option<u32> {
        let (number, _) = self.find(hash)?;
        let length = self.blocks.lengths.item(number as usize)?;
        let removed = Arc::make_mut(&mut self.removed);
        removed.documents.insert(number);
        for (term, _) in indexed.postings() {
            *removed.frequencies.entry(term.0).or_default() += 1;
        }
        Some(length)
    }

    /// Where a term's postings are.
    fn range(&self, term: Term) -> std::ops::Range<usize> {
        let terms = self.blocks.terms.all::<u64>();
        let at = first_at_least(terms, term.0);
        match terms
            .get(at)
            .filter(|it| **it == term.0)
            .map(|_| self.blocks.starts.items::<u64>(at..at + 2))
        {
            Some([start, end]) => *start as usize..*end as usize,
            _ => 0..0,
        }
    }

    pub fn frequency(&self, term: Term) -> u64 {
        let removed = self.removed.frequencies.get(&term.0).copied();
        (self.range(term).len() as u64).saturating_sub(removed.unwrap_or_default().into())
    }
}

impl Layer for Run {
    fn document(&self, number: u32) -> Option<Document> {
        let is_removed = self.removed.documents.contains(number);
        (!is_removed).then(|| self.blocks.documents.item(number as usize))?
    }

    fn number(&self, hash: MemoryHash) -> Option<u32> {
        Some(self.find(hash)?.0)
    }

    fn lengths(&self) -> &[u32] {
        self.blocks.lengths.all()
    }

    fn list(&self, term: Term) -> List<'_> {
        let range = self.range(term);
        let blocks = range.start / BLOCK_POSTINGS.get()..range.end.div_ceil(BLOCK_POSTINGS.get());
        List {
            offset: range.start % BLOCK_POSTINGS.get(),
            bounds: self.blocks.bounds.items(blocks),
            postings: self.blocks.postings.items(range),
        }
    }

    fn lists(&self) -> Vec<(Term, &[Posting])> {
        let (terms, starts) = (
            self.blocks.terms.all::<u64>(),
            self.blocks.starts.all::<u64>(),
        );
        let postings = |ends: &[u64]| {
            self.blocks
                .postings
                .items(ends[0] as usize..ends[1] as usize)
        };
        (terms.iter().copied().map(Term))
            .zip(starts.windows(2).map(postings))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn the_search_is_right_however_the_values_are_spread(
            mut items in prop::collection::vec(any::<u64>(), 0..900),
            value: u64,
            shift in 0..64_u32,
            is_high: bool,
        ) {
            let skew = |it: u64| if is_high { !(it >> shift) } else { it >> shift };
            items.iter_mut().for_each(|it| *it = skew(*it));
            items.sort_unstable();
            for value in items.iter().copied().step_by(50).chain([value, skew(value)]) {
                let expected = items.partition_point(|it| *it < value);
                prop_assert_eq!(super::first_at_least(&items, value), expected);
            }
        }
    }
}
