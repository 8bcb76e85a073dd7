//! The keyword index and the keys of the embedding cache.
//!
//! It is derived from the terms in the memory records, and follows every applied command (ADR 0024). It also holds the
//! forms of the words with punctuation, which it derives from the contents (ADR 0038).
//!
//! Each memory is a document of one layer: of an immutable [`run`], or of the [`recent`] ones.
//! [`build`] and [`merge`] make new runs, and [`top`] finds the best scores. A clone shares all layers.

mod build;
mod merge;
mod recent;
mod run;
mod subset;
#[cfg(test)]
mod tests;
mod top;

use std::sync::Arc;

use bytemuck::{Pod, Zeroable};
use serde::{Deserialize, Serialize};

pub use self::build::TextBuilder;
use self::recent::Recent;
use self::run::Run;
pub use self::top::{Hits, Ranker};
use self::top::{List, Top};
use crate::partition::records::MemoryRecord;
use crate::planted;
use crate::storage::StorageError;
use crate::text::{
    BatchAnalyser, KeywordQuery, MemoryText, NAME_LABEL, Statistics, Term, Terms, VectorKey,
};
use crate::types::MemoryHash;

/// The parts of a memory that the index holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
        Self::analysed(record, &mut BatchAnalyser::default())
    }

    fn analysed(record: &MemoryRecord, analyser: &mut BatchAnalyser) -> Option<Self> {
        let (text, content, is_name) = source(record)?;
        Some(Self::new(text.clone(), content, is_name, analyser))
    }

    fn new(text: MemoryText, content: &str, is_name: bool, analyser: &mut BatchAnalyser) -> Self {
        Self {
            text,
            forms: analyser.forms(if is_name { "" } else { content }),
            is_name,
        }
    }

    pub fn postings(&self) -> impl Iterator<Item = (Term, u16)> + '_ {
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
        Self::in_batch(hash, [before, after], &mut BatchAnalyser::default())
    }

    /// As [`Self::between`], for one of many.
    pub(crate) fn in_batch(
        hash: MemoryHash,
        [before, after]: [Option<&MemoryRecord>; 2],
        analyser: &mut BatchAnalyser,
    ) -> Option<Self> {
        (before.and_then(source) != after.and_then(source)).then(|| Self {
            hash,
            before: before.and_then(|it| IndexedText::analysed(it, analyser)),
            after: after.and_then(|it| IndexedText::analysed(it, analyser)),
        })
    }
}

/// A term's occurrences in one document.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C, packed(2))]
pub struct Posting {
    pub document: u32,
    pub count: u16,
}

/// What the index knows of a memory beside its terms.
#[derive(Clone, Copy, Pod, Zeroable)]
#[repr(C)]
struct Document {
    hash: [u8; 16],
    /// Counts only with [`Self::HAS_KEY`].
    vector_key: [u8; 16],
    flags: u8,
}

impl Document {
    const IS_NAME: u8 = 1;
    const HAS_KEY: u8 = 2;

    fn new(hash: MemoryHash, indexed: &IndexedText) -> Self {
        let key = indexed.text.vector_key;
        Self {
            hash: hash.0,
            vector_key: key.map(|key| key.0).unwrap_or_default(),
            flags: u8::from(indexed.is_name) * Self::IS_NAME
                + u8::from(key.is_some()) * Self::HAS_KEY,
        }
    }

    fn key(&self) -> Option<VectorKey> {
        (self.flags & Self::HAS_KEY != 0).then_some(VectorKey(self.vector_key))
    }
}

/// Documents, numbered from 0, and their postings. Those of removed documents stay until the layer is rewritten.
trait Layer {
    /// `None` once it is removed.
    fn document(&self, number: u32) -> Option<Document>;
    /// `None` for a memory that is not here, or removed.
    fn number(&self, hash: MemoryHash) -> Option<u32>;
    /// Of all documents, in tokens.
    fn lengths(&self) -> &[u32];
    fn list(&self, term: Term) -> List<'_>;
    /// All terms with their postings, in any order.
    fn lists(&self) -> Vec<(Term, &[Posting])>;
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Totals {
    memories: u64,
    with_terms: u64,
    length: u64,
}

impl Totals {
    fn add(&mut self, length: u32) {
        self.memories += 1;
        self.with_terms += u64::from(length > 0);
        self.length += u64::from(length);
    }
}

#[derive(Clone, Default)]
pub struct TextIndex {
    runs: Vec<Run>,
    recent: Arc<Recent>,
    totals: Totals,
}

impl TextIndex {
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
        let length = indexed.text.terms.length();
        Arc::make_mut(&mut self.recent).insert(hash, indexed, length);
        self.totals.add(length);
    }

    fn remove(&mut self, hash: MemoryHash, indexed: &IndexedText) {
        let length = match self.recent.find(hash) {
            Some(_) => Arc::make_mut(&mut self.recent).remove(hash, indexed),
            None => self
                .runs
                .iter_mut()
                .find_map(|run| run.remove(hash, indexed)),
        };
        // A branch lacks what its parent's backfill has indexed since.
        if let Some(length) = length {
            self.totals.memories -= 1;
            self.totals.with_terms -= u64::from(length > 0);
            self.totals.length -= u64::from(length);
        }
    }

    pub fn bytes(&self) -> usize {
        self.recent.bytes() + self.runs.iter().map(Run::bytes).sum::<usize>()
    }

    /// The part of [`Self::bytes`] that is not in a checkpoint.
    pub fn resident_bytes(&self) -> usize {
        let runs = self.runs.iter().filter(|run| run.is_resident);
        self.recent.bytes() + runs.map(Run::bytes).sum::<usize>()
    }

    /// `None`: the memory is not in the index.
    pub fn is_name(&self, hash: MemoryHash) -> Option<bool> {
        let stored = || self.runs.iter().find_map(|run| Some(run.find(hash)?.1));
        let document = self.recent.find(hash).or_else(stored)?;
        Some(document.flags & Document::IS_NAME != 0)
    }

    /// The memories whose vector has this key.
    pub fn holders(&self, key: VectorKey) -> impl Iterator<Item = MemoryHash> + '_ {
        let stored = self.runs.iter().flat_map(move |run| run.holders(key));
        self.recent.holders(key).chain(stored)
    }

    pub fn statistics(&self, terms: &[Term], memories: u64) -> Statistics {
        let frequency = |term: &Term| {
            let stored = self.runs.iter().map(|run| run.frequency(*term));
            self.recent.frequency(*term) + stored.sum::<u64>()
        };
        Statistics {
            documents: self.totals.with_terms,
            length: self.totals.length,
            frequencies: terms.iter().map(frequency).collect(),
            pending: memories.saturating_sub(self.totals.memories),
        }
    }

    /// The best `limit` accepted memories, best first; equal scores are ordered by hash.
    pub fn best(
        &self,
        query: &KeywordQuery,
        limit: usize,
        accept: impl Fn(MemoryHash) -> Result<bool, StorageError>,
    ) -> Result<Vec<(MemoryHash, f64)>, StorageError> {
        let mut top = Top::new(query, limit, &accept);
        for run in &self.runs {
            top.search(run)?;
        }
        top.search(&*self.recent)?;
        Ok(top.finish())
    }
}
