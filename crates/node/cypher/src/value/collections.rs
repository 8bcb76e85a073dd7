//! Lists and maps. Each records its size and depth when it is built, so that limits cost nothing to check.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use super::{ARC_BYTES, Value};

#[derive(Clone)]
struct Measured<T> {
    items: Vec<T>,
    heap_bytes: usize,
    depth: usize,
    /// Of a list: it asks to be stored as a packed vector.
    is_packed: bool,
}

impl<T> Measured<T> {
    fn unmeasured(items: Vec<T>) -> Self {
        Self {
            items,
            heap_bytes: ARC_BYTES + size_of::<Self>(),
            depth: 1,
            is_packed: false,
        }
    }
}

/// A shared list. It dereferences to a slice.
#[derive(Clone)]
pub struct List(Arc<Measured<Value>>);

impl List {
    /// Floats that are stored as a packed vector. In a statement it is a list like any other.
    pub fn packed(components: Vec<f64>) -> Self {
        let mut list = Measured::unmeasured(components.into_iter().map(Value::Float).collect());
        list.heap_bytes += size_of_val(&*list.items);
        list.is_packed = true;
        Self(Arc::new(list))
    }

    pub fn is_packed(&self) -> bool {
        self.0.is_packed
    }

    /// Appends in place if the list is not shared, and to a copy otherwise.
    pub fn append(&mut self, items: impl IntoIterator<Item = Value>) {
        let list = Arc::make_mut(&mut self.0);
        list.is_packed = false;
        for item in items {
            list.heap_bytes = list.heap_bytes.saturating_add(item.size_bytes());
            list.depth = list.depth.max(item.depth() + 1);
            list.items.push(item);
        }
    }

    /// The items, copied only if the list is shared.
    pub fn into_vec(self) -> Vec<Value> {
        Arc::unwrap_or_clone(self.0).items
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.0.heap_bytes
    }

    pub(super) fn depth(&self) -> usize {
        self.0.depth
    }
}

impl From<Vec<Value>> for List {
    fn from(items: Vec<Value>) -> Self {
        let mut list = Measured::unmeasured(items);
        for item in &list.items {
            list.heap_bytes = list.heap_bytes.saturating_add(item.size_bytes());
            list.depth = list.depth.max(item.depth() + 1);
        }
        Self(Arc::new(list))
    }
}

impl<T: Into<Value>> FromIterator<T> for List {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        items.into_iter().map(Into::into).collect::<Vec<_>>().into()
    }
}

impl Default for List {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl Deref for List {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.0.items
    }
}

impl<'a> IntoIterator for &'a List {
    type Item = &'a Value;
    type IntoIter = std::slice::Iter<'a, Value>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl fmt::Debug for List {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self).finish()
    }
}

/// A shared map, sorted by key. When it is collected, the last entry of a key wins.
#[derive(Clone)]
pub struct Map(Arc<Measured<(Arc<str>, Value)>>);

impl Map {
    pub fn get(&self, key: &str) -> Option<&Value> {
        let entries = self.entries();
        let index = entries
            .binary_search_by(|(candidate, _)| (**candidate).cmp(key))
            .ok()?;
        Some(&entries[index].1)
    }

    pub fn contains_key(&self, key: &str) -> bool {
        self.get(key).is_some()
    }

    pub fn entries(&self) -> &[(Arc<str>, Value)] {
        &self.0.items
    }

    pub fn iter(&self) -> std::slice::Iter<'_, (Arc<str>, Value)> {
        self.entries().iter()
    }

    pub fn keys(&self) -> impl ExactSizeIterator<Item = &Arc<str>> {
        self.iter().map(|(key, _)| key)
    }

    pub fn values(&self) -> impl ExactSizeIterator<Item = &Value> {
        self.iter().map(|(_, value)| value)
    }

    pub fn len(&self) -> usize {
        self.entries().len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries().is_empty()
    }

    pub(super) fn heap_bytes(&self) -> usize {
        self.0.heap_bytes
    }

    pub(super) fn depth(&self) -> usize {
        self.0.depth
    }
}

impl<K: Into<Arc<str>>> FromIterator<(K, Value)> for Map {
    fn from_iter<I: IntoIterator<Item = (K, Value)>>(entries: I) -> Self {
        let mut entries: Vec<(Arc<str>, Value)> = entries
            .into_iter()
            .map(|(key, value)| (key.into(), value))
            .collect();
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        entries.dedup_by(|later, kept| {
            let same = later.0 == kept.0;
            if same {
                std::mem::swap(later, kept);
            }
            same
        });
        let mut map = Measured::unmeasured(entries);
        for (key, value) in &map.items {
            let key_bytes = size_of::<Arc<str>>() + key.len();
            map.heap_bytes = map
                .heap_bytes
                .saturating_add(key_bytes)
                .saturating_add(value.size_bytes());
            map.depth = map.depth.max(value.depth() + 1);
        }
        Self(Arc::new(map))
    }
}

impl Default for Map {
    fn default() -> Self {
        Self(Arc::new(Measured::unmeasured(Vec::new())))
    }
}

impl<'a> IntoIterator for &'a Map {
    type Item = &'a (Arc<str>, Value);
    type IntoIter = std::slice::Iter<'a, (Arc<str>, Value)>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl PartialEq for Map {
    fn eq(&self, other: &Self) -> bool {
        self.entries() == other.entries()
    }
}

impl Eq for Map {}

impl fmt::Debug for Map {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map()
            .entries(self.iter().map(|(key, value)| (key, value)))
            .finish()
    }
}
