//! Purges in sync (ADR 0039): following those of the other side, and keeping out what this side has purged.

use std::collections::BTreeSet;

use engram_cluster::control::PartitionRecord;
use engram_core::derivation::Derivation;
use engram_core::device_sync::{
    MemoryState, NewPurge, PushedMemory, Sourced, SyncCommand, SyncQuestion, Verdict, judge,
};
use engram_core::types::{MemoryHash, MemoryId, Release};
use futures::future::try_join_all;

use super::check_items;
use crate::api::Services;
use crate::api::derived::{Sender, Spared};
use crate::api::failure::Failure;
use crate::api::reads::Reading;
use crate::api::token::Positions;

/// What the hub has made of a push before its log.
#[derive(Default)]
pub(super) struct Screened {
    /// Of the memories that were taken out.
    pub verdicts: Vec<(MemoryHash, Verdict)>,
    /// Memories that the rest was made from, and that may be purged.
    sources: BTreeSet<MemoryId>,
}

fn semantic_sources(state: &MemoryState) -> Vec<MemoryId> {
    match state.derivation() {
        Some(Derivation::Semantic(sources)) => sources,
        Some(Derivation::Chunk(_) | Derivation::Name) | None => Vec::new(),
    }
}

/// What the commands decide by themselves, and what their sender answers for.
fn spared_by(commands: &[(PartitionRecord, SyncCommand)], purges: &[NewPurge]) -> Spared {
    let purged = BTreeSet::from_iter(purges.iter().map(|it| it.hash));
    let (mut memories, mut since_millis) = (purged.clone(), u64::MAX);
    for state in commands.iter().flat_map(|(_, command)| command.states()) {
        if purged.contains(&state.hash) {
            since_millis = since_millis.min(state.version.purged_millis);
        }
        // This side's version of a semantic memory may list an episode that the sender's does not.
        let sources = semantic_sources(state);
        let is_known = sources.is_empty() || sources.iter().any(|id| purged.contains(&id.hash()));
        if state.image.is_some() && is_known {
            memories.insert(state.hash);
        }
    }
    let sender = Some(match commands.first() {
        Some((_, SyncCommand::Push(_, push))) => Sender::Device {
            id: push.device,
            since_millis,
        },
        _ => Sender::Hub,
    });
    Spared { memories, sender }
}

impl Services {
    /// What another side's purges ask beyond their partitions: the branches, the derived memories, and the
    /// associations that point to the memories. It comes first, so that a repeated call still finds them new.
    pub(super) async fn spread_purges(
        &self,
        reading: &Reading<'_>,
        commands: &[(PartitionRecord, SyncCommand)],
    ) -> Result<(), Failure> {
        let (mut questions, mut skipped) = (Vec::new(), Vec::new());
        for (place, command) in commands {
            let purges = Vec::from_iter(command.states().filter_map(MemoryState::purge));
            // A device without a filter has no association to a memory that it never had.
            let takes_unknown = !matches!(command, SyncCommand::Receive(_, it) if !it.has_filter);
            if !takes_unknown {
                let purged = command.states().filter(|it| it.purge().is_some());
                skipped.extend(purged.map(|it| (it.hash, it.slot)));
            }
            if !purges.is_empty() {
                questions.push((*place, SyncQuestion::NewPurges(purges, takes_unknown)));
            }
        }
        if questions.is_empty() {
            return Ok(());
        }
        let asked = questions.iter();
        let asked = asked.map(|(place, question)| self.ask_sync(reading, *place, question));
        let purges: Vec<Vec<NewPurge>> = try_join_all(asked).await?;
        let purges = purges.concat();
        let spared = spared_by(commands, &purges);
        let ids = Vec::from_iter(purges.iter().flat_map(|it| &it.id).map(ToString::to_string));
        Box::pin(self.follow_purge(reading, &ids, &spared)).await?;
        let mut unnamed = Box::pin(self.unrecorded(reading, &skipped)).await?;
        unnamed.extend(purges.iter().filter(|it| it.id.is_none()).map(|it| it.hash));
        Box::pin(self.follow_unnamed(reading, &unnamed, &spared)).await?;
        let detached = purges.iter().filter(|it| it.detaches);
        let targets = detached.map(|it| it.hash).collect();
        self.detach_for_purge(reading, targets).await
    }

    /// Those that a device has no record of, but may have consolidated and forgotten before it registered.
    async fn unrecorded(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        if memories.is_empty() || self.device_status(reading).await?.pending_memories == 0 {
            return Ok(BTreeSet::new());
        }
        let known = self.sync_versions(reading, memories).await?;
        let hashes = memories.iter().map(|(hash, _)| *hash);
        Ok(hashes.filter(|hash| !known.contains_key(hash)).collect())
    }

    /// The time of the last purge, for those of the memories that had one.
    pub(super) async fn purge_times(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
    ) -> Result<Vec<(MemoryHash, u64)>, Failure> {
        check_items(memories.len())?;
        self.require_nodes_of(Release::THIRD, "asking for purges")?;
        let versions = self.sync_versions(reading, memories).await?.into_iter();
        let times = versions.map(|(hash, it)| (hash, it.version.purged_millis));
        Ok(times.filter(|(_, millis)| *millis > 0).collect())
    }

    /// Makes tombstones of the hub's versions that a purge of this device erases. The device needs their
    /// vectors for its next push, and nothing else.
    pub(super) async fn screen_received(
        &self,
        reading: &Reading<'_>,
        states: &mut [MemoryState],
    ) -> Result<(), Failure> {
        let live = states.iter().filter(|it| it.image.is_some());
        let asked = Vec::from_iter(live.map(|it| (it.hash, it.slot)));
        let versions = self.sync_versions(reading, &asked).await?;
        for state in states {
            let own = versions.get(&state.hash);
            if own.is_some_and(|own| state.is_erased_by(&own.version)) {
                (state.image, state.is_outside) = (None, false);
            }
        }
        Ok(())
    }

    /// Takes out of a push what must not enter the hub's log: versions that lack a purge, and new semantic
    /// memories of a purged episode. The latter stay pending until the device has learnt of the purge.
    pub(super) async fn screen_push(
        &self,
        reading: &Reading<'_>,
        memories: &mut Vec<PushedMemory>,
    ) -> Result<Screened, Failure> {
        let (mut asked, mut sources) = (Vec::new(), BTreeSet::new());
        for PushedMemory { state, .. } in memories.iter() {
            asked.extend(state.image.as_ref().map(|_| (state.hash, state.slot)));
            sources.extend(semantic_sources(state));
        }
        let versions = self.sync_versions(reading, &asked).await?;
        let purged = self.purged_among(reading, sources).await?;
        let mut screened = Screened::default();
        memories.retain(|PushedMemory { state, base }| {
            let own = versions.get(&state.hash).map(|it| &it.version);
            let sources = semantic_sources(state);
            let verdict = match own {
                Some(own) if state.version.purged_millis < own.purged_millis => {
                    // Its other chunks may have come with it, or before it.
                    let document = state.document().filter(|_| state.is_erased_by(own));
                    screened.sources.extend(document.cloned());
                    judge(&state.version, base, own)
                }
                None if sources.iter().any(|id| purged.contains(id.as_str())) => Verdict::NeedsBody,
                _ => Verdict::Accept,
            };
            match verdict {
                Verdict::Accept => screened.sources.extend(sources),
                verdict => screened.verdicts.push((state.hash, verdict)),
            }
            verdict == Verdict::Accept
        });
        Ok(screened)
    }

    /// A purge looks for derived memories after it has removed their source. So either it has found what
    /// a push stored, or this finds the purge.
    pub(super) async fn purge_pushed(
        &self,
        reading: &Reading<'_>,
        screened: Screened,
    ) -> Result<(), Failure> {
        let purged = Vec::from_iter(self.purged_among(reading, screened.sources).await?);
        Box::pin(self.follow_purge(reading, &purged, &Spared::default())).await
    }

    /// Those that are purged, and were not written since.
    async fn purged_among(
        &self,
        reading: &Reading<'_>,
        ids: BTreeSet<MemoryId>,
    ) -> Result<BTreeSet<String>, Failure> {
        let asked = Vec::from_iter(ids.iter().map(|id| (id.hash(), id.hash_slot())));
        let versions = self.sync_versions(reading, &asked).await?;
        let mut purged = BTreeSet::new();
        for id in ids {
            let version = versions.get(&id.hash()).map(|it| &it.version);
            if version.is_some_and(|it| it.purged_millis >= it.millis.max(1)) {
                purged.insert(id.to_string());
            }
        }
        let mut positions = Positions::default();
        let existing = self.existing(reading, purged.clone(), &mut positions);
        let existing = existing.await?;
        Ok(&purged - &existing)
    }
}
