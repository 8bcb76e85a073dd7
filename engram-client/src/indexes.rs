//! The codes of a space's vector index.

use engram_proto::v1;
use engram_proto::v1::indexes_client::IndexesClient;

use crate::call::{Call, Route, send};
use crate::error::Error;
use crate::memories::SpaceClient;

impl SpaceClient {
    /// Switches the index of the space and its branches to other codes. The cluster does the work in the background: to
    /// wait, ask [`Self::describe_index`] until no partition is switching.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_codes(&self, codes: v1::Codes) -> Result<v1::IndexDescription, Error> {
        let request = v1::SetCodesRequest {
            space: self.name.clone(),
            codes: codes.into(),
        };
        let call = Call::write("set codes", Route::Any).large();
        send!(self.client, request, call, IndexesClient::new.set_codes).await
    }

    /// The codes of the space, and how far a switch has come.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn describe_index(&self) -> Result<v1::IndexDescription, Error> {
        let request = v1::DescribeIndexRequest {
            space: self.name.clone(),
        };
        let call = Call::read("describe index", Route::Any);
        send!(
            self.client,
            request,
            call,
            IndexesClient::new.describe_index
        )
        .await
    }
}
