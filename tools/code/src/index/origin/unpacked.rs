//! Writes files that come from elsewhere into a directory, and nowhere else.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use engram_platform::files::{is_entry_name, path_from_bytes, symlink};
use tempfile::TempDir;

use super::{ENTRIES_MAX, FETCHED_BYTES_MAX, FetchError, Fetched, temporary};
use crate::index::{FILE_BYTES_MAX, unread};
use crate::languages::Language;

const PATH_BYTES_MAX: usize = 2 << 10;
/// What a file or a directory takes on a disk at least.
const BLOCK_BYTES: u64 = 4 << 10;

/// Builds a [`Fetched`] from single files. All calls block.
#[derive(Debug)]
pub struct Unpacker {
    directory: TempDir,
    entries: usize,
    bytes: u64,
    /// Made last, so that no file is written through one.
    links: BTreeSet<PathBuf>,
}

impl Unpacker {
    /// # Errors
    /// When there is no temporary directory.
    pub fn new() -> Result<Self, FetchError> {
        Ok(Self {
            directory: temporary()?,
            entries: 0,
            bytes: 0,
            links: BTreeSet::new(),
        })
    }

    /// Whether [`Self::add`] reads the content of such a file.
    pub fn reads(name: &[u8], bytes: u64) -> bool {
        bytes <= FILE_BYTES_MAX && matters(&String::from_utf8_lossy(name))
    }

    /// Adds a file whose name is separated by `/`.
    ///
    /// # Errors
    /// When the name leads out of the directory, a limit is reached, or the content cannot be copied.
    pub fn add(&mut self, name: &[u8], bytes: u64, content: impl Read) -> Result<(), FetchError> {
        let Some(path) = self.place(name)? else {
            return Ok(());
        };
        let is_read = Self::reads(name, bytes);
        // Any other file at the top still shows that a directory beside it is no wrapper.
        if !matters(&String::from_utf8_lossy(name)) && path.parent() != Some(self.directory.path())
        {
            return Ok(());
        }
        let mut file = self.create(&path, if is_read { bytes } else { 0 }, |it| {
            File::create(it)
        })?;
        match is_read {
            true if io::copy(&mut content.take(bytes + 1), &mut file)? != bytes => {
                Err(FetchError::Invalid(format!("{} is damaged", quoted(name))))
            }
            // A hole, which the indexer reports as too large.
            false if bytes > FILE_BYTES_MAX => Ok(file.set_len(FILE_BYTES_MAX + 1)?),
            _ => Ok(()),
        }
    }

    /// A second name for a file that was added before.
    pub(super) fn add_copy(&mut self, name: &[u8], original: &[u8]) -> Result<(), FetchError> {
        let is_added = |it: &PathBuf| it.is_file() && matters(&it.to_string_lossy());
        match self.place(original)?.filter(is_added) {
            Some(_) if name == original => Ok(()),
            Some(path) => self.add(name, path.metadata()?.len(), File::open(path)?),
            None => self.add_link(name),
        }
    }

    /// The link leads nowhere. It only makes the indexer report that it skipped one.
    pub(super) fn add_link(&mut self, name: &[u8]) -> Result<(), FetchError> {
        let path = self.place(name)?;
        let name = String::from_utf8_lossy(name);
        let may_be_directory = Path::new(&*name).extension().is_none();
        self.links
            .extend(path.filter(|_| may_be_directory || matters(&name)));
        Ok(())
    }

    /// `None` for what belongs to git or to an archiver.
    pub(super) fn place(&mut self, name: &[u8]) -> Result<Option<PathBuf>, FetchError> {
        self.entries += 1;
        if self.entries > ENTRIES_MAX {
            return Err(FetchError::TooManyFiles);
        }
        if name.len() > PATH_BYTES_MAX {
            return Err(FetchError::Invalid(format!(
                "it has a path of more than {PATH_BYTES_MAX} bytes"
            )));
        }
        let parts = name
            .split(|it| *it == b'/')
            .filter(|it| !matches!(*it, b"" | b"."));
        if name.starts_with(b"/") || !parts.clone().all(is_entry_name) {
            return Err(FetchError::Invalid(format!(
                "its entry {} lies outside its directory",
                quoted(name)
            )));
        }
        let is_foreign = |it: &[u8]| {
            it.eq_ignore_ascii_case(b".git") || it == b"__MACOSX" || it.starts_with(b"._")
        };
        let relative = PathBuf::from_iter(parts.clone().map(path_from_bytes));
        let is_kept = !parts.clone().any(is_foreign) && !relative.as_os_str().is_empty();
        Ok(is_kept.then(|| self.directory.path().join(relative)))
    }

    fn create<T>(
        &mut self,
        path: &Path,
        bytes: u64,
        make: fn(&Path) -> io::Result<T>,
    ) -> Result<T, FetchError> {
        let missing = path.ancestors().take_while(|it| !it.exists()).count() as u64;
        self.bytes += bytes + missing * BLOCK_BYTES;
        if self.bytes > FETCHED_BYTES_MAX {
            return Err(FetchError::TooLarge);
        }
        let made = fs::create_dir_all(path.parent().unwrap_or(path)).and_then(|()| make(path));
        made.map_err(|error| {
            let name = path.strip_prefix(self.directory.path()).unwrap_or(path);
            let name = quoted(name.as_os_str().as_encoded_bytes());
            FetchError::Invalid(format!("its entry {name} cannot be unpacked: {error}"))
        })
    }

    /// # Errors
    /// When the directory cannot be written.
    pub fn finish(mut self) -> Result<Fetched, FetchError> {
        // The deepest first: a directory that one of them needs takes the place of another.
        for path in std::mem::take(&mut self.links).iter().rev() {
            if !path.exists() {
                self.create(path, 0, |it| symlink(".not-unpacked", it))?;
            }
        }
        Ok(Fetched {
            root: self.directory.path().to_owned(),
            _directory: self.directory,
            revision: None,
            warnings: Vec::new(),
        })
    }
}

/// Whether the indexer looks at a file of this name.
fn matters(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    Language::of_path(name).is_some()
        || unread::kind(name).is_some()
        || [".gitignore", ".ignore", crate::schema::AUTHORED_FILE].contains(&name)
}

fn quoted(name: &[u8]) -> String {
    format!("{:?}", String::from_utf8_lossy(name))
}
