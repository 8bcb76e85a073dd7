//! Reads users' files as they are saved: compressed, and in any common text encoding.
//!
//! What must hold: a format is recognised by its content, since a pipe has no name; the memory of a stream does not grow
//! with its length; text that would be misread is refused.

#[doc(hidden)]
pub mod streams;
#[doc(hidden)]
pub mod text;
#[doc(hidden)]
pub mod zip;
