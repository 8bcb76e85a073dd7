//! Intents: files that describe a repair, so that it is finished even if its call fails or its node stops.
//!
//! A call stores one before it writes, and removes it after the repair. The job `repairs` takes over each that is
//! dropped instead, or found at the start. They are files because they hold text, which must not outlast a purge.
//! A purge stores none: resumed late it would erase too much, and its repetition needs the chunks that are left.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_cluster::seams::Disk;
use engram_core::backoff::Backoff;
use engram_core::planted;
use engram_core::scope::Scope;
use engram_core::types::{HashSlot, MemoryHash, SpaceId};
use engram_proto::convert::{decode_record, encode_record};
use futures::StreamExt as _;
use futures::channel::mpsc::{UnboundedSender, unbounded};
use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::{Chunks, Repair};
use crate::base::failure::Failure;
use crate::base::reads::{Reading, linearizable};
use crate::base::status;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::{WAIT_DEFAULT, WAIT_MAX};

const JOB: &str = "repairs";
/// Intents of a node. Further writes go without one.
const PENDING_REPAIRS_MAX: usize = 4_096;
/// Repairs that the job runs at once.
const RESUMED_REPAIRS_MAX: usize = 4;
/// Before each attempt. The first pause lets a client's own repetition go ahead.
const PAUSES: Backoff = Backoff::doubling(Duration::from_secs(1)).up_to(Duration::from_secs(10));
/// A write that got no answer may apply after its repair, so the job repairs once more after this time.
const LATE_WRITE_WAIT: Duration = Duration::from_secs(10);

/// The intents of a node.
pub(in crate::memories) struct Intents {
    directory: PathBuf,
    places: Arc<Semaphore>,
    job: UnboundedSender<Pending>,
}

struct Pending {
    path: PathBuf,
    place: Option<OwnedSemaphorePermit>,
    job: UnboundedSender<Pending>,
}

/// Hands its repair to the job when it is dropped. The default has none.
#[derive(Default)]
#[must_use]
pub struct Intent(Option<Pending>);

impl Drop for Intent {
    fn drop(&mut self) {
        if let Some(pending) = self.0.take() {
            // If the job has stopped, the next start finds the file.
            let job = pending.job.clone();
            drop(job.unbounded_send(pending));
        }
    }
}

impl Intents {
    fn pending(&self, name: &str) -> Pending {
        let (path, job) = (self.directory.join(name), self.job.clone());
        let place = Arc::clone(&self.places).try_acquire_owned().ok();
        Pending { path, place, job }
    }
}

/// A file holds this versioned record, and then its BLAKE3 hash.
#[derive(Serialize, Deserialize)]
struct Record<R> {
    space: SpaceId,
    scope: Option<String>,
    /// The sources of [`Repair::lost_links`].
    lost_sources: Vec<MemoryHash>,
    repair: R,
}

/// Blocks.
fn read(disk: &dyn Disk, path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::Read::read_to_end(&mut disk.open_file(path)?, &mut bytes)?;
    Ok(bytes)
}

fn decode(bytes: &[u8]) -> Option<Record<Repair<'static>>> {
    let parts = bytes.split_last_chunk::<{ blake3::OUT_LEN }>();
    let intact = parts.filter(|(record, hash)| blake3::hash(record).as_bytes() == *hash);
    decode_record(intact?.0).ok()
}

impl MemoriesRoom {
    /// Stores the repair, unless it is empty. It never fails, because forgetting must work on a full disk.
    pub async fn intend(&self, space: &SpaceRecord, repair: &Repair<'_>) -> Intent {
        let is_due =
            repair.applies_to(space) && !repair.is_empty() && self.may_store(space, repair);
        let Some(intents) = self.state.intents.get().filter(|_| is_due) else {
            return Intent::default();
        };
        let seams = self.base.seams();
        let mut bytes = Vec::from(encode_record(&Record {
            space: space.config.space,
            scope: space.scope().map(|it| it.name().to_owned()),
            lost_sources: repair.lost_links.iter().map(|it| it.0).collect(),
            repair,
        }));
        let random = u128::from_be_bytes(seams.random_id());
        // A purge finds the files of its space by these names, and waits for them.
        let pending = intents.pending(&format!("{}-{random:032x}", space.config.space));
        // The work makes the intent, so that a cancelled call hands it over only once the file exists.
        let stored = self.on_disk(move |disk| {
            if pending.place.is_none() {
                return Err(io::Error::other("too many repairs are pending"));
            }
            let hash = blake3::hash(&bytes);
            bytes.extend_from_slice(hash.as_bytes());
            let written = disk.write_file(&pending.path, &bytes);
            written.inspect_err(|_| drop(disk.remove_file(&pending.path)))?;
            Ok(Intent(Some(pending)))
        });
        stored.await.unwrap_or_else(|error| {
            tracing::debug!(%error, "a repair is not stored, so it cannot be resumed");
            self.base.job(JOB).record_failure();
            Intent::default()
        })
    }

    /// The purge of a document waits only for its replicas, so no other node may store its text.
    fn may_store(&self, space: &SpaceRecord, repair: &Repair<'_>) -> bool {
        let (map, local) = (self.base.router().map(), self.base.router().local());
        let is_here = |id: &str| {
            let group = space.partition_of(HashSlot::of(id)).group;
            map.replicas(group).contains(&local)
        };
        repair.chunks.iter().all(|chunks| match chunks {
            Chunks::Revised(all) => all.iter().all(|it| it.chunks.is_empty() || is_here(&it.id)),
            _ => true,
        })
    }

    /// Removes an intent whose repair is done, or is not needed. If that fails, the job takes it.
    pub(crate) async fn discard(&self, intent: &mut Intent) {
        if let Some(path) = intent.0.as_ref().map(|it| it.path.clone())
            && self.on_disk(move |it| it.remove_file(&path)).await.is_ok()
        {
            intent.0 = None;
        }
    }

    /// Only for a single write: of several, another may have been applied.
    pub async fn discard_if_refused(&self, intent: &mut Intent, failure: Option<&Failure>) {
        if failure.is_some_and(status::is_not_applied) {
            self.discard(intent).await;
        }
    }

    /// Runs the repair, and removes its intent if that succeeds.
    pub fn fulfil<'a>(
        &'a self,
        reading: &'a Reading<'a>,
        (repair, mut intent): (Repair<'a>, Intent),
        positions: &'a mut Positions,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            self.repair(reading, repair, positions).await?;
            self.discard(&mut intent).await;
            Ok(())
        })
    }

    async fn on_disk<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn Disk) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let seams = self.base.seams();
        let disk = Arc::clone(&seams.disk);
        seams.blocking(move || work(disk.as_ref())).await
    }

    /// Starts the job. Until then, writes store no intents.
    pub fn start_repairs(&self, data_dir: &Path) {
        let (job, dropped) = unbounded();
        self.state.intents.get_or_init(|| Intents {
            directory: data_dir.join("repairs"),
            places: Arc::new(Semaphore::new(PENDING_REPAIRS_MAX)),
            job,
        });
        let (room, turns) = (self.clone(), Arc::new(Semaphore::new(RESUMED_REPAIRS_MAX)));
        let resume =
            move |pending: Pending| room.clone().resume_intent(pending, Arc::clone(&turns));
        self.base
            .job(JOB)
            .spawn(Box::pin(dropped.for_each_concurrent(None, resume)));
    }

    /// Hands what an earlier process has left to the job. Comes before the first call.
    pub fn resume_repairs(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if !planted!("repairs-are-not-resumed") {
                drop(self.stored_intents().await);
            }
        })
    }

    /// As [`Self::resume_repairs`], but first tries each at once. For a single node that has applied its logs, so
    /// that no write can come late.
    pub fn finish_repairs(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let deadline = self.base.router().deadline(WAIT_DEFAULT);
            for mut intent in self.stored_intents().await {
                if let Some(pending) = &intent.0
                    && self.attempt_repair(&pending.path, deadline).await
                {
                    self.discard(&mut intent).await;
                }
            }
        })
    }

    async fn stored_intents(&self) -> Vec<Intent> {
        let Some(intents) = self.state.intents.get() else {
            return Vec::new();
        };
        let directory = intents.directory.clone();
        let names = self.on_disk(move |disk| disk.list_files(&directory)).await;
        let names = names.unwrap_or_else(|error| {
            tracing::warn!(%error, "the pending repairs cannot be listed");
            Vec::new()
        });
        Vec::from_iter(names.iter().map(|it| Intent(Some(intents.pending(it)))))
    }

    async fn resume_intent(self, pending: Pending, turns: Arc<Semaphore>) {
        let clock = &self.base.seams().clock;
        for wait in [Duration::ZERO, LATE_WRITE_WAIT] {
            for attempt in 0..u32::MAX {
                clock.sleep(PAUSES.pause(attempt).max(wait)).await;
                let _turn = turns.acquire().await;
                let deadline = self.base.router().deadline(WAIT_MAX);
                if self.attempt_repair(&pending.path, deadline).await {
                    break;
                }
            }
        }
        self.discard(&mut Intent(Some(pending))).await;
    }

    /// False if another attempt is needed.
    async fn attempt_repair(&self, path: &Path, deadline: Deadline) -> bool {
        let job = self.base.job(JOB);
        let _run = job.begin_run();
        let Err(failure) = Box::pin(self.replay_intent(path.to_owned(), deadline)).await else {
            return true;
        };
        job.record_failure();
        let is_permanent = status::is_permanent(&failure);
        match is_permanent {
            true => tracing::warn!(%failure, "the repair of a document is given up"),
            false => tracing::debug!(%failure, "the repair of a document has failed"),
        }
        is_permanent
    }

    async fn replay_intent(&self, path: PathBuf, deadline: Deadline) -> Result<(), Failure> {
        let seams = self.base.seams();
        let bytes = match self.on_disk(move |disk| read(disk, &path)).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            bytes => bytes.map_err(|error| Failure::Disk(error.to_string()))?,
        };
        let Some(record) = decode(&bytes) else {
            tracing::warn!("the file of a pending repair is damaged, so the repair is given up");
            return Ok(());
        };
        // After a start, the map may not have the space or its keyword index yet.
        let is_current = Box::pin(self.base.router().confirm_map(deadline.left(seams))).await;
        let space = match self.base.space_with_id(record.space) {
            Ok(space) if record.repair.applies_to(&space) => space,
            _ if is_current => return Ok(()),
            _ => return Err(Failure::Internal("the cluster map may be old".into())),
        };
        let scope = record.scope.and_then(|name| Scope::new(&name).ok());
        let space = space.narrowed_to(scope.as_ref());
        let (reading, mut repair) = (linearizable(&space, deadline), record.repair);
        let positions = &mut Positions::default();
        let documents = self
            .documents_of_chunks(&reading, &record.lost_sources, positions)
            .await?;
        repair.stale.extend(documents);
        Box::pin(self.drop_overtaken(&reading, &mut repair)).await?;
        self.repair(&reading, repair, positions).await.map(drop)
    }
}
