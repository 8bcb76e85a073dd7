//! What is made from a memory's text: terms, a vector, and links to names.

pub(in crate::api) mod long_turns;
pub(in crate::api) mod names;
pub(in crate::api) mod text_answers;
mod text_reads;
pub(in crate::api) mod text_source;
pub(in crate::api) mod text_writes;
pub(in crate::api) mod vectors;
