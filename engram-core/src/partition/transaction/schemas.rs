//! The records of schemas, which every write asks for. Each version is read and parsed once.
//!
//! What must hold: the cache belongs to a version of the attribute index, so it has what the records of that state have.

use std::sync::{Arc, OnceLock};

use serde::{Deserialize, Serialize};

use super::GraphView;
use super::observe::digest_of;
use crate::checkpoint::Health;
use crate::partition::indexes::attributes::Attributes;
use crate::storage::StorageError;
use crate::transaction::SCHEMA_LABEL;
use crate::transaction::requirements::Constraints;
use crate::types::{Memory, MemoryHash, Sequence, Values, values_bytes};
use crate::value::join_properties;

pub(in crate::partition) struct SchemaRecord {
    pub version: Sequence,
    pub properties: Values,
    /// Only release 0.3 could give it an expiry, or take its label.
    expires_at_millis: Option<u64>,
    has_label: bool,
    digest: OnceLock<u128>,
    constraints: OnceLock<Arc<Constraints>>,
}

/// A schema for a reader who may have it already. Field order is its format between nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SchemaAnswer {
    /// Of the properties, so the copies in all partitions have the same.
    pub digest: u128,
    /// `None` if the reader has named this digest.
    pub properties: Option<Values>,
}

impl SchemaAnswer {
    #[must_use]
    pub fn of(properties: Values) -> Self {
        let (digest, properties) = (digest_of(&properties), Some(properties));
        Self { digest, properties }
    }
}

impl SchemaRecord {
    pub fn new(memory: Memory) -> Self {
        Self {
            version: memory.version,
            expires_at_millis: memory.expires_at_millis,
            has_label: memory.labels.contains(SCHEMA_LABEL),
            properties: join_properties(memory.properties, memory.values),
            digest: OnceLock::new(),
            constraints: OnceLock::new(),
        }
    }

    /// `read` gives the record of the state that the index shows.
    pub fn cached(
        (attributes, health): (&Attributes, &Health),
        hash: MemoryHash,
        read: impl FnOnce() -> Result<Option<Memory>, StorageError>,
    ) -> Result<Option<Arc<Self>>, StorageError> {
        // The store would search every level for a record that most spaces lack.
        if attributes.row_of(hash).is_none() && health.check().is_ok() {
            return Ok(None);
        }
        let cache = &attributes.schema_cache.0;
        if let Some(known) = cache.lock().get(&hash) {
            return Ok(Some(known));
        }
        Ok(read()?.map(|memory| {
            let record = Arc::new(Self::new(memory));
            let bytes = values_bytes(&record.properties);
            cache
                .lock()
                .insert(hash, Arc::<Self>::clone(&record), bytes);
            record
        }))
    }

    pub fn digest(&self) -> u128 {
        *self.digest.get_or_init(|| digest_of(&self.properties))
    }

    /// The properties, unless the record is no schema by its label.
    pub fn definitions(&self) -> Option<&Values> {
        self.has_label.then_some(&self.properties)
    }

    pub fn constraints(&self) -> Arc<Constraints> {
        let parse = || self.definitions().map(Constraints::of_schema);
        Arc::clone((self.constraints).get_or_init(|| Arc::new(parse().unwrap_or_default())))
    }

    pub fn answer(&self, known: Option<u128>) -> SchemaAnswer {
        let digest = self.digest();
        let properties = (known != Some(digest)).then(|| self.properties.clone());
        SchemaAnswer { digest, properties }
    }
}

impl GraphView {
    /// As in [`SchemaAnswer`]. `None` if there is no such schema.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn schema_digest(&self, hash: MemoryHash) -> Result<Option<u128>, StorageError> {
        Ok(self.schema(hash)?.map(|it| it.digest()))
    }

    /// The record with the hash of a schema, unless it has expired.
    pub(in crate::partition) fn schema(
        &self,
        hash: MemoryHash,
    ) -> Result<Option<Arc<SchemaRecord>>, StorageError> {
        let read = || Ok(self.view.record(hash)?.map(|it| it.memory));
        let record = SchemaRecord::cached((&self.attributes, &self.health), hash, read)?;
        Ok(record.filter(|it| (it.expires_at_millis).is_none_or(|at| at > self.view.now_millis)))
    }
}
