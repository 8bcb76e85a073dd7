//! The properties that were written to one entity. Most have a few, for which a hash table takes twice the memory.

use crate::store::Token;
use crate::value::Value;

/// Ascending by key.
#[derive(Default)]
pub(super) struct Entries(Vec<(Token, Value)>);

impl Entries {
    pub fn with_capacity(entries: usize) -> Self {
        Self(Vec::with_capacity(entries))
    }

    pub fn as_slice(&self) -> &[(Token, Value)] {
        &self.0
    }

    fn position(&self, key: Token) -> Result<usize, usize> {
        self.0.binary_search_by_key(&key.0, |it| it.0.0)
    }

    pub fn get(&self, key: Token) -> Option<&Value> {
        Some(&self.0[self.position(key).ok()?].1)
    }

    /// Stores or removes an entry, and returns the value before.
    pub fn put(&mut self, key: Token, value: Option<Value>) -> Option<Value> {
        match (self.position(key), value) {
            (Ok(at), Some(value)) => Some(std::mem::replace(&mut self.0[at].1, value)),
            (Ok(at), None) => Some(self.0.remove(at).1),
            (Err(at), Some(value)) => {
                // A vector would begin with room for four.
                self.0.reserve_exact(usize::from(self.0.is_empty()));
                self.0.insert(at, (key, value));
                None
            }
            (Err(_), None) => None,
        }
    }
}
