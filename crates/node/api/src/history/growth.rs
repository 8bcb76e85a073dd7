//! The room that a branch, a merge or a revert takes in a quota, which its request does not tell.

use std::sync::Arc;

use engram_cluster::control::{PartitionRecord, Point, SpaceRecord};
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::history::{Cursor, MergeSpec, Position};
use engram_core::partition::{MergeGrowth, Partition};
use engram_proto::peer::CountQuery;
use futures::future::try_join_all;
use tokio::sync::oneshot;

use super::HistoryRoom;
use crate::base::access::rules::stored_bytes;
use crate::base::access::{Additions, Amount, Reservation};
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;

/// The partition's part of the merge, and the position at which the page begins.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct MergeGrowthQuery(MergeSpec, Position);

impl PartitionRead for MergeGrowthQuery {
    fn answer(&self, partition: &Partition) -> Result<MergeGrowth, Refusal> {
        Ok(partition.merge_growth(&self.0, self.1)?)
    }
}

impl HistoryRoom {
    /// The state must be pinned already: writes that are under way could otherwise add to what the branch inherits.
    pub(super) async fn reserve_branch(
        &self,
        parent: &SpaceRecord,
        fork: &Cursor,
        deadline: Deadline,
    ) -> Result<Option<Reservation>, Failure> {
        if !self.base.has_quota(parent) {
            return Ok(None);
        }
        let (mut forked, cursor) = (parent.clone(), fork.clone());
        forked.as_of = Some(Arc::new(Point { cursor, pin: None }));
        let (reading, mut positions) = (linearizable(&forked, deadline), Positions::default());
        let counted = self
            .base
            .gather(&reading, CountQuery::default(), &mut positions);
        let memories = counted.await?.count;
        let mut added = Additions::default();
        added.add("", memories, 0);
        self.base.reserve_planned(parent, &added).await
    }

    /// A job may go on without its call. So the room stays reserved until the result of this is dropped, and the job
    /// with this nonce is not in the cluster map. `specs` are in slot order.
    pub(super) async fn reserve_merge(
        &self,
        target: &Reading<'_>,
        specs: &[MergeSpec],
        nonce: [u8; 16],
    ) -> Result<Option<oneshot::Sender<()>>, Failure> {
        let scope = specs.first().and_then(|it| it.policy.scope());
        let charged = target.space.clone().narrowed_to(scope.as_ref());
        if !self.base.has_quota(&charged) {
            return Ok(None);
        }
        let places = target.space.partitions.iter().zip(specs);
        let parts = places.map(|(place, spec)| self.growth_of_part(target, *place, spec));
        let (mut added, mut total, mut freed) = (Additions::default(), Amount::default(), 0);
        for page in try_join_all(parts).await?.into_iter().flatten() {
            total = total.plus(Amount {
                memories: page.created,
                bytes: stored_bytes(page.records, page.bytes),
            });
            freed += page.forgotten;
            for (id, memories, bytes) in page.in_scopes {
                match u64::try_from(memories) {
                    Ok(memories) => added.add(id.as_str(), memories, stored_bytes(1, bytes)),
                    Err(_) => added.free(id.as_str()),
                }
            }
        }
        let added = added.with_total(total, freed);
        let room = self.base.reserve_planned(&charged, &added).await?;
        let ((ends, ended), mut maps) = (oneshot::channel(), self.base.router().watch_map());
        let space = target.space.config.space;
        self.base.seams().spawn("merge-room", async move {
            _ = ended.await;
            let is_over = maps.wait_for(|map| {
                let job = map.spaces.get(&space).and_then(SpaceRecord::merge_job);
                job.is_none_or(|it| it.nonce != nonce)
            });
            drop(is_over.await);
            drop(room);
        });
        Ok(Some(ends))
    }

    async fn growth_of_part(
        &self,
        target: &Reading<'_>,
        place: PartitionRecord,
        spec: &MergeSpec,
    ) -> Result<Vec<MergeGrowth>, Failure> {
        let (mut pages, mut next) = (Vec::new(), Some(Position::default()));
        while let Some(from) = next {
            let query = MergeGrowthQuery(spec.clone(), from);
            let page = self.base.read_one(target, place, query).await?.answer;
            next = page.next;
            pages.push(page);
        }
        Ok(pages)
    }
}
