//! The code graph: files, symbols and documents as memories, and references as associations.
//!
//! `engram code` and the MCP server call it. [`languages`] turns the text of one file into facts,
//! [`resolve`] turns the facts of a project into references, [`index`] stores them, and [`query`]
//! answers questions. [`team`] follows git, reviews changes, and acts on conflicts between branches.
//!
//! What must hold: it reaches a node only through `engram-client`, and [`languages`] and [`resolve`]
//! do no I/O. [`questions`] and [`schema`] are all that WebAssembly gets, so they need no client, runtime,
//! parser or file system.

#![cfg_attr(
    target_family = "wasm",
    allow(dead_code, reason = "some helpers serve only the other modules")
)]

#[cfg(not(target_family = "wasm"))]
mod encoding;
#[cfg(not(target_family = "wasm"))]
pub mod git;
#[cfg(not(target_family = "wasm"))]
pub mod index;
#[cfg(not(target_family = "wasm"))]
pub mod languages;
#[cfg(not(target_family = "wasm"))]
pub mod query;
pub mod questions;
#[cfg(not(target_family = "wasm"))]
pub mod resolve;
pub mod schema;
#[cfg(not(target_family = "wasm"))]
pub mod team;
