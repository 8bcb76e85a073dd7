//! Which ids have a memory.

use std::collections::BTreeSet;

use engram_cluster::routing::Refusal;
use engram_core::partition::{Lock, Partition};
use engram_proto::peer::{ExistsAnswer, ExistsQuery};

use super::Base;
use super::failure::Failure;
use super::partition_read::{PartitionRead, holds_any, memory_ids};
use super::reads::{Reading, by_partition};
use super::token::Positions;

impl Base {
    /// Which of these ids have a memory.
    pub(crate) async fn existing(
        &self,
        reading: &Reading<'_>,
        ids: impl IntoIterator<Item = String>,
        positions: &mut Positions,
    ) -> Result<BTreeSet<String>, Failure> {
        let ids = Vec::from_iter(BTreeSet::from_iter(ids));
        let places = by_partition(reading.space, &ids)?.into_values();
        let reads = Vec::from_iter(places.map(|(place, ids)| (place, ExistsQuery { ids })));
        let answers = self.read_each(reading, reads.clone(), positions).await?;
        let mut existing = BTreeSet::new();
        for ((_, query), answer) in reads.into_iter().zip(answers) {
            let ids = query.ids.into_iter().zip(answer.exists);
            existing.extend(ids.filter_map(|(id, exists)| exists.then_some(id)));
        }
        Ok(existing)
    }
}

impl PartitionRead for ExistsQuery {
    fn answer(&self, partition: &Partition) -> Result<ExistsAnswer, Refusal> {
        let found = partition.view().get(&memory_ids(&self.ids)?, false)?;
        Ok(ExistsAnswer {
            exists: found.memories.iter().map(Option::is_some).collect(),
        })
    }

    fn awaits(&self, lock: &Lock) -> bool {
        holds_any(lock, &self.ids)
    }
}
