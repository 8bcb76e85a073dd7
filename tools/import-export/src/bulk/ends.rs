//! Finds the associations of an import whose source or target memory does not exist.

use std::collections::BTreeSet;

use engram_client::{SpaceClient, types as v1};
use engram_types::rows::{MemoryRow, PackedRow};
use serde::Serialize;

use super::batch::{Batch, IdKey, Keys, id_key};
use super::load::OnError;
use crate::formats::error::LoadError;
use crate::formats::records::Times;

/// Ids that are cached as existing. Beyond this number the server is asked each time.
const CACHED_IDS_MAX: usize = 3_500_000;

/// What to do with an association that has a missing end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum EndsRule {
    /// Store it without checking.
    #[default]
    Ignore,
    /// Store it and count it, unless it has properties and its source is missing.
    Count,
    Reject,
}

/// The associations that have a missing end.
#[derive(Debug, Default)]
pub struct MissingEnds {
    pub count: u64,
    pub first: Option<MissingEnd>,
    /// Why some associations were stored without a check.
    pub unchecked: Option<String>,
}

#[derive(Debug, Serialize)]
pub struct MissingEnd {
    pub file: String,
    pub line: u64,
    pub id: String,
}

pub(super) struct Ends {
    rule: EndsRule,
    /// `None` when the space was empty, so that `existing` is complete.
    space: Option<SpaceClient>,
    existing: Keys,
    missing: MissingEnds,
}

impl Ends {
    /// A direct import passes no space: that is empty, and the import limits its memories.
    pub fn new(rule: EndsRule, space: Option<SpaceClient>) -> Self {
        Self {
            rule,
            space,
            existing: Keys::default(),
            missing: MissingEnds::default(),
        }
    }

    /// Records that these memories exist.
    pub fn add(&mut self, ids: impl IntoIterator<Item = IdKey>) {
        let has_room = self.space.is_none() || self.existing.len() < CACHED_IDS_MAX;
        if self.rule != EndsRule::Ignore && has_room {
            self.existing.extend(ids);
        }
    }

    /// As [`Self::add`], under any rule. Stops and returns false at a memory that is known already.
    pub fn add_new(&mut self, mut ids: impl Iterator<Item = IdKey>) -> bool {
        ids.all(|id| self.existing.insert(id))
    }

    /// The number of memories that are known to exist.
    pub fn known(&self) -> usize {
        self.existing.len()
    }

    /// Empty memories for the ends that are not known to exist. They count as existing from now on.
    pub fn take_unknown(&mut self, batch: &Batch) -> Batch {
        let mut ends = Batch::default();
        for id in &self.unknown(batch) {
            let empty = MemoryRow {
                id,
                ..MemoryRow::default()
            };
            ends.add(&PackedRow::Memory(empty), Times::default(), 0, "");
        }
        self.add(ends.memory_keys());
        ends
    }

    fn unknown(&self, batch: &Batch) -> BTreeSet<String> {
        let mut unknown = BTreeSet::new();
        for head in &batch.heads {
            for (side, key) in head.ends.iter().flatten().enumerate() {
                if !self.existing.contains(key) {
                    unknown.extend(batch.edge(head).map(|it| [it.from, it.to][side].to_owned()));
                }
            }
        }
        unknown
    }

    /// Applies the rule to the associations of a batch.
    pub async fn check(
        &mut self,
        file: &str,
        batch: &mut Batch,
        on_error: OnError,
    ) -> Result<(), LoadError> {
        if self.rule == EndsRule::Ignore || self.missing.unchecked.is_some() {
            return Ok(());
        }
        let absent = match self.absent(batch).await {
            Ok(absent) if absent.is_empty() => return Ok(()),
            Ok(absent) => absent,
            Err(error) if self.rule == EndsRule::Reject => return Err(error.into()),
            // The count is advice: failing to take it must not fail the import.
            Err(error) => {
                self.missing.unchecked = Some(error.to_string());
                return Ok(());
            }
        };
        let mut refusals = Vec::new();
        for (position, head) in batch.heads.iter().enumerate() {
            let Some(edge) = batch.edge(head) else {
                continue;
            };
            let Some(id) = absent.get(edge.from).or_else(|| absent.get(edge.to)) else {
                continue;
            };
            // No read lists the associations of a missing source, so a later import would overwrite these properties.
            // The files of an export, whose records have timestamps, may come in any order.
            let is_exposed =
                id == edge.from && !edge.properties.0.is_empty() && head.times == Times::default();
            if self.rule == EndsRule::Reject {
                refusals.push((position, format!("memory {id:?} does not exist")));
            } else if is_exposed {
                let next = "import the memories with their associations or before them, or pass --create-ends";
                refusals.push((
                    position,
                    format!("the source {id:?} does not exist; {next}"),
                ));
                continue;
            }
            self.missing.count += 1;
            self.missing.first.get_or_insert_with(|| MissingEnd {
                file: file.to_owned(),
                line: head.line,
                id: id.clone(),
            });
        }
        if !refusals.is_empty() {
            batch.refuse("MISSING_END", refusals);
            if on_error == OnError::Stop {
                batch.stop_at_first_refusal();
            }
        }
        Ok(())
    }

    async fn absent(&mut self, batch: &Batch) -> Result<BTreeSet<String>, engram_client::Error> {
        let unknown = self.unknown(batch);
        let Some(space) = self.space.as_ref().filter(|_| !unknown.is_empty()) else {
            return Ok(unknown);
        };
        let unknown = Vec::from_iter(unknown);
        let absent = space
            .missing(&unknown, v1::Consistency::Linearizable)
            .await?;
        let absent = BTreeSet::from_iter(absent);
        let found = unknown.iter().filter(|id| !absent.contains(*id));
        self.add(found.map(|id| id_key(id)));
        Ok(absent)
    }

    pub fn into_missing(self) -> MissingEnds {
        self.missing
    }
}
