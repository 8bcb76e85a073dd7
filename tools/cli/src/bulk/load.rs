//! Loading files: lines become batches, batches are sent through the log or in a bulk load, and
//! refused lines are reported.
//!
//! What must hold: memory is bounded by the batches in flight and those that wait for their turn.

use std::collections::VecDeque;
use std::io::{BufReader, Read};
use std::path::Path;
use std::time::Duration;

use engram_client::{BatchReport, BulkLoad, Importer, Outcome, Records, SpaceClient};
use indicatif::ProgressBar;

use super::batches::{Batch, Batches, Origin, Origins, Parser, Refused};
use super::direct::{DIRECT_MEMORIES_MAX, Way};
use super::edge_writes::{Replaced, writes};
use super::ends::{Ends, EndsRule, MissingEnds};
use super::gaps::Gaps;
use super::items::{IdKey, Keys};
use super::rejects::{Reject, Rejects};
use super::timed::Timed;
pub use crate::formats::error::LoadError;
use crate::formats::error::io_error;
use crate::formats::jsonl::Embeddings;
use crate::formats::npy::{NpyError, NpyReader};
use crate::formats::record::Times;
use crate::formats::records::Kind;
pub use crate::formats::source::Source;
use crate::formats::source::{is_same, name_of};
use crate::terminal::progress::Progress;
use engram_seams::Seams;

/// Batches that may be unanswered, unless the caller says otherwise.
pub const IN_FLIGHT_DEFAULT: usize = 8;

/// Rows to load.
pub struct Rows {
    pub name: String,
    reader: NpyReader<Box<dyn Read + Send>>,
    /// From which the rows can be read again.
    source: Option<Box<Source>>,
}

/// What to load. Embeddings need memories.
#[derive(Default)]
pub struct Input {
    pub memories: Option<Source>,
    pub embeddings: Option<Rows>,
    pub edges: Option<Source>,
}

/// What to do with a line that is refused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum OnError {
    /// Write the record to the report and continue
    #[default]
    Skip,
    /// Stop at the first rejected record; records before it stay
    Stop,
}

/// What was loaded, and in what time.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Loaded {
    pub memories: u64,
    pub memories_time: Duration,
    pub edges: u64,
    pub edges_time: Duration,
}

/// Choices beyond those of [`Loader`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Rules {
    pub missing_ends: EndsRule,
    /// Store the timestamps of the records, and leave existing records unchanged.
    pub keep_times: bool,
    /// The first line of each association replaces what the space has of it.
    pub replace: bool,
    /// The embedding model of the space; empty if it has none.
    pub embedding_model: String,
    /// The space embeds the memories that bring no embedding.
    pub has_embedder: bool,
    pub way: Way,
}

/// What an import noticed beyond its counts.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    pub ends: MissingEnds,
    /// Records that were not stored because they exist and timestamps are kept.
    pub present: u64,
    /// Records whose timestamps were replaced by the time of the import.
    pub dropped_times: u64,
    pub empty_files: Vec<String>,
    /// Memories of which only the beginning is searched.
    pub truncated: u64,
    /// Memories that the space's embedder leaves without an embedding, because timestamps are kept.
    pub unembedded: u64,
    /// Empty memories that were stored because an association joins them.
    pub ends_created: u64,
    pub gaps: Gaps,
    /// Records that got the current time although timestamps are kept, because they have none.
    pub untimed: u64,
}

impl Rows {
    /// Opens a file or a pipe; `-` is standard input.
    ///
    /// # Errors
    /// When the file cannot be read or is not a `.npy` of embeddings.
    pub fn open(path: &Path) -> Result<Self, LoadError> {
        Self::new(Source::open(path)?)
    }

    /// # Errors
    /// When the bytes are not a `.npy` of embeddings.
    pub fn embedded(name: &str, bytes: &'static [u8]) -> Result<Self, LoadError> {
        Self::new(Source::embedded(name, bytes))
    }

    fn new(source: Source) -> Result<Self, LoadError> {
        let mut source = source.spooled()?;
        let name = source.name.clone();
        let again = source.duplicate().map(Box::new);
        let open = || -> Result<_, NpyError> {
            let length = source.length()?;
            let bytes: Box<dyn Read + Send> = Box::new(BufReader::new(source.into_bytes()?));
            let reader = NpyReader::new(bytes)?;
            reader.check_length(length)?;
            Ok(reader)
        };
        match open() {
            Ok(reader) => Ok(Self {
                name,
                reader,
                source: again,
            }),
            Err(error) => Err(LoadError::Npy { file: name, error }),
        }
    }

    #[must_use]
    pub fn dimension(&self) -> usize {
        self.reader.dimension()
    }

    /// The rows from their start. The two share a file position, so `self` must not be read afterwards.
    pub(super) fn reopened(&self) -> Result<Self, LoadError> {
        let source = self.source.as_ref().and_then(|it| it.duplicate());
        let failed = || io_error(&self.name)(std::io::Error::other("it cannot be opened again"));
        Self::new(source.ok_or_else(failed)?)
    }

    pub(super) fn next(&mut self) -> Result<Option<Vec<f32>>, LoadError> {
        self.reader.next_row().map_err(|error| LoadError::Npy {
            file: self.name.clone(),
            error,
        })
    }
}

impl Input {
    /// # Errors
    /// When a part cannot be opened.
    pub fn open(
        memories: Option<&Path>,
        embeddings: Option<&Path>,
        edges: Option<&Path>,
    ) -> Result<Self, LoadError> {
        let paths: Vec<&Path> = [memories, embeddings, edges]
            .into_iter()
            .flatten()
            .collect();
        for (position, path) in paths.iter().enumerate() {
            if !path.is_file() && paths[..position].iter().any(|other| is_same(path, other)) {
                let error = std::io::Error::other(
                    "a pipe can be read only once, but it is given for two inputs",
                );
                return Err(io_error(&name_of(path))(error));
            }
        }
        let open = |path| Source::open(path)?.spooled();
        Ok(Self {
            memories: memories.map(open).transpose()?,
            embeddings: embeddings.map(Rows::open).transpose()?,
            edges: edges.map(open).transpose()?,
        })
    }

    /// Finds damaged files, and rows that do not match the records, before anything is sent.
    pub(crate) fn check(&mut self) -> Result<(), LoadError> {
        for source in [&mut self.memories, &mut self.edges].into_iter().flatten() {
            source.count()?;
        }
        let Some(rows) = &self.embeddings else {
            return Ok(());
        };
        let (memories, lines) = match &mut self.memories {
            Some(source) => (source.name.clone(), source.count()?),
            None => ("(no memories file)".to_owned(), 0),
        };
        if rows.reader.rows() as u64 == lines {
            return Ok(());
        }
        Err(LoadError::RowCount {
            embeddings: rows.name.clone(),
            rows: rows.reader.rows(),
            memories,
            lines,
        })
    }

    pub(super) fn check_dimension(&self, expected: u32) -> Result<(), LoadError> {
        match &self.embeddings {
            Some(rows) if rows.dimension() != expected as usize => Err(LoadError::Dimension {
                embeddings: rows.name.clone(),
                actual: rows.dimension(),
                expected,
            }),
            _ => Ok(()),
        }
    }
}

/// Whether it is the file of an export whose records are sent as memories, but are none.
pub(super) fn holds_schemas(source: &Source) -> bool {
    Path::new(&source.name).ends_with(crate::formats::layout::SCHEMAS)
}

/// How to load.
pub struct Loader {
    pub space: SpaceClient,
    pub embeddings: Embeddings,
    pub on_error: OnError,
    pub in_flight: usize,
    pub progress: Progress,
    pub seams: Seams,
}

impl Loader {
    /// Loads memories, then associations.
    ///
    /// # Errors
    /// See [`LoadError`].
    pub async fn load(&self, input: Input, rejects: &mut Rejects) -> Result<Loaded, LoadError> {
        let loaded = self
            .load_all(vec![input], &Rules::default(), rejects)
            .await?;
        Ok(loaded.0)
    }

    /// Checks the inputs, and sends them through the log.
    pub(crate) async fn load_all(
        &self,
        mut inputs: Vec<Input>,
        rules: &Rules,
        rejects: &mut Rejects,
    ) -> Result<(Loaded, Findings), LoadError> {
        for input in &mut inputs {
            input.check_dimension(self.embeddings.dimension)?;
            input.check()?;
        }
        self.send(inputs, rules, None, rejects).await
    }

    /// Sends the memories of all inputs, then their associations, so that an end that arrives in
    /// the same import is not missing.
    pub(super) async fn send(
        &self,
        inputs: Vec<Input>,
        rules: &Rules,
        bulk: Option<&mut BulkLoad>,
        rejects: &mut Rejects,
    ) -> Result<(Loaded, Findings), LoadError> {
        // Without associations no end is looked up, and no id needs to be cached.
        let has_edges = inputs.iter().any(|input| input.edges.is_some());
        let rule = if has_edges {
            rules.missing_ends
        } else {
            EndsRule::Ignore
        };
        // A second pass must reject what the direct one did, whatever others have written since. Otherwise
        // it would count a line as stored that neither pass has sent.
        let asks_space = bulk.is_none() && rules.way == Way::Usual;
        let mut totals = Totals {
            ends: Ends::new(rule, asks_space.then(|| self.space.clone())),
            bulk,
            way: &rules.way,
            findings: Findings::default(),
            replaced: rules.replace.then(Replaced::default),
            stored: 0,
            rejects,
        };
        let mut loaded = Loaded::default();
        let (mut sources, mut edges) = (Vec::new(), Vec::new());
        for input in inputs {
            sources.extend(
                input
                    .memories
                    .map(|it| (Kind::Memories, it, input.embeddings)),
            );
            edges.extend(input.edges.map(|it| (Kind::Edges, it, None)));
        }
        sources.append(&mut edges);
        // An export is imported whole even if it breaks its own constraints, so these come last.
        sources.sort_by_key(|it| totals.bulk.is_none() && holds_schemas(&it.1));
        for (kind, mut source, rows) in sources {
            let (what, count, time) = match kind {
                Kind::Memories => ("memories", &mut loaded.memories, &mut loaded.memories_time),
                Kind::Edges => ("edges", &mut loaded.edges, &mut loaded.edges_time),
            };
            let (started, before) = (self.seams.clock.monotonic(), totals.stored);
            let is_uncounted = kind == Kind::Memories && holds_schemas(&source);
            let parser = Parser {
                kind,
                rows,
                embeddings: self.embeddings,
                model: rules.embedding_model.clone(),
                embeds: rules.has_embedder && !rules.keep_times && rules.way != Way::Direct,
                is_bulk: totals.bulk.is_some() && rules.way != Way::Direct,
                on_error: self.on_error,
            };
            let run = Run::new(self, rules, what, &mut source, &mut totals)?;
            Box::pin(run.through(parser.start(source, &self.seams))).await?;
            if is_uncounted {
                totals.stored = before;
            }
            *count += totals.stored - before;
            *time += self.seams.clock.monotonic() - started;
        }
        loaded.memories += totals.findings.ends_created;
        totals.findings.ends = totals.ends.into_missing();
        Ok((loaded, totals.findings))
    }
}

/// State that outlives one source.
struct Totals<'a> {
    ends: Ends,
    /// Takes the records in place of the log.
    bulk: Option<&'a mut BulkLoad>,
    way: &'a Way,
    findings: Findings,
    replaced: Option<Replaced>,
    stored: u64,
    rejects: &'a mut Rejects,
}

/// A batch without its answer.
#[derive(Default)]
struct Sent {
    origins: Origins,
    /// The ids of its memories, in order.
    ids: Vec<IdKey>,
}

/// One source on its way into the space.
struct Run<'a, 'b> {
    file: String,
    /// The size of the source and how much of it was read, from which a bulk load estimates its lines.
    bytes: u64,
    bytes_read: u64,
    lines: Option<u64>,
    importer: Importer,
    on_error: OnError,
    totals: &'a mut Totals<'b>,
    /// Present when timestamps are kept.
    timed: Option<Timed>,
    has_embedder: bool,
    /// Present when missing ends are created, with the time that they get.
    creator: Option<(Importer, Timed)>,
    bar: ProgressBar,
    /// The unanswered batches, in order.
    sent: VecDeque<Sent>,
    /// The records that `importer` has reported as stored.
    reported: u64,
    /// The first refused line, when lines may not be skipped.
    stopped: Option<Reject>,
}

impl<'a, 'b> Run<'a, 'b> {
    fn new(
        loader: &Loader,
        rules: &Rules,
        what: &'static str,
        source: &mut Source,
        totals: &'a mut Totals<'b>,
    ) -> Result<Self, LoadError> {
        let timed = || Timed::new(loader.embeddings, loader.seams.clock.wall_millis());
        let lines = match totals.bulk {
            Some(_) => source.known_count().or((source.bytes > 0).then_some(0)),
            None => Some(source.count()?),
        };
        Ok(Self {
            file: source.name.clone(),
            bytes: source.bytes,
            bytes_read: 0,
            lines,
            importer: loader.space.importer().in_flight(loader.in_flight),
            on_error: loader.on_error,
            totals,
            timed: rules.keep_times.then(timed),
            has_embedder: rules.has_embedder,
            creator: source
                .creates_ends
                .then(|| (loader.space.importer(), timed())),
            bar: loader.progress.bar(what, lines),
            sent: VecDeque::new(),
            reported: 0,
            stopped: None,
        })
    }

    /// Sends all batches and waits for their answers.
    async fn through(mut self, mut batches: Batches) -> Result<(), LoadError> {
        let sent = self.send_all(&mut batches).await;
        if *self.totals.way == Way::Direct {
            batches.close().await;
        }
        // The importer drops the reports that arrive just before an error.
        let unreported = self.importer.stored() - self.reported;
        let stored = self.totals.stored + self.totals.findings.ends_created + unreported;
        match self.totals.bulk {
            // A bulk load stores nothing before its end.
            Some(_) => sent?,
            None => sent.map_err(|error| after_storing(error, stored))?,
        }
        self.finish()
    }

    async fn send_all(&mut self, batches: &mut Batches) -> Result<(), LoadError> {
        loop {
            let batch = match batches.next().await {
                Ok(batch) => batch,
                Err(error) => {
                    self.drain().await?;
                    return Err(error);
                }
            };
            let is_last = batch.is_last;
            self.send(batch).await?;
            if is_last || self.stopped.is_some() {
                break;
            }
        }
        self.drain().await
    }

    async fn send(&mut self, mut batch: Batch) -> Result<(), LoadError> {
        if batch.is_source_empty {
            self.totals.findings.empty_files.push(self.file.clone());
        }
        if self.creator.is_some() {
            self.create_ends(&batch).await?;
        } else {
            let ends = &mut self.totals.ends;
            ends.check(&self.file, &mut batch, self.on_error).await?;
        }
        self.totals.findings.gaps.note(&self.file, &batch);
        let heads = batch.items.heads();
        let untimed = heads.iter().filter(|it| it.times == Times::NONE).count();
        match self.timed {
            Some(_) => self.totals.findings.untimed += untimed as u64,
            None => self.totals.findings.dropped_times += (heads.len() - untimed) as u64,
        }
        self.bytes_read += (batch.bytes + batch.origins.len() + batch.refused.len()) as u64;
        for refused in std::mem::take(&mut batch.refused) {
            self.bar.inc(1);
            self.reject(refused)?;
        }
        let way = self.totals.way;
        let loaded_before = way.drop_loaded(&mut batch, &mut self.totals.ends);
        self.totals.stored += loaded_before;
        self.bar.inc(loaded_before);
        if batch.origins.is_empty() && self.timed.is_none() {
            return Ok(());
        }
        let ids = Vec::from_iter(batch.items.memory_keys());
        let Some(load) = &mut self.totals.bulk else {
            return self.send_to_log(batch, ids).await;
        };
        if self.stopped.is_none() {
            let ends = &mut self.totals.ends;
            if *way != Way::Direct {
                ends.add(ids);
                let messages = batch.items.messages();
                load.send(messages.memories, messages.edges).await?;
            } else if ends.add_new(&ids) && ends.known() <= DIRECT_MEMORIES_MAX {
                load.send_packed(batch.items.into_packed()).await?;
            } else {
                // The node would notice a repeat only at the end, and leave unused tables on its disk.
                let error = std::io::Error::other("a memory comes twice, or there are too many");
                return Err(io_error(&self.file)(error));
            }
            self.totals.stored += batch.origins.len() as u64;
            self.bar.inc(batch.origins.len() as u64);
            // The lines to come are as long as those that were. A direct import has counted them.
            let done = self.bar.position();
            let all = match self.totals.way {
                Way::Direct => 0.0,
                Way::Usual | Way::Only(_) => {
                    done as f64 * self.bytes as f64 / self.bytes_read.max(1) as f64
                }
            };
            self.bar
                .set_length(done.max(self.lines.unwrap_or(0)).max(all as u64));
        }
        Ok(())
    }

    async fn send_to_log(&mut self, mut batch: Batch, ids: Vec<IdKey>) -> Result<(), LoadError> {
        // Batches under way have no order among each other, and of two lines with one id the later counts.
        let distinct: Keys = ids.iter().copied().collect();
        let mut under_way = self.sent.iter().flat_map(|sent| &sent.ids);
        if under_way.any(|id| distinct.contains(id)) {
            self.drain().await?;
        }
        let (records, origins) = if let Some(timed) = &mut self.timed {
            batch.is_last |= self.stopped.is_some();
            if self.has_embedder {
                self.totals.findings.unembedded += batch.without_embedding as u64;
            }
            let (chunk, origins) = timed
                .chunk(batch)
                .map_err(|bad| io_error(&self.file)(std::io::Error::other(bad)))?;
            if origins.is_empty() {
                return Ok(());
            }
            (Records::CheckedChunk(chunk.into()), origins)
        } else {
            (self.records(&batch).await?, batch.origins)
        };
        self.sent.push_back(Sent { origins, ids });
        let reports = self.importer.send_records(records).await?;
        self.report_all(reports)
    }

    async fn records(&mut self, batch: &Batch) -> Result<Records, LoadError> {
        let messages = batch.items.messages();
        if messages.edges.is_empty() {
            return Ok(Records::Memories(messages.memories));
        }
        if self.totals.replaced.is_none() && messages.properties.iter().all(|it| it.is_empty()) {
            return Ok(Records::Edges(messages.edges));
        }
        // An error must not lose the rejects of earlier batches.
        self.drain().await?;
        let (heads, replaced) = (batch.items.heads(), self.totals.replaced.as_mut());
        let edges = writes(messages.edges, &messages.properties, heads, replaced);
        edges.map(Records::EdgeWrites).map_err(io_error(&self.file))
    }

    /// Restores are the writes that leave an existing memory alone, also one that has just been stored.
    async fn create_ends(&mut self, batch: &Batch) -> Result<(), LoadError> {
        let memories = self.totals.ends.take_unknown(&batch.items);
        let Some((importer, timed)) = self.creator.as_mut().filter(|_| !memories.is_empty()) else {
            return Ok(());
        };
        if let Some(load) = &mut self.totals.bulk {
            self.totals.findings.ends_created += memories.len() as u64;
            return Ok(load.send(memories, Vec::new()).await?);
        }
        let failed = |reason: &str| {
            let error =
                std::io::Error::other(format!("cannot create the end of an association: {reason}"));
            io_error(&self.file)(error)
        };
        let chunk = timed
            .unless_present(memories)
            .map_err(|bad| failed(&bad.reason))?;
        let report = importer.store(Records::Chunk(chunk.into())).await?;
        self.totals.findings.ends_created += report.memories;
        let rejected = report.rejected.first();
        rejected.map_or(Ok(()), |it| Err(failed(&it.reason)))
    }

    /// Waits for the answers to all batches under way.
    async fn drain(&mut self) -> Result<(), LoadError> {
        let reports = self.importer.finish().await?;
        self.report_all(reports)
    }

    fn finish(self) -> Result<(), LoadError> {
        self.bar.finish();
        self.totals.findings.truncated += self.importer.truncated();
        let rejects = &mut *self.totals.rejects;
        rejects
            .flush()
            .map_err(io_error(&rejects.path().display().to_string()))?;
        self.stopped.map_or(Ok(()), |reject| Err(reject.into()))
    }

    fn report_all(&mut self, reports: Vec<BatchReport>) -> Result<(), LoadError> {
        for report in reports {
            self.reported += report.memories + report.edges;
            self.report(report)?;
        }
        Ok(())
    }

    fn report(&mut self, report: BatchReport) -> Result<(), LoadError> {
        let Sent { origins, ids } = self.sent.pop_front().unwrap_or_default();
        self.bar.inc(origins.len() as u64);
        self.totals.stored += report.memories + report.edges;
        self.totals.findings.present += report.present;
        // After a rejection the server is asked about these ids instead.
        if report.rejected.is_empty() {
            self.totals.ends.add(ids);
        }
        for refused in report.rejected {
            let origin = origins.get(refused.position as usize);
            let origin = origin.unwrap_or_else(|| Origin {
                line: 0,
                text: String::new(),
            });
            self.reject(Refused {
                origin,
                code: refused.code,
                reason: refused.reason,
            })?;
        }
        Ok(())
    }

    fn reject(&mut self, refused: Refused) -> Result<(), LoadError> {
        let reject = refused.in_file(&self.file);
        if self.on_error == OnError::Stop {
            self.stopped.get_or_insert_with(|| reject.clone());
        }
        let path = self.totals.rejects.path().display().to_string();
        self.totals.rejects.add(reject).map_err(io_error(&path))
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

impl Refused {
    pub(super) fn in_file(self, file: &str) -> Reject {
        Reject {
            file: file.to_owned(),
            line: self.origin.line,
            code: self.code,
            reason: self.reason,
            record: self.origin.text,
        }
    }
}

impl From<Reject> for LoadError {
    fn from(reject: Reject) -> Self {
        let Reject {
            file,
            line,
            code,
            reason,
            ..
        } = reject;
        Self::Stopped {
            file,
            line,
            code,
            reason,
        }
    }
}
