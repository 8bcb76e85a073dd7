//! One pass over the files of an import: their batches go on one stream, and refused lines are reported.
//!
//! What must hold: memory is bounded by the batches in flight and those that wait for their turn.

use std::collections::VecDeque;
use std::ops::Range;

use engram_client::types::load_progress::Phase;
use engram_client::{BatchReport, Importer, Outcome, Records, types as v1};
use engram_types::model::HashSlot;
use indicatif::ProgressBar;

use super::batch::{Batch, Head, Keys};
use super::batches::{Batches, Parser};
use super::ends::Ends;
use super::input::Input;
use super::load::{Findings, Loaded, Loader, OnError, Rules};
use super::rejects::{Reject, Rejects};
use super::timed::Timed;
use crate::formats::error::{LoadError, io_error};
use crate::formats::records::{Kind, Times};

/// Memories in a direct import. The importer keeps a key of each, which takes 544 MiB for this many.
const DIRECT_MEMORIES_MAX: usize = 29_000_000;
/// Distinct associations in one `import --replace`. Each takes up to 40 bytes of memory.
const REPLACED_EDGES_MAX: usize = 50_000_000;

/// The result of a pass that has reached its end.
pub(super) struct Stored {
    pub loaded: Loaded,
    pub findings: Findings,
    /// What became of each partition, if the node has held the records.
    pub partitions: Vec<v1::LoadPartition>,
}

pub(super) struct Pass<'a> {
    loader: &'a Loader,
    rules: &'a Rules,
    importer: Importer,
    /// Present if a load has stored the records of all hash slots but these.
    only: Option<Vec<Range<u32>>>,
    rejects: &'a mut Rejects,
    ends: Ends,
    timed: Timed,
    /// The associations that were replaced so far. Their later lines add evidence.
    replaced: Keys,
    findings: Findings,
    /// The current source, its progress, and how many of its records are stored.
    file: String,
    bar: ProgressBar,
    stored: u64,
    /// The unanswered batches, in order. `None` stands for one that creates ends.
    sent: VecDeque<Option<Batch>>,
    /// The first refused line, when lines may not be skipped.
    stopped: Option<Reject>,
}

impl<'a> Pass<'a> {
    pub fn new(
        loader: &'a Loader,
        rules: &'a Rules,
        (importer, only): (Importer, Option<Vec<Range<u32>>>),
        rejects: &'a mut Rejects,
    ) -> Self {
        // The pass after a load must reject what that did, whatever others have written since. Otherwise
        // it would count a line as stored that neither has sent.
        let asks_space = !importer.is_held() && only.is_none();
        Self {
            loader,
            rules,
            importer,
            only,
            rejects,
            ends: Ends::new(rules.missing_ends, asks_space.then(|| loader.space.clone())),
            timed: Timed::new(loader.embeddings, loader.seams.clock.wall_millis()),
            replaced: Keys::default(),
            findings: Findings::default(),
            file: String::new(),
            bar: ProgressBar::hidden(),
            stored: 0,
            sent: VecDeque::new(),
            stopped: None,
        }
    }

    /// The inputs were checked.
    pub async fn run(mut self, inputs: &[Input]) -> Result<Stored, LoadError> {
        let (clock, mut loaded) = (&self.loader.seams.clock, Loaded::default());
        for input in inputs {
            let (what, count, time) = match input.source.kind {
                Kind::Memories => ("memories", &mut loaded.memories, &mut loaded.memories_time),
                Kind::Edges => ("edges", &mut loaded.edges, &mut loaded.edges_time),
            };
            let started = clock.monotonic();
            self.send_input(input.clone(), what).await?;
            *count += if input.holds_schemas() {
                0
            } else {
                self.stored
            };
            *time += clock.monotonic() - started;
        }
        let started = clock.monotonic();
        let partitions = self.commit().await?;
        match loaded.edges {
            0 => loaded.memories_time += clock.monotonic() - started,
            _ => loaded.edges_time += clock.monotonic() - started,
        }
        let mut findings = self.findings;
        loaded.memories += findings.ends_created;
        (findings.ends, findings.truncated) = (self.ends.into_missing(), self.importer.truncated());
        Ok(Stored {
            loaded,
            findings,
            partitions,
        })
    }

    /// Shows each phase of the node with a bar of its own.
    async fn commit(&mut self) -> Result<Vec<v1::LoadPartition>, engram_client::Error> {
        let (bars, mut phase, mut bar) =
            (self.loader.progress, Phase::Reading, ProgressBar::hidden());
        let show = |progress: &v1::LoadProgress| {
            if std::mem::replace(&mut phase, progress.phase()) != phase {
                bar.finish();
                bar = match phase {
                    Phase::Writing => bars("writing", Some(0)),
                    Phase::Copying => bars("copying", Some(0)),
                    Phase::Committing => bars("committing", Some(0)),
                    Phase::Unspecified | Phase::Reading | Phase::Done => ProgressBar::hidden(),
                };
            }
            bar.set_length(progress.total);
            bar.set_position(progress.done);
        };
        self.importer.commit(show).await
    }

    /// Sends all batches of an input, and waits for their answers.
    async fn send_input(&mut self, mut input: Input, what: &'static str) -> Result<(), LoadError> {
        let (lines, creates_ends) = (input.source.count()?, input.source.creates_ends);
        (self.file, self.stored) = (input.source.name.clone(), 0);
        self.bar = (self.loader.progress)(what, Some(lines));
        (self.findings.empty_files).extend((lines == 0).then(|| self.file.clone()));
        let is_held = self.importer.is_held();
        let parser = Parser {
            embeddings: self.loader.embeddings,
            model: self.rules.embedding_model.clone(),
            embeds: self.rules.has_embedder && !self.rules.keep_times && !is_held,
            on_error: self.loader.on_error,
        };
        let mut batches = parser.start(input, &self.loader.seams);
        let sent = self.send_all(&mut batches, creates_ends).await;
        batches.close().await;
        let stored = if is_held { 0 } else { self.importer.stored() };
        sent.map_err(|error| after_storing(error, stored))?;
        self.bar.finish();
        self.rejects.flush()?;
        self.stopped.take().map_or(Ok(()), |it| Err(it.into()))
    }

    async fn send_all(
        &mut self,
        batches: &mut Batches,
        creates_ends: bool,
    ) -> Result<(), LoadError> {
        loop {
            let mut batch = match batches.next().await {
                Ok(batch) => batch,
                Err(error) => return self.drain().await.and(Err(error)),
            };
            match creates_ends {
                true => self.create_ends(&batch).await?,
                false => {
                    (self
                        .ends
                        .check(&self.file, &mut batch, self.loader.on_error))
                    .await?
                }
            }
            self.note(&mut batch)?;
            batch.is_last |= self.stopped.is_some();
            let is_last = batch.is_last;
            self.send(batch).await?;
            if is_last || self.stopped.is_some() {
                return self.drain().await;
            }
        }
    }

    /// Counts what a batch has, and takes out the records that are not to be sent.
    fn note(&mut self, batch: &mut Batch) -> Result<(), LoadError> {
        let findings = &mut self.findings;
        findings.gaps.note(&self.file, batch);
        let untimed = batch.heads.iter().filter(|it| it.times == Times::default());
        let untimed = untimed.count() as u64;
        match self.rules.keep_times {
            true => findings.untimed += untimed,
            false => findings.dropped_times += batch.heads.len() as u64 - untimed,
        }
        if self.rules.keep_times && self.rules.has_embedder {
            findings.unembedded += batch.without_embedding as u64;
        }
        if let Some(slots) = &self.only {
            self.ends.add(batch.memory_keys());
            let loaded = batch.retain(|id| {
                let slot = u32::from(HashSlot::of(id).0);
                slots.iter().any(|range| range.contains(&slot))
            });
            self.stored += loaded;
            self.bar.inc(loaded);
        }
        self.bar.inc(batch.refused.len() as u64);
        batch.refused.drain(..).try_for_each(|it| self.reject(it))
    }

    async fn send(&mut self, mut batch: Batch) -> Result<(), LoadError> {
        let records = if self.rules.keep_times {
            let chunk;
            (chunk, batch) = self.timed.chunk(batch).map_err(|it| self.failed(it))?;
            Records::CheckedChunk(chunk.into())
        } else {
            let replaces = |it: &Head| self.rules.replace && it.ends.is_some();
            let rows = batch.packed(|it| replaces(it) && self.replaced.insert(it.key));
            Records::Rows(rows.into())
        };
        if batch.heads.is_empty() {
            return Ok(());
        }
        if self.replaced.len() > REPLACED_EDGES_MAX {
            return Err(self.failed(format!(
                "one import replaces at most {REPLACED_EDGES_MAX} associations; split the file, and \
                 keep the lines of each association together"
            )));
        }
        if self.importer.is_held() {
            // The node would notice a repeat only at the end, and leave unused tables on its disk.
            if !self.ends.add_new(batch.memory_keys()) || self.ends.known() > DIRECT_MEMORIES_MAX {
                return Err(self.failed("a memory comes twice, or there are too many"));
            }
        } else if self.must_wait(&batch) {
            self.drain().await?;
        }
        self.sent.push_back(Some(batch));
        let reports = self.importer.send_records(records).await?;
        self.report(reports)
    }

    /// Batches under way have no order among each other. Of two lines for one memory or one property the later counts,
    /// and evidence must not arrive before the line that replaces its association.
    fn must_wait(&self, batch: &Batch) -> bool {
        let has_order = |it: &&Head| it.ends.is_none() || it.has_properties || self.rules.replace;
        let keys = Keys::from_iter(batch.heads.iter().filter(has_order).map(|it| it.key));
        let mut under_way = self.sent.iter().flatten().flat_map(|it| &it.heads);
        !keys.is_empty() && under_way.any(|it| keys.contains(&it.key))
    }

    async fn create_ends(&mut self, batch: &Batch) -> Result<(), LoadError> {
        let ends = self.ends.take_unknown(batch);
        if ends.heads.is_empty() {
            return Ok(());
        }
        let is_held = self.importer.is_held();
        let records = match is_held {
            true => Records::Rows(ends.packed(|_| false).into()),
            // Restores are the writes that leave an existing memory alone, also one that has just been stored.
            false => Records::Chunk(
                self.timed
                    .memories(&ends)
                    .map_err(|it| self.failed(it))?
                    .into(),
            ),
        };
        self.sent.push_back(None);
        let mut reports = self.importer.send_records(records).await?;
        // A repeated import leaves out the associations that are stored, and would not create their ends.
        if !is_held {
            reports.extend(self.importer.finish().await?);
        }
        self.report(reports)
    }

    /// Waits for the answers to all batches under way.
    async fn drain(&mut self) -> Result<(), LoadError> {
        let reports = self.importer.finish().await?;
        self.report(reports)
    }

    fn report(&mut self, reports: Vec<BatchReport>) -> Result<(), LoadError> {
        for report in reports {
            let Some(batch) = self.sent.pop_front().flatten() else {
                self.findings.ends_created += report.memories;
                if let Some(v1::ImportReject { reason, .. }) = report.rejected.first() {
                    return Err(
                        self.failed(format!("cannot create the end of an association: {reason}"))
                    );
                }
                continue;
            };
            self.bar.inc(batch.heads.len() as u64);
            self.stored += report.memories + report.edges;
            self.findings.present += report.present;
            // After a rejection the server is asked about these ids instead.
            if report.rejected.is_empty() && !self.importer.is_held() {
                self.ends.add(batch.memory_keys());
            }
            for it in report.rejected {
                self.reject(batch.reject(it.position as usize, it.code, it.reason))?;
            }
        }
        Ok(())
    }

    fn reject(&mut self, mut reject: Reject) -> Result<(), LoadError> {
        reject.file.clone_from(&self.file);
        if self.loader.on_error == OnError::Stop {
            self.stopped.get_or_insert_with(|| reject.clone());
        }
        self.rejects.add(reject)
    }

    fn failed(&self, reason: impl std::fmt::Display) -> LoadError {
        io_error(&self.file)(std::io::Error::other(reason.to_string()))
    }
}

/// Adds to an error in the middle of an input that the import was stored in part.
fn after_storing(error: LoadError, stored: u64) -> LoadError {
    let (file, cause) = match error {
        LoadError::Io { file, error } if stored > 0 => (file, error.to_string()),
        LoadError::Npy { file, error } if stored > 0 => (file, error.to_string()),
        LoadError::Client { mut error } if stored > 0 => {
            error.outcome = Outcome::Unknown;
            error.message += &format!("; at least {stored} records were stored before this error");
            return error.into();
        }
        other => return other,
    };
    let message = format!("{cause}; {stored} records were stored before this error");
    let error = std::io::Error::other(message);
    LoadError::Io { file, error }
}
