//! Purges that are known only by a hash: sync and history keep no id of a purged memory. The semantic
//! memories that list it still have one.

use std::collections::BTreeSet;

use engram_core::derivation::{Derivation, semantic_filter};
use engram_core::types::{MemoryHash, MemoryId, SpaceId};
use engram_proto::v1;

use super::{Spared, derivation_of, parsed};
use crate::base::failure::Failure;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;

impl MemoriesRoom {
    /// As [`Self::follow_purge`], for memories that this side has forgotten with their history, or has
    /// created anew since the purge.
    pub(crate) async fn follow_unnamed(
        &self,
        reading: &Reading<'_>,
        purged: &BTreeSet<MemoryHash>,
        spared: &Spared,
    ) -> Result<(), Failure> {
        if purged.is_empty() || reading.space.config.dimension == 0 {
            return Ok(());
        }
        let (filter, mut uses) = (semantic_filter(), Vec::new());
        let mut note = |memory: v1::Memory| {
            let derivation = derivation_of(&memory);
            for source in derivation.iter().flat_map(Derivation::sources) {
                if purged.contains(&source.hash()) {
                    uses.push((source.to_string(), memory.id.clone(), memory.created_millis));
                }
            }
        };
        self.visit_matches(reading, &filter, &mut note).await?;
        let mut gone = BTreeSet::new();
        for (source, semantic, created_millis) in uses {
            let (ids, mut positions) = ([source.clone()], Positions::default());
            let stored = self.stored(reading, &ids, false, &mut positions).await?;
            match stored.get(&source) {
                None => drop(gone.insert(source)),
                Some(anew) if created_millis < anew.created_millis => {
                    let (semantics, purged) = ([semantic], BTreeSet::from([source.as_str()]));
                    let older = self.without_spared(reading, &semantics, spared).await?;
                    Box::pin(self.replace_semantics(reading, &older, &purged)).await?;
                }
                Some(_) => {}
            }
        }
        let gone = Vec::from_iter(gone);
        Box::pin(self.follow_purge(reading, &gone, spared)).await
    }

    /// A purge in a branch does not reach its parent, so a merge can bring what the parent has made from
    /// the memory since. `documents` are those that both had changed.
    pub(crate) async fn repeat_purges(
        &self,
        branch: &Reading<'_>,
        parent: SpaceId,
        documents: &[String],
    ) -> Result<(), Failure> {
        let (filter, mut sources) = (semantic_filter(), BTreeSet::from_iter(parsed(documents)?));
        let mut note = |memory: v1::Memory| {
            let derivation = derivation_of(&memory);
            sources.extend(derivation.iter().flat_map(Derivation::sources).cloned());
        };
        if branch.space.config.dimension > 0 {
            self.visit_matches(branch, &filter, &mut note).await?;
        }
        let place = |id: &MemoryId| (id.hash(), id.hash_slot());
        let asked = Vec::from_iter(sources.iter().map(place));
        let purged = self.purged_in_history(branch, &asked).await?;
        sources.retain(|id| purged.contains(&id.hash()));
        // After a purge of its own, the parent has used only a memory that was written anew.
        let asked = Vec::from_iter(sources.iter().map(place));
        let parent = self.base.space_with_id(parent)?;
        let parent = linearizable(&parent, branch.deadline);
        let shared = self.purged_in_history(&parent, &asked).await?;
        sources.retain(|id| !shared.contains(&id.hash()));
        let mut ids = Vec::from_iter(sources.iter().map(MemoryId::to_string));
        let mut positions = Positions::default();
        let existing = self
            .base
            .existing(branch, ids.clone(), &mut positions)
            .await?;
        ids.retain(|id| !existing.contains(id));
        Box::pin(self.follow_purge(branch, &ids, &Spared::default())).await
    }
}
