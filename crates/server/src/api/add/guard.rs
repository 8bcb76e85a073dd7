//! Keeps single writes from changing one part of a document that has several chunks.

use std::collections::BTreeMap;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::text::document::DOCUMENT;
use engram_core::types::Value;

use super::document::{CHUNKS, mark};
use crate::api::Services;
use crate::api::failure::Failure;
use crate::api::reads::Reading;
use crate::api::token::{Freshness, Positions};

const MEMORIES_PER_READ: usize = 128;

impl Services {
    /// A write to a document's id would reach only its first chunk. Another chunk may get labels and
    /// properties of its own, but no other content: its id follows its text.
    pub(in crate::api) async fn refuse_partial_write(
        &self,
        space: &SpaceRecord,
        (id, sets_content): (&str, bool),
        deadline: Deadline,
    ) -> Result<(), Failure> {
        let refused = Box::pin(self.partial_writes(space, &[(id, sets_content)], deadline)).await?;
        refused.into_values().next().map_or(Ok(()), Err)
    }

    /// The refusals among several writes, by their positions.
    pub(in crate::api) async fn partial_writes(
        &self,
        space: &SpaceRecord,
        writes: &[(&str, bool)],
        deadline: Deadline,
    ) -> Result<BTreeMap<usize, Failure>, Failure> {
        let mut refused = BTreeMap::new();
        if space.text.is_none() {
            return Ok(refused);
        }
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let mut positions = Positions::default();
        for (first, writes) in (0..)
            .step_by(MEMORIES_PER_READ)
            .zip(writes.chunks(MEMORIES_PER_READ))
        {
            let ids = Vec::from_iter(writes.iter().map(|(id, _)| (*id).to_owned()));
            let stored = Box::pin(self.stored(&reading, &ids, false, &mut positions)).await?;
            for (position, &(id, sets_content)) in (first..).zip(writes) {
                let mark = |field| mark(stored.get(id)?, field);
                if let Some(Value::Text(document)) = mark(DOCUMENT)
                    && mark(CHUNKS) != Some(Value::Integer(1))
                    && (document == id || sets_content)
                {
                    refused.insert(position, Failure::ChunkedDocument { document });
                }
            }
        }
        Ok(refused)
    }
}
