//! Checks and applies the file of a diff.

use engram_client::{Batcher, Outcome, Records, SpaceClient, types as v1};
use engram_types::rows::{EdgeRow, PackedRow};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};

use crate::formats::decode::Reader;
use crate::formats::diff_file::{Kind, Operation};
use crate::formats::error::io_error;
use crate::formats::jsonl::Embeddings;
use crate::formats::lines::Lines;
use crate::formats::records::{self, own_row};
use crate::formats::source::Source;
use crate::{Bars, Error};

/// A batch is sent once it has this many operations, or they have this many bytes.
const BATCH_OPERATIONS: usize = 256;
const BATCH_BYTES: u64 = 1 << 20;
/// Deletions that are sent at once.
const DELETIONS_IN_FLIGHT: usize = 32;

/// The operations of a file, with the number and the size of their lines.
struct Operations {
    file: String,
    lines: Lines<Reader<'static>>,
    embeddings: Option<Embeddings>,
}

impl Operations {
    fn new(source: &Source, embeddings: Option<Embeddings>) -> Result<Self, Error> {
        let file = source.name.clone();
        let mut lines = source.lines().map_err(io_error(&file))?;
        // The header, by which the file was recognised.
        lines.next_line().map_err(io_error(&file))?;
        Ok(Self {
            file,
            lines,
            embeddings,
        })
    }

    fn next(&mut self) -> Result<Option<(Operation, u64)>, Error> {
        let Some(line) = self.lines.next_line().map_err(io_error(&self.file))? else {
            return Ok(None);
        };
        let text = line.text.map_err(|error| error.to_string().into());
        match text.and_then(|text| Operation::parse(text, self.embeddings)) {
            Ok(operation) => Ok(Some((operation, line.number))),
            Err(why) => Err(Error::usage(
                format!("{}, line {}: {why}", self.file, line.number),
                "correct the line; docs/guides/history.md describes the file of a diff",
            )),
        }
    }
}

/// Checks the whole file, and returns the number of operations of each [`Kind`].
pub fn check(source: &Source, embeddings: Option<Embeddings>) -> Result<[u64; 4], Error> {
    let (mut operations, mut counts) = (Operations::new(source, embeddings)?, [0; 4]);
    while let Some((operation, ..)) = operations.next()? {
        counts[operation.kind as usize] += 1;
    }
    Ok(counts)
}

/// Sends the `total` operations of a file that was checked.
pub async fn apply(
    (source, total): (&Source, u64),
    embeddings: Option<Embeddings>,
    space: SpaceClient,
    bars: Bars,
) -> Result<(), Error> {
    let mut operations = Operations::new(source, embeddings)?;
    let bar = bars("diff", Some(total));
    let mut batch = Batch {
        space,
        file: operations.file.clone(),
        kind: Kind::DeleteEdge,
        batcher: Batcher::new(BATCH_OPERATIONS, BATCH_BYTES),
        has_sent: false,
    };
    while let Some((Operation { kind, record }, line)) = operations.next()? {
        match kind {
            Kind::DeleteNode | Kind::UpsertNode => {
                let row = record.row(records::Kind::Memories);
                batch.push(kind, &row, line).await?;
            }
            Kind::DeleteEdge | Kind::AddEdge => {
                for part in observations(record.edge()) {
                    batch.push(kind, &PackedRow::Edge(part), line).await?;
                }
            }
        }
        bar.inc(1);
    }
    batch.flush().await?;
    bar.finish_and_clear();
    Ok(())
}

/// A write carries evidence of at most 1. The first replaces the association, and the others add.
fn observations(mut row: EdgeRow<'_>) -> impl Iterator<Item = EdgeRow<'_>> {
    let evidence = row.confidence.unwrap_or(1.0);
    (0..(evidence.ceil() as u64).max(1)).map(move |done| EdgeRow {
        properties: std::mem::take(&mut row.properties),
        confidence: Some((evidence - done as f64).min(1.0)),
        replaces: done == 0,
        ..row
    })
}

/// Consecutive operations of one kind.
struct Batch {
    space: SpaceClient,
    file: String,
    kind: Kind,
    /// Each packed row with its line.
    batcher: Batcher<(Vec<u8>, u64)>,
    has_sent: bool,
}

impl Batch {
    async fn push(&mut self, kind: Kind, row: &PackedRow<'_>, line: u64) -> Result<(), Error> {
        if self.kind != kind {
            self.flush().await?;
            self.kind = kind;
        }
        let mut packed = Vec::new();
        row.pack(&mut packed);
        let bytes = packed.len() as u64;
        match self.batcher.push((packed, line), bytes) {
            Some(batch) => self.send(batch).await,
            None => Ok(()),
        }
    }

    async fn flush(&mut self) -> Result<(), Error> {
        match self.batcher.take() {
            Some(batch) => self.send(batch).await,
            None => Ok(()),
        }
    }

    async fn send(&mut self, batch: Vec<(Vec<u8>, u64)>) -> Result<(), Error> {
        let (rows, lines): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        match Box::pin(write(&self.space, self.kind, &rows)).await {
            Ok(None) => {
                self.has_sent = true;
                Ok(())
            }
            Ok(Some(reject)) => {
                let line = lines.get(reject.position as usize).unwrap_or(&0);
                let message = format!("{}, line {line}: {}", self.file, reject.reason);
                let code = reject.code;
                Err(Error::DiffRejected { code, message })
            }
            // A first call that is refused whole, such as for the caller's role, has changed nothing.
            Err(error)
                if !self.has_sent && !error.retryable && error.outcome != Outcome::Unknown =>
            {
                Err(error.into())
            }
            Err(error) => Err(Error::DiffInterrupted(engram_client::Error {
                outcome: Outcome::Unknown,
                ..error
            })),
        }
    }
}

/// Returns the first operation that the node rejected.
async fn write(
    space: &SpaceClient,
    kind: Kind,
    rows: &[Vec<u8>],
) -> Result<Option<v1::ImportReject>, engram_client::Error> {
    if matches!(kind, Kind::UpsertNode | Kind::AddEdge) {
        let report = space
            .importer()
            .store(Records::Rows(rows.concat().into()))
            .await?;
        return Ok(report.rejected.into_iter().next());
    }
    let deletions = Vec::from_iter(rows.iter().map(|it| delete(space, own_row(it)).boxed()));
    let deletions = stream::iter(deletions).buffer_unordered(DELETIONS_IN_FLIGHT);
    deletions.try_collect().await.map(|()| None)
}

async fn delete(space: &SpaceClient, row: PackedRow<'_>) -> Result<(), engram_client::Error> {
    match row {
        PackedRow::Memory(memory) => space.forget(memory.id).await.map(drop),
        PackedRow::Edge(edge) => {
            let [from, to, relation] = [edge.from, edge.to, edge.relation].map(str::to_owned);
            let request = v1::DissociateRequest {
                edge: Some(v1::EdgeRef { from, to, relation }),
                durability: v1::Durability::Majority.into(),
                ..Default::default()
            };
            space.dissociate(request).await.map(drop)
        }
    }
}
