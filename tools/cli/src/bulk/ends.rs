//! Finds the associations of an import whose source or target memory does not exist.

use std::collections::BTreeSet;

use engram_client::{SpaceClient, types as v1};
use serde::Serialize;

use super::batches::Batch;
use super::items::{IdKey, Items, Keys, id_key};
use super::load::OnError;
use crate::formats::error::LoadError;
use crate::formats::record::Times;

/// Ids that are cached as existing. Beyond this number the server is asked each time.
const CACHED_IDS_MAX: usize = 3_500_000;

/// What to do with an association that has a missing end.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum EndsRule {
    /// Store it without checking.
    #[default]
    Ignore,
    /// Store it and count it, unless it has properties and its source is missing.
    Count,
    Reject,
}

/// The associations that have a missing end.
#[derive(Debug, Default)]
pub(crate) struct MissingEnds {
    pub count: u64,
    pub first: Option<MissingEnd>,
    /// Why some associations were stored without a check.
    pub unchecked: Option<String>,
}

#[derive(Debug, Serialize)]
pub(crate) struct MissingEnd {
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
    /// A bulk load passes no space: that is empty, and the server limits the size of the load.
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
    pub fn add_new(&mut self, ids: &[IdKey]) -> bool {
        ids.iter().all(|id| self.existing.insert(*id))
    }

    /// The number of memories that are known to exist.
    pub fn known(&self) -> usize {
        self.existing.len()
    }

    /// Empty memories for the ends that are not known to exist. They count as existing from now on.
    pub fn take_unknown(&mut self, items: &Items) -> Vec<v1::Memory> {
        let unknown = self.unknown(items);
        self.add(unknown.iter().map(|id| id_key(id)));
        let empty = |id| v1::Memory {
            id,
            ..Default::default()
        };
        unknown.into_iter().map(empty).collect()
    }

    fn unknown(&self, items: &Items) -> BTreeSet<String> {
        let mut unknown = BTreeSet::new();
        for head in items.heads() {
            for (side, key) in head.ends.iter().flatten().enumerate() {
                if !self.existing.contains(key) {
                    unknown.extend(items.edge(head).map(|it| [it.from, it.to][side].to_owned()));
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
        let absent = match self.absent(&batch.items).await {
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
        for (position, head) in batch.items.heads().iter().enumerate() {
            let Some(edge) = batch.items.edge(head) else {
                continue;
            };
            let Some(id) = absent.get(edge.from).or_else(|| absent.get(edge.to)) else {
                continue;
            };
            // No read lists the associations of a missing source, so a later import would overwrite these properties.
            // The files of an export, whose records have timestamps, may come in any order.
            let is_exposed =
                id == edge.from && !edge.properties.0.is_empty() && head.times == Times::NONE;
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
                line: batch.origins.get(position).map_or(0, |origin| origin.line),
                id: id.clone(),
            });
        }
        if !refusals.is_empty() {
            batch.refuse("MISSING_END", refusals.into_iter());
            if on_error == OnError::Stop {
                batch.stop_at_first_refusal();
            }
        }
        Ok(())
    }

    async fn absent(&mut self, items: &Items) -> Result<BTreeSet<String>, engram_client::Error> {
        let unknown = self.unknown(items);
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
