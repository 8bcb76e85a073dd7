//! Trees that are not on this machine as a directory. Each is brought into a temporary one.

mod archive;
mod remote;
#[cfg(test)]
mod tests;
mod unpacked;

use std::path::{Path, PathBuf};

use engram_seams::Seams;
use tempfile::TempDir;

pub use self::unpacked::Unpacker;
use super::IndexOptions;
use super::scan::FILES_MAX;

/// Of an archive or a fetched repository, and of the files that come out of it.
pub const FETCHED_BYTES_MAX: u64 = 8 << 30;
/// Files and directories, of any kind.
const ENTRIES_MAX: usize = 4 * FILES_MAX;

#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FetchError {
    #[error("{0}")]
    Invalid(String),
    #[error("it is larger than {} GiB", FETCHED_BYTES_MAX >> 30)]
    TooLarge,
    #[error("it has more than {ENTRIES_MAX} files")]
    TooManyFiles,
    #[error("git failed: {0}")]
    Git(String),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// A tree in a directory that is removed when this is dropped.
#[derive(Debug)]
pub struct Fetched {
    _directory: TempDir,
    root: PathBuf,
    /// `None` without git.
    revision: Option<String>,
    warnings: Vec<String>,
}

impl Fetched {
    /// Whether git takes `text` for a URL, and not for a path.
    pub fn is_git_url(text: &str) -> bool {
        remote::is_url(text)
    }

    /// A URL without its credentials, for messages.
    pub fn shown(url: &str) -> String {
        remote::shown(url)
    }

    /// Fetches a branch, a tag or a commit; without one, the default branch.
    ///
    /// # Errors
    /// When the URL or the revision is not valid, git fails, or the repository is too large.
    pub async fn git(url: &str, revision: Option<&str>, seams: &Seams) -> Result<Self, FetchError> {
        let directory = temporary()?;
        let root = directory.path().to_owned();
        let (revision, warnings) = remote::check_out(url, revision, &root, seams).await?;
        Ok(Self {
            _directory: directory,
            root,
            revision: Some(revision),
            warnings,
        })
    }

    /// Unpacks a tar, tar.gz or zip file, whatever its name. Blocks.
    ///
    /// # Errors
    /// When it is none of these, is damaged or too large, or has an entry outside its directory.
    pub fn archive(path: &Path) -> Result<Self, FetchError> {
        let mut unpacker = Unpacker::new()?;
        archive::unpack(path, &mut unpacker)?;
        let mut fetched = unpacker.finish()?;
        fetched.root = archive::without_wrapper(fetched.root)?;
        Ok(fetched)
    }

    /// What the tree lacks of the original.
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// Makes `options` index this tree. `origin` names it for the local cache.
    pub fn apply_to(&self, options: &mut IndexOptions, origin: &str) {
        options.root.clone_from(&self.root);
        options.origin = Some(origin.to_owned());
        options.git &= self.revision.is_some();
        if let Some(revision) = self.revision.as_ref().filter(|_| options.git) {
            options.revision = Some(revision.clone());
        }
    }
}

fn temporary() -> std::io::Result<TempDir> {
    tempfile::Builder::new().prefix("engram-code-").tempdir()
}
