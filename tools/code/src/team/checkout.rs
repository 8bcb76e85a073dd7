//! A clone, and the files that Engram keeps in its git directory. Everything here blocks.

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

use engram_platform::files::set_mode;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::TeamError;
use super::hooks::Queue;
use crate::git::Repository;

/// Below the git directory that all worktrees share.
pub(super) const STATE_DIRECTORY: &str = "engram/hooks";

/// The indexed directory of a git working tree.
#[derive(Clone, Debug)]
pub struct Checkout {
    pub(super) repository: Repository,
    pub(super) common_dir: PathBuf,
    pub(super) trust_store: Option<PathBuf>,
}

impl Checkout {
    /// Opens an indexed directory, which may be below the top of its working tree.
    ///
    /// # Errors
    /// When it is in no working tree.
    pub fn open(directory: &Path) -> Result<Self, TeamError> {
        fs::read_dir(directory).map_err(TeamError::at(directory))?;
        let Some(repository) = Repository::open(directory)? else {
            return Err(TeamError::invalid(
                format!("{} is not in a git working tree", directory.display()),
                "the same command in a clone, or with --path",
            ));
        };
        Ok(Self {
            common_dir: repository.path(&["--git-common-dir"])?,
            trust_store: super::policy::default_store(),
            repository,
        })
    }

    /// Opens the directory that the hooks index in the working tree around `place`, or else its top.
    ///
    /// # Errors
    /// When it is in no working tree.
    pub fn around(place: &Path) -> Result<Self, TeamError> {
        let place = place.canonicalize().map_err(TeamError::at(place))?;
        let top = place.ancestors().find(|it| it.join(".git").exists());
        let top = Self::open(top.unwrap_or(&place))?;
        // Damaged settings must not keep the user from installing them again.
        match top.queue().installed().ok().flatten() {
            Some(installed) => Self::open(&top.repository.directory().join(installed.below_top)),
            None => Ok(top),
        }
    }

    /// The runs of the hooks, which all worktrees of the clone share.
    pub fn queue(&self) -> Queue {
        Queue::new(self.common_dir.join(STATE_DIRECTORY))
    }

    /// The indexed directory, from the top of the working tree.
    pub(super) fn below_top(&self) -> PathBuf {
        let (directory, top) = (self.repository.directory(), self.repository.top());
        let below = directory.strip_prefix(top.directory());
        below.map(Path::to_owned).unwrap_or_default()
    }
}

/// `None` if the file does not exist.
pub(super) fn read_if_present(path: &Path) -> Result<Option<Vec<u8>>, TeamError> {
    match engram_seams::settings::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(TeamError::at(path)),
    }
}

pub(super) fn remove_if_present(path: &Path) -> Result<(), TeamError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.map_err(TeamError::at(path)),
    }
}

/// A reader sees the old or the new file, and a shell that is running the old one goes on with it.
pub(super) fn replace(path: &Path, bytes: &[u8], mode: u32) -> Result<(), TeamError> {
    let write = || -> io::Result<()> {
        let directory = path.parent().unwrap_or(Path::new("."));
        fs::create_dir_all(directory)?;
        let mut file = tempfile::NamedTempFile::new_in(directory)?;
        file.write_all(bytes)?;
        set_mode(file.as_file(), mode)?;
        Ok(file.into_temp_path().persist(path)?)
    };
    write().map_err(TeamError::at(path))
}

pub(super) fn read_json<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, TeamError> {
    let parse = |bytes: Vec<u8>| serde_json::from_slice(&bytes).map_err(io::Error::from);
    let parsed = read_if_present(path)?.map(parse).transpose();
    parsed.map_err(TeamError::at(path))
}

pub(super) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), TeamError> {
    let bytes = serde_json::to_vec_pretty(value).map_err(io::Error::from);
    replace(path, &bytes.map_err(TeamError::at(path))?, 0o600)
}
