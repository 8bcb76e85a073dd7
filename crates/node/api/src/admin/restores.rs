//! `BeginRestore` and `FinishRestore`. Meanwhile `base/access/restores.rs` keeps other callers out.

use engram_cluster::control::extensions::{ExtensionChange, Restore};
use engram_cluster::routing::Deadline;
use engram_core::scope::Scope;
use engram_proto::v1;

use super::AdminRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::spaces::api_space_of;

/// Longest origin, source or command of a restore, in bytes.
const RESTORE_TEXT_BYTES_MAX: usize = 256;

pub(super) fn restore_of(restore: v1::Restore) -> Result<Restore, InputError> {
    let v1::Restore {
        scope,
        origin,
        source,
        command,
        run,
    } = restore;
    let actual = origin.len().max(source.len()).max(command.len());
    if actual > RESTORE_TEXT_BYTES_MAX {
        let (what, max, unit) = ("a text of the restore", RESTORE_TEXT_BYTES_MAX, "bytes");
        return Err(InputError::TooMany {
            what,
            actual,
            max,
            unit,
        });
    }
    if source.is_empty() {
        return Err(InputError::Missing("the source of the restore"));
    }
    if !scope.is_empty() {
        Scope::new(&scope).map_err(|why| InputError::Invalid(why.to_string()))?;
    }
    Ok(Restore {
        scope,
        origin,
        source,
        command,
        run,
    })
}

impl AdminRoom {
    pub(crate) async fn begin_restore(
        &self,
        request: v1::RestoreRequest,
        deadline: Deadline,
    ) -> Result<v1::Space, Failure> {
        (self.change_restore(request, ExtensionChange::BeginRestore, deadline)).await
    }

    pub(crate) async fn finish_restore(
        &self,
        request: v1::RestoreRequest,
        deadline: Deadline,
    ) -> Result<v1::Space, Failure> {
        (self.change_restore(request, ExtensionChange::FinishRestore, deadline)).await
    }

    async fn change_restore(
        &self,
        request: v1::RestoreRequest,
        change: fn(Restore) -> ExtensionChange,
        deadline: Deadline,
    ) -> Result<v1::Space, Failure> {
        let change = change(restore_of(request.restore.unwrap_or_default())?);
        let space = self.base.space(&request.space, deadline).await?;
        if space.parent().is_some() {
            let reason = "a restore fills a space, and not one of its branches".to_owned();
            return Err(InputError::Invalid(reason).into());
        }
        let space = self
            .base
            .change_extensions(space.config.space, change, deadline);
        Ok(api_space_of(&space.await?))
    }
}
