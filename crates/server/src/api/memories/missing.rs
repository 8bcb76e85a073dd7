//! Missing: which ids have no memory.

use std::collections::BTreeSet;

use engram_cluster::routing::{Deadline, Refusal};
use engram_core::partition::Partition;
use engram_proto::peer::{ExistsAnswer, ExistsQuery};
use engram_proto::v1::{MissingRequest, MissingResponse};

use crate::api::Services;
use crate::api::base::failure::Failure;
use crate::api::base::input;
use crate::api::base::partition_read::{PartitionRead, memory_ids};
use crate::api::base::reads::{Reading, by_partition};
use crate::api::base::token::{Freshness, Positions};

/// Ids in one request.
const LOOKUP_IDS_MAX: usize = 4_096;

impl Services {
    pub(crate) async fn missing(
        &self,
        request: MissingRequest,
        deadline: Deadline,
    ) -> Result<MissingResponse, Failure> {
        input::at_most("the request", "ids", request.ids.len(), LOOKUP_IDS_MAX)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self.space_for(&request.space, &freshness, deadline).await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let mut positions = Positions::default();
        let existing = self
            .existing(&reading, request.ids.clone(), &mut positions)
            .await?;
        let mut missing = request.ids;
        missing.retain(|id| !existing.contains(id));
        Ok(MissingResponse {
            missing,
            token: Some(positions.token()),
        })
    }

    /// Which of these ids have a memory.
    pub(in crate::api) async fn existing(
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
}
