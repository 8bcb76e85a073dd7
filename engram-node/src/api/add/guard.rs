//! Keeps single writes from changing one part of a document that has several chunks.

use engram_core::text::document::DOCUMENT;
use engram_core::types::Value;

use super::document::{CHUNKS, mark};
use crate::api::Services;
use crate::api::failure::Failure;
use crate::api::reads::Reading;
use crate::api::token::{Freshness, Positions};
use crate::control::SpaceRecord;
use crate::routing::Deadline;

impl Services {
    /// A write to a document's id would reach only its first chunk. Another chunk may get labels and
    /// properties of its own, but no other content: its id follows its text.
    pub(in crate::api) async fn refuse_partial_write(
        &self,
        space: &SpaceRecord,
        (id, sets_content): (&str, bool),
        deadline: Deadline,
    ) -> Result<(), Failure> {
        if space.text.is_none() {
            return Ok(());
        }
        let reading = Reading {
            space,
            freshness: &Freshness::Linearizable,
            deadline,
        };
        let (ids, mut positions) = ([id.to_owned()], Positions::default());
        let stored = Box::pin(self.stored(&reading, &ids, false, &mut positions)).await?;
        let mark = |field| mark(stored.get(id)?, field);
        match mark(DOCUMENT) {
            Some(Value::Text(document))
                if mark(CHUNKS) != Some(Value::Integer(1)) && (document == id || sets_content) =>
            {
                Err(Failure::ChunkedDocument { document })
            }
            _ => Ok(()),
        }
    }
}
