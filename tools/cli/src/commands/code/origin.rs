//! The trees that `engram code index` must fetch first.

use std::fmt;
use std::path::{Path, PathBuf};

use engram_code::index::{FetchError, Fetched};
use engram_seams::Seams;

use crate::terminal::failure::{Exit, Failure};

pub(super) enum Origin {
    Archive(PathBuf),
    Git {
        url: String,
        revision: Option<String>,
    },
    Bucket(String),
}

impl Origin {
    /// `None` for a directory, which is indexed where it is.
    pub fn of(
        path: &Path,
        revision: Option<&str>,
        is_watching: bool,
    ) -> Result<Option<Self>, Failure> {
        let text = path.to_str().filter(|_| !path.exists()).unwrap_or_default();
        let git = |url: String| Self::Git {
            url,
            revision: revision.map(str::to_owned),
        };
        let origin = match path.canonicalize() {
            _ if text.starts_with("s3://") => Self::Bucket(text.to_owned()),
            _ if Fetched::is_git_url(text) => git(text.to_owned()),
            Ok(file) if file.is_file() => Self::Archive(file),
            Ok(directory) if revision.is_some() => git(format!(
                "file://{}",
                directory.display().to_string().replace('%', "%25")
            )),
            _ => return Ok(None),
        };
        if revision.is_some() && !matches!(origin, Self::Git { .. }) {
            return Err(Failure::usage(
                "only a git repository has revisions",
                "the same command without --rev",
            ));
        }
        if is_watching {
            return Err(Failure::usage(
                "only a directory can be watched",
                "the same command without --watch",
            ));
        }
        Ok(Some(origin))
    }

    pub async fn fetch(&self, seams: &Seams) -> Result<Fetched, Failure> {
        let fetched = match self {
            Self::Archive(path) => {
                let path = path.clone();
                seams.blocking(move || Fetched::archive(&path)).await
            }
            Self::Git { url, revision } => Fetched::git(url, revision.as_deref(), seams).await,
            Self::Bucket(address) => Box::pin(bucket::fetch(address, seams)).await,
        };
        fetched.map_err(|error| {
            let next = match (self, &error) {
                (_, FetchError::TooLarge | FetchError::TooManyFiles) => {
                    "copy the tree to this machine, and index that directory"
                }
                (Self::Archive(_), _) => {
                    "name a directory, or a whole tar, tar.gz or zip archive of one"
                }
                (Self::Git { .. }, _) => {
                    "check the URL, the revision and your access with git ls-remote"
                }
                (Self::Bucket(_), _) => "check the address, and the AWS credentials and region",
            };
            Failure::new(Exit::Usage, format!("cannot index {self}: {error}"), next)
        })
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Archive(path) => path.display().fmt(f),
            Self::Git { url, .. } | Self::Bucket(url) => f.write_str(&Fetched::shown(url)),
        }
    }
}

#[cfg(feature = "object-store")]
mod bucket {
    use engram_backup::{Object, Objects};
    use engram_code::index::{FETCHED_BYTES_MAX, FetchError, Fetched, Unpacker};
    use engram_seams::Seams;
    use futures::{StreamExt as _, TryStreamExt as _};

    const DOWNLOADS_IN_FLIGHT: usize = 16;

    pub async fn fetch(address: &str, seams: &Seams) -> Result<Fetched, FetchError> {
        let objects = &Objects::open(address, seams).await?;
        if let Some(archive) = objects.own() {
            if archive.bytes > FETCHED_BYTES_MAX {
                return Err(FetchError::TooLarge);
            }
            let mut file = tempfile::NamedTempFile::new()?;
            objects.copy(archive, &mut file).await?;
            return seams.blocking(move || Fetched::archive(file.path())).await;
        }
        let download = |object: Object| async move {
            let mut content = Vec::new();
            if Unpacker::reads(object.name.as_bytes(), object.bytes) {
                objects.copy(&object, &mut content).await?;
            }
            Ok((object, content))
        };
        let downloads = objects.list().map_ok(download);
        let mut downloads = downloads.try_buffer_unordered(DOWNLOADS_IN_FLIGHT).boxed();
        let (mut unpacker, mut is_empty) = (Unpacker::new()?, true);
        while let Some((object, content)) = downloads.try_next().await? {
            // Consoles show a directory by an empty object of its name.
            if object.bytes > 0 || Unpacker::reads(object.name.as_bytes(), 0) {
                unpacker.add(object.name.as_bytes(), object.bytes, &content[..])?;
                is_empty = false;
            }
        }
        // A misspelt prefix must not look like a tree whose files were all deleted.
        match is_empty {
            true => Err(FetchError::Invalid(
                "no object has this key or prefix".to_owned(),
            )),
            false => unpacker.finish(),
        }
    }
}

#[cfg(not(feature = "object-store"))]
mod bucket {
    use engram_code::index::{FetchError, Fetched};

    pub async fn fetch(_: &str, _: &engram_seams::Seams) -> Result<Fetched, FetchError> {
        Err(FetchError::Invalid(
            "this build has no object store support".to_owned(),
        ))
    }
}
