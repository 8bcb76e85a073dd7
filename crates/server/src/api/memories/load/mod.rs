//! Bulk load: from a stream of rows to partitions that hold them, past the log (ADR 0012).
//!
//! This node, the *loader*, takes the rows ([`rows`]), writes them as tables, has the replicas of each
//! partition fetch them, and proposes the command that takes them in ([`fill`]). The client hears every
//! second how far it is ([`told`]); a load that nobody listens to any more is given up where it is.
//!
//! What must hold: nothing is proposed before the client has said that the rows are complete; a
//! partition takes all of its rows or none; the same load again fills what is not filled.
//!
//! Metrics: `engram_bulk_loads`, `engram_bulk_load_rows_total`, `engram_bulk_load_bytes`.

mod fill;
mod mode;
mod rows;
mod told;

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::replica::INDEX_TAIL_MAX_DEFAULT;
use engram_cluster::staging::Pinned;
use engram_core::command::{LoadId, Rejection};
use engram_core::load::{LoadJob, LoadPart};
use engram_core::storage::{NO_ROOM, StorageError};
use engram_core::types::{ClientId, NodeId, Sequence};
use engram_proto::peer::load_state::State;
use engram_proto::peer::{LoadState, StatusQuery};
use engram_proto::v1;
use engram_proto::v1::bulk_load_progress::Phase;
use futures::future::try_join_all;
use futures::{StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use self::fill::Filling;
use self::mode::{Mode, declined};
use self::rows::{Rows, Table};
use self::told::Told;
use super::MemoriesRoom;
use crate::api::Answers;
use crate::api::base::budget::Room;
use crate::api::base::failure::{Failure, InputError};
use crate::api::base::reads::Reading;
use crate::api::base::status;
use crate::api::base::token::{Freshness, Positions};
use engram_cluster::control::{PartitionRecord, SpaceRecord};

/// Loads that a node works on at once: one may take all of the [`Room`].
pub const LOADS_MAX: usize = 1;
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
/// What RocksDB and Unix report when another program has taken the room that a load saw.
const NO_SPACE: &str = "No space left on device";

impl MemoriesRoom {
    pub(crate) fn bulk_load_stream(
        &self,
        parts: Answers<v1::BulkLoadPart>,
    ) -> Answers<v1::BulkLoadProgress> {
        let (answers, outgoing) = mpsc::channel(ANSWERS_WAITING_MAX);
        let (services, told) = (self.clone(), Told::new(answers));
        self.router().seams().spawn("bulk-load", async move {
            let seams = services.router().seams();
            let loading = Box::pin(services.load(parts, &told));
            let ended = tokio::select! {
                biased;
                ended = loading => ended,
                () = told.every_second(seams) => {
                    tracing::info!("bulk load cancelled: the client disconnected");
                    return;
                }
            };
            told.end(ended).await;
        });
        Box::pin(ReceiverStream::new(outgoing))
    }

    /// The last answer to the client.
    async fn load(
        &self,
        mut parts: Answers<v1::BulkLoadPart>,
        told: &Told,
    ) -> Result<v1::BulkLoadProgress, Status> {
        let refuse = |failure: Failure| self.status(&failure);
        // Only the first part says whether the caller may load, so nothing is held before it.
        let mut first = parts.try_next().await?.unwrap_or_default();
        let _place = self.place().await.map_err(refuse)?;
        let _load = self.state.loads.try_acquire().map_err(|_| {
            refuse(Failure::Busy {
                what: "bulk loads",
                limit: LOADS_MAX,
            })
        })?;
        let _measured = Measured(&self.inner.room);
        let begun = self.begin_load(&first, told).await.map_err(refuse)?;
        // From here on, the field holds packed rows.
        first.load.clear();
        let is_import = begun.mode.is_import();
        let rows = match self.take_rows(&begun, first, &mut parts, told).await {
            // The importer may have sent its last row, and then trusts no other error. The message could quote a row.
            Err(status) if is_import => return Err(refuse(declined(status.code()))),
            taken => taken?,
        };
        let truncated = rows.truncated;
        let tables = match Box::pin(self.write_tables(&begun, rows, told)).await {
            Err(failure) if is_import => Err(declined(failure)),
            // A quota that was set meanwhile has not counted the packed rows.
            Ok(_) if is_import && self.has_quota(&begun.space) => {
                Err(declined("the space has a quota"))
            }
            written => written,
        };
        self.inner.room.set_load_bytes(0);
        // Without a change log, a load would start the history of its partition again.
        let is_idle = |table: &Table| is_import && table.load.tables.is_empty();
        let (idle, tables): (Vec<_>, Vec<_>) =
            tables.map_err(refuse)?.into_iter().partition(is_idle);
        let filling = Filling::new(self, told, tables);
        let mut filled = filling.run().await;
        filled.extend(idle.iter().map(|it| (it.place, Ok(Counts::default()))));
        // A partition with a constraint is not empty, but the rows may bring one along.
        if !is_import && filled.iter().all(|(_, result)| result.is_ok()) {
            let aligned =
                self.align_schema(begun.space.config.space, self.router().deadline(LOOK_WAIT));
            Box::pin(aligned).await.map_err(refuse)?;
            let checked = self.check_stayed_unique(&begun.space, self.router().deadline(LOOK_WAIT));
            checked.await.map_err(refuse)?;
        }
        if filled.iter().all(|(_, result)| result.is_ok()) {
            let announced = self.announce_stored_ids(begun.space.config.space, false);
            Box::pin(announced).await.map_err(refuse)?;
            let deadline = self.router().deadline(LOOK_WAIT);
            let reading = Reading::new(&begun.space, &Freshness::Linearizable, deadline);
            // The rows are stored, and a later consolidation notes this too.
            if let Err(error) = Box::pin(self.note_semantics(&reading, false)).await {
                tracing::warn!(%error, "cannot tell whether the load has brought semantic memories");
            }
        }
        if is_import && begun.space.config.dimension > 0 {
            Box::pin(self.await_links(&begun.space)).await;
        }
        let mut result = self.load_result(&begun, filled, told).map_err(refuse)?;
        result.done = truncated;
        Ok(result)
    }

    /// Looks whether the space can be loaded, before its rows are read.
    async fn begin_load(&self, first: &v1::BulkLoadPart, told: &Told) -> Result<Begun, Failure> {
        let (id, mode) = Mode::parse(&first.load)?;
        let deadline = self.router().deadline(LOOK_WAIT);
        let space = self.space(&first.space, deadline).await?;
        if space.embedder().is_some() && !mode.is_import() {
            return Err(InputError::BulkLoadWithEmbedder.into());
        }
        if mode.is_import() {
            // A quota admits an import batch by batch.
            if self.has_quota(&space) {
                return Err(declined("the space has a quota"));
            }
        }
        let reading = &Reading::new(&space, &Freshness::Linearizable, deadline);
        let states = space.partitions.iter().map(|place| async move {
            let read = self.ask(reading, *place, StatusQuery::default()).await?;
            let load = read.answer.load.unwrap_or_default();
            let place = Place::of(*place, id, (load, read.position.sequence));
            match place.is_used && mode != Mode::RepeatedImport {
                true => Err(Failure::from(Rejection::NotFresh)),
                false => Ok(place),
            }
        });
        let places = try_join_all(states).await?;
        told.enter(Phase::Reading, 0);
        if mode.is_import() {
            // The importer waits for this before it reads its files.
            told.send();
        }
        Ok(Begun {
            space,
            id,
            mode,
            places,
        })
    }

    /// All rows, each with the loader of its partition.
    async fn take_rows(
        &self,
        begun: &Begun,
        first: v1::BulkLoadPart,
        parts: &mut Answers<v1::BulkLoadPart>,
        told: &Told,
    ) -> Result<Rows, Status> {
        let seams = self.router().seams();
        let refuse = |failure: Failure| self.status(&failure);
        let stamp = self.router().here().next_stamp().await;
        let stamp = stamp.map_err(|error| refuse(disk_failure(error)))?;
        let mut rows = Rows::new(
            begun,
            stamp,
            Arc::clone(&self.inner.room),
            (
                self.router().local(),
                Arc::clone(self.inner.staging.storage()),
            ),
        );
        let mut next = Some(first);
        while let Some(part) = next {
            let is_last = part.last;
            let taking = seams.blocking(move || (rows.take(part), rows));
            // The next part is decoded while this one is taken.
            let ((taken, back), read) = match is_last {
                true => (taking.await, Ok(None)),
                false => tokio::join!(taking, parts.try_next()),
            };
            taken.map_err(refuse)?;
            told.rows(&back);
            if is_last {
                return Ok(back);
            }
            (rows, next) = (back, read?);
        }
        let missing = InputError::Missing("the final part of the load");
        Err(refuse(missing.into()))
    }

    /// The tables of each partition that is not filled yet, one partition after the other.
    async fn write_tables(
        &self,
        begun: &Begun,
        rows: Rows,
        told: &Told,
    ) -> Result<Vec<Table>, Failure> {
        let seams = self.router().seams();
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
    ) -> Result<(LoadPart, Vec<Pinned>), Failure> {
        let (mut part, mut pinned) = (LoadPart::default(), Vec::new());
        loop {
            let staging = self.inner.staging.clone();
            let step = move || {
                let written = job.write_table(&**staging.storage(), &mut part);
                let pin = written.map(|it| it.map(|table| staging.pin_draft(table.name)));
                (pin, job, part)
            };
            let written;
            (written, job, part) = self.router().seams().blocking(step).await;
            let Some(pin) = written.map_err(|it| table_failure(it, self.router().local()))? else {
                told.advance(1);
                return Ok((part, pinned));
            };
            pinned.push(pin);
        }
    }

    /// Waits until the vectors are linked as far as after an import through the log, since writes with embeddings are
    /// held back until then. The rows are stored by now, so a failure or a stall only ends the wait.
    async fn await_links(&self, space: &SpaceRecord) {
        let clock = &self.router().seams().clock;
        let (mut least, mut since) = (u64::MAX, clock.monotonic());
        while clock.monotonic().saturating_sub(since) < LINKING_STALL_MAX {
            let deadline = self.router().deadline(LOOK_WAIT);
            let reading = &Reading::new(space, &Freshness::Linearizable, deadline);
            let tails = space.partitions.iter().map(|place| async move {
                let read = self.ask(reading, *place, StatusQuery::default()).await?;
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

    /// What became of each partition; a failure when a plain bulk load has filled none.
    fn load_result(
        &self,
        begun: &Begun,
        filled: Vec<(PartitionRecord, Result<Counts, Failure>)>,
        told: &Told,
    ) -> Result<v1::BulkLoadProgress, Failure> {
        let is_import = begun.mode.is_import();
        let before = begun.places.iter().filter_map(|place| {
            if place.is_used {
                return Some((place.record, Err(Rejection::NotFresh.into())));
            }
            let counts = place.loaded?;
            Some((place.record, Ok(counts)))
        });
        let all: Vec<_> = before.chain(filled).collect();
        let none = all.iter().all(|(_, result)| result.is_err());
        let mut partitions = Vec::new();
        let mut positions = Positions::default();
        for (place, result) in all {
            let (counts, failure) = match result {
                Ok(counts) => {
                    positions.join(&Positions::written(place.id, counts.sequence));
                    (counts, String::new())
                }
                Err(failure) if none && !is_import => return Err(failure),
                Err(failure) if is_import && status::code(&failure) == NOT_FRESH => {
                    (Counts::default(), NOT_FRESH.to_owned())
                }
                Err(failure) => (Counts::default(), failure.to_string()),
            };
            partitions.push(v1::BulkLoadedPartition {
                partition: place.id.0,
                memories: counts.memories,
                edges: counts.edges,
                failure,
            });
        }
        Ok(told.done(partitions, &positions))
    }
}

fn table_failure(error: StorageError, node: NodeId) -> Failure {
    match error {
        StorageError::Table { reason, .. } if reason == NO_ROOM || reason.contains(NO_SPACE) => {
            Failure::DiskFull { node }
        }
        other => disk_failure(other),
    }
}

fn disk_failure(cause: impl std::fmt::Display) -> Failure {
    Failure::Disk(cause.to_string())
}

/// A load under way: when it has ended, no rows take memory.
struct Measured<'a>(&'a Room);

impl Drop for Measured<'_> {
    fn drop(&mut self) {
        self.0.set_load_bytes(0);
    }
}

/// A load whose rows may come.
struct Begun {
    space: SpaceRecord,
    id: LoadId,
    mode: Mode,
    places: Vec<Place>,
}

impl Begun {
    /// The writer that history names, if it records the load.
    fn writer(&self) -> Option<ClientId> {
        (self.mode.is_import() && self.space.history.is_some()).then_some(ClientId(self.id.0))
    }
}

/// Rows that a partition holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Counts {
    memories: u64,
    edges: u64,
    /// Of a state that has them.
    sequence: Sequence,
}

/// A partition, and what it has taken of this very load before.
#[derive(Clone, Copy, Debug)]
struct Place {
    record: PartitionRecord,
    loaded: Option<Counts>,
    /// Something other than this load has written to it.
    is_used: bool,
}

impl Place {
    /// `state` is that of the partition at a sequence.
    fn of(record: PartitionRecord, id: LoadId, (state, sequence): (LoadState, Sequence)) -> Self {
        let is_fresh = matches!(state.state, Some(State::Fresh(_)));
        let loaded = match state.state {
            Some(State::Loaded(loaded)) if loaded.id[..] == id.0 => Some(Counts {
                memories: loaded.memories,
                edges: loaded.edges,
                sequence,
            }),
            Some(State::Fresh(_) | State::Loaded(_)) | None => None,
        };
        Self {
            record,
            loaded,
            is_used: !is_fresh && loaded.is_none(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_not_reported_as_a_failed_one() {
        let code = |reason: &str| {
            let (what, reason) = (String::new(), reason.to_owned());
            status::code(&table_failure(
                StorageError::Table { what, reason },
                NodeId(1),
            ))
        };
        assert_eq!(
            [NO_ROOM, "IO error: No space left on device: x", "I/O error"].map(code),
            ["DISK_FULL", "DISK_FULL", "DISK_FAILED"]
        );
    }
}
