//! Takes purged episodes out of the semantic memories that were made from them.
//!
//! Earlier versions of a semantic memory are in the log, the index and history, and only a purge
//! erases those. So the semantic memory is purged, after [`successor`](super::successor) has written
//! one with another id for the remaining episodes.
//!
//! What must hold: a semantic memory goes only once its successor is settled, in each branch by itself;
//! and a call ends only after a listing that finds nothing.

use std::collections::BTreeSet;

use engram_core::command::{Expected, Forget, Op, OpOutcome};
use engram_core::derivation::{Derivation, is_semantic_id, semantic_filter, semantic_filters};
use engram_core::types::Sequence;
use engram_proto::peer::CountQuery;
use engram_proto::v1;

use super::stored::record_of;
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::graph::detach::Detaching;
use crate::memories::MemoriesRoom;
use crate::memories::purge::{Spared, derivation_of};

const SEMANTICS_PER_STEP: usize = 16;

/// Whether it has only staged episodes, and therefore no text.
pub(super) fn is_staged(memory: &v1::Memory) -> bool {
    record_of(memory).is_some_and(|record| record.settled.is_empty())
}

/// This version, or else no memory.
pub(super) fn expected_at(version: Option<u64>) -> Expected {
    version.map_or(Expected::Absent, |it| Expected::Version(Sequence(it)))
}

/// Purges the memory if it is as [`expected_at`] says.
pub(super) fn purge_at(id: &str, version: Option<u64>) -> Result<Forget, Failure> {
    Ok(Forget {
        expected: expected_at(version),
        ..input::forget(id, None, true)?
    })
}

impl MemoriesRoom {
    /// Says whether the space has semantic memories that these ids could belong to.
    pub(crate) async fn purge_semantics_of(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        spared: &Spared,
    ) -> Result<bool, Failure> {
        let purged = ids.iter().map(String::as_str);
        let purged = BTreeSet::from_iter(purged.filter(|id| !is_semantic_id(id)));
        if purged.is_empty() {
            return Ok(false);
        }
        // The flag is not in exports and does not sync, and another node may have just set it.
        let mut positions = Positions::default();
        let count = self.base.gather(
            reading,
            CountQuery {
                filter: semantic_filter(),
            },
            &mut positions,
        );
        let is_known = reading.space.extensions.was_consolidated || spared.sender.is_some();
        if count.await?.count == 0 && !is_known {
            return Ok(false);
        }
        if reading.space.extensions.was_consolidated && reading.space.text.is_none() {
            // A semantic memory that was forgotten earlier may be in the files of any partition.
            let everywhere = Detaching {
                space: reading.space,
                requester: self.base.requester(None)?,
                targets: BTreeSet::new(),
                purge: true,
                deadline: reading.deadline,
            };
            self.graph.detach(&everywhere, &mut positions).await?;
        }
        for filter in semantic_filters(purged.iter().copied()) {
            loop {
                let mut listed = Vec::new();
                let mut note = |memory: v1::Memory| {
                    if matches!(derivation_of(&memory), Some(Derivation::Semantic(_))) {
                        listed.push(memory.id);
                    }
                };
                self.visit_matches(reading, &filter, &mut note).await?;
                let listed = self.without_spared(reading, &listed, spared).await?;
                if listed.is_empty() {
                    break;
                }
                Box::pin(self.replace_semantics(reading, &listed, &purged)).await?;
            }
            let former = self.former_semantics(reading, &filter, spared).await?;
            Box::pin(self.replace_semantics(reading, &former, &purged)).await?;
        }
        Ok(true)
    }

    /// A branch reads the history that this erases, so its versions are replaced too, whatever they list.
    pub(crate) async fn replace_semantics(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        purged: &BTreeSet<&str>,
    ) -> Result<(), Failure> {
        for part in ids.chunks(SEMANTICS_PER_STEP) {
            for branch in self.branches_of(reading).await? {
                let reading = linearizable(&branch, reading.deadline);
                Box::pin(self.replace_semantics(&reading, part, purged)).await?;
            }
            while !Box::pin(self.try_replace(reading, part, purged)).await? {}
        }
        Ok(())
    }

    /// False if another call has come between.
    async fn try_replace(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        purged: &BTreeSet<&str>,
    ) -> Result<bool, Failure> {
        let stored = self.stored_in_parts(reading, ids.to_vec()).await?;
        let (mut settled, mut staged, mut others) = (Vec::new(), Vec::new(), Vec::new());
        for id in ids {
            match stored.get(id) {
                Some(it) if is_staged(it) => staged.push(purge_at(id, Some(it.version))?),
                Some(it) => settled.push(it),
                None => others.push(purge_at(id, None)?),
            }
        }
        // A staged one may be the successor of a settled one, so it waits for the next listing.
        if settled.is_empty() {
            others.append(&mut staged);
        }
        if !Box::pin(self.write_successors(reading, &settled, purged)).await? {
            return Ok(false);
        }
        let mut forgets = Vec::new();
        for semantic in settled {
            forgets.push(input::forget(&semantic.id, None, true)?);
        }
        self.purge_all(reading, forgets).await?;
        self.purge_unchanged(reading, others).await?;
        Ok(true)
    }

    /// Detaches afterwards, because a memory that has changed keeps its associations.
    pub(super) async fn purge_unchanged(
        &self,
        reading: &Reading<'_>,
        forgets: Vec<Forget>,
    ) -> Result<(), Failure> {
        if forgets.is_empty() {
            return Ok(());
        }
        let ops = forgets.iter().cloned().map(Op::Forget).collect();
        let positions = &mut Positions::default();
        let outcomes = self.write_all(reading.space, ops, reading.deadline, positions);
        let mut targets = BTreeSet::new();
        for (forget, outcome) in forgets.iter().zip(outcomes.await?) {
            if matches!(outcome, OpOutcome::Forgotten { .. }) {
                targets.insert(forget.id.hash());
            }
        }
        self.graph.detach_for_purge(reading, targets).await
    }
}
