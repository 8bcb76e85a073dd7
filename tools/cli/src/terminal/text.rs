//! Keeps stored and received text from acting on a terminal or in a shell.

pub use engram_seams::terminal::{escape, escape_json, escape_lines, is_control, shell_word};

/// The text of a file in UTF-8 or with a byte order mark, with `\n` line ends; or why it has none.
pub fn decode(bytes: &[u8]) -> Result<String, String> {
    engram_encoding::text::decode(bytes).map_err(|error| error.to_string())
}
