//! Lists what a run works on. Pages follow the hashes of ids, so no index and no layout shows.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::consolidate::{
    Episode, Member, Record, SEMANTIC_LABEL, Semantic, committed_runs, is_committed,
};
use engram_core::derivation::{is_semantic_id, semantic_filter};
use engram_core::filter::Filter;
use engram_core::kernel::padded_len;
use engram_core::limits::{CONSOLIDATION_BYTES_MAX, EPISODE_BYTES_MAX, LIST_LIMIT_MAX};
use engram_core::text::NAME_LABEL;
use engram_core::types::{MemoryHash, MemoryId, Values};
use engram_proto::v1;

use super::follow::Touched;
use super::stored::{marks_of, member_of, owner_of, record_of};
use super::{Run, interrupted};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::token::Positions;
use crate::memories::documents::is_part_of_document;
use crate::memories::list::{Page, PageQuery};

/// Estimated bookkeeping for one episode, beside its id and its vector, in bytes.
const OVERHEAD_BYTES: usize = 256;
/// After this time, what a run with another filter or `within` has staged counts as abandoned.
const STAGED_KEPT_MILLIS: u64 = 60 * 60 * 1_000;

/// Semantic memories across scopes that a report names.
const ACROSS_SCOPES_MAX: usize = 1_000;

/// What staging needs to know of a stored semantic memory.
pub struct Stored {
    pub version: u64,
    /// The record, if it has staged episodes.
    pub unsettled: Option<Record>,
    /// No other run is expected to settle them.
    pub is_ours: bool,
}

#[derive(Default)]
pub(super) struct Survey {
    pub semantics: Vec<Semantic>,
    pub stored: BTreeMap<MemoryId, Stored>,
    /// The episodes that are not consolidated.
    pub free: Vec<Episode>,
    /// The episodes that are old enough to be forgotten, with their versions.
    pub old: Vec<(Member, u64)>,
    /// The episodes that a semantic memory lists in an earlier state.
    pub changed: BTreeSet<String>,
    /// The digest and the labels with which the semantic memories of this run's `within` list each episode.
    listed: BTreeMap<MemoryHash, Vec<(u64, BTreeSet<String>)>>,
    /// The properties that those semantic memories record of the episodes whose text they have.
    quoted: BTreeMap<MemoryHash, Values>,
    bytes: usize,
}

impl Survey {
    /// The semantic memories that an interrupted run has left to be settled.
    pub fn committed(&self) -> Vec<(MemoryId, Record)> {
        let runs = committed_runs(self.semantics.iter().map(|it| &it.record));
        let committed = self.semantics.iter();
        let committed = committed.filter(|it| is_committed(&it.record, &runs));
        committed
            .map(|it| (it.id.clone(), it.record.clone()))
            .collect()
    }

    /// For a dry run, which has only reported them as settled.
    pub fn assume_settled(&mut self) {
        let runs = committed_runs(self.semantics.iter().map(|it| &it.record));
        for Semantic { record, .. } in &mut self.semantics {
            if is_committed(record, &runs) {
                *record = record.settle(record.staged.clone());
            }
        }
    }

    fn count(&mut self, id: &MemoryId, lanes: usize) -> Result<(), Failure> {
        self.bytes += OVERHEAD_BYTES + 2 * id.as_str().len() + size_of::<f32>() * padded_len(lanes);
        match self.bytes <= CONSOLIDATION_BYTES_MAX {
            true => Ok(()),
            false => Err(Failure::ConsolidationTooLarge),
        }
    }
}

impl Run {
    async fn page(&self, filter: &str, after: Option<MemoryHash>) -> Result<Page, Failure> {
        let step = self.step()?;
        let query = PageQuery {
            filter,
            after,
            limit: LIST_LIMIT_MAX,
            with_embedding: true,
        };
        let (reading, mut positions) = (step.reading(), Positions::default());
        let page = self.services.page(&reading, &query, &mut positions).await?;
        let fits =
            |it: &v1::Memory| [0, self.config.dimension].contains(&(it.embedding.len() as u32));
        match page.memories.iter().all(fits) {
            true => Ok(page),
            false => Err(interrupted("the space is changing its model")),
        }
    }

    fn age_millis(&self, memory: &v1::Memory) -> u64 {
        let now_millis = self.services.base.seams().clock.wall_millis();
        now_millis.saturating_sub(memory.updated_millis.unsigned_abs())
    }

    /// Begins the survey anew.
    pub(super) async fn list_semantics(&mut self, survey: &mut Survey) -> Result<(), Failure> {
        *survey = Survey::default();
        self.homes.clear();
        self.report.across_scopes.clear();
        let (mut filter, mut after) = (semantic_filter(), None);
        if let Some(scope) = &self.scope {
            filter = format!("{} and {filter}", Filter::of_scope(scope));
        }
        loop {
            let page = self.page(&filter, after).await?;
            for memory in &page.memories {
                self.take_semantic(memory, survey)?;
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn take_semantic(&mut self, memory: &v1::Memory, survey: &mut Survey) -> Result<(), Failure> {
        let Some(record) = record_of(memory) else {
            return Ok(());
        };
        let id = input::memory_id("a semantic memory's id", &memory.id)?;
        let is_of_series = record.series == self.rules.series();
        let crosses_scopes = record.crosses_scopes(&memory.id);
        if memory.validity().to.is_some() || crosses_scopes {
            self.ended.insert(id.clone());
        }
        if crosses_scopes && self.report.across_scopes.len() < ACROSS_SCOPES_MAX {
            self.report.across_scopes.push(memory.id.clone());
        }
        if record.within == self.rules.within {
            let owner = owner_of(memory, &record.within);
            if let Some(source) = record.source_of(owner.as_ref(), &memory.content) {
                let marks = record
                    .quoted
                    .clone()
                    .unwrap_or((source.id.clone(), Values::new()));
                survey.quoted.insert(source.id.hash(), marks.1);
            }
            for Member { id, digest, .. } in &record.settled {
                let labels = record.labels.get(id).cloned().unwrap_or_default();
                (survey.listed.entry(id.hash()).or_default()).push((*digest, labels));
            }
        }
        let vector = if is_of_series && !self.ended.contains(&id) {
            &memory.embedding[..]
        } else {
            &[]
        };
        survey.count(&id, vector.len())?;
        for member in record.members() {
            survey.count(&member.id, 0)?;
        }
        self.note_homes(&id, &record);
        let stored = Stored {
            version: memory.version,
            unsettled: (!record.staged.is_empty()).then(|| record.clone()),
            is_ours: is_of_series || self.age_millis(memory) > STAGED_KEPT_MILLIS,
        };
        survey.stored.insert(id.clone(), stored);
        // What an earlier release has staged across scopes is taken back, and not settled.
        if !crosses_scopes {
            survey.semantics.push(Semantic::new(id, record, vector));
        }
        Ok(())
    }

    /// A group that was made without this `within` may mix owners, so its episodes are grouped again. So are those of
    /// a group across scopes.
    pub(super) fn note_homes(&mut self, id: &MemoryId, record: &Record) {
        if record.within == self.rules.within && !record.crosses_scopes(id.as_str()) {
            let home = |it: &Member| ((it.id.hash(), it.digest), id.clone());
            self.homes.extend(record.settled.iter().map(home));
        }
    }

    pub(super) async fn list_episodes(&mut self, survey: &mut Survey) -> Result<(), Failure> {
        let mut after = None;
        loop {
            let page = self.page(&self.rules.filter, after).await?;
            for memory in page.memories.iter().filter(|it| !is_derived(it)) {
                match self.take_episode(memory, survey)? {
                    true => self.report.episodes += 1,
                    false => self.report.skipped += 1,
                }
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    /// Catches up with the changes that their writes have not followed, and surveys again.
    pub(super) async fn follow_changed(&mut self, survey: &mut Survey) -> Result<(), Failure> {
        for part in Vec::from_iter(std::mem::take(&mut survey.changed)).chunks(LIST_LIMIT_MAX) {
            let touched = Touched {
                written: part.iter().cloned().collect(),
                ..Touched::default()
            };
            let step = self.step()?;
            self.may_have_written = true;
            (self
                .services
                .follow(&step.reading(), touched, &mut self.positions))
            .await?;
        }
        (self.report.episodes, self.report.skipped) = (0, 0);
        self.list_semantics(survey).await?;
        self.list_episodes(survey).await
    }

    /// False if it cannot be consolidated.
    fn take_episode(&self, memory: &v1::Memory, survey: &mut Survey) -> Result<bool, Failure> {
        let (within, vector) = (&self.rules.within, &memory.embedding);
        let (owner, member) = (owner_of(memory, within), member_of(memory, within)?);
        let (hash, expires) = (member.id.hash(), memory.expires_at_millis.is_some());
        let now = (member.digest, memory.labels.iter().cloned().collect());
        let mut listed = survey.listed.get(&hash).into_iter().flatten();
        let is_misquoted = survey
            .quoted
            .get(&hash)
            .is_some_and(|it| *it != marks_of(memory));
        if is_misquoted || listed.any(|it| *it != now || expires) {
            survey.changed.insert(memory.id.clone());
        }
        // A semantic memory would keep the text of an episode beyond its expiry or its validity.
        if expires
            || memory.validity() != Default::default()
            || memory.content.len() > EPISODE_BYTES_MAX
            || owner.is_none() && !within.is_empty()
        {
            return Ok(false);
        }
        let scope = self.rules.scope(owner.as_ref());
        let Some(episode) = Episode::new(member.clone(), scope, vector) else {
            return Ok(false);
        };
        if !self.homes.contains_key(&(member.id.hash(), member.digest)) {
            survey.count(&member.id, vector.len())?;
            survey.free.push(episode);
        }
        let age = self.rules.forgetting.map(|it| it.older_than_millis);
        if age.is_some_and(|age| self.age_millis(memory) >= age)
            && !is_part_of_document(memory)
            && memory.message_marks().is_none()
        {
            survey.count(&member.id, 0)?;
            survey.old.push((member, memory.version));
        }
        Ok(true)
    }
}

fn is_derived(memory: &v1::Memory) -> bool {
    let is_derived = |label: &String| label == SEMANTIC_LABEL || label == NAME_LABEL;
    is_semantic_id(&memory.id) || memory.labels.iter().any(is_derived)
}
