//! The user's list of clones: a text file with one absolute path on each line.

use std::fs::{self, File};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use super::{GitClone, io_error};
use crate::error::{Error, ErrorKind};

const LIST_BYTES_MAX: usize = 256 << 10;

/// The clones in which references resolve from any directory.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct KnownClones {
    file: PathBuf,
}

fn bad_list(message: String, hint: &str) -> Error {
    Error::new(ErrorKind::Invalid, "BAD_CLONE_LIST", message).with_hint(hint)
}

impl KnownClones {
    /// The list in this file, which need not exist.
    #[must_use]
    pub fn at(file: impl Into<PathBuf>) -> Self {
        Self { file: file.into() }
    }

    /// `engram/clones` in `$XDG_CONFIG_HOME` or `~/.config`. `None` for a user without either.
    #[must_use]
    pub fn of_user() -> Option<Self> {
        let named = std::env::var_os("XDG_CONFIG_HOME").map(PathBuf::from);
        let directory = (named.filter(|path| path.is_absolute()))
            .or_else(|| Some(std::env::home_dir()?.join(".config")))?;
        Some(Self::at(directory.join("engram/clones")))
    }

    /// In the order in which they were added. Some may no longer be clones.
    ///
    /// # Errors
    /// `FILE_UNREADABLE` or `BAD_CLONE_LIST`.
    pub fn directories(&self) -> Result<Vec<PathBuf>, Error> {
        let mut text = String::new();
        let limit = LIST_BYTES_MAX as u64 + 1;
        match File::open(&self.file).and_then(|file| file.take(limit).read_to_string(&mut text)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            read => read.map_err(|error| io_error(&self.file, &error))?,
        };
        self.check_size(&text)?;
        let lines = text.trim_start_matches('\u{feff}').lines();
        let directory = |line: &str| match Path::new(line).is_absolute() {
            true => Ok(PathBuf::from(line)),
            false => Err(bad_list(
                format!("{:?}: {line:?} is not an absolute path", self.file),
                "correct or delete that line",
            )),
        };
        lines
            .filter(|line| !line.trim().is_empty())
            .map(directory)
            .collect()
    }

    /// False if it was listed already.
    ///
    /// # Errors
    /// `NO_REMOTE`, `FILE_UNREADABLE` or `BAD_CLONE_LIST`.
    pub fn add(&self, clone: &GitClone) -> Result<bool, Error> {
        let root = clone.root();
        if clone.repositories().next().is_none() {
            clone.repository()?;
        }
        if root.to_str().is_none_or(|text| text.contains(['\n', '\r'])) {
            let message = format!("{root:?} is not valid UTF-8, or has a line break");
            return Err(bad_list(message, "rename it, or name it with --clone"));
        }
        self.change(|directories| {
            if !directories.iter().any(|it| it == root) {
                directories.push(root.to_owned());
            }
        })
    }

    /// False if it was not listed. The directory need not exist any more.
    ///
    /// # Errors
    /// `FILE_UNREADABLE` or `BAD_CLONE_LIST`.
    pub fn remove(&self, directory: &Path) -> Result<bool, Error> {
        let names = [
            std::path::absolute(directory).ok(),
            directory.canonicalize().ok(),
        ];
        self.change(|directories| {
            directories.retain(|it| !names.iter().flatten().any(|name| name == it))
        })
    }

    /// Whether `edit` changed the length. A lock orders writers, and a rename keeps readers safe.
    fn change(&self, edit: impl FnOnce(&mut Vec<PathBuf>)) -> Result<bool, Error> {
        // The list may be a link into the user's dotfiles.
        let file = self
            .file
            .canonicalize()
            .unwrap_or_else(|_| self.file.clone());
        let failed = |error| io_error(&file, &error);
        fs::create_dir_all(file.parent().unwrap_or(Path::new(""))).map_err(failed)?;
        let lock = File::create(self.file.with_added_extension("lock")).map_err(failed)?;
        lock.lock().map_err(failed)?;
        let mut directories = self.directories()?;
        let before = directories.len();
        edit(&mut directories);
        if directories.len() == before {
            return Ok(false);
        }
        let text = String::from_iter(directories.iter().map(|it| format!("{}\n", it.display())));
        self.check_size(&text)?;
        let next = file.with_added_extension("new");
        fs::write(&next, text).map_err(failed)?;
        File::options()
            .write(true)
            .open(&next)
            .and_then(|it| it.sync_all())
            .map_err(failed)?;
        fs::rename(&next, &file).map_err(failed)?;
        Ok(true)
    }

    fn check_size(&self, text: &str) -> Result<(), Error> {
        if text.len() > LIST_BYTES_MAX {
            let message = format!("{:?} may hold at most {LIST_BYTES_MAX} bytes", self.file);
            return Err(bad_list(message, "delete the lines of unused clones"));
        }
        Ok(())
    }
}
