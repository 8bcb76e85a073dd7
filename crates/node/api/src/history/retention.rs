//! How long a space keeps its changes, and what that costs.

use engram_cluster::control::history::FOREVER;
use engram_cluster::control::{ClusterMap, HistoryChange, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::history::HistoryCommand;
use engram_core::scope::split_space;
use engram_proto::v1;
use futures::future::try_join_all;

use super::HistoryRoom;
use super::pins::api_tag;
use crate::base::failure::{Failure, InputError};
use crate::base::spaces::{API_FOREVER, RETENTION_DEFAULT_MILLIS, retention_in, retention_to_api};

const RETENTION_MILLIS_MIN: i64 = 1_000;

impl HistoryRoom {
    /// The retention that a request asks for; `None`: no history.
    pub(crate) fn retention_of(millis: Option<i64>) -> Result<Option<u64>, InputError> {
        let retention = match millis {
            None => RETENTION_DEFAULT_MILLIS,
            Some(0) => return Ok(None),
            Some(API_FOREVER) => FOREVER,
            Some(millis @ RETENTION_MILLIS_MIN..) => millis.unsigned_abs(),
            Some(millis) => {
                return Err(InputError::OutOfRange {
                    what: "the retention of history in milliseconds",
                    actual: millis as f64,
                    min: RETENTION_MILLIS_MIN as f64,
                    max: i64::MAX as f64,
                });
            }
        };
        Ok(Some(retention))
    }

    pub(crate) async fn set_retention(
        &self,
        request: v1::SetRetentionRequest,
        deadline: Deadline,
    ) -> Result<v1::SetRetentionResponse, Failure> {
        let retention = Self::retention_of(Some(request.retention_millis))?;
        let space = self.base.space(&request.space, deadline).await?;
        let map_index = self
            .change_history(&space, HistoryChange::SetRetention(retention), deadline)
            .await?;
        // The leaders would do it too, but a write that follows this call must be recorded.
        let command = HistoryCommand::Configure {
            is_on: retention.is_some(),
            map_index,
        };
        let places = space.partitions.iter();
        let told = places.map(|place| self.command_history(*place, command.clone(), deadline));
        try_join_all(told)
            .await
            .map_err(|cause| Failure::Incomplete {
                what: "the retention is set, but not every partition has it yet",
                cause: cause.to_string(),
            })?;
        Ok(v1::SetRetentionResponse {})
    }

    pub(crate) async fn describe_history(
        &self,
        request: v1::DescribeHistoryRequest,
        deadline: Deadline,
    ) -> Result<v1::DescribeHistoryResponse, Failure> {
        let (name, scope) = split_space(&request.space);
        let mut history = self.history_of(name, deadline).await?;
        if scope.is_some() {
            // They would tell of other scopes.
            (history.changes, history.bytes) = (0, 0);
        }
        Ok(history)
    }

    async fn history_of(
        &self,
        name: &str,
        deadline: Deadline,
    ) -> Result<v1::DescribeHistoryResponse, Failure> {
        let space = self.base.space(name, deadline).await?;
        if self.base.pack().is_some() {
            return Ok(v1::DescribeHistoryResponse::default());
        }
        let space = self.base.space_as_read(&space, deadline).await?;
        let (statuses, map) = (
            self.base.history_statuses(&space, deadline).await?,
            self.base.router().map(),
        );
        let tags = space.history.iter().flat_map(|history| &history.tags);
        let mut tags = Vec::from_iter(tags);
        tags.sort_by_key(|(_, tag)| (tag.cursor.millis, tag.pin));
        let mut cursors = Vec::from_iter(tags.iter().map(|(_, tag)| tag.cursor.clone()));
        self.base.anchor_all(&space, &mut cursors, deadline).await?;
        let mut branches = Vec::new();
        for branch in Vec::from_iter(descendants(&map, &space)) {
            branches.push(self.api_branch(&map, branch, deadline));
        }
        let branches = try_join_all(branches).await?;
        let branch = self.api_branch(&map, &space, deadline).await?;
        let floors = statuses
            .iter()
            .map(|status| status.floor_millis.filter(|_| status.is_on));
        let floors: Option<Vec<u64>> = floors.collect();
        let source = space
            .merge_job()
            .and_then(|job| map.spaces.get(&job.source));
        Ok(v1::DescribeHistoryResponse {
            retention_millis: retention_to_api(retention_in(&space)),
            changes: statuses.iter().map(|status| status.changes).sum(),
            bytes: statuses.iter().map(|status| status.bytes).sum(),
            oldest_millis: floors
                .and_then(|floors| floors.into_iter().max())
                .unwrap_or(0) as i64,
            tags: tags
                .into_iter()
                .zip(&cursors)
                .map(|((name, _), cursor)| api_tag(name, cursor))
                .collect(),
            branches: branches.into_iter().flatten().collect(),
            branch,
            merging_from: source.map(|it| it.config.name.clone()).unwrap_or_default(),
        })
    }
}

/// Ids grow, so each branch comes after its parent.
fn descendants<'a>(
    map: &'a ClusterMap,
    space: &SpaceRecord,
) -> impl Iterator<Item = &'a SpaceRecord> + use<'a> {
    let mut family = std::collections::BTreeSet::from([space.config.space]);
    let later = (map.spaces.get(&space.config.space).into_iter()).flat_map(|it| map.family(it));
    later.filter(move |it| {
        it.parent()
            .is_some_and(|(parent, _)| family.contains(parent))
            && family.insert(it.config.space)
    })
}
