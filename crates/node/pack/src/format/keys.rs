//! The keys of the attribute index. The order of their bytes is that of the values, so a comparison is a range.

use engram_core::value::ValueRef;

/// Bytes of a text that a pack's index holds. Only its record tells how a longer one compares with a text that begins alike.
pub const PACK_TEXT_BYTES_MAX: usize = 128;

/// The first byte of a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Rows without a memory.
    Missing = 0,
    Label = 1,
    Scope = 2,
    /// Memories with an out-edge of a relation.
    Relation = 3,
    Confidence = 4,
    /// A top-level property whose values are not in the index.
    Unindexed = 5,
    /// The next three are of a property path.
    Exists = 6,
    Value = 7,
    Member = 8,
    /// The time at which memories expire, big-endian. Packs before 0.5 lack it.
    Expiry = 9,
}

/// Ends a path. UTF-8 has no such byte.
const END: u8 = 0xFF;

pub fn named(kind: Kind, name: impl AsRef<[u8]>) -> Vec<u8> {
    [&[kind as u8], name.as_ref()].concat()
}

/// What the keys of all values of this one's type begin with.
pub fn typed(kind: Kind, path: &str, value: ValueRef<'_>) -> Vec<u8> {
    let tag = match value {
        ValueRef::Null => 0,
        ValueRef::Boolean(_) => 1,
        ValueRef::Number(_) => 2,
        ValueRef::Text(_) => 3,
        // They have no order, so the index has no such keys.
        ValueRef::List(_) | ValueRef::Object(_) => 4,
    };
    [&[kind as u8], path.as_bytes(), &[END, tag]].concat()
}

pub fn valued(kind: Kind, path: &str, value: ValueRef<'_>) -> Vec<u8> {
    let mut key = typed(kind, path, value);
    match value {
        ValueRef::Null | ValueRef::List(_) | ValueRef::Object(_) => {}
        ValueRef::Boolean(boolean) => key.push(boolean.into()),
        ValueRef::Number(number) => {
            // Most significant first, and the remainder without its sign.
            let mut bytes = number.key().to_bytes();
            bytes[1] ^= 0x80;
            key.extend(bytes.iter().rev());
        }
        ValueRef::Text(text) => key.extend(text.bytes().take(PACK_TEXT_BYTES_MAX)),
    }
    key
}

/// Whether other values have the same key.
pub fn is_cut(value: ValueRef<'_>) -> bool {
    matches!(value, ValueRef::Text(text) if text.len() >= PACK_TEXT_BYTES_MAX)
}

/// The least key above this one.
pub fn behind(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
