//! A partition's part of a text search, and its answers for the embedding cache.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::turns::answer_probes;
use super::view::ReadError;
use crate::checkpoint::without_loading;
use crate::filter::Filter;
use crate::partition::indexes::text_index::IndexedText;
use crate::partition::records::read;
use crate::partition::{Partition, Selection};
use crate::scope::Scope;
use crate::text::{KeywordQuery, Statistics, Term, VectorKey};
use crate::types::{Memory, MemoryHash, MemoryId};

/// A memory and how well it matches a question.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Scored {
    pub memory: Memory,
    /// Smaller is nearer; `None` without two vectors to compare.
    pub distance: Option<f32>,
    /// What each term of the question adds to its BM25 score.
    pub terms: Vec<f64>,
    /// The vector that was compared.
    pub embedding: Option<Vec<f32>>,
}

impl Scored {
    #[must_use]
    pub fn new(memory: Memory, distance: Option<f32>, terms: Vec<f64>) -> Self {
        Self {
            memory,
            distance,
            terms,
            embedding: None,
        }
    }
}

impl Partition {
    /// This partition's share of the statistics for these terms.
    #[must_use]
    pub fn keyword_statistics(&self, terms: &[Term]) -> Statistics {
        let published = self.published.read();
        let memories = published.attributes.len() as u64;
        let statistics = self.text.read().statistics(terms, memories);
        answer_probes((&published.attributes, None), terms, statistics)
    }

    /// The statistics of one scope alone.
    ///
    /// # Errors
    /// When an index cannot be read.
    pub fn keyword_statistics_of(
        &self,
        scope: &Scope,
        terms: &[Term],
    ) -> Result<Statistics, ReadError> {
        let (attributes, index) = {
            let published = self.published.read();
            (Arc::clone(&published.attributes), self.text.read())
        };
        let statistics = index.subset(attributes.members(scope)).statistics(terms);
        let statistics = answer_probes((&attributes, Some(scope)), terms, statistics);
        self.health.check()?;
        Ok(statistics)
    }

    /// As [`Self::keyword_statistics`], unless it would wait for a write or read a file. An async task may call it.
    #[must_use]
    pub fn try_keyword_statistics(&self, terms: &[Term]) -> Option<Statistics> {
        let published = self.published.try_read()?;
        let index = self.text.try_read()?;
        let memories = published.attributes.len() as u64;
        let statistics = without_loading(|| {
            let statistics = index.statistics(terms, memories);
            Some(answer_probes(
                (&published.attributes, None),
                terms,
                statistics,
            ))
        })?;
        let is_final = statistics.pending == 0 || self.is_text_prepared.load(Ordering::Acquire);
        (is_final && !self.has_damaged_index()).then_some(statistics)
    }

    /// Gives a branch or a past state, once, the terms that its parent's backfill has stored since it was derived. Call
    /// it before a search by text.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn prepare_text(&self) -> Result<(), ReadError> {
        if self.is_text_prepared.load(Ordering::Acquire) {
            return Ok(());
        }
        if self.keyword_statistics(&[]).pending > 0 {
            let attributes = Arc::clone(&self.published.read().attributes);
            for hash in attributes.in_order(None).map(|row| attributes.hash(row)) {
                let published = self.published.read();
                if self.text.read().is_name(hash).is_none()
                    && let Some(record) = self.view_of(&published).record(hash)?
                    && let Some(indexed) = IndexedText::of(&record)
                    && let mut text = self.text.write()
                    && text.is_name(hash).is_none()
                {
                    text.insert(hash, &indexed);
                }
            }
        }
        self.is_text_prepared.store(true, Ordering::Release);
        Ok(())
    }

    /// The memories with the best BM25 scores, best first.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn keyword_hits(
        &self,
        query: &KeywordQuery,
        limit: usize,
        filter: Option<Filter>,
    ) -> Result<Vec<(MemoryHash, f64)>, ReadError> {
        let (selection, index) = {
            let published = self.published.read();
            let selection = published.selection(&self.view_of(&published), filter);
            (selection, self.text.read())
        };
        let accept = |hash| {
            selection
                .as_ref()
                .map_or(Ok(true), |it| it.has_memory(hash))
        };
        let best = match selection.as_ref().and_then(Selection::members) {
            Some(members) => index.subset(members).best(query, limit, accept)?,
            None => index.best(query, limit, accept)?,
        };
        self.health.check()?;
        Ok(best)
    }

    /// Both scores of those memories that are here and pass the filter. An empty vector is not
    /// compared.
    ///
    /// # Errors
    /// When the vector does not fit the space, or storage cannot be read.
    pub fn scored(
        &self,
        memories: &[MemoryHash],
        (vector, keywords): (&[f32], &KeywordQuery),
        filter: Option<&Filter>,
    ) -> Result<Vec<Scored>, ReadError> {
        let view = self.view();
        let distance = view.distance_from(vector)?;
        let mut scored = Vec::new();
        // The index has the forms, which a record would have to derive from its content again.
        let contributions = (self.text.read())
            .subset(memories.iter().copied())
            .contributions(keywords);
        for hash in memories.iter().copied() {
            let Some(terms) = contributions.get(&hash) else {
                continue;
            };
            let Some(record) = view.visible(hash)? else {
                continue;
            };
            if let Some(filter) = filter
                && !view.record_passes(filter, hash, &record.memory)?
            {
                continue;
            }
            let found = view.found(record, !vector.is_empty())?;
            scored.push(Scored {
                distance: found.embedding.as_deref().map(&distance),
                terms: terms.clone(),
                memory: found.memory,
                embedding: found.embedding,
            });
        }
        self.health.check()?;
        Ok(scored)
    }

    /// The ids of those memories that are here.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn ids_of(&self, memories: &[MemoryHash]) -> Result<Vec<MemoryId>, ReadError> {
        let (view, mut ids) = (self.view(), Vec::new());
        for hash in memories.iter().copied() {
            if self.text.read().is_name(hash).is_some() {
                ids.extend(view.id_of(hash)?);
            }
        }
        self.health.check()?;
        Ok(ids)
    }

    /// The vectors that memories here have under these keys. In a scope, a hit must not tell which texts other scopes have.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn cached_vectors(
        &self,
        scope: Option<&Scope>,
        keys: &[VectorKey],
    ) -> Result<Vec<(VectorKey, Vec<f32>)>, ReadError> {
        let (view, holders) = {
            let published = self.published.read();
            let index = self.text.read();
            let is_seen =
                |hash: &_| scope.is_none_or(|it| published.attributes.is_member(it, *hash));
            let holders = keys
                .iter()
                .filter_map(|key| Some((*key, index.holders(*key).find(is_seen)?)));
            (self.view_of(&published), Vec::from_iter(holders))
        };
        let mut found = Vec::with_capacity(holders.len());
        for (key, hash) in holders {
            let id = view.record(hash)?.and_then(|record| record.vector);
            let stored = read::embedding(&*view.reader, self.id, id)?;
            found.extend(stored.map(|components| (key, components)));
        }
        self.health.check()?;
        Ok(found)
    }

    /// Whether a memory is not in the keyword index.
    #[must_use]
    pub fn has_unindexed(&self) -> bool {
        self.inherited.is_empty() && self.keyword_statistics(&[]).pending > 0
    }

    /// The first memories behind `after` that are not in the keyword index, in the order of their
    /// hashes: at most `limit`, and no more once their content has `bytes_max` bytes.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn unindexed(
        &self,
        after: Option<MemoryHash>,
        limit: usize,
        bytes_max: usize,
    ) -> Result<Vec<Memory>, ReadError> {
        let (view, attributes) = self.view_and_attributes();
        let hashes = attributes.in_order(after).map(|row| attributes.hash(row));
        let (mut memories, mut bytes) = (Vec::new(), 0);
        for hash in hashes.filter(|hash| self.text.read().is_name(*hash).is_none()) {
            if memories.len() == limit || bytes >= bytes_max {
                break;
            }
            if let Some(record) = view.record(hash)? {
                bytes += record.memory.content.len();
                memories.push(record.memory);
            }
        }
        self.health.check()?;
        Ok(memories)
    }
}
