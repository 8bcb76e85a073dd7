//! The erasure of [abandoned](crate::replica::Abandoned) partitions: all of them leaves the log, the snapshots and
//! the store's files. No one waits for it, as no replica is left to report.

use std::collections::BTreeSet;
use std::sync::Arc;

use engram_core::storage::{StorageError, TableName, WritePosition};

use super::Purging;
use super::logs::Cut;
use crate::consensus::Compaction;
use crate::replica::Departure;

/// As those of an [`Erasure`](super::erasure::Erasure).
pub(super) enum Stage {
    Cutting(Cut),
    Sweeping(Option<BTreeSet<TableName>>),
    Swept,
    Rewriting(WritePosition, u64),
}

impl Purging {
    pub(super) async fn load_abandoned(&self) {
        let replicas = Arc::clone(&self.replicas);
        let load = move || replicas.abandoned().load(&**replicas.storage());
        if let Err(error) = self.seams.blocking(load).await {
            tracing::error!(%error, "the purges of dropped partitions cannot go on");
        }
    }

    pub(super) async fn erase_abandoned(&mut self) {
        let departures = self.replicas.abandoned().all();
        // Two rounds, so that one rewrite serves all partitions of a space.
        let mut rewrite = None;
        for is_last_round in [false, true] {
            for departure in &departures {
                let stepped = match is_last_round {
                    false => self.clear_log(*departure).await,
                    true => self.clear_store(*departure, &mut rewrite).await,
                };
                if let Err(error) = stepped {
                    tracing::error!(partition = %departure.partition, %error, "a purge cannot go on");
                }
            }
        }
    }

    async fn clear_log(&mut self, departure: Departure) -> Result<(), StorageError> {
        let (id, group) = (departure.partition, departure.group);
        let mut stage = match self.dropped.remove(&id) {
            Some(stage) => stage,
            // It has only moved.
            None if !departure.is_purged && self.router.map().group_of(id).is_some() => {
                return self.finish_abandoned(departure).await;
            }
            None if self.pace.allows_erasure() => Stage::Cutting(Cut::after_drop()),
            None => return Ok(()),
        };
        let is_gone = self.consensus.log_moment(group).is_none()
            && !self.consensus.remains().contains(&group);
        if let Stage::Cutting(cut) = &mut stage {
            let compaction = self.cut(group, cut).await;
            if is_gone || compaction == Some(Compaction::Done) {
                stage = Stage::Sweeping(None);
            } else if compaction == Some(Compaction::WantsEntry) {
                // One that has only moved must not be dropped.
                let map = self.router.map();
                if map.group_of(id).is_none() && map.replaced(id).is_none() {
                    self.drop_again(group, id).await;
                }
            }
        }
        if let Stage::Sweeping(tables) = &mut stage
            && (is_gone || self.consensus.clear_leftovers(group).await)
            && self.sweep_tables(tables).await?
        {
            stage = Stage::Swept;
        }
        self.dropped.insert(id, stage);
        Ok(())
    }

    /// `shared` is the rewrite of all that were swept in this round.
    async fn clear_store(
        &mut self,
        departure: Departure,
        shared: &mut Option<(WritePosition, u64)>,
    ) -> Result<(), StorageError> {
        let (position, removals) = match self.dropped.get(&departure.partition) {
            Some(Stage::Rewriting(position, removals)) => (*position, *removals),
            Some(Stage::Swept) => *shared.get_or_insert_with(|| {
                self.replicas.cleared().note_removal();
                let removals = self.replicas.cleared().removals();
                (self.replicas.storage().write_position(), removals)
            }),
            _ => return Ok(()),
        };
        (self.dropped).insert(departure.partition, Stage::Rewriting(position, removals));
        if self.erased_removals >= Some(removals)
            || self
                .rewrite(departure.group, &[], position, removals)
                .await?
        {
            self.finish_abandoned(departure).await?;
        }
        Ok(())
    }

    async fn finish_abandoned(&mut self, departure: Departure) -> Result<(), StorageError> {
        let (replicas, id) = (Arc::clone(&self.replicas), departure.partition);
        let finish = move || replicas.abandoned().finish(id, &**replicas.storage());
        self.seams.blocking(finish).await?;
        self.dropped.remove(&id);
        Ok(())
    }
}
