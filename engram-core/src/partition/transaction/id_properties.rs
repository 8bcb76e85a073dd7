//! A stored property `_id` takes the place of a memory's id, so a lookup by `_id` could find a memory in any partition.
//! Most spaces never have one. Until one is announced, the lookup depends only on the partition of the id.
//!
//! What must hold: no partition writes such a memory before all have logged the announcement, which is never withdrawn.
//! What a bulk load or an earlier release has stored is announced afterwards, by the server.

use super::claims::value_of;
use crate::keys;
use crate::migrate::Rule;
use crate::partition::records::read;
use crate::partition::writes::step::Step;
use crate::planted;
use crate::storage::{Family, Reader, StorageError};
use crate::types::{PartitionId, SlotRange};

pub(super) const ID_PROPERTY: &str = "_id";

/// Whether the announcement is complete; `None` if there was none.
pub fn announcement(reader: &dyn Reader, id: PartitionId) -> Result<Option<bool>, StorageError> {
    let key = keys::id_properties(id);
    read::record(reader, Family::Metadata, &key, "the announcement of `_id`")
}

impl Step<'_> {
    pub(in crate::partition) fn announce_id_properties(
        &mut self,
        is_complete: bool,
    ) -> Result<(), StorageError> {
        let before = announcement(self.reader, self.partition)?;
        if before < Some(is_complete) {
            let key = keys::id_properties(self.partition);
            self.take_digested(key.clone())?;
            self.put_digested(key, keys::encode(&is_complete));
            self.changes.announces_id_properties = before.is_none();
        }
        Ok(())
    }

    /// Whether the command writes a memory with the property before the announcement is complete.
    pub(in crate::partition) fn lacks_announcement(&self) -> Result<bool, StorageError> {
        if !Rule::IdAnnouncements.holds_in(self.release) || self.state.slots == SlotRange::ALL {
            return Ok(false);
        }
        let changed = self.changes.memories.values().filter(|it| it.is_changed());
        let mut written = changed.filter_map(|it| it.now());
        Ok(
            written.any(|it| value_of(&it.memory, ID_PROPERTY).is_some())
                && announcement(self.reader, self.partition)? != Some(true)
                && !planted!("id-property-unannounced"),
        )
    }
}
