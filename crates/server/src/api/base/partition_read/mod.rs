//! A read as one value: its query, what one partition answers, and how the answers merge (ADR 0037).
//!
//! An operation implements the traits in its own file, lists the query in [`READERS`](crate::api::READERS), and asks
//! through [`reads`](super::reads). Routing carries the query to a replica without knowing what it is.
//!
//! What must hold: a read of 0.1 or 0.2 keeps its variant on the wire, because nodes of those releases ask and
//! answer it during a rolling upgrade.

pub(in crate::api) mod shares;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::BTreeSet;

use engram_cluster::routing::{MESSAGE_BYTES_MAX, REPLY_TOO_LARGE, Read, Reader, Refusal};
use engram_core::partition::Partition;
use engram_core::types::{EdgeContext, MemoryId, PartitionId, Relation};
use engram_proto::peer;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use prost::Message;

use super::failure::{Failure, InputError};
use super::input;
use super::reads::unfit;

/// A query that any replica of a partition answers from its replicated state.
pub(in crate::api) trait PartitionRead: Wire {
    /// May block.
    fn answer(&self, partition: &Partition) -> Result<Self::Partial, Refusal>;

    /// The same answer, if it can be given without blocking and in so many steps of about a nanosecond. That
    /// saves the switch to another thread.
    fn answer_within(&self, _partition: &Partition, _steps: usize) -> Option<Self::Partial> {
        None
    }

    /// Whether the query brings or fetches vectors. A partition of another model then refuses it.
    fn uses_vectors(&self) -> bool {
        false
    }
}

/// A read that asks every partition the same.
pub(in crate::api) trait FanOut: PartitionRead {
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
pub(in crate::api) struct Part<R: Wire> {
    pub partition: PartitionId,
    /// Covers all that the answer rests on.
    pub position: EdgeContext,
    pub answer: R::Partial,
}

impl<R: Wire> Part<R> {
    pub fn of(partition: PartitionId, read: Read) -> Result<Self, Failure> {
        Ok(Self {
            partition,
            position: read.position,
            answer: R::unwrap_answer(read.answer).ok_or_else(|| unfit("a read"))?,
        })
    }
}

/// The read as routing calls it.
pub(in crate::api) const fn reader<R: PartitionRead>() -> Reader {
    Reader {
        accepts: R::accepts,
        answer: |partition, query| {
            let read = R::from_query(query);
            let read = read.ok_or_else(|| Refusal::Invalid("the query is malformed".into()))?;
            read.answer(partition).map(R::wrap_answer)
        },
        answer_within: |partition, query, steps| {
            let read = R::from_query(query)?;
            read.answer_within(partition, steps).map(R::wrap_answer)
        },
    }
}

/// How a query and its answer travel between nodes. A new read gets this by implementing [`Named`].
pub(in crate::api) trait Wire: Clone {
    /// What one partition answers.
    type Partial;

    fn accepts(query: &Query) -> bool;
    fn into_query(self) -> Query;
    fn from_query(query: &Query) -> Option<Cow<'_, Self>>;
    fn wrap_answer(partial: Self::Partial) -> Answer;
    fn unwrap_answer(answer: Answer) -> Option<Self::Partial>;
}

/// A read that travels as its name and its protobuf encoding, so it needs no variant in the peer protocol.
pub(in crate::api) trait Named: Message + Default + Clone {
    /// Unique, and never changed once it is released.
    const NAME: &'static str;
    type Reply: Message + Default;
}

/// What follows this name in the query. `Query::Sync` is the carrier: its own records never begin with zero.
fn message_of<'a>(name: &str, query: &'a Query) -> Option<&'a [u8]> {
    let Query::Sync(bytes) = query else {
        return None;
    };
    let named = bytes.strip_prefix(&[0])?;
    named.strip_prefix(name.as_bytes())?.strip_prefix(&[0])
}

impl<R: Named> Wire for R {
    type Partial = R::Reply;

    fn accepts(query: &Query) -> bool {
        message_of(R::NAME, query).is_some()
    }

    fn into_query(self) -> Query {
        let parts: [&[u8]; 4] = [&[0], R::NAME.as_bytes(), &[0], &self.encode_to_vec()];
        Query::Sync(parts.concat().into())
    }

    fn from_query(query: &Query) -> Option<Cow<'_, Self>> {
        R::decode(message_of(R::NAME, query)?).ok().map(Cow::Owned)
    }

    fn wrap_answer(partial: R::Reply) -> Answer {
        Answer::Sync(partial.encode_to_vec().into())
    }

    fn unwrap_answer(answer: Answer) -> Option<R::Reply> {
        match answer {
            Answer::Sync(bytes) => Message::decode(bytes).ok(),
            _ => None,
        }
    }
}

macro_rules! released {
    ($($variant:ident: $query:ident -> $answer:ident;)*) => {$(
        impl Wire for peer::$query {
            type Partial = peer::$answer;

            fn accepts(query: &Query) -> bool {
                matches!(query, Query::$variant(_))
            }

            fn into_query(self) -> Query {
                Query::$variant(self)
            }

            fn from_query(query: &Query) -> Option<Cow<'_, Self>> {
                match query {
                    Query::$variant(read) => Some(Cow::Borrowed(read)),
                    _ => None,
                }
            }

            fn wrap_answer(partial: Self::Partial) -> Answer {
                Answer::$variant(partial)
            }

            fn unwrap_answer(answer: Answer) -> Option<Self::Partial> {
                match answer {
                    Answer::$variant(partial) => Some(partial),
                    _ => None,
                }
            }
        }
    )*};
}

// The reads of 0.1 and 0.2. This list does not grow.
released! {
    Compare: CompareQuery -> CompareAnswer;
    Count: CountQuery -> CountAnswer;
    Exists: ExistsQuery -> ExistsAnswer;
    Expand: ExpandQuery -> ExpandAnswer;
    Get: GetQuery -> GetAnswer;
    List: ListQuery -> ListAnswer;
    Neighbors: NeighborsQuery -> NeighborsAnswer;
    Reach: ReachQuery -> ReachAnswer;
    Recall: RecallQuery -> RecallAnswer;
    Text: TextQuery -> TextAnswer;
}

impl From<InputError> for Refusal {
    fn from(error: InputError) -> Self {
        Self::Invalid(error.to_string())
    }
}

pub(in crate::api) fn memory_ids(ids: &[String]) -> Result<Vec<MemoryId>, InputError> {
    let id = |id: &String| input::memory_id("a memory's id", id);
    ids.iter().map(id).collect()
}

pub(in crate::api) fn relations(names: &[String]) -> Result<BTreeSet<Relation>, InputError> {
    names.iter().map(|name| input::relation(name)).collect()
}

/// Refuses an answer that has grown too large to be sent.
pub(in crate::api) fn check_size(bytes: usize) -> Result<(), Refusal> {
    match bytes > MESSAGE_BYTES_MAX {
        true => Err(Refusal::Invalid(REPLY_TOO_LARGE.into())),
        false => Ok(()),
    }
}
