//! Bulk load: the records of all files, in one stream, into a space that nobody has written to.
//!
//! What must hold: nothing is kept of a load whose lines did not all arrive; what is not known to be
//! filled can be filled by the same lines under the same id, which every failure names.

use std::time::Duration;

use engram_client::types::bulk_load_progress::Phase;
use engram_client::types::{BulkLoadProgress, BulkLoadedPartition};
use engram_client::{BulkLoad, Outcome, SpaceClient};
use indicatif::ProgressBar;

use super::ends::EndsRule;
use super::load::{Findings, IN_FLIGHT_DEFAULT, Input, Loader, OnError, Rules, holds_schemas};
use super::rejects::Rejects;
use crate::formats::error::LoadError;
use crate::formats::jsonl::Embeddings;
use crate::terminal::progress::Progress;
use engram_seams::Seams;

/// How to fill a space.
pub struct Filler {
    pub space: SpaceClient,
    pub embeddings: Embeddings,
    pub on_error: OnError,
    pub progress: Progress,
    pub seams: Seams,
    /// Drawn for a new load; that of an earlier one completes it.
    pub load: [u8; 16],
}

/// What was loaded, and in what time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filled {
    pub memories: u64,
    pub edges: u64,
    pub time: Duration,
    /// Until the node had all lines.
    pub reading_time: Duration,
}

/// The name of a load, as `--load` takes it.
#[must_use]
pub fn name_of(load: [u8; 16]) -> String {
    uuid::Uuid::from_bytes(load).to_string()
}

impl Filler {
    /// # Errors
    /// See [`LoadError`].
    pub async fn fill(&self, input: Input, rejects: &mut Rejects) -> Result<Filled, LoadError> {
        let loader = Loader {
            space: self.space.clone(),
            embeddings: self.embeddings,
            on_error: self.on_error,
            in_flight: IN_FLIGHT_DEFAULT,
            progress: self.progress,
            seams: self.seams.clone(),
        };
        let filled = loader.fill(self.load, vec![input], EndsRule::Ignore, rejects);
        Ok(filled.await?.0)
    }
}

impl Loader {
    /// Sends the inputs as the bulk load `id`.
    pub(crate) async fn fill(
        &self,
        id: [u8; 16],
        mut inputs: Vec<Input>,
        missing_ends: EndsRule,
        rejects: &mut Rejects,
    ) -> Result<(Filled, Findings), LoadError> {
        let started = self.seams.clock.monotonic();
        let mut load = self.space.bulk_load(id).await?;
        let mut schemas = 0;
        for input in &mut inputs {
            input.embeddings = None;
            if let Some(source) = input.memories.as_mut().filter(|it| holds_schemas(it)) {
                schemas += source.count()?;
            }
        }
        let rules = Rules {
            missing_ends,
            ..Rules::default()
        };
        let (_, findings) = self.send(inputs, &rules, Some(&mut load), rejects).await?;
        let reading_time = self.seams.clock.monotonic() - started;
        let done = self.commit(id, load).await?;
        let filled = Filled {
            memories: done.memories.saturating_sub(schemas),
            edges: done.edges,
            time: self.seams.clock.monotonic() - started,
            reading_time,
        };
        Ok((filled, findings))
    }

    async fn commit(&self, id: [u8; 16], load: BulkLoad) -> Result<BulkLoadProgress, LoadError> {
        let mut stage = Stage::new(self.progress);
        let finished = load.finish(|progress| stage.show(progress)).await;
        let done = finished.map_err(|error| match error.outcome {
            Outcome::Unknown => LoadError::Interrupted {
                load: name_of(id),
                error: Box::new(error),
            },
            Outcome::Applied | Outcome::NotApplied => LoadError::Client { error },
        })?;
        let open = |partition: &&BulkLoadedPartition| !partition.failure.is_empty();
        let failed: Vec<_> = done.partitions.iter().filter(open).collect();
        match failed.first() {
            None => Ok(done),
            Some(first) => Err(LoadError::Partly {
                load: name_of(id),
                failed: failed.len(),
                partitions: done.partitions.len(),
                reason: first.failure.clone(),
            }),
        }
    }
}

/// The node's phase, with a bar of its own.
pub(super) struct Stage {
    progress: Progress,
    phase: Phase,
    bar: ProgressBar,
}

impl Stage {
    pub fn new(progress: Progress) -> Self {
        Self {
            progress,
            phase: Phase::Reading,
            bar: ProgressBar::hidden(),
        }
    }

    pub fn show(&mut self, progress: &BulkLoadProgress) {
        if progress.phase() != self.phase {
            self.phase = progress.phase();
            self.bar.finish();
            self.bar = match self.phase {
                Phase::Writing => self.progress.bar("writing", Some(0)),
                Phase::Copying => self.progress.bar("copying", Some(0)),
                Phase::Committing => self.progress.bar("committing", Some(0)),
                Phase::Unspecified | Phase::Reading | Phase::Done => ProgressBar::hidden(),
            };
        }
        self.bar.set_length(progress.total);
        self.bar.set_position(progress.done);
    }
}
