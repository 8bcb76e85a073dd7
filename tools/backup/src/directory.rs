//! A repository in a directory. Every name below it is made from a hash or a [`BackupId`], and opened
//! step by step without following links, so neither what a manifest says nor what somebody put into
//! the directory leads out of it. The directory itself is the operator's choice, links included.

use std::fs::{File, TryLockError};
use std::io::ErrorKind::{
    AlreadyExists, NotADirectory, NotFound, PermissionDenied, ReadOnlyFilesystem,
};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use engram_platform::confined::{Folder, is_link};
use engram_platform::files::{create_private, hard_links};

use super::manifest::{BackupId, ChunkHash};
use super::segments::{self, SEGMENT_BYTES_MAX, SEGMENTS, segment_id};
use super::{
    BACKUPS, CHUNK_FILE_BYTES_MAX, CHUNKS, Chunks, Lock, MANIFEST_BYTES_MAX, MARKER, MARKER_TEXT,
    Repository, RepositoryError,
};

const MARKER_BYTES_MAX: u64 = 128;
/// A file that is locked exclusively by who writes, and shared by who reads.
const LOCK: &str = "lock";
/// What a file is called until it is whole. No hash and no backup is named like this.
const UNFINISHED: &str = ".unfinished";
/// Files that this process has begun.
static WRITES: AtomicU64 = AtomicU64::new(0);

/// A directory with backups.
pub struct Directory {
    root: Opened,
}

/// An open directory, with its path for messages.
struct Opened {
    folder: Folder,
    path: PathBuf,
}

impl Directory {
    /// Opens a repository.
    ///
    /// # Errors
    /// When there is none, or it is of another format.
    pub fn open(path: &Path) -> Result<Self, RepositoryError> {
        let root = Opened::at(path)?;
        match root.read(MARKER, MARKER_BYTES_MAX) {
            Ok(text) if text == MARKER_TEXT.as_bytes() => Ok(Self { root }),
            Ok(_) => Err(RepositoryError::Newer {
                path: path.join(MARKER),
            }),
            Err(error) if is_missing(&error) => {
                Err(RepositoryError::NotARepository { path: root.path })
            }
            Err(error) => Err(error),
        }
    }

    /// Opens a repository, or makes one in a directory that is empty or not there.
    ///
    /// # Errors
    /// When it is a directory of something else, or cannot be made.
    pub fn open_or_create(path: &Path) -> Result<Self, RepositoryError> {
        let io = |source| io_error(path, source);
        match Self::open(path) {
            Err(RepositoryError::NotARepository { .. }) => {}
            Err(error) if is_missing(&error) => {
                // Whoever reads it reads all memories.
                create_private(path).map_err(io)?;
            }
            opened => return opened,
        }
        let not_empty = std::fs::read_dir(path).map_err(io)?.next().is_some();
        if not_empty {
            let path = path.to_owned();
            return Err(RepositoryError::NotARepository { path });
        }
        let root = Opened::at(path)?;
        root.make_directory(CHUNKS)?;
        root.make_directory(BACKUPS)?;
        root.write(MARKER, MARKER_TEXT.as_bytes())?;
        Ok(Self { root })
    }

    fn lock(
        &self,
        try_lock: fn(&File) -> Result<(), TryLockError>,
    ) -> Result<Lock, RepositoryError> {
        let path = self.root.path.join(LOCK);
        let file = match self.root.folder.lock_file(LOCK) {
            // A medium that cannot be written has no writers to wait for.
            Err(error) if matches!(error.kind(), ReadOnlyFilesystem | PermissionDenied) => {
                self.root.folder.file(MARKER)
            }
            opened => opened,
        };
        let file = file.map_err(|error| io_error(&path, error))?;
        match try_lock(&file) {
            Ok(()) => Ok(Lock {
                _held: Box::new(file),
            }),
            Err(TryLockError::WouldBlock) => Err(RepositoryError::Locked {
                path: self.root.path.clone(),
            }),
            Err(TryLockError::Error(error)) => Err(io_error(&path, error)),
        }
    }

    /// The directory of a chunk, and the chunk's name in it.
    fn chunk_place(&self, hash: ChunkHash) -> Result<(Opened, String), RepositoryError> {
        let name = hash.to_string();
        let directory = self.root.directory(CHUNKS)?.directory(&name[..2])?;
        Ok((directory, name))
    }
}

impl Opened {
    fn at(path: &Path) -> Result<Self, RepositoryError> {
        Ok(Self {
            folder: Folder::open(path).map_err(|error| io_error(path, error))?,
            path: path.to_owned(),
        })
    }

    fn error(&self, name: &str, source: io::Error) -> RepositoryError {
        io_error(&self.path.join(name), source)
    }

    /// Makes a change of the entry `name` durable.
    fn sync(&self, name: &str) -> Result<(), RepositoryError> {
        self.folder.sync().map_err(|error| self.error(name, error))
    }

    fn make_directory(&self, name: &str) -> Result<(), RepositoryError> {
        match self.folder.create_folder(name) {
            Ok(()) => self.sync(name),
            Err(error) if error.kind() == AlreadyExists => Ok(()),
            Err(error) => Err(self.error(name, error)),
        }
    }

    /// A directory of the repository, which must be one, and no link.
    fn directory(&self, name: &str) -> Result<Self, RepositoryError> {
        let path = self.path.join(name);
        match self.folder.folder(name) {
            Ok(folder) => Ok(Self { folder, path }),
            Err(error) if is_link(&error) || error.kind() == NotADirectory => {
                let what = "a link or not a directory";
                Err(RepositoryError::Unsafe { path, what })
            }
            Err(source) => Err(RepositoryError::Io { path, source }),
        }
    }

    /// Reads a plain file with one name.
    fn read(&self, name: &str, bytes_max: u64) -> Result<Vec<u8>, RepositoryError> {
        let (file, bytes) = self.plain_file(name)?;
        let too_large = |bytes| RepositoryError::TooLarge {
            path: self.path.join(name),
            bytes,
            max: bytes_max,
        };
        if bytes > bytes_max {
            return Err(too_large(bytes));
        }
        let mut content = Vec::with_capacity(bytes as usize);
        let read = file.take(bytes_max + 1).read_to_end(&mut content);
        read.map_err(|source| self.error(name, source))?;
        // It may have grown since.
        if content.len() as u64 > bytes_max {
            return Err(too_large(content.len() as u64));
        }
        Ok(content)
    }

    /// Opens a file and says how large it is.
    fn plain_file(&self, name: &str) -> Result<(File, u64), RepositoryError> {
        let unsafe_file = |what| RepositoryError::Unsafe {
            path: self.path.join(name),
            what,
        };
        let at = |error| self.error(name, error);
        let file = match self.folder.file(name) {
            Err(error) if is_link(&error) => return Err(unsafe_file("a symbolic link")),
            opened => opened.map_err(at)?,
        };
        let metadata = file.metadata().map_err(at)?;
        if !metadata.is_file() {
            return Err(unsafe_file("not a regular file"));
        }
        if hard_links(&file).map_err(at)? > 1 {
            return Err(unsafe_file("a file with hard links"));
        }
        Ok((file, metadata.len()))
    }

    /// Writes a file whole and durably under its name, or not at all.
    fn write(&self, name: &str, bytes: &[u8]) -> Result<(), RepositoryError> {
        let at = |error| self.error(name, error);
        // Partitions are pulled at once, and two may have the same chunk.
        let number = WRITES.fetch_add(1, Ordering::Relaxed);
        let unfinished = format!("{UNFINISHED}-{}-{number}-{name}", std::process::id());
        // Left by a process of that id that was killed.
        remove_if_present(&self.folder, &unfinished).map_err(at)?;
        let mut file = self.folder.create_file(&unfinished).map_err(at)?;
        let written = file.write_all(bytes).and_then(|()| file.sync_all());
        if let Err(source) = written {
            // The write is what failed.
            let _ = self.folder.remove_file(&unfinished);
            return Err(at(source));
        }
        self.folder.rename(&unfinished, name).map_err(at)?;
        self.sync(name)
    }

    fn names(&self) -> Result<Vec<String>, RepositoryError> {
        let mut names = self.folder.names().map_err(|it| io_error(&self.path, it))?;
        names.sort_unstable();
        Ok(names)
    }
}

fn remove_if_present(parent: &Folder, name: &str) -> io::Result<()> {
    match parent.remove_file(name) {
        Err(error) if error.kind() == NotFound => Ok(()),
        removed => removed,
    }
}

fn io_error(path: &Path, source: io::Error) -> RepositoryError {
    RepositoryError::Io {
        path: path.to_owned(),
        source,
    }
}

fn is_missing(error: &RepositoryError) -> bool {
    matches!(error, RepositoryError::Io { source, .. } if source.kind() == NotFound)
}

impl Chunks for Directory {
    fn put_chunk(&self, hash: ChunkHash, bytes: &[u8]) -> Result<bool, RepositoryError> {
        if self.has_chunk(hash, bytes.len() as u64)? {
            return Ok(false);
        }
        let name = hash.to_string();
        let chunks = self.root.directory(CHUNKS)?;
        chunks.make_directory(&name[..2])?;
        chunks.directory(&name[..2])?.write(&name, bytes)?;
        Ok(true)
    }

    fn has_chunk(&self, hash: ChunkHash, bytes: u64) -> Result<bool, RepositoryError> {
        let found = self
            .chunk_place(hash)
            .and_then(|(directory, name)| directory.plain_file(&name));
        match found {
            // One of another size is damaged, and written again.
            Ok((_, size)) => Ok(size == bytes),
            Err(error) if is_missing(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn chunk(&self, hash: ChunkHash) -> Result<Vec<u8>, RepositoryError> {
        let read = self
            .chunk_place(hash)
            .and_then(|(directory, name)| directory.read(&name, CHUNK_FILE_BYTES_MAX));
        match read {
            Ok(bytes) if ChunkHash::of(&bytes) == hash => Ok(bytes),
            Ok(_) => Err(RepositoryError::DamagedChunk { hash }),
            Err(error) if is_missing(&error) => Err(RepositoryError::NoChunk { hash }),
            Err(error) => Err(error),
        }
    }
}

impl Repository for Directory {
    fn lock_for_writing(&self) -> Result<Lock, RepositoryError> {
        self.lock(File::try_lock)
    }

    fn lock_for_reading(&self) -> Result<Lock, RepositoryError> {
        self.lock(File::try_lock_shared)
    }

    /// These locks end with the process that has them.
    fn unlock(&self) -> Result<u64, RepositoryError> {
        Ok(0)
    }

    fn remove_chunk(&self, hash: ChunkHash) -> Result<(), RepositoryError> {
        let (directory, name) = self.chunk_place(hash)?;
        remove_if_present(&directory.folder, &name).map_err(|error| directory.error(&name, error))
    }

    fn chunks(&self) -> Result<Vec<ChunkHash>, RepositoryError> {
        let chunks = self.root.directory(CHUNKS)?;
        let mut found = Vec::new();
        let is_prefix =
            |name: &String| name.len() == 2 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        for prefix in chunks.names()?.into_iter().filter(is_prefix) {
            let names = chunks.directory(&prefix)?.names()?;
            found.extend(names.iter().filter_map(|name| ChunkHash::parse(name)));
        }
        Ok(found)
    }

    fn put_manifest_bytes(&self, id: &BackupId, bytes: &[u8]) -> Result<(), RepositoryError> {
        let directory = self.root.directory(BACKUPS)?;
        match directory.plain_file(id.as_str()) {
            Err(error) if is_missing(&error) => directory.write(id.as_str(), bytes),
            Err(error) => Err(error),
            Ok(_) => Err(RepositoryError::BackupExists { id: id.clone() }),
        }
    }

    fn manifest_bytes(&self, id: &BackupId) -> Result<Vec<u8>, RepositoryError> {
        let directory = self.root.directory(BACKUPS)?;
        match directory.read(id.as_str(), MANIFEST_BYTES_MAX) {
            Err(error) if is_missing(&error) => Err(RepositoryError::NoBackup { id: id.clone() }),
            read => read,
        }
    }

    fn put_segment(&self, number: u64, bytes: &[u8]) -> Result<(), RepositoryError> {
        self.root.make_directory(SEGMENTS)?;
        let (directory, name) = (self.root.directory(SEGMENTS)?, segments::file_name(number));
        // A rename would replace the segment of a second follower.
        let lock = directory.folder.lock_file(LOCK);
        let _lock = lock
            .and_then(|it| it.lock().map(|()| it))
            .map_err(|error| directory.error(LOCK, error))?;
        match directory.plain_file(&name) {
            Err(error) if is_missing(&error) => directory.write(&name, bytes),
            Err(error) => Err(error),
            Ok(_) => Err(RepositoryError::BackupExists {
                id: segment_id(number),
            }),
        }
    }

    fn segment(&self, number: u64) -> Result<Vec<u8>, RepositoryError> {
        let directory = self.root.directory(SEGMENTS);
        match directory.and_then(|it| it.read(&segments::file_name(number), SEGMENT_BYTES_MAX)) {
            Err(error) if is_missing(&error) => Err(RepositoryError::NoBackup {
                id: segment_id(number),
            }),
            read => read,
        }
    }

    fn remove_segment(&self, number: u64) -> Result<(), RepositoryError> {
        let (directory, name) = (self.root.directory(SEGMENTS)?, segments::file_name(number));
        remove_if_present(&directory.folder, &name).map_err(|error| directory.error(&name, error))
    }

    fn segments(&self) -> Result<Vec<u64>, RepositoryError> {
        match self.root.directory(SEGMENTS) {
            Err(error) if is_missing(&error) => Ok(Vec::new()),
            directory => Ok(segments::numbers(
                directory?.names()?.iter().map(String::as_str),
            )),
        }
    }

    fn remove_manifest(&self, id: &BackupId) -> Result<(), RepositoryError> {
        let directory = self.root.directory(BACKUPS)?;
        match directory.folder.remove_file(id.as_str()) {
            Ok(()) => directory.sync(id.as_str()),
            Err(error) if error.kind() == NotFound => {
                Err(RepositoryError::NoBackup { id: id.clone() })
            }
            Err(error) => Err(directory.error(id.as_str(), error)),
        }
    }

    fn backups(&self) -> Result<Vec<BackupId>, RepositoryError> {
        let names = self.root.directory(BACKUPS)?.names()?;
        Ok(names
            .iter()
            .filter_map(|name| BackupId::new(name))
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn repository() -> (tempfile::TempDir, Directory) {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let repository = Directory::open_or_create(&directory.path().join("r")).expect("new");
        (directory, repository)
    }

    fn chunk_path(repository: &Directory, hash: ChunkHash) -> PathBuf {
        let name = hash.to_string();
        repository
            .root
            .path
            .join(CHUNKS)
            .join(&name[..2])
            .join(&name)
    }

    #[test]
    fn two_may_write_the_same_chunk_at_once() {
        let (_outer, repository) = repository();
        let bytes = vec![7; 1 << 20];
        let hash = ChunkHash::of(&bytes);
        std::thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| repository.put_chunk(hash, &bytes).expect("written"));
            }
        });
        assert_eq!(repository.chunk(hash).expect("readable"), bytes);
    }

    #[test]
    fn a_directory_of_something_else_is_left_alone() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        std::fs::write(directory.path().join("thesis.tex"), "x").expect("writable");
        for opened in [
            Directory::open_or_create(directory.path()),
            Directory::open(directory.path()),
        ] {
            let refused = matches!(opened, Err(RepositoryError::NotARepository { .. }));
            assert!(refused);
        }
        std::fs::write(directory.path().join(MARKER), "format 2").expect("writable");
        assert!(matches!(
            Directory::open(directory.path()),
            Err(RepositoryError::Newer { .. })
        ));
    }

    #[test]
    fn damage_is_told_and_mended_by_the_next_backup() {
        let (_outer, repository) = repository();
        let hash = ChunkHash::of(b"one");
        repository.put_chunk(hash, b"one").expect("written");
        std::fs::write(chunk_path(&repository, hash), "two").expect("writable");
        assert!(matches!(
            repository.chunk(hash),
            Err(RepositoryError::DamagedChunk { .. })
        ));
        std::fs::write(chunk_path(&repository, hash), "on").expect("writable");
        assert!(repository.put_chunk(hash, b"one").expect("written again"));
        assert_eq!(repository.chunk(hash).expect("whole"), b"one");
    }

    #[test]
    fn links_pipes_and_giants_are_refused() {
        let (outer, repository) = repository();
        let secret = outer.path().join("secret");
        std::fs::write(&secret, "one").expect("writable");
        let hash = ChunkHash::of(b"one");
        let path = chunk_path(&repository, hash);
        let refused = |why: &str| {
            let read = repository.chunk(hash);
            let what = matches!(read, Err(RepositoryError::Unsafe { .. }));
            assert!(what, "{why}: {read:?}");
            let text = read.err().map(|error| error.to_string());
            assert!(!text.unwrap_or_default().contains("one"), "{why}");
        };
        std::fs::create_dir_all(path.parent().expect("a parent")).expect("made");
        symlink(&secret, &path).expect("a link");
        refused("a symbolic link");
        std::fs::remove_file(&path).expect("removed");
        std::fs::hard_link(&secret, &path).expect("a link");
        refused("a hard link");
        std::fs::remove_file(&path).expect("removed");
        std::fs::create_dir(&path).expect("made");
        refused("a directory");
        std::fs::remove_dir(&path).expect("removed");
        rustix::fs::mknodat(
            rustix::fs::CWD,
            &path,
            rustix::fs::FileType::Fifo,
            rustix::fs::Mode::RUSR,
            0,
        )
        .expect("a pipe");
        refused("a pipe");
        std::fs::remove_file(&path).expect("removed");
        let giant = File::create(&path).expect("made");
        giant.set_len(CHUNK_FILE_BYTES_MAX + 1).expect("sparse");
        assert!(matches!(
            repository.chunk(hash),
            Err(RepositoryError::TooLarge { .. })
        ));
        // A link in place of a directory on the way.
        let elsewhere = outer.path().join("elsewhere");
        std::fs::rename(path.parent().expect("a parent"), &elsewhere).expect("moved");
        symlink(&elsewhere, path.parent().expect("a parent")).expect("a link");
        refused("a linked directory");
        let backups = repository.root.path.join(BACKUPS);
        std::fs::remove_dir(&backups).expect("empty");
        symlink(outer.path(), &backups).expect("a link");
        assert!(matches!(
            repository.backups(),
            Err(RepositoryError::Unsafe { .. })
        ));
    }
}
