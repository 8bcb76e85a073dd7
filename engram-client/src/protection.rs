//! Guarding a space against a drop.

use engram_proto::v1;
use engram_proto::v1::protection_client::ProtectionClient;

use crate::SpaceClient;
use crate::call::{Call, Route, send};
use crate::error::Error;

impl SpaceClient {
    /// While the space is protected, every call that would drop it is refused.
    pub async fn set_protected(&self, is_protected: bool) -> Result<v1::SpaceProtection, Error> {
        let request = v1::SetProtectionRequest {
            is_protected,
            ..Default::default()
        };
        self.set_protection(request).await
    }

    /// Gives Cypher's `id()` the numbers that it has in the space of which this one is a copy.
    pub async fn keep_ids(&self, has_short_ids: bool, moved_ids: &[String]) -> Result<(), Error> {
        let request = v1::SetProtectionRequest {
            is_protected: self.protection().await?.is_protected,
            keeps_long_ids: !has_short_ids,
            moved_ids: moved_ids.to_vec(),
            ..Default::default()
        };
        self.set_protection(request).await.map(drop)
    }

    async fn set_protection(
        &self,
        mut request: v1::SetProtectionRequest,
    ) -> Result<v1::SpaceProtection, Error> {
        request.space.clone_from(&self.name);
        let call = Call::write("set protection", Route::Any);
        send!(
            self.client,
            request,
            call,
            ProtectionClient::new.set_protection
        )
        .await
    }

    pub async fn protection(&self) -> Result<v1::SpaceProtection, Error> {
        let request = v1::GetProtectionRequest {
            space: self.name.clone(),
        };
        let call = Call::read("get protection", Route::Any);
        send!(
            self.client,
            request,
            call,
            ProtectionClient::new.get_protection
        )
        .await
    }
}
