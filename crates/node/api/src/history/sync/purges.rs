//! Purges in sync (ADR 0039): following those of the other side, and keeping out what this side has purged.

use std::collections::BTreeSet;

use engram_cluster::control::PartitionRecord;
use engram_core::command::{Expected, OutEdge};
use engram_core::derivation::{Derivation, is_name_id};
use engram_core::device_sync::{
    Fetch, MemoryState, NewPurge, PushedMemory, Sourced, SyncCommand, SyncQuestion, Verdict, judge,
};
use engram_core::types::{MemoryHash, MemoryId};
use futures::future::try_join_all;

use super::check_items;
use crate::base::failure::Failure;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::history::HistoryRoom;
use crate::memories::pipeline::{Intent, Repair};
use crate::memories::purge::{Sender, Spared, parsed};

/// What the hub has made of a push before its log.
#[derive(Default)]
pub(super) struct Screened {
    /// Of the memories that were taken out.
    pub verdicts: Vec<(MemoryHash, Verdict)>,
    /// Memories that the rest was made from, and that may be purged.
    sources: BTreeSet<MemoryId>,
}

/// The derived memories of a device that a page removes without a purge.
#[derive(Default)]
pub(super) struct Dropped {
    /// Chunks and semantic memories, each with the time of its creation.
    made: Vec<(MemoryId, u64, Derivation)>,
    /// Names that one of `purged` links to.
    names: Vec<MemoryId>,
    /// What the page purges.
    purged: Vec<MemoryHash>,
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
    // A memory that this side has created since its purge stays, unless one of its sources is purged too.
    let removed = purges.iter().filter(|it| it.id.is_some());
    let mut memories = BTreeSet::from_iter(removed.map(|it| it.hash));
    let mut since_millis = u64::MAX;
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

impl HistoryRoom {
    /// What another side's purges ask beyond their partitions: the branches, the derived memories, and the
    /// associations that point to the memories. It comes first, so that a repeated call still finds them new.
    /// Returns the repair of the links that are to come back after the commands.
    pub(super) async fn spread_purges(
        &self,
        reading: &Reading<'_>,
        commands: &[(PartitionRecord, SyncCommand)],
    ) -> Result<(Repair<'static>, Intent), Failure> {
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
            return Ok(Default::default());
        }
        let asked = questions.iter();
        let asked = asked.map(|(place, question)| self.base.ask_sync(reading, *place, question));
        let purges: Vec<Vec<NewPurge>> = try_join_all(asked).await?;
        let purges = purges.concat();
        let spared = spared_by(commands, &purges);
        let ids = Vec::from_iter(purges.iter().flat_map(|it| &it.id).map(ToString::to_string));
        let repair = Repair {
            lost_links: Box::pin(self.unseen_links(reading, commands, &purges)).await?,
            ..Repair::default()
        };
        let intent = self.memories.intend(reading.space, &repair).await;
        Box::pin(self.memories.follow_purge(reading, &ids, &spared)).await?;
        let mut unnamed = Box::pin(self.unrecorded(reading, &skipped)).await?;
        unnamed.extend(purges.iter().filter(|it| it.id.is_none()).map(|it| it.hash));
        Box::pin(self.memories.follow_unnamed(reading, &unnamed, &spared)).await?;
        unnamed.extend(skipped.iter().map(|(hash, _)| *hash));
        let states = commands.iter().flat_map(|(_, command)| command.states());
        let mut in_branches = Vec::from_iter(states.filter_map(|it| Some((it.purge()?, it.slot))));
        in_branches.retain(|(purge, _)| unnamed.contains(&purge.hash));
        Box::pin(self.purge_unnamed_in_branches(reading, &in_branches)).await?;
        let detached = purges.iter().filter(|it| it.detaches);
        let targets = detached.map(|it| it.hash).collect();
        self.graph.detach_for_purge(reading, targets).await?;
        Ok((repair, intent))
    }

    /// The sender has purged a name with the last document that it knew to have it. These are the links
    /// to such names from chunks that it has not seen.
    async fn unseen_links(
        &self,
        reading: &Reading<'_>,
        commands: &[(PartitionRecord, SyncCommand)],
        purges: &[NewPurge],
    ) -> Result<Vec<(MemoryHash, OutEdge)>, Failure> {
        let detached = purges.iter().filter(|it| it.detaches);
        let mut names = Vec::from_iter(detached.filter_map(|it| it.id.clone()));
        names.retain(|id| is_name_id(id.as_str()));
        let mut links = self.memories.links_to(reading, &names).await?;
        if links.is_empty() {
            return Ok(links);
        }
        if matches!(commands.first(), Some((_, SyncCommand::Push(..)))) {
            let mut removed = BTreeSet::new();
            for (_, command) in commands {
                if let SyncCommand::Push(_, push) = command {
                    let removals = push
                        .edges
                        .iter()
                        .filter(|op| op.evidence_removal().is_some());
                    removed.extend(removals.map(|op| (op.key.from, op.key.to)));
                }
            }
            // Names that come alone were purged by the user.
            let has_source = purges.len() > names.len();
            links.retain(|(from, edge)| has_source && !removed.contains(&(*from, edge.to.hash())));
        } else {
            let sources = Vec::from_iter(BTreeSet::from_iter(links.iter().map(|it| it.0)));
            let positions = &mut Positions::default();
            let ids = parsed(&self.memories.ids_of(reading, &sources, positions).await?)?;
            let asked = Vec::from_iter(ids.iter().map(|id| (id.hash(), id.hash_slot())));
            let versions = self.memories.sync_versions(reading, &asked).await?;
            links.retain(|(from, _)| versions.get(from).is_some_and(|it| it.is_pending));
        }
        Ok(links)
    }

    /// Asked before a page is applied.
    pub(super) async fn dropped_by(
        &self,
        reading: &Reading<'_>,
        states: &[MemoryState],
    ) -> Result<Dropped, Failure> {
        let (mut dropped, mut asked) = (Dropped::default(), Fetch::default());
        if reading.space.text.is_none() && reading.space.config.dimension == 0 {
            return Ok(dropped);
        }
        for state in states {
            if state.image.is_none() && !state.is_outside {
                asked.memories.push((state.hash, state.slot));
            }
            dropped.purged.extend(state.purge().map(|it| it.hash));
        }
        while !asked.is_empty() {
            let page = self.fetch_page(reading, asked).await?;
            for state in page.memories {
                let (Some(derivation), Some(image)) = (state.derivation(), state.image) else {
                    continue;
                };
                let memory = image.into_memory().memory;
                match derivation {
                    _ if dropped.purged.contains(&state.hash) => {}
                    Derivation::Name => dropped.names.push(memory.id),
                    _ => (dropped.made).push((memory.id, memory.created.millis(), derivation)),
                }
            }
            asked = page.rest;
        }
        if !dropped.names.is_empty() {
            let targets = self.memories.targets_of(reading, &dropped.purged).await?;
            (dropped.names).retain(|name| targets.contains(&name.hash()));
        }
        Ok(dropped)
    }

    /// A hub purges only what it still has in its history. What it had merely forgotten before, the device
    /// has spared so far.
    pub(super) async fn purge_dropped(
        &self,
        reading: &Reading<'_>,
        dropped: Dropped,
    ) -> Result<(), Failure> {
        let place = |id: &MemoryId| (id.hash(), id.hash_slot());
        let sources = dropped.made.iter().flat_map(|it| it.2.sources());
        let asked = Vec::from_iter(BTreeSet::from_iter(sources.map(place)));
        let versions = self.memories.sync_versions(reading, &asked).await?;
        let mut ids = Vec::new();
        for (id, created, derivation) in &dropped.made {
            let sources = derivation.sources().iter();
            let mut sources = sources.filter_map(|it| Some(&versions.get(&it.hash())?.version));
            if sources.any(|it| it.purged_millis >= it.millis.min(*created).max(1)) {
                ids.push(id.to_string());
            }
        }
        let spared = Spared {
            sender: Some(Sender::Hub),
            ..Spared::default()
        };
        if !ids.is_empty() {
            let positions = &mut Positions::default();
            let existing = self.base.existing(reading, ids.clone(), positions).await?;
            ids.retain(|id| !existing.contains(id));
            Box::pin(
                self.memories
                    .purge_former(reading, &ids, &spared, Expected::Absent),
            )
            .await?;
        }
        Box::pin(self.memories.purge_former_names(
            reading,
            (&dropped.names, &dropped.purged),
            &spared,
        ))
        .await
    }

    /// Those that a device has no record of, but may have consolidated and forgotten before it registered.
    async fn unrecorded(
        &self,
        reading: &Reading<'_>,
        memories: &[Sourced<MemoryHash>],
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        if memories.is_empty() || self.base.device_status(reading).await?.pending_memories == 0 {
            return Ok(BTreeSet::new());
        }
        let known = self.memories.sync_versions(reading, memories).await?;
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
        let versions = self
            .memories
            .sync_versions(reading, memories)
            .await?
            .into_iter();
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
        let versions = self.memories.sync_versions(reading, &asked).await?;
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
        let versions = self.memories.sync_versions(reading, &asked).await?;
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
        Box::pin(
            self.memories
                .follow_purge(reading, &purged, &Spared::default()),
        )
        .await
    }

    /// Those that are purged, and were not written since.
    async fn purged_among(
        &self,
        reading: &Reading<'_>,
        ids: BTreeSet<MemoryId>,
    ) -> Result<BTreeSet<String>, Failure> {
        let asked = Vec::from_iter(ids.iter().map(|id| (id.hash(), id.hash_slot())));
        let versions = self.memories.sync_versions(reading, &asked).await?;
        let mut purged = BTreeSet::new();
        for id in ids {
            let version = versions.get(&id.hash()).map(|it| &it.version);
            if version.is_some_and(|it| it.purged_millis >= it.millis.max(1)) {
                purged.insert(id.to_string());
            }
        }
        let mut positions = Positions::default();
        let existing = self.base.existing(reading, purged.clone(), &mut positions);
        let existing = existing.await?;
        Ok(&purged - &existing)
    }
}
