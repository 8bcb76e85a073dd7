//! Constraints for the writes outside transactions. A transaction checks them with reads that its commit validates.
//!
//! A partition decides alone within a scope, and if it is the whole space. Otherwise it turns the write back with the
//! values that it gains, and the node proposes it again with the other partitions' verdicts (ADR 0055).

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use super::edge_constraints::{EdgeClaims, EdgeRules, edge_writes};
use super::{Claim, GraphView};
use crate::command::{Op, OpOutcome, Rejection};
use crate::keys;
use crate::partition::Partition;
use crate::partition::records::read;
use crate::partition::writes::apply_op::updated;
use crate::partition::writes::step::Step;
use crate::scope::split_id;
use crate::storage::StorageError;
use crate::transaction::requirements::Requirement;
use crate::transaction::{
    ClaimVerdict, SCHEMA_ID, SCHEMA_LABEL, TransactionId, UniqueKey, is_schema_copy, schema_hash,
};
use crate::types::{Memory, MemoryHash, MemoryId, Release, SlotRange, Values};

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
    /// By the hash of their scope's schema.
    constraints: BTreeMap<MemoryHash, Arc<[UniqueKey]>>,
    /// The properties of the space's schema, which holds within each scope.
    of_space: Option<Arc<Values>>,
    /// By the hash of their scope's schema.
    requirements: BTreeMap<MemoryHash, Arc<[Requirement]>>,
    /// By the hash of their scope's schema.
    edge_rules: BTreeMap<MemoryHash, Arc<EdgeRules>>,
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
            of_space: None,
            requirements: BTreeMap::new(),
            edge_rules: BTreeMap::new(),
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
    pub fn take_unclaimed(&mut self) -> Option<OpOutcome> {
        self.verdicts.clear();
        self.granted.clear();
        let claims = std::mem::take(&mut self.unclaimed);
        if claims.is_empty() {
            self.kept = self.written.len();
            return None;
        }
        Some(OpOutcome::unclaimed(&keys::encode(&claims)))
    }

    /// Forgets what was read from a step that is discarded.
    pub fn discard(&mut self) {
        if self.has_written_schema {
            self.forget_constraints();
        }
        self.written.truncate(self.kept);
        self.claims.clear();
        self.verdicts.clear();
        self.granted.clear();
        self.unclaimed.clear();
    }

    fn forget_constraints(&mut self) {
        self.constraints.clear();
        self.of_space = None;
        self.edge_rules.clear();
        self.requirements.clear();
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
            self.forget_constraints();
        }
        let is_current = step.release >= Release::FIFTH;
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
        let rules = self.edge_rules_of(step, scope)?;
        let mut claims = EdgeClaims {
            verdicts: &self.verdicts,
            granted: &mut self.granted,
            unclaimed: &mut self.unclaimed,
        };
        let obstacle = rules.obstacle(step, (from, &writes), &mut claims)?;
        Ok(obstacle.unwrap_or(Uniquely::Fine))
    }

    fn edge_rules_of(
        &mut self,
        step: &Step<'_>,
        scope: Option<&str>,
    ) -> Result<Arc<EdgeRules>, StorageError> {
        let hash = schema_hash(scope);
        if let Some(known) = self.edge_rules.get(&hash) {
            return Ok(Arc::clone(known));
        }
        let mut schemas = vec![self.schema(step, hash)?];
        if scope.is_some() {
            schemas.push(Values::clone(&*self.space_schema(step)?));
        }
        let rules = Arc::new(EdgeRules::of(&schemas));
        Ok(Arc::clone(self.edge_rules.entry(hash).or_insert(rules)))
    }

    fn space_schema(&mut self, step: &Step<'_>) -> Result<Arc<Values>, StorageError> {
        if let Some(known) = &self.of_space {
            return Ok(Arc::clone(known));
        }
        let schema = Arc::new(self.schema(step, schema_hash(None))?);
        Ok(Arc::clone(self.of_space.insert(schema)))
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
        if step.release < Release::THIRD {
            return Ok(Uniquely::Fine);
        }
        let (scope, plain_id) = split_id(id.as_str());
        let obstacle = match op {
            _ if plain_id == SCHEMA_ID => {
                self.has_written_schema = true;
                self.forget_constraints();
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
        let constraints = self.constraints_of(step, scope)?;
        let requirements = self.requirements_of(step, scope)?;
        if constraints.is_empty() && requirements.is_empty() {
            return Ok(None);
        }
        let before = step.memory(id.hash())?.map(|it| it.memory.clone());
        let before = before.filter(|it| !it.is_expired(now_millis));
        let Some(after) = memory_after(op, before.as_ref()) else {
            return Ok(None);
        };
        if let Some(unmet) = requirements.iter().find(|it| !it.is_met_by(&after)) {
            return Ok(Some(unsatisfied(unmet)));
        }
        let spans_partitions = scope.is_none() && step.state.slots != SlotRange::ALL;
        for constraint in constraints.iter() {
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

    fn constraints_of(
        &mut self,
        step: &Step<'_>,
        scope: Option<&str>,
    ) -> Result<Arc<[UniqueKey]>, StorageError> {
        let (hash, of_space) = (schema_hash(scope), schema_hash(None));
        if let Some(known) = self.constraints.get(&hash) {
            return Ok(Arc::clone(known));
        }
        // Only 0.4 makes copies, so they bind even if the leader's map lags.
        let is_upgraded =
            step.release >= Release::FOURTH || is_schema_copy(step.state.slots, of_space);
        let mut constraints = Vec::new();
        if is_upgraded || scope.is_some() || step.state.slots == SlotRange::ALL {
            constraints = UniqueKey::of_properties(&self.schema(step, hash)?);
        }
        if is_upgraded && scope.is_some() {
            let of_space = self.space_schema(step)?;
            constraints.extend(match step.release >= Release::FIFTH {
                true => UniqueKey::of_properties(&of_space),
                false => UniqueKey::marked_for_scopes(&of_space),
            });
        }
        constraints.retain(|it| !it.is_on_edges);
        Ok(Arc::clone(
            self.constraints.entry(hash).or_insert(constraints.into()),
        ))
    }

    fn requirements_of(
        &mut self,
        step: &Step<'_>,
        scope: Option<&str>,
    ) -> Result<Arc<[Requirement]>, StorageError> {
        let hash = schema_hash(scope);
        if let Some(known) = self.requirements.get(&hash) {
            return Ok(Arc::clone(known));
        }
        let mut all = Vec::new();
        // A node of 0.3 would apply the write.
        if step.release >= Release::FOURTH {
            all = Requirement::of_nodes(&self.schema(step, hash)?);
            if scope.is_some() {
                let of_space = self.space_schema(step)?;
                all.extend(match step.release >= Release::FIFTH {
                    true => Requirement::of_nodes(&of_space),
                    false => Requirement::marked_for_scopes(&of_space),
                });
            }
        }
        Ok(Arc::clone(
            self.requirements.entry(hash).or_insert(all.into()),
        ))
    }

    /// The properties of a schema, or none.
    fn schema(&self, step: &Step<'_>, hash: MemoryHash) -> Result<Values, StorageError> {
        // The store would search every level for a record that most spaces lack.
        let is_absent = !self.has_written_schema && {
            let published = self.partition.published.read();
            published.attributes.row_of(hash).is_none() && published.health.check().is_ok()
        };
        if is_absent {
            return Ok(Values::new());
        }
        let record = peek(step, hash)?.filter(|it| it.labels.contains(SCHEMA_LABEL));
        Ok(record.map(|it| it.into_owned().values).unwrap_or_default())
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
