//! Count: how many memories pass a filter.

use engram_cluster::routing::{Deadline, Refusal, parse_filter};
use engram_core::partition::{Lock, Partition};
use engram_proto::peer::{CountAnswer, CountQuery};
use engram_proto::v1;

use super::MemoriesRoom;
use super::content::names::without_names;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::partition_read::{FanOut, Part, PartitionRead, holds_matches};
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

impl MemoriesRoom {
    pub(crate) async fn count(
        &self,
        request: v1::CountRequest,
        deadline: Deadline,
    ) -> Result<v1::CountResponse, Failure> {
        input::filter(&request.filter)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let (filter, mut positions) = (without_names(&space, request.filter), Positions::default());
        let query = CountQuery { filter };
        let mut total = self.base.gather(&reading, query, &mut positions).await?;
        total.token = Some(positions.token());
        Ok(total)
    }
}

impl PartitionRead for CountQuery {
    fn answer(&self, partition: &Partition) -> Result<CountAnswer, Refusal> {
        let counted = partition.select(parse_filter(&self.filter)?).count()?;
        Ok(CountAnswer {
            count: counted.matches,
            scanned: counted.scanned,
        })
    }

    fn awaits(&self, lock: &Lock) -> bool {
        holds_matches(lock, &self.filter)
    }
}

impl FanOut for CountQuery {
    type Merged = v1::CountResponse;

    fn merge(&self, parts: Vec<Part<Self>>) -> Result<v1::CountResponse, Failure> {
        Ok(v1::CountResponse {
            count: parts.iter().map(|part| part.answer.count).sum(),
            scanned: parts.iter().map(|part| part.answer.scanned).sum(),
            ..Default::default()
        })
    }
}
