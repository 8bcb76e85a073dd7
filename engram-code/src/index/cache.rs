//! The local file with the parsed tree and the digests of its records. Losing it only costs time.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use super::source::SourceFile;
use super::stored::Stored;
use super::tree::Tree;
use super::{CacheLocation, IndexOptions};
use crate::git::Repository;
use crate::languages;

/// Changes with the layout of this file, and with the records that the same facts give.
const FORMAT: u32 = 1;
const CACHE_BYTES_MAX: u64 = 8 << 30;

#[derive(Clone, Debug)]
pub(super) struct Cache {
    directory: PathBuf,
    name: String,
}

impl Cache {
    pub fn locate(options: &IndexOptions, repository: Option<&Repository>) -> Option<Self> {
        let directory = match (&options.cache, repository) {
            (CacheLocation::None, _) => return None,
            (CacheLocation::Directory(directory), _) => directory.clone(),
            (CacheLocation::Default, Some(repository)) => repository.git_dir().join("engram"),
            (CacheLocation::Default, None) => user_cache_directory()?.join("engram/code"),
        };
        let key = [
            options.root.as_os_str().as_bytes(),
            options.space.as_bytes(),
        ]
        .join(&0);
        Some(Self {
            directory,
            name: format!("{:016x}.cache", seahash::hash(&key)),
        })
    }

    /// `None` if the file is missing, damaged, or from another version.
    pub fn load(&self) -> Option<(Tree, Stored)> {
        let path = self.directory.join(&self.name);
        fs::metadata(&path)
            .ok()
            .filter(|it| it.len() <= CACHE_BYTES_MAX)?;
        let bytes = fs::read(path).ok()?;
        let (expected, body) = bytes.split_first_chunk()?;
        if *expected != checksum(body) {
            return None;
        }
        let (files, stored): (BTreeMap<String, SourceFile>, Stored) =
            postcard::from_bytes(body).ok()?;
        Some((Tree::of(files), stored))
    }

    /// The error is a warning for the user.
    pub fn save(&self, tree: &Tree, stored: &Stored) -> Result<(), String> {
        self.write(tree, stored).map_err(|error| {
            let directory = self.directory.display();
            format!("cannot write the cache in {directory}, so the next run takes longer: {error}")
        })
    }

    /// Not synced: the checksum catches what a crash leaves.
    fn write(&self, tree: &Tree, stored: &Stored) -> io::Result<()> {
        let body = postcard::to_stdvec(&(&tree.files, stored)).map_err(io::Error::other)?;
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.directory)?;
        let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
        file.write_all(&checksum(&body))?;
        file.write_all(&body)?;
        file.persist(self.directory.join(&self.name))?;
        Ok(())
    }
}

/// Covers the versions too.
fn checksum(body: &[u8]) -> [u8; blake3::OUT_LEN] {
    let versions = format!(
        "{} {FORMAT} {}\n",
        env!("CARGO_PKG_VERSION"),
        languages::VERSION
    );
    blake3::Hasher::new()
        .update(versions.as_bytes())
        .update(body)
        .finalize()
        .into()
}

fn user_cache_directory() -> Option<PathBuf> {
    let absolute = |name| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    absolute("XDG_CACHE_HOME").or_else(|| Some(absolute("HOME")?.join(".cache")))
}
