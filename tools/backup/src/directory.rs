//! A repository in a directory. Every name below it is made from a hash or a [`BackupId`], and opened
//! step by step without following links, so neither what a manifest says nor what somebody put into
//! the directory leads out of it. The directory itself is the operator's choice, links included.

use std::ffi::OsStr;
use std::fs::{File, TryLockError};
use std::io::ErrorKind::{
    AlreadyExists, NotADirectory, NotFound, PermissionDenied, ReadOnlyFilesystem,
};
use std::io::{self, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use engram_platform::confined::{Folder, is_link};
use engram_platform::files::{create_private, hard_links};

use super::manifest::{BackupId, ChunkHash, Manifest};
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
    path: PathBuf,
    root: Folder,
}

impl Directory {
    /// Opens a repository.
    ///
    /// # Errors
    /// When there is none, or it is of another format.
    pub fn open(path: &Path) -> Result<Self, RepositoryError> {
        let root = Folder::open(path);
        let repository = Self {
            path: path.to_owned(),
            root: root.map_err(|error| io_error(path, error))?,
        };
        let at = repository.path.join(MARKER);
        let text = match repository.read(&repository.root, MARKER, &at, MARKER_BYTES_MAX) {
            Ok(text) => text,
            Err(RepositoryError::Io { source, .. }) if source.kind() == NotFound => {
                let path = path.to_owned();
                return Err(RepositoryError::NotARepository { path });
            }
            Err(error) => return Err(error),
        };
        if text == MARKER_TEXT.as_bytes() {
            Ok(repository)
        } else {
            Err(RepositoryError::Newer { path: at })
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
            Err(RepositoryError::Io { source, .. }) if source.kind() == NotFound => {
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
        let root = Folder::open(path);
        let root = root.map_err(|error| io_error(path, error))?;
        let new = Self {
            path: path.to_owned(),
            root,
        };
        new.make_directory(&new.root, CHUNKS, &path.join(CHUNKS))?;
        new.make_directory(&new.root, BACKUPS, &path.join(BACKUPS))?;
        new.write(
            &new.root,
            MARKER,
            &path.join(MARKER),
            MARKER_TEXT.as_bytes(),
        )?;
        Ok(new)
    }

    fn lock(
        &self,
        try_lock: fn(&File) -> Result<(), TryLockError>,
    ) -> Result<Lock, RepositoryError> {
        let path = self.path.join(LOCK);
        let file = match self.root.lock_file(LOCK) {
            // A medium that cannot be written has no writers to wait for.
            Err(error) if matches!(error.kind(), ReadOnlyFilesystem | PermissionDenied) => {
                self.root.file(MARKER)
            }
            opened => opened,
        };
        let file = file.map_err(|error| io_error(&path, error))?;
        match try_lock(&file) {
            Ok(()) => Ok(Lock {
                _held: Box::new(file),
            }),
            Err(TryLockError::WouldBlock) => Err(RepositoryError::Locked {
                path: self.path.clone(),
            }),
            Err(TryLockError::Error(error)) => Err(io_error(&path, error)),
        }
    }

    fn make_directory(
        &self,
        parent: &Folder,
        name: &str,
        path: &Path,
    ) -> Result<(), RepositoryError> {
        match parent.create_folder(name) {
            Ok(()) => sync(parent, path),
            Err(error) if error.kind() == AlreadyExists => Ok(()),
            Err(error) => Err(io_error(path, error)),
        }
    }

    /// A directory of the repository, which must be one, and no link.
    fn directory(
        &self,
        parent: &Folder,
        name: &str,
        path: &Path,
    ) -> Result<Folder, RepositoryError> {
        parent.folder(name).map_err(|error| {
            match is_link(&error) || error.kind() == NotADirectory {
                true => RepositoryError::Unsafe {
                    path: path.to_owned(),
                    what: "a link or not a directory",
                },
                false => io_error(path, error),
            }
        })
    }

    /// Reads a plain file with one name.
    fn read(
        &self,
        parent: &Folder,
        name: &str,
        path: &Path,
        bytes_max: u64,
    ) -> Result<Vec<u8>, RepositoryError> {
        let (file, bytes) = self.plain_file(parent, name, path)?;
        let too_large = |bytes| RepositoryError::TooLarge {
            path: path.to_owned(),
            bytes,
            max: bytes_max,
        };
        if bytes > bytes_max {
            return Err(too_large(bytes));
        }
        let mut content = Vec::with_capacity(bytes as usize);
        let read = file.take(bytes_max + 1).read_to_end(&mut content);
        read.map_err(|source| io_error(path, source))?;
        // It may have grown since.
        if content.len() as u64 > bytes_max {
            return Err(too_large(content.len() as u64));
        }
        Ok(content)
    }

    /// Opens a file and says how large it is.
    fn plain_file(
        &self,
        parent: &Folder,
        name: &str,
        path: &Path,
    ) -> Result<(File, u64), RepositoryError> {
        let unsafe_file = |what| RepositoryError::Unsafe {
            path: path.to_owned(),
            what,
        };
        let file = parent.file(name).map_err(|error| match is_link(&error) {
            true => unsafe_file("a symbolic link"),
            false => io_error(path, error),
        })?;
        let metadata = file.metadata().map_err(|source| io_error(path, source))?;
        if !metadata.is_file() {
            return Err(unsafe_file("not a regular file"));
        }
        if hard_links(&file).map_err(|source| io_error(path, source))? > 1 {
            return Err(unsafe_file("a file with hard links"));
        }
        Ok((file, metadata.len()))
    }

    /// Writes a file whole and durably under its name, or not at all.
    fn write(
        &self,
        parent: &Folder,
        name: &str,
        path: &Path,
        bytes: &[u8],
    ) -> Result<(), RepositoryError> {
        let at = |error| io_error(path, error);
        // Partitions are pulled at once, and two may have the same chunk.
        let number = WRITES.fetch_add(1, Ordering::Relaxed);
        let unfinished = format!("{UNFINISHED}-{}-{number}-{name}", std::process::id());
        // Left by a process of that id that was killed.
        remove_if_present(parent, &unfinished).map_err(at)?;
        let mut file = parent.create_file(&unfinished).map_err(at)?;
        let written = file.write_all(bytes).and_then(|()| file.sync_all());
        if let Err(source) = written {
            // The write is what failed.
            let _ = parent.remove_file(&unfinished);
            let path = path.to_owned();
            return Err(RepositoryError::Io { path, source });
        }
        parent.rename(&unfinished, name).map_err(at)?;
        sync(parent, path)
    }

    fn names(&self, directory: &Folder, path: &Path) -> Result<Vec<String>, RepositoryError> {
        let mut names = directory.names().map_err(|error| io_error(path, error))?;
        names.sort_unstable();
        Ok(names)
    }

    /// The directory of a chunk, the chunk's name in it, and its path for messages.
    fn chunk_place(&self, hash: ChunkHash) -> Result<(Folder, String, PathBuf), RepositoryError> {
        let name = hash.to_string();
        let prefix = name[..2].to_owned();
        let path = self.path.join(CHUNKS);
        let chunks = self.directory(&self.root, CHUNKS, &path)?;
        let path = path.join(&prefix);
        let directory = self.directory(&chunks, &prefix, &path)?;
        let path = path.join(&name);
        Ok((directory, name, path))
    }

    fn backups_directory(&self) -> Result<Folder, RepositoryError> {
        self.directory(&self.root, BACKUPS, &self.path.join(BACKUPS))
    }

    fn manifest_path(&self, id: &BackupId) -> PathBuf {
        self.path.join(BACKUPS).join(OsStr::new(id.as_str()))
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

fn sync(directory: &Folder, path: &Path) -> Result<(), RepositoryError> {
    directory.sync().map_err(|error| io_error(path, error))
}

impl Chunks for Directory {
    fn put_chunk(&self, hash: ChunkHash, bytes: &[u8]) -> Result<bool, RepositoryError> {
        if self.has_chunk(hash, bytes.len() as u64)? {
            return Ok(false);
        }
        let name = hash.to_string();
        let path = self.path.join(CHUNKS);
        let chunks = self.directory(&self.root, CHUNKS, &path)?;
        self.make_directory(&chunks, &name[..2], &path.join(&name[..2]))?;
        let (directory, name, path) = self.chunk_place(hash)?;
        self.write(&directory, &name, &path, bytes)?;
        Ok(true)
    }

    fn has_chunk(&self, hash: ChunkHash, bytes: u64) -> Result<bool, RepositoryError> {
        let found = self
            .chunk_place(hash)
            .and_then(|(directory, name, path)| self.plain_file(&directory, &name, &path));
        match found {
            // One of another size is damaged, and written again.
            Ok((_, size)) => Ok(size == bytes),
            Err(error) if is_missing(&error) => Ok(false),
            Err(error) => Err(error),
        }
    }

    fn chunk(&self, hash: ChunkHash) -> Result<Vec<u8>, RepositoryError> {
        let read = self.chunk_place(hash).and_then(|(directory, name, path)| {
            self.read(&directory, &name, &path, CHUNK_FILE_BYTES_MAX)
        });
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
        let (directory, name, path) = self.chunk_place(hash)?;
        remove_if_present(&directory, &name).map_err(|error| io_error(&path, error))
    }

    fn chunks(&self) -> Result<Vec<ChunkHash>, RepositoryError> {
        let path = self.path.join(CHUNKS);
        let chunks = self.directory(&self.root, CHUNKS, &path)?;
        let mut found = Vec::new();
        let is_prefix =
            |name: &String| name.len() == 2 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
        for prefix in self
            .names(&chunks, &path)?
            .iter()
            .filter(|name| is_prefix(name))
        {
            let path = path.join(prefix);
            let directory = self.directory(&chunks, prefix, &path)?;
            let names = self.names(&directory, &path)?;
            found.extend(names.iter().filter_map(|name| ChunkHash::parse(name)));
        }
        Ok(found)
    }

    fn put_manifest(&self, manifest: &Manifest) -> Result<(), RepositoryError> {
        self.put_manifest_bytes(&manifest.id, &manifest.encode())
    }

    fn manifest(&self, id: &BackupId) -> Result<Manifest, RepositoryError> {
        super::decode_manifest(id, &self.manifest_bytes(id)?)
    }

    fn put_manifest_bytes(&self, id: &BackupId, bytes: &[u8]) -> Result<(), RepositoryError> {
        let (directory, path) = (self.backups_directory()?, self.manifest_path(id));
        match self.plain_file(&directory, id.as_str(), &path) {
            Err(error) if is_missing(&error) => self.write(&directory, id.as_str(), &path, bytes),
            Err(error) => Err(error),
            Ok(_) => Err(RepositoryError::BackupExists { id: id.clone() }),
        }
    }

    fn manifest_bytes(&self, id: &BackupId) -> Result<Vec<u8>, RepositoryError> {
        let (directory, path) = (self.backups_directory()?, self.manifest_path(id));
        match self.read(&directory, id.as_str(), &path, MANIFEST_BYTES_MAX) {
            Err(error) if is_missing(&error) => Err(RepositoryError::NoBackup { id: id.clone() }),
            read => read,
        }
    }

    fn remove_manifest(&self, id: &BackupId) -> Result<(), RepositoryError> {
        let (directory, path) = (self.backups_directory()?, self.manifest_path(id));
        match directory.remove_file(id.as_str()) {
            Ok(()) => sync(&directory, &path),
            Err(error) if error.kind() == NotFound => {
                Err(RepositoryError::NoBackup { id: id.clone() })
            }
            Err(error) => Err(io_error(&path, error)),
        }
    }

    fn backups(&self) -> Result<Vec<BackupId>, RepositoryError> {
        let directory = self.backups_directory()?;
        let names = self.names(&directory, &self.path.join(BACKUPS))?;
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
        repository.path.join(CHUNKS).join(&name[..2]).join(&name)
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
        let backups = repository.path.join(BACKUPS);
        std::fs::remove_dir(&backups).expect("empty");
        symlink(outer.path(), &backups).expect("a link");
        assert!(matches!(
            repository.backups(),
            Err(RepositoryError::Unsafe { .. })
        ));
    }
}
