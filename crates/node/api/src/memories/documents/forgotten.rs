//! Removes the later chunks of a document whose first chunk was forgotten.

use engram_core::types::MemoryHash;
use engram_proto::v1;
use serde::{Deserialize, Serialize};

use super::{chunks_of, is_first_chunk};
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::purge::Spared;

/// A forgotten memory that may have been the first chunk of a document.
#[derive(Default, Serialize, Deserialize)]
pub struct Forgotten {
    pub id: String,
    /// What it had linked to.
    pub targets: Vec<MemoryHash>,
    /// Unused, but part of the format of an intent.
    pub detach: bool,
    pub purge: bool,
    /// For an intent: [`MemoriesRoom::newest_chunk_millis`] before the write.
    pub newest_millis: Option<i64>,
}

impl Forgotten {
    pub fn detached(id: String) -> Self {
        Self {
            id,
            detach: true,
            ..Self::default()
        }
    }
}

impl MemoriesRoom {
    /// When a chunk of the document was last written. The primaries' clocks count, which may differ from this node's.
    pub async fn newest_chunk_millis(
        &self,
        reading: &Reading<'_>,
        id: &str,
    ) -> Result<Option<i64>, Failure> {
        let positions = &mut Positions::default();
        let chunks = Box::pin(self.all_chunks(reading, id, false, positions)).await?;
        Ok(chunks.iter().map(|it| it.updated_millis).max())
    }

    /// False if the document was added again: a delayed repetition must not take it apart.
    pub(in crate::memories) async fn settle_forgotten(
        &self,
        reading: &Reading<'_>,
        forget: &Forgotten,
        positions: &mut Positions,
    ) -> Result<bool, Failure> {
        let id = [forget.id.clone()];
        let existing = self.base.existing(reading, id.clone(), positions).await?;
        if !existing.is_empty() {
            // A plain memory that has taken the id does not own the chunks. A purge would reach what derives from it.
            let stored = Box::pin(self.stored(reading, &id, false, positions)).await?;
            if forget.purge || stored.values().any(is_first_chunk) {
                return Ok(false);
            }
        }
        if forget.purge {
            Box::pin(self.purge_parts(reading, &id, &Spared::default(), positions)).await?;
            return Ok(true);
        }
        let chunks = v1::ForgetWhereRequest {
            space: reading.space.scoped_name(),
            filter: chunks_of(forget.id.as_str()),
            ..Default::default()
        };
        loop {
            let forgotten = self.forget_where(chunks.clone(), reading.deadline).await?;
            positions.join(&Positions::from_token(forgotten.token)?);
            if forgotten.complete {
                return Ok(true);
            }
            if reading.deadline.has_passed(self.base.seams()) {
                return Err(Failure::Internal("the deadline has passed".into()));
            }
        }
    }
}
