//! A bound on the work of a read that must be short.

use std::cell::Cell;

/// Work that is left. A step takes about a nanosecond, such as a visit of one entry of the index.
pub struct Steps(Cell<Option<usize>>);

impl Steps {
    pub fn new(steps: usize) -> Self {
        Self(Cell::new(Some(steps)))
    }

    /// `None` if too few are left, and from then on.
    pub fn spend(&self, steps: usize) -> Option<()> {
        let left = self.0.get().and_then(|left| left.checked_sub(steps));
        self.0.set(left);
        left.map(drop)
    }

    pub(crate) fn exhaust(&self) {
        self.0.set(None);
    }

    /// The first items, as long as there is a step for each.
    pub fn limit<T>(&self, items: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        items.take_while(|_| self.spend(1).is_some())
    }
}
