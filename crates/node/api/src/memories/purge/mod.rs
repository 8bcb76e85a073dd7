//! Follows a purge to what was made from its memories (ADR 0039).
//!
//! [`Derivation`] says what a memory was made from. `parts` purges chunks and names, `code_facts` parsed files, and
//! `consolidate::purge` replaces semantic memories. A purge that arrives by sync takes the same path,
//! but leaves alone what its sender answers for ([`Spared`]).

mod code_facts;
mod copies;
mod history;
mod marks;
mod parts;
mod sources;
mod versions;

use std::collections::BTreeSet;

use engram_core::derivation::Derivation;
use engram_core::device_sync::DeviceId;
use engram_core::text::document::PROPERTY;
use engram_core::types::{MemoryHash, MemoryId};
use engram_proto::v1;

pub(crate) use self::copies::{copy_of, key_of, removal_of, restoration_of};
pub(crate) use self::marks::{HistoryPurges, SyncVersions};
pub(crate) use self::versions::VersionsQuery;
use super::MemoriesRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;

/// The derived memories that a purge leaves to the side that sent it. That side may have made them
/// since, from a source that was written anew. The default spares nothing.
#[derive(Default)]
pub(crate) struct Spared {
    /// The sender's page decides these.
    pub memories: BTreeSet<MemoryHash>,
    pub sender: Option<Sender>,
}

#[derive(Clone, Copy)]
pub enum Sender {
    /// It answers for every version that it has.
    Hub,
    /// It answers for the versions that it has written since its purge.
    Device { id: DeviceId, since_millis: u64 },
}

pub(super) fn derivation_of(memory: &v1::Memory) -> Option<Derivation> {
    Derivation::of(&memory.id, memory.exact_property(PROPERTY).as_ref())
}

pub(crate) fn parsed(ids: &[String]) -> Result<Vec<MemoryId>, InputError> {
    ids.iter().map(|id| input::memory_id("id", id)).collect()
}

impl MemoriesRoom {
    /// Purges all that was made from these memories, here and in the branches. They themselves go from
    /// the branches only.
    pub(crate) async fn follow_purge(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        spared: &Spared,
    ) -> Result<(), Failure> {
        Box::pin(self.purge_parts(reading, ids, spared, &mut Positions::default())).await?;
        Box::pin(self.prepare_purge(reading, ids, spared)).await
    }

    /// Those of these existing memories that the sender does not answer for.
    pub(super) async fn without_spared(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        spared: &Spared,
    ) -> Result<Vec<String>, Failure> {
        let mut ids = parsed(ids)?;
        ids.retain(|id| !spared.memories.contains(&id.hash()));
        if let Some(sender) = spared.sender {
            let asked = Vec::from_iter(ids.iter().map(|id| (id.hash(), id.hash_slot())));
            let versions = self.sync_versions(reading, &asked).await?;
            ids.retain(|id| match (versions.get(&id.hash()), sender) {
                (None, _) => true,
                (Some(it), Sender::Hub) => it.is_pending,
                (Some(it), Sender::Device { id, since_millis }) => {
                    it.version.device != id || it.version.millis < since_millis
                }
            });
        }
        Ok(ids.iter().map(MemoryId::to_string).collect())
    }
}
