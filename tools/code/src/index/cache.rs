//! The local file with the parsed tree and the digests of its records. Losing it only costs time.

use std::fs;
use std::io::{self, Write as _};
use std::path::PathBuf;

use engram_platform::directories;
use engram_platform::files::create_private;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::source::SourceFile;
use super::stored::Stored;
use super::tree::Tree;
use super::{CacheLocation, IndexOptions};
use crate::git::Repository;
use crate::languages;

/// Changes with the layout of this file, and with the records that the same facts give.
const FORMAT: u32 = 4;
/// The files are encoded and decoded in this many parts at once.
const PARTS_MAX: usize = 8;
const CACHE_BYTES_MAX: u64 = 8 << 30;

#[derive(Clone, Debug)]
pub(super) struct Cache {
    directory: PathBuf,
    name: String,
    /// Of `SPACE@BRANCH`: the cache of the space, which describes a branch that was just made.
    parent_name: Option<String>,
}

impl Cache {
    pub fn locate(options: &IndexOptions, repository: Option<&Repository>) -> Option<Self> {
        let directory = match (
            &options.cache,
            repository.filter(|_| options.origin.is_none()),
        ) {
            (CacheLocation::None, _) => return None,
            (CacheLocation::Directory(directory), _) => directory.clone(),
            (CacheLocation::Default, Some(repository)) => repository.git_dir().join("engram"),
            (CacheLocation::Default, None) => directories::cache()?.join("engram/code"),
        };
        let name = |space: &str| {
            let tree = options.origin.as_deref().map(str::as_bytes);
            let mut key = vec![
                tree.unwrap_or(options.root.as_os_str().as_encoded_bytes()),
                space.as_bytes(),
            ];
            key.extend(options.repository.as_deref().map(str::as_bytes));
            let key = key.join(&0);
            format!("{:016x}.cache", seahash::hash(&key))
        };
        Some(Self {
            directory,
            name: name(&options.space),
            parent_name: options.space.split_once('@').map(|(space, _)| name(space)),
        })
    }

    /// `None` if the file is missing, damaged, or from another version.
    pub fn load(&self) -> Option<(Tree, Stored)> {
        (self.read(&self.name)).or_else(|| self.read(self.parent_name.as_ref()?))
    }

    fn read(&self, name: &str) -> Option<(Tree, Stored)> {
        let path = self.directory.join(name);
        fs::metadata(&path)
            .ok()
            .filter(|it| it.len() <= CACHE_BYTES_MAX)?;
        let bytes = fs::read(path).ok()?;
        let sections: Vec<&[u8]> = postcard::take_from_bytes(&bytes)
            .ok()
            .filter(|(_, rest): &(_, &[u8])| rest.is_empty())?
            .0;
        let (stored, parts) = sections
            .split_first()
            .filter(|(_, parts)| parts.len() <= PARTS_MAX)?;
        let (stored, parts) = on_threads(|| unseal(stored), parts, |part| unseal(part));
        let parts: Vec<Vec<(String, SourceFile)>> = parts.into_iter().collect::<Option<_>>()?;
        Some((Tree::of(parts.into_iter().flatten().collect()), stored?))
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
        let files = Vec::from_iter(&tree.files);
        let parts = Vec::from_iter(files.chunks(files.len().div_ceil(PARTS_MAX).max(1)));
        let (stored, parts) = on_threads(|| seal(stored), &parts, seal);
        let sections: Vec<Vec<u8>> = std::iter::once(stored)
            .chain(parts)
            .collect::<io::Result<_>>()?;
        create_private(&self.directory)?;
        let mut file = tempfile::NamedTempFile::new_in(&self.directory)?;
        // Postcard's form of a list of byte strings, without copying them.
        file.write_all(&encode(&sections.len(), Vec::new())?)?;
        for section in &sections {
            file.write_all(&encode(&section.len(), Vec::new())?)?;
            file.write_all(section)?;
        }
        file.persist(self.directory.join(&self.name))?;
        Ok(())
    }
}

/// Runs `first` here, and `each` on a thread for each part.
fn on_threads<A, P: Sync, R: Send>(
    first: impl FnOnce() -> A,
    parts: &[P],
    each: impl Fn(&P) -> R + Sync,
) -> (A, Vec<R>) {
    std::thread::scope(|scope| {
        let each = &each;
        let threads = Vec::from_iter(parts.iter().map(|part| scope.spawn(move || each(part))));
        let first = first();
        let results = threads.into_iter().map(|thread| {
            thread
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        });
        (first, results.collect())
    })
}

fn encode(value: &impl Serialize, buffer: Vec<u8>) -> io::Result<Vec<u8>> {
    postcard::serialize_with_flavor(value, buffer).map_err(io::Error::other)
}

/// A section: a checksum, then the value.
pub(super) fn seal<T: Serialize>(value: &T) -> io::Result<Vec<u8>> {
    let mut section = encode(value, vec![0; blake3::OUT_LEN])?;
    let (head, body) = section.split_at_mut(blake3::OUT_LEN);
    head.copy_from_slice(&checksum(body));
    Ok(section)
}

pub(super) fn unseal<T: DeserializeOwned>(section: &[u8]) -> Option<T> {
    let (expected, body) = section.split_first_chunk()?;
    (*expected == checksum(body)).then(|| postcard::from_bytes(body).ok())?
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
