//! Writes a plan: stages all of its records, then settles them in batches.
//!
//! A staged record has no text. Settling reads the episodes after that, and writes under
//! compare-and-set. So a concurrent purge either removes its episode before that read, or finds the
//! record and makes the write fail.

use std::collections::BTreeMap;

use engram_core::command::{Op, OpOutcome, Rejection};
use engram_core::consolidate::{Plan, Record, confidence};
use engram_core::types::MemoryId;
use engram_proto::v1;

use super::stored::{
    ById, Present, creation, owner_of, record_of, record_update, relabelled, requote,
};
use super::survey::Stored;
use super::{Run, Step, interrupted};
use crate::base::access::Additions;
use crate::base::access::rules::stored_bytes;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::writes::unfit;
use crate::memories::update;

/// Records that one step stages.
const RECORDS_PER_STEP: usize = 256;
/// A batch of settling ends with the record that brings it to so many episodes.
const EPISODES_PER_STEP: usize = 512;
const EXCERPT_CHARACTERS: usize = 200;

/// The writes that settle one batch, and what they do.
#[derive(Default)]
struct Batch {
    edges: Vec<Op>,
    memories: Vec<Op>,
    settled: Vec<(MemoryId, Record)>,
    groups: Vec<v1::ConsolidatedGroup>,
}

impl Run {
    /// Also takes back what an earlier run staged and this plan does not have. Returns the plan.
    pub(super) async fn stage(
        &mut self,
        plan: Plan,
        stored: &BTreeMap<MemoryId, Stored>,
    ) -> Result<Vec<(MemoryId, Record)>, Failure> {
        if self.dry_run {
            return Ok(plan.into_iter().collect());
        }
        let step = self.step()?;
        if !plan.is_empty() || !stored.is_empty() {
            self.services.note_semantics(&step.reading(), true).await?;
        }
        let mut ops = Vec::new();
        for (id, it) in stored
            .iter()
            .filter(|(id, it)| it.is_ours && !plan.contains_key(*id))
        {
            if let Some(record) = &it.unsettled {
                ops.push(abandonment(id, it.version, record)?);
            }
        }
        for (id, record) in &plan {
            ops.push(match stored.get(id) {
                Some(it) if it.unsettled.as_ref() == Some(record) => continue,
                Some(it) => Op::Update(record_update(id.clone(), it.version, record)),
                None => Op::Remember(creation(id.clone(), record, None)),
            });
        }
        let vector_bytes = self.config.dimension as usize * size_of::<f32>();
        let mut added = Additions::default();
        for id in plan.keys().filter(|id| !stored.contains_key(*id)) {
            added.add(id.as_str(), 1, stored_bytes(1, vector_bytes));
        }
        let _room = self
            .services
            .base
            .reserve_planned(&step.space, &added)
            .await?;
        for part in ops.chunks(RECORDS_PER_STEP) {
            self.write(&self.step()?, part.to_vec()).await?;
        }
        Ok(plan.into_iter().collect())
    }

    pub(super) async fn settle_all(
        &mut self,
        staged: Vec<(MemoryId, Record)>,
    ) -> Result<(), Failure> {
        let (mut start, mut episodes) = (0, 0);
        for (place, (_, record)) in staged.iter().enumerate() {
            episodes += record.staged.len();
            if episodes >= EPISODES_PER_STEP || place + 1 == staged.len() {
                Box::pin(self.settle(&staged[start..=place])).await?;
                (start, episodes) = (place + 1, 0);
            }
        }
        Ok(())
    }

    async fn settle(&mut self, staged: &[(MemoryId, Record)]) -> Result<(), Failure> {
        let step = self.step()?;
        let (services, reading) = (&self.services, step.reading());
        let ids = staged.iter().map(|(id, _)| id.to_string()).collect();
        let semantics = services.stored_in_parts(&reading, ids).await?;
        let members = staged.iter().flat_map(|(_, record)| &record.staged);
        let ids = members.map(|it| it.id.to_string()).collect();
        let episodes = services.stored_in_parts(&reading, ids).await?;
        let mut batch = Batch::default();
        for (id, record) in staged {
            let stored = semantics.get(id.as_str());
            let now = match stored.and_then(record_of) {
                _ if self.dry_run => record.clone(),
                // Episodes that were changed meanwhile have left it.
                Some(now) if now.run == record.run && !now.staged.is_empty() => now,
                Some(now) if now.run == 0 => continue,
                None => continue,
                Some(_) => return Err(conflict()),
            };
            self.add_to_batch(&mut batch, (id, &now, stored), &episodes)?;
        }
        // The associations come first, so a settled record vouches for them.
        self.write(&step, batch.edges).await?;
        self.write(&step, batch.memories).await?;
        for ((id, record), group) in batch.settled.iter().zip(&batch.groups) {
            self.note_homes(id, record);
            self.report.created += u64::from(group.created);
            self.report.extended += u64::from(!group.created);
            self.report.consolidated += group.episodes.len() as u64;
            if !self.dry_run {
                let count = group.episodes.len() as u64;
                metrics::counter!("engram_episodes_consolidated_total").increment(count);
            }
        }
        let event = v1::ConsolidateEvent {
            groups: batch.groups,
            ..Default::default()
        };
        self.emit(event).await
    }

    fn add_to_batch(
        &self,
        batch: &mut Batch,
        (id, record, stored): (&MemoryId, &Record, Option<&v1::Memory>),
        episodes: &ById,
    ) -> Result<(), InputError> {
        let (version, created) = (stored.map_or(0, |it| it.version), record.settled.is_empty());
        let existing = stored.filter(|_| !created);
        let earlier = existing.map(|it| (&it.embedding[..], record.settled.len()));
        let earlier = earlier.filter(|(vector, _)| !vector.is_empty());
        let present = Present::among((&record.staged, &record.within), episodes, earlier);
        if present.members.len() <= usize::from(created) {
            batch.memories.push(abandonment(id, version, record)?);
            return Ok(());
        }
        // Ids and texts stay as episodes join, so that citations and summaries stay valid.
        let content = existing.map_or_else(|| present.central_text(), |it| it.content.as_str());
        let owner = owner_of(present.memories[0], &record.within);
        let mut settled = relabelled(record.settle(present.members.clone()), episodes);
        requote(&mut settled, (owner.as_ref(), content), episodes);
        let mut update = record_update(id.clone(), version, &settled);
        let embedding = input::embedding(&self.config, present.centroid.vector.clone(), "")?;
        update.embedding = Some(Some(embedding));
        update
            .embedding_model
            .clone_from(&self.config.embedding_model);
        update.confidence = Some(confidence(settled.settled.len()));
        if created {
            update.content = Some(content.to_owned());
            (update.set_properties).extend(owner.map(|owner| (record.within.clone(), owner)));
        }
        // An episode that joins again keeps its association, or the lack of one, as its user has left it.
        // One that differs without an update was forgotten, with its associations, and created again.
        let is_new = |episode: &MemoryId| {
            let stored = episodes.get(episode.as_str());
            record.settled.iter().all(|it| it.id != *episode)
                || stored.is_some_and(|it| it.created_millis == it.updated_millis)
        };
        batch.edges.extend(present.edges(id, is_new)?);
        batch.memories.push(Op::Update(update));
        batch.groups.push(v1::ConsolidatedGroup {
            id: id.to_string(),
            created,
            episodes: present.members.iter().map(|it| it.id.to_string()).collect(),
            support: settled.settled.len() as u32,
            excerpt: content.chars().take(EXCERPT_CHARACTERS).collect(),
        });
        batch.settled.push((id.clone(), settled));
        Ok(())
    }

    /// Fails unless every operation applies. Does nothing in a dry run.
    pub(super) async fn write(&mut self, step: &Step, ops: Vec<Op>) -> Result<(), Failure> {
        if self.dry_run || ops.is_empty() {
            return Ok(());
        }
        let (services, space, deadline) = (&self.services, &step.space, step.deadline);
        let ops = Box::pin(services.prepare(space, ops, deadline)).await?.ops;
        self.may_have_written = true;
        let outcomes = services.write_all(space, ops, deadline, &mut self.positions);
        outcomes.await?.into_iter().try_for_each(applied)
    }
}

pub(super) fn applied(outcome: OpOutcome) -> Result<(), Failure> {
    match outcome {
        OpOutcome::Remembered { .. } | OpOutcome::Forgotten { .. } | OpOutcome::EdgeChanged => {
            Ok(())
        }
        OpOutcome::Rejected(Rejection::VersionMismatch { .. }) | OpOutcome::NoSuchMemory => {
            Err(conflict())
        }
        OpOutcome::Rejected(rejection) => Err(rejection.into()),
        OpOutcome::OverLimit => Err(update::over_limit().into()),
        other => Err(unfit(&other)),
    }
}

fn conflict() -> Failure {
    interrupted("another call has changed one of its semantic memories")
}

/// Takes the staged episodes back, and removes a semantic memory that has no others.
fn abandonment(id: &MemoryId, version: u64, record: &Record) -> Result<Op, InputError> {
    Ok(match record.settled.is_empty() {
        true => Op::Forget(input::forget(id.as_str(), Some(version), false)?),
        false => Op::Update(record_update(id.clone(), version, &record.unstaged())),
    })
}
