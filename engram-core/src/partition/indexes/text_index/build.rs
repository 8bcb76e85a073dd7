//! Builds the keyword index of all records. Sorting the postings avoids a lookup for each, and a list for each term.

use std::mem::take;

use super::merge::MERGED_SIZE_MAX;
use super::run::NewRun;
use super::{Document, IndexedText, Posting, TextIndex};
use crate::partition::records::borrowed::BorrowedMemory;
use crate::storage::StorageError;
use crate::text::{BatchAnalyser, NAME_LABEL, Term};
use crate::types::MemoryHash;

const BUCKETS: usize = 512;

/// Ascends with the term. All forms begin with the byte 255, so their second byte spreads them.
fn bucket_of(term: Term) -> usize {
    match term.0.to_be_bytes() {
        [u8::MAX, second, ..] => BUCKETS / 2 + usize::from(second),
        [first, ..] => usize::from(first),
    }
}

#[derive(Default)]
pub struct TextBuilder {
    index: TextIndex,
    analyser: BatchAnalyser,
    run: NewRun,
    /// The postings of `run`, in parts that fit the processor's cache.
    buckets: Vec<Vec<(Term, Posting)>>,
    posting_count: usize,
}

impl TextBuilder {
    pub fn add(
        &mut self,
        hash: MemoryHash,
        memory: &BorrowedMemory<'_>,
    ) -> Result<(), StorageError> {
        if let Some(text) = memory.text()? {
            let is_name = memory.fields.labels.contains(&NAME_LABEL);
            let indexed = IndexedText::new(text, memory.content, is_name, &mut self.analyser);
            self.insert(hash, &indexed);
        }
        Ok(())
    }

    pub(super) fn insert(&mut self, hash: MemoryHash, indexed: &IndexedText) {
        let (document, length) = (self.run.documents.len() as u32, indexed.text.terms.length());
        self.buckets.resize_with(BUCKETS, Vec::new);
        for (term, count) in indexed.postings() {
            self.buckets[bucket_of(term)].push((term, Posting { document, count }));
            self.posting_count += 1;
        }
        self.run.documents.push(Document::new(hash, indexed));
        self.run.lengths.push(length);
        self.index.totals.add(length);
        if self.run.documents.len() + self.posting_count >= MERGED_SIZE_MAX.get() {
            self.end_run();
        }
    }

    fn end_run(&mut self) {
        let mut run = take(&mut self.run);
        run.postings.reserve_exact(take(&mut self.posting_count));
        for mut bucket in take(&mut self.buckets) {
            // The sort is stable, so the documents of a term stay in order.
            bucket.sort_by_key(|(term, _)| *term);
            for (term, posting) in bucket {
                if run.terms.last() != Some(&term.0) {
                    run.terms.push(term.0);
                    run.starts.push(run.postings.len() as u64);
                }
                run.postings.push(posting);
            }
        }
        run.starts.push(run.postings.len() as u64);
        self.index.runs.push(run.finish());
    }

    pub fn finish(mut self) -> TextIndex {
        if !self.run.documents.is_empty() {
            self.end_run();
        }
        self.index
    }
}
