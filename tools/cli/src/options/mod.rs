//! Options and arguments that several commands share.

pub(crate) mod compound;
pub mod ends;
pub(crate) mod fields;
pub(crate) mod period;
pub(crate) mod point;
pub(crate) mod reads;
pub(crate) mod scope;
pub mod vector;
