//! What is made from a memory's text: terms, a vector, and links to names.

pub(crate) mod long_turns;
pub(crate) mod names;
pub(crate) mod text_answers;
mod text_reads;
pub(crate) mod text_source;
pub mod text_writes;
pub(crate) mod vectors;
