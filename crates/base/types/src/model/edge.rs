//! The identity of an association.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::{MemoryHash, MemoryId};
use crate::limits::RELATION_BYTES_MAX;

/// Between the type and the ordinal in the relation of a parallel association. Releases before 0.3 stored any
/// relation, so this is nothing that a program has chosen for itself.
const ORDINAL_MARK: &str = "\u{1f}engram#";
/// An ordinal is a position and a tag, in so many hexadecimal digits.
const POSITION_DIGITS: usize = 6;
const TAG_DIGITS: usize = 10;
const SUFFIX_BYTES: usize = ORDINAL_MARK.len() + POSITION_DIGITS + TAG_DIGITS;
const _: () = assert!(Relation::PARALLEL_TYPE_BYTES_MAX + SUFFIX_BYTES == RELATION_BYTES_MAX);

/// The type of an association: 1 to 128 bytes of UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Relation(Box<str>);

impl Relation {
    /// `None` when the name is empty or too long.
    #[must_use]
    pub fn new(name: &str) -> Option<Self> {
        Self::is_name(name).then(|| Self(name.into()))
    }

    /// Whether [`Self::new`] takes it.
    #[must_use]
    pub fn is_name(name: &str) -> bool {
        (1..=RELATION_BYTES_MAX).contains(&name.len())
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The longest type that [`Self::parallel`] takes, in bytes.
    pub const PARALLEL_TYPE_BYTES_MAX: usize = 104;

    /// The relation of one of several associations of a type between the same two memories. They are in the order of
    /// their positions. The low 40 bits of `tag` tell apart those that two copies of a space put at one position.
    /// `None` when the type is empty or too long, or the position has more than 24 bits.
    #[must_use]
    pub fn parallel(type_name: &str, position: u32, tag: u64) -> Option<Self> {
        let tag = tag & ((1 << (4 * TAG_DIGITS)) - 1);
        let name =
            format!("{type_name}{ORDINAL_MARK}{position:0POSITION_DIGITS$x}{tag:0TAG_DIGITS$x}");
        Self::new(&name).filter(|it| it.type_name() == type_name)
    }

    /// The relation without the ordinal of [`Self::parallel`]. Filters on relations compare this.
    #[must_use]
    #[inline]
    pub fn type_name(&self) -> &str {
        Self::type_of(&self.0)
    }

    /// As [`Self::type_name`], of a relation as text.
    #[must_use]
    #[inline]
    pub fn type_of(relation: &str) -> &str {
        Self::split(relation).map_or(relation, |(name, _)| name)
    }

    /// The position that [`Self::parallel`] has put into a relation.
    #[must_use]
    pub fn position_of(relation: &str) -> Option<u32> {
        let (_, ordinal) = Self::split(relation)?;
        u32::from_str_radix(&ordinal[..POSITION_DIGITS], 16).ok()
    }

    /// What follows [`Self::parallel_prefix`]; empty if the relation is a plain type.
    #[must_use]
    pub fn ordinal(&self) -> &str {
        Self::split(&self.0).map_or("", |(_, ordinal)| ordinal)
    }

    #[inline]
    fn split(relation: &str) -> Option<(&str, &str)> {
        let end = relation.len().checked_sub(SUFFIX_BYTES)?;
        let (name, suffix) = relation.split_at_checked(end)?;
        let ordinal = suffix.strip_prefix(ORDINAL_MARK)?;
        let is_digit = |it: u8| matches!(it, b'0'..=b'9' | b'a'..=b'f');
        (!name.is_empty() && ordinal.bytes().all(is_digit)).then_some((name, ordinal))
    }

    /// Whether a filter for `wanted` takes it.
    #[must_use]
    pub fn is_of(&self, wanted: &Self) -> bool {
        self == wanted || self.type_name() == wanted.as_str()
    }

    /// Whether a filter for these relations takes it.
    #[must_use]
    pub fn is_among(&self, wanted: &BTreeSet<Self>) -> bool {
        wanted.contains(self) || self.first_of_type().is_some_and(|it| wanted.contains(&it))
    }

    /// The plain relation of its type, unless this is it.
    #[must_use]
    pub fn first_of_type(&self) -> Option<Self> {
        let name = self.type_name();
        (name.len() < self.0.len()).then(|| Self(name.into()))
    }

    /// What the relations of the further associations of its type begin with.
    #[must_use]
    pub fn parallel_prefix(&self) -> String {
        format!("{}{ORDINAL_MARK}", self.0)
    }
}

impl fmt::Display for Relation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A directed, typed association. The order of keys is the canonical order of edges.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct EdgeKey {
    pub from: MemoryHash,
    pub to: MemoryHash,
    pub relation: Relation,
}

impl EdgeKey {
    #[must_use]
    pub fn of(from: &MemoryId, to: &MemoryId, relation: &Relation) -> Self {
        Self {
            from: from.hash(),
            to: to.hash(),
            relation: relation.clone(),
        }
    }
}
