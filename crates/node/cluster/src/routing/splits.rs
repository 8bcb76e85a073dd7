//! What routing does about a partition that a split replaces (ADR 0029).

use std::time::Duration;

use engram_core::command::PartitionCommand;
use engram_core::partition::delta_bytes;
use engram_core::planted;
use engram_core::types::PartitionId;
use futures::future::try_join_all;

use super::Router;
use crate::control::PartitionRecord;

/// Why a replica does not serve for a moment.
pub(super) const SPLITTING: &str = "the partition is being split";
/// Why a request to a replaced partition has to be made again.
pub(super) const SPLIT: &str = "the partition has been split; repeat the call";

/// Edge changes in one command, in bytes.
const ADOPTION_BYTES_MAX: usize = 1 << 20;
const ADOPTION_WAIT: Duration = Duration::from_secs(5);

impl Router {
    /// The partitions that have taken the place of this one; `None` unless a split has replaced it.
    #[must_use]
    pub fn successors(&self, partition: PartitionId) -> Option<Vec<PartitionRecord>> {
        let map = self.map();
        let (space, place) = map.replaced(partition)?;
        Some(space.partitions_within(place.slots).collect())
    }

    /// Closes the overlay of a parent's replica, and brings it into the logs of the children. Each
    /// gets all changes and keeps only the dots of the others', so that no context has gaps.
    ///
    /// # Errors
    /// When a child did not confirm it: to be tried again.
    pub async fn pass_overlay(
        &self,
        parent: PartitionId,
        children: &[PartitionRecord],
    ) -> Result<(), String> {
        let held = self.here().on_disk(move |locals| {
            locals
                .partition(parent)
                .map(|open| open.close_overlay())
                .transpose()?;
            locals.stored_overlay(parent)
        });
        let mut held = held.await.map_err(|error| error.to_string())?;
        while !held.is_empty() && !planted!("split-overlay-left-behind") {
            let mut bytes = 0;
            let fitting = held.iter().take_while(|delta| {
                bytes += delta_bytes(delta);
                bytes <= ADOPTION_BYTES_MAX
            });
            let deltas = held.drain(..fitting.count().max(1)).collect();
            let (adopt, deadline) = (
                PartitionCommand::Adopt { deltas },
                self.deadline(ADOPTION_WAIT),
            );
            let adopted = children
                .iter()
                .map(|child| self.command(*child, adopt.clone(), deadline));
            try_join_all(adopted)
                .await
                .map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}
