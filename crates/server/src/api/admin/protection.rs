//! SetProtection and GetProtection. The control group refuses the drop, so no door can get around it.

use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::routing::Deadline;
use engram_core::types::Release;
use engram_proto::v1;

use super::AdminRoom;
use crate::api::base::failure::Failure;

impl AdminRoom {
    pub(crate) async fn set_protection(
        &self,
        request: v1::SetProtectionRequest,
        deadline: Deadline,
    ) -> Result<v1::SpaceProtection, Failure> {
        self.require_release(Release::FOURTH, "a protected space")?;
        let space = self.space(&request.space, deadline).await?.config.space;
        let change = ExtensionChange::SetProtected(request.is_protected);
        let space = self.change_extensions(space, change, deadline).await?;
        let is_protected = space.extensions.is_protected;
        Ok(v1::SpaceProtection { is_protected })
    }

    pub(crate) async fn get_protection(
        &self,
        request: v1::GetProtectionRequest,
        deadline: Deadline,
    ) -> Result<v1::SpaceProtection, Failure> {
        let space = self.space(&request.space, deadline).await?;
        let is_protected = space.extensions.is_protected;
        Ok(v1::SpaceProtection { is_protected })
    }
}
