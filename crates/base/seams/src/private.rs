//! Directories that nobody else on the machine can look into: of data, of keys, of backups.

pub use engram_platform::files::create_private;
