//! Reads a Markdown file as a note: its front matter, tags and links, and the notes that the links name.

pub mod fields;
pub mod markdown;
pub mod resolve;
pub mod scan;
