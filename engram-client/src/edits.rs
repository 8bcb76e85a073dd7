//! Changing a part of a memory, and forgetting by filter.

use engram_proto::v1;

use crate::call::{Call, Patience, Route, edits, send, send_write};
use crate::error::Error;
use crate::memories::SpaceClient;

impl SpaceClient {
    /// Changes the named fields of a memory and keeps the rest.
    ///
    /// # Errors
    /// See [`Error`]; among them `NotFound` when the memory does not exist, and `Conflict` when
    /// `expected_version` does not hold.
    pub async fn update(
        &self,
        mut request: v1::UpdateRequest,
    ) -> Result<v1::UpdateResponse, Error> {
        let route = Route::Memory {
            space: &self.name,
            id: &request.id,
        };
        let call = Call::write("update", route);
        send_write!(self, request, call, edits.update)
    }

    /// As [`Self::update`] for a batch, in its order. The answer lists the items that were refused.
    ///
    /// # Errors
    /// See [`Error`]. With an unknown outcome, a part of the batch may have been stored.
    pub async fn update_many(
        &self,
        mut request: v1::UpdateManyRequest,
    ) -> Result<v1::ImportAck, Error> {
        let call = Call {
            patience: Patience::Batch,
            ..Call::write("update many", Route::Space(&self.name))
        };
        send_write!(self, request, call, edits.update_many)
    }

    /// Removes memories that pass a filter, as many as fit into one call. Repeat it until the answer
    /// is `complete`. `forgotten` does not count what an attempt removed whose answer was lost.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn forget_where(
        &self,
        mut request: v1::ForgetWhereRequest,
    ) -> Result<v1::ForgetWhereResponse, Error> {
        request.space.clone_from(&self.name);
        let call = Call::write("forget by filter", Route::Space(&self.name)).large();
        let answer = send!(self.client, request, call, edits.forget_where).await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }
}
