//! The file formats of `engram import` and `engram export` other than JSON.
//!
//! A reader presents its file as a [`table::Table`]. A first pass over it ([`survey`]) finds what the
//! columns hold, [`mapping`] decides what they mean, and a second pass ([`convert`]) turns the rows
//! into the JSON records that [`crate::bulk`] loads. A writer gets its rows from a [`sheet::Sheet`].
//!
//! [`detect`] chooses the reader, and [`ExportFormat`] the writer.

mod convert;
mod delimited;
mod detect;
mod graphml;
mod header;
mod mapping;
mod options;
mod parquet;
mod reading;
mod sheet;
mod stored;
mod survey;
mod table;
mod values;
mod write;

pub(crate) use detect::{Opened, Request, open};
pub use options::ReadOptions;
pub(crate) use reading::Reading;
pub use write::ExportFormat;
pub(crate) use write::Staged;
