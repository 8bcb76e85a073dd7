//! Parquet.

mod read;
mod write;

pub(super) use read::table;
pub(super) use write::write;
