//! Each chunk has its document's labels and properties, so only a document of one chunk can keep a unique constraint.

use engram_core::command::Remember;
use engram_core::scope::split_id;
use engram_core::transaction::{SCHEMA_ID, UniqueKey};
use engram_proto::convert::values_from_api;

use super::Change;
use crate::base::failure::{Failure, InputError};
use crate::base::reads::Reading;
use crate::base::schema_copies::SchemaQuery;
use crate::text::TextRoom;

fn is_under(key: &UniqueKey, chunk: &Remember) -> bool {
    let has = |it: &String| chunk.properties.contains_key(it) || chunk.values.contains_key(it);
    !key.is_on_edges && chunk.labels.contains(&key.label) && key.keys.iter().all(has)
}

impl TextRoom {
    /// Refuses such a document before its first chunk is stored.
    pub(super) async fn check_unique_keys(
        &self,
        reading: &Reading<'_>,
        changes: &[Change],
    ) -> Result<(), Failure> {
        let long = changes.iter().filter(|it| it.chunks > 1);
        let mut chunks = Vec::from_iter(long.filter_map(|it| it.ready.first()?.1.memory()));
        chunks.retain(|it| !it.labels.is_empty());
        if chunks.is_empty() {
            return Ok(());
        }
        let of_space = self
            .base
            .read_one(reading, reading.space.partitions[0], SchemaQuery);
        let of_space = Box::pin(of_space).await?.answer.0.properties;
        let mut keys = Vec::from_iter(UniqueKey::of_properties(&of_space));
        if let Some(scope) = reading.space.scope() {
            let id = format!("{{{}}}{SCHEMA_ID}", scope.name());
            for schema in self
                .memories
                .stored_schemas(reading, &[id])
                .await?
                .into_values()
            {
                let values = values_from_api(schema.properties).map_err(InputError::from)?;
                keys.extend(UniqueKey::of_properties(&values));
            }
        }
        for chunk in chunks {
            if let Some(UniqueKey { name, .. }) = keys.iter().find(|it| is_under(it, chunk)) {
                let id = split_id(chunk.id.as_str()).1;
                return Err(InputError::Invalid(format!(
                    "the document {id:?} has several chunks, and the constraint {name} forbids them to share its properties; leave out the label or the property"
                ))
                .into());
            }
        }
        Ok(())
    }
}
