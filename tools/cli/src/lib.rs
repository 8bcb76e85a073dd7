//! The commands of `engram` that are only clients.
//!
//! `engram-node` parses a [`ClientCommand`] and runs it, and hands in how to open the directory of
//! `--local`. `engram-import-export` has the file formats and the loader, and `engram-add` the work of `add`.
//!
//! A folder imports only from those before it: `terminal`, `context`, `options`,
//! `commands`. A new command is a file in `commands`, and a row in that folder's table.
//!
//! What must hold: commands reach a node through the client library alone, so whatever they can do
//! a program can do. Answers go to standard output, everything else to standard error; exit codes
//! are stable ([`failure::Exit`]); an error says what to try next. All output goes through
//! [`output`], which escapes control characters.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod commands;
pub mod context;
mod options;
mod terminal;

pub use commands::pack;
pub use commands::{ClientCommand, Running, cluster, memory, search, spread};
pub use terminal::help::{Group, with_groups};
pub use terminal::{failure, output, progress, text};
