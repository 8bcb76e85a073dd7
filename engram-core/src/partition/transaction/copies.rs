//! What a partition has of the space's schema, so that a node can bring the copies in line with the original.

use serde::{Deserialize, Serialize};

use crate::partition::Partition;
use crate::partition::records::LOAD_SEQUENCE;
use crate::storage::StorageError;
use crate::transaction::schema_hash;
use crate::types::{Sequence, Values};
use crate::value::join_properties;

/// Field order is its format.
#[doc(hidden)]
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredSchema {
    /// `None` if the partition has no record.
    pub version: Option<Sequence>,
    pub properties: Values,
    /// A prepared transaction changes it.
    pub is_locked: bool,
}

impl StoredSchema {
    /// Whether a bulk load has stored it.
    #[must_use]
    pub fn is_loaded(&self) -> bool {
        self.version == Some(LOAD_SEQUENCE)
    }
}

impl Partition {
    /// Whether it has the space's schema, or a copy. Reads no record.
    #[doc(hidden)]
    #[must_use]
    pub fn has_space_schema(&self) -> bool {
        self.published
            .read()
            .attributes
            .row_of(schema_hash(None))
            .is_some()
    }

    /// May block.
    ///
    /// # Errors
    /// When storage cannot be read.
    #[doc(hidden)]
    pub fn space_schema(&self) -> Result<StoredSchema, StorageError> {
        let (view, hash) = (self.record_view(), schema_hash(None));
        let record = view.view.unexpired(hash)?.map(|it| it.memory);
        let is_locked = view.locks().iter().any(|it| it.holds_memory(hash));
        Ok(StoredSchema {
            version: record.as_ref().map(|it| it.version),
            properties: record
                .map(|it| join_properties(it.properties, it.values))
                .unwrap_or_default(),
            is_locked,
        })
    }
}
