//! The commands of `engram` that are only clients, and the file formats of import and export.
//!
//! `engram-node` parses a [`ClientCommand`] and runs it, and hands in how to open the directory of
//! `--local`. The demo and the benchmarks use the loader.
//!
//! A folder imports only from those before it: `terminal`, `formats`, `bulk`, `context`, `options`,
//! `commands`. A new command is a file in `commands`, and a row in that folder's table.
//!
//! What must hold: commands reach a node through the client library alone, so whatever they can do
//! a program can do. Answers go to standard output, everything else to standard error; exit codes
//! are stable ([`failure::Exit`]); an error says what to try next. All output goes through
//! [`output`], which escapes control characters.
#![warn(clippy::print_stdout, clippy::print_stderr)]

pub mod bulk;
mod commands;
pub mod context;
pub mod formats;
mod options;
mod terminal;

#[doc(hidden)]
pub use commands::pack;
pub use commands::{
    ClientCommand, Running, backup, cluster, edge, export, history, import, memory, recall, search,
    space, spread, sync, walk,
};
pub use context::DatabaseUse;
pub use options::{ends, vector};
pub use terminal::help::{Group, with_groups};
pub use terminal::{failure, output, text};
