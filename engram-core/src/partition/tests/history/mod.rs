//! History against a model that keeps a full copy of every state, and the cases of the merge table.

mod cached;
pub mod family;
mod feed;
mod loads;
mod merges;
mod model;
mod purges;
mod splits;
