//! Constraints for the writes outside transactions. A transaction checks them with reads that its commit validates.
//!
//! A partition decides alone within a scope, and if it is the whole space. Otherwise it turns the write back with the
//! values that it gains, and the node proposes it again with the other partitions' verdicts (ADR 0055).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::edge_constraints::{EdgeClaims, edge_writes};
use super::schemas::SchemaRecord;
use super::{Claim, GraphView};
use crate::command::{Op, OpOutcome, Rejection};
use crate::keys;
use crate::migrate::Rule;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::partition::writes::apply_op::updated;
use crate::partition::writes::step::Step;
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::transaction::requirements::{Constraints, Requirement};
use crate::transaction::{
    ClaimVerdict, SCHEMA_ID, TransactionId, UniqueKey, is_schema_copy, schema_hash,
};
use crate::types::{Memory, MemoryHash, MemoryId, Release, SlotRange};

/// What the constraints say about one operation.
pub enum Uniquely {
    Fine,
    Rejected(Rejection),
    /// It depends on this prepared transaction.
    Locked(TransactionId),
}

/// What the writes of one run share.
pub struct Uniqueness<'a> {
    partition: &'a Partition,
    /// The state before the run.
    before: Option<GraphView>,
    /// By the hash of a schema, and whether a scope inherits it.
    constraints: BTreeMap<(MemoryHash, bool), Arc<Constraints>>,
    /// The claims that the current command has given to edges.
    granted: BTreeMap<u128, String>,
    /// The release under whose rules the constraints were read. A run may have entries of two.
    release: Option<Release>,
    has_written_schema: bool,
    /// Memories of the run, which the attribute index does not show yet.
    written: Vec<MemoryHash>,
    /// How many of them the commands before the current one have written.
    kept: usize,
    /// Those of `written` by the digests of their claims, and how many of them were entered.
    claims: BTreeMap<UniqueKey, (usize, BTreeMap<u128, Vec<MemoryHash>>)>,
    /// The claims that the current command has reserved, each with its holder in another partition.
    verdicts: BTreeMap<u128, Option<String>>,
    /// Those that it should have reserved too.
    unclaimed: Vec<Claim>,
}

/// A new constraint may have passed its check of the data already.
fn lock_on_schema(step: &Step<'_>, scope: Option<&str>) -> Option<Uniquely> {
    let mut schemas = [None, scope].into_iter().filter(|_| !step.locks.is_empty());
    schemas.find_map(|it| lock_on(step, schema_hash(it)))
}

fn lock_on(step: &Step<'_>, record: MemoryHash) -> Option<Uniquely> {
    let lock = step.locks.iter().find(|it| it.holds_memory(record))?;
    Some(Uniquely::Locked(lock.id))
}

/// Reads a record without entering it in the step. Candidates depend on the run and on the index, so they must not
/// decide which locks the step meets.
fn peek<'a>(step: &'a Step<'_>, hash: MemoryHash) -> Result<Option<Cow<'a, Memory>>, StorageError> {
    Ok(match step.changes.memories.get(&hash) {
        Some(touched) => touched.now().map(|it| Cow::Borrowed(&it.memory)),
        None => read::memory(step.reader, step.partition, hash)?.map(|it| Cow::Owned(it.memory)),
    })
}

fn label_noun(is_on_edges: bool) -> &'static str {
    if is_on_edges { "relation" } else { "label" }
}

pub(super) fn taken(constraint: &UniqueKey, holder: &str) -> Uniquely {
    let (keys, label) = (constraint.keys.join(", "), &constraint.label);
    let noun = label_noun(constraint.is_on_edges);
    Uniquely::Rejected(Rejection::Constraint {
        expected: format!("a unique value of {keys} for the {noun} {label}"),
        found: format!("{:?} already has that value", split_id(holder).1),
    })
}

pub(super) fn unsatisfied(requirement: &Requirement) -> Uniquely {
    let Requirement {
        name, label, key, ..
    } = requirement;
    let noun = label_noun(requirement.is_on_edges);
    let (wanted, found) = match &requirement.declared_type {
        Some(declared) => (format!("of type {declared}"), "has one of another type"),
        None => ("to exist".to_owned(), "lacks it"),
    };
    Uniquely::Rejected(Rejection::Constraint {
        expected: format!(
            "the property {key} {wanted} for the {noun} {label}, as the constraint {name} demands"
        ),
        found: found.to_owned(),
    })
}

/// The labels and properties that an operation would leave.
fn memory_after(op: &Op, before: Option<&Memory>) -> Option<Memory> {
    if let Op::Update(update) = op {
        return Some(updated(before?.clone(), update));
    }
    op.memory().map(|given| Memory {
        id: given.id.clone(),
        content: String::new(),
        embedding_model: String::new(),
        labels: given.labels.clone(),
        properties: given.properties.clone(),
        values: given.values.clone(),
        confidence: given.confidence,
        version: Default::default(),
        created: Default::default(),
        updated: Default::default(),
        expires_at_millis: None,
    })
}

impl<'a> Uniqueness<'a> {
    pub fn new(partition: &'a Partition) -> Self {
        Self {
            partition,
            before: None,
            constraints: BTreeMap::new(),
            granted: BTreeMap::new(),
            release: None,
            has_written_schema: false,
            written: Vec::new(),
            kept: 0,
            claims: BTreeMap::new(),
            verdicts: BTreeMap::new(),
            unclaimed: Vec::new(),
        }
    }

    /// Takes the verdicts of a command whose reservation still holds.
    pub fn clear(&mut self, verdicts: &[ClaimVerdict]) {
        self.verdicts = verdicts
            .iter()
            .map(|it| (it.claim, it.holder.clone()))
            .collect();
    }

    /// To be called after the last operation of a write. With an outcome, its step must be discarded.
    pub(crate) fn take_unclaimed(&mut self) -> Option<OpOutcome> {
        self.verdicts.clear();
        self.granted.clear();
        let claims = std::mem::take(&mut self.unclaimed);
        if claims.is_empty() {
            self.kept = self.written.len();
            return None;
        }
        Some(OpOutcome::Unclaimed(keys::encode(&claims)))
    }

    /// Forgets what was read from a step that is discarded.
    pub fn discard(&mut self) {
        if self.has_written_schema {
            self.constraints.clear();
        }
        self.written.truncate(self.kept);
        self.claims.clear();
        self.verdicts.clear();
        self.granted.clear();
        self.unclaimed.clear();
    }

    /// To be called before each operation of the run that is not known yet. A restore brings back what was stored, even
    /// if a sync had made duplicates, so its operations are checked only with `checks_restores`.
    pub fn check(
        &mut self,
        step: &mut Step<'_>,
        op: &Op,
        (now_millis, checks_restores): (u64, bool),
    ) -> Result<Uniquely, StorageError> {
        if self.release.replace(step.release) != Some(step.release) {
            self.constraints.clear();
        }
        let is_current = Rule::AllConstraints.holds_in(step.release);
        let checked = self.check_memory(step, op, (now_millis, checks_restores && is_current))?;
        let (Uniquely::Fine, true, Ok(from)) = (&checked, is_current, op.memory_or_slot()) else {
            return Ok(checked);
        };
        let (writes, scope) = (edge_writes(op, checks_restores), split_id(from.as_str()).0);
        if writes.is_empty() {
            return Ok(Uniquely::Fine);
        }
        if let Some(locked) = lock_on_schema(step, scope) {
            return Ok(locked);
        }
        let rules = self.constraints_in(step, scope)?;
        let mut claims = EdgeClaims {
            verdicts: &self.verdicts,
            granted: &mut self.granted,
            unclaimed: &mut self.unclaimed,
        };
        let obstacle = claims.obstacle(step, (from, &writes), &rules)?;
        Ok(obstacle.unwrap_or(Uniquely::Fine))
    }

    fn check_memory(
        &mut self,
        step: &mut Step<'_>,
        op: &Op,
        (now_millis, checks_restores): (u64, bool),
    ) -> Result<Uniquely, StorageError> {
        let id = match op {
            Op::Update(update) => &update.id,
            Op::Forget(forget) => &forget.id,
            Op::Expire(id) => id,
            _ => match op.memory() {
                Some(memory) => &memory.id,
                None => return Ok(Uniquely::Fine),
            },
        };
        if !Rule::UniqueKeys.holds_in(step.release) {
            return Ok(Uniquely::Fine);
        }
        let (scope, plain_id) = split_id(id.as_str());
        let obstacle = match op {
            _ if plain_id == SCHEMA_ID => {
                self.has_written_schema = true;
                self.constraints.clear();
                None
            }
            Op::Update(_) | Op::Remember(_) | Op::RememberText(..) => {
                self.obstacle(step, (op, id, scope), now_millis)?
            }
            // It leaves a stored memory alone.
            Op::RestoreMemory(_) | Op::RestoreText(..)
                if checks_restores
                    && (step.memory(id.hash())?)
                        .is_none_or(|it| it.memory.is_expired(now_millis)) =>
            {
                self.obstacle(step, (op, id, scope), now_millis)?
            }
            _ => None,
        };
        self.written.push(id.hash());
        Ok(obstacle.unwrap_or(Uniquely::Fine))
    }

    fn obstacle(
        &mut self,
        step: &mut Step<'_>,
        (op, id, scope): (&Op, &MemoryId, Option<&str>),
        now_millis: u64,
    ) -> Result<Option<Uniquely>, StorageError> {
        if let Some(locked) = lock_on_schema(step, scope) {
            return Ok(Some(locked));
        }
        let rules = self.constraints_in(step, scope)?;
        if rules.is_empty() {
            return Ok(None);
        }
        let before = step.memory(id.hash())?.map(|it| it.memory.clone());
        let before = before.filter(|it| !it.is_expired(now_millis));
        let Some(after) = memory_after(op, before.as_ref()) else {
            return Ok(None);
        };
        let labels = after.labels.iter().map(String::as_str);
        let (constraints, requirements) =
            Constraints::on(rules.iter().map(|it| &**it), false, &labels);
        // A node of 0.3 would apply the write.
        if Rule::ConstraintsEverywhere.holds_in(step.release)
            && let Some(unmet) = requirements.iter().find(|it| !it.is_met_by(&after))
        {
            return Ok(Some(unsatisfied(unmet)));
        }
        let spans_partitions = scope.is_none() && step.state.slots != SlotRange::ALL;
        for constraint in constraints {
            let is_gained = |claim: &Claim| !before.as_ref().is_some_and(|it| claim.is_held_by(it));
            let Some(claim) = Claim::of(&after, constraint).filter(is_gained) else {
                continue;
            };
            let digest = claim.digest();
            if let Some(obstacle) = self.rival(step, (constraint, &claim, digest), now_millis)? {
                return Ok(Some(obstacle));
            }
            if spans_partitions && !self.verdicts.contains_key(&digest) {
                self.unclaimed.push(claim);
            }
        }
        Ok(None)
    }

    /// Another memory that has a claim, or a prepared transaction that may change whether one does.
    fn rival(
        &mut self,
        step: &Step<'_>,
        (constraint, claim, digest): (&UniqueKey, &Claim, u128),
        now_millis: u64,
    ) -> Result<Option<Uniquely>, StorageError> {
        match self.verdicts.get(&digest) {
            Some(Some(holder)) => return Ok(Some(taken(constraint, holder))),
            // A transaction that has prepared since meets the reservation, or this write, in its check.
            Some(None) => {}
            None => {
                let rivals = claim.rivals(&step.locks);
                if let Some(lock) = rivals.iter().find(|it| it.holds_memories()) {
                    return Ok(Some(Uniquely::Locked(lock.id)));
                }
            }
        }
        let mut candidates = self.indexed(claim)?;
        candidates.extend(self.claimants_in_run(step, constraint, digest)?);
        candidates.sort_unstable();
        for candidate in candidates {
            let other = peek(step, candidate)?;
            let Some(other) = other.filter(|it| claim.is_held_by(it)) else {
                continue;
            };
            let rejection =
                (!other.is_expired(now_millis)).then(|| taken(constraint, other.id.as_str()));
            // The transaction may change its expiry.
            if let Some(obstacle) = lock_on(step, candidate).or(rejection) {
                return Ok(Some(obstacle));
            }
        }
        Ok(None)
    }

    /// The constraints of a scope's own schema and then those that it inherits, unless they are none.
    fn constraints_in(
        &mut self,
        step: &Step<'_>,
        scope: Option<&str>,
    ) -> Result<Vec<Arc<Constraints>>, StorageError> {
        let (of_space, slots) = (schema_hash(None), step.state.slots);
        // Only 0.4 makes copies, so they bind even if the leader's map lags.
        let is_upgraded =
            Rule::ConstraintsEverywhere.holds_in(step.release) || is_schema_copy(slots, of_space);
        let has_own = is_upgraded || scope.is_some() || slots == SlotRange::ALL;
        let own = has_own.then(|| (schema_hash(scope), false));
        let inherited = (is_upgraded && scope.is_some()).then_some((of_space, true));
        let mut all = Vec::new();
        for key @ (hash, is_inherited) in own.into_iter().chain(inherited) {
            if !self.constraints.contains_key(&key) {
                let constraints = match self.schema(step, hash)? {
                    Some(it) if is_inherited && !Rule::AllConstraints.holds_in(step.release) => it
                        .definitions()
                        .map(|it| Arc::new(Constraints::marked_for_scopes(it))),
                    schema => schema.map(|it| it.constraints()),
                };
                self.constraints
                    .insert(key, constraints.unwrap_or_default());
            }
            all.extend(
                self.constraints
                    .get(&key)
                    .filter(|it| !it.is_empty())
                    .cloned(),
            );
        }
        Ok(all)
    }

    fn schema(
        &self,
        step: &Step<'_>,
        hash: MemoryHash,
    ) -> Result<Option<Arc<SchemaRecord>>, StorageError> {
        let read = || Ok(peek(step, hash)?.map(Cow::into_owned));
        if self.has_written_schema {
            return Ok(read()?.map(|it| Arc::new(SchemaRecord::new(it))));
        }
        let published = self.partition.published.read();
        SchemaRecord::cached((&published.attributes, &published.health), hash, read)
    }

    /// At least those memories of the run that have a claim.
    fn claimants_in_run(
        &mut self,
        step: &Step<'_>,
        constraint: &UniqueKey,
        digest: u128,
    ) -> Result<Vec<MemoryHash>, StorageError> {
        let (entered, claims) = self.claims.entry(constraint.clone()).or_default();
        for hash in &self.written[*entered..] {
            let record = peek(step, *hash)?;
            if let Some(claim) = record.and_then(|it| Claim::of(&it, constraint)) {
                claims.entry(claim.digest()).or_default().push(*hash);
            }
        }
        *entered = self.written.len();
        Ok(claims.get(&digest).cloned().unwrap_or_default())
    }

    /// The candidates of the state before the run.
    fn indexed(&mut self, claim: &Claim) -> Result<Vec<MemoryHash>, StorageError> {
        let view = || self.partition.record_view().logged(0);
        let mut view = self.before.take().unwrap_or_else(view);
        let mut found = claim.candidates(&view)?;
        if view.check().is_err() {
            view = view.with_fresh_index()?;
            found = claim.candidates(&view)?;
        }
        self.before = Some(view);
        Ok(found)
    }
}
