use std::ffi::OsStr;
use std::fs::{DirBuilder, File, Metadata, OpenOptions, Permissions, TryLockError};
use std::io;
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{
    DirBuilderExt as _, FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _,
};
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, FlockOperation, StatVfs};
use tempfile::NamedTempFile;

use super::{Capacity, Identity, Version};

/// Of the file that a path leads to.
pub fn identity(path: &Path) -> io::Result<Identity> {
    path.metadata().map(|it| (it.dev(), it.ino()))
}

pub fn identity_of(file: &File) -> io::Result<Identity> {
    file.metadata().map(|it| (it.dev(), it.ino()))
}

pub fn hard_links(file: &File) -> io::Result<u64> {
    Ok(file.metadata()?.nlink())
}

#[must_use]
pub fn version(metadata: &Metadata) -> Version {
    Version {
        inode: metadata.ino(),
        modified: (metadata.mtime(), metadata.mtime_nsec()),
        changed: (metadata.ctime(), metadata.ctime_nsec()),
    }
}

/// The file's position is unspecified afterwards.
pub fn read_exact_at(file: &File, bytes: &mut [u8], offset: u64) -> io::Result<()> {
    file.read_exact_at(bytes, offset)
}

/// The file's position is unspecified afterwards.
pub fn write_all_at(file: &File, bytes: &[u8], offset: u64) -> io::Result<()> {
    file.write_all_at(bytes, offset)
}

/// Makes the content of a file, or the names in a directory, durable.
pub fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()
}

/// Grows a file to `bytes` that take room on the disk, without writing them. Not every file system can.
pub fn allocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(
        file,
        FallocateFlags::empty(),
        0,
        bytes,
    )?)
}

/// Of the file system that holds a directory.
pub fn capacity(directory: &Path) -> io::Result<Capacity> {
    Ok(in_bytes(&rustix::fs::statvfs(directory)?))
}

/// Of the file system that holds an open file.
pub fn capacity_of(file: &File) -> io::Result<Capacity> {
    Ok(in_bytes(&rustix::fs::fstatvfs(file)?))
}

fn in_bytes(disk: &StatVfs) -> Capacity {
    Capacity {
        total: disk.f_blocks.saturating_mul(disk.f_frsize),
        available: disk.f_bavail.saturating_mul(disk.f_frsize),
    }
}

/// Makes a directory, and those above it, for this user alone. One that exists is left as it is.
pub fn create_private(directory: &Path) -> io::Result<()> {
    DirBuilder::new()
        .mode(0o700)
        .recursive(true)
        .create(directory)
}

/// Opens a file. If that creates it, it is for this user alone.
pub fn open_private(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    options.mode(0o600).open(path)
}

/// A temporary file with the permissions of any new file, for one that will be kept.
pub fn ordinary_temporary_in(directory: &Path) -> io::Result<NamedTempFile> {
    tempfile::Builder::new()
        .permissions(Permissions::from_mode(0o666))
        .tempfile_in(directory)
}

/// The permission bits. `None` on a system without them.
#[must_use]
pub fn mode(metadata: &Metadata) -> Option<u32> {
    Some(metadata.mode() & 0o777)
}

/// Sets the permission bits, on a system that has them.
pub fn set_mode(file: &File, mode: u32) -> io::Result<()> {
    file.set_permissions(Permissions::from_mode(mode))
}

pub fn symlink(target: impl AsRef<Path>, link: &Path) -> io::Result<()> {
    std::os::unix::fs::symlink(target, link)
}

/// A path as git prints it, or as an archive holds it.
#[must_use]
pub fn path_from_bytes(bytes: &[u8]) -> PathBuf {
    OsStr::from_bytes(bytes).into()
}

/// Whether a name, joined to a directory, can only mean an entry of that directory.
#[must_use]
pub fn is_entry_name(name: &[u8]) -> bool {
    !matches!(name, b"" | b"." | b"..") && !name.iter().any(|it| b"/\0".contains(it))
}

/// Standard input, unbuffered.
pub fn stdin() -> io::Result<File> {
    Ok(io::stdin().as_fd().try_clone_to_owned()?.into())
}

/// An advisory lock, which follows the directory when that is renamed, and ends with the process.
#[derive(Debug)]
pub struct DirectoryLock(File);

impl DirectoryLock {
    /// `None` if it is held, also by this process. A file system that cannot lock directories grants it to all.
    pub fn try_acquire(path: &Path) -> io::Result<Option<Self>> {
        let directory = File::open(path)?;
        Ok(match directory.try_lock() {
            Err(TryLockError::WouldBlock) => None,
            _ => Some(Self(directory)),
        })
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        // Closing is not enough while a child between fork and exec shares the descriptor.
        drop(self.0.unlock());
    }
}

/// Whether another process has locked a file as RocksDB does. If this process has, the test releases that lock.
#[must_use]
pub fn is_locked(path: &Path) -> bool {
    let file = File::options().write(true).open(path);
    file.is_ok_and(|it| {
        rustix::fs::fcntl_lock(&it, FlockOperation::NonBlockingLockExclusive).is_err()
    })
}
