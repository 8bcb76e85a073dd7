//! The values that a plain write gains under a unique constraint, and who else has them or is about to.

use serde::{Deserialize, Serialize};

use super::GraphView;
use super::observe::digest_of;
use crate::partition::Partition;
use crate::partition::records::locks::{Lock, Locks};
use crate::planted;
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::transaction::{
    ClaimVerdict, ConflictKey, KeyGroup, Lookup, Observation, ReadKeys, TransactionId, UniqueKey,
    ValueTest, WriteKeys,
};
use crate::types::{Memory, MemoryHash, Value, Values};
use crate::value::{PropertiesRef, ValueRef};

/// The values of a memory or of an edge under the keys of one constraint. Field order is its format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Claim {
    scope: Option<String>,
    label: String,
    values: Values,
    is_on_edges: bool,
}

/// What one partition knows about some claims. Variant order is its format.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ClaimAnswer {
    /// Those that one of its memories has.
    Taken(Vec<ClaimVerdict>),
    /// The age and the id of the oldest lock that may change the answer.
    Locked(u64, TransactionId),
    /// An expired memory has one. By another node's clock it may still be renewed, until the sweep removes it.
    Expiring,
}

pub(super) fn value_of<'a>(memory: &'a Memory, key: &str) -> Option<ValueRef<'a>> {
    let value = PropertiesRef::new(&memory.properties, &memory.values).get(key);
    value.filter(|value| !matches!(value, ValueRef::Null))
}

/// Finds at least the memories with this value.
fn test_for(key: &str, value: ValueRef<'_>) -> (String, ValueTest) {
    match value {
        ValueRef::Object(fields) => match fields.iter().next() {
            Some((field, inner)) => test_for(&format!("{key}.{field}"), inner.view()),
            None => (key.to_owned(), ValueTest::Exists),
        },
        ValueRef::List(_) | ValueRef::Null => (key.to_owned(), ValueTest::Exists),
        scalar => (key.to_owned(), ValueTest::OneOf(vec![scalar.to_value()])),
    }
}

impl Claim {
    /// Outside all scopes.
    #[must_use]
    pub fn new(label: String, values: Values) -> Self {
        Self {
            scope: None,
            label,
            values,
            is_on_edges: false,
        }
    }

    /// Of an edge of the type `kind`. `None` if it lacks one of the keys.
    pub(super) fn of_edge(
        scope: Option<&str>,
        kind: &str,
        keys: &[String],
        properties: &Values,
    ) -> Option<Self> {
        let entry = |key: &String| {
            let value = properties.get(key).filter(|it| **it != Value::Null)?;
            Some((key.clone(), value.clone()))
        };
        Some(Self {
            values: keys.iter().map(entry).collect::<Option<_>>()?,
            scope: scope.map(str::to_owned),
            label: kind.to_owned(),
            is_on_edges: true,
        })
    }

    #[must_use]
    pub fn is_on_edges(&self) -> bool {
        self.is_on_edges
    }

    #[must_use]
    pub fn label(&self) -> &str {
        &self.label
    }

    #[must_use]
    pub fn values(&self) -> &Values {
        &self.values
    }

    pub(super) fn is_scoped(&self) -> bool {
        self.scope.is_some()
    }

    pub(super) fn is_under(&self, constraint: &UniqueKey) -> bool {
        let keys = &constraint.keys;
        self.label == constraint.label
            && keys.iter().all(|it| self.values.contains_key(it))
            && self.values.keys().all(|it| keys.contains(it))
    }

    pub(super) fn observation(&self) -> Observation {
        Observation::Unique(self.label.clone(), self.values.clone())
    }

    /// `None` if the constraint does not cover the memory.
    pub(super) fn of(memory: &Memory, constraint: &UniqueKey) -> Option<Self> {
        let label = memory.labels.get(&constraint.label)?;
        let entry = |key: &String| Some((key.clone(), value_of(memory, key)?.to_value()));
        Some(Self {
            values: constraint.keys.iter().map(entry).collect::<Option<_>>()?,
            scope: split_id(memory.id.as_str()).0.map(str::to_owned),
            label: label.clone(),
            is_on_edges: false,
        })
    }

    /// The same for all claims that exclude each other. The log has it in each [`ClaimVerdict`].
    #[must_use]
    pub fn digest(&self) -> u128 {
        let values = ValueRef::Object(&self.values).equality_key();
        let digest = digest_of(&(&self.scope, &self.label, values));
        if self.is_on_edges { !digest } else { digest }
    }

    pub(super) fn is_held_by(&self, memory: &Memory) -> bool {
        split_id(memory.id.as_str()).0 == self.scope.as_deref()
            && memory.labels.contains(&self.label)
            && self.values.iter().all(|(key, value)| {
                value_of(memory, key)
                    .is_some_and(|it| it.equality_key() == value.view().equality_key())
            })
    }

    /// Each of them finds at least the holders.
    fn lookups(&self) -> impl Iterator<Item = Lookup> {
        self.values.iter().map(|(key, value)| Lookup {
            scope: self.scope.clone(),
            labels: vec![self.label.clone()],
            property: Some(test_for(key, value.view())),
        })
    }

    /// At least the holders, by the key that has the fewest.
    pub(super) fn candidates(&self, view: &GraphView) -> Result<Vec<MemoryHash>, StorageError> {
        let lookup = self
            .lookups()
            .min_by_key(|it| view.attributes.entries_for(it));
        view.find(&lookup.unwrap_or_default())
    }

    /// About what [`Self::candidates`] costs.
    pub(super) fn index_entries(&self, view: &GraphView) -> usize {
        let entries = self.lookups().map(|it| view.attributes.entries_for(&it));
        entries.min().unwrap_or(0)
    }

    /// Two reservations meet by this key alone, so claims that share only one of their values do not wait.
    fn exact_key(&self) -> ConflictKey {
        ConflictKey::record(MemoryHash(self.digest().to_be_bytes()))
    }

    /// The keys of a reservation. They meet a statement's check of the constraint, be it by a lookup or by a scan.
    pub fn reserved<'a>(claims: impl IntoIterator<Item = &'a Self>) -> WriteKeys {
        let mut keys = Vec::new();
        for claim in claims {
            keys.push(claim.exact_key());
            for label in [None, Some(claim.label.as_str())] {
                let groups = match claim.is_on_edges {
                    true => [None, claim.scope.as_deref()].map(|it| KeyGroup::edges(it, label)),
                    false => [KeyGroup::nodes(None, label); 2],
                };
                for group in groups {
                    keys.push(group.members());
                    for (key, value) in &claim.values {
                        keys.extend([group.property(key), group.value(key, Some(value.view()))]);
                    }
                }
            }
        }
        WriteKeys::from_iter(keys)
    }

    /// The prepared transactions that may give or take these values, and the reservations of them.
    pub(super) fn rivals<'a>(&self, locks: &'a Locks) -> Vec<&'a Lock> {
        if locks.is_empty() || planted!("claims-ignore-locks") {
            return Vec::new();
        }
        let mut keys = Vec::new();
        for lookup in self.lookups() {
            match &lookup.property {
                Some((path, test)) if self.is_on_edges => {
                    let group = KeyGroup::edges(self.scope.as_deref(), Some(&self.label));
                    group.push_test(path, test, &mut keys);
                }
                _ => lookup.push_keys(&mut keys),
            }
        }
        let writes_such = |lock: &Lock| match self.is_on_edges {
            true => !lock.footprint.pairs.is_empty(),
            false => lock.holds_memories(),
        };
        let (by_value, exact) = (
            ReadKeys::from_iter(keys),
            ReadKeys::from_iter([self.exact_key()]),
        );
        let meets = |lock: &&Lock| match writes_such(lock) {
            true => by_value.meets(&lock.keys),
            false => exact.meets(&lock.keys),
        };
        locks.iter().filter(meets).collect()
    }
}

impl Partition {
    /// May block. Looks for the holders of reserved claims, and for other locks on them, in one state.
    ///
    /// # Errors
    /// When storage or an index cannot be read.
    pub fn answer_claims(
        &self,
        claims: &[Claim],
        reservation: TransactionId,
    ) -> Result<ClaimAnswer, StorageError> {
        let now = self.record_view();
        let rivals = claims.iter().flat_map(|it| it.rivals(now.locks()));
        let rivals = rivals.filter(|it| it.id != reservation);
        if let Some((age, id)) = rivals.map(|it| (it.age, it.id)).min() {
            return Ok(ClaimAnswer::Locked(age, id));
        }
        let stored = now.logged(0);
        let (of_edges, claims): (Vec<_>, Vec<_>) = claims.iter().partition(|it| it.is_on_edges);
        let mut taken = stored.edge_holders(&of_edges)?;
        // The write itself may free a memory's value in its own partition, so that one decides when it applies the write.
        if now.locks().get(reservation).is_some() {
            return stored.check().map(|()| ClaimAnswer::Taken(taken));
        }
        for claim in claims {
            for hash in claim.candidates(&stored)? {
                let memory = stored.view.record(hash)?.map(|it| it.memory);
                let Some(memory) = memory.filter(|it| claim.is_held_by(it)) else {
                    continue;
                };
                if memory.is_expired(now.view.now_millis) {
                    return Ok(ClaimAnswer::Expiring);
                }
                taken.push(ClaimVerdict {
                    claim: claim.digest(),
                    holder: Some(memory.id.to_string()),
                });
                break;
            }
        }
        stored.check().map(|()| ClaimAnswer::Taken(taken))
    }
}
