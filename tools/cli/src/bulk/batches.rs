//! From lines to batches, on a thread of its own, so that lines are read and checked while earlier
//! batches are on their way.
//!
//! Used by [`super::load`]. What must hold: a batch holds memories or edges, never both, so that an
//! item's position in it is that of its line in `origins`; row i of the embeddings belongs to line
//! i, so a refused line still consumes its row; memory is bounded by [`AHEAD_MAX`] batches; the last
//! batch says that it is the last, so that a thread that fails is not taken for the end of the source.

use std::ops::Range;

use engram_types::rows::{EdgeRow, MemoryRow, PackedProperties, PackedRow};
use tokio::sync::{mpsc, oneshot};

use super::items::Items;
use super::load::{OnError, Rows};
use crate::formats::error::{LoadError, io_error};
use crate::formats::json_of;
use crate::formats::jsonl::{BadLine, Embeddings, MemoryLine, bad, check_embedding};
use crate::formats::record::{EdgeRecord, MemoryRecord, Times, read};
use crate::formats::records::{Kind, Record, own_row};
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

/// A line by itself.
pub(super) struct Origin {
    pub line: u64,
    pub text: String,
}

/// Where the items of a batch are from: their lines, all in one buffer.
#[derive(Default)]
pub(super) struct Origins {
    bytes: Vec<u8>,
    lines: Vec<Line>,
}

struct Line {
    number: u64,
    place: Range<usize>,
    /// Its JSON is written only if a report needs it.
    is_packed: bool,
}

impl Origins {
    pub fn push(&mut self, number: u64, line: &str) {
        self.push_bytes(number, line.as_bytes(), false);
    }

    fn push_bytes(&mut self, number: u64, bytes: &[u8], is_packed: bool) {
        let place = self.bytes.len()..self.bytes.len() + bytes.len();
        self.bytes.extend_from_slice(bytes);
        self.lines.push(Line {
            number,
            place,
            is_packed,
        });
    }

    pub fn len(&self) -> usize {
        self.lines.len()
    }

    pub fn is_empty(&self) -> bool {
        self.lines.is_empty()
    }

    /// The line of an item by its position in the batch.
    pub fn get(&self, position: usize) -> Option<Origin> {
        let line = self.lines.get(position)?;
        let bytes = &self.bytes[line.place.clone()];
        let text = match line.is_packed {
            true => json_of(own_row(bytes)),
            false => String::from_utf8_lossy(bytes).into_owned(),
        };
        Some(Origin {
            line: line.number,
            text,
        })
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
    pub items: Items,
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
    /// `text` is `None` for a row that was packed without JSON.
    pub fn add(&mut self, row: &PackedRow<'_>, times: Times, number: u64, text: Option<&str>) {
        if let PackedRow::Memory(memory) = row {
            self.bytes += memory.embedding.len() * size_of::<f32>();
            self.without_embedding += usize::from(memory.embedding.is_empty());
        }
        let packed = self.items.push(row, times);
        match text {
            Some(text) => self.origins.push(number, text),
            None => {
                self.bytes += packed.len();
                self.origins.push_bytes(number, packed, true);
            }
        }
    }

    /// Keeps the items whose flag is set.
    fn keep(&mut self, flags: &[bool]) {
        self.items.retain(flags);
        let mut flags = flags.iter();
        self.origins.lines.retain(|_| flags.next() == Some(&true));
    }

    /// Moves the items at these positions to `refused`, each with its reason.
    pub fn refuse(&mut self, code: &str, reasons: impl Iterator<Item = (usize, String)>) {
        let mut flags = vec![true; self.origins.len()];
        for (position, reason) in reasons {
            flags[position] = false;
            let refused = |origin| Refused {
                origin,
                code: code.to_owned(),
                reason,
            };
            self.refused.extend(self.origins.get(position).map(refused));
        }
        self.keep(&flags);
        self.refused.sort_by_key(|refused| refused.origin.line);
    }

    /// Keeps the memories whose id is wanted, and the associations whose source is. Returns how many it dropped.
    pub fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) -> u64 {
        let rows = self.items.heads().iter().map(|it| self.items.row(it));
        let flags = Vec::from_iter(rows.map(|row| match row {
            PackedRow::Memory(memory) => is_wanted(memory.id),
            PackedRow::Edge(edge) => is_wanted(edge.from),
        }));
        self.keep(&flags);
        (flags.len() - self.origins.len()) as u64
    }

    /// Drops the items and rejections that come after the first rejection.
    pub fn stop_at_first_refusal(&mut self) {
        self.refused.truncate(1);
        if let Some(first) = self.refused.first() {
            let lines = self.origins.lines.iter();
            let flags = Vec::from_iter(lines.map(|it| it.number < first.origin.line));
            self.keep(&flags);
        }
    }

    /// Leaves an empty batch with as much room, which then need not grow by copying.
    fn take(&mut self) -> Self {
        let next = Self {
            items: self.items.with_same_room(),
            origins: Origins {
                bytes: Vec::with_capacity(self.origins.bytes.len() / 8 * 9),
                lines: Vec::with_capacity(self.origins.len()),
            },
            ..Self::default()
        };
        std::mem::replace(self, next)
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
        // A dry run shows the JSON of the first accepted record.
        let mut may_pack = false;
        while let Some(line) = records
            .next_record_with(may_pack)
            .map_err(io_error(&file))?
        {
            let row = self.next_row()?;
            if self.rows.is_some() && row.is_none() {
                return Err(changed(file));
            }
            self.take(&mut batch, line, row);
            may_pack |= self.rows.is_none() && !batch.origins.is_empty();
            batch.is_last = self.on_error == OnError::Stop && !batch.refused.is_empty();
            let stops = batch.is_last;
            if (batch.is_full(self.embeds) || stops)
                && sender.blocking_send(Ok(batch.take())).is_err()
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
        batch.is_source_empty = false;
        let text = match line.packed {
            Some(packed) if self.accepts(&packed) => {
                return batch.add(&packed, Times::NONE, line.number, None);
            }
            Some(packed) => json_of(packed).into(),
            None => line.text,
        };
        batch.bytes += text.len();
        let add =
            |row: &PackedRow<'_>, times: Times| batch.add(row, times, line.number, Some(&text));
        let added = match (line.problem, self.kind) {
            (Some(reason), _) => Err(bad("MALFORMED_LINE", reason)),
            (None, Kind::Memories) => self.memory(&text, row, add),
            (None, Kind::Edges) => self.edge(&text, add),
        };
        if let Err(BadLine { code, reason }) = added {
            batch.refused.push(Refused {
                origin: Origin {
                    line: line.number,
                    text: text.into_owned(),
                },
                code: code.to_owned(),
                reason,
            });
        }
    }

    /// The checks that the reader of a table cannot make.
    fn accepts(&self, row: &PackedRow<'_>) -> bool {
        match row {
            PackedRow::Memory(memory) => {
                self.kind == Kind::Memories
                    && check_embedding(&memory.embedding, self.embeddings).is_ok()
            }
            PackedRow::Edge(edge) => {
                self.kind == Kind::Edges && (!self.is_bulk || edge.properties.0.is_empty())
            }
        }
    }

    fn memory(
        &self,
        text: &str,
        row: Option<Vec<f32>>,
        add: impl FnOnce(&PackedRow<'_>, Times),
    ) -> Result<(), BadLine> {
        let record: MemoryRecord = read(text)?;
        let times = record.times();
        let mut line = MemoryLine::try_from(record)?;
        let given = std::mem::take(&mut line.properties);
        let properties = line.check(row, self.embeddings, given)?;
        let (model, actual) = (&self.model, &line.embedding_model);
        let differs = !model.is_empty() && !actual.is_empty() && actual != model;
        if differs && !line.embedding.is_empty() {
            let reason = format!("the embedding is of model {actual:?}, the space uses {model:?}");
            return Err(bad("WRONG_MODEL", reason));
        }
        let memory = MemoryRow {
            id: &line.id,
            content: &line.content,
            embedding: line.embedding,
            embedding_model: &line.embedding_model,
            labels: line.labels.iter().map(String::as_str).collect(),
            confidence: line.confidence,
            expires_at_millis: line.expires_at_millis,
            properties: PackedProperties(&properties),
        };
        add(&PackedRow::Memory(memory), times);
        Ok(())
    }

    fn edge(&self, text: &str, add: impl FnOnce(&PackedRow<'_>, Times)) -> Result<(), BadLine> {
        let record: EdgeRecord = read(text)?;
        let times = record.times();
        let (line, properties) = record.into_parts()?;
        let edge = line.into_edge()?;
        if self.is_bulk && !properties.is_empty() {
            return Err(bad(
                "INVALID_PROPERTY",
                "a bulk load cannot store the properties of an association; import it without --bulk",
            ));
        }
        let properties = PackedProperties::pack(&properties);
        let edge = EdgeRow {
            from: &edge.from,
            to: &edge.to,
            relation: &edge.relation,
            weight: edge.weight,
            confidence: edge.confidence,
            properties: PackedProperties(&properties),
        };
        add(&PackedRow::Edge(edge), times);
        Ok(())
    }

    fn next_row(&mut self) -> Result<Option<Vec<f32>>, LoadError> {
        match &mut self.rows {
            None => Ok(None),
            Some(rows) => rows.next(),
        }
    }
}
