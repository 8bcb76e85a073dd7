//! What the calls that begin at a vector share: the vector, and the order of its hits.

use engram_cluster::control::SpaceRecord;
use engram_core::transaction::is_schema_id;
use engram_proto::peer::{GetQuery, RecallHit};
use engram_proto::v1;

use super::failure::{Failure, InputError};
use super::input::require_model;
use super::partition_read::Part;
use super::reads::Reading;
use super::token::Positions;
use super::{Base, input};

impl Base {
    /// The embedding of a memory.
    pub(crate) async fn vector_of(
        &self,
        reading: &Reading<'_>,
        id: &str,
        positions: &mut Positions,
    ) -> Result<Vec<f32>, Failure> {
        let place = reading
            .space
            .partition_of(input::memory_id("the id", id)?.hash_slot());
        let query = GetQuery {
            ids: vec![id.to_owned()],
            with_embedding: true,
        };
        let Part {
            position, answer, ..
        } = self.read_one(reading, place, query).await?;
        positions.note(place.id, &position);
        let memory = answer.memories.into_iter().find(|it| !is_schema_id(&it.id));
        let memory = memory.ok_or_else(|| Failure::UnknownMemory { id: id.to_owned() })?;
        if memory.embedding.is_empty() {
            return Err(Failure::NoEmbedding { id: id.to_owned() });
        }
        Ok(memory.embedding)
    }
}

/// A client's vector, as it is compared in this space.
pub(crate) fn compared_with(
    space: &SpaceRecord,
    vector: v1::Vector,
    model: &str,
) -> Result<Vec<f32>, InputError> {
    require_model(space, model)?;
    let embedding = input::embedding(&space.config, vector.components, model)?;
    Ok(embedding.components().to_vec())
}

/// By distance, then id: the same whatever the layout.
pub(crate) fn merged(mut hits: Vec<RecallHit>, limit: usize) -> Vec<RecallHit> {
    hits.sort_by(|one, other| {
        one.distance
            .total_cmp(&other.distance)
            .then_with(|| one.id.cmp(&other.id))
    });
    hits.truncate(limit);
    hits
}

pub(crate) fn nothing_to_be_near_to() -> InputError {
    InputError::Missing("the query (a vector, or the id of a memory)")
}
