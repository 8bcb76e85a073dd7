//! What `engram import` and `engram export` do: the file formats, the loader, and the copy of a Neo4j database.
//!
//! `engram-cli` calls it. The demo and the benchmarks use the loader, and `engram-add` the readers and [`Error`].
//!
//! A module imports only from those before it: [`formats`], [`bulk`], `error`, and then [`import`], [`keywords`],
//! [`neo4j`] and [`export`].
//!
//! What must hold: it reaches a node through the client library alone, and prints nothing itself. A file that could be
//! misread is refused with its line and the cause.
#![warn(clippy::print_stdout, clippy::print_stderr)]

pub mod bulk;
mod error;
pub mod export;
pub mod formats;
pub mod import;
pub mod keywords;
pub mod neo4j;

pub use error::Error;

/// Makes the progress bar of a step, from its name and its number of items if that is known.
pub type Bars = fn(&'static str, Option<u64>) -> indicatif::ProgressBar;
