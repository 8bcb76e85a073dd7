//! The documents that came after the checkpoint, in memory.

use std::collections::{BTreeSet, HashMap};
use std::hash::BuildHasherDefault;

use super::top::List;
use super::{Document, IndexedText, Layer, Posting};
use crate::by_hash::{ByHash, Given};
use crate::planted;
use crate::text::{Term, VectorKey};
use crate::types::MemoryHash;

/// Removed documents that never cause a compaction.
const REMOVED_MIN: planted::Limit = planted::limit(1_024, 4);
/// Memory that a term and a document take beside the postings, in bytes.
const TERM_BYTES: usize = 64;
const DOCUMENT_BYTES: usize = 112;

#[derive(Clone, Default)]
struct Postings {
    /// By ascending document. Those of removed documents stay until the next compaction.
    list: Vec<Posting>,
    live: u32,
}

#[derive(Clone, Default)]
pub struct Recent {
    postings: HashMap<Term, Postings, BuildHasherDefault<Given>>,
    /// By number; `None` once it is removed.
    documents: Vec<Option<Document>>,
    lengths: Vec<u32>,
    numbers: ByHash<u32>,
    vector_keys: BTreeSet<(VectorKey, MemoryHash)>,
    posting_count: usize,
}

impl Recent {
    pub fn insert(&mut self, hash: MemoryHash, indexed: &IndexedText, length: u32) {
        let document = u32::try_from(self.documents.len())
            .unwrap_or_else(|_| panic!("more than 2^32 documents in one partition"));
        for (term, count) in indexed.postings() {
            let postings = self.postings.entry(term).or_default();
            postings.list.push(Posting { document, count });
            postings.live += 1;
            self.posting_count += 1;
        }
        self.documents.push(Some(Document::new(hash, indexed)));
        self.lengths.push(length);
        self.numbers.insert(hash, document);
        (self.vector_keys).extend(indexed.text.vector_key.map(|key| (key, hash)));
    }

    /// Returns the document's length.
    pub fn remove(&mut self, hash: MemoryHash, indexed: &IndexedText) -> Option<u32> {
        let number = self.numbers.remove(&hash)? as usize;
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
        if let Some(key) = self.documents[number].take().and_then(|it| it.key()) {
            self.vector_keys.remove(&(key, hash));
        }
        let length = self.lengths[number];
        if self.documents.len() > 2 * self.numbers.len() + REMOVED_MIN.get() {
            self.compact();
        }
        Some(length)
    }

    /// Drops the removed documents, and numbers the others in their order.
    fn compact(&mut self) {
        let mut next = 0;
        let mut number = |document: &Option<Document>| {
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
        for document in self.numbers.values_mut() {
            *document = renumbered[*document as usize].unwrap_or_default();
        }
        let mut kept = renumbered.iter().map(Option::is_some);
        self.lengths.retain(|_| kept.next() == Some(true));
        self.documents.retain(Option::is_some);
    }

    /// Its documents and postings together.
    pub fn size(&self) -> usize {
        self.numbers.len() + self.posting_count
    }

    pub fn bytes(&self) -> usize {
        self.posting_count * size_of::<Posting>()
            + self.postings.len() * TERM_BYTES
            + self.documents.len() * DOCUMENT_BYTES
    }

    pub(super) fn find(&self, hash: MemoryHash) -> Option<Document> {
        self.document(*self.numbers.get(&hash)?)
    }

    pub fn holders(&self, key: VectorKey) -> impl Iterator<Item = MemoryHash> + '_ {
        let all = (key, MemoryHash([0; 16]))..=(key, MemoryHash([u8::MAX; 16]));
        self.vector_keys.range(all).map(|(_, it)| *it)
    }

    pub fn frequency(&self, term: Term) -> u64 {
        self.postings.get(&term).map_or(0, |it| u64::from(it.live))
    }
}

impl Layer for Recent {
    fn document(&self, number: u32) -> Option<Document> {
        self.documents[number as usize]
    }

    fn number(&self, hash: MemoryHash) -> Option<u32> {
        self.numbers.get(&hash).copied()
    }

    fn lengths(&self) -> &[u32] {
        &self.lengths
    }

    fn list(&self, term: Term) -> List<'_> {
        List {
            postings: self.postings.get(&term).map_or(&[], |it| &it.list),
            ..List::default()
        }
    }

    fn lists(&self) -> Vec<(Term, &[Posting])> {
        let lists = self.postings.iter();
        lists.map(|(term, it)| (*term, &it.list[..])).collect()
    }
}
