//! How a device's change of an association meets a change of the hub that the device has not seen.
//!
//! An operation names what it replaces. Where the hub has something else, it keeps that, and the device finds the
//! conflict in the hub's next state. Evidence is never compared, so it adds up.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::edge::Origin;
use super::{EdgeOp, SharedEdge, Tick};
use crate::edges::check_properties;
use crate::history::EdgeImage;
use crate::model::{MemoryHash, Value, Values};

/// The digest of a property that is not there.
const ABSENT: u64 = 0;

/// What a device showed before an operation. It has digests, so that a removal keeps no values. Variant order is its format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EdgeBase {
    /// Of all properties of the association that it removes. `is_pushed`: the hub gets all of the device's changes to these.
    Removal { shown: u64, is_pushed: bool },
    /// Of each property that it changes. `was_shared`: the device had the association from the hub.
    Edit {
        was_shared: bool,
        values: BTreeMap<String, u64>,
    },
}

/// What the two sides of an association disagree about. Variant order is its format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Contested {
    Existence,
    Properties(BTreeSet<String>),
}

fn digest(value: Option<&impl Serialize>) -> u64 {
    let hash = value.map(|it| MemoryHash::of_bytes(&crate::record::encode(it)));
    hash.map_or(ABSENT, |it| u128::from_le_bytes(it.0) as u64 | 1)
}

impl EdgeBase {
    /// `None` for a change that only adds evidence.
    #[must_use]
    pub fn between(
        (before, after): (Option<&EdgeImage>, Option<&EdgeImage>),
        has_lost_evidence: bool,
        was_shared: bool,
    ) -> Option<Self> {
        let none = Values::new();
        let old = before.map_or(&none, |it| &it.properties);
        let Some(new) = after.map(|it| &it.properties) else {
            let (shown, is_pushed) = (digest(Some(old)), true);
            return Some(Self::Removal { shown, is_pushed });
        };
        let changed = (old.keys().chain(new.keys())).filter(|key| old.get(*key) != new.get(*key));
        let values = BTreeMap::from_iter(changed.map(|key| (key.clone(), digest(old.get(key)))));
        (has_lost_evidence || !values.is_empty()).then_some(Self::Edit { was_shared, values })
    }

    /// For an operation that takes the place of an earlier one. Call it for the newest of those first.
    pub fn precede_with(&mut self, earlier: &EdgeOp) {
        match self {
            Self::Removal { is_pushed, .. } => {
                let sets_none = (earlier.addition.iter()).all(|it| it.properties.is_empty());
                *is_pushed &= sets_none && earlier.removal.is_none();
            }
            Self::Edit { values, .. } => {
                values.extend(earlier.changes().map(|(key, [old, _])| (key.clone(), old)));
            }
        }
    }

    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Removal { .. } => size_of::<u64>(),
            Self::Edit { values, .. } => values.keys().map(|it| it.len() + size_of::<u64>()).sum(),
        }
    }
}

impl EdgeOp {
    /// Each property that it changes, with the digests of its old and its new value.
    fn changes(&self) -> impl Iterator<Item = (&String, [u64; 2])> {
        let values = match &self.base {
            Some(EdgeBase::Edit { values, .. }) => Some(values),
            _ => None,
        };
        let new = move |key: &String| self.addition.as_ref()?.properties.get(key);
        (values.into_iter().flatten()).map(move |(key, old)| (key, [*old, digest(new(key))]))
    }

    /// Makes it leave these properties alone.
    pub fn spare(&mut self, keys: &BTreeSet<String>) {
        if let (Some(EdgeBase::Edit { values, .. }), Some(addition)) =
            (&mut self.base, &mut self.addition)
        {
            for key in keys.iter().filter(|key| values.remove(*key).is_some()) {
                addition.properties.remove(key);
            }
        }
    }
}

impl SharedEdge {
    /// Applies an operation on the hub, apart from what conflicts. False if all of it does.
    pub fn accept(&mut self, op: &EdgeOp, tick: Tick) -> bool {
        if op.base.is_none() {
            self.apply(op, tick);
            return true;
        }
        if self.contests_existence(op) {
            return false;
        }
        let is_seen = |origin: &Origin| op.removal.as_ref().is_some_and(|it| it.covers(origin));
        let mut kept = self.properties.clone();
        kept.retain(|_, (origin, _)| !is_seen(origin));
        let mut removed = Vec::new();
        for (key, [old, new]) in op.changes() {
            match self.properties.get(key) {
                Some((_, value)) if [old, new].contains(&digest(Some(value))) => {
                    drop(kept.remove(key))
                }
                None if old != ABSENT => removed.push(key),
                _ => {}
            }
        }
        self.apply(op, tick);
        let mut merged = self.clone();
        merged.properties.retain(|key, _| !removed.contains(&key));
        merged.properties.extend(kept);
        if !merged.parts.is_empty() && check_properties(&merged.values()).is_ok() {
            *self = merged;
        }
        true
    }

    /// Whether one side has removed the association, and the other has changed its properties.
    fn contests_existence(&self, op: &EdgeOp) -> bool {
        match (&op.base, &op.removal) {
            (Some(EdgeBase::Removal { shown, is_pushed }), Some(seen)) => {
                let mut origins = self.properties.values().map(|it| &it.0);
                self.parts.iter().any(|(origin, _)| seen.covers(origin))
                    && (*is_pushed || origins.any(|it| !seen.covers(it)))
                    && digest(Some(&self.values())) != *shown
            }
            (Some(EdgeBase::Edit { was_shared, values }), _) => {
                self.parts.is_empty() && values.values().any(|old| *was_shared || *old != ABSENT)
            }
            _ => false,
        }
    }

    /// What the hub contests of a device's operations, and the ticks of those that it refuses whole. This state
    /// follows the operations up to `acknowledged`.
    #[must_use]
    pub fn contest(&self, ops: &[EdgeOp], acknowledged: Tick) -> Option<(Contested, Vec<Tick>)> {
        let (mut outcome, mut refused) = (self.clone(), Vec::new());
        let mut known = BTreeMap::<&String, Vec<u64>>::new();
        for op in ops {
            let is_refused = match op.id.tick <= acknowledged {
                true => self.contests_existence(op),
                false => !outcome.accept(op, Tick::MAX),
            };
            refused.extend(is_refused.then_some(op.id.tick));
            for (key, values) in op.changes() {
                known.entry(key).or_default().extend(values);
            }
        }
        if !refused.is_empty() {
            return Some((Contested::Existence, refused));
        }
        let held = |key: &String| digest(outcome.properties.get(key).map(|it| &it.1));
        known.retain(|key, values| !outcome.parts.is_empty() && !values.contains(&held(key)));
        let keys = BTreeSet::from_iter(known.into_keys().cloned());
        (!keys.is_empty()).then_some((Contested::Properties(keys), refused))
    }

    /// When the hub last changed what is contested.
    #[must_use]
    pub fn tick_of(&self, contested: &Contested) -> Tick {
        let tick = |key: &String| self.properties.get(key).map_or(self.tick, |it| it.0.tick);
        let last = match contested {
            Contested::Existence => self.properties.keys().map(tick).max(),
            Contested::Properties(keys) => keys.iter().map(tick).max(),
        };
        last.unwrap_or(self.tick)
    }

    /// Puts a device's own value, or its absence, over the hub's.
    pub fn overlay(&mut self, key: &str, value: Option<&Value>) {
        let (tick, op) = (Tick::MAX, None);
        self.properties.remove(key);
        let own = value.map(|it| (key.to_owned(), (Origin { tick, op }, it.clone())));
        self.properties.extend(own);
    }
}
