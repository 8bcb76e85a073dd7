use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

use rustix::fs::{AtFlags, Dir, Mode, OFlags};
use rustix::io::Errno;

/// Whether an entry was refused because it is a symbolic link.
#[must_use]
pub fn is_link(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::LOOP)
}

#[derive(Debug)]
pub struct Folder(OwnedFd);

impl Folder {
    /// Links in `path` itself are followed.
    pub fn open(path: &Path) -> io::Result<Self> {
        let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::CLOEXEC;
        Ok(Self(rustix::fs::open(path, flags, Mode::empty())?))
    }

    fn entry(&self, name: &str, flags: OFlags) -> io::Result<OwnedFd> {
        // Opening a pipe or a device must not wait for anybody.
        let flags = flags | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
        Ok(rustix::fs::openat(
            &self.0,
            name,
            flags,
            Mode::from_raw_mode(0o644),
        )?)
    }

    /// A link may also be refused as [`io::ErrorKind::NotADirectory`].
    pub fn folder(&self, name: &str) -> io::Result<Self> {
        self.entry(name, OFlags::RDONLY | OFlags::DIRECTORY)
            .map(Self)
    }

    pub fn create_folder(&self, name: &str) -> io::Result<()> {
        Ok(rustix::fs::mkdirat(
            &self.0,
            name,
            Mode::from_raw_mode(0o755),
        )?)
    }

    /// Opens an entry of any kind for reading.
    pub fn file(&self, name: &str) -> io::Result<File> {
        self.entry(name, OFlags::RDONLY).map(File::from)
    }

    /// Opens a file that can be locked, and creates it if it is missing.
    pub fn lock_file(&self, name: &str) -> io::Result<File> {
        self.entry(name, OFlags::RDONLY | OFlags::CREATE)
            .map(File::from)
    }

    /// Opens a new file for writing.
    pub fn create_file(&self, name: &str) -> io::Result<File> {
        self.entry(name, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)
            .map(File::from)
    }

    pub fn remove_file(&self, name: &str) -> io::Result<()> {
        Ok(rustix::fs::unlinkat(&self.0, name, AtFlags::empty())?)
    }

    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        Ok(rustix::fs::renameat(&self.0, from, &self.0, to)?)
    }

    /// The names that are Unicode, in any order.
    pub fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in Dir::read_from(&self.0)? {
            match entry?.file_name().to_str() {
                Ok("." | "..") | Err(_) => {}
                Ok(name) => names.push(name.to_owned()),
            }
        }
        Ok(names)
    }

    /// Makes its names durable.
    pub fn sync(&self) -> io::Result<()> {
        Ok(rustix::fs::fsync(&self.0)?)
    }
}
