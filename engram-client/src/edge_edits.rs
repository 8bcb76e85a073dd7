//! Associations with properties, their replacement, and detaching a memory. All need a majority.

use engram_proto::v1;
use engram_proto::v1::edits_client::EditsClient;

use crate::call::{Call, Route};
use crate::error::Error;
use crate::memories::SpaceClient;

impl SpaceClient {
    /// Adds evidence and properties to an association, or replaces it.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn put_edge(
        &self,
        mut request: v1::PutEdgeRequest,
    ) -> Result<v1::EdgeChangeResponse, Error> {
        let ticket = self.client.ticket("put edge").await?;
        request.space.clone_from(&self.name);
        let route = Route::Memory {
            space: &self.name,
            id: request.edge.as_ref().map_or("", |edge| edge.from.as_str()),
        };
        let answer = (self.client)
            .call(
                Call::write("put edge", route),
                |retried| v1::PutEdgeRequest {
                    request: Some(ticket.id(retried)),
                    ..request.clone()
                },
                |channel, request| async move { EditsClient::new(channel).put_edge(request).await },
            )
            .await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }

    /// As [`Self::put_edge`] for a batch, in its order. The answer lists the items that were refused.
    ///
    /// # Errors
    /// See [`Error`]. With an unknown outcome, a part of the batch may have been stored.
    pub async fn import_edges(
        &self,
        mut request: v1::ImportEdgesRequest,
    ) -> Result<v1::ImportAck, Error> {
        let ticket = self.client.ticket("import edges").await?;
        request.space.clone_from(&self.name);
        let route = Route::Any;
        let answer =
            (self.client)
                .call(
                    Call::write("import edges", route).large(),
                    |retried| v1::ImportEdgesRequest {
                        request: Some(ticket.id(retried)),
                        ..request.clone()
                    },
                    |channel, request| async move {
                        EditsClient::new(channel).import_edges(request).await
                    },
                )
                .await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }

    /// Atomically replaces those out-edges of a memory that have the given source.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn replace_edges(
        &self,
        mut request: v1::ReplaceEdgesRequest,
    ) -> Result<v1::ReplaceEdgesResponse, Error> {
        let ticket = self.client.ticket("replace edges").await?;
        request.space.clone_from(&self.name);
        let route = Route::Memory {
            space: &self.name,
            id: &request.from,
        };
        let answer =
            (self.client)
                .call(
                    Call::write("replace edges", route),
                    |retried| v1::ReplaceEdgesRequest {
                        request: Some(ticket.id(retried)),
                        ..request.clone()
                    },
                    |channel, request| async move {
                        EditsClient::new(channel).replace_edges(request).await
                    },
                )
                .await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }

    /// Removes a memory, its out-edges, and the associations that point to it.
    ///
    /// # Errors
    /// See [`Error`]. After an unknown outcome, call it again: that removes what is left.
    pub async fn forget_and_detach(
        &self,
        mut request: v1::ForgetRequest,
    ) -> Result<v1::ForgetAndDetachResponse, Error> {
        let ticket = self.client.ticket("forget and detach").await?;
        request.space.clone_from(&self.name);
        let route = Route::Memory {
            space: &self.name,
            id: &request.id,
        };
        let answer = (self.client)
            .call(
                Call::write("forget and detach", route).large(),
                |retried| v1::ForgetRequest {
                    request: Some(ticket.id(retried)),
                    ..request.clone()
                },
                |channel, request| async move {
                    EditsClient::new(channel).forget_and_detach(request).await
                },
            )
            .await?;
        self.client.absorb(answer.token.as_ref());
        Ok(answer)
    }
}
