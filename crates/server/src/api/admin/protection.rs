//! SetProtection and GetProtection. The control group refuses the drop, so no door can get around it.

use engram_cluster::control::SpaceRecord;
use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::routing::Deadline;
use engram_proto::v1;

use super::AdminRoom;
use crate::api::base::failure::Failure;

fn protection_of(space: &SpaceRecord) -> v1::SpaceProtection {
    v1::SpaceProtection {
        is_protected: space.extensions.is_protected,
        has_short_ids: space.extensions.has_short_ids,
    }
}

impl AdminRoom {
    pub(crate) async fn set_protection(
        &self,
        request: v1::SetProtectionRequest,
        deadline: Deadline,
    ) -> Result<v1::SpaceProtection, Failure> {
        let space = self.space(&request.space, deadline).await?.config.space;
        if request.keeps_long_ids {
            self.change_extensions(space, ExtensionChange::KeepLongIds, deadline)
                .await?;
        }
        let change = ExtensionChange::SetProtected(request.is_protected);
        let space = self.change_extensions(space, change, deadline).await?;
        Ok(protection_of(&space))
    }

    pub(crate) async fn get_protection(
        &self,
        request: v1::GetProtectionRequest,
        deadline: Deadline,
    ) -> Result<v1::SpaceProtection, Failure> {
        let space = self.space(&request.space, deadline).await?;
        Ok(protection_of(&space))
    }
}
