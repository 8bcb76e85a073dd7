//! Documents as they are stored, and the steps with which the write pipeline repairs them.

pub(in crate::api) mod document;
mod forgotten;
mod imported;
mod kept;
mod merged;
mod pages;
mod relink;
mod revise;

pub(in crate::api) use self::document::{
    CHUNKS, chunks_at, chunks_of, document_of, has_marks, is_first_chunk, is_part_of_document,
};
pub(in crate::api) use self::forgotten::Forgotten;
pub(in crate::api) use self::kept::{Spread, keep};
pub(in crate::api) use self::merged::{Merged, MergedDocument};
pub(in crate::api) use self::pages::page_of;
pub(super) use self::revise::Revision;
