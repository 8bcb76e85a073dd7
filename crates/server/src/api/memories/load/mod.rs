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

use engram_core::command::{LoadId, Rejection};
use engram_core::storage::StorageError;
use engram_core::types::{Release, Sequence};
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
const LOOK_WAIT: std::time::Duration = std::time::Duration::from_secs(30);
/// The failure by which an importer knows that a partition has taken none of its rows.
const NOT_FRESH: &str = "NOT_FRESH";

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
        // From here on, the field holds properties.
        first.load.clear();
        let is_import = begun.mode.is_import();
        let rows = match self.take_rows(&begun, first, &mut parts, told).await {
            // The importer may have sent its last row, and then trusts no other error. The message could quote a row.
            Err(status) if is_import => return Err(refuse(declined(status.code()))),
            taken => taken?,
        };
        let tables = match Box::pin(self.write_tables(&begun, rows, told)).await {
            Err(failure) if is_import => Err(declined(failure)),
            written => written,
        };
        // Without a change log, a load would start the history of its partition again.
        let is_idle = |table: &Table| is_import && table.load.tables.is_empty();
        let (idle, tables): (Vec<_>, Vec<_>) =
            tables.map_err(refuse)?.into_iter().partition(is_idle);
        let filling = Filling::new(self, told, tables);
        let mut filled = filling.run().await;
        filled.extend(idle.iter().map(|it| (it.place, Ok(Counts::default()))));
        // A partition with a constraint is not empty, but the rows may bring one along.
        if !is_import && filled.iter().all(|(_, result)| result.is_ok()) {
            let checked = self.check_stayed_unique(&begun.space, self.router().deadline(LOOK_WAIT));
            checked.await.map_err(refuse)?;
        }
        self.load_result(&begun, filled, told).map_err(refuse)
    }

    /// Looks whether the space can be loaded, before its rows are read.
    async fn begin_load(&self, first: &v1::BulkLoadPart, told: &Told) -> Result<Begun, Failure> {
        let (id, mode) = Mode::parse(&first.load)?;
        let deadline = self.router().deadline(LOOK_WAIT);
        let space = self.space(&first.space, deadline).await?;
        if space.embedder().is_some() {
            return Err(InputError::BulkLoadWithEmbedder.into());
        }
        if mode.is_import() {
            self.require_release(Release::FOURTH, "a direct import")?;
            // An import analyses texts and repairs documents, and a quota admits it batch by batch.
            if space.text.is_some() || self.has_quota(&space) {
                return Err(declined("the space has keywords or a quota"));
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
        let stamp = stamp.map_err(|error| refuse(Failure::Disk(error.to_string())))?;
        let mut rows = Rows::new(
            begun,
            (stamp, self.router().map().release),
            std::sync::Arc::clone(&self.inner.room),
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
        let staging = &self.inner.staging;
        let mut tables = Vec::new();
        let mut now = None;
        if begun.mode.is_import() {
            // History should not show the rows at a time when they were still being read.
            let stamp = self.router().here().next_stamp().await;
            now = Some(stamp.map_err(|error| Failure::Disk(error.to_string()))?);
        }
        for (place, mut loader) in rows.into_loaders() {
            if let Some(now) = now {
                loader.redate(now);
            }
            let mut sealed = seams.blocking(move || loader.seal()).await;
            let jobs = sealed.jobs();
            told.enter(Phase::Writing, jobs.len() as u64);
            let jobs = futures::stream::iter(jobs).map(|job| {
                let storage = std::sync::Arc::clone(staging.storage());
                async move {
                    let part = seams.blocking(move || job.run(storage.as_ref())).await?;
                    told.advance(1);
                    let names = part.tables.iter().map(|table| table.name).collect();
                    Ok((staging.pin(names), part))
                }
            });
            let parts: Vec<_> = jobs.buffered(TABLES_AT_ONCE).collect().await;
            let parts = parts.into_iter().collect::<Result<Vec<_>, StorageError>>();
            let parts = parts.map_err(|error| Failure::Disk(error.to_string()))?;
            let (_pinned, parts) = parts.into_iter().unzip();
            let load = sealed.finish(begun.id, parts);
            tables.push(Table {
                place,
                load,
                _pinned,
            });
        }
        Ok(tables)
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
