//! Missing: which ids have no memory.

use engram_cluster::routing::Deadline;
use engram_proto::v1::{MissingRequest, MissingResponse};

use super::MemoriesRoom;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

/// Ids in one request.
const LOOKUP_IDS_MAX: usize = 4_096;

impl MemoriesRoom {
    pub(crate) async fn missing(
        &self,
        request: MissingRequest,
        deadline: Deadline,
    ) -> Result<MissingResponse, Failure> {
        input::at_most("the request", "ids", request.ids.len(), LOOKUP_IDS_MAX)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let mut positions = Positions::default();
        let existing = self
            .base
            .existing(&reading, request.ids.clone(), &mut positions)
            .await?;
        let mut missing = request.ids;
        missing.retain(|id| !existing.contains(id));
        Ok(MissingResponse {
            missing,
            token: Some(positions.token()),
        })
    }
}
