//! A read as one value: its query, what one partition answers, and how the answers merge (ADR 0037).
//!
//! An operation implements the traits in its own file, lists the query in [`READERS`](crate::operations::READERS), and asks
//! through [`reads`](super::reads). Routing carries the query to a replica without knowing what it is.

pub(crate) mod shares;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use engram_cluster::routing::wire::Ask;
use engram_cluster::routing::{MESSAGE_BYTES_MAX, Read, Reader, Reason, Refusal, parse_filter};
use engram_core::partition::{Lock, Partition};
use engram_core::types::{EdgeContext, MemoryId, NodeId, PartitionId, Relation};

use super::failure::{Failure, InputError};
use super::input;
use super::reads::unfit;

/// A query that any replica of a partition answers from its replicated state.
pub trait PartitionRead: Ask {
    /// May block.
    fn answer(&self, partition: &Partition) -> Result<Self::Partial, Refusal>;

    /// The same answer, if it can be given without blocking and in so many steps of about a nanosecond. That
    /// saves the switch to another thread.
    fn answer_within(&self, _partition: &Partition, _steps: usize) -> Option<Self::Partial> {
        None
    }

    /// Whether the read waits for this lock, because the prepared writes may change its answer.
    fn awaits(&self, _lock: &Lock) -> bool {
        true
    }

    /// Whether the query brings or fetches vectors. A partition of another model then refuses it.
    fn uses_vectors(&self) -> bool {
        false
    }
}

/// A read that asks every partition the same.
pub(crate) trait FanOut: PartitionRead {
    type Merged;

    /// How many of the best results it asks for, if it is that kind of read.
    fn limit(&mut self) -> Option<&mut u32> {
        None
    }

    /// Lowers the effort of a read that asks each of so many partitions for less than its [`Self::limit`].
    fn share_effort(&mut self, _partitions: usize) {}

    /// For each list in the answer of a read with a [`Self::limit`], the ranks of its results. Less is better.
    fn ranks(_answer: &Self::Partial) -> Vec<Vec<f64>> {
        Vec::new()
    }

    /// The parts are in slot order.
    fn merge(&self, parts: Vec<Part<Self>>) -> Result<Self::Merged, Failure>;
}

/// The answer of one partition.
pub struct Part<R: Ask> {
    pub partition: PartitionId,
    pub node: NodeId,
    /// Covers all that the answer rests on.
    pub position: EdgeContext,
    pub answer: R::Partial,
}

impl<R: Ask> Part<R> {
    pub fn of(partition: PartitionId, read: Read) -> Result<Self, Failure> {
        Ok(Self {
            partition,
            node: read.node,
            position: read.position,
            answer: R::unwrap_answer(read.answer).ok_or_else(|| unfit("a read"))?,
        })
    }
}

/// The read as routing calls it.
pub(crate) const fn reader<R: PartitionRead>() -> Reader {
    Reader {
        name: R::NAME,
        answer: |partition, query| query.answer(|read: &R| read.answer(partition)),
        answer_within: |partition, query, steps| {
            let read = R::from_query(query)?;
            read.answer_within(partition, steps).map(R::wrap_answer)
        },
        awaits: |query, locks| {
            let read = R::from_query(query);
            let awaited = locks
                .iter()
                .filter(|lock| read.is_some_and(|read| read.awaits(lock)));
            awaited.map(|lock| lock.id).collect()
        },
    }
}

/// Lists the reads that routing has named, then gives each other one its name, reply and codec.
macro_rules! readers {
    ($($named:ty),*; $($name:literal: $read:ty => $reply:ty, $codec:ident;)*) => {
        engram_cluster::reads! { $($name: $read => $reply, $codec;)* }

        pub const READERS: &[Reader] = &[$(reader::<$named>(),)* $(reader::<$read>(),)*];
    };
}
pub(crate) use readers;

impl From<InputError> for Refusal {
    fn from(error: InputError) -> Self {
        Self::invalid(error)
    }
}

/// Whether a lock may change the memories that pass a filter. Only the filter's scope narrows that.
pub(crate) fn holds_matches(lock: &Lock, filter: &str) -> bool {
    let filter = parse_filter(filter).ok().flatten();
    let scope = filter.as_ref().and_then(|it| it.scope());
    lock.holds_memories() && scope.is_none_or(|it| lock.changes_scope(it.name()))
}

pub(crate) fn memory_ids(ids: &[String]) -> Result<Vec<MemoryId>, InputError> {
    let id = |id: &String| input::memory_id("a memory's id", id);
    ids.iter().map(id).collect()
}

/// Whether a lock covers one of these memories.
pub(crate) fn holds_any(lock: &Lock, ids: &[String]) -> bool {
    memory_ids(ids).is_ok_and(|ids| ids.iter().any(|id| lock.holds_memory(id.hash())))
}

pub(crate) fn relations(names: &[String]) -> Result<BTreeSet<Relation>, InputError> {
    names.iter().map(|name| input::relation(name)).collect()
}

/// Refuses an answer that has grown too large to be sent.
pub(crate) fn check_size(bytes: usize) -> Result<(), Refusal> {
    match bytes > MESSAGE_BYTES_MAX {
        true => Err(Refusal::Invalid(Reason::ReplyTooLarge)),
        false => Ok(()),
    }
}
