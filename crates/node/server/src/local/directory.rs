//! Tells a database from an empty or a foreign directory, without changing either.

use std::ffi::OsString;
use std::io::{self, ErrorKind};
use std::path::Path;

use engram_cluster::config::LOCAL_CONFIG_FILE;
use engram_cluster::repair::{READY, STORE};

use super::OpenError;

/// Files that a store creates first. Other projects have folders named `store`, too.
const STORE_FILES: [&str; 4] = ["BALLAST", "LOG", "LOCK", "CURRENT"];
/// What an otherwise empty directory may contain.
const IGNORED: [&str; 3] = ["lost+found", ".DS_Store", LOCAL_CONFIG_FILE];

/// Succeeds if `path` holds a database, or if it is missing or empty and `create` is set.
pub fn check(path: &Path, create: bool) -> Result<(), OpenError> {
    // In this order: another process may be creating the database, and it begins with the store.
    let entries = names(path).map_err(OpenError::io(path))?;
    let store = match names(&path.join(STORE)) {
        Err(error) if error.kind() == ErrorKind::NotADirectory => {
            return Err(OpenError::Foreign(path.to_owned()));
        }
        listed => listed.map_err(OpenError::io(path))?,
    };
    let is_among = |name: &OsString, known: &[&str]| known.iter().any(|known| name == *known);
    if store.iter().any(|name| is_among(name, &STORE_FILES))
        || entries.iter().any(|name| name == READY)
    {
        return Ok(());
    }
    let is_foreign = |name: &OsString| name != STORE && !is_among(name, &IGNORED);
    if !store.is_empty() || entries.iter().any(is_foreign) {
        return Err(OpenError::Foreign(path.to_owned()));
    }
    match create {
        true => Ok(()),
        false => Err(OpenError::Missing(path.to_owned())),
    }
}

/// Empty for a directory that does not exist.
fn names(directory: &Path) -> io::Result<Vec<OsString>> {
    match std::fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.file_name())).collect(),
    }
}
