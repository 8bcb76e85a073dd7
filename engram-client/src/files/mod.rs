//! Portable references to files (docs/guides/file-references.md): a repository and a path in it,
//! which resolve against the clones of any machine.
//!
//! A reference may come from another person's device, so it is checked whenever it is read, and never
//! resolves outside a clone or into `.git`. The calls here block: they read the disk and run `git`.

mod clone;
mod known;
mod repository;
#[cfg(test)]
mod tests;

use std::fmt;
use std::path::Path;

use engram_proto::v1;
use serde_json::{Value, json};

pub use self::clone::{GitClone, locate};
pub use self::known::KnownClones;
use crate::error::{Error, ErrorKind};

/// The property of a memory that holds its reference.
pub const FILE_PROPERTY: &str = "file";
/// Longest repository URL, and longest path.
pub const REFERENCE_BYTES_MAX: usize = 4_096;

/// A file or a directory of a git repository.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub struct FileReference {
    repository: String,
    path: String,
}

impl FileReference {
    /// `repository` is any form of a remote's URL, and `path` is relative with `/`.
    ///
    /// # Errors
    /// `BAD_FILE_REFERENCE`. The message never repeats the URL, which may hold a password.
    pub fn new(repository: &str, path: &str) -> Result<Self, Error> {
        let repository = repository::normalise(repository)
            .map_err(|cause| bad_reference(format!("the repository's URL {cause}")))?;
        check_path(path)?;
        let path = path.to_owned();
        Ok(Self { repository, path })
    }

    /// The reference to an existing path in a clone or a worktree. Symbolic links are followed.
    ///
    /// # Errors
    /// `FILE_NOT_FOUND`, `FILE_UNREADABLE`, `NOT_IN_CLONE`, `NO_REMOTE`, `GIT_FAILED` or
    /// `BAD_FILE_REFERENCE`.
    pub fn of_path(path: &Path) -> Result<Self, Error> {
        let path = path
            .canonicalize()
            .map_err(|error| io_error(path, &error))?;
        let clone = GitClone::containing(&path)?;
        let relative = path.strip_prefix(clone.root()).ok().and_then(Path::to_str);
        let relative = relative
            .ok_or_else(|| bad_reference(format!("the path {path:?} is not valid UTF-8")))?;
        if relative.is_empty() {
            return Err(bad_reference(format!(
                "{path:?} is a whole clone, not a file in one"
            )));
        }
        Self::new(
            clone.repository()?,
            &relative.replace(std::path::MAIN_SEPARATOR, "/"),
        )
    }

    /// The reference in the memory's [`FILE_PROPERTY`].
    ///
    /// # Errors
    /// `NO_FILE_REFERENCE`, or `BAD_FILE_REFERENCE` if the property holds something else.
    pub fn of_memory(memory: &v1::Memory) -> Result<Self, Error> {
        let Some(value) = memory.json_properties().remove(FILE_PROPERTY) else {
            let message = format!("the memory {:?} refers to no file", memory.id);
            let error = Error::new(ErrorKind::NotFound, "NO_FILE_REFERENCE", message);
            return Err(error.with_hint("engram update SPACE ID --file PATH"));
        };
        match (value["repository"].as_str(), value["path"].as_str()) {
            (Some(repository), Some(path)) => Self::new(repository, path),
            _ => Err(bad_reference(format!(
                "the property {FILE_PROPERTY:?} of {:?} is not an object with a repository and a path",
                memory.id
            ))),
        }
    }

    /// The normalised URL, without credentials.
    #[must_use]
    pub fn repository(&self) -> &str {
        &self.repository
    }

    #[must_use]
    pub fn path(&self) -> &str {
        &self.path
    }

    /// The value of [`FILE_PROPERTY`].
    #[must_use]
    pub fn to_json(&self) -> Value {
        json!({ "repository": self.repository, "path": self.path })
    }
}

impl fmt::Display for FileReference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in {}", self.path, self.repository)
    }
}

fn check_path(path: &str) -> Result<(), Error> {
    if path.len() > REFERENCE_BYTES_MAX {
        let message = format!("the path is longer than {REFERENCE_BYTES_MAX} bytes");
        return Err(bad_reference(message));
    }
    let has_drive =
        matches!(path.as_bytes(), [letter, b':', b'/', ..] if letter.is_ascii_alphabetic());
    let cause = if path.starts_with('/') || has_drive {
        "is absolute"
    } else if path.contains(['\\', '\0']) {
        "has a backslash or a null character"
    } else if path.split('/').any(|name| matches!(name, "" | "." | "..")) {
        "has an empty, \".\" or \"..\" component"
    } else if path.split('/').any(is_git_directory) {
        "is in .git"
    } else {
        return Ok(());
    };
    Err(bad_reference(format!("the path {path:?} {cause}")))
}

/// Includes the other names that case-insensitive and Windows file systems have for it.
fn is_git_directory(name: &str) -> bool {
    let name = name.trim_end_matches(['.', ' ']);
    name.eq_ignore_ascii_case(".git") || name.eq_ignore_ascii_case("git~1")
}

fn bad_reference(message: String) -> Error {
    Error::new(ErrorKind::Invalid, "BAD_FILE_REFERENCE", message)
        .with_hint("a file inside a git clone; engram file reference PATH shows its reference")
}

fn io_error(path: &Path, error: &std::io::Error) -> Error {
    use std::io::ErrorKind::{NotADirectory, NotFound};
    let (kind, code) = match error.kind() {
        NotFound | NotADirectory => (ErrorKind::NotFound, "FILE_NOT_FOUND"),
        _ => (ErrorKind::Invalid, "FILE_UNREADABLE"),
    };
    Error::new(kind, code, format!("{path:?}: {error}"))
        .with_hint("check the path and its permissions")
}
