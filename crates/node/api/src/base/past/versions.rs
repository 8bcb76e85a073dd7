//! ListVersions: the changes of one memory.

use engram_cluster::routing::{Deadline, HistoryQuestion};
use engram_core::history::Position;
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::transaction::is_schema_id;
use engram_core::types::Sequence;
use engram_proto::v1;

use crate::base::failure::Failure;
use crate::base::reads::linearizable;
use crate::base::{Base, input};

/// Changes in a page of versions that names no limit.
const VERSIONS_DEFAULT: u32 = 100;

impl Base {
    pub(crate) async fn list_versions(
        &self,
        request: v1::ListVersionsRequest,
        deadline: Deadline,
    ) -> Result<v1::ListVersionsResponse, Failure> {
        input::at_most("limit", "changes", request.limit as usize, LIST_LIMIT_MAX)?;
        let id = input::memory_id("the memory's id", &request.id)?;
        let space = self.space_with_history(&request.space, deadline).await?;
        if is_schema_id(id.as_str()) {
            return Ok(v1::ListVersionsResponse::default());
        }
        let question = HistoryQuestion::Versions {
            memory: id.hash(),
            until: (request.until > 0).then_some(Sequence(request.until)),
            limit: input::or_default(request.limit, VERSIONS_DEFAULT) as usize,
        };
        let (reading, place) = (
            linearizable(&space, deadline),
            space.partition_of(id.hash_slot()),
        );
        let ((next, has_more), answer): ((Position, bool), _) =
            self.ask_history(&reading, place, (&question, None)).await?;
        Ok(v1::ListVersionsResponse {
            changes: answer.changes,
            next_until: if has_more { next.sequence.0 } else { 0 },
        })
    }
}
