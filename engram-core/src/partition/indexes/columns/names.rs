//! Numbers for labels, scopes, relationship types and property keys.

use std::sync::Arc;

use rustc_hash::FxHashMap;

/// Change it with the reserved names, since builds between two releases share a version.
const LAYOUT: [u8; 4] = *b"NAM2";

/// A label, a scope, a relationship type or a property key. Its number differs between replicas.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize,
)]
pub struct Name(pub(super) u32);

impl Name {
    /// The label that every node has.
    pub(super) const NODE: Self = Self(0);
    /// The keys of a memory's fields. A column omits the usual value: no content, a confidence of 1, no expiry.
    pub const CONTENT: Self = Self(1);
    pub const CONFIDENCE: Self = Self(2);
    pub const EXPIRES_AT: Self = Self(3);
    /// An edge's weight before decay, unless it is 1.
    pub(super) const WEIGHT: Self = Self(4);
    /// The time of an edge's newest evidence, where weights decay.
    pub(super) const STAMP: Self = Self(5);
    /// The relation of a parallel edge, which differs from its type.
    pub(super) const RELATION: Self = Self(6);
    /// The hash slot of a target in another partition.
    pub(super) const SLOT: Self = Self(7);
    /// A memory's version.
    pub(in crate::partition) const VERSION: Self = Self(8);
    /// Marks a record with a null property, which has no cell.
    pub const HAS_NULL: Self = Self(9);
    const RESERVED: usize = 10;
    /// Stands for any name that the graph does not use.
    pub(super) const UNUSED: Self = Self(u32::MAX);

    pub(super) fn is_reserved(self) -> bool {
        self.index() < Self::RESERVED
    }

    #[inline]
    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}

/// A scope is indexed like a label, but must not be taken for the label of the same name.
#[derive(Clone, Copy, serde::Serialize, serde::Deserialize)]
pub enum Namespace {
    Graph,
    Scope,
}

/// It only grows, so all versions of one base share it.
#[derive(Default)]
pub struct Names {
    texts: Vec<(Namespace, Arc<str>)>,
    numbers: [FxHashMap<Arc<str>, Name>; 2],
}

impl Names {
    /// One more than the highest number.
    pub fn len(&self) -> usize {
        Name::RESERVED + self.texts.len()
    }

    pub fn find(&self, namespace: Namespace, text: &str) -> Name {
        let found = self.numbers[namespace as usize].get(text);
        found.copied().unwrap_or(Name::UNUSED)
    }

    pub fn intern(&mut self, namespace: Namespace, text: &str) -> Name {
        let mut name = self.find(namespace, text);
        if name == Name::UNUSED {
            name = Name(self.len() as u32);
            let text = Arc::<str>::from(text);
            self.texts.push((namespace, Arc::clone(&text)));
            self.numbers[namespace as usize].insert(text, name);
        }
        name
    }

    /// Adds the names of another table, and returns the own number for each of its numbers.
    pub fn adopt(&mut self, other: &Self) -> Vec<Name> {
        let added = other.texts.iter().map(|it| self.intern(it.0, &it.1));
        (0..Name::RESERVED as u32).map(Name).chain(added).collect()
    }

    pub fn has_scopes(&self) -> bool {
        !self.numbers[Namespace::Scope as usize].is_empty()
    }

    /// Whether it is neither reserved nor a scope.
    pub(crate) fn is_of_graph(&self, name: Name) -> bool {
        matches!(
            self.texts.get(name.index().wrapping_sub(Name::RESERVED)),
            Some((Namespace::Graph, _))
        )
    }

    /// A reserved name has no text.
    pub fn text(&self, name: Name) -> Arc<str> {
        let entry = self.texts.get(name.index().wrapping_sub(Name::RESERVED));
        entry.map(|it| Arc::clone(&it.1)).unwrap_or_default()
    }

    pub fn encode(&self) -> Vec<u8> {
        crate::keys::encode(&(
            LAYOUT,
            Vec::from_iter(self.texts.iter().map(|it| (it.0, &*it.1))),
        ))
    }

    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut names = Self::default();
        let (layout, texts): ([u8; 4], Vec<(Namespace, String)>) =
            crate::keys::decode(bytes).ok()?;
        for (namespace, text) in texts {
            names.intern(namespace, &text);
        }
        (layout == LAYOUT).then_some(names)
    }
}
