//! Keeps stored and received text from acting on a terminal or in a shell.

pub use engram_seams::terminal::{escape, escape_json, escape_lines, is_control, shell_word};

/// The text of a file in UTF-8, UTF-16 or Windows-1252, with `\n` line ends; or why it has none.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    engram_code::encoding::decode(bytes).map_err(|error| error.to_string())
}
