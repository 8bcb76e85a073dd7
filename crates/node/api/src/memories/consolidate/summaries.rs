//! The contents that a caller supplies for semantic memories.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use engram_core::command::{Op, Update};
use engram_core::limits::EPISODE_BYTES_MAX;

use super::Run;
use super::stored::record_of;
use crate::base::failure::{Failure, InputError};
use crate::base::input;

/// Summaries in one request.
const SUMMARIES_MAX: usize = 4_096;
const SUMMARIES_PER_STEP: usize = 128;

pub(super) fn checked(
    given: HashMap<String, String>,
) -> Result<BTreeMap<String, String>, InputError> {
    input::at_most("the summaries", "summaries", given.len(), SUMMARIES_MAX)?;
    let summaries = BTreeMap::from_iter(given);
    for (id, summary) in &summaries {
        input::memory_id("the id of a summary", id)?;
        input::at_most("a summary", "bytes", summary.len(), EPISODE_BYTES_MAX)?;
        if summary.trim().is_empty() {
            return Err(InputError::Missing("the text of a summary"));
        }
    }
    Ok(summaries)
}

impl Run {
    pub(super) async fn summarize(&mut self) -> Result<(), Failure> {
        let summaries = Vec::from_iter(std::mem::take(&mut self.summaries));
        // A dry run has not stored its new semantic memories.
        let planned = self.homes.values().filter(|_| self.dry_run);
        let planned = BTreeSet::from_iter(planned.map(ToString::to_string));
        for part in summaries.chunks(SUMMARIES_PER_STEP) {
            let (step, mut ops) = (self.step()?, Vec::new());
            let ids = part.iter().map(|(id, _)| id.clone()).collect();
            let stored = self.services.stored_in_parts(&step.reading(), ids).await?;
            for (id, summary) in part {
                let is_settled = |it: &_| record_of(it).is_some_and(|it| !it.settled.is_empty());
                let memory = match stored.get(id).filter(|it| is_settled(it)) {
                    Some(memory) if memory.content == *summary => continue,
                    Some(memory) => memory,
                    None if planned.contains(id) => {
                        self.report.summarized += 1;
                        continue;
                    }
                    None => {
                        self.report.unused_summaries.push(id.clone());
                        continue;
                    }
                };
                let mut update = Update::new(input::memory_id("the id of a summary", id)?);
                update.expected = input::expected(Some(memory.version));
                update.content = Some(summary.clone());
                if !memory.embedding.is_empty() {
                    // Otherwise the space's embedder would replace the centroid.
                    let centroid = input::embedding(&self.config, memory.embedding.clone(), "")?;
                    update.embedding = Some(Some(centroid));
                    update
                        .embedding_model
                        .clone_from(&self.config.embedding_model);
                }
                ops.push(Op::Update(update));
            }
            self.report.summarized += ops.len() as u64;
            self.write(&step, ops).await?;
        }
        Ok(())
    }
}
