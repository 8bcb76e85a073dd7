//! A repository in a bucket of an object store that speaks S3's protocol. Objects are called as the
//! files of a directory are, below a prefix.
//!
//! Nobody may remove what another command is about to name, or to read. A directory has `flock` for
//! that, which ends with its process. Here a command puts an object of its own under `locks/` before it
//! looks for those of others: of two that come at once, at least one sees the other, as stores list what
//! was written before. No lock ends by itself after a time: who stood still for longer would go on to
//! delete chunks that others rely on. A lock is void once its process is known to have exited, or once
//! `locks/NAME.released` exists, which credentials that may not delete write instead. Any other lock
//! that a killed command left is removed by `engram backup unlock`.

use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::sync::Arc;

use futures::TryStreamExt as _;
use object_store::path::Path;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt as _, PutMode};
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;

use super::aws::{self, RegionHint, SettingsError};
use super::manifest::{BackupId, ChunkHash};
use super::owner::Owner;
use super::segments::{self, SEGMENT_BYTES_MAX, SEGMENTS, segment_id};
use super::{
    BACKUPS, CHUNK_FILE_BYTES_MAX, CHUNKS, Chunks, Lock, MANIFEST_BYTES_MAX, MARKER, MARKER_TEXT,
    Repository, RepositoryError,
};
use engram_seams::{Entropy, Seams};

const LOCKS: &str = "locks";
const WRITING: &str = "writing";
const READING: &str = "reading";
/// Suffix of the object that voids the lock of the same name.
const RELEASED: &str = ".released";
/// Largest lock object that is read, in bytes.
const LOCK_BYTES_MAX: u64 = 1 << 10;

/// `s3://BUCKET/PREFIX`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BucketPlace {
    pub(crate) bucket: String,
    pub(crate) prefix: Path,
}

/// A bucket with backups. Its methods block, and are called on threads of a runtime with several.
pub struct Bucket {
    place: String,
    prefix: Path,
    store: Arc<dyn ObjectStore>,
    entropy: Arc<dyn Entropy>,
    runtime: Handle,
    /// Where the credentials come from.
    credentials: String,
    /// Ends every request except those that delete or release.
    interrupt: CancellationToken,
    /// The chunks that are there, and their sizes, once somebody has asked: one list in place of
    /// a request for each.
    there: Mutex<Option<BTreeMap<ChunkHash, u64>>>,
}

impl BucketPlace {
    pub fn parse(text: &str) -> Option<Self> {
        let rest = text.strip_prefix("s3://")?;
        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let fits = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_bucket = !bucket.is_empty() && bucket.bytes().all(fits) && !prefix.starts_with('/');
        let prefix = Path::parse(prefix.strip_suffix('/').unwrap_or(prefix)).ok()?;
        is_bucket.then(|| Self {
            bucket: bucket.to_owned(),
            prefix,
        })
    }
}

impl fmt::Display for BucketPlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s3://{}", self.bucket)?;
        if self.prefix.is_root() {
            return Ok(());
        }
        write!(f, "/{}", self.prefix)
    }
}

impl Bucket {
    /// Opens a repository.
    ///
    /// # Errors
    /// When there is none, it is of another format, or it cannot be reached.
    pub fn open(
        place: &BucketPlace,
        seams: &Seams,
        interrupt: &CancellationToken,
    ) -> Result<Self, RepositoryError> {
        match Self::reach(place, seams, interrupt)? {
            (bucket, true) => Ok(bucket),
            (bucket, false) => Err(bucket.not_a_repository()),
        }
    }

    /// Opens a repository, or makes one where there is no object yet.
    ///
    /// # Errors
    /// When there are other objects, or it cannot be made.
    pub fn open_or_create(
        place: &BucketPlace,
        seams: &Seams,
        interrupt: &CancellationToken,
    ) -> Result<Self, RepositoryError> {
        match Self::reach(place, seams, interrupt)? {
            (bucket, true) => Ok(bucket),
            (bucket, false) => bucket.created(),
        }
    }

    /// Connects, and says whether a repository is there. Follows the bucket to its region.
    fn reach(
        place: &BucketPlace,
        seams: &Seams,
        interrupt: &CancellationToken,
    ) -> Result<(Self, bool), RepositoryError> {
        let unusable = |error: SettingsError| RepositoryError::Io {
            path: place.to_string().into(),
            source: std::io::Error::new(std::io::ErrorKind::InvalidInput, error),
        };
        let mut settings = aws::settings().map_err(unusable)?;
        tracing::info!("AWS credentials: {}", settings.source);
        let hint = RegionHint::default();
        let attempt = |settings: &aws::Settings| {
            let store = aws::connect(&place.bucket, settings, &hint, seams).map_err(unusable)?;
            let bucket = Self {
                credentials: settings.source.clone(),
                interrupt: interrupt.clone(),
                ..Self::over(store, place, seams.entropy.clone())
            };
            bucket.has_marker().map(|exists| (bucket, exists))
        };
        let first = attempt(&settings);
        let region = hint.lock().take().filter(|_| first.is_err());
        match region.is_some_and(|region| settings.switch_region(region)) {
            true => attempt(&settings),
            false => first,
        }
    }

    /// Called on a thread of the runtime that the requests are to run on.
    fn over(store: Arc<dyn ObjectStore>, place: &BucketPlace, entropy: Arc<dyn Entropy>) -> Self {
        Self {
            place: place.to_string(),
            prefix: place.prefix.clone(),
            store,
            entropy,
            runtime: Handle::current(),
            credentials: String::new(),
            interrupt: CancellationToken::new(),
            there: Mutex::new(None),
        }
    }

    fn created(self) -> Result<Self, RepositoryError> {
        if self.has_marker()? {
            return Ok(self);
        }
        let mut objects = self.store.list(Some(&self.prefix));
        let first = self.wait(objects.try_next());
        if first.map_err(|error| self.error(error))?.is_some() {
            return Err(self.not_a_repository());
        }
        // Somebody else may make it at the same time.
        self.create(&self.prefix.clone().join(MARKER), MARKER_TEXT.as_bytes())?;
        Ok(self)
    }

    fn has_marker(&self) -> Result<bool, RepositoryError> {
        let path = self.prefix.clone().join(MARKER);
        match self.read(&path, MARKER_TEXT.len() as u64) {
            Ok(Some(text)) if text == MARKER_TEXT.as_bytes() => Ok(true),
            Ok(Some(_)) | Err(RepositoryError::TooLarge { .. }) => Err(RepositoryError::Newer {
                path: self.place.clone().into(),
            }),
            Ok(None) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn not_a_repository(&self) -> RepositoryError {
        RepositoryError::NotARepository {
            path: self.place.clone().into(),
        }
    }

    /// Requests are asynchronous, a repository's methods are not.
    fn wait<T>(&self, request: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
        let outcome = block_on(&self.runtime, self.interrupt.run_until_cancelled(request));
        outcome.unwrap_or_else(|| Err(interrupted()))
    }

    fn error(&self, error: Error) -> RepositoryError {
        let message = format!("{error} (credentials: {})", self.credentials);
        RepositoryError::Store {
            place: self.place.clone(),
            source: Box::new(StoreError {
                message,
                source: error,
            }),
        }
    }

    /// An object's bytes; `None` when there is none.
    fn read(&self, path: &Path, bytes_max: u64) -> Result<Option<Vec<u8>>, RepositoryError> {
        let object = match self.wait(self.store.get(path)) {
            Ok(object) => object,
            Err(Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(self.error(error)),
        };
        // The size that the store has announced is all that is read of the answer.
        let bytes = object.meta.size;
        if bytes > bytes_max {
            return Err(RepositoryError::TooLarge {
                path: format!("{}: {path}", self.place).into(),
                bytes,
                max: bytes_max,
            });
        }
        let read = self.wait(object.bytes());
        Ok(Some(read.map_err(|error| self.error(error))?.into()))
    }

    /// Writes an object where there is none. False when there is one with other bytes.
    fn create(&self, path: &Path, bytes: &[u8]) -> Result<bool, RepositoryError> {
        let payload = bytes.to_vec().into();
        match self.wait(self.store.put_opts(path, payload, PutMode::Create.into())) {
            Ok(_) => Ok(true),
            // It may be ours: a request is repeated when its answer was lost.
            Err(Error::AlreadyExists { .. }) => {
                let there = self.read(path, bytes.len() as u64);
                match there {
                    Ok(there) => Ok(there.as_deref() == Some(bytes)),
                    Err(RepositoryError::TooLarge { .. }) => Ok(false),
                    Err(error) => Err(error),
                }
            }
            Err(error) => Err(self.error(error)),
        }
    }

    /// False when it was not there.
    fn remove(&self, path: &Path) -> Result<bool, RepositoryError> {
        if self.interrupt.is_cancelled() {
            return Err(self.error(interrupted()));
        }
        // Not abandoned on an interrupt: the request could take effect after the lock is released.
        match block_on(&self.runtime, self.store.delete(path)) {
            Ok(()) => Ok(true),
            Err(Error::NotFound { .. }) => Ok(false),
            Err(error) => Err(self.error(error)),
        }
    }

    fn list(&self, below: &str) -> Result<Vec<ObjectMeta>, RepositoryError> {
        let prefix = self.prefix.clone().join(below);
        let objects = self.wait(self.store.list(Some(&prefix)).try_collect());
        objects.map_err(|error| self.error(error))
    }

    fn chunk_path(&self, hash: ChunkHash) -> Path {
        let name = hash.to_string();
        let below = self.prefix.clone().join(CHUNKS).join(&name[..2]);
        below.join(name)
    }

    fn manifest_path(&self, id: &BackupId) -> Path {
        self.prefix.clone().join(BACKUPS).join(id.as_str())
    }

    fn segment_path(&self, number: u64) -> Path {
        (self.prefix.clone().join(SEGMENTS)).join(segments::file_name(number))
    }

    /// Looks at the chunks that are there, or changes what is known of them.
    fn with_chunks<T>(
        &self,
        look: impl FnOnce(&mut BTreeMap<ChunkHash, u64>) -> T,
    ) -> Result<T, RepositoryError> {
        let mut there = self.there.lock();
        if there.is_none() {
            let objects = self.list(CHUNKS)?;
            let known = objects.iter().filter_map(|object| {
                let hash = ChunkHash::parse(object.location.filename()?)?;
                Some((hash, object.size))
            });
            *there = Some(known.collect());
        }
        Ok(look(there.get_or_insert_default()))
    }

    fn lock(&self, kind: &str) -> Result<Lock, RepositoryError> {
        let mut random = [0; 8];
        self.entropy.fill(&mut random);
        let name = format!("{kind}-{:016x}", u64::from_le_bytes(random));
        let own = self.prefix.clone().join(LOCKS).join(name);
        // Removed in any case: the answer may be lost, and the object there.
        let mut held = Held {
            path: own,
            is_there: true,
            place: self.place.clone(),
            store: Arc::clone(&self.store),
            runtime: self.runtime.clone(),
        };
        let owner = Owner::current().and_then(|owner| serde_json::to_vec(&owner).ok());
        match self.wait(self.store.put(&held.path, owner.unwrap_or_default().into())) {
            Ok(_) => {}
            // Who may only read cannot tell others of it: what they remove is missed then, and said.
            Err(Error::PermissionDenied { .. }) if kind == READING => {
                held.is_there = false;
                return Ok(Lock {
                    _held: Box::new(held),
                });
            }
            Err(error) => {
                held.is_there = !matches!(error, Error::PermissionDenied { .. });
                return Err(self.error(error));
            }
        }
        let excludes = |other: &ObjectMeta| {
            let name = other.location.filename().unwrap_or_default();
            other.location != held.path && (kind == WRITING || name.starts_with(WRITING))
        };
        for other in self.unreleased_locks()?.iter().filter(|it| excludes(it)) {
            if !self.is_abandoned(other)? {
                return Err(RepositoryError::LockedSince {
                    place: self.place.clone(),
                    since: other.last_modified.to_rfc3339(),
                });
            }
            tracing::warn!(
                "ignoring the lock {}: its process has exited",
                other.location
            );
            if let Err(error) = self.wait(release(&*self.store, &other.location)) {
                tracing::debug!(%error, "an abandoned lock stays");
            }
        }
        Ok(Lock {
            _held: Box::new(held),
        })
    }

    /// The locks without a release marker. Deletes the others if the credentials allow it.
    fn unreleased_locks(&self) -> Result<Vec<ObjectMeta>, RepositoryError> {
        let is_marker = |object: &ObjectMeta| object.location.as_ref().ends_with(RELEASED);
        let (markers, mut locks): (Vec<_>, Vec<_>) =
            self.list(LOCKS)?.into_iter().partition(is_marker);
        let mut may_delete = true;
        for marker in markers {
            let name = marker.location.filename().unwrap_or_default();
            let name = name.trim_end_matches(RELEASED);
            let lock = self.prefix.clone().join(LOCKS).join(name);
            locks.retain(|other| other.location != lock);
            // The marker goes last, or the lock would count again.
            may_delete =
                may_delete && self.remove(&lock).is_ok() && self.remove(&marker.location).is_ok();
        }
        Ok(locks)
    }

    /// Whether a lock is gone by now, or its process has exited.
    fn is_abandoned(&self, lock: &ObjectMeta) -> Result<bool, RepositoryError> {
        if !(1..=LOCK_BYTES_MAX).contains(&lock.size) {
            return Ok(false);
        }
        Ok(self
            .read(&lock.location, LOCK_BYTES_MAX)?
            .is_none_or(|bytes| {
                serde_json::from_slice::<Owner>(&bytes).is_ok_and(|owner| owner.has_exited())
            }))
    }
}

fn block_on<T>(runtime: &Handle, future: impl Future<Output = T>) -> T {
    tokio::task::block_in_place(|| runtime.block_on(future))
}

fn interrupted() -> Error {
    Error::Generic {
        store: "S3",
        source: "the command was interrupted".into(),
    }
}

/// Deletes a lock, or marks it as released if the credentials may not delete.
async fn release(store: &dyn ObjectStore, lock: &Path) -> Result<(), Error> {
    match store.delete(lock).await {
        Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
        Err(Error::PermissionDenied { .. }) => {
            let marker = Path::parse(format!("{lock}{RELEASED}"))?;
            store.put(&marker, Vec::new().into()).await.map(drop)
        }
        Err(error) => Err(error),
    }
}

/// An error of the store, with the source of the credentials in its message.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
struct StoreError {
    message: String,
    source: Error,
}

/// A lock's object, removed when the lock ends.
struct Held {
    path: Path,
    is_there: bool,
    place: String,
    store: Arc<dyn ObjectStore>,
    runtime: Handle,
}

impl Drop for Held {
    fn drop(&mut self) {
        if !self.is_there {
            return;
        }
        if let Err(error) = block_on(&self.runtime, release(&*self.store, &self.path)) {
            let (lock, place) = (&self.path, &self.place);
            tracing::error!(
                "the lock {lock} could not be released: {error}; it blocks backups from other \
                 machines until you run: engram backup unlock {place}"
            );
        }
    }
}

impl Chunks for Bucket {
    fn put_chunk(&self, hash: ChunkHash, bytes: &[u8]) -> Result<bool, RepositoryError> {
        let size = bytes.len() as u64;
        if self.has_chunk(hash, size)? {
            return Ok(false);
        }
        // One that is there is of another size, and damaged.
        let path = self.chunk_path(hash);
        let put = self.store.put(&path, bytes.to_vec().into());
        self.wait(put).map_err(|error| self.error(error))?;
        self.with_chunks(|there| there.insert(hash, size))?;
        Ok(true)
    }

    fn has_chunk(&self, hash: ChunkHash, bytes: u64) -> Result<bool, RepositoryError> {
        self.with_chunks(|there| there.get(&hash) == Some(&bytes))
    }

    fn chunk(&self, hash: ChunkHash) -> Result<Vec<u8>, RepositoryError> {
        match self.read(&self.chunk_path(hash), CHUNK_FILE_BYTES_MAX)? {
            Some(bytes) if ChunkHash::of(&bytes) == hash => Ok(bytes),
            Some(_) => Err(RepositoryError::DamagedChunk { hash }),
            None => Err(RepositoryError::NoChunk { hash }),
        }
    }
}

impl Repository for Bucket {
    fn credentials_source(&self) -> Option<&str> {
        Some(&self.credentials)
    }

    fn lock_for_writing(&self) -> Result<Lock, RepositoryError> {
        // Others may have written or removed chunks before.
        self.lock(WRITING).inspect(|_| *self.there.lock() = None)
    }

    fn lock_for_reading(&self) -> Result<Lock, RepositoryError> {
        self.lock(READING).inspect(|_| *self.there.lock() = None)
    }

    fn unlock(&self) -> Result<u64, RepositoryError> {
        let mut removed = 0;
        for lock in self.unreleased_locks()? {
            let released = self.wait(release(&*self.store, &lock.location));
            released.map_err(|error| self.error(error))?;
            removed += 1;
        }
        Ok(removed)
    }

    fn remove_chunk(&self, hash: ChunkHash) -> Result<(), RepositoryError> {
        self.remove(&self.chunk_path(hash))?;
        self.with_chunks(|there| there.remove(&hash))?;
        Ok(())
    }

    fn chunks(&self) -> Result<Vec<ChunkHash>, RepositoryError> {
        self.with_chunks(|there| there.keys().copied().collect())
    }

    fn put_manifest_bytes(&self, id: &BackupId, bytes: &[u8]) -> Result<(), RepositoryError> {
        match self.create(&self.manifest_path(id), bytes)? {
            true => Ok(()),
            false => Err(RepositoryError::BackupExists { id: id.clone() }),
        }
    }

    fn manifest_bytes(&self, id: &BackupId) -> Result<Vec<u8>, RepositoryError> {
        let bytes = self.read(&self.manifest_path(id), MANIFEST_BYTES_MAX)?;
        bytes.ok_or_else(|| RepositoryError::NoBackup { id: id.clone() })
    }

    fn put_segment(&self, number: u64, bytes: &[u8]) -> Result<(), RepositoryError> {
        match self.create(&self.segment_path(number), bytes)? {
            true => Ok(()),
            false => Err(RepositoryError::BackupExists {
                id: segment_id(number),
            }),
        }
    }

    fn segment(&self, number: u64) -> Result<Vec<u8>, RepositoryError> {
        let bytes = self.read(&self.segment_path(number), SEGMENT_BYTES_MAX)?;
        bytes.ok_or_else(|| RepositoryError::NoBackup {
            id: segment_id(number),
        })
    }

    fn remove_segment(&self, number: u64) -> Result<(), RepositoryError> {
        self.remove(&self.segment_path(number)).map(drop)
    }

    fn segments(&self) -> Result<Vec<u64>, RepositoryError> {
        let objects = self.list(SEGMENTS)?;
        Ok(segments::numbers(
            objects.iter().filter_map(|it| it.location.filename()),
        ))
    }

    fn remove_manifest(&self, id: &BackupId) -> Result<(), RepositoryError> {
        let path = self.manifest_path(id);
        // A store says that it has removed what was never there.
        match self.wait(self.store.head(&path)) {
            Ok(_) => self.remove(&path).map(drop),
            Err(Error::NotFound { .. }) => Err(RepositoryError::NoBackup { id: id.clone() }),
            Err(error) => Err(self.error(error)),
        }
    }

    fn backups(&self) -> Result<Vec<BackupId>, RepositoryError> {
        let objects = self.list(BACKUPS)?;
        let names = objects.iter().filter_map(|it| it.location.filename());
        let mut ids: Vec<BackupId> = names.filter_map(BackupId::new).collect();
        ids.sort_unstable();
        Ok(ids)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use object_store::memory::InMemory;

    use super::*;

    struct Counted(AtomicU64);

    impl Entropy for Counted {
        fn fill(&self, bytes: &mut [u8]) {
            let number = self.0.fetch_add(1, Ordering::Relaxed).to_le_bytes();
            bytes.copy_from_slice(&number[..bytes.len()]);
        }
    }

    /// Opens one and the same repository each time.
    pub fn in_memory() -> impl Fn() -> Result<Bucket, RepositoryError> + Copy {
        let store: &'static Arc<InMemory> = Box::leak(Box::default());
        let entropy: &'static Arc<Counted> =
            Box::leak(Box::new(Arc::new(Counted(AtomicU64::new(0)))));
        move || {
            let place = BucketPlace::parse("s3://b/some/where").expect("a place");
            Bucket::over(store.clone(), &place, entropy.clone()).created()
        }
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn objects_of_something_else_are_left_alone() {
        let store = Arc::new(InMemory::new());
        let entropy = Arc::new(Counted(AtomicU64::new(0)));
        let place = BucketPlace::parse("s3://b/p").expect("a place");
        let bucket = || Bucket::over(store.clone(), &place, entropy.clone());
        let thesis = Path::from("p/thesis.tex");
        store.put(&thesis, "x".into()).await.expect("written");
        let refused = bucket().created();
        let refused = matches!(refused, Err(RepositoryError::NotARepository { .. }));
        assert!(refused);
        store.delete(&thesis).await.expect("removed");
        bucket().created().expect("nothing is in its way");
        let marker = Path::from("p/engram-backups");
        store
            .put(&marker, "format 2".into())
            .await
            .expect("written");
        let newer = bucket().created();
        assert!(matches!(newer, Err(RepositoryError::Newer { .. })));
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn damage_is_told_and_locks_of_the_killed_are_removed() {
        let repository = in_memory()().expect("a repository");
        let hash = ChunkHash::of(b"one");
        repository.put_chunk(hash, b"one").expect("written");
        let path = repository.chunk_path(hash);
        let put = repository.store.put(&path, "two".into());
        put.await.expect("written");
        let read = repository.chunk(hash);
        assert!(matches!(read, Err(RepositoryError::DamagedChunk { .. })));
        let giant = vec![0; CHUNK_FILE_BYTES_MAX as usize + 1];
        let put = repository.store.put(&path, giant.into());
        put.await.expect("written");
        let read = repository.chunk(hash);
        assert!(matches!(read, Err(RepositoryError::TooLarge { .. })));

        let killed = repository.lock_for_writing().expect("free");
        std::mem::forget(killed);
        let refused = repository.lock_for_reading();
        assert!(matches!(refused, Err(RepositoryError::LockedSince { .. })));
        assert_eq!(repository.unlock().expect("removed"), 1);
        drop(repository.lock_for_writing().expect("free again"));
    }
}
