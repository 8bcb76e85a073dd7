//! Checks the sizes that a received snapshot claims, before the partition is opened.
//!
//! Checksums show that a stream arrived as it was sent, not that the sender's state was sound. Opening
//! a partition allocates and divides by the numbers in its state and generation records.

use crate::index::{Generation, SLOTS_MAX};
use crate::keys;
use crate::partition::records::{StateRecord, read};
use crate::storage::{Family, Reader, StorageError};
use crate::types::PartitionId;

/// Returns why the received records cannot be a partition, if they cannot. `vectors` is the number of
/// vector records that the stream held.
pub(super) fn contradiction(
    reader: &dyn Reader,
    id: PartitionId,
    vectors: u64,
) -> Result<Option<&'static str>, StorageError> {
    let state = match StateRecord::read(reader, id) {
        Ok(None) | Err(StorageError::Corrupt { .. }) => {
            return Ok(Some("its state record is missing or does not decode"));
        }
        Ok(Some(state)) => state,
        Err(error) => return Err(error),
    };
    if state.config.check().is_err() {
        return Ok(Some("the configuration of its space is out of range"));
    }
    // Stored links stand for dead vectors.
    let vectors = match reader.get(Family::Metadata, &keys::stored_links(id).start)? {
        Some(_) => {
            vectors + read::range(reader, Family::Metadata, &keys::deaths(id)).count() as u64
        }
        None => vectors,
    };
    for entry in read::range(reader, Family::Metadata, &keys::generations(id)) {
        let Ok(generation) = Generation::decode(&entry?.1) else {
            return Ok(Some("an index generation does not decode"));
        };
        if generation.number == u64::MAX {
            return Ok(Some("the number of an index generation is out of range"));
        }
        // A vector is stored for as long as a kept generation has a slot for it.
        let added = state.next_vector.checked_sub(generation.first.0);
        let slots = added.map(|added| added.saturating_add(generation.base_len()));
        if slots.is_none_or(|slots| slots > vectors || slots >= u64::from(SLOTS_MAX)) {
            return Ok(Some(
                "an index generation does not match the stored vectors",
            ));
        }
    }
    Ok(None)
}
