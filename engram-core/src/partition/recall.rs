//! Recall: the memories nearest to a vector, filtered inside the search.
//!
//! The search runs on the index as it is now, the answer is of one view. A vector that the view
//! does not know is refused inside the search, so it costs no place in the answer. A vector that
//! was killed between view and search would be missed: then the recall is repeated, the second
//! time with the applier held off.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::attributes::{Attributes, Steps};
use super::record::MemoryRecord;
use super::view::{PartitionView, ReadError};
use super::{Partition, Published, Selection, read};
use crate::checkpoint::without_loading;
use crate::filter::Filter;
use crate::index::{Ask, DEFAULT_EFFORT, Hit, VectorId};
use crate::keys;
use crate::limits;
use crate::storage::Family;
use crate::types::{Memory, MemoryHash, MemoryId, Quantization, Sequence};

/// Steps to read a cached record, beside one for each byte.
const RECORD_STEPS: usize = 3_000;
/// Steps to find a vector in the index, and components that one step compares.
const SLOT_STEPS: usize = 20;
const COMPONENTS_PER_STEP: usize = 8;

/// What is recalled.
#[derive(Clone, Debug)]
pub struct RecallQuery<'a> {
    pub vector: &'a [f32],
    pub limit: usize,
    /// Width of the search; 0 takes the default.
    pub effort: usize,
    pub filter: Option<&'a Filter>,
    /// Left out: the memory that the vector was taken from.
    pub exclude: Option<&'a MemoryId>,
}

impl<'a> RecallQuery<'a> {
    /// The nearest memories, with the default effort.
    #[must_use]
    pub fn new(vector: &'a [f32], limit: usize) -> Self {
        Self {
            vector,
            limit,
            effort: 0,
            filter: None,
            exclude: None,
        }
    }
}

/// A memory and its distance; smaller is nearer.
#[derive(Clone, Debug, PartialEq)]
pub struct RecallHit {
    pub distance: f32,
    pub memory: Memory,
}

/// The nearest memories of one partition, nearest first.
#[derive(Clone, Debug, PartialEq)]
pub struct Recalled {
    pub sequence: Sequence,
    pub hits: Vec<RecallHit>,
}

impl Partition {
    /// The memories nearest to a vector, in one state of the partition.
    ///
    /// # Errors
    /// When the query does not fit the space, a bound is exceeded, or storage cannot be read.
    pub fn recall(&self, query: &RecallQuery<'_>) -> Result<Recalled, ReadError> {
        let (view, hits) = self.owned_hits(query)?;
        let mut recalled = Recalled::empty(&view);
        for (hit, owner) in hits {
            recalled.add(hit, view.record(owner)?);
        }
        Ok(recalled)
    }

    /// The hashes and distances of the memories of [`Self::recall`], without reading them.
    ///
    /// # Errors
    /// As [`Self::recall`].
    pub fn nearest(&self, query: &RecallQuery<'_>) -> Result<Vec<(MemoryHash, f32)>, ReadError> {
        let hits = self.owned_hits(query)?.1.into_iter();
        Ok(hits.map(|(hit, owner)| (owner, hit.distance)).collect())
    }

    fn owned_hits(
        &self,
        query: &RecallQuery<'_>,
    ) -> Result<(PartitionView, Vec<(Hit, MemoryHash)>), ReadError> {
        let pin = |published: &Published| {
            let view = self.view_of(published);
            let inherits = !self.inherited.is_empty();
            let attributes = inherits.then(|| Arc::clone(&published.attributes));
            (
                published.selection(&view, query.filter.cloned()),
                attributes,
                view,
            )
        };
        let (selection, attributes, view) = pin(&self.published.read());
        query.check(view.state.config.dimension)?;
        if query.limit == 0 {
            return Ok((view, Vec::new()));
        }
        let hits = self.search(&view, (selection.as_ref(), attributes.as_deref()), query)?;
        drop((selection, attributes));
        let held = self.published.read();
        let (hits, view) = if held.last_kill <= view.sequence() {
            (hits, view)
        } else {
            let (selection, attributes, view) = pin(&held);
            (
                self.search(&view, (selection.as_ref(), attributes.as_deref()), query)?,
                view,
            )
        };
        // No vector has died since the view, so each still has the owner that it had then.
        let owned = |hit: Hit| held.attributes.owner(hit.id).map(|owner| (hit, owner));
        let hits = hits.into_iter().filter_map(owned).collect();
        self.health.check()?;
        Ok((view, hits))
    }

    /// The answer of [`Self::recall`] to a query with a filter, if it takes neither the disk, nor a
    /// wait for a write, nor more than `steps` of about a nanosecond each. An async task may call it.
    #[must_use]
    pub fn recall_within(&self, query: &RecallQuery<'_>, steps: usize) -> Option<Recalled> {
        without_loading(|| self.short_recall(query, steps))
    }

    fn short_recall(&self, query: &RecallQuery<'_>, steps: usize) -> Option<Recalled> {
        let filter = query
            .filter
            .filter(|_| query.exclude.is_none() && query.limit > 0 && self.inherited.is_empty())?;
        let held = self.published.try_read()?;
        let config = &held.state.config;
        query.check(config.dimension).ok()?;
        if config.index.quantization == Quantization::Int8OnDisk {
            return None;
        }
        let steps = Steps::new(steps);
        steps.spend(query.limit * RECORD_STEPS + self.index.tail() as usize * SLOT_STEPS)?;
        let now_millis = self.now_millis.load(Ordering::Relaxed);
        let matches = held.attributes.matches_within(filter, now_millis, &steps)?;
        let vector_steps = SLOT_STEPS + query.vector.len() / COMPONENTS_PER_STEP;
        steps.spend(matches.possible_count().saturating_mul(vector_steps))?;

        let view = self.view_of(&held);
        let selection = Selection::decided(view.clone(), &held, matches);
        let mut recalled = Recalled::empty(&view);
        for hit in self.search(&view, (Some(&selection), None), query).ok()? {
            let key = keys::memory(self.id, held.attributes.owner(hit.id)?);
            let bytes = view.reader.get_cached(Family::Memories, &key)?;
            steps.spend(bytes.len())?;
            recalled.add(hit, Some(MemoryRecord::decode(&bytes).ok()?));
        }
        self.health.check().ok().map(|()| recalled)
    }

    /// `attributes` tell a branch or a past state which of its ancestors' vectors it has.
    fn search(
        &self,
        view: &PartitionView,
        (selection, attributes): (Option<&Selection>, Option<&Attributes>),
        query: &RecallQuery<'_>,
    ) -> Result<Vec<Hit>, ReadError> {
        let effort = if query.effort == 0 {
            DEFAULT_EFFORT
        } else {
            query.effort
        };
        let excluded = query
            .exclude
            .map(|id| view.record(id.hash()))
            .transpose()?
            .flatten();
        let excluded = excluded.and_then(|record| record.vector);
        let failed = RefCell::new(None);
        let fail = |error| {
            failed.borrow_mut().get_or_insert(error);
        };
        let accept = |id: VectorId| {
            // What lives in the index now and was there at the view lived at the view.
            let there = id.0 < view.state.next_vector && Some(id) != excluded;
            let passes = |selection: &Selection| selection.has_vector(id).map_err(fail) == Ok(true);
            let has = || attributes.is_none_or(|it| it.row_of_vector(id).is_some());
            there && selection.map_or_else(has, passes)
        };
        let stored = |id| match read::vector(&*view.reader, view.partition, id) {
            Ok(vector) => vector.map(|vector| vector.components),
            Err(error) => {
                fail(error);
                None
            }
        };
        let ask = Ask {
            query: query.vector,
            limit: query.limit,
            effort,
            accept: &accept,
            stored: &stored,
        };
        // Few of a branch's candidates are in its own index.
        let mut hits = match selection.filter(|_| self.inherited.is_empty()) {
            Some(selection) => {
                let (count, mut candidates) = selection.candidates()?;
                self.index.search_among(ask, count, &mut candidates)
            }
            None => (self.index).search_stored(ask.query, ask.limit, effort, &accept, &stored),
        };
        for layer in &self.inherited {
            layer.search(ask, (selection, view.state.config.metric), &mut hits)?;
        }
        failed
            .into_inner()
            .map_or(Ok(hits), |error| Err(error.into()))
    }
}

impl Recalled {
    fn empty(view: &PartitionView) -> Self {
        Self {
            sequence: view.sequence(),
            hits: Vec::new(),
        }
    }

    /// Adds a hit, if its vector is the embedding of this record.
    fn add(&mut self, hit: Hit, record: Option<MemoryRecord>) {
        let owner = record.filter(|record| record.vector == Some(hit.id));
        self.hits.extend(owner.map(|record| RecallHit {
            distance: hit.distance,
            memory: record.memory,
        }));
    }
}

impl RecallQuery<'_> {
    fn check(&self, dimension: u32) -> Result<(), ReadError> {
        check_vector(self.vector, dimension)?;
        at_most("limit", self.limit, limits::RECALL_LIMIT_MAX)?;
        at_most("effort", self.effort, limits::SEARCH_EFFORT_MAX)
    }
}

/// Whether a query fits the space.
pub(super) fn check_vector(vector: &[f32], dimension: u32) -> Result<(), ReadError> {
    if vector.len() != dimension as usize || vector.is_empty() {
        return Err(ReadError::WrongDimension {
            expected: dimension,
            actual: vector.len(),
        });
    }
    match vector.iter().position(|value| !value.is_finite()) {
        Some(position) => Err(ReadError::NotFinite { position }),
        None => Ok(()),
    }
}

pub(super) fn at_most(what: &'static str, actual: usize, max: usize) -> Result<(), ReadError> {
    if actual <= max {
        Ok(())
    } else {
        Err(ReadError::TooLarge { what, actual, max })
    }
}
