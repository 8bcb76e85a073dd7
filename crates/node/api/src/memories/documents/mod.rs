//! Documents as they are stored, and the steps with which the write pipeline repairs them.

pub mod document;
mod forgotten;
mod imported;
mod kept;
mod merged;
mod pages;
mod relink;
mod revise;

pub use self::document::CHUNKS;
pub(crate) use self::document::{
    chunks_at, chunks_of, document_of, has_marks, is_first_chunk, is_part_of_document,
};
pub use self::forgotten::Forgotten;
pub use self::kept::Spread;
pub(crate) use self::kept::keep;
pub(crate) use self::merged::{Merged, MergedDocument};
pub(crate) use self::pages::page_of;
pub(super) use self::revise::Revision;
