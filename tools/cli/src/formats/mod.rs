//! The file formats of `engram import` and `engram export`. Nothing here talks to a node.
//!
//! A [`source::Source`] yields JSON records ([`jsonl`]), whatever its format. The reader of another
//! format presents its file as a [`table::Table`]. A first pass over it ([`survey`]) finds what the
//! columns hold, [`mapping`] decides what they mean, and a second pass ([`convert`]) turns the rows
//! into records, of which [`packer`] takes the usual ones.
//! [`graph_values`] reads the cells, [`parallel`] keeps relationships apart, and [`repeats`] finds ids that come twice.
//! A writer gets its rows from a [`sheet::Sheet`].
//!
//! [`detect`] chooses the reader, and [`ExportFormat`] the writer.

mod apoc_json;
mod convert;
pub(crate) mod decode;
mod delimited;
mod detect;
pub(crate) mod diff_file;
pub(crate) mod error;
mod graph_values;
mod graphml;
mod header;
pub mod jsonl;
pub(crate) mod layout;
pub mod lines;
mod mapping;
mod notation;
pub mod npy;
mod options;
mod packer;
mod parallel;
mod parquet;
mod reading;
pub(crate) mod record;
pub(crate) mod records;
pub(crate) mod repeats;
mod server_options;
mod sheet;
mod sorter;
pub(crate) mod source;
mod stored;
mod survey;
mod table;
mod values;
mod warnings;
mod write;

pub(crate) use convert::json_of;
pub(crate) use delimited::csv_text;
pub(crate) use detect::{Opened, Request, header_of, open};
pub(crate) use graph_values::stored_json;
pub use options::ReadOptions;
pub(crate) use parallel::Numbering;
pub(crate) use reading::Reading;
pub(crate) use server_options::ServerOptions;
pub use write::ExportFormat;
pub(crate) use write::Staged;
