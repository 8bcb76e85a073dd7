//! What differs between two revisions.

use engram_proto::v1;
use tonic::Streaming;

use super::history;
use crate::call::{Call, Route, open_stream};
use crate::client::Client;
use crate::error::Error;
use crate::memories::SpaceClient;
use crate::streams::next;

/// The differences between two revisions as they arrive.
#[derive(Debug)]
pub struct DiffStream {
    batches: Streaming<v1::DiffBatch>,
    first: v1::DiffBatch,
    space: SpaceClient,
}

impl DiffStream {
    /// The cursor at which the base is read.
    #[must_use]
    pub fn base_cursor(&self) -> &str {
        &self.first.base_cursor
    }

    /// The cursor at which the target is read.
    #[must_use]
    pub fn target_cursor(&self) -> &str {
        &self.first.target_cursor
    }

    /// The next differences, in no particular order; none at the end.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn next(&mut self) -> Result<Option<Vec<v1::Difference>>, Error> {
        let batch = next(&mut self.batches, &self.space, "diff").await?;
        Ok(batch.map(|batch| batch.differences))
    }
}

impl Client {
    /// Compares two revisions of a space and its branches. Repeated only until the stream has begun.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn diff(&self, mut request: v1::DiffRequest) -> Result<DiffStream, Error> {
        (request.base, request.target) = (self.scoped(request.base), self.scoped(request.target));
        let call = Call::read("diff", Route::Any);
        let mut batches = open_stream!(self, request, call, history.diff).await?;
        let space = self.space(request.target);
        let first = next(&mut batches, &space, "diff").await?;
        Ok(DiffStream {
            batches,
            first: first.ok_or_else(|| Error::protocol("the diff ended without its cursors"))?,
            space,
        })
    }
}
