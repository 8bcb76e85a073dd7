//! The steps of an import of files, before and beside the [loader](crate::bulk).

pub mod diff;
pub mod ids;
pub mod inputs;
pub mod relationships;
