//! Conflict keys (ADR 0064). A read conflicts with a change if the two share a key.
//!
//! What must hold: a change that alters the answer to a read shares a key with it. Keys are hashes, so a collision only
//! causes a needless conflict. Locks store keys and nodes exchange them, so the way to compute them is a format.

use serde::{Deserialize, Serialize};

use super::{Heading, Lookup, Observation, TransactionId, ValueTest};
use crate::model::MemoryHash;
use crate::planted::{Limit, limit};
use crate::value::{ValueRef, tags, top_level_keys};

/// The conflict keys in one set of changes, and in one of reads. A larger set stands for everything.
const CONFLICT_KEYS_MAX: usize = 1 << 19;
pub const READ_KEYS_MAX: usize = 5 << 18;
/// The unsettled keys that a reader gets. If there are more, it has its reads checked by the replica.
const UNSETTLED_KEYS_MAX: Limit = limit(1 << 14, 128);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ConflictKey(u64);

impl ConflictKey {
    /// Whether properties named `_id` were announced.
    pub const ID_PROPERTIES: Self = Self(9);

    fn with(self, bytes: &[u8]) -> Self {
        let mut pair = [0; 16];
        pair[..8].copy_from_slice(&self.0.to_le_bytes());
        pair[8..].copy_from_slice(&seahash::hash(bytes).to_le_bytes());
        Self(seahash::hash(&pair))
    }

    /// `None` stands for any name, by a byte that UTF-8 does not have.
    fn with_name(self, name: Option<&str>) -> Self {
        self.with(name.map_or(&[0xFF][..], str::as_bytes))
    }

    /// Anything in a memory's record.
    #[must_use]
    pub fn record(memory: MemoryHash) -> Self {
        Self(1).with(&memory.0)
    }

    #[must_use]
    pub fn existence(memory: MemoryHash) -> Self {
        Self(2).with(&memory.0)
    }

    #[must_use]
    pub fn labels(memory: MemoryHash) -> Self {
        Self(3).with(&memory.0)
    }

    /// Anything in the edges from one memory to another.
    #[must_use]
    pub fn pair(from: MemoryHash, to: MemoryHash) -> Self {
        Self(4).with([from.0, to.0].as_flattened())
    }

    /// Which edges of a type, or of any, a memory has.
    #[must_use]
    pub fn edges(memory: MemoryHash, heading: Heading, kind: Option<&str>) -> Self {
        let tag = match heading {
            Heading::Out => 5,
            Heading::In => 6,
        };
        Self(tag).with(&memory.0).with_name(kind)
    }
}

/// The nodes with one label, or the edges of one type, in one scope. `None` stands for any.
#[derive(Clone, Copy, Debug)]
pub struct KeyGroup(ConflictKey);

impl KeyGroup {
    #[must_use]
    pub fn nodes(scope: Option<&str>, label: Option<&str>) -> Self {
        Self(ConflictKey(7).with_name(scope).with_name(label))
    }

    #[must_use]
    pub fn edges(scope: Option<&str>, kind: Option<&str>) -> Self {
        Self(ConflictKey(8).with_name(scope).with_name(kind))
    }

    /// A member joins or leaves.
    #[must_use]
    pub fn members(self) -> ConflictKey {
        self.0
    }

    /// A member changes or leaves. One that joins does not have this key.
    #[must_use]
    pub fn contents(self) -> ConflictKey {
        self.0.with_name(None)
    }

    /// A value of a top-level property appears or disappears.
    #[must_use]
    pub fn property(self, name: &str) -> ConflictKey {
        self.0.with_name(Some(name))
    }

    /// This value appears or disappears. `None` stands for a value that the change does not name, as do lists and
    /// objects.
    #[must_use]
    pub fn value(self, name: &str, value: Option<ValueRef<'_>>) -> ConflictKey {
        let property = self.property(name);
        match value {
            Some(ValueRef::Text(text)) => property.with(text.as_bytes()),
            Some(ValueRef::Number(number)) => property.with(&number.key().to_bytes()),
            Some(ValueRef::Boolean(boolean)) => property.with(&[u8::from(boolean)]),
            _ => property.with_name(None),
        }
    }

    /// Appends the keys of a read of the members whose value at `path` passes a test.
    pub fn push_test(self, path: &str, test: &ValueTest, keys: &mut Vec<ConflictKey>) {
        match test {
            ValueTest::OneOf(values) => {
                let outer = top_level_keys(path).filter(|it| *it != path);
                keys.extend(outer.map(|it| self.property(it)));
                keys.push(self.value(path, None));
                keys.extend(values.iter().map(|it| self.value(path, Some(it.view()))));
            }
            ValueTest::Between(..) | ValueTest::Exists => {
                // A range also finds the floats that are not finite, which are stored under a tag.
                let longest = format!("{path}.{}", tags::key(tags::FLOAT));
                keys.extend(top_level_keys(&longest).map(|it| self.property(it)));
            }
        }
    }
}

/// Each of the names, or only `None` if there are none.
pub fn each_or_any(names: &[String]) -> impl Iterator<Item = Option<&str>> {
    let any = names.is_empty().then_some(None);
    names.iter().map(|it| Some(it.as_str())).chain(any)
}

impl Lookup {
    /// Appends its conflict keys. A node enters or leaves the answer through any one of the labels.
    pub fn push_keys(&self, keys: &mut Vec<ConflictKey>) {
        for label in each_or_any(&self.labels) {
            let group = KeyGroup::nodes(self.scope.as_deref(), label);
            match &self.property {
                Some((path, test)) => group.push_test(path, test, keys),
                None => keys.push(group.members()),
            }
        }
    }
}

impl Observation {
    /// Appends its conflict keys. [`Self::Edges`] also reads the existence of each far end, which only a view can list.
    pub fn push_keys(&self, keys: &mut Vec<ConflictKey>) {
        match self {
            Self::Exists(memory) => keys.push(ConflictKey::existence(*memory)),
            Self::Version(memory) => keys.push(ConflictKey::record(*memory)),
            Self::Label(memory, _) => keys.push(ConflictKey::labels(*memory)),
            Self::Lookup(lookup) => lookup.push_keys(keys),
            Self::Edges(memory, heading, types) => {
                keys.extend(each_or_any(types).map(|it| ConflictKey::edges(*memory, *heading, it)));
            }
            Self::Between(from, to) => keys.push(ConflictKey::pair(*from, *to)),
            Self::Edge(key) => keys.push(ConflictKey::pair(key.from, key.to)),
            Self::IdProperties => keys.push(ConflictKey::ID_PROPERTIES),
            Self::Unique(label, values) => {
                for (key, value) in values {
                    let test = ValueTest::OneOf(vec![value.clone()]);
                    KeyGroup::nodes(None, Some(label)).push_test(key, &test, keys);
                }
            }
        }
    }
}

/// A set of conflict keys. The parameter keeps those of reads and of writes apart.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeySet<const IS_WRITTEN: bool> {
    is_everything: bool,
    /// Ascending.
    keys: Vec<ConflictKey>,
}

pub type ReadKeys = KeySet<false>;
pub type WriteKeys = KeySet<true>;

impl<const IS_WRITTEN: bool> KeySet<IS_WRITTEN> {
    /// The set that meets every set but the empty one.
    #[must_use]
    pub fn everything() -> Self {
        Self {
            is_everything: true,
            keys: Vec::new(),
        }
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    #[must_use]
    pub fn is_everything(&self) -> bool {
        self.is_everything
    }

    /// Everything counts as one key.
    #[must_use]
    pub fn len(&self) -> usize {
        self.keys.len() + usize::from(self.is_everything)
    }

    pub fn union<'a>(sets: impl IntoIterator<Item = &'a Self>) -> Self {
        let sets = Vec::from_iter(sets);
        match sets.iter().any(|it| it.is_everything) {
            true => Self::everything(),
            false => sets.iter().flat_map(|it| &it.keys).copied().collect(),
        }
    }

    /// Copies both sets, so use [`Self::union`] for many.
    pub fn add(&mut self, other: &Self) {
        if !other.is_empty() {
            *self = Self::union([&*self, other]);
        }
    }
}

impl<const IS_WRITTEN: bool> FromIterator<ConflictKey> for KeySet<IS_WRITTEN> {
    /// Stops taking keys once they are too many.
    fn from_iter<I: IntoIterator<Item = ConflictKey>>(all: I) -> Self {
        let (mut all, mut keys) = (all.into_iter().peekable(), Vec::new());
        let max = if IS_WRITTEN {
            CONFLICT_KEYS_MAX
        } else {
            READ_KEYS_MAX
        };
        while all.peek().is_some() {
            keys.extend(all.by_ref().take(max));
            keys.sort_unstable();
            keys.dedup();
            if keys.len() > max {
                return Self::everything();
            }
        }
        keys.shrink_to_fit();
        Self {
            is_everything: false,
            keys,
        }
    }
}

impl ReadKeys {
    #[must_use]
    pub fn meets(&self, writes: &WriteKeys) -> bool {
        if self.is_everything || writes.is_everything {
            return !self.is_empty() && !writes.is_empty();
        }
        let (fewer, more) = match self.len() < writes.len() {
            true => (&self.keys, &writes.keys),
            false => (&writes.keys, &self.keys),
        };
        fewer.iter().any(|it| more.binary_search(it).is_ok())
    }
}

impl WriteKeys {
    /// Their union, or everything if that would be too large to compute for each reader.
    pub fn summary<'a>(sets: impl IntoIterator<Item = &'a Self>) -> Self {
        let (mut count, mut few) = (0, Vec::new());
        for set in sets {
            count += set.len();
            if count > UNSETTLED_KEYS_MAX.get() {
                return Self::everything();
            }
            few.push(set);
        }
        Self::union(few)
    }
}

/// Whether the reads of a view still hold in a later state of its partition. Variant order is its format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Verdict {
    Clear {
        /// The digests of the later state, which may replace [`Premises::state`](super::Premises::state).
        state: [u128; 2],
        /// Whether that state has any locks.
        has_locks: bool,
    },
    Changed,
    /// The oldest prepared transaction that would change them.
    Locked {
        age: u64,
        id: TransactionId,
    },
    /// The replica does not know all changes since the view.
    CannotTell,
}
