//! The commands of `engram` that are only clients, and the file formats of import and export.
//!
//! They talk to a cluster through the client library alone, so whatever they can do a program can
//! do. Answers go to standard output, everything else to standard error; exit codes are stable
//! ([`failure::Exit`]); an error says what to try next. All output goes through [`output`], which
//! escapes control characters.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod add;
pub mod backup;
mod bench;
pub mod bulk;
pub mod cluster;
mod code;
mod command;
mod compound;
mod consolidate;
pub mod context;
pub mod edge;
pub mod ends;
pub mod export;
pub mod failure;
mod fields;
mod file;
mod forget_where;
pub mod formats;
pub mod history;
pub mod import;
mod key;
mod keywords;
mod list;
pub mod memory;
pub mod output;
mod quota;
mod reaches;
pub mod recall;
mod reembed;
mod replace_edges;
pub mod search;
pub mod space;
mod split;
pub mod spread;
pub mod sync;
pub mod text;
mod update;
pub mod vector;
mod waiting;
pub mod walk;

pub use command::{ClientCommand, DatabaseUse};
