//! The keyword index and the keys of the embedding cache.
//!
//! Like the attribute index it lives in memory: it is read from the terms in the memory records when
//! the partition opens, and follows every applied command (ADR 0024). It also holds the forms of the
//! words with punctuation, which it derives from the contents (ADR 0038).

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap};
use std::hash::BuildHasherDefault;

use super::record::MemoryRecord;
use crate::planted;
use crate::storage::StorageError;
use crate::text::{
    KeywordQuery, MemoryText, NAME_LABEL, Statistics, Term, Terms, VectorKey, forms,
};
use crate::types::MemoryHash;

/// Documents whose scores are added up together; their sums fit the first-level cache.
const WINDOW: usize = 2_048;
/// Removed documents that never cause a compaction.
const REMOVED_MIN: usize = planted::bound(1_024, 4);
/// Memory that a term and a document take beside the postings, in bytes.
const TERM_BYTES: usize = 64;
const DOCUMENT_BYTES: usize = 96;

/// Has no random seed, and its order is never observed.
type ByHash<K, V> = HashMap<K, V, BuildHasherDefault<seahash::SeaHasher>>;

/// The parts of a memory that the index holds.
#[derive(Clone, Debug, PartialEq)]
pub struct IndexedText {
    text: MemoryText,
    forms: Terms,
    is_name: bool,
}

/// What an [`IndexedText`] is made of: the terms, the content, and whether the memory is a name.
fn source(record: &MemoryRecord) -> Option<(&MemoryText, &str, bool)> {
    let is_name = record.memory.labels.contains(NAME_LABEL);
    Some((record.text.as_ref()?, &record.memory.content, is_name))
}

impl IndexedText {
    pub fn of(record: &MemoryRecord) -> Option<Self> {
        let (text, content, is_name) = source(record)?;
        Some(Self {
            text: text.clone(),
            forms: forms(if is_name { "" } else { content }),
            is_name,
        })
    }

    fn postings(&self) -> impl Iterator<Item = (Term, u16)> + '_ {
        self.text.terms.iter().chain(self.forms.iter())
    }
}

/// A memory with terms is written or removed.
#[derive(Clone, Debug)]
pub struct TextChange {
    pub hash: MemoryHash,
    pub before: Option<IndexedText>,
    pub after: Option<IndexedText>,
}

impl TextChange {
    /// `None` if the index stays as it is.
    pub fn between(
        hash: MemoryHash,
        before: Option<&MemoryRecord>,
        after: Option<&MemoryRecord>,
    ) -> Option<Self> {
        (before.and_then(source) != after.and_then(source)).then(|| Self {
            hash,
            before: before.and_then(IndexedText::of),
            after: after.and_then(IndexedText::of),
        })
    }
}

#[derive(Clone, Copy)]
struct Posting {
    document: u32,
    count: u16,
}

#[derive(Default)]
struct Postings {
    /// By ascending document. Those of removed documents stay until the next compaction.
    list: Vec<Posting>,
    live: u32,
}

#[derive(Default)]
pub struct TextIndex {
    postings: ByHash<Term, Postings>,
    /// The memory of each document number; `None` once it is removed.
    documents: Vec<Option<MemoryHash>>,
    lengths: Vec<u32>,
    /// The document number of each memory, and whether it is a name.
    numbers: ByHash<MemoryHash, (u32, bool)>,
    vector_keys: BTreeSet<(VectorKey, MemoryHash)>,
    with_terms: u64,
    total_length: u64,
    posting_count: usize,
}

impl TextIndex {
    pub fn is_empty(&self) -> bool {
        self.numbers.is_empty()
    }

    pub fn apply(&mut self, change: &TextChange) {
        let is_rewrite = change.before.is_some() && change.after.is_some();
        if change.before == change.after || is_rewrite && planted!("text-index-keeps-old-terms") {
            return;
        }
        if let Some(before) = &change.before {
            self.remove(change.hash, before);
        }
        if let Some(after) = &change.after {
            self.insert(change.hash, after);
        }
    }

    pub fn insert(&mut self, hash: MemoryHash, indexed: &IndexedText) {
        let IndexedText { text, is_name, .. } = indexed;
        let document = u32::try_from(self.documents.len())
            .unwrap_or_else(|_| panic!("more than 2^32 documents in one partition"));
        for (term, count) in indexed.postings() {
            let postings = self.postings.entry(term).or_default();
            postings.list.push(Posting { document, count });
            postings.live += 1;
            self.posting_count += 1;
        }
        let length = text.terms.length();
        self.documents.push(Some(hash));
        self.lengths.push(length);
        self.numbers.insert(hash, (document, *is_name));
        self.vector_keys
            .extend(text.vector_key.map(|key| (key, hash)));
        self.with_terms += u64::from(length > 0);
        self.total_length += u64::from(length);
    }

    fn remove(&mut self, hash: MemoryHash, indexed: &IndexedText) {
        // A branch lacks what its parent's backfill has indexed since.
        let Some((document, _)) = self.numbers.remove(&hash) else {
            return;
        };
        for (term, _) in indexed.postings() {
            let Some(postings) = self.postings.get_mut(&term) else {
                continue;
            };
            postings.live -= 1;
            if postings.live == 0 {
                self.posting_count -= postings.list.len();
                self.postings.remove(&term);
            }
        }
        if let Some(key) = indexed.text.vector_key {
            self.vector_keys.remove(&(key, hash));
        }
        self.documents[document as usize] = None;
        let length = self.lengths[document as usize];
        self.with_terms -= u64::from(length > 0);
        self.total_length -= u64::from(length);
        if self.documents.len() > 2 * self.numbers.len() + REMOVED_MIN {
            self.compact();
        }
    }

    /// Drops the removed documents, and numbers the others in their order.
    fn compact(&mut self) {
        let mut next = 0;
        let mut number = |document: &Option<MemoryHash>| {
            next += u32::from(document.is_some());
            document.map(|_| next - 1)
        };
        let renumbered: Vec<Option<u32>> = self.documents.iter().map(&mut number).collect();
        self.posting_count = 0;
        for postings in self.postings.values_mut() {
            postings.list.retain_mut(|posting| {
                let number = renumbered[posting.document as usize];
                posting.document = number.unwrap_or_default();
                number.is_some()
            });
            postings.list.shrink_to_fit();
            self.posting_count += postings.list.len();
        }
        for (document, _) in self.numbers.values_mut() {
            *document = renumbered[*document as usize].unwrap_or_default();
        }
        let mut kept = renumbered.iter().map(Option::is_some);
        self.lengths.retain(|_| kept.next() == Some(true));
        self.documents.retain(Option::is_some);
    }

    /// Memories in the index.
    pub fn len(&self) -> usize {
        self.numbers.len()
    }

    pub fn bytes(&self) -> usize {
        self.posting_count * size_of::<Posting>()
            + self.postings.len() * TERM_BYTES
            + self.documents.len() * DOCUMENT_BYTES
    }

    /// `None`: the memory is not in the index.
    pub fn is_name(&self, hash: MemoryHash) -> Option<bool> {
        self.numbers.get(&hash).map(|(_, is_name)| *is_name)
    }

    /// A memory whose vector has this key.
    pub fn holder(&self, key: VectorKey) -> Option<MemoryHash> {
        let first = self.vector_keys.range((key, MemoryHash([0; 16]))..).next();
        first.filter(|(found, _)| *found == key).map(|(_, it)| *it)
    }

    pub fn statistics(&self, terms: &[Term], memories: u64) -> Statistics {
        let frequency = |term| self.postings.get(term).map_or(0, |it| u64::from(it.live));
        Statistics {
            documents: self.with_terms,
            length: self.total_length,
            frequencies: terms.iter().map(frequency).collect(),
            pending: memories.saturating_sub(self.len() as u64),
        }
    }

    /// The best `limit` accepted memories, best first; equal scores are ordered by hash.
    pub fn best(
        &self,
        query: &KeywordQuery,
        limit: usize,
        accept: impl Fn(MemoryHash) -> Result<bool, StorageError>,
    ) -> Result<Vec<(MemoryHash, f64)>, StorageError> {
        // Positive floats are ordered like their bits. The worst is on top.
        let mut best: BinaryHeap<(Reverse<u64>, MemoryHash)> = BinaryHeap::new();
        let mut floor = f64::MIN_POSITIVE;
        self.for_each_window(query, |start, sums| {
            for (document, score) in (start..).zip(sums) {
                if *score < floor {
                    continue;
                }
                if let Some(hash) = self.documents[document]
                    && accept(hash)?
                {
                    best.push((Reverse(score.to_bits()), hash));
                }
                if best.len() > limit {
                    best.pop();
                    floor = best.peek().map_or(f64::MAX, |it| f64::from_bits(it.0.0));
                }
            }
            Ok(())
        })?;
        let best = best.into_sorted_vec().into_iter();
        Ok(Vec::from_iter(
            best.map(|(score, hash)| (hash, f64::from_bits(score.0))),
        ))
    }

    /// Visits the scores of each window of documents in which a term occurs.
    fn for_each_window(
        &self,
        query: &KeywordQuery,
        mut visit: impl FnMut(usize, &[f64]) -> Result<(), StorageError>,
    ) -> Result<(), StorageError> {
        let scorer = query.scorer();
        let list =
            |(term, weight): &(Term, f64)| Some((&self.postings.get(term)?.list[..], *weight));
        let mut lists: Vec<(&[Posting], f64)> = query.terms.iter().filter_map(list).collect();
        let mut sums = vec![0.0; WINDOW];
        loop {
            let heads = lists.iter().filter_map(|(list, _)| list.first());
            let Some(start) = heads.map(|posting| posting.document as usize).min() else {
                return Ok(());
            };
            let mut used = 0;
            for (list, weight) in &mut lists {
                while let Some((posting, rest)) = list.split_first()
                    && let document = posting.document as usize
                    && let Some(sum) = sums.get_mut(document - start)
                {
                    *sum += scorer.score(*weight, posting.count, self.lengths[document]);
                    used = used.max(document - start + 1);
                    *list = rest;
                }
            }
            visit(start, &sums[..used])?;
            sums[..used].fill(0.0);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn indexed(words: &[u8]) -> IndexedText {
        let content: String = words.iter().map(|word| format!("{word} ")).collect();
        let mut text = MemoryText::of(&content);
        text.vector_key = Some(VectorKey::of("model", &content));
        IndexedText {
            text,
            forms: forms("node.js"),
            is_name: false,
        }
    }

    fn hash(number: u16) -> MemoryHash {
        MemoryHash(u128::from(number).to_le_bytes())
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(24))]

        /// Enough writes for several windows and compactions.
        #[test]
        fn the_index_agrees_with_scoring_every_memory(
            writes in prop::collection::vec(
                (0..900_u16, prop::option::weighted(0.8, prop::collection::vec(0..40_u8, 0..6))),
                1..6_000,
            ),
            query in prop::collection::vec(0..45_u8, 1..5),
            limit in 1..30_usize,
        ) {
            let (mut index, mut model) = (TextIndex::default(), BTreeMap::new());
            for (number, words) in writes {
                let (hash, after) = (hash(number), words.as_deref().map(indexed));
                let before = match after.clone() {
                    Some(after) => model.insert(hash, after),
                    None => model.remove(&hash),
                };
                index.apply(&TextChange { hash, before, after });
            }
            let asked: Terms = indexed(&query).text.terms;
            let terms: Vec<Term> = asked.iter().map(|(term, _)| term).collect();
            let statistics = index.statistics(&terms, model.len() as u64);
            let having = |term: &Term| model.values().filter(|it| it.text.terms.count(*term) > 0).count();
            prop_assert_eq!(&statistics.frequencies, &Vec::from_iter(terms.iter().map(|it| having(it) as u64)));
            prop_assert_eq!(statistics.length, model.values().map(|it| u64::from(it.text.terms.length())).sum::<u64>());

            let query = KeywordQuery::weighted(&asked, &statistics);
            let accept = |hash: MemoryHash| !hash.0[0].is_multiple_of(3);
            let scored = model.iter().map(|(hash, it)| (*hash, query.score(&it.text.terms)));
            let mut expected: Vec<_> = scored.filter(|(hash, score)| accept(*hash) && *score > 0.0).collect();
            expected.sort_by(|one, other| other.1.total_cmp(&one.1).then(one.0.cmp(&other.0)));
            expected.truncate(limit);
            prop_assert_eq!(index.best(&query, limit, |hash| Ok(accept(hash))).unwrap(), expected);
        }
    }

    #[test]
    fn a_removed_memory_leaves_no_term_and_no_key() {
        let (mut index, text) = (TextIndex::default(), indexed(&[1, 2]));
        let key = text.text.vector_key.unwrap();
        index.insert(hash(1), &text);
        assert_eq!(index.holder(key), Some(hash(1)));
        index.apply(&TextChange {
            hash: hash(1),
            before: Some(text),
            after: None,
        });
        assert_eq!(index.holder(key), None);
        assert!(index.postings.is_empty() && index.documents == [None]);
    }
}
