//! Read replicas and automatic splits.

use engram_proto::v1;
use engram_proto::v1::scaling_client::ScalingClient;

use crate::call::{Call, Route, send};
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
        let call = Call::write("set scaling", Route::Any);
        send!(self.client, request, call, ScalingClient::new.set_scaling).await
    }

    /// Those settings, and the nodes of each partition.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn layout(&self) -> Result<v1::Layout, Error> {
        let request = v1::GetLayoutRequest {
            space: self.name.clone(),
        };
        let call = Call::read("get layout", Route::Any);
        send!(self.client, request, call, ScalingClient::new.get_layout).await
    }
}
