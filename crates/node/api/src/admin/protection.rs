//! SetProtection and GetProtection. The control group refuses the drop, so no door can get around it.

use engram_cluster::control::SpaceRecord;
use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::routing::Deadline;
use engram_core::transaction::Numbering;
use engram_proto::v1;

use super::AdminRoom;
use crate::base::failure::{Failure, InputError};

fn protection_of(space: &SpaceRecord) -> v1::SpaceProtection {
    v1::SpaceProtection {
        is_protected: space.extensions.is_protected,
        has_short_ids: space.extensions.numbering.is_short,
        moved_ids: space.extensions.numbering.moved_texts(),
    }
}

impl AdminRoom {
    pub(crate) async fn set_protection(
        &self,
        request: v1::SetProtectionRequest,
        deadline: Deadline,
    ) -> Result<v1::SpaceProtection, Failure> {
        let found = self.base.space(&request.space, deadline).await?;
        let space = found.config.space;
        if request.keeps_long_ids || !request.moved_ids.is_empty() {
            let is_short = found.extensions.numbering.is_short && !request.keeps_long_ids;
            let malformed = || {
                InputError::Invalid("moved_ids must be as GetProtection has returned them".into())
            };
            let numbering =
                Numbering::of_texts(is_short, &request.moved_ids).ok_or_else(malformed)?;
            let change = ExtensionChange::Renumber(numbering);
            self.base.change_extensions(space, change, deadline).await?;
        }
        let change = ExtensionChange::SetProtected(request.is_protected);
        let space = self.base.change_extensions(space, change, deadline).await?;
        Ok(protection_of(&space))
    }

    pub(crate) async fn get_protection(
        &self,
        request: v1::GetProtectionRequest,
        deadline: Deadline,
    ) -> Result<v1::SpaceProtection, Failure> {
        let space = self.base.space(&request.space, deadline).await?;
        Ok(protection_of(&space))
    }
}
