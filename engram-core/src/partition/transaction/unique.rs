//! Unique constraints for the writes outside transactions. A transaction checks them with reads that its commit validates.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use super::GraphView;
use crate::command::{Op, Rejection};
use crate::partition::Partition;
use crate::partition::records::read;
use crate::partition::writes::apply_op::updated;
use crate::partition::writes::step::Step;
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::transaction::{Lookup, SCHEMA_ID, UniqueKey, ValueTest, schema_hash};
use crate::types::{Memory, MemoryHash, MemoryId, Release, SlotRange};
use crate::value::{PropertiesRef, ValueRef};

/// The equality keys of a memory's values under the keys of a constraint.
type Claim = Vec<Vec<u8>>;

/// What the writes of one run share.
pub struct Uniqueness<'a> {
    partition: &'a Partition,
    /// The state before the run.
    before: Option<GraphView>,
    /// By the hash of their schema.
    constraints: BTreeMap<MemoryHash, Arc<[UniqueKey]>>,
    /// Memories of the run, which the attribute index does not show yet.
    written: Vec<MemoryHash>,
    /// Those of `written` by what they claim, and how many of them were entered.
    claims: BTreeMap<UniqueKey, (usize, BTreeMap<Claim, Vec<MemoryHash>>)>,
}

pub(super) fn value_of<'a>(memory: &'a Memory, key: &str) -> Option<ValueRef<'a>> {
    let value = PropertiesRef::new(&memory.properties, &memory.values).get(key);
    value.filter(|value| !matches!(value, ValueRef::Null))
}

fn claim_of(memory: &Memory, constraint: &UniqueKey) -> Option<Claim> {
    let part = |key: &String| value_of(memory, key).map(ValueRef::equality_key);
    let is_covered = memory.labels.contains(&constraint.label);
    is_covered.then(|| constraint.keys.iter().map(part).collect())?
}

/// Finds at least the memories with this value.
fn test_for(key: &str, value: ValueRef<'_>) -> (String, ValueTest) {
    match value {
        ValueRef::Object(fields) => match fields.first_key_value() {
            Some((field, inner)) => test_for(&format!("{key}.{field}"), inner.view()),
            None => (key.to_owned(), ValueTest::Exists),
        },
        ValueRef::List(_) | ValueRef::Null => (key.to_owned(), ValueTest::Exists),
        scalar => (key.to_owned(), ValueTest::OneOf(vec![scalar.to_value()])),
    }
}

impl<'a> Uniqueness<'a> {
    pub fn new(partition: &'a Partition) -> Self {
        Self {
            partition,
            before: None,
            constraints: BTreeMap::new(),
            written: Vec::new(),
            claims: BTreeMap::new(),
        }
    }

    /// Why an operation must not apply. To be called before each operation of the run that is not known yet.
    pub fn check(
        &mut self,
        step: &mut Step<'_>,
        op: &Op,
        now_millis: u64,
    ) -> Result<Option<Rejection>, StorageError> {
        let id = match op {
            Op::Update(update) => &update.id,
            Op::Forget(forget) => &forget.id,
            Op::Expire(id) => id,
            _ => match op.memory() {
                Some(memory) => &memory.id,
                None => return Ok(None),
            },
        };
        if step.release < Release::THIRD {
            return Ok(None);
        }
        let (hash, (scope, plain_id)) = (id.hash(), split_id(id.as_str()));
        let rejection = match plain_id == SCHEMA_ID {
            true => self.constraints.remove(&hash).and(None),
            false => self.violation(step, (op, id, scope), now_millis)?,
        };
        self.written.push(hash);
        Ok(rejection)
    }

    fn violation(
        &mut self,
        step: &mut Step<'_>,
        (op, id, scope): (&Op, &MemoryId, Option<&str>),
        now_millis: u64,
    ) -> Result<Option<Rejection>, StorageError> {
        let constraints = self.constraints_of(step, scope)?;
        if constraints.is_empty() {
            return Ok(None);
        }
        let before = step.memory(id.hash())?.map(|it| it.memory.clone());
        let before = before.filter(|it| !it.is_expired(now_millis));
        let after = match (op, &before) {
            (Op::Update(update), Some(before)) => updated(before.clone(), update),
            (Op::Remember(given) | Op::RememberText(given, _), _) => Memory {
                id: id.clone(),
                content: String::new(),
                embedding_model: String::new(),
                labels: given.labels.clone(),
                properties: given.properties.clone(),
                values: given.values.clone(),
                confidence: given.confidence,
                version: step.sequence(),
                created: Default::default(),
                updated: Default::default(),
                expires_at_millis: None,
            },
            // A restore brings back what was stored, even if a sync had made duplicates.
            _ => return Ok(None),
        };
        for constraint in constraints.iter() {
            let held = before.as_ref().and_then(|it| claim_of(it, constraint));
            let Some(claim) = claim_of(&after, constraint).filter(|it| held.as_ref() != Some(it))
            else {
                continue;
            };
            for candidate in self.candidates(step, (constraint, &claim), &after)? {
                let other = step.memory(candidate)?.map(|it| &it.memory);
                let Some(other) = other.filter(|it| !it.is_expired(now_millis)) else {
                    continue;
                };
                let (other_scope, plain_id) = split_id(other.id.as_str());
                if other_scope == scope && claim_of(other, constraint).as_ref() == Some(&claim) {
                    let (keys, label) = (constraint.keys.join(", "), &constraint.label);
                    return Ok(Some(Rejection::VersionMismatch {
                        expected: format!("a unique value of {keys} for the label {label}"),
                        found: format!("{plain_id:?} already has that value"),
                    }));
                }
            }
        }
        Ok(None)
    }

    fn constraints_of(
        &mut self,
        step: &Step<'_>,
        scope: Option<&str>,
    ) -> Result<Arc<[UniqueKey]>, StorageError> {
        if scope.is_none() && step.state.slots != SlotRange::ALL {
            return Ok(Arc::default());
        }
        let hash = schema_hash(scope);
        Ok(Arc::clone(match self.constraints.entry(hash) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let schema = match step.changes.memories.get(&hash) {
                    Some(touched) => touched.now().cloned(),
                    None => read::memory(step.reader, step.partition, hash)?,
                };
                let constraints = schema.map(|it| UniqueKey::of_schema(&it.memory));
                let constraints = constraints.into_iter().flatten();
                unknown.insert(constraints.filter(|it| !it.is_on_edges).collect())
            }
        }))
    }

    /// At least the memories that have a claim, in the order of their hashes.
    fn candidates(
        &mut self,
        step: &mut Step<'_>,
        (constraint, claim): (&UniqueKey, &Claim),
        memory: &Memory,
    ) -> Result<Vec<MemoryHash>, StorageError> {
        let mut found = self.indexed(constraint, memory)?;
        let (entered, claims) = self.claims.entry(constraint.clone()).or_default();
        for hash in &self.written[*entered..] {
            let record = step.memory(*hash)?;
            if let Some(claim) = record.and_then(|it| claim_of(&it.memory, constraint)) {
                claims.entry(claim).or_default().push(*hash);
            }
        }
        *entered = self.written.len();
        found.extend(claims.get(claim).into_iter().flatten());
        found.sort_unstable();
        Ok(found)
    }

    /// The candidates of the state before the run, by the key that has the fewest.
    fn indexed(
        &mut self,
        constraint: &UniqueKey,
        memory: &Memory,
    ) -> Result<Vec<MemoryHash>, StorageError> {
        let lookups = constraint.keys.iter().map(|key| Lookup {
            scope: split_id(memory.id.as_str()).0.map(str::to_owned),
            labels: vec![constraint.label.clone()],
            property: value_of(memory, key).map(|value| test_for(key, value)),
        });
        let fewest = |view: &GraphView| {
            let lookup = (lookups.clone()).min_by_key(|it| view.attributes.entries_for(it));
            view.find(&lookup.unwrap_or_default())
        };
        let view = || self.partition.record_view().logged(0);
        let mut view = self.before.take().unwrap_or_else(view);
        let mut found = fewest(&view)?;
        if view.check().is_err() {
            view = view.with_fresh_index()?;
            found = fewest(&view)?;
        }
        self.before = Some(view);
        Ok(found)
    }
}
