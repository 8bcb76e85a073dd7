//! Reads users' files as they are saved: compressed, in any encoding, and with any usual separator.
//!
//! What must hold: a format is recognised by its content, since a pipe has no name; the memory of a stream does not grow
//! with its length; an encoding is never guessed, and text that would be misread is refused.

pub mod json;
pub mod rows;
pub mod separator;
pub mod streams;
pub mod text;
pub mod zip;
