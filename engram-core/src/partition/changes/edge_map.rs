//! A map for the edges of one command. Large commands mostly go through their keys in order, and ask for each several
//! times in a row. That takes no search here, and half the memory of a tree.

use std::collections::BTreeMap;
use std::ops::Index;

use crate::types::EdgeKey;

pub struct EdgeMap<V> {
    /// In the order of insertion.
    entries: Vec<(EdgeKey, V)>,
    /// The positions of all entries from the first one that came out of order.
    late: BTreeMap<EdgeKey, usize>,
}

impl<V> Default for EdgeMap<V> {
    fn default() -> Self {
        Self {
            entries: Vec::new(),
            late: BTreeMap::new(),
        }
    }
}

impl<V> EdgeMap<V> {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn reserve(&mut self, additional: usize) {
        self.entries.reserve_exact(additional);
    }

    fn ascending(&self) -> &[(EdgeKey, V)] {
        &self.entries[..self.entries.len() - self.late.len()]
    }

    fn is_next(&self, key: &EdgeKey) -> bool {
        self.late.is_empty() && self.entries.last().is_none_or(|it| it.0 < *key)
    }

    fn position(&self, key: &EdgeKey) -> Option<usize> {
        if self.entries.last()?.0 == *key {
            return Some(self.entries.len() - 1);
        } else if self.is_next(key) {
            return None;
        }
        let found = self.ascending().binary_search_by(|it| it.0.cmp(key));
        found.ok().or_else(|| self.late.get(key).copied())
    }

    pub fn get(&self, key: &EdgeKey) -> Option<&V> {
        Some(&self.entries[self.position(key)?].1)
    }

    pub fn get_mut(&mut self, key: &EdgeKey) -> Option<&mut V> {
        let at = self.position(key)?;
        Some(&mut self.entries[at].1)
    }

    pub(crate) fn get_or_load<E>(
        &mut self,
        key: &EdgeKey,
        load: impl FnOnce() -> Result<V, E>,
    ) -> Result<&mut V, E> {
        let at = self.position(key).unwrap_or(self.entries.len());
        if at == self.entries.len() {
            self.push(key.clone(), load()?);
        }
        Ok(&mut self.entries[at].1)
    }

    /// The key must be new.
    fn push(&mut self, key: EdgeKey, value: V) {
        if !self.is_next(&key) {
            self.late.insert(key.clone(), self.entries.len());
        }
        self.entries.push((key, value));
    }

    /// Ascending, as all iterators here.
    pub fn iter(&self) -> impl Iterator<Item = (&EdgeKey, &V)> {
        self.merged(self.ascending(), self.late.values())
    }

    pub fn keys(&self) -> impl Iterator<Item = &EdgeKey> {
        self.iter().map(|it| it.0)
    }

    pub fn values(&self) -> impl Iterator<Item = &V> {
        self.iter().map(|it| it.1)
    }

    pub(crate) fn keys_from(&self, first: EdgeKey) -> impl Iterator<Item = &EdgeKey> {
        let start = self.ascending().partition_point(|it| it.0 < first);
        let late = self.late.range(first..).map(|it| it.1);
        self.merged(&self.ascending()[start..], late).map(|it| it.0)
    }

    fn merged<'a>(
        &'a self,
        ascending: &'a [(EdgeKey, V)],
        late: impl Iterator<Item = &'a usize>,
    ) -> impl Iterator<Item = (&'a EdgeKey, &'a V)> {
        let mut ascending = ascending.iter();
        let mut late = late.map(move |at| &self.entries[*at]).peekable();
        std::iter::from_fn(move || {
            let other = ascending.as_slice().first();
            let earlier = late.next_if(|it| other.is_none_or(|other| it.0 < other.0));
            let (key, value) = earlier.or_else(|| ascending.next())?;
            Some((key, value))
        })
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&EdgeKey, &V) -> bool) {
        let before = self.entries.len();
        self.entries.retain(|(key, value)| keeps(key, value));
        if self.entries.len() < before {
            self.late.clear();
            self.entries.sort_unstable_by(|a, b| a.0.cmp(&b.0));
            self.entries.shrink_to_fit();
        }
    }
}

impl<V> Index<&EdgeKey> for EdgeMap<V> {
    type Output = V;

    fn index(&self, key: &EdgeKey) -> &V {
        self.get(key)
            .unwrap_or_else(|| unreachable!("an edge is read before it is used"))
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::types::{MemoryHash, Relation};

    impl<V, const N: usize> From<[(EdgeKey, V); N]> for EdgeMap<V> {
        fn from(entries: [(EdgeKey, V); N]) -> Self {
            let mut map = Self::default();
            for (key, value) in entries {
                map.push(key, value);
            }
            map
        }
    }

    fn edge(number: u8) -> EdgeKey {
        EdgeKey {
            from: MemoryHash([number / 4; 16]),
            to: MemoryHash([0; 16]),
            relation: Relation::new(&(number % 4).to_string()).unwrap(),
        }
    }

    proptest! {
        #[test]
        fn it_behaves_like_a_tree(steps in vec((0..16_u8, 0..16_u8), 0..24)) {
            let (mut map, mut tree) = (EdgeMap::<u8>::default(), BTreeMap::<EdgeKey, u8>::new());
            for (number, value) in steps {
                let loaded = *map.get_or_load(&edge(number), || Ok::<u8, ()>(value)).unwrap();
                prop_assert_eq!(loaded, *tree.entry(edge(number)).or_insert(value));
                if value < 3 {
                    map.retain(|_, it| *it != number);
                    tree.retain(|_, it| *it != number);
                }
                let key = edge(value);
                prop_assert_eq!(map.get(&key), tree.get(&key));
                prop_assert!(map.iter().eq(tree.iter()));
                prop_assert!(map.keys_from(key.clone()).eq(tree.range(key..).map(|it| it.0)));
            }
        }
    }
}
