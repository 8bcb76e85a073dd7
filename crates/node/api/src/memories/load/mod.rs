//! A load: the batches of an import, held by this node and stored past the log (ADR 0059).
//!
//! This node, the *loader*, takes the rows ([`rows`]), writes them as tables, has the replicas of each
//! partition fetch them, and proposes the command that takes them in ([`fill`]). The client hears every
//! second how far it is ([`told`]); a load that nobody listens to any more is given up where it is.
//!
//! What must hold: a load leaves what the log would, or is declined; nothing is proposed before the last
//! batch; a partition takes all of its rows or none; the same load again fills what is not filled.
//!
//! Metrics: `engram_bulk_load_rows_total`, `engram_bulk_load_bytes`.

mod fill;
mod rows;
mod told;

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::{PartitionRecord, SpaceRecord};
use engram_cluster::replica::INDEX_TAIL_MAX_DEFAULT;
use engram_cluster::staging::Pinned;
use engram_core::command::LoadId;
use engram_core::load::{LoadJob, LoadPart};
use engram_core::types::{ClientId, Sequence};
use engram_proto::convert::fixed;
use engram_proto::peer::StatusQuery;
use engram_proto::peer::load_state::State;
use engram_proto::v1;
use engram_proto::v1::load_progress::Phase;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::sync::{OwnedSemaphorePermit, mpsc};
use tokio_stream::wrappers::ReceiverStream;

use self::fill::Filling;
use self::rows::{Rows, Table};
use self::told::Told;
use super::MemoriesRoom;
use super::import::Batches;
use crate::Answers;
use crate::base::budget::Room;
use crate::base::failure::Failure;
use crate::base::reads::linearizable;
use crate::base::token::Positions;

/// Loads that a node works on at once: one may take all of the [`Room`].
pub const LOADS_MAX: usize = 1;
/// Records from which an import is loaded. Fewer take only seconds through the log.
const LOAD_RECORDS_MIN: u64 = 50_000;
/// Answers that wait for the client.
const ANSWERS_WAITING_MAX: usize = 4;
/// Tables that are written at once.
const TABLES_AT_ONCE: usize = 2;
/// How long the partitions may take to say whether they are empty.
const LOOK_WAIT: Duration = Duration::from_secs(30);
/// How often the loader asks how many vectors are linked, and how long that may stay the same.
const LINKING_POLL: Duration = Duration::from_millis(250);
const LINKING_STALL_MAX: Duration = Duration::from_secs(60);
/// The failure by which an importer knows that a partition has taken none of its rows.
const NOT_FRESH: &str = "NOT_FRESH";

/// Why rows are not loaded. The client gets it as text, and no log does, because it may quote a row.
type Cause = Box<dyn std::error::Error + Send + Sync>;

/// A load whose rows may come.
pub(super) struct Begun {
    space: SpaceRecord,
    /// The space as the offer names it.
    name: String,
    id: LoadId,
    /// That of the offer's request.
    counter: u64,
    places: Vec<(PartitionRecord, Found)>,
    _permits: [OwnedSemaphorePermit; 2],
}

/// A partition at the start of a load.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    Fresh,
    /// It has taken this very load, and was read at this sequence.
    Loaded(Sequence),
    Used,
}

impl Begun {
    /// The writer that history names, if it records the load.
    fn writer(&self) -> Option<ClientId> {
        self.space.history.is_some().then_some(ClientId(self.id.0))
    }
}

impl MemoriesRoom {
    /// Takes up the offer in the first batch of a stream. `None`: the stream takes the log, which also reports any
    /// failure that lasts.
    pub(super) async fn begin_load(&self, first: &v1::ImportBatch) -> Option<Begun> {
        let offer = first.offer.as_ref()?;
        let is_empty = first.memories.is_empty()
            && first.edges.is_empty()
            && first.packed_rows.is_empty()
            && first.chunk.is_empty();
        if !is_empty || (1..LOAD_RECORDS_MIN).contains(&offer.records) {
            return None;
        }
        let id = LoadId(fixed("the load's id", &offer.id).ok()?);
        let deadline = self.base.router().deadline(LOOK_WAIT);
        let space = self.base.space(&first.space, deadline).await.ok()?;
        // A quota admits an import batch by batch.
        if space.scope().is_some() || self.base.has_quota(&space) {
            return None;
        }
        let reading = &linearizable(&space, deadline);
        let places = space.partitions.iter().map(|place| async move {
            let read = (self.base.ask(reading, *place, StatusQuery::default())).await?;
            let found = match read.answer.load.and_then(|it| it.state) {
                Some(State::Fresh(_)) => Found::Fresh,
                Some(State::Loaded(it)) if it.id[..] == id.0 => {
                    Found::Loaded(read.position.sequence)
                }
                Some(State::Loaded(_)) | None => Found::Used,
            };
            Ok::<_, Failure>((*place, found))
        });
        let places = try_join_all(places).await.ok()?;
        if !offer.repeated && places.iter().any(|it| it.1 == Found::Used) {
            return None;
        }
        let turn = Arc::clone(&self.state.loads).try_acquire_owned().ok()?;
        Some(Begun {
            _permits: [turn, self.base.place().await.ok()?],
            space,
            name: first.space.clone(),
            id,
            counter: counter_of(first),
            places,
        })
    }

    /// Acknowledges the offer and the batches that follow it.
    pub(super) fn load_stream(&self, begun: Begun, batches: Batches) -> Answers<v1::ImportAck> {
        let (answers, outgoing) = mpsc::channel(ANSWERS_WAITING_MAX);
        let (room, told) = (self.clone(), Told::new(answers));
        self.base.seams().spawn("bulk-load", async move {
            let loading = Box::pin(room.load(begun, batches, &told));
            let ended = tokio::select! {
                biased;
                ended = loading => ended,
                () = told.every_second(room.base.seams()) => {
                    tracing::info!("bulk load cancelled: the client disconnected");
                    return;
                }
            };
            told.answer(ended.map_err(|it| room.base.status(&it))).await;
        });
        Box::pin(ReceiverStream::new(outgoing))
    }

    /// Returns the acknowledgement of the last batch.
    async fn load(
        &self,
        begun: Begun,
        batches: Batches,
        told: &Told,
    ) -> Result<v1::ImportAck, Failure> {
        // After its last batch, a client trusts no other error to mean that nothing was stored.
        let prepared = Box::pin(self.prepare_load(&begun, batches, told)).await;
        let (mut tables, ack) = prepared.map_err(|it| Failure::LoadDeclined(it.to_string()))?;
        // Without a change log, a load would start the history of its partition again.
        tables.retain(|it| !it.load.tables.is_empty());
        let mut filled = Filling::new(self, told, tables).run().await;
        let (mut partitions, mut positions) = (Vec::new(), Positions::default());
        for (place, found) in &begun.places {
            let result = match *found {
                Found::Fresh => filled.remove(&place.id),
                Found::Loaded(sequence) => Some(Ok(sequence)),
                Found::Used => Some(Err(NOT_FRESH.into())),
            };
            let mut partition = described(place);
            match result {
                Some(Ok(sequence)) => positions.join(&Positions::written(place.id, sequence)),
                Some(Err(cause)) => partition.failure = cause.to_string(),
                None => {}
            }
            partitions.push(partition);
        }
        let space = &begun.space;
        if partitions.iter().all(|it| it.failure.is_empty()) {
            Box::pin(self.base.announce_stored_ids(space.config.space, false)).await?;
            let reading = linearizable(space, self.base.router().deadline(LOOK_WAIT));
            // The rows are stored, and a later consolidation notes this too.
            if let Err(error) = Box::pin(self.note_semantics(&reading, false)).await {
                tracing::warn!(%error, "cannot tell whether the load has brought semantic memories");
            }
        }
        if space.config.dimension > 0 {
            Box::pin(self.await_links(space)).await;
        }
        Ok(v1::ImportAck {
            token: Some(positions.token()),
            load: Some(progress(Phase::Done, partitions)),
            ..ack
        })
    }

    /// All that comes before the first proposal. Returns the tables, and the counts of the last batch.
    async fn prepare_load(
        &self,
        begun: &Begun,
        mut batches: Batches,
        told: &Told,
    ) -> Result<(Vec<Table>, v1::ImportAck), Cause> {
        let (seams, room) = (self.base.seams(), &self.base.inner.room);
        let _measured = Measured(room);
        let layout = begun.places.iter().map(|it| described(&it.0)).collect();
        let held = v1::ImportAck {
            counter: begun.counter,
            load: Some(progress(Phase::Reading, layout)),
            ..Default::default()
        };
        told.answer(Ok(held)).await;
        let stamp = self.base.router().here().next_stamp().await?;
        let storage = Arc::clone(self.base.inner.staging.storage());
        let mut rows = Rows::new(begun, stamp, Arc::clone(room), storage);
        let mut next = batches.try_next().await;
        let ack = loop {
            let next_batch = next.map_err(|status| status.message().to_owned())?;
            let (batch, _) = next_batch.ok_or("the stream has ended before its last batch")?;
            if batch.space != begun.name {
                return Err("a batch names another space".into());
            }
            let is_last = batch.last;
            let taking = async move {
                let (taken, rows) = seams.blocking(move || (rows.take(batch), rows)).await;
                let ack = taken?;
                if !is_last {
                    told.answer(Ok(ack.clone())).await;
                }
                Ok::<_, Cause>((ack, rows))
            };
            // The next batch is decoded while this one is taken.
            let reading = async {
                Ok(if is_last {
                    Ok(None)
                } else {
                    batches.try_next().await
                })
            };
            let ack;
            ((ack, rows), next) = futures::future::try_join(taking, reading).await?;
            if is_last {
                break ack;
            }
        };
        let truncated = rows.truncated;
        let tables = Box::pin(self.write_tables(begun, rows, told)).await?;
        // A quota that was set meanwhile has not counted the earlier batches.
        if self.base.has_quota(&begun.space) {
            return Err("the space has got a quota".into());
        }
        Ok((tables, v1::ImportAck { truncated, ..ack }))
    }

    /// The tables of each partition that is not filled yet, one partition after the other.
    async fn write_tables(
        &self,
        begun: &Begun,
        rows: Rows,
        told: &Told,
    ) -> Result<Vec<Table>, Cause> {
        let seams = self.base.seams();
        let mut tables = Vec::new();
        for (place, loader) in rows.into_loaders() {
            let mut sealed = seams.blocking(move || loader.seal()).await;
            let jobs = sealed.jobs();
            told.enter(Phase::Writing, jobs.len() as u64);
            let jobs = futures::stream::iter(jobs).map(|job| self.run_load_job(job, told));
            let written: Vec<_> = jobs.buffer_unordered(TABLES_AT_ONCE).try_collect().await?;
            let (parts, pinned): (Vec<_>, Vec<_>) = written.into_iter().unzip();
            tables.push(Table {
                place,
                load: sealed.finish(begun.id, parts),
                writer: begun.writer(),
                _pinned: pinned.into_iter().flatten().collect(),
            });
        }
        Ok(tables)
    }

    /// Writes one table at a time, so that each is pinned at once and a cancelled load stops soon.
    async fn run_load_job(
        &self,
        mut job: LoadJob,
        told: &Told,
    ) -> Result<(LoadPart, Vec<Pinned>), Cause> {
        let (mut part, mut pinned) = (LoadPart::default(), Vec::new());
        loop {
            let staging = self.base.inner.staging.clone();
            let step = move || {
                let written = job.write_table(&**staging.storage(), &mut part);
                let pin = written.map(|it| it.map(|table| staging.pin_draft(table.name)));
                (pin, job, part)
            };
            let written;
            (written, job, part) = self.base.seams().blocking(step).await;
            let Some(pin) = written? else {
                told.advance(1);
                return Ok((part, pinned));
            };
            pinned.push(pin);
        }
    }

    /// Waits until the vectors are linked as far as after an import through the log, since writes with embeddings are
    /// held back until then. The rows are stored by now, so a failure or a stall only ends the wait.
    async fn await_links(&self, space: &SpaceRecord) {
        let clock = &self.base.seams().clock;
        let (mut least, mut since) = (u64::MAX, clock.monotonic());
        while clock.monotonic().saturating_sub(since) < LINKING_STALL_MAX {
            let deadline = self.base.router().deadline(LOOK_WAIT);
            let reading = &linearizable(space, deadline);
            let tails = space.partitions.iter().map(|place| async move {
                let read = self
                    .base
                    .ask(reading, *place, StatusQuery::default())
                    .await?;
                Ok::<_, Failure>(read.answer.index_tail)
            });
            let tails = try_join_all(tails).await.unwrap_or_default();
            if tails
                .iter()
                .all(|it| *it <= u64::from(INDEX_TAIL_MAX_DEFAULT))
            {
                return;
            }
            let unlinked: u64 = tails.iter().sum();
            if unlinked < least {
                (least, since) = (unlinked, clock.monotonic());
            }
            clock.sleep(LINKING_POLL).await;
        }
    }
}

fn counter_of(batch: &v1::ImportBatch) -> u64 {
    batch.request.as_ref().map_or(0, |it| it.counter)
}

fn described(place: &PartitionRecord) -> v1::LoadPartition {
    v1::LoadPartition {
        id: place.id.0,
        slot_start: place.slots.start.into(),
        slot_end: place.slots.end.into(),
        failure: String::new(),
    }
}

fn progress(phase: Phase, partitions: Vec<v1::LoadPartition>) -> v1::LoadProgress {
    v1::LoadProgress {
        phase: phase.into(),
        partitions,
        ..Default::default()
    }
}

/// Rows under way: when this is dropped, they take no more memory.
struct Measured<'a>(&'a Room);

impl Drop for Measured<'_> {
    fn drop(&mut self) {
        self.0.set_load_bytes(0);
    }
}
