//! Read replicas and automatic splits.

use engram_proto::v1;
use engram_proto::v1::scaling_client::ScalingClient;

use crate::call::{Call, Route};
use crate::error::Error;
use crate::memories::SpaceClient;

impl SpaceClient {
    /// Changes the read replicas of the space, or the size at which its partitions split. The cluster follows in the
    /// background.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn set_scaling(
        &self,
        mut request: v1::SetScalingRequest,
    ) -> Result<v1::Layout, Error> {
        request.space.clone_from(&self.name);
        let sent = self.client.call(
            Call::write("set scaling", Route::Any),
            |_| request.clone(),
            |channel, request| async move { ScalingClient::new(channel).set_scaling(request).await },
        );
        sent.await
    }

    /// Those settings, and the nodes of each partition.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn layout(&self) -> Result<v1::Layout, Error> {
        let sent = self.client.call(
            Call::read("get layout", Route::Any),
            |_| v1::GetLayoutRequest {
                space: self.name.clone(),
            },
            |channel, request| async move { ScalingClient::new(channel).get_layout(request).await },
        );
        sent.await
    }
}
