//! Parquet.

mod cells;
mod encodings;
mod limits;
mod read;
mod thrift;
mod write;

pub(super) use read::table;
pub(super) use write::write;
