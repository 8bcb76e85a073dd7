//! Explains the semantic memories among the hits of a search by their episodes.

use engram_core::derivation::is_semantic_id;
use engram_proto::v1;

use super::stored::record_of;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

impl MemoriesRoom {
    pub(crate) async fn explain_by_episodes(
        &self,
        reading: &Reading<'_>,
        hits: &mut [v1::SearchHit],
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let explained = hits.iter().filter(|hit| hit.explanation.is_some());
        let semantic = explained.filter(|hit| is_semantic_id(&hit.id));
        let ids = Vec::from_iter(semantic.map(|hit| hit.id.clone()));
        if ids.is_empty() {
            return Ok(());
        }
        let stored = self.stored(reading, &ids, false, positions).await?;
        for hit in hits {
            let record = stored.get(&hit.id).and_then(record_of);
            if let (Some(record), Some(explanation)) = (record, &mut hit.explanation) {
                let ids = Vec::from_iter(record.settled.iter().map(|it| it.id.to_string()));
                explanation.support = ids.len() as u32;
                let existing = self.base.existing(reading, ids, positions).await?;
                explanation.episodes = existing.into_iter().collect();
            }
        }
        Ok(())
    }
}
