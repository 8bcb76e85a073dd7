//! The code graph, on a local database. No test uses the built-in model.

mod authored;
mod branches;
mod checkouts;
mod identity;
mod indexing;
mod loading;
mod questions;
mod sources;
mod team;
mod tree;
mod watching;
