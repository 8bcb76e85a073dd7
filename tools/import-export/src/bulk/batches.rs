//! From records to batches, on a thread of its own, so that records are read and checked while earlier
//! batches are on their way.
//!
//! What must hold: row i of the embeddings belongs to record i, so a refused record still consumes its row; memory is
//! bounded by [`AHEAD_MAX`] batches; the last batch says that it is the last, so that a thread that fails is not taken
//! for the end of the source.

use engram_seams::Seams;
use engram_types::rows::PackedRow;
use tokio::sync::{mpsc, oneshot};

use super::batch::Batch;
use super::input::{Input, Rows};
use super::load::OnError;
use super::rejects::Reject;
use crate::formats::error::{LoadError, io_error};
use crate::formats::jsonl::{BadLine, Embeddings, bad, check_embedding};
use crate::formats::records::{Record, json_of};

/// Items in one batch: what fits one log entry of a partition.
const ITEMS_MAX: usize = engram_types::limits::OPS_PER_COMMAND_MAX;
/// Size of one batch, in bytes of its lines and rows.
const BYTES_MAX: usize = 1 << 20;
/// Memories in one batch that the space's embedder has to embed. All batches in flight share it, and
/// each has a deadline of 30 s.
const EMBEDDED_ITEMS_MAX: usize = 32;
/// Batches that are ready before they can be sent.
const AHEAD_MAX: usize = 2;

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

/// How the records of a source are checked and cut.
pub(super) struct Parser {
    pub embeddings: Embeddings,
    /// The model that an embedding must be of; empty for any.
    pub model: String,
    /// The space embeds what brings no embedding.
    pub embeds: bool,
    pub on_error: OnError,
}

impl Parser {
    /// Starts the thread. It ends with the source, with the first error, with the first refused line
    /// where none may be, or when nobody receives any more.
    pub fn start(self, input: Input, seams: &Seams) -> Batches {
        let (sender, receiver) = mpsc::channel(AHEAD_MAX);
        let file = input.source.name.clone();
        let (running, ended) = oneshot::channel();
        seams.tasks.spawn_blocking(Box::new(move || {
            let _running = running;
            let last = self.all(&input, &sender);
            // Who went away does not want to know.
            drop(sender.blocking_send(last));
        }));
        Batches {
            file,
            receiver,
            ended,
        }
    }

    /// Sends all batches but the last, which it returns.
    fn all(
        &self,
        input: &Input,
        sender: &mpsc::Sender<Result<Batch, LoadError>>,
    ) -> Result<Batch, LoadError> {
        let failed = io_error(&input.source.name);
        let mut records = input.source.records().map_err(&failed)?;
        let mut rows = input.embeddings.as_ref().map(Rows::read).transpose()?;
        let mut batch = Batch::default();
        loop {
            let record = records.next_record().map_err(&failed)?;
            let row = rows.as_mut().map(|next| next()).transpose()?;
            if row
                .as_ref()
                .is_some_and(|it| it.is_some() != record.is_some())
            {
                // The file grew or shrank since its lines were counted.
                return Err(changed(input.source.name.clone()));
            }
            let Some(record) = record else { break };
            self.take(&mut batch, record, row.flatten());
            if self.on_error == OnError::Stop && !batch.refused.is_empty() {
                break;
            }
            if self.is_full(&batch) && sender.blocking_send(Ok(batch.take())).is_err() {
                break;
            }
        }
        batch.is_last = true;
        Ok(batch)
    }

    fn is_full(&self, batch: &Batch) -> bool {
        batch.heads.len() + batch.refused.len() >= ITEMS_MAX
            || batch.bytes() >= BYTES_MAX
            || (self.embeds && batch.without_embedding >= EMBEDDED_ITEMS_MAX)
    }

    fn take(&self, batch: &mut Batch, record: Record<'_>, embedding: Option<Vec<f32>>) {
        let (line, mut text) = (record.number, record.text);
        let BadLine { code, reason } = match record.row {
            Err(bad) => bad,
            Ok(mut row) => match self.complete(&mut row, embedding) {
                Ok(()) => return batch.add(&row, record.times, line, &text),
                Err(bad) if text.is_empty() => {
                    text = json_of(&row, record.times).into();
                    bad
                }
                Err(bad) => bad,
            },
        };
        batch.refused_bytes += text.len();
        batch.refused.push(Reject {
            file: String::new(),
            line,
            code: code.to_owned(),
            reason,
            record: text.into_owned(),
        });
    }

    /// Gives a memory its row of the embeddings, and makes the checks that depend on the space.
    fn complete(&self, row: &mut PackedRow<'_>, given: Option<Vec<f32>>) -> Result<(), BadLine> {
        let PackedRow::Memory(memory) = row else {
            return Ok(());
        };
        if given.is_some() && !memory.embedding.is_empty() {
            let reason = "the record has an embedding and a row in the .npy file; use only one";
            return Err(bad("TWO_EMBEDDINGS", reason));
        }
        let embedding = given.as_ref().unwrap_or(&memory.embedding);
        check_embedding(embedding, self.embeddings)?;
        let (model, actual) = (&self.model, memory.embedding_model);
        if !(model.is_empty() || actual.is_empty() || embedding.is_empty()) && actual != model {
            let reason = format!("the embedding is of model {actual:?}, the space uses {model:?}");
            return Err(bad("WRONG_MODEL", reason));
        }
        if let Some(given) = given {
            memory.embedding = given;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use engram_types::model::Metric;
    use engram_types::rows::MemoryRow;

    use super::*;

    #[test]
    fn one_embedding_is_enough() {
        let parser = Parser {
            embeddings: Embeddings {
                dimension: 2,
                metric: Metric::Cosine,
            },
            model: String::new(),
            embeds: false,
            on_error: OnError::Skip,
        };
        let mut row = PackedRow::Memory(MemoryRow::default());
        let mut code = || (parser.complete(&mut row, Some(vec![1.0, 0.0]))).map_err(|it| it.code);
        assert_eq!([code(), code()], [Ok(()), Err("TWO_EMBEDDINGS")]);
    }
}
