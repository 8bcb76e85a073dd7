//! Changing the embedder of a space.

use engram_proto::v1;
use engram_proto::v1::text_client::TextClient;

use crate::call::{Call, Patience, Route, send};
use crate::error::Error;
use crate::memories::SpaceClient;

impl SpaceClient {
    /// Starts a change of the space's embedder if the request names one, or cancels the running
    /// change, and reports the progress. The cluster does the work in the background: to wait, ask
    /// again with only the answer's `revision` until the state is idle or there is a `failure`.
    ///
    /// # Errors
    /// See [`Error`]; among them `HISTORY_WOULD_BE_LOST` and `VECTORS_WITHOUT_CONTENT`.
    pub async fn reembed(
        &self,
        mut request: v1::ReembedRequest,
    ) -> Result<v1::ReembedResponse, Error> {
        request.space.clone_from(&self.name);
        let call = match (request.embedder.is_empty(), request.cancel) {
            (true, false) => Call::read("reembed", Route::Any).large(),
            (true, true) => Call::write("reembed", Route::Any).large(),
            // The node loads the model and counts the memories first.
            (false, _) => Call {
                patience: Patience::All,
                ..Call::write("reembed", Route::Any)
            },
        };
        send!(self.client, request, call, TextClient::new.reembed).await
    }
}
