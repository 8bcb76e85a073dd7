//! How a call gets across a split of its partitions (ADR 0029).

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::types::PartitionId;

use super::Base;
use super::failure::Failure;

/// How long a write that no replica of a parent accepts waits for the map that replaces it.
const SWITCH_WAIT: Duration = Duration::from_secs(2);

impl Base {
    /// Whether a split has replaced partitions of a space since a call took this record of it.
    pub fn was_split(&self, space: &SpaceRecord) -> bool {
        let map = self.router().map();
        let now = map.spaces.get(&space.config.space);
        now.is_some_and(|now| !(space.partitions.iter()).all(|it| now.partitions.contains(it)))
    }

    /// The space with its new partitions and at the same point in time, if [`Self::was_split`].
    pub fn after_split(&self, space: &SpaceRecord) -> Option<SpaceRecord> {
        let now = self.router().map().spaces.get(&space.config.space)?.clone();
        let mut now = now.narrowed_to(space.scope());
        if let Some(mut point) = space.as_of.clone() {
            Arc::make_mut(&mut point).cursor = now.translate(&point.cursor)?;
            now.as_of = Some(point);
        }
        (now.partitions != space.partitions).then_some(now)
    }

    /// The partitions that have replaced this one. Other nodes may learn of that a moment earlier.
    pub(crate) async fn await_successors(
        &self,
        partition: PartitionId,
        deadline: Deadline,
    ) -> Option<Vec<PartitionRecord>> {
        let router = self.router();
        let wait = router.deadline(deadline.left(router.seams()).min(SWITCH_WAIT));
        self.wait_for_map(wait, |map| {
            let space = map.partition(partition).map(|(space, _)| space);
            !space.is_some_and(|space| space.splits().pending.contains_key(&partition))
        })
        .await;
        router.successors(partition)
    }

    /// Makes a call again if it fails while a split replaces partitions. Only for calls that can be
    /// repeated without a request id.
    pub async fn across_splits<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        call: impl Fn() -> F,
    ) -> Result<T, Failure> {
        loop {
            let before = self.router().map();
            let failure = match call().await {
                Ok(answer) => return Ok(answer),
                Err(failure) => failure,
            };
            let now = self.router().map();
            if now.index == before.index
                || now.all_replaced().count() <= before.all_replaced().count()
            {
                return Err(failure);
            }
        }
    }
}
