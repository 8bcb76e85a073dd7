use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::windows::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use windows_sys::Win32::Foundation::ERROR_STOPPED_ON_SYMLINK;
use windows_sys::Win32::Storage::FileSystem::{
    FILE_FLAG_BACKUP_SEMANTICS, FILE_FLAG_OPEN_REPARSE_POINT, FILE_SHARE_READ, FILE_SHARE_WRITE,
};

const LINK: i32 = ERROR_STOPPED_ON_SYMLINK.cast_signed();

#[must_use]
pub fn is_link(error: &io::Error) -> bool {
    error.raw_os_error() == Some(LINK)
}

fn open_unless_link(options: &mut OpenOptions, path: &Path) -> io::Result<File> {
    let flags = FILE_FLAG_BACKUP_SEMANTICS | FILE_FLAG_OPEN_REPARSE_POINT;
    let file = options.read(true).custom_flags(flags).open(path)?;
    match file.metadata()?.is_symlink() {
        true => Err(io::Error::from_raw_os_error(LINK)),
        false => Ok(file),
    }
}

/// Entries are opened by path. The handle keeps the directory, and those above it, from being renamed or removed.
#[derive(Debug)]
pub struct Folder {
    path: PathBuf,
    _pin: File,
}

impl Folder {
    pub fn open(path: &Path) -> io::Result<Self> {
        Self::pin(path.canonicalize()?)
    }

    fn pin(path: PathBuf) -> io::Result<Self> {
        let sharing = FILE_SHARE_READ | FILE_SHARE_WRITE;
        let file = open_unless_link(File::options().share_mode(sharing), &path)?;
        match file.metadata()?.is_dir() {
            true => Ok(Self { path, _pin: file }),
            false => Err(io::ErrorKind::NotADirectory.into()),
        }
    }

    pub fn folder(&self, name: &str) -> io::Result<Self> {
        Self::pin(self.path.join(name))
    }

    pub fn create_folder(&self, name: &str) -> io::Result<()> {
        fs::create_dir(self.path.join(name))
    }

    pub fn file(&self, name: &str) -> io::Result<File> {
        open_unless_link(&mut File::options(), &self.path.join(name))
    }

    pub fn lock_file(&self, name: &str) -> io::Result<File> {
        let create = |_| {
            open_unless_link(
                File::options().write(true).create(true),
                &self.path.join(name),
            )
        };
        self.file(name).or_else(create)
    }

    pub fn create_file(&self, name: &str) -> io::Result<File> {
        File::create_new(self.path.join(name))
    }

    pub fn remove_file(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    pub fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    pub fn names(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            names.extend(entry?.file_name().into_string());
        }
        Ok(names)
    }

    pub fn sync(&self) -> io::Result<()> {
        crate::files::sync(&self.path)
    }
}
