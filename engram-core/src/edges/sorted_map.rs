//! A map in a sorted vector. Most edges have one contribution and few properties, where a `BTreeMap` takes room for
//! eleven. Both have the same encoding in postcard.

use std::borrow::Borrow;

use serde::{Deserialize, Deserializer, Serialize, de};

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(super) struct SortedMap<K, V>(Vec<(K, V)>);

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&K, &V)> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    pub fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.iter().map(|it| &it.0)
    }

    pub fn values(&self) -> impl ExactSizeIterator<Item = &V> {
        self.0.iter().map(|it| &it.1)
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.0.iter_mut().map(|it| &mut it.1)
    }

    pub fn last_mut(&mut self) -> Option<&mut V> {
        self.0.last_mut().map(|it| &mut it.1)
    }

    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let at = self.0.binary_search_by(|it| it.0.borrow().cmp(key));
        Some(&self.0[at.ok()?].1)
    }

    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    pub fn insert(&mut self, key: K, value: V) {
        match self.0.binary_search_by(|it| it.0.cmp(&key)) {
            Ok(at) => self.0[at].1 = value,
            Err(_) if self.0.capacity() == 0 => self.0 = vec![(key, value)],
            Err(at) => self.0.insert(at, (key, value)),
        }
    }

    pub fn retain(&mut self, mut keeps: impl FnMut(&K, &V) -> bool) {
        self.0.retain(|(key, value)| keeps(key, value));
    }

    pub fn clear(&mut self) {
        self.0 = Vec::new();
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = std::vec::IntoIter<(K, V)>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let entries = entries.into_iter();
        let mut map = Self(Vec::with_capacity(entries.size_hint().0));
        entries.for_each(|(key, value)| map.insert(key, value));
        map
    }
}

impl<'de, K: Ord + Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for SortedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let entries = Vec::<(K, V)>::deserialize(deserializer)?;
        match entries.is_sorted_by(|a, b| a.0 < b.0) {
            true => Ok(Self(entries)),
            false => Err(de::Error::custom("the keys of a map do not ascend")),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::keys::{decode, encode};

    #[test]
    fn it_is_stored_like_a_tree() {
        let entries = [(7_u32, 1_u8), (300, 2), (1, 3), (7, 4)];
        let (map, bytes) = (
            SortedMap::from_iter(entries),
            encode(&BTreeMap::from(entries)),
        );
        assert_eq!(encode(&map), bytes);
        assert_eq!(decode(&bytes), Ok(map));
        assert!(decode::<SortedMap<u32, u8>>(&encode(&entries.to_vec())).is_err());
    }
}
