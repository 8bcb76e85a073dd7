//! The questions that need only plain reads: callers, callees and impact.
//!
//! [`CodeGraph`](crate::query::CodeGraph) asks them of a node. Any other source implements [`Reads`].
//! Independent reads are awaited together, so that a remote source can serve them in one round trip.

mod calls;
pub(crate) mod caveats;
pub(crate) mod error;
pub(crate) mod impact;
pub(crate) mod item;
pub mod limits;
mod lookup;
mod provenance;
pub(crate) mod reach;
pub(crate) mod reads;
#[cfg(test)]
mod tests;

use std::fmt;
use std::sync::Arc;

use engram_proto::v1;
use futures::future::BoxFuture;

pub use calls::{Call, Callees, Callers, Reference};
pub use caveats::{Caveat, CaveatKind};
pub use error::Error;
pub use impact::{Dependent, Impact, ImpactOptions, WorktreeDiff};
pub use item::{Change, ChangeKind, Item, Unresolved};
pub use provenance::{Checkout, Files, Index};
pub use reach::Step;

use crate::schema::IndexState;

/// A read in progress. A source reports its own failures as [`Error::Read`].
pub type Reading<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// The reads of one space, as the `engram.v1` API defines them. The requests leave `space` empty.
pub trait Reads: Send + Sync {
    fn get(&self, request: v1::GetRequest) -> Reading<'_, v1::GetResponse>;
    fn list(&self, request: v1::ListRequest) -> Reading<'_, v1::ListResponse>;
    fn neighbors(&self, request: v1::NeighborsRequest) -> Reading<'_, v1::NeighborsResponse>;
    fn neighborhood(
        &self,
        request: v1::NeighborhoodRequest,
    ) -> Reading<'_, v1::NeighborhoodResponse>;
    fn spread(&self, request: v1::SpreadRequest) -> Reading<'_, v1::SpreadResult>;
    /// Without a keyword index, it finds nothing or fails with [`Error::Invalid`].
    fn search(&self, request: v1::SearchRequest) -> Reading<'_, v1::SearchResponse>;
}

/// The code graph behind some [`Reads`]. Cheap to clone. It needs no async runtime.
#[derive(Clone)]
pub struct Questions {
    reads: Arc<dyn Reads>,
    space: String,
    pub(crate) checkout: Option<Checkout>,
}

impl fmt::Debug for Questions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Questions")
            .field("space", &self.space)
            .field("checkout", &self.checkout)
            .finish_non_exhaustive()
    }
}

impl Questions {
    /// `space` is the name that answers and errors show.
    pub fn new(reads: Arc<dyn Reads>, space: &str) -> Self {
        Self {
            reads,
            space: space.to_owned(),
            checkout: None,
        }
    }

    pub(crate) fn index_of(&self, state: Option<IndexState>) -> Result<Index, Error> {
        Index::new(&self.space, state, self.checkout.clone())
    }
}
