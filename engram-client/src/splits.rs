//! Splitting the partitions of a space.

use engram_proto::v1;
use engram_proto::v1::splits_client::SplitsClient;

use crate::call::{Call, Route};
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
        self.call(
            Call::write("split space", Route::Any),
            |_| request.clone(),
            |channel, request| async move { SplitsClient::new(channel).split_space(request).await },
        )
        .await
    }

    /// How far the split of a space is.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn split_progress(&self, name: &str) -> Result<v1::SplitProgress, Error> {
        self.call(
            Call::read("get split", Route::Any),
            |_| v1::GetSplitRequest {
                name: name.to_owned(),
            },
            |channel, request| async move { SplitsClient::new(channel).get_split(request).await },
        )
        .await
    }
}
