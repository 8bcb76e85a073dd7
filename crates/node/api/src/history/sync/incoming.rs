//! A memory that wins against a forget keeps the associations that point to it. They may be in any partition of the
//! device, so this carries the state of the memory to the operations that wait for it.

use std::collections::BTreeMap;

use engram_cluster::control::PartitionRecord;
use engram_core::device_sync::{
    Fate, Fates, MemoryState, Ruling, SyncCommand, SyncOutcome, SyncQuestion, Undecided,
};
use engram_core::planted;
use engram_core::types::MemoryHash;

use super::Shares;
use crate::base::failure::Failure;
use crate::base::reads::{Reading, unfit};
use crate::history::HistoryRoom;

/// Whether the copies of a memory that has won may enter the queue. They wait for a later push than the memory's own,
/// so that the device first hears of sources that the hub has forgotten or purged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Copies {
    MayGo,
    Wait,
}

impl HistoryRoom {
    /// Comes before a page is applied, which may also remove the associations.
    pub(super) async fn contest_incoming(
        &self,
        reading: &Reading<'_>,
        states: &[MemoryState],
    ) -> Result<(), Failure> {
        let is_forget = |it: &&MemoryState| it.image.is_none() && !it.is_outside;
        let mut forgets = Vec::from_iter(states.iter().filter(is_forget));
        if forgets.is_empty() {
            return Ok(());
        }
        let asked = Vec::from_iter(forgets.iter().map(|it| (it.hash, it.slot)));
        let versions = self.memories.sync_versions(reading, &asked).await?;
        forgets.retain(|theirs| {
            versions.get(&theirs.hash).is_some_and(|ours| {
                ours.is_pending
                    && !ours.version.vector.covers(&theirs.version.vector)
                    && ours.version.purged_millis == theirs.version.purged_millis
            })
        });
        if forgets.is_empty() {
            return Ok(());
        }
        let rulings = forgets.iter().map(|it| (it.hash, Ruling::Contested));
        let command = SyncCommand::Incoming(rulings.collect());
        if planted!("incoming-contested-in-one-partition") {
            let told = self.command_sync(reading.space.partitions[0], command, reading.deadline);
            return told.await.map(drop);
        }
        let told = self.command_all(reading.space, &command, reading.deadline);
        told.await.map(drop)
    }

    /// Settles the operations whose memories are decided, and says whether there were any.
    pub(super) async fn settle_incoming(
        &self,
        reading: &Reading<'_>,
        copies: Copies,
    ) -> Result<bool, Failure> {
        let mut has_settled = false;
        for place in &reading.space.partitions {
            let mut after = None;
            loop {
                let question = SyncQuestion::Undecided(after);
                let page: Vec<Undecided> = self.base.ask_sync(reading, *place, &question).await?;
                let Some(last) = page.last() else {
                    break;
                };
                after = Some(last.target);
                has_settled |= Box::pin(self.settle_page(reading, *place, &page, copies)).await?;
            }
        }
        Ok(has_settled)
    }

    async fn settle_page(
        &self,
        reading: &Reading<'_>,
        place: PartitionRecord,
        page: &[Undecided],
        copies: Copies,
    ) -> Result<bool, Failure> {
        let (known, mut rulings) = (self.fates_of(reading, page).await?, Vec::new());
        for waiting in page {
            let mut fates = *known.get(&waiting.target).ok_or_else(|| unfit("a fate"))?;
            if !waiting.has_removals {
                fates.removals = Fate::Waits;
            }
            if !waiting.has_copies || (copies, fates.copies) == (Copies::Wait, Fate::Released) {
                fates.copies = Fate::Waits;
            }
            if (fates.removals, fates.copies) != (Fate::Waits, Fate::Waits) {
                rulings.push((waiting.target, Ruling::Settled(fates)));
            }
        }
        if rulings.is_empty() {
            return Ok(false);
        }
        let command = SyncCommand::Incoming(rulings);
        match self.command_sync(place, command, reading.deadline).await? {
            SyncOutcome::Resolved(settled, _) => Ok(settled > 0),
            _ => Err(unfit("a ruling")),
        }
    }

    async fn fates_of(
        &self,
        reading: &Reading<'_>,
        page: &[Undecided],
    ) -> Result<BTreeMap<MemoryHash, Fates>, Failure> {
        let (mut shares, mut known) = (Shares::new(reading.space, Vec::new()), BTreeMap::new());
        for waiting in page {
            shares.of(waiting.slot)?.push(waiting.target);
        }
        for (place, targets) in Vec::from_iter(shares.into_iter()) {
            let question = SyncQuestion::Fates(targets.clone());
            let fates: Vec<Fates> = self.base.ask_sync(reading, place, &question).await?;
            known.extend(targets.into_iter().zip(fates));
        }
        Ok(known)
    }
}
