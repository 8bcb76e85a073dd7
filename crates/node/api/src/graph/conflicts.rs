//! What folding left undecided in the associations of a space.

use engram_cluster::routing::Deadline;
use engram_proto::peer::ConflictsQuery;
use engram_proto::v1;

use super::GraphRoom;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Freshness;

/// Conflicts of one partition in one answer: all that are kept.
const CONFLICTS_MAX: usize = engram_core::limits::CONFLICTS_KEPT as usize;
/// And without a limit.
const CONFLICTS_DEFAULT: u32 = 100;

impl GraphRoom {
    pub(crate) async fn list_conflicts(
        &self,
        request: v1::ListConflictsRequest,
        deadline: Deadline,
    ) -> Result<v1::ListConflictsResponse, Failure> {
        let limit = input::or_default(request.limit, CONFLICTS_DEFAULT);
        input::at_most("the limit", "conflicts", limit as usize, CONFLICTS_MAX)?;
        let space = self.base.space(&request.space, deadline).await?;
        let reading = Reading::new(&space, &Freshness::Linearizable, deadline);
        let mut response = v1::ListConflictsResponse::default();
        for part in self
            .base
            .ask_all(&reading, ConflictsQuery { limit })
            .await?
        {
            response.total += part.total;
            response.conflicts.extend(part.conflicts);
        }
        Ok(response)
    }
}
