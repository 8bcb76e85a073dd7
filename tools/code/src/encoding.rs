//! Text as editors save it, as UTF-8 with `\n` line ends.

pub use engram_encoding::text::{Mixed, NotText, decode, is_binary, unix_lines};
