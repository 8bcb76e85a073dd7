//! Purges the later chunks of documents, and the names that only these documents link to.

use std::collections::BTreeSet;

use engram_core::command::{Expected, Op};
use engram_core::derivation::{Derivation, chunk_filters};
use engram_core::limits::LIST_LIMIT_MAX;
use engram_core::planted;
use engram_core::types::{MemoryHash, MemoryId};
use engram_proto::v1;

use super::{Sender, Spared, derivation_of, parsed};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::graph::detach::Detaching;
use crate::memories::MemoriesRoom;
use crate::memories::documents::chunks_at;

impl MemoriesRoom {
    /// A device does not send back what it purges on the hub's word, so it purges them as absent memories.
    /// The associations to the `shared` ones stay in history, where a branch reads them.
    pub(super) async fn purge_derived(
        &self,
        reading: &Reading<'_>,
        (ids, shared): (&[String], &BTreeSet<MemoryHash>),
        spared: &Spared,
    ) -> Result<(), Failure> {
        if ids.is_empty() {
            return Ok(());
        }
        let (mut forgets, memories) = (Vec::new(), parsed(ids)?);
        let is_sent = !matches!(spared.sender, Some(Sender::Hub));
        for id in ids {
            forgets.push(Op::Forget(input::forget(id, None, is_sent)?));
        }
        let targets = BTreeSet::from_iter(memories.iter().map(MemoryId::hash));
        self.graph
            .detach_for_purge(reading, &targets - shared)
            .await?;
        let positions = &mut Positions::default();
        self.write_all(reading.space, forgets, reading.deadline, positions)
            .await?;
        match is_sent {
            true => Ok(()),
            false => self.purge_absent(reading, &memories).await,
        }
    }

    /// Purges those of `targets` that are names to which only the `leaving` link, and returns them.
    pub(crate) async fn purge_unused_names(
        &self,
        reading: &Reading<'_>,
        (targets, leaving): (&[MemoryHash], &[MemoryHash]),
        spared: &Spared,
        positions: &mut Positions,
    ) -> Result<Vec<String>, Failure> {
        let names = Box::pin(self.unused_name_ids(reading, (targets, leaving), positions)).await?;
        let names = self.without_spared(reading, &names, spared).await?;
        let shared = Box::pin(self.keep_names_in_branches(reading, &names, leaving)).await?;
        Box::pin(self.purge_derived(reading, (&names, &shared), spared)).await?;
        Ok(names)
    }

    /// The documents that have or had later chunks, here or in a branch.
    pub(crate) async fn chunked_documents(
        &self,
        reading: &Reading<'_>,
    ) -> Result<BTreeSet<MemoryHash>, Failure> {
        let mut found = BTreeSet::new();
        for branch in self.branches_of(reading).await? {
            let reading = linearizable(&branch, reading.deadline);
            found.extend(Box::pin(self.chunked_documents(&reading)).await?);
        }
        let (later, spared) = (chunks_at("> 0"), Spared::default());
        let mut chunks = self.former_memories(reading, &later, &spared).await?;
        let mut note = |memory: v1::Memory| chunks.push(memory.id);
        self.visit_matches(reading, &chunks_at("= 1"), &mut note)
            .await?;
        let parts = chunks.iter().filter_map(|id| id.rsplit_once('#'));
        found.extend(parts.map(|(document, _)| MemoryHash::of(document)));
        Ok(found)
    }

    /// Also in the branches and in history. Returns the number of chunks that the space itself had.
    pub(crate) async fn purge_parts(
        &self,
        reading: &Reading<'_>,
        documents: &[String],
        spared: &Spared,
        positions: &mut Positions,
    ) -> Result<u64, Failure> {
        if reading.space.text.is_none()
            || documents.is_empty()
            || spared.sender.is_some() && planted!("received-purge-keeps-chunks")
        {
            return Ok(0);
        }
        for branch in self.branches_of(reading).await? {
            let (reading, spared) = (linearizable(&branch, reading.deadline), Spared::default());
            Box::pin(self.purge_parts(&reading, documents, &spared, &mut Positions::default()))
                .await?;
        }
        Box::pin(self.purge_code_facts(reading, documents, spared)).await?;
        let filters = chunk_filters(documents.iter().map(String::as_str));
        let mut chunks = Vec::new();
        let mut note = |memory: v1::Memory| {
            if matches!(derivation_of(&memory), Some(Derivation::Chunk(_))) {
                chunks.push(memory.id);
            }
        };
        for filter in &filters {
            self.visit_matches(reading, filter, &mut note).await?;
        }
        // The names go first: a repetition cannot find those of a chunk that is gone.
        let leaving = parsed(&[documents, &chunks[..]].concat())?;
        let leaving = Vec::from_iter(leaving.iter().map(MemoryId::hash));
        let targets = self.targets_of(reading, &leaving).await?;
        let names = self.purge_unused_names(reading, (&targets, &leaving), spared, positions);
        let names = Box::pin(names).await?;
        let chunks = self.without_spared(reading, &chunks, spared).await?;
        for part in chunks.chunks(LIST_LIMIT_MAX) {
            Box::pin(self.prepare_purge(reading, part, spared)).await?;
            Box::pin(self.purge_derived(reading, (part, &BTreeSet::new()), spared)).await?;
            // Also after, for a consolidation that ran meanwhile.
            Box::pin(self.purge_semantics_of(reading, part, spared)).await?;
        }
        for filter in &filters {
            let former = self.former_memories(reading, filter, spared).await?;
            Box::pin(self.purge_former(reading, &former, spared, Expected::Absent)).await?;
        }
        // Chunks and names that were removed earlier may have been on any partition.
        let everywhere = Detaching {
            space: reading.space,
            requester: self.base.requester(None)?,
            targets: BTreeSet::new(),
            purge: true,
            deadline: reading.deadline,
        };
        self.graph.detach(&everywhere, positions).await?;
        // A read after the removals makes the call's token cover them.
        let removed = [&names[..], &chunks[..]].concat();
        for part in removed.chunks(LIST_LIMIT_MAX) {
            self.base
                .existing(reading, part.to_vec(), positions)
                .await?;
        }
        Ok(chunks.len() as u64)
    }
}
