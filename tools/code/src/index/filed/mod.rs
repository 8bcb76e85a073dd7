//! The file in a tree that holds authored labels and links.
//!
//! The file and the space are merged against a `base`. A run applies what changed in the file
//! (`apply`), and `save` writes what changed in the space. Neither undoes a change of the other side.

mod apply;
mod base;
mod format;
mod save;

use std::io::{ErrorKind, Read as _};
use std::path::Path;

use self::format::Document;
pub(crate) use self::save::{Mode, save};
use crate::encoding::decode;
use crate::git::Repository;
use crate::schema::AUTHORED_FILE;

const FILE_BYTES_MAX: u64 = 64 << 20;
/// Lines that warnings name, for each cause.
const LINES_SHOWN: usize = 10;

/// A missing file is an empty one.
#[derive(Debug, Default)]
pub(crate) struct AuthoredFile {
    document: Document,
}

impl AuthoredFile {
    /// Blocks. The error names the file and the cause.
    pub fn read(root: &Path, repository: Option<&Repository>) -> Result<Self, String> {
        let path = root.join(AUTHORED_FILE);
        let read = || {
            let bytes = on_disk(&path)?.or_else(|| outside_checkout(repository?));
            let text = decode(&bytes.unwrap_or_default()).map_err(|error| error.to_string())?;
            Document::parse(&text)
        };
        match read() {
            Ok(document) => Ok(Self { document }),
            Err(cause) => Err(format!("{}: {cause}", path.display())),
        }
    }
}

fn on_disk(path: &Path) -> Result<Option<Vec<u8>>, String> {
    let metadata = match path.symlink_metadata() {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        found => found.map_err(|error| error.to_string())?,
    };
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        let max = FILE_BYTES_MAX >> 20;
        return Err(format!("it must be a regular file of at most {max} MiB"));
    }
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path);
    let read = file.and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    read.map(|_| Some(bytes)).map_err(|error| error.to_string())
}

/// A sparse checkout that leaves the file out has not deleted it.
fn outside_checkout(repository: &Repository) -> Option<Vec<u8>> {
    let listed = ["ls-files", "-t", "--stage", "--", AUTHORED_FILE];
    let listed = String::from_utf8(repository.output(&listed).ok()?).ok()?;
    let blob = listed.strip_prefix("S ")?.split(' ').nth(1)?;
    let size = *repository.sizes(&[blob]).ok()?.get(blob)?;
    (size <= FILE_BYTES_MAX).then(|| repository.contents(&[blob]).ok()?.remove(blob))?
}

/// Warnings about the lines, by number, that name an id that the tree does not have.
fn dead_lines(mut dead: Vec<(usize, String)>) -> Vec<String> {
    dead.sort();
    let line = |(number, id): &(usize, String)| {
        format!("{AUTHORED_FILE}:{number}: dead link: no file or symbol has the id {id:?}")
    };
    let mut warnings = Vec::from_iter(dead.iter().take(LINES_SHOWN).map(line));
    if let Some(more @ 1..) = dead.len().checked_sub(LINES_SHOWN) {
        warnings.push(format!("{AUTHORED_FILE} has {more} more dead links"));
    }
    warnings
}
