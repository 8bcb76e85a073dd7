//! Directories that nobody else on the machine can look into: of data, of keys, of backups.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::Path;

/// Makes a directory, and those above it, for this user alone.
///
/// # Errors
/// When it cannot be made. One that is there is left as it is.
pub fn create_private(directory: &Path) -> std::io::Result<()> {
    DirBuilder::new()
        .mode(0o700)
        .recursive(true)
        .create(directory)
}
