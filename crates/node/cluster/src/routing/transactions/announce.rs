//! Tells all partitions of a space that one of them is about to store a property `_id`.

use engram_core::command::{Applied, InternalCommand, OpOutcome};
use futures::future::{BoxFuture, try_join_all};

use crate::control::PartitionRecord;
use crate::routing::splits::SPLITTING;
use crate::routing::{Deadline, Refusal, Router};

pub fn is_unannounced(applied: &Applied) -> bool {
    (applied.outcomes.first()).is_some_and(|it| it.1 == OpOutcome::Unannounced)
}

impl Router {
    /// Lets `place` store such properties. An old map does no harm: children inherit the announcement, and a parent that
    /// has split refuses it. The future is boxed because [`Self::pursue`] and this call each other.
    pub fn announce_id_properties(
        &self,
        place: PartitionRecord,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(), Refusal>> {
        let places = (self.map().partition(place.id)).map(|it| it.0.partitions.clone());
        Box::pin(async move {
            let mut told = Vec::new();
            for other in places.ok_or(Refusal::NoReplica)? {
                if other.id != place.id {
                    told.push(self.announce_to(other, false, deadline));
                }
            }
            try_join_all(told).await?;
            self.announce_to(place, true, deadline).await
        })
    }

    async fn announce_to(
        &self,
        place: PartitionRecord,
        is_complete: bool,
        deadline: Deadline,
    ) -> Result<(), Refusal> {
        let command = InternalCommand::AnnounceIdProperties { is_complete };
        match Box::pin(self.command(place, command.into(), deadline)).await {
            Ok(applied) if applied.outcomes == [(0, OpOutcome::DONE)] => Ok(()),
            Ok(_) => Err(Refusal::Stopped(SPLITTING.into())),
            Err(_) => Err(Refusal::Stopped(format!(
                "partition {} is unavailable",
                place.id
            ))),
        }
    }
}
