//! The files in which indexes live: immutable segments, and a manifest that says which blocks of them are in use.
//!
//! An index writes itself as values and blocks through a [`Writer`], and reads itself from the resulting [`Part`]. A
//! block that has not changed stays where it is. Segments are mapped, and each piece is verified at its first use.
//! `partition::checkpoint` decides what is written and when it is valid (ADR 0041).
//!
//! What must hold: no unverified byte is lent out. A read of a damaged piece gives nothing and marks the [`Health`],
//! so an index must not panic on missing data, and its answer counts only if the health is good afterwards.

mod array;
mod files;
mod manifest;
mod mapping;
mod pages;
mod part;
mod segment;
mod spill;
#[cfg(test)]
mod tests;
mod writer;

pub(crate) use array::Array;
pub use files::{Files, MemoryFiles};
pub(crate) use manifest::{MANIFEST, Manifest};
pub use mapping::Mapping;
pub(crate) use pages::Pages;
pub(crate) use part::{Part, Reader, ensure};
pub(crate) use segment::{Block, Health, Segment, without_loading};
pub(crate) use spill::{NoSpill, Spill, Spiller, Spool, write_array, write_items};
pub(crate) use writer::{Garbage, Target, Writer};

/// `usual`, or `small` in tests and in the simulation, whose indexes must span many pieces, pages and segments.
pub(crate) const fn scaled<T: Copy>(usual: T, small: T) -> crate::planted::Limit<T> {
    crate::planted::limit(if cfg!(test) { small } else { usual }, small)
}
