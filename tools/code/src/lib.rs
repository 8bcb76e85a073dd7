//! The code graph: files, symbols and documents as memories, and references as associations.
//!
//! This crate is a client of Engram. [`languages`] turns the text of one file into facts, and
//! [`resolve`] turns the facts of a project into references. Neither does any I/O.

pub mod encoding;
pub mod git;
pub mod index;
pub mod languages;
pub mod query;
pub mod resolve;
pub mod schema;
