//! Documents as they are stored, and their repair after a write to one of their chunks.

pub(in crate::api) mod document;
mod imported;
mod merged;
mod pages;
mod relink;
mod revise;

pub(in crate::api) use self::document::{
    CHUNKS, chunks_at, chunks_of, document_of, is_first_chunk, is_part_of_document,
};
pub(in crate::api) use self::merged::MergedDocument;
pub(in crate::api) use self::pages::page_of;
pub(in crate::api) use self::revise::{Door, Revisions};
