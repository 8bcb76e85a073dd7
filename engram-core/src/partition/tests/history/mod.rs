//! History against a model that keeps a full copy of every state, and the cases of the merge table.

pub mod family;
mod feed;
mod loads;
mod merges;
mod model;
mod old_records;
mod purges;
mod saved_arrays;
mod splits;
