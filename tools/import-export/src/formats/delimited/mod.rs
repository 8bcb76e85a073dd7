//! CSV, TSV and edge lists.

mod apoc;
mod dialect;
mod formula;
mod lines;
mod neo4j;
mod read;
mod write;

pub(super) use dialect::has_rows;
pub(super) use read::tables;
pub use write::csv_text;
pub(super) use write::{Headings, write};
