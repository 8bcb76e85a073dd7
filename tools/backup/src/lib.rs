//! Backups (ADR 0010): making, following, checking and restoring them. The command line calls this crate;
//! nodes never do. [`create`], [`follow`], [`inspect`] and [`restore`] are those four jobs. The other modules
//! are the repository: chunks, named by what they hold, and manifests that list them.
//!
//! ```text
//! REPOSITORY/engram-backups       what this directory or bucket is
//!            chunks/ab/abcd...    one chunk, named by its BLAKE3
//!            backups/ID           one backup: a header with its hash, then JSON, which may be encrypted
//!            changes/NUMBER       what a following backup has appended
//! ```
//!
//! What must hold: a backup is there, whole and on disk, or not at all; chunks are never overwritten
//! and belong to all backups that name them; whatever a repository holds, reading it follows no link,
//! leaves the directory by no name, and allocates no more than the stated bounds.

#[cfg(feature = "object-store")]
mod aws;
#[cfg(feature = "object-store")]
mod bucket;
pub mod create;
mod directory;
mod error;
pub mod follow;
mod history;
mod host;
pub mod inspect;
mod inventory;
mod keys;
mod manifest;
#[cfg(feature = "object-store")]
mod objects;
#[cfg(feature = "object-store")]
mod owner;
mod place;
mod pull;
pub mod restore;
mod segments;
pub mod settings;
mod stored;
mod system;
mod writer;

use std::any::Any;
use std::io;
use std::path::PathBuf;

use directory::Directory;
pub use error::BackupError;
pub(crate) use history::{BranchEntry, MergeBaseEntry, MergesEntry, PointEntry, StateName};
pub use host::{Event, Host};
pub use inventory::Inventory;
pub use keys::{Identities, KeyError, Recipients};
pub use manifest::{
    BackupId, ChunkEntry, ChunkHash, DecayEntry, Manifest, ManifestError, PartitionEntry,
    SpaceEntry,
};
#[cfg(feature = "object-store")]
pub use objects::{Object, Objects};
pub use place::Place;
pub use pull::{Known, Pull, Records};
pub use stored::{Backup, Contents, OpenError, Stored};
pub use system::Omission;
pub(crate) use system::{KeyEntry, LineEntry, QuotaEntry, ScheduleEntry, SystemEntry};
pub(crate) use writer::{BackupWriter, Brought};

/// What a repository begins with: a file or an object of this name, with this text.
const MARKER: &str = "engram-backups";
const MARKER_TEXT: &str = "A repository of Engram backups, format 1.\n";
const CHUNKS: &str = "chunks";
const BACKUPS: &str = "backups";

/// What an operator may name.
const PLACES: &str = match cfg!(feature = "object-store") {
    true => "expected a directory or s3://BUCKET/PREFIX",
    false => "expected a directory (this build has no object store support)",
};

/// Largest file of a chunk, in bytes: chunks are cut at 4 MiB, behind their last record.
pub(crate) const CHUNK_FILE_BYTES_MAX: u64 = 8 << 20;
/// Largest manifest, in bytes: about a million and a half chunks.
pub(crate) const MANIFEST_BYTES_MAX: u64 = 256 << 20;

/// Where chunks are kept. Blocking.
pub trait Chunks: Send + Sync {
    /// Keeps a chunk, durable before the next manifest is; one that is there already is not written
    /// again. True when it was new.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    fn put_chunk(&self, hash: ChunkHash, bytes: &[u8]) -> Result<bool, RepositoryError>;
    /// Whether there is a chunk of that name and size. Its bytes are not looked at.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    fn has_chunk(&self, hash: ChunkHash, bytes: u64) -> Result<bool, RepositoryError>;
    /// The chunk's bytes, which have that hash.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    fn chunk(&self, hash: ChunkHash) -> Result<Vec<u8>, RepositoryError>;
}

/// Keeps others from writing, or from writing and reading, while it lives.
pub struct Lock {
    _held: Box<dyn Any + Send + Sync>,
}

/// Where backups are kept: a directory, or a bucket of an object store.
pub trait Repository: Chunks {
    /// Where the credentials for the repository come from, if it needs any.
    fn credentials_source(&self) -> Option<&str> {
        None
    }
    /// Held by who adds or removes backups.
    ///
    /// # Errors
    /// When somebody else writes or reads.
    fn lock_for_writing(&self) -> Result<Lock, RepositoryError>;
    /// Held by who reads backups, so that nobody removes them meanwhile.
    ///
    /// # Errors
    /// When somebody writes.
    fn lock_for_reading(&self) -> Result<Lock, RepositoryError>;
    /// Ends the locks that killed commands have left; how many there were.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    fn unlock(&self) -> Result<u64, RepositoryError>;
    /// # Errors
    /// See [`RepositoryError`].
    fn remove_chunk(&self, hash: ChunkHash) -> Result<(), RepositoryError>;
    /// All chunks, in order.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    fn chunks(&self) -> Result<Vec<ChunkHash>, RepositoryError>;
    /// Makes a backup visible: the last step of its creation, durable on return.
    ///
    /// # Errors
    /// See [`RepositoryError`]; one that exists already is not replaced.
    fn put_manifest_bytes(&self, id: &BackupId, bytes: &[u8]) -> Result<(), RepositoryError>;
    /// The file of a backup, for [`Stored`].
    ///
    /// # Errors
    /// See [`RepositoryError`].
    fn manifest_bytes(&self, id: &BackupId) -> Result<Vec<u8>, RepositoryError>;
    /// # Errors
    /// See [`RepositoryError`].
    fn remove_manifest(&self, id: &BackupId) -> Result<(), RepositoryError>;
    /// All backups, the oldest first.
    ///
    /// # Errors
    /// See [`RepositoryError`].
    fn backups(&self) -> Result<Vec<BackupId>, RepositoryError>;
    /// Durable on return, and needs no lock. One that exists already is not replaced.
    fn put_segment(&self, number: u64, bytes: &[u8]) -> Result<(), RepositoryError>;
    fn segment(&self, number: u64) -> Result<Vec<u8>, RepositoryError>;
    fn remove_segment(&self, number: u64) -> Result<(), RepositoryError>;
    /// Their numbers, in order.
    fn segments(&self) -> Result<Vec<u64>, RepositoryError>;
}

/// Why a repository cannot be used. No message shows what a file holds.
#[derive(Debug, thiserror::Error)]
pub enum RepositoryError {
    #[error("{path}: {source}")]
    Io { path: PathBuf, source: io::Error },
    #[error("{path} is not a backup repository")]
    NotARepository { path: PathBuf },
    #[error("{path} has a newer format than this version supports")]
    Newer { path: PathBuf },
    #[error("{path} is {what}: a repository may contain only regular files and directories")]
    Unsafe { path: PathBuf, what: &'static str },
    #[error("{path} has {bytes} bytes; the limit is {max}")]
    TooLarge { path: PathBuf, bytes: u64, max: u64 },
    #[error("chunk {hash} is missing")]
    NoChunk { hash: ChunkHash },
    #[error("chunk {hash} is damaged: its content does not match its hash")]
    DamagedChunk { hash: ChunkHash },
    #[error("backup {id} does not exist")]
    NoBackup { id: BackupId },
    #[error("backup {id} already exists")]
    BackupExists { id: BackupId },
    #[error("backup {id}: {why}")]
    Manifest { id: BackupId, why: ManifestError },
    #[error("{path} is locked by another command")]
    Locked { path: PathBuf },
    #[error("{place} has been locked by another command since {since}")]
    LockedSince { place: String, since: String },
    #[error("{place}: {source}")]
    Store {
        place: String,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("{place} is not a valid backup location: {PLACES}")]
    NoSuchPlace { place: String },
}

#[cfg(test)]
mod tests {
    use super::manifest::tests::manifest;
    use super::*;

    /// What holds for every kind of repository. `open` opens the same one each time.
    fn keeps(open: impl Fn() -> Box<dyn Repository>) {
        let repository = open();
        let hash = ChunkHash::of(b"one");
        assert!(!repository.has_chunk(hash, 3).expect("an answer"));
        assert!(repository.put_chunk(hash, b"one").expect("written"));
        assert!(!repository.put_chunk(hash, b"one").expect("there"));
        assert!(repository.has_chunk(hash, 3).expect("an answer"));
        assert!(!repository.has_chunk(hash, 4).expect("another size"));
        assert_eq!(repository.chunk(hash).expect("readable"), b"one");
        assert_eq!(repository.chunks().expect("readable"), [hash]);
        let put = |it: &Manifest| repository.put_manifest_bytes(&it.id, &it.encode());
        put(&manifest("b")).expect("written");
        put(&manifest("a")).expect("written");
        let mut other = manifest("a");
        other.finished_millis += 1;
        let again = put(&other);
        assert!(matches!(again, Err(RepositoryError::BackupExists { .. })));

        let opened = open();
        assert!(!opened.put_chunk(hash, b"one").expect("still there"));
        let ids = opened.backups().expect("readable");
        let names: Vec<&str> = ids.iter().map(BackupId::as_str).collect();
        assert_eq!(names, ["a", "b"]);
        assert_eq!(
            opened.manifest_bytes(&ids[0]).expect("whole"),
            manifest("a").encode()
        );
        opened.remove_manifest(&ids[0]).expect("removed");
        let gone = opened.manifest_bytes(&ids[0]);
        assert!(matches!(gone, Err(RepositoryError::NoBackup { .. })));
        let gone = opened.remove_manifest(&ids[0]);
        assert!(matches!(gone, Err(RepositoryError::NoBackup { .. })));
        opened.remove_chunk(hash).expect("removed");
        opened.remove_chunk(hash).expect("gone already");
        let gone = opened.chunk(hash);
        assert!(matches!(gone, Err(RepositoryError::NoChunk { .. })));
        assert!(opened.put_chunk(hash, b"one").expect("written again"));

        assert!(opened.segments().expect("readable").is_empty());
        for number in [10, 9] {
            opened.put_segment(number, b"one").expect("written");
        }
        let again = opened.put_segment(9, b"two");
        assert!(matches!(again, Err(RepositoryError::BackupExists { .. })));
        assert_eq!(repository.segments().expect("readable"), [9, 10]);
        assert_eq!(repository.segment(9).expect("readable"), b"one");
        opened.remove_segment(9).expect("removed");
        assert!(matches!(
            opened.segment(9),
            Err(RepositoryError::NoBackup { .. })
        ));
    }

    /// One writes, or many read.
    fn locks(open: impl Fn() -> Box<dyn Repository>) {
        let (one, other) = (open(), open());
        let refused = |lock: Result<Lock, RepositoryError>| {
            let locked = matches!(
                lock,
                Err(RepositoryError::Locked { .. } | RepositoryError::LockedSince { .. })
            );
            assert!(locked);
        };
        let writing = one.lock_for_writing().expect("free");
        refused(other.lock_for_reading());
        refused(other.lock_for_writing());
        drop(writing);
        let _reading = one.lock_for_reading().expect("free");
        let too = other.lock_for_reading().expect("shared");
        refused(other.lock_for_writing());
        drop(too);
        refused(other.lock_for_writing());
    }

    #[test]
    fn a_directory_keeps_backups() {
        let outer = tempfile::tempdir().expect("a temporary directory");
        let path = outer.path().join("r");
        let open = || -> Box<dyn Repository> {
            Box::new(Directory::open_or_create(&path).expect("a repository"))
        };
        writer::tests::encrypts(&open().into());
        std::fs::remove_dir_all(&path).expect("removed");
        keeps(open);
        locks(open);
    }

    #[cfg(feature = "object-store")]
    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn a_bucket_keeps_backups() {
        let empty: Box<dyn Repository> =
            Box::new(bucket::tests::in_memory()().expect("a repository"));
        writer::tests::encrypts(&empty.into());
        let open = bucket::tests::in_memory();
        let open = || -> Box<dyn Repository> { Box::new(open().expect("a repository")) };
        keeps(open);
        locks(open);
    }
}
