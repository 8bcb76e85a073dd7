//! Closes the directory of unique values (ADR 0066), so that a write may gain values which nobody enters.

use engram_core::command::{Applied, InternalCommand, OpOutcome};
use engram_core::transaction::DirectoryCommand;
use futures::future::{BoxFuture, try_join_all};

use crate::control::PartitionRecord;
use crate::routing::{Deadline, Refusal, Router};

/// The epoch of the directory that has kept a command from being applied.
pub fn blocking_directory(applied: &Applied) -> Option<u64> {
    match applied.outcomes.first()?.1 {
        OpOutcome::Unlisted(epoch) => Some(epoch),
        _ => None,
    }
}

impl Router {
    /// Closes it in the space of `place`. An old map does no harm: children inherit the suspension, and a parent that has
    /// split refuses it. The future is boxed because [`Self::pursue`] and this call each other.
    pub fn close_directory(
        &self,
        place: PartitionRecord,
        epoch: u64,
        deadline: Deadline,
    ) -> BoxFuture<'_, Result<(), Refusal>> {
        let places = (self.map().partition(place.id)).map(|it| it.0.partitions.clone());
        Box::pin(async move {
            let places = places.ok_or(Refusal::NoReplica)?;
            let suspend = DirectoryCommand::Suspend { epoch };
            self.tell_directories(&places, suspend, deadline).await?;
            let close = DirectoryCommand::Close { epoch };
            self.tell_directories(&places, close, deadline).await
        })
    }

    /// Fails unless each of the partitions accepts the command.
    pub async fn tell_directories(
        &self,
        places: &[PartitionRecord],
        command: DirectoryCommand,
        deadline: Deadline,
    ) -> Result<(), Refusal> {
        let mut told = Vec::with_capacity(places.len());
        for place in places {
            told.push(self.tell_directory(*place, command.clone(), deadline));
        }
        try_join_all(told).await.map(drop)
    }

    pub async fn tell_directory(
        &self,
        place: PartitionRecord,
        command: DirectoryCommand,
        deadline: Deadline,
    ) -> Result<(), Refusal> {
        let command = InternalCommand::Directory(command);
        let cause = match Box::pin(self.command(place, command.into(), deadline)).await {
            Ok(applied) if applied.outcomes == [(0, OpOutcome::DONE)] => return Ok(()),
            Ok(_) => "is being split, or its directory has changed",
            Err(_) => "is unavailable",
        };
        Err(Refusal::Stopped(format!("partition {} {cause}", place.id)))
    }
}
