//! `engram import` of a diff. The whole file is checked before its first operation is sent.

use engram_client::{Batcher, Error, Outcome, Records, SpaceClient, types as v1};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use serde_json::json;

use super::ImportArgs;
use crate::context::ClientArgs;
use crate::formats::decode::Reader;
use crate::formats::diff_file::{Kind, Operation};
use crate::formats::error::io_error;
use crate::formats::jsonl::Embeddings;
use crate::formats::lines::Lines;
use crate::formats::source::Source;
use crate::options::vector::metric_of;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, thousands};

/// A batch is sent once it has this many operations, or their lines have this many bytes.
const BATCH_OPERATIONS: usize = 256;
const BATCH_BYTES: u64 = 1 << 20;
/// Deletions that are sent at once.
const DELETIONS_IN_FLIGHT: usize = 32;

/// The operations of a file, with the number and the size of their lines.
struct Operations<'a> {
    file: String,
    lines: Lines<Reader<'a>>,
    embeddings: Option<Embeddings>,
}

impl<'a> Operations<'a> {
    fn new(source: &'a mut Source, embeddings: Option<Embeddings>) -> Result<Self, Failure> {
        let file = source.name.clone();
        let text = source.preview_text();
        let mut lines = Lines::new(text.map_err(io_error(&file))?);
        // The header, by which the file was recognised.
        lines.next_line().map_err(io_error(&file))?;
        Ok(Self {
            file,
            lines,
            embeddings,
        })
    }

    fn next(&mut self) -> Result<Option<(Operation, u64, usize)>, Failure> {
        let Some(line) = self.lines.next_line().map_err(io_error(&self.file))? else {
            return Ok(None);
        };
        let text = line.text.map_err(|error| error.to_string());
        match text.and_then(|text| Operation::parse(text, self.embeddings)) {
            Ok(operation) => Ok(Some((
                operation,
                line.number,
                line.text.map_or(0, str::len),
            ))),
            Err(why) => Err(Failure::usage(
                format!("{}, line {}: {why}", self.file, line.number),
                "correct the line; docs/guides/history.md describes the file of a diff",
            )),
        }
    }
}

pub(crate) async fn run(
    mut source: Source,
    args: &ImportArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    if args.create || args.bulk || args.keep_times || args.require_ends || args.create_ends {
        let message = format!(
            "{} is a diff, which changes a space as it says",
            source.name
        );
        let next = "without --create, --bulk, --keep-times, --require-ends and --create-ends";
        return Err(Failure::usage(message, next));
    }
    if let Some(warning) = super::ignored::for_diff(args) {
        client_args.output.warn(&warning);
    }
    let client = (!args.dry_run).then(|| client_args.connect()).transpose()?;
    let mut embeddings = None;
    if let Some(client) = &client {
        let space = client.describe_space(&args.space).await?.space;
        embeddings = space.map(|space| Embeddings {
            dimension: space.dimension,
            metric: metric_of(space.metric()),
        });
    }
    let counts = count(Operations::new(&mut source, embeddings)?)?;
    if let Some(client) = client {
        let operations = Operations::new(&mut source, embeddings)?;
        apply(operations, counts.iter().sum(), client.space(&args.space)).await?;
    }
    let [edges_deleted, deleted, memories, edges] = counts;
    let value = json!({
        "space": args.space,
        "dry_run": args.dry_run,
        "memories": memories,
        "memories_deleted": deleted,
        "edges": edges,
        "edges_deleted": edges_deleted,
    });
    client_args.output.print(&value, || {
        let verb = if args.dry_run { "checked" } else { "applied" };
        let [edges_deleted, deleted, memories, edges] = counts.map(thousands);
        format!(
            "{verb} a diff\nmemories: {memories} set, {deleted} deleted\n\
             associations: {edges} set, {edges_deleted} deleted"
        )
    })?;
    Ok(Exit::Ok)
}

/// The number of operations of each kind.
fn count(mut operations: Operations<'_>) -> Result<[u64; 4], Failure> {
    let mut counts = [0; 4];
    while let Some((operation, ..)) = operations.next()? {
        counts[operation.kind() as usize] += 1;
    }
    Ok(counts)
}

async fn apply(
    mut operations: Operations<'_>,
    total: u64,
    space: SpaceClient,
) -> Result<(), Failure> {
    let bar = Progress::Shown.bar("diff", Some(total));
    let mut batch = Batch {
        space,
        file: operations.file.clone(),
        kind: None,
        batcher: Batcher::new(BATCH_OPERATIONS, BATCH_BYTES),
        has_sent: false,
    };
    while let Some((operation, line, bytes)) = operations.next()? {
        match operation {
            Operation::AddEdge(write) => {
                for part in observations(write) {
                    batch.push(Operation::AddEdge(part), line, bytes).await?;
                }
            }
            other => batch.push(other, line, bytes).await?,
        }
        bar.inc(1);
    }
    batch.flush().await?;
    bar.finish_and_clear();
    Ok(())
}

/// A write carries evidence of at most 1. The first replaces the association, and the others add.
fn observations(mut write: v1::EdgeWrite) -> impl Iterator<Item = v1::EdgeWrite> {
    let evidence = write.confidence.unwrap_or(1.0);
    (0..(evidence.ceil() as u64).max(1)).map(move |done| v1::EdgeWrite {
        properties: std::mem::take(&mut write.properties),
        confidence: Some((evidence - done as f64).min(1.0)),
        replace: done == 0,
        ..write.clone()
    })
}

/// Consecutive operations of one kind.
struct Batch {
    space: SpaceClient,
    file: String,
    kind: Option<Kind>,
    /// Each operation with its line.
    batcher: Batcher<(Operation, u64)>,
    has_sent: bool,
}

impl Batch {
    async fn push(&mut self, operation: Operation, line: u64, bytes: usize) -> Result<(), Failure> {
        if self.kind.replace(operation.kind()) != Some(operation.kind()) {
            self.flush().await?;
        }
        match self.batcher.push((operation, line), bytes as u64) {
            Some(batch) => self.send(batch).await,
            None => Ok(()),
        }
    }

    async fn flush(&mut self) -> Result<(), Failure> {
        match self.batcher.take() {
            Some(batch) => self.send(batch).await,
            None => Ok(()),
        }
    }

    async fn send(&mut self, batch: Vec<(Operation, u64)>) -> Result<(), Failure> {
        let (operations, lines): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let mut failure = match Box::pin(write(&self.space, operations)).await {
            Ok(None) => {
                self.has_sent = true;
                return Ok(());
            }
            Ok(Some(reject)) => {
                let line = lines.get(reject.position as usize).unwrap_or(&0);
                let message = format!("{}, line {line}: {}", self.file, reject.reason);
                Failure {
                    code: reject.code,
                    ..Failure::new(Exit::Refused, message, "correct the line")
                }
            }
            // A first call that is refused whole, such as for the caller's role, has changed nothing.
            Err(error)
                if !self.has_sent && !error.retryable && error.outcome != Outcome::Unknown =>
            {
                return Err(error.into());
            }
            Err(error) => Failure::of_steps(Error {
                outcome: Outcome::Unknown,
                ..error
            }),
        };
        failure.message += "; a part of the diff may be applied";
        failure.next += "; then import the diff again";
        Err(failure)
    }
}

/// Returns the first operation that the node rejected.
async fn write(
    space: &SpaceClient,
    operations: Vec<Operation>,
) -> Result<Option<v1::ImportReject>, Error> {
    let (mut memories, mut edges, mut deletions) = (Vec::new(), Vec::new(), Vec::new());
    for operation in operations {
        match operation {
            Operation::UpsertNode(memory) => memories.push(memory),
            Operation::AddEdge(edge) => edges.push(edge),
            Operation::DeleteNode(id) => {
                deletions.push(async move { space.forget(&id).await.map(drop) }.boxed());
            }
            Operation::DeleteEdge(edge) => {
                let request = v1::DissociateRequest {
                    edge: Some(edge),
                    durability: v1::Durability::Majority.into(),
                    ..Default::default()
                };
                deletions.push(async move { space.dissociate(request).await.map(drop) }.boxed());
            }
        }
    }
    let records = if !memories.is_empty() {
        Records::Memories(memories)
    } else if !edges.is_empty() {
        Records::EdgeWrites(edges)
    } else {
        let deletions = stream::iter(deletions).buffer_unordered(DELETIONS_IN_FLIGHT);
        return deletions.try_collect().await.map(|()| None);
    };
    let report = space.importer().store(records).await?;
    Ok(report.rejected.into_iter().next())
}
