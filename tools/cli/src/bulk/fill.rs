//! Bulk load: the records of all files, in one stream, into a space that nobody has written to.
//!
//! What must hold: nothing is kept of a load whose lines did not all arrive; what is not known to be
//! filled can be filled by the same lines under the same id, which every failure names.

use std::time::Duration;

use engram_client::types::bulk_load_progress::Phase;
use engram_client::types::{BulkLoadProgress, BulkLoadedPartition};
use engram_client::{BulkLoad, Outcome, SpaceClient};
use indicatif::ProgressBar;

use super::batches::{Item, batches};
use super::ends::{Ends, id_key};
use super::load::{Findings, Input, OnError, Rules, edge, memory, report, unfinished};
use super::rejects::Rejects;
use crate::formats::error::{LoadError, io_error};
use crate::formats::jsonl::{BadLine, Embeddings, bad};
use crate::formats::source::Source;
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

/// The tables of a bulk load have no place for the properties of an association.
pub(super) fn plain_edge(line: &str, row: Option<Vec<f32>>) -> Result<Item, BadLine> {
    match edge(line, row)? {
        Item::Edge(_, properties, _) if !properties.is_empty() => Err(bad(
            "INVALID_PROPERTY",
            "a bulk load cannot store the properties of an association; import it without --bulk",
        )),
        item => Ok(item),
    }
}

impl Filler {
    /// # Errors
    /// See [`LoadError`].
    pub async fn fill(&self, input: Input, rejects: &mut Rejects) -> Result<Filled, LoadError> {
        let filled = self
            .fill_with(vec![input], &Rules::default(), rejects)
            .await?;
        Ok(filled.0)
    }

    pub(crate) async fn fill_with(
        &self,
        inputs: Vec<Input>,
        rules: &Rules,
        rejects: &mut Rejects,
    ) -> Result<(Filled, Findings), LoadError> {
        let started = self.seams.clock.monotonic();
        let mut load = self.space.bulk_load(self.load).await?;
        let mut ends = Ends::of_empty_space(rules.missing_ends);
        let mut findings = Findings::default();
        let (memories, edges): (Vec<_>, Vec<_>) =
            inputs.into_iter().map(|it| (it.memories, it.edges)).unzip();
        let mut schemas = 0;
        for mut source in memories.into_iter().flatten() {
            if super::load::holds_schemas(&source) {
                schemas += source.count()?;
            }
            let read = memory(self.embeddings, None);
            let checks = (&mut ends, &mut findings);
            self.send("memories", source, read, &mut load, checks, rejects)
                .await?;
        }
        for source in edges.into_iter().flatten() {
            let checks = (&mut ends, &mut findings);
            self.send("edges", source, plain_edge, &mut load, checks, rejects)
                .await?;
        }
        findings.ends = ends.into_missing();
        rejects
            .flush()
            .map_err(io_error(&rejects.path().display().to_string()))?;
        let reading_time = self.seams.clock.monotonic() - started;
        let done = self.finish(load).await?;
        let filled = Filled {
            memories: done.memories.saturating_sub(schemas),
            edges: done.edges,
            time: self.seams.clock.monotonic() - started,
            reading_time,
        };
        Ok((filled, findings))
    }

    async fn send(
        &self,
        what: &'static str,
        source: Source,
        read: impl Fn(&str, Option<Vec<f32>>) -> Result<Item, BadLine> + Send + 'static,
        load: &mut BulkLoad,
        (ends, findings): (&mut Ends, &mut Findings),
        rejects: &mut Rejects,
    ) -> Result<(), LoadError> {
        let (file, bytes) = (source.name.clone(), source.bytes);
        let (creates_ends, counts_repeats) = (source.creates_ends, source.conversion().is_some());
        let total = source.known_count().or((bytes > 0).then_some(0));
        let bar = self.progress.bar(what, total);
        let mut batches = batches(&self.seams, source, None, self.on_error, false, read);
        let mut bytes_read = 0;
        loop {
            let mut batch = batches.recv().await.ok_or_else(|| unfinished(&file))??;
            findings.note_empty_source(&file, &batch);
            ends.add(batch.memories.iter().map(|memory| id_key(&memory.id)));
            let created = match creates_ends {
                true => ends.take_unknown(&batch.edges),
                false => Vec::new(),
            };
            ends.check(&file, &mut batch, self.on_error).await?;
            if counts_repeats {
                findings.repeats.note(&file, &batch);
            }
            findings.gaps.note(&file, &batch);
            findings.note_dropped_times(&batch);
            let lines = (batch.origins.len() + batch.refused.len()) as u64;
            for refused in batch.refused {
                let reject = refused.in_file(&file);
                report(rejects, reject.clone())?;
                if self.on_error == OnError::Stop {
                    return Err(reject.into());
                }
            }
            if !created.is_empty() {
                findings.ends_created += created.len() as u64;
                load.send(created, Vec::new()).await?;
            }
            if !batch.origins.is_empty() {
                load.send(batch.memories, batch.edges).await?;
            }
            bytes_read += batch.bytes as u64 + lines;
            bar.inc(lines);
            // The lines to come are as long as those that were.
            let all = bar.position() as f64 * bytes as f64 / bytes_read.max(1) as f64;
            bar.set_length(bar.position().max(total.unwrap_or(0)).max(all as u64));
            if batch.is_last {
                bar.finish();
                return Ok(());
            }
        }
    }

    async fn finish(&self, load: BulkLoad) -> Result<BulkLoadProgress, LoadError> {
        let mut stage = Stage::new(self.progress);
        let finished = load.finish(|progress| stage.show(progress)).await;
        let done = finished.map_err(|error| match error.outcome {
            Outcome::Unknown => LoadError::Interrupted {
                load: name_of(self.load),
                error: Box::new(error),
            },
            Outcome::Applied | Outcome::NotApplied => LoadError::Client { error },
        })?;
        let open = |partition: &&BulkLoadedPartition| !partition.failure.is_empty();
        let failed: Vec<_> = done.partitions.iter().filter(open).collect();
        match failed.first() {
            None => Ok(done),
            Some(first) => Err(LoadError::Partly {
                load: name_of(self.load),
                failed: failed.len(),
                partitions: done.partitions.len(),
                reason: first.failure.clone(),
            }),
        }
    }
}

/// The node's phase, with a bar of its own.
struct Stage {
    progress: Progress,
    phase: Phase,
    bar: ProgressBar,
}

impl Stage {
    fn new(progress: Progress) -> Self {
        Self {
            progress,
            phase: Phase::Reading,
            bar: ProgressBar::hidden(),
        }
    }

    fn show(&mut self, progress: &BulkLoadProgress) {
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
