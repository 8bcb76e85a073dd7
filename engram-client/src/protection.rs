//! Guarding a space against a drop.

use engram_proto::v1;
use engram_proto::v1::protection_client::ProtectionClient;

use crate::SpaceClient;
use crate::call::{Call, Route, send};
use crate::error::Error;

impl SpaceClient {
    /// While the space is protected, every call that would drop it is refused.
    #[doc(hidden)]
    pub async fn set_protected(&self, is_protected: bool) -> Result<v1::SpaceProtection, Error> {
        self.set_protection(is_protected, false).await
    }

    /// Gives Cypher's `id()` the 63 bits of a space from before 0.4.
    #[doc(hidden)]
    pub async fn keep_long_ids(&self) -> Result<(), Error> {
        let now = self.protection().await?;
        match now.has_short_ids {
            true => self.set_protection(now.is_protected, true).await.map(drop),
            false => Ok(()),
        }
    }

    async fn set_protection(
        &self,
        is_protected: bool,
        keeps_long_ids: bool,
    ) -> Result<v1::SpaceProtection, Error> {
        let space = self.name.clone();
        let request = v1::SetProtectionRequest {
            space,
            is_protected,
            keeps_long_ids,
        };
        let call = Call::write("set protection", Route::Any);
        send!(
            self.client,
            request,
            call,
            ProtectionClient::new.set_protection
        )
        .await
    }

    #[doc(hidden)]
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
