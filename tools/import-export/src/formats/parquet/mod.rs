//! Parquet.

mod cells;
mod encodings;
mod read;
mod sizes;
mod thrift;
mod write;

pub(super) use read::table;
pub(super) use write::write;
