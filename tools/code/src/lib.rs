//! The code graph: files, symbols and documents as memories, and references as associations.
//!
//! `engram code` and the MCP server call it. [`languages`] turns the text of one file into facts,
//! [`resolve`] turns the facts of a project into references, [`index`] stores them, and [`query`]
//! answers questions. [`team`] follows git, reviews changes, and acts on conflicts between branches.
//!
//! What must hold: it reaches a node only through `engram-client`, and [`languages`] and [`resolve`]
//! do no I/O.

pub mod encoding;
pub mod git;
pub mod index;
pub mod languages;
pub mod query;
pub mod resolve;
pub mod schema;
pub mod team;
