//! Keeps semantic memories in step with their episodes.
//!
//! An episode leaves its semantic memory when it is forgotten, gets another content or owner, or gets an expiry. The
//! semantic memory keeps its id, and is computed again from the others. An episode that consolidation has forgotten
//! stays listed, so an absence counts only if the caller says that the episode was removed.
//!
//! A write looks for records after it is applied, and a run reads the episodes after it has staged their record. So
//! either the run sees the write, or the write finds the record.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::control::extensions::ExtensionChange;
use engram_core::command::{Dissociate, Op, OpOutcome, Rejection};
use engram_core::consolidate::{INSTANCE_OF, Member, Record, confidence};
use engram_core::derivation::{is_name_id, is_semantic_id, semantic_filter, semantic_filters};
use engram_core::time::{SUPERSEDED, VALID_FROM, VALID_TO};
use engram_core::types::{EdgeContext, MemoryHash, MemoryId};
use engram_proto::peer::CountQuery;
use engram_proto::v1;
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::settle::applied;
use super::stored::{
    ById, Present, member_of, owner_of, record_of, record_update, relabelled, requote,
};
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::{Reading, linearizable};
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::pipeline::{Chunks, Repair};

const SEMANTICS_PER_STEP: usize = 16;
/// How long a call in a scope waits for the other partitions. The job of repairs does what is left.
const OUTSIDE_WAIT: Duration = Duration::from_secs(5);

/// The memories that a write may have changed. An intent stores it, so the order of its fields is a format.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Touched {
    pub written: BTreeSet<String>,
    /// Forgotten, or given an expiry.
    pub removed: BTreeSet<String>,
}

impl Touched {
    pub fn removed(ids: impl IntoIterator<Item = String>) -> Self {
        Self {
            written: BTreeSet::new(),
            removed: ids.into_iter().collect(),
        }
    }

    /// What the operations change in a space. A purge follows its memories by itself.
    pub fn by<'a>(space: &SpaceRecord, ops: impl Iterator<Item = &'a Op>) -> Self {
        let mut touched = Self::default();
        for op in ops {
            let (id, is_removed) = match op {
                Op::Remember(it) | Op::RememberText(it, _) => {
                    (&it.id, it.expires_at_millis.is_some())
                }
                Op::Update(it) => (&it.id, it.expires_at_millis.flatten().is_some()),
                Op::Forget(it) if !it.purge => (&it.id, true),
                _ => continue,
            };
            let is_forget = matches!(op, Op::Forget(_));
            if (is_forget || space.extensions.was_consolidated) && may_be_episode(id.as_str()) {
                match is_removed {
                    true => touched.removed.insert(id.to_string()),
                    false => touched.written.insert(id.to_string()),
                };
            }
        }
        touched
    }

    pub fn join(&mut self, mut other: Self) {
        for (own, other) in [
            (&mut self.written, &mut other.written),
            (&mut self.removed, &mut other.removed),
        ] {
            // The smaller set is the one that is inserted.
            if own.len() < other.len() {
                std::mem::swap(own, other);
            }
            own.extend(std::mem::take(other));
        }
    }

    pub fn is_empty(&self) -> bool {
        self.written.is_empty() && self.removed.is_empty()
    }

    fn removes(&self, member: &Member) -> bool {
        self.removed.contains(member.id.as_str())
            || (member.document()).is_some_and(|it| self.removed.contains(it))
    }

    fn has_left(&self, member: &Member, within: &str, episodes: &ById) -> bool {
        let Some(episode) = episodes.get(member.id.as_str()) else {
            return self.removes(member);
        };
        let is_same = member_of(episode, within).is_ok_and(|now| now == *member);
        self.concerns(member) && (!is_same || episode.expires_at_millis.is_some())
    }

    fn concerns(&self, member: &Member) -> bool {
        self.written.contains(member.id.as_str()) || self.removes(member)
    }
}

fn may_be_episode(id: &str) -> bool {
    !is_semantic_id(id) && !is_name_id(id)
}

/// The write that makes a semantic memory stand for the episodes of this record.
fn revision(
    space: &SpaceRecord,
    semantic: &v1::Memory,
    (before, record): (&Record, &Record),
    episodes: &ById,
) -> Result<Op, InputError> {
    let id = input::memory_id("a semantic memory's id", &semantic.id)?;
    let mut update = record_update(id, semantic.version, record);
    if record.settled == before.settled && record.members().next().is_some() {
        return Ok(Op::Update(update));
    }
    let present = Present::among((&record.settled, &record.within), episodes, None);
    let Some(text) = present.text_for(semantic, record) else {
        return input::forget(&semantic.id, Some(semantic.version), false).map(Op::Forget);
    };
    if text != semantic.content {
        let (mut record, owner) = (record.clone(), owner_of(semantic, &record.within));
        requote(&mut record, (owner.as_ref(), text), episodes);
        update = record_update(update.id, semantic.version, &record);
        update.content = Some(text.to_owned());
        update.unset_properties = [VALID_FROM, VALID_TO, SUPERSEDED].map(String::from).into();
    }
    // The centroid is the only trace of the vectors of forgotten episodes, so it stays if no other is left.
    if let Ok(centroid) = input::embedding(&space.config, present.centroid.vector.clone(), "") {
        update.embedding = Some(Some(centroid));
        (update.embedding_model).clone_from(&space.config.embedding_model);
    }
    update.confidence = Some(confidence(record.settled.len()));
    Ok(Op::Update(update))
}

impl MemoriesRoom {
    /// Follows an applied write to the semantic memories. If that fails, the job of repairs goes on with it.
    /// Every write awaits it, so its future is boxed.
    pub fn follow<'a>(
        &'a self,
        reading: &'a Reading<'a>,
        touched: Touched,
        positions: &'a mut Positions,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(self.follow_or_defer(reading, touched, positions))
    }

    async fn follow_or_defer(
        &self,
        reading: &Reading<'_>,
        touched: Touched,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        if touched.is_empty() {
            return Ok(());
        }
        let followed = Box::pin(self.follow_episodes(reading, &touched, positions)).await;
        let is_scoped = reading.space.scope().is_some();
        if followed.is_ok() && (!is_scoped || touched.removed.is_empty()) {
            return Ok(());
        }
        let whole = self.base.space_with_id(reading.space.config.space)?;
        if followed.is_ok() {
            // No answer in the scope depends on this, so the call succeeds while other partitions are down.
            let left = reading.deadline.left(self.base.seams());
            let outside = linearizable(
                &whole,
                self.base.router().deadline(OUTSIDE_WAIT.min(left / 2)),
            );
            if Box::pin(self.repair_touched(&outside, &touched, &mut Positions::default())).await
                == Ok(())
            {
                return Ok(());
            }
        }
        let repair = Repair::of_chunks(Chunks::Touched(touched));
        drop(self.intend(&whole, &repair).await);
        followed.map_err(|cause| Failure::Incomplete {
            what: "the change is stored, but its semantic memories are not up to date",
            cause: cause.to_string(),
        })
    }

    /// Also detaches the removed memories, unless they exist again.
    pub(in crate::memories) async fn repair_touched(
        &self,
        reading: &Reading<'_>,
        touched: &Touched,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        let existing = self
            .base
            .existing(reading, touched.removed.clone(), positions);
        let gone = &touched.removed - &existing.await?;
        let gone = Vec::from_iter(gone.iter().map(|id| MemoryHash::of(id)));
        self.graph
            .detach_if_needed(reading, &gone, positions)
            .await?;
        Box::pin(self.follow_episodes(reading, touched, positions)).await
    }

    async fn follow_episodes(
        &self,
        reading: &Reading<'_>,
        touched: &Touched,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        if reading.space.config.dimension == 0 {
            return Ok(());
        }
        let ids = touched.written.union(&touched.removed).map(String::as_str);
        let filters = semantic_filters(ids.filter(|id| may_be_episode(id)));
        if filters.len() > 1 && !self.has_semantics(reading).await? {
            return Ok(());
        }
        let mut suspects = BTreeMap::new();
        for filter in filters {
            let mut note = |it: v1::Memory| suspects.extend([(it.id, touched)]);
            self.visit_matches(reading, &filter, &mut note).await?;
        }
        let revised = self.revise_semantics(reading, Vec::from_iter(suspects), positions);
        Box::pin(revised).await.map(drop)
    }

    async fn has_semantics(&self, reading: &Reading<'_>) -> Result<bool, Failure> {
        let (filter, positions) = (semantic_filter(), &mut Positions::default());
        let counted = self.base.gather(reading, CountQuery { filter }, positions);
        Ok(counted.await?.count > 0)
    }

    /// Writes look for semantic memories only in a space that is known to have had some. `is_certain`: it has some.
    pub(crate) async fn note_semantics(
        &self,
        reading: &Reading<'_>,
        is_certain: bool,
    ) -> Result<(), Failure> {
        let space = self.base.current_space(reading.space)?;
        if space.extensions.was_consolidated || space.config.dimension == 0 {
            return Ok(());
        }
        if is_certain || self.has_semantics(reading).await? {
            let change = ExtensionChange::NoteConsolidated;
            (self
                .base
                .change_extensions(space.config.space, change, reading.deadline))
            .await?;
        }
        Ok(())
    }

    /// Checks each semantic memory against its touched episodes. Returns how many it has changed.
    pub(super) async fn revise_semantics(
        &self,
        reading: &Reading<'_>,
        suspects: Vec<(String, &Touched)>,
        positions: &mut Positions,
    ) -> Result<u64, Failure> {
        let mut revised = 0;
        for part in suspects.chunks(SEMANTICS_PER_STEP) {
            while !Box::pin(self.try_revise(reading, part, &mut revised, positions)).await? {}
        }
        Ok(revised)
    }

    /// False if another call has come between.
    async fn try_revise(
        &self,
        reading: &Reading<'_>,
        suspects: &[(String, &Touched)],
        revised: &mut u64,
        positions: &mut Positions,
    ) -> Result<bool, Failure> {
        let ids = suspects.iter().map(|(id, _)| id.clone()).collect();
        let (semantics, mut records) = (self.stored_in_parts(reading, ids).await?, Vec::new());
        for (id, touched) in suspects {
            if let Some(semantic) = semantics.get(id)
                && let Some(record) = record_of(semantic)
                && record.members().any(|it| touched.concerns(it))
            {
                records.push((semantic, record, *touched));
            }
        }
        let members = records.iter().flat_map(|(_, record, _)| record.members());
        let ids = members.map(|it| it.id.to_string()).collect();
        let episodes = self.stored_in_parts(reading, ids).await?;
        let (mut unlinks, mut ops, mut hashes) = (Vec::new(), Vec::new(), Vec::new());
        for (semantic, before, touched) in &records {
            let has_left = |it: &Member| touched.has_left(it, &before.within, &episodes);
            let record = match before.members().any(has_left) {
                true => before.without(has_left),
                false => before.clone(),
            };
            let (mut record, owner) = (
                relabelled(record, &episodes),
                owner_of(semantic, &before.within),
            );
            requote(&mut record, (owner.as_ref(), &semantic.content), &episodes);
            if record == *before {
                continue;
            }
            let existing = |it: &&Member| has_left(it) && episodes.contains_key(it.id.as_str());
            for member in before.members().filter(existing) {
                unlinks.push(unlink(member.id.clone(), &semantic.id)?);
            }
            ops.push(revision(
                reading.space,
                semantic,
                (before, &record),
                &episodes,
            )?);
            hashes.push(MemoryHash::of(&semantic.id));
        }
        // The associations come first, so a record that lacks an episode vouches for them.
        self.write_prepared(reading, unlinks, positions).await?;
        let outcomes = self.write_prepared(reading, ops, positions).await?;
        let (mut forgotten, mut is_done) = (Vec::new(), true);
        for (hash, outcome) in hashes.into_iter().zip(outcomes) {
            match outcome {
                OpOutcome::Rejected(Rejection::VersionMismatch { .. }) => is_done = false,
                OpOutcome::Forgotten { .. } => forgotten.push(hash),
                other => applied(other)?,
            }
            *revised += 1;
        }
        self.graph
            .detach_if_needed(reading, &forgotten, positions)
            .await?;
        Ok(is_done)
    }
}

fn unlink(episode: MemoryId, semantic: &str) -> Result<Op, InputError> {
    Ok(Op::Dissociate(Dissociate {
        from: episode,
        to: input::memory_id("a semantic memory's id", semantic)?,
        relation: input::relation(INSTANCE_OF)?,
        context: EdgeContext::default(),
    }))
}
