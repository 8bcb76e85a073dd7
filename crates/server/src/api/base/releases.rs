//! What a cluster accepts before it has finished its upgrade (ADR 0015).

use engram_core::command::{Op, Remember, RestoreMemory};
use engram_core::types::Release;

use super::Base;
use super::failure::InputError;

impl Base {
    /// For what changes the log or the cluster map in a way that 0.1 does not read.
    pub(in crate::api) fn require_finished_upgrade(
        &self,
        what: &'static str,
    ) -> Result<(), InputError> {
        self.require_release(Release::SECOND, what)
    }

    /// For what stores something that a node older than `release` does not read.
    pub(in crate::api) fn require_release(
        &self,
        release: Release,
        what: &'static str,
    ) -> Result<(), InputError> {
        match self.router().map().release >= release {
            true => Ok(()),
            false => Err(InputError::UpgradePending(what)),
        }
    }

    /// For reads that a node older than `release` cannot answer. They store nothing, so the upgrade need not be
    /// finished.
    pub(in crate::api) fn require_nodes_of(
        &self,
        release: Release,
        what: &'static str,
    ) -> Result<(), InputError> {
        let map = self.router().map();
        match map.nodes.values().all(|node| node.release() >= release) {
            true => Ok(()),
            false => Err(InputError::UpgradePending(what)),
        }
    }
}

/// The operation as a cluster of this release can store it.
pub(in crate::api) fn op_for(release: Release, mut op: Op) -> Result<Op, InputError> {
    if let Op::Remember(memory) | Op::RestoreMemory(RestoreMemory { memory, .. }) = &mut op {
        fit_memory(release, memory)?;
    }
    match op.release() <= release {
        true => Ok(op),
        false => Err(InputError::UpgradePending("this write")),
    }
}

/// Under 0.1 an integer is stored as the float that equals it, as that release did.
pub(in crate::api) fn fit_memory(
    release: Release,
    memory: &mut Remember,
) -> Result<(), InputError> {
    if memory.release() <= release {
        return Ok(());
    }
    if memory.expires_at_millis.is_some() {
        return Err(InputError::UpgradePending("an expiry"));
    }
    for (key, value) in std::mem::take(&mut memory.values) {
        let pending = InputError::UpgradePending("a nested, null or large integer property");
        memory
            .properties
            .insert(key, value.to_simple().ok_or(pending)?);
    }
    Ok(())
}
