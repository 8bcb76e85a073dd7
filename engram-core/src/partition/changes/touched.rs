//! A record that a command looked at: as it was, and as the command leaves it.

use crate::edges::{EdgeRecord, Inherited, Properties, StoredEdge};

/// The two parts of an edge's record, each of which has its own share in the digest.
#[derive(Debug)]
pub struct TouchedEdge {
    pub record: Touched<EdgeRecord>,
    pub properties: Touched<Properties>,
    inherited: Inherited,
}

impl From<StoredEdge> for TouchedEdge {
    fn from(
        StoredEdge {
            record,
            properties,
            inherited,
        }: StoredEdge,
    ) -> Self {
        Self {
            inherited,
            record: record.map_or_else(Touched::absent, |it| Touched::found(it, 0)),
            properties: properties.map_or_else(Touched::absent, |it| Touched::found(it, 0)),
        }
    }
}

impl TouchedEdge {
    /// The parts that a branch has not written, also with this command.
    pub fn inherited(&self) -> Inherited {
        Inherited {
            state: self.inherited.state && !self.record.is_changed(),
            properties: self.inherited.properties && !self.properties.is_changed(),
        }
    }

    pub fn is_changed(&self) -> bool {
        self.record.is_changed() || self.properties.is_changed()
    }
}

#[derive(Debug)]
pub struct Touched<T> {
    /// What the stored record gives to its digest; 0 when there is none. An edge is hashed only once it has changed.
    digest: u128,
    existed: bool,
    /// The stored record, once `now` may differ from it. Boxed, because new records have none.
    replaced: Option<Box<T>>,
    now: Option<T>,
    changed: bool,
}

impl<T> Touched<T> {
    pub fn absent() -> Self {
        Self {
            digest: 0,
            existed: false,
            replaced: None,
            now: None,
            changed: false,
        }
    }

    pub fn found(record: T, digest: u128) -> Self {
        Self {
            digest,
            existed: true,
            replaced: None,
            now: Some(record),
            changed: false,
        }
    }

    pub fn before(&self) -> Option<&T> {
        (self.replaced.as_deref()).or(self.now().filter(|_| self.existed))
    }

    pub fn now(&self) -> Option<&T> {
        self.now.as_ref()
    }

    pub fn set(&mut self, record: Option<T>) {
        let old = std::mem::replace(&mut self.now, record);
        if self.existed && self.replaced.is_none() {
            self.replaced = old.map(Box::new);
        }
        self.changed = true;
    }

    /// Frees the stored record, after which [`Self::before`] must not be called. Says whether the rest is needed.
    pub(super) fn shrink(&mut self) -> bool {
        self.replaced = None;
        self.is_changed()
    }

    pub fn existed(&self) -> bool {
        self.existed
    }

    pub fn digest(&self) -> u128 {
        self.digest
    }

    /// Whether storage must hear of it.
    pub fn is_changed(&self) -> bool {
        self.changed && (self.existed || self.now.is_some())
    }
}

impl<T: Clone> Touched<T> {
    /// To be followed by [`Self::set`].
    pub fn take(&mut self) -> Option<T> {
        self.keep_stored();
        self.now.take()
    }

    /// Changes the record, or `fresh` where there is none; `change` says whether it did anything.
    pub fn edit(&mut self, fresh: T, change: impl FnOnce(&mut T) -> bool) {
        self.keep_stored();
        match &mut self.now {
            Some(record) => self.changed |= change(record),
            None => {
                let mut record = fresh;
                if change(&mut record) {
                    self.set(Some(record));
                }
            }
        }
    }

    fn keep_stored(&mut self) {
        if self.existed && self.replaced.is_none() {
            self.replaced = self.now.clone().map(Box::new);
        }
    }
}
