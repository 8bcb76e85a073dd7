//! Keeps stored and received text from acting on a terminal or in a shell.

use std::io::Read as _;
use std::path::Path;

pub use engram_seams::terminal::{escape, escape_json, escape_lines, is_control, shell_word};

/// The text of a file in UTF-8 or with a byte order mark, with `\n` line ends; or why it has none.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    engram_encoding::text::decode(bytes).map_err(|error| error.to_string())
}

/// The same for the file at `path`, which may have at most `bytes_max`.
pub fn read_file(path: &Path, bytes_max: u64) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read =
        std::fs::File::open(path).and_then(|it| it.take(bytes_max + 1).read_to_end(&mut bytes));
    match read.map_err(|error| error.to_string())? as u64 > bytes_max {
        true => Err(format!("it has more than {} MiB", bytes_max >> 20)),
        false => decode(&bytes),
    }
}
