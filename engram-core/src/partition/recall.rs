//! Recall: the memories nearest to a vector, filtered inside the search.
//!
//! The search runs on the index as it is now, the answer is of one view. A vector that the view
//! does not know is refused inside the search, so it costs no place in the answer. A vector that
//! was killed between view and search would be missed: then the recall is repeated, the second
//! time with the applier held off.

use std::cell::RefCell;

use super::view::{PartitionView, ReadError};
use super::{Partition, Published, Selection, read};
use crate::filter::Filter;
use crate::index::{Ask, DEFAULT_EFFORT, VectorId};
use crate::limits;
use crate::storage::StorageError;
use crate::types::{Memory, MemoryId, Sequence};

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
        let pin = |published: &Published| {
            let view = self.view_of(published);
            (published.selection(&view, query.filter.cloned()), view)
        };
        let (selection, view) = pin(&self.published.read());
        query.check(view.state.config.dimension)?;
        if query.limit == 0 {
            return Ok(Recalled {
                sequence: view.sequence(),
                hits: Vec::new(),
            });
        }
        let recalled = self.recall_in(&view, selection.as_ref(), query)?;
        if self.published.read().last_kill <= view.sequence() {
            return Ok(recalled);
        }
        let held = self.published.read();
        let (selection, view) = pin(&held);
        self.recall_in(&view, selection.as_ref(), query)
    }

    fn recall_in(
        &self,
        view: &PartitionView,
        selection: Option<&Selection>,
        query: &RecallQuery<'_>,
    ) -> Result<Recalled, ReadError> {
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
            there && selection.is_none_or(passes)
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
        let hits = match selection {
            Some(selection) => {
                let (count, mut candidates) = selection.candidates()?;
                self.index.search_among(ask, count, &mut candidates)
            }
            None => (self.index).search_stored(ask.query, ask.limit, effort, &accept, &stored),
        };
        if let Some(error) = failed.into_inner() {
            return Err(error.into());
        }
        let mut recalled = Recalled {
            sequence: view.sequence(),
            hits: Vec::new(),
        };
        for hit in hits {
            let memory = memory_of(view, selection, hit.id)?;
            recalled.hits.extend(memory.map(|memory| RecallHit {
                distance: hit.distance,
                memory,
            }));
        }
        Ok(recalled)
    }
}

/// The memory whose embedding this is, in the view.
fn memory_of(
    view: &PartitionView,
    selection: Option<&Selection>,
    id: VectorId,
) -> Result<Option<Memory>, StorageError> {
    let owner = match selection {
        Some(selection) => selection.owner(id),
        None => read::vector(&*view.reader, view.partition, id)?.map(|vector| vector.owner),
    };
    let record = owner.map(|owner| view.record(owner)).transpose()?.flatten();
    Ok(record
        .filter(|record| record.vector == Some(id))
        .map(|record| record.memory))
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
