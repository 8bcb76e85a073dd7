//! Purges from sync for memories that only a branch has. They arrive as hashes, which the space cannot name.

use engram_core::device_sync::{NewPurge, Purge, Sourced, SyncQuestion};
use engram_proto::v1;

use super::Shares;
use crate::base::failure::Failure;
use crate::base::reads::{Reading, linearizable};
use crate::history::HistoryRoom;

impl HistoryRoom {
    pub(super) async fn purge_unnamed_in_branches(
        &self,
        reading: &Reading<'_>,
        purges: &[Sourced<Purge>],
    ) -> Result<(), Failure> {
        if purges.is_empty() {
            return Ok(());
        }
        for branch in self.memories.branches_of(reading).await? {
            let reading = linearizable(&branch, reading.deadline);
            let mut shares = Shares::new(&branch, Vec::new());
            for (purge, slot) in purges {
                shares.of(*slot)?.push(*purge);
            }
            for (place, share) in Vec::from_iter(shares.into_iter()) {
                let question = SyncQuestion::NewPurges(share, true);
                let found: Vec<NewPurge> = self.base.ask_sync(&reading, place, &question).await?;
                for id in Vec::from_iter(found.into_iter().filter_map(|it| it.id)) {
                    let request = v1::ForgetRequest {
                        space: branch.config.name.clone(),
                        id: id.to_string(),
                        purge: true,
                        ..v1::ForgetRequest::default()
                    };
                    Box::pin(self.memories.forget_one(request, reading.deadline)).await?;
                }
            }
            Box::pin(self.purge_unnamed_in_branches(&reading, purges)).await?;
        }
        Ok(())
    }
}
