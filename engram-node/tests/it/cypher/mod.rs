//! Cypher on real nodes, through the command line, its shell and the Rust client.

mod across;
mod algorithms;
mod batches;
mod both_sides;
mod client;
mod cluster;
mod columns;
mod commands;
mod conflicts;
mod constraints;
mod copied_columns;
mod copies;
mod cuts;
mod direct_import;
mod documents;
mod duplicates;
mod ids;
mod import;
mod indexes;
mod large_pages;
mod large_schemas;
mod layouts;
mod limits;
mod loading;
mod nested_rounds;
mod older_names;
mod pushdown;
mod ranges;
mod reading;
mod schema;
mod shell;
mod streams;
pub mod support;
mod tck;
mod times;
mod transactions;
mod validation;
mod writing;

use serde_json::Value;

use crate::shell::Shell;

/// A shell whose directory has the empty space `s`, of one partition.
fn with_space() -> Shell {
    let shell = Shell::offline();
    shell.json(0, "engram space create s --partitions 1");
    shell
}

/// The rows of a statement on `s`, which has no single quotes.
#[track_caller]
fn rows(shell: &Shell, text: &str) -> Value {
    shell.json(0, &format!("engram query s '{text}'"))["rows"].take()
}
