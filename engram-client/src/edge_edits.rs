//! Associations with properties, and their replacement. All need a majority.

use engram_proto::v1;

use crate::call::{Call, Route, edits, send_write};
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
        let route = Route::Memory {
            space: &self.name,
            id: request.edge.as_ref().map_or("", |edge| edge.from.as_str()),
        };
        let call = Call::write("put edge", route);
        send_write!(self, request, call, edits.put_edge)
    }

    /// As [`Self::put_edge`] for a batch, in its order. The answer lists the items that were refused.
    ///
    /// # Errors
    /// See [`Error`]. With an unknown outcome, a part of the batch may have been stored.
    pub async fn import_edges(
        &self,
        mut request: v1::ImportEdgesRequest,
    ) -> Result<v1::ImportAck, Error> {
        let route = Route::Space(&self.name);
        let call = Call::write("import edges", route).large();
        send_write!(self, request, call, edits.import_edges)
    }

    /// Atomically replaces those out-edges of a memory that have the given source.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn replace_edges(
        &self,
        mut request: v1::ReplaceEdgesRequest,
    ) -> Result<v1::ReplaceEdgesResponse, Error> {
        let route = Route::Memory {
            space: &self.name,
            id: &request.from,
        };
        let call = Call::write("replace edges", route);
        send_write!(self, request, call, edits.replace_edges)
    }
}
