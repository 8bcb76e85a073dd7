//! From lines to batches, on a thread of its own, so that lines are read and checked while earlier
//! batches are on their way.
//!
//! Used by [`super::load`]. What must hold: a batch holds memories or edges, never both, so that an
//! item's position in it is that of its line in `origins`; row i of the embeddings belongs to line
//! i, so a refused line still consumes its row; memory is bounded by [`AHEAD_MAX`] batches; the last
//! batch says that it is the last, so that a thread that fails is not taken for the end of the source.

use engram_client::types as v1;
use engram_types::model::Values;
use tokio::sync::{mpsc, oneshot};

use super::load::{OnError, Rows};
use crate::formats::error::{LoadError, io_error};
use crate::formats::jsonl::{BadLine, EdgeLine, Embeddings, MemoryLine, bad};
use crate::formats::record::{EdgeRecord, MemoryRecord, Times, edge_values, read};
use crate::formats::records::{Kind, Plain, Record};
use crate::formats::source::Source;
use engram_seams::Seams;

/// Items in one batch: what fits one log entry of a partition.
const ITEMS_MAX: usize = engram_types::limits::OPS_PER_COMMAND_MAX;
/// Size of one batch, in bytes of its lines and rows.
const BYTES_MAX: usize = 1 << 20;
/// Memories in one batch that the space's embedder has to embed. All batches in flight share it, and
/// each has a deadline of 30 s.
const EMBEDDED_ITEMS_MAX: usize = 32;
/// Batches that are ready before they can be sent.
pub(super) const AHEAD_MAX: usize = 2;

/// What a line says.
enum Item {
    Memory(v1::Memory, Times),
    Edge(v1::ImportEdge, Values, Times),
}

/// A line by itself.
pub(super) struct Origin {
    pub line: u64,
    pub text: String,
}

/// Where the items of a batch are from: their lines, all in one text.
#[derive(Default)]
pub(super) struct Origins {
    text: String,
    /// Number of each line, and where it ends.
    lines: Vec<(u64, usize)>,
}

impl Origins {
    pub fn push(&mut self, number: u64, line: &str) {
        self.text.push_str(line);
        self.lines.push((number, self.text.len()));
    }

    pub fn len(&self) -> usize {
        self.lines.len()
    }

    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// The line of an item by its position in the batch.
    pub fn get(&self, position: usize) -> Option<Origin> {
        let (line, end) = *self.lines.get(position)?;
        let before = position.checked_sub(1).map(|before| self.lines[before].1);
        let text = self.text.get(before.unwrap_or(0)..end)?.to_owned();
        Some(Origin { line, text })
    }
}

/// A line that is refused before it is sent.
pub(super) struct Refused {
    pub origin: Origin,
    pub code: String,
    pub reason: String,
}

/// Lines collected for one batch, and those among them that cannot be in it.
#[derive(Default)]
pub(super) struct Batch {
    pub memories: Vec<v1::Memory>,
    pub edges: Vec<v1::ImportEdge>,
    /// One for each association.
    pub properties: Vec<Values>,
    /// One for each item.
    pub times: Vec<Times>,
    pub origins: Origins,
    pub refused: Vec<Refused>,
    /// Nothing comes after it.
    pub is_last: bool,
    /// The source has no records at all.
    pub is_source_empty: bool,
    /// Of its lines and rows.
    pub bytes: usize,
    /// Memories that bring no embedding.
    pub without_embedding: usize,
}

impl Batch {
    fn add(&mut self, item: Item, number: u64, line: &str) {
        match item {
            Item::Memory(memory, times) => {
                self.bytes += memory.embedding.len() * size_of::<f32>();
                self.without_embedding += usize::from(memory.embedding.is_empty());
                self.memories.push(memory);
                self.times.push(times);
            }
            Item::Edge(edge, properties, times) => {
                self.properties.push(properties);
                self.edges.push(edge);
                self.times.push(times);
            }
        }
        self.origins.push(number, line);
    }

    /// Moves the associations that have a reason to be rejected to `refused`.
    pub fn refuse_edges(&mut self, code: &str, reason: impl Fn(&v1::ImportEdge) -> Option<String>) {
        let origins = std::mem::take(&mut self.origins);
        let edges = std::mem::take(&mut self.edges).into_iter();
        let edges = edges.zip(std::mem::take(&mut self.properties));
        let edges = edges.zip(std::mem::take(&mut self.times));
        let origins = (0..).map_while(|position| origins.get(position));
        for (((edge, properties), times), origin) in edges.zip(origins) {
            match reason(&edge) {
                None => self.add(
                    Item::Edge(edge, properties, times),
                    origin.line,
                    &origin.text,
                ),
                Some(reason) => self.refused.push(Refused {
                    origin,
                    code: code.to_owned(),
                    reason,
                }),
            }
        }
        self.refused.sort_by_key(|refused| refused.origin.line);
    }

    /// Keeps the memories whose id is wanted, and the associations whose source is. Returns how many it dropped.
    pub fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) -> u64 {
        let all = std::mem::take(self);
        (self.is_last, self.refused) = (all.is_last, all.refused);
        let memories = all.memories.into_iter().zip(&all.times);
        let memories = memories.map(|(memory, times)| Item::Memory(memory, *times));
        let edges = all.edges.into_iter().zip(all.properties).zip(&all.times);
        let edges = edges.map(|((edge, values), times)| Item::Edge(edge, values, *times));
        for (position, item) in memories.chain(edges).enumerate() {
            let home = match &item {
                Item::Memory(memory, _) => &memory.id,
                Item::Edge(edge, ..) => &edge.from,
            };
            if is_wanted(home)
                && let Some(origin) = all.origins.get(position)
            {
                self.add(item, origin.line, &origin.text);
            }
        }
        (all.origins.len() - self.origins.len()) as u64
    }

    /// Drops the associations and rejections that come after the first rejection.
    pub fn stop_at_first_refusal(&mut self) {
        self.refused.truncate(1);
        if let Some(first) = self.refused.first() {
            let lines = &self.origins.lines;
            let before = lines.partition_point(|(line, _)| *line < first.origin.line);
            self.origins.lines.truncate(before);
            self.edges.truncate(before);
            self.properties.truncate(before);
            self.times.truncate(before);
        }
    }

    fn is_full(&self, embeds: bool) -> bool {
        self.origins.len() + self.refused.len() >= ITEMS_MAX
            || self.bytes >= BYTES_MAX
            || (embeds && self.without_embedding >= EMBEDDED_ITEMS_MAX)
    }
}

/// The batches of one source.
pub(super) struct Batches {
    file: String,
    receiver: mpsc::Receiver<Result<Batch, LoadError>>,
    /// Closes when the thread ends.
    ended: oneshot::Receiver<()>,
}

impl Batches {
    /// Stops the thread and waits for it, so that the file can be read again.
    pub async fn close(self) {
        drop(self.receiver);
        let _closed = self.ended.await;
    }

    /// Must not be called after the last batch.
    pub async fn next(&mut self) -> Result<Batch, LoadError> {
        let stopped = "internal error: the reader stopped before the end of the file";
        let batch = self.receiver.recv().await;
        batch.ok_or_else(|| io_error(&self.file)(std::io::Error::other(stopped)))?
    }
}

fn changed(file: String) -> LoadError {
    LoadError::Io {
        file,
        error: std::io::Error::other("the file changed while it was being read"),
    }
}

/// How the records of a source are read and checked.
pub(super) struct Parser {
    pub kind: Kind,
    pub rows: Option<Rows>,
    pub embeddings: Embeddings,
    /// The model that an embedding must be of; empty for any.
    pub model: String,
    /// The space embeds what brings no embedding.
    pub embeds: bool,
    pub is_bulk: bool,
    pub on_error: OnError,
}

impl Parser {
    /// Starts the thread. It ends with the source, with the first error, with the first refused line
    /// where none may be, or when nobody receives any more.
    pub fn start(self, source: Source, seams: &Seams) -> Batches {
        let (sender, receiver) = mpsc::channel(AHEAD_MAX);
        let file = source.name.clone();
        let (running, ended) = oneshot::channel();
        seams.tasks.spawn_blocking(Box::new(move || {
            let _running = running;
            if let Err(error) = self.all(source, &sender) {
                // Who went away does not want to know.
                drop(sender.blocking_send(Err(error)));
            }
        }));
        Batches {
            file,
            receiver,
            ended,
        }
    }

    fn all(
        mut self,
        source: Source,
        sender: &mpsc::Sender<Result<Batch, LoadError>>,
    ) -> Result<(), LoadError> {
        let file = source.name.clone();
        let mut records = source.into_records().map_err(io_error(&file))?;
        let mut batch = Batch {
            is_source_empty: true,
            ..Batch::default()
        };
        while let Some(line) = records.next_record().map_err(io_error(&file))? {
            let row = self.next_row()?;
            if self.rows.is_some() && row.is_none() {
                return Err(changed(file));
            }
            self.take(&mut batch, line, row);
            batch.is_last = self.on_error == OnError::Stop && !batch.refused.is_empty();
            let stops = batch.is_last;
            if (batch.is_full(self.embeds) || stops)
                && sender
                    .blocking_send(Ok(std::mem::take(&mut batch)))
                    .is_err()
            {
                return Ok(());
            }
            if stops {
                return Ok(());
            }
        }
        if self.next_row()?.is_some() {
            // The file grew or shrank since its lines were counted.
            return Err(changed(file));
        }
        batch.is_last = true;
        drop(sender.blocking_send(Ok(batch)));
        Ok(())
    }

    fn take(&self, batch: &mut Batch, line: Record<'_>, row: Option<Vec<f32>>) {
        let text = &*line.text;
        batch.is_source_empty = false;
        batch.bytes += text.len();
        let read = match line.problem {
            None => self
                .item(text, line.plain, row)
                .map_err(|bad| (bad.code, bad.reason)),
            Some(reason) => Err(("MALFORMED_LINE", reason)),
        };
        match read {
            Ok(item) => batch.add(item, line.number, text),
            Err((code, reason)) => batch.refused.push(Refused {
                origin: Origin {
                    line: line.number,
                    text: text.to_owned(),
                },
                code: code.to_owned(),
                reason,
            }),
        }
    }

    fn item(
        &self,
        text: &str,
        plain: Option<Plain>,
        row: Option<Vec<f32>>,
    ) -> Result<Item, BadLine> {
        match (self.kind, plain) {
            (Kind::Memories, Some(Plain::Memory(line))) => self.memory(line, Times::NONE, row),
            (Kind::Edges, Some(Plain::Edge(line, given))) => {
                self.edge(line, edge_values(given)?, Times::NONE)
            }
            (Kind::Memories, _) => {
                let record: MemoryRecord = read(text)?;
                let times = record.times();
                self.memory(MemoryLine::try_from(record)?, times, row)
            }
            (Kind::Edges, _) => {
                let record: EdgeRecord = read(text)?;
                let times = record.times();
                let (line, properties) = record.into_parts()?;
                self.edge(line, properties, times)
            }
        }
    }

    fn memory(
        &self,
        line: MemoryLine,
        times: Times,
        row: Option<Vec<f32>>,
    ) -> Result<Item, BadLine> {
        let memory = line.into_memory(row, self.embeddings)?;
        let (model, actual) = (&self.model, &memory.embedding_model);
        let differs = !model.is_empty() && !actual.is_empty() && actual != model;
        if differs && !memory.embedding.is_empty() {
            let reason = format!("the embedding is of model {actual:?}, the space uses {model:?}");
            return Err(bad("WRONG_MODEL", reason));
        }
        Ok(Item::Memory(memory, times))
    }

    fn edge(&self, line: EdgeLine, properties: Values, times: Times) -> Result<Item, BadLine> {
        let edge = line.into_edge()?;
        if self.is_bulk && !properties.is_empty() {
            return Err(bad(
                "INVALID_PROPERTY",
                "a bulk load cannot store the properties of an association; import it without --bulk",
            ));
        }
        Ok(Item::Edge(edge, properties, times))
    }

    fn next_row(&mut self) -> Result<Option<Vec<f32>>, LoadError> {
        match &mut self.rows {
            None => Ok(None),
            Some(rows) => rows.next(),
        }
    }
}
