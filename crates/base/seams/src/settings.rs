//! Small files that an option names: configuration, tokens, keys and certificates.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::Path;

/// Size of such a file.
pub(crate) const SETTINGS_FILE_BYTES_MAX: u64 = 16 << 20;

/// Reads the whole file, which may be a pipe.
///
/// # Errors
/// When it cannot be read, or is larger than [`SETTINGS_FILE_BYTES_MAX`].
pub fn read(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let mut file = File::open(path)?.take(SETTINGS_FILE_BYTES_MAX + 1);
    if file.read_to_end(&mut bytes)? as u64 > SETTINGS_FILE_BYTES_MAX {
        let mebibytes = SETTINGS_FILE_BYTES_MAX >> 20;
        let reason = format!("the file is larger than {mebibytes} MiB; check the path");
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_file_is_refused() {
        let error = read(Path::new("/dev/zero")).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::FileTooLarge);
        assert!(read(Path::new("/dev/null")).unwrap().is_empty());
    }
}
