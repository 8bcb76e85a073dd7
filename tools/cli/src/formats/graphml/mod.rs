//! GraphML.

mod events;
mod read;
mod scan;
mod write;

pub(super) use read::tables;
pub(super) use write::write;
