//! The file formats of `engram import` and `engram export`. Nothing here talks to a node.
//!
//! A [`source::Source`] yields typed rows ([`records`]), whatever its format, and each reader fills a [`draft::Draft`] to
//! make them. [`record`] reads JSON. The reader of another format presents its file as a [`table::Table`]. A first pass
//! over it ([`survey`]) finds what the columns hold, [`mapping`] decides what they mean, and a second pass ([`convert`])
//! turns the rows into records.
//! [`graph_values`] reads the cells, [`parallel`] keeps relationships apart, and [`repeats`] finds ids that come twice.
//! A writer gets its rows from a [`sheet::Sheet`].
//!
//! [`detect`] chooses the reader, and [`ExportFormat`] the writer.

mod apoc_json;
mod convert;
pub mod decode;
mod delimited;
mod detect;
pub mod diff_file;
pub mod draft;
pub mod error;
mod graph_values;
mod graphml;
mod header;
pub mod jsonl;
pub mod layout;
pub mod lines;
mod mapping;
mod notation;
pub mod npy;
mod options;
mod parallel;
mod parquet;
mod reading;
pub mod record;
pub mod records;
pub(crate) mod repeats;
mod sheet;
mod sorter;
pub mod source;
pub mod stream;
mod survey;
mod table;
mod values;
mod warnings;
mod write;

pub use delimited::csv_text;
pub(crate) use detect::header_of;
pub use detect::{Opened, Request, open};
pub(crate) use graph_values::stored_json;
pub use options::ReadOptions;
pub use parallel::Numbering;
pub use reading::Reading;
pub use write::ExportFormat;
pub use write::Staged;
