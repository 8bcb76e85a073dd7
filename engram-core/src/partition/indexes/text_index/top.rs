//! The documents with the best scores, by block-max MaxScore.
//!
//! Documents are taken a window at a time. The terms whose greatest scores in the window cannot together reach the
//! results are not read; they are only looked up for the documents that the other terms bring near enough. A score is
//! always summed in the query's order of terms, so it has the same bits whatever was skipped.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use bytemuck::{Pod, Zeroable};

use super::{Layer, Posting};
use crate::checkpoint::scaled;
use crate::planted::Limit;
use crate::storage::StorageError;
use crate::text::{KeywordQuery, Scorer};
use crate::types::MemoryHash;

/// Documents whose scores are added up together; their sums fit the first-level cache.
const WINDOW: Limit = scaled(2_048, 64);
/// Postings under one bound.
pub const BLOCK_POSTINGS: Limit = scaled(128, 8);
/// Bounds are multiplied by this, which is far more than rounding can add to a sum.
const SLACK: f64 = 1.0 + 1e-9;

/// What no posting of a block exceeds. Most terms occur once, so those postings have a bound of their own.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
pub struct Bound {
    shortest_of_single: u32,
    shortest_of_repeated: u32,
    greatest_count: u32,
}

impl Bound {
    pub(super) fn of(postings: &[Posting], lengths: &[u32]) -> Self {
        let shortest = |is_single: bool| {
            let postings = postings
                .iter()
                .filter(|it| ({ it.count } <= 1) == is_single);
            let lengths = postings.map(|it| lengths[it.document as usize]);
            lengths.min().unwrap_or(u32::MAX)
        };
        Self {
            shortest_of_single: shortest(true),
            shortest_of_repeated: shortest(false),
            greatest_count: postings
                .iter()
                .map(|it| it.count)
                .max()
                .unwrap_or_default()
                .into(),
        }
    }

    fn score(&self, scorer: Scorer, weight: f64) -> f64 {
        let single = scorer.score(weight, 1, self.shortest_of_single);
        single.max(scorer.score(
            weight,
            self.greatest_count as u16,
            self.shortest_of_repeated,
        ))
    }
}

/// The postings of one term, by ascending document.
#[derive(Clone, Copy, Default)]
pub struct List<'a> {
    pub(super) postings: &'a [Posting],
    /// None for a list in memory.
    pub bounds: &'a [Bound],
    /// The position of the first posting among those under `bounds`.
    pub offset: usize,
}

/// A term's postings in one window.
struct Share<'a> {
    postings: &'a [Posting],
    weight: f64,
    /// No posting scores more.
    bound: f64,
    is_skipped: bool,
}

impl<'a> List<'a> {
    /// Takes the postings of the documents below `end`.
    fn take(&mut self, end: usize, (scorer, weight): (Scorer, f64)) -> Share<'a> {
        let count = self.postings[..self.postings.len().min(WINDOW.get())]
            .partition_point(|posting| (posting.document as usize) < end);
        let blocks = self.offset / BLOCK_POSTINGS.get()
            ..(self.offset + count).div_ceil(BLOCK_POSTINGS.get());
        let bound = match self.bounds.get(blocks) {
            _ if count == 0 => 0.0,
            Some(bounds) => bounds
                .iter()
                .map(|it| it.score(scorer, weight))
                .fold(0.0, f64::max),
            None => weight.max(0.0),
        };
        let (postings, rest) = self.postings.split_at(count);
        (self.postings, self.offset) = (rest, self.offset + count);
        Share {
            postings,
            weight,
            bound,
            is_skipped: false,
        }
    }
}

/// Keeps the best documents. A pack breaks ties only at the end, because each hash costs it a read.
pub trait Hits {
    type Error;

    /// A lower score is no result. It is positive.
    fn floor(&self) -> f64;

    fn offer(&mut self, document: u32, score: f64) -> Result<(), Self::Error>;
}

/// Scores the postings of a partition or a pack.
pub struct Ranker<'a> {
    query: &'a KeywordQuery,
    /// By document of the window; zero between windows.
    sums: Vec<f64>,
}

impl<'a> Ranker<'a> {
    #[must_use]
    pub fn new(query: &'a KeywordQuery) -> Self {
        let sums = vec![0.0; WINDOW.get()];
        Self { query, sums }
    }

    /// Offers the documents that reach the floor. `lists` has the ascending postings of each term of the query, and
    /// `lengths` covers their documents.
    ///
    /// # Errors
    /// Those of `hits`.
    pub fn rank<H: Hits>(
        &mut self,
        lists: &[Vec<Posting>],
        lengths: &[u32],
        hits: &mut H,
    ) -> Result<(), H::Error> {
        let lists = lists.iter().map(|postings| List {
            postings,
            ..List::default()
        });
        self.search(lists, lengths, hits)
    }

    fn search<'l, H: Hits>(
        &mut self,
        lists: impl Iterator<Item = List<'l>>,
        lengths: &[u32],
        hits: &mut H,
    ) -> Result<(), H::Error> {
        let scorer = self.query.scorer();
        let mut lists = Vec::from_iter(lists.zip(self.query.terms.iter().map(|it| it.1)));
        let (mut shares, mut order) = (Vec::new(), Vec::new());
        loop {
            let heads = lists.iter().filter_map(|(list, _)| list.postings.first());
            let Some(start) = heads.map(|posting| posting.document as usize).min() else {
                return Ok(());
            };
            shares.clear();
            let each = lists
                .iter_mut()
                .map(|(list, weight)| list.take(start + WINDOW.get(), (scorer, *weight)));
            shares.extend(each.filter(|share| !share.postings.is_empty()));
            let skipped = Self::skip(hits.floor(), &mut shares, &mut order);
            self.score_window(hits, (start, lengths), &shares, skipped)?;
        }
    }

    /// Marks the terms that cannot make a result by themselves, and returns what they can add at most.
    fn skip(floor: f64, shares: &mut [Share<'_>], order: &mut Vec<usize>) -> Option<f64> {
        order.clear();
        order.extend(0..shares.len());
        order.sort_unstable_by(|one, other| shares[*one].bound.total_cmp(&shares[*other].bound));
        let mut skipped = None;
        for place in order {
            let sum = skipped.unwrap_or(0.0) + shares[*place].bound;
            if sum * SLACK >= floor {
                break;
            }
            (shares[*place].is_skipped, skipped) = (true, Some(sum));
        }
        skipped
    }

    fn score_window<H: Hits>(
        &mut self,
        hits: &mut H,
        (start, lengths): (usize, &[u32]),
        shares: &[Share<'_>],
        skipped: Option<f64>,
    ) -> Result<(), H::Error> {
        let scorer = self.query.scorer();
        let part = |share: &Share<'_>, posting: &Posting| {
            scorer.score(
                share.weight,
                posting.count,
                lengths[posting.document as usize],
            )
        };
        let read = || shares.iter().filter(|share| !share.is_skipped);
        for share in read() {
            for posting in share.postings {
                self.sums[posting.document as usize - start] += part(share, posting);
            }
        }
        let whole = |document: u32| {
            let parts = shares.iter().filter_map(|share| {
                let at = share
                    .postings
                    .binary_search_by_key(&document, |it| it.document);
                Some(part(share, &share.postings[at.ok()?]))
            });
            parts.fold(0.0, |sum, part| sum + part)
        };
        let mut floor = hits.floor();
        for document in read()
            .flat_map(|share| share.postings)
            .map(|it| it.document)
        {
            let sum = std::mem::take(&mut self.sums[document as usize - start]);
            let score = match skipped {
                // Zero: an earlier term has brought it here.
                Some(most) if sum != 0.0 && (sum + most) * SLACK >= floor => whole(document),
                Some(_) => continue,
                None => sum,
            };
            if score >= floor {
                hits.offer(document, score)?;
                floor = hits.floor();
            }
        }
        Ok(())
    }
}

type Accept<'a> = &'a dyn Fn(MemoryHash) -> Result<bool, StorageError>;

/// The best memories of the layers that were searched.
pub struct Top<'a> {
    ranker: Ranker<'a>,
    kept: Kept<'a>,
}

struct Kept<'a> {
    limit: usize,
    accept: Accept<'a>,
    /// Positive floats are ordered like their bits. The worst is on top.
    best: BinaryHeap<(Reverse<u64>, MemoryHash)>,
    floor: f64,
}

struct LayerHits<'a, 'b, L>(&'a L, &'a mut Kept<'b>);

impl<L: Layer> Hits for LayerHits<'_, '_, L> {
    type Error = StorageError;

    fn floor(&self) -> f64 {
        self.1.floor
    }

    fn offer(&mut self, number: u32, score: f64) -> Result<(), StorageError> {
        (self.0.document(number)).map_or(Ok(()), |it| self.1.offer(MemoryHash(it.hash), score))
    }
}

impl Kept<'_> {
    fn offer(&mut self, hash: MemoryHash, score: f64) -> Result<(), StorageError> {
        if (self.accept)(hash)? {
            self.best.push((Reverse(score.to_bits()), hash));
        }
        if self.best.len() > self.limit {
            self.best.pop();
        }
        if self.best.len() == self.limit {
            self.floor = self
                .best
                .peek()
                .map_or(f64::MAX, |it| f64::from_bits(it.0.0));
        }
        Ok(())
    }
}

impl<'a> Top<'a> {
    pub fn new(query: &'a KeywordQuery, limit: usize, accept: Accept<'a>) -> Self {
        Self {
            ranker: Ranker::new(query),
            kept: Kept {
                limit,
                accept,
                best: BinaryHeap::new(),
                floor: f64::MIN_POSITIVE,
            },
        }
    }

    pub(super) fn search(&mut self, layer: &impl Layer) -> Result<(), StorageError> {
        let (query, lengths) = (self.ranker.query, layer.lengths());
        // They are missing if the file is damaged.
        let terms = query.terms.iter().filter(|_| !lengths.is_empty());
        let lists = terms.map(|(term, _)| layer.list(*term));
        (self.ranker).search(lists, lengths, &mut LayerHits(layer, &mut self.kept))
    }

    /// Best first; equal scores are ordered by hash.
    pub fn finish(self) -> Vec<(MemoryHash, f64)> {
        let best = self.kept.best.into_sorted_vec().into_iter();
        best.map(|(score, hash)| (hash, f64::from_bits(score.0)))
            .collect()
    }
}
