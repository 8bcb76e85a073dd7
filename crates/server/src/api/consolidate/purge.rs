//! Takes purged episodes out of what was derived from them.
//!
//! Earlier versions of a semantic memory are in the log, the index and history, and only a purge
//! erases those. So the semantic memory is purged, and one with another id takes its place for the
//! remaining episodes. The replacement is written first, so a repetition finishes the work.
//!
//! Calls that replace the same semantic memory never share a replacement. The one that purges the
//! original keeps its own, and every other one takes its own back.

use std::collections::BTreeSet;

use engram_cluster::control::SpaceRecord;
use engram_core::command::{Op, OpOutcome, Rejection};
use engram_core::consolidate::{Member, SEMANTIC_PREFIX, derived_from};
use engram_core::types::MemoryId;
use engram_proto::peer::CountQuery;
use engram_proto::v1;

use super::settle::applied;
use super::stored::{ById, Present, creation, owner_of, record_of, semantic_filter};
use crate::api::Services;
use crate::api::failure::{Failure, InputError};
use crate::api::input;
use crate::api::list::PageQuery;
use crate::api::reads::Reading;
use crate::api::token::Positions;

const SEMANTICS_PER_STEP: usize = 16;

/// What takes the place of a semantic memory.
struct Replacement {
    id: MemoryId,
    memory: Op,
    edges: Vec<Op>,
}

/// The stored replacements of one semantic memory.
#[derive(Clone, Default)]
struct Successors {
    /// The one that this call wrote.
    own: Option<MemoryId>,
    /// Equal ones, of interrupted or concurrent calls.
    others: Vec<MemoryId>,
}

impl Services {
    /// Says whether the space has semantic memories that these ids could belong to.
    pub(in crate::api) async fn purge_derived(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
    ) -> Result<bool, Failure> {
        let purged = ids.iter().map(String::as_str);
        let purged = BTreeSet::from_iter(purged.filter(|id| !id.starts_with(SEMANTIC_PREFIX)));
        if purged.is_empty() || self.require_finished_upgrade("consolidation").is_err() {
            return Ok(false);
        }
        // The flag is not in backups and exports, and another node may have just set it.
        let mut positions = Positions::default();
        let count = self.gather(
            reading,
            CountQuery {
                filter: semantic_filter(),
            },
            &mut positions,
        );
        if count.await?.count == 0 && !reading.space.extensions.was_consolidated {
            return Ok(false);
        }
        for filter in derived_from(purged.iter().copied()) {
            Box::pin(self.replace_matches(reading, &filter, &purged)).await?;
            Box::pin(self.purge_former(reading, &filter)).await?;
        }
        Ok(true)
    }

    async fn replace_matches(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        purged: &BTreeSet<&str>,
    ) -> Result<(), Failure> {
        let mut query = PageQuery {
            filter,
            after: None,
            limit: SEMANTICS_PER_STEP,
            with_embedding: false,
        };
        let mut missed = false;
        loop {
            let mut page = self
                .page(reading, &query, &mut Positions::default())
                .await?;
            page.memories
                .retain(|it| it.id.starts_with(SEMANTIC_PREFIX));
            if !page.memories.is_empty() {
                missed |= !Box::pin(self.replace(reading, &page.memories, purged)).await?;
            }
            query.after = page.next;
            if page.next.is_none() && !std::mem::take(&mut missed) {
                return Ok(());
            }
        }
    }

    /// False if one of them has changed since it was listed.
    async fn replace(
        &self,
        reading: &Reading<'_>,
        semantics: &[v1::Memory],
        purged: &BTreeSet<&str>,
    ) -> Result<bool, Failure> {
        let successors = Box::pin(self.write_successors(reading, semantics, purged)).await?;
        let listed = semantics.iter().map(|it| (it.id.clone(), Some(it.version)));
        let outcomes = Box::pin(self.purge_semantics(reading, listed.collect())).await?;
        let is_purged = |outcome: &OpOutcome| matches!(outcome, OpOutcome::Forgotten { .. });
        let (mut duplicates, mut outdated) = (Vec::new(), Vec::new());
        for (Successors { own, others }, outcome) in successors.into_iter().zip(&outcomes) {
            if is_purged(outcome) {
                for id in others {
                    duplicates.push(Op::Forget(input::forget(id.as_str(), None, false)?));
                }
            } else if let Some(id) = own {
                // It was made of an outdated record, which may list an episode that another call has purged.
                outdated.push((id.to_string(), None));
            }
        }
        if !outdated.is_empty() {
            Box::pin(self.purge_semantics(reading, outdated)).await?;
        }
        if !duplicates.is_empty() {
            let positions = &mut Positions::default();
            self.write_all(reading.space, duplicates, reading.deadline, positions)
                .await?;
        }
        Ok(outcomes.iter().all(is_purged))
    }

    /// Writes the replacement of each semantic memory, under the first of its ids that is free.
    async fn write_successors(
        &self,
        reading: &Reading<'_>,
        semantics: &[v1::Memory],
        purged: &BTreeSet<&str>,
    ) -> Result<Vec<Successors>, Failure> {
        let (space, deadline) = (reading.space, reading.deadline);
        let positions = &mut Positions::default();
        let members = semantics.iter().filter_map(record_of);
        let members = members.flat_map(|record| record.settled);
        let members = members.map(|it| it.id.to_string()).collect();
        let episodes = self.stored_in_parts(reading, members).await?;
        let mut successors = vec![Successors::default(); semantics.len()];
        let (mut pending, mut edges) = (Vec::from_iter(0..semantics.len()), Vec::new());
        while !pending.is_empty() {
            let (mut memories, mut tried) = (Vec::new(), Vec::new());
            for place in std::mem::take(&mut pending) {
                let taken = successors[place].others.last();
                if let Some(it) = replacement(space, &semantics[place], taken, purged, &episodes)? {
                    memories.push(it.memory);
                    tried.push((place, it.id, it.edges));
                }
            }
            let memories = Box::pin(self.prepare(space, memories, deadline)).await?.ops;
            let outcomes = self.write_all(space, memories, deadline, positions).await?;
            for ((place, id, its_edges), outcome) in tried.into_iter().zip(outcomes) {
                if matches!(
                    outcome,
                    OpOutcome::Rejected(Rejection::VersionMismatch { .. })
                ) {
                    successors[place].others.push(id);
                    pending.push(place);
                } else {
                    applied(outcome)?;
                    successors[place].own = Some(id);
                    edges.extend(its_edges);
                }
            }
        }
        let outcomes = self.write_all(space, edges, deadline, positions).await?;
        outcomes.into_iter().try_for_each(applied)?;
        Ok(successors)
    }

    /// Each id comes with the version that is expected.
    async fn purge_semantics(
        &self,
        reading: &Reading<'_>,
        semantics: Vec<(String, Option<u64>)>,
    ) -> Result<Vec<OpOutcome>, Failure> {
        let (mut ids, mut forgets) = (Vec::new(), Vec::new());
        for (id, version) in semantics {
            forgets.push(input::forget(&id, version, true)?);
            ids.push(id);
        }
        Box::pin(self.prepare_purge(reading, &ids)).await?;
        self.purge_all(reading, forgets).await
    }
}

/// `None` if too little remains. The episodes that are left are then free to be grouped again.
/// `taken` is the last id that was found in use.
fn replacement(
    space: &SpaceRecord,
    semantic: &v1::Memory,
    taken: Option<&MemoryId>,
    purged: &BTreeSet<&str>,
    episodes: &ById,
) -> Result<Option<Replacement>, InputError> {
    let Some(mut record) = record_of(semantic).map(|it| it.unstaged()) else {
        return Ok(None);
    };
    let is_purged = |it: &Member| {
        purged.contains(it.id.as_str()) || it.document().is_some_and(|it| purged.contains(it))
    };
    record.settled.retain(|member| !is_purged(member));
    let present = Present::among((&record.settled, &record.within), episodes, None);
    let owner = owner_of(semantic, &record.within);
    // A summary may quote any episode, so only a text that a remaining episode had can stay.
    let keeps_text = (record.settled.iter()).any(|it| it.had(owner.as_ref(), &semantic.content));
    let is_alone = record.settled.len() == 1 && present.members.len() == 1;
    if is_alone || present.members.is_empty() && !keeps_text {
        return Ok(None);
    }
    let id = record.id_after(taken.map_or(semantic.id.as_str(), MemoryId::as_str));
    let mut memory = creation(id.clone(), &record, owner);
    memory.content = match keeps_text {
        true => semantic.content.clone(),
        false => present.central_text().to_owned(),
    };
    // No remaining episode may have a vector, or their mean no direction.
    memory.embedding = input::embedding(&space.config, present.centroid.vector.clone(), "").ok();
    if memory.embedding.is_some() {
        memory
            .embedding_model
            .clone_from(&space.config.embedding_model);
    }
    Ok(Some(Replacement {
        edges: present.edges(&id)?,
        memory: Op::Remember(memory),
        id,
    }))
}
