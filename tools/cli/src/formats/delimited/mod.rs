//! CSV, TSV and edge lists.

mod dialect;
mod formula;
mod lines;
mod read;
mod write;

pub(super) use read::table;
pub(super) use write::{Headings, write};
