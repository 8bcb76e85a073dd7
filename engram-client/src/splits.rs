//! Splitting the partitions of a space.

use engram_proto::v1;
use engram_proto::v1::splits_client::SplitsClient;

use crate::call::{Call, Route, send};
use crate::client::Client;
use crate::error::Error;

impl Client {
    /// Starts to split a space into more partitions, which goes on by itself. Safe to repeat.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn split_space(
        &self,
        request: v1::SplitSpaceRequest,
    ) -> Result<v1::SplitProgress, Error> {
        let call = Call::write("split space", Route::Any);
        send!(self, request, call, SplitsClient::new.split_space).await
    }

    /// How far the split of a space is.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn split_progress(&self, name: &str) -> Result<v1::SplitProgress, Error> {
        let request = v1::GetSplitRequest {
            name: name.to_owned(),
        };
        let call = Call::read("get split", Route::Any);
        send!(self, request, call, SplitsClient::new.get_split).await
    }
}
