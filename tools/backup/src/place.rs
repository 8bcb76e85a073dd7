//! Where an operator keeps backups, as the command line names it.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use tokio_util::sync::CancellationToken;

#[cfg(feature = "object-store")]
use super::bucket::{Bucket, BucketPlace};
use super::{Directory, Repository, RepositoryError};
use engram_seams::Seams;

/// A directory of this machine, or a bucket of an object store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    Directory(PathBuf),
    #[cfg(feature = "object-store")]
    Bucket(BucketPlace),
}

impl FromStr for Place {
    type Err = RepositoryError;

    fn from_str(text: &str) -> Result<Self, RepositoryError> {
        #[cfg(feature = "object-store")]
        if let Some(place) = BucketPlace::parse(text) {
            return Ok(Self::Bucket(place));
        }
        if text.is_empty() || text.contains("://") {
            let place = format!("{text:?}");
            return Err(RepositoryError::NoSuchPlace { place });
        }
        Ok(Self::Directory(PathBuf::from(text)))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Directory(path) => path.display().fmt(f),
            #[cfg(feature = "object-store")]
            Self::Bucket(place) => place.fmt(f),
        }
    }
}

#[cfg_attr(not(feature = "object-store"), expect(unused_variables))]
impl Place {
    /// Opens the repository that is there. Requests to a bucket fail once `interrupt` is cancelled.
    ///
    /// # Errors
    /// When there is none, it is of another format, or it cannot be reached.
    pub fn open(
        &self,
        seams: &Seams,
        interrupt: &CancellationToken,
    ) -> Result<Arc<dyn Repository>, RepositoryError> {
        Ok(match self {
            Self::Directory(path) => Arc::new(Directory::open(path)?),
            #[cfg(feature = "object-store")]
            Self::Bucket(place) => Arc::new(Bucket::open(place, seams, interrupt)?),
        })
    }

    /// The same, and makes one where nothing is yet.
    ///
    /// # Errors
    /// When something else is there, or it cannot be made.
    pub fn open_or_create(
        &self,
        seams: &Seams,
        interrupt: &CancellationToken,
    ) -> Result<Arc<dyn Repository>, RepositoryError> {
        Ok(match self {
            Self::Directory(path) => Arc::new(Directory::open_or_create(path)?),
            #[cfg(feature = "object-store")]
            Self::Bucket(place) => Arc::new(Bucket::open_or_create(place, seams, interrupt)?),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_no_paths() {
        let place = |text: &str| text.parse::<Place>();
        assert_eq!(
            place("/var/backups").ok(),
            Some(Place::Directory("/var/backups".into()))
        );
        for bad in [
            "",
            "http://host/x",
            "file:///x",
            "s3://",
            "s3:///prefix",
            "s3://b/../x",
            "s3://b//x",
            "s3://user@b/x",
        ] {
            assert!(place(bad).is_err(), "{bad:?}");
        }
        #[cfg(feature = "object-store")]
        for (text, shown) in [
            ("s3://b", "s3://b"),
            ("s3://b/", "s3://b"),
            ("s3://my.bucket-1/a/b/", "s3://my.bucket-1/a/b"),
        ] {
            assert_eq!(place(text).expect(text).to_string(), shown);
        }
    }
}
