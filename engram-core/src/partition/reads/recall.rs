//! Recall: the memories nearest to a vector, filtered inside the search.
//!
//! The search runs on the index as it is now, the answer is of one view. A vector that the view
//! does not know is refused inside the search, so it costs no place in the answer. A vector that
//! was killed between view and search would be missed: then the recall is repeated, the second
//! time with the applier held off.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::view::{PartitionView, ReadError};
use crate::checkpoint::without_loading;
use crate::filter::Filter;
use crate::index::{Ask, DEFAULT_EFFORT, Hit, VectorId};
use crate::keys;
use crate::limits;
use crate::partition::indexes::attributes::{Attributes, Steps};
use crate::partition::records::{MemoryRecord, VectorRecord, read};
use crate::partition::{Partition, Published, Selection};
use crate::storage::{Family, StorageError};
use crate::types::{IndexCodes, Memory, MemoryHash, MemoryId, Sequence, Unit};

/// Steps to read a cached record, beside one for each byte.
const RECORD_STEPS: usize = 3_000;
/// Steps to find a vector in the index, and bytes of it that one step compares.
const SLOT_STEPS: usize = 20;
const BYTES_PER_STEP: usize = 32;
/// Full vectors that rescoring reads for each result: usually, and before it gives up.
const READS_PER_RESULT: usize = 2;
const READS_PER_RESULT_MAX: usize = 4;

/// Reads a vector that the index does not hold in full.
type Stored<'a> = &'a dyn Fn(&PartitionView, VectorId) -> Result<Option<VectorRecord>, ReadError>;

fn read_vector(view: &PartitionView, id: VectorId) -> Result<Option<VectorRecord>, ReadError> {
    Ok(read::vector(&*view.reader, view.partition, id)?)
}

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

/// What the indexes know of a hit without its record.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct RecalledId {
    pub id: String,
    pub distance: f32,
    pub confidence: Unit,
}

impl RecalledId {
    fn of(attributes: &Attributes, hit: Hit) -> Option<Self> {
        attributes
            .describe_owner(hit.id)
            .map(|(id, confidence)| Self {
                id: id.to_owned(),
                distance: hit.distance,
                confidence,
            })
    }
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
        let (view, hits) = self.with_hits(query, |view, held, hits| (view, owned(held, hits)))?;
        Recalled::read(&view, hits)
    }

    /// As [`Self::recall`], without reading the memories.
    ///
    /// # Errors
    /// As [`Self::recall`].
    pub fn recall_ids(&self, query: &RecallQuery<'_>) -> Result<Vec<RecalledId>, ReadError> {
        let described = self.with_hits(query, |view, held, hits| {
            // A write since the view may have changed a confidence.
            if held.state.sequence != view.sequence() {
                return Err((view, owned(held, hits)));
            }
            let describe = |hit| RecalledId::of(&held.attributes, hit);
            Ok(hits.into_iter().filter_map(describe).collect())
        })?;
        described.or_else(|(view, hits)| {
            let hits = Recalled::read(&view, hits)?.hits.into_iter();
            let describe = |RecallHit { distance, memory }| RecalledId {
                id: memory.id.into(),
                distance,
                confidence: memory.confidence,
            };
            Ok(hits.map(describe).collect())
        })
    }

    /// The hashes and distances of the memories of [`Self::recall`], without reading them.
    ///
    /// # Errors
    /// As [`Self::recall`].
    pub fn nearest(&self, query: &RecallQuery<'_>) -> Result<Vec<(MemoryHash, f32)>, ReadError> {
        let hits = self
            .with_hits(query, |_, held, hits| owned(held, hits))?
            .into_iter();
        Ok(hits.map(|(hit, owner)| (owner, hit.distance)).collect())
    }

    /// Shows `finish` the hits of a view, and a state in which no vector has died since. So each still has the owner that
    /// it had then.
    fn with_hits<R>(
        &self,
        query: &RecallQuery<'_>,
        finish: impl FnOnce(PartitionView, &Published, Vec<Hit>) -> R,
    ) -> Result<R, ReadError> {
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
        let search = |(selection, attributes, view): (
            Option<Selection>,
            Option<Arc<Attributes>>,
            PartitionView,
        )| {
            query.check(view.state.config.dimension)?;
            let hits = match query.limit {
                0 => Vec::new(),
                _ => self.search(
                    &view,
                    (selection.as_ref(), attributes.as_deref()),
                    query,
                    &read_vector,
                )?,
            };
            Ok::<_, ReadError>((view, hits))
        };
        let pinned = pin(&self.published.read());
        let mut found = search(pinned)?;
        let held = self.published.read();
        if held.last_kill > found.0.sequence() {
            found = search(pin(&held))?;
        }
        let finished = finish(found.0, &held, found.1);
        self.health.check()?;
        Ok(finished)
    }

    /// The answer of [`Self::recall`] to a query with a filter, if it takes neither the disk, nor a
    /// wait for a write, nor more than `steps` of about a nanosecond each. An async task may call it.
    #[must_use]
    pub fn recall_within(&self, query: &RecallQuery<'_>, steps: usize) -> Option<Recalled> {
        let steps = Steps::new(steps);
        steps.spend(query.limit.saturating_mul(RECORD_STEPS))?;
        self.with_few_hits(query, &steps, |view, held, hits| {
            let mut recalled = Recalled::empty(view);
            for hit in hits {
                let key = keys::memory(self.id, held.attributes.owner(hit.id)?);
                let bytes = view.reader.get_cached(Family::Memories, &key)?;
                steps.spend(bytes.len())?;
                recalled.add(hit, Some(MemoryRecord::decode(&bytes).ok()?));
            }
            Some(recalled)
        })
    }

    /// [`Self::recall_ids`] on the terms of [`Self::recall_within`].
    #[must_use]
    pub fn recall_ids_within(
        &self,
        query: &RecallQuery<'_>,
        steps: usize,
    ) -> Option<Vec<RecalledId>> {
        self.with_few_hits(query, &Steps::new(steps), |_, held, hits| {
            let describe = |hit| RecalledId::of(&held.attributes, hit);
            hits.into_iter().map(describe).collect()
        })
    }

    fn with_few_hits<R>(
        &self,
        query: &RecallQuery<'_>,
        steps: &Steps,
        finish: impl FnOnce(&PartitionView, &Published, Vec<Hit>) -> Option<R>,
    ) -> Option<R> {
        let filter = query
            .filter
            .filter(|_| query.exclude.is_none() && query.limit > 0 && self.inherited.is_empty())?;
        let held = self.published.try_read()?;
        query.check(held.state.config.dimension).ok()?;
        let (codes, reads) = (
            self.index.codes().0,
            Steps::new(query.limit.saturating_mul(READS_PER_RESULT_MAX)),
        );
        if matches!(codes, IndexCodes::Int8OnDisk | IndexCodes::Int4) {
            // Now, because running out of steps after the scan would waste it.
            steps.spend(query.limit.saturating_mul(READS_PER_RESULT * RECORD_STEPS))?;
        }
        let cached = |view: &PartitionView, id: VectorId| {
            let bytes = reads.spend(1).and_then(|()| {
                view.reader
                    .get_cached(Family::Vectors, &keys::vector(self.id, id.0))
            });
            let record = bytes.and_then(|bytes| VectorRecord::decode(&bytes).ok());
            record.map(Some).ok_or(ReadError::CalledOff)
        };
        let finished = without_loading(|| {
            steps.spend(self.index.tail() as usize * SLOT_STEPS)?;
            let now_millis = self.now_millis.load(Ordering::Relaxed);
            let matches = held.attributes.matches_within(filter, now_millis, steps)?;
            let vector_bytes = match codes {
                IndexCodes::F32 | IndexCodes::Int8 => size_of_val(query.vector),
                IndexCodes::Int8OnDisk => query.vector.len(),
                IndexCodes::Int4 => query.vector.len() / 2,
            };
            let vector_steps = SLOT_STEPS + vector_bytes / BYTES_PER_STEP;
            steps.spend(matches.possible_count().saturating_mul(vector_steps))?;

            let view = self.view_of(&held);
            let selection = Selection::decided(view.clone(), &held, (filter, matches));
            let hits = self.search(&view, (Some(&selection), None), query, &cached);
            finish(&view, &held, hits.ok()?)
        });
        finished.filter(|_| self.health.check().is_ok())
    }

    /// `attributes` tell a branch or a past state which of its ancestors' vectors it has.
    fn search(
        &self,
        view: &PartitionView,
        (selection, attributes): (Option<&Selection>, Option<&Attributes>),
        query: &RecallQuery<'_>,
        stored: Stored<'_>,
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
        let fail = |error: ReadError| {
            failed.borrow_mut().get_or_insert(error);
        };
        // What lives in the index now and was there at the view lived at the view.
        let is_there = |id: VectorId| id.0 < view.state.next_vector && Some(id) != excluded;
        let accept = |id: VectorId| {
            let passes = |selection: &Selection| {
                selection
                    .has_vector(id)
                    .map_err(|error: StorageError| fail(error.into()))
                    == Ok(true)
            };
            let has = || attributes.is_none_or(|it| it.row_of_vector(id).is_some());
            is_there(id) && selection.map_or_else(has, passes)
        };
        let stored = |id| {
            let has_failed = failed.borrow().is_some();
            let record = (!has_failed)
                .then(|| stored(view, id))?
                .map_err(fail)
                .ok()??;
            Some(record.components)
        };
        let ask = Ask {
            query: query.vector,
            limit: query.limit,
            effort,
            accept: &accept,
            stored: &stored,
        };
        // Few of a branch's candidates are in its own index.
        let mut hits =
            match selection.filter(|it| self.inherited.is_empty() || it.scope().is_some()) {
                Some(selection) => {
                    let (count, mut candidates) = selection.candidates()?;
                    let is_decided = selection.is_decided()?;
                    let confirm = |id| if is_decided { is_there(id) } else { accept(id) };
                    self.index
                        .search_among(ask, count, &mut candidates, &confirm)
                }
                None => (self.index).search_stored(ask.query, ask.limit, effort, &accept, &stored),
            };
        for layer in &self.inherited {
            layer.search(ask, (selection, view.state.config.metric), &mut hits)?;
        }
        failed.into_inner().map_or(Ok(hits), Err)
    }
}

fn owned(published: &Published, hits: Vec<Hit>) -> Vec<(Hit, MemoryHash)> {
    let owned = |hit: Hit| Some((hit, published.attributes.owner(hit.id)?));
    hits.into_iter().filter_map(owned).collect()
}

impl Recalled {
    fn read(view: &PartitionView, hits: Vec<(Hit, MemoryHash)>) -> Result<Self, ReadError> {
        let mut recalled = Self::empty(view);
        for (hit, owner) in hits {
            recalled.add(hit, view.record(owner)?);
        }
        Ok(recalled)
    }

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
    pub fn check(&self, dimension: u32) -> Result<(), ReadError> {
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
