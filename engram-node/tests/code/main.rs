//! The code graph, on a local database. No test uses the built-in model.

mod authored;
mod branches;
mod indexing;
mod tree;
mod watching;
