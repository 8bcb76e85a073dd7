//! Writes the semantic memory that takes the place of one that a purge erases.
//!
//! All calls that replace one semantic memory use one id for its successor. Each stages that without a
//! text, checks that the predecessor still exists, and settles it under compare-and-set. So any other
//! purge of an episode finds the predecessor or the successor, and a late call stores no text. The two
//! share a hash slot, so no listing can pass between them.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::SpaceRecord;
use engram_core::command::{Op, OpOutcome, Rejection, Remember};
use engram_core::consolidate::{Member, Record};
use engram_core::planted;
use engram_core::types::MemoryId;
use engram_proto::convert::is_as_consolidated;
use engram_proto::v1;

use super::lineage::name_predecessors;
use super::purge::{expected_at, is_staged, purge_at};
use super::settle::applied;
use super::stored::{ById, Present, creation, owner_of, record_of, requote};
use super::validity::properties_of;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::purge::copy_of;

struct Successor<'a> {
    predecessor: &'a v1::Memory,
    record: Record,
    present: Present<'a>,
    memory: Remember,
    /// Of the staged memory, once there is one.
    version: Option<u64>,
}

impl<'a> Successor<'a> {
    /// `None` if too little remains. The episodes that are left are then free to be grouped again.
    fn of(
        space: &SpaceRecord,
        (predecessor, id): (&'a v1::Memory, MemoryId),
        purged: &BTreeSet<&str>,
        episodes: &'a ById,
    ) -> Option<Self> {
        let mut record = record_of(predecessor)?.unstaged();
        let is_purged = |it: &Member| {
            purged.contains(it.id.as_str()) || it.document().is_some_and(|it| purged.contains(it))
        };
        record.settled.retain(|member| !is_purged(member));
        record.former.clear();
        let present = Present::among((&record.settled, &record.within), episodes, None);
        let text = present.text_for(predecessor, &record)?;
        let owner = owner_of(predecessor, &record.within);
        requote(&mut record, (owner.as_ref(), text), episodes);
        let mut memory = creation(id, &record, owner);
        name_predecessors(&mut memory, predecessor);
        text.clone_into(&mut memory.content);
        if text == predecessor.content {
            memory.values.extend(properties_of(predecessor.validity()));
        }
        // No remaining episode may have a vector, or their mean no direction.
        let centroid = present.centroid.vector.clone();
        memory.embedding = input::embedding(&space.config, centroid, "").ok();
        if memory.embedding.is_some() {
            memory
                .embedding_model
                .clone_from(&space.config.embedding_model);
        }
        Some(Self {
            predecessor,
            record,
            present,
            memory,
            version: None,
        })
    }

    /// The predecessor's associations as its users have left them. Only those that nobody has touched get
    /// new weights, from the new centroid. `renamed` has the successor of each semantic memory of the step.
    fn edges(
        &self,
        before: Vec<v1::Edge>,
        renamed: &BTreeMap<&str, &MemoryId>,
        purged: &BTreeSet<&str>,
    ) -> Result<Vec<Op>, InputError> {
        let (mut untouched, mut ops) = (BTreeSet::new(), Vec::new());
        let end = |id: &str| match renamed.get(id) {
            Some(&successor) => Ok(successor.clone()),
            None => input::memory_id("the end of an association", id),
        };
        for edge in before {
            let is_present = (self.present.members.iter()).any(|it| it.id.as_str() == edge.from);
            if is_present && is_as_consolidated(&edge) {
                untouched.insert(edge.from);
            } else if !purged.contains(edge.from.as_str()) && !purged.contains(edge.to.as_str()) {
                let ends = (end(&edge.from)?, end(&edge.to)?);
                ops.push(copy_of(edge, ends)?);
            }
        }
        let is_wanted = |id: &MemoryId| {
            untouched.contains(id.as_str()) || planted!("replacement-restores-associations")
        };
        ops.extend(self.present.edges(&self.memory.id, is_wanted)?);
        Ok(ops)
    }
}

/// The version that a write has stored; `None` if another call was first.
fn stored_version(outcome: OpOutcome) -> Result<Option<u64>, Failure> {
    match outcome {
        OpOutcome::Remembered { version, .. } => Ok(Some(version.0)),
        OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => Ok(None),
        other => applied(other).map(|()| None),
    }
}

impl MemoriesRoom {
    /// True once each of the semantic memories has a settled successor, or needs none.
    pub(super) async fn write_successors(
        &self,
        reading: &Reading<'_>,
        semantics: &[&v1::Memory],
        purged: &BTreeSet<&str>,
    ) -> Result<bool, Failure> {
        let mut members = Vec::new();
        for record in semantics.iter().copied().filter_map(record_of) {
            members.extend(record.settled.iter().map(|it| it.id.to_string()));
        }
        let episodes = self.stored_in_parts(reading, members).await?;
        let (mut successors, mut strays) = (Vec::new(), Vec::new());
        for &semantic in semantics {
            let Some(record) = record_of(semantic) else {
                continue;
            };
            let found = self.successor_id(reading, (&semantic.id, &record), &mut strays);
            let (id, stored) = found.await?;
            if stored.as_ref().is_none_or(is_staged)
                && let Some(it) = Successor::of(reading.space, (semantic, id), purged, &episodes)
            {
                let version = stored.map(|it| it.version);
                successors.push(Successor { version, ..it });
            }
        }
        let is_settled = Box::pin(self.stage_successors(reading, &mut successors)).await?
            && Box::pin(self.settle_successors(reading, &successors, purged)).await?;
        if is_settled {
            self.write_prepared(reading, strays, &mut Positions::default())
                .await?;
        }
        Ok(is_settled)
    }

    /// The successor's id, and what is stored under it. The id is reserved: anything but a semantic memory
    /// is passed over, and `strays` gets its removal.
    async fn successor_id(
        &self,
        reading: &Reading<'_>,
        (predecessor, record): (&str, &Record),
        strays: &mut Vec<Op>,
    ) -> Result<(MemoryId, Option<v1::Memory>), Failure> {
        let mut id = record.successor_id(predecessor);
        loop {
            let mut stored = self.stored_in_parts(reading, vec![id.to_string()]).await?;
            match stored.remove(id.as_str()) {
                Some(it) if record_of(&it).is_none() => {
                    strays.push(Op::Forget(input::forget(&it.id, Some(it.version), false)?));
                    id = record.successor_id(&it.id);
                }
                stored => return Ok((id, stored)),
            }
        }
    }

    /// True if all are staged, and their predecessors were unchanged after that.
    async fn stage_successors(
        &self,
        reading: &Reading<'_>,
        successors: &mut [Successor<'_>],
    ) -> Result<bool, Failure> {
        let (mut ops, mut ids) = (Vec::new(), Vec::new());
        for it in successors.iter() {
            ids.push(it.predecessor.id.clone());
            if it.version.is_none() {
                let staged = creation(it.memory.id.clone(), &it.record.all_staged(), None);
                ops.push(Op::Remember(staged));
            }
        }
        let outcomes = self
            .write_prepared(reading, ops, &mut Positions::default())
            .await?;
        let written = successors.iter_mut().filter(|it| it.version.is_none());
        for (successor, outcome) in written.zip(outcomes) {
            successor.version = stored_version(outcome)?;
        }
        let now = self.stored_in_parts(reading, ids).await?;
        let (mut outdated, mut is_staged) = (Vec::new(), true);
        for it in successors.iter() {
            let version = now.get(&it.predecessor.id).map(|now| now.version);
            if it.version.is_none() {
                is_staged = false;
            } else if version != Some(it.predecessor.version) {
                outdated.push(purge_at(it.memory.id.as_str(), it.version)?);
            }
        }
        is_staged &= outdated.is_empty();
        self.purge_unchanged(reading, outdated).await?;
        Ok(is_staged)
    }

    async fn settle_successors(
        &self,
        reading: &Reading<'_>,
        successors: &[Successor<'_>],
        purged: &BTreeSet<&str>,
    ) -> Result<bool, Failure> {
        let (mut renamed, mut memories) = (BTreeMap::new(), Vec::new());
        for it in successors {
            renamed.insert(it.predecessor.id.as_str(), &it.memory.id);
            memories.push(Op::Remember(Remember {
                expected: expected_at(it.version),
                ..it.memory.clone()
            }));
        }
        // The associations come first, so a settled record vouches for them.
        let mut edges = Vec::new();
        for it in successors {
            let before = Box::pin(self.graph.associations_of(reading, &it.predecessor.id)).await?;
            edges.extend(it.edges(before, &renamed, purged)?);
        }
        for outcome in self
            .write_prepared(reading, edges, &mut Positions::default())
            .await?
        {
            if !matches!(outcome, OpOutcome::Restored { .. }) {
                applied(outcome)?;
            }
        }
        let (outcomes, mut lost) = (
            self.write_prepared(reading, memories, &mut Positions::default())
                .await?,
            Vec::new(),
        );
        for (it, outcome) in successors.iter().zip(outcomes) {
            if stored_version(outcome)?.is_none() {
                // If another call has purged it, the associations above point to nothing.
                lost.push(purge_at(it.memory.id.as_str(), None)?);
            }
        }
        let is_settled = lost.is_empty();
        self.purge_unchanged(reading, lost).await?;
        Ok(is_settled)
    }

    pub(super) async fn write_prepared(
        &self,
        reading: &Reading<'_>,
        ops: Vec<Op>,
        positions: &mut Positions,
    ) -> Result<Vec<OpOutcome>, Failure> {
        if ops.is_empty() {
            return Ok(Vec::new());
        }
        let (space, deadline) = (reading.space, reading.deadline);
        let ops = Box::pin(self.prepare(space, ops, deadline)).await?.ops;
        Box::pin(self.write_all(space, ops, deadline, positions)).await
    }
}
