//! What a partition has of the space's schema, so that a node can bring the copies in line with the original,
//! and the copy of a scope can take along what the scope inherits.

use serde::{Deserialize, Serialize};

use crate::partition::records::{LOAD_SEQUENCE, MemoryRecord};
use crate::partition::{Partition, PartitionView};
use crate::scope::Scope;
use crate::storage::StorageError;
use crate::transaction::{SCHEMA_ID, add_inherited, has_definitions, is_schema, schema_hash};
use crate::types::{Memory, MemoryId, Sequence, Values};
use crate::value::{join_properties, split_properties};

/// Field order is its format.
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
    pub fn space_schema(&self) -> Result<StoredSchema, StorageError> {
        let (view, hash) = (self.record_view(), schema_hash(None));
        let record = view.schema(hash)?;
        let is_locked = view.locks().iter().any(|it| it.holds_memory(hash));
        Ok(StoredSchema {
            version: record.as_ref().map(|it| it.version),
            properties: record.map(|it| it.properties.clone()).unwrap_or_default(),
            is_locked,
        })
    }
}

impl PartitionView {
    /// Returns a scope's schema together with what it inherits, as a copy outside its space needs it.
    pub fn standalone_schema(&self, scope: &Scope) -> Result<Option<Memory>, StorageError> {
        Ok(self.standalone_schema_record(scope)?.map(|it| it.memory))
    }

    pub(super) fn standalone_schema_record(
        &self,
        scope: &Scope,
    ) -> Result<Option<MemoryRecord>, StorageError> {
        let own = self.unexpired(schema_hash(Some(scope.name())))?;
        let of_space = self
            .unexpired(schema_hash(None))?
            .filter(|it| is_schema(&it.memory));
        let (Some(mut blank), Ok(id)) = (of_space, MemoryId::new(scope.stored_id(SCHEMA_ID)))
        else {
            return Ok(own);
        };
        let of_space = std::mem::take(&mut blank.memory.values);
        blank.memory.id = id;
        let mut record = own.unwrap_or(blank);
        let mut all = join_properties(record.memory.properties, record.memory.values);
        add_inherited(&mut all, &of_space);
        (record.memory.properties, record.memory.values) = split_properties(all);
        Ok(has_definitions(&record.memory.values).then_some(record))
    }
}
