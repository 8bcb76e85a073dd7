//! The edge writes that log order decides (ADR 0022): put, replace by source, and detach.
//!
//! They carry no context: each removes all the evidence that the log has when it is applied. The
//! leader first brings what it holds of their edges in its overlay into the log
//! ([`Partition::adoptions_before`]).

use std::collections::{BTreeMap, BTreeSet};

use super::step::Step;
use super::step_edges::{Evidence, has_evidence};
use crate::command::{
    Detach, Op, OpOutcome, OverlayDelta, PartitionCommand, PutEdge, Rejection, ReplaceEdges,
    RestoreEdge, Write,
};
use crate::edges::{SOURCE, check_properties};
use crate::limits::EDGES_PER_DETACH_MAX;
use crate::migrate::Rule;
use crate::partition::Partition;
use crate::partition::overlay::delta_bytes;
use crate::partition::records::read;
use crate::storage::StorageError;
use crate::transaction::EdgeEdit;
use crate::types::{EdgeKey, Value, Values};

/// Estimated size at which the deltas for one write are cut into another log entry.
const ADOPTION_BYTES: usize = 128 << 10;

type Outcome = Result<Result<OpOutcome, Rejection>, StorageError>;

impl Step<'_> {
    pub fn put_edge(&mut self, put: &PutEdge, evidence: Evidence<'_>) -> Outcome {
        let key = EdgeKey::of(&put.from, &put.edge.to, &put.edge.relation);
        if self.collides_at(&key, &put.edge.to)? {
            return Ok(Err(Rejection::HashCollision));
        }
        if put.replace {
            self.clear_edge(&key)?;
        } else {
            let merged = self.touch_properties(&key)?.now().map(|stored| {
                let mut merged = stored.clone().into_values();
                merged.extend(put.properties.clone());
                merged
            });
            if check_properties(merged.as_ref().unwrap_or(&put.properties)).is_err() {
                return Ok(Ok(OpOutcome::OverLimit));
            }
        }
        self.set_properties(&key, &put.properties)?;
        let added = self.contribute_at(&key, &put.edge, evidence)?;
        Ok(added.map(|()| OpOutcome::EdgeChanged))
    }

    pub fn replace_edges(&mut self, replace: &ReplaceEdges, evidence: Evidence<'_>) -> Outcome {
        let ReplaceEdges {
            from,
            source,
            edges,
        } = replace;
        let from = from.hash();
        let keys = Vec::from_iter(edges.iter().map(|(edge, _)| EdgeKey {
            from,
            to: edge.to.hash(),
            relation: edge.relation.clone(),
        }));
        self.read_edges_ahead(keys.iter());
        for (key, (edge, _)) in keys.iter().zip(edges) {
            if self.collides_at(key, &edge.to)? {
                return Ok(Err(Rejection::HashCollision));
            }
        }
        let mut removed = BTreeSet::new();
        for key in self.out_edges(from)? {
            if (self.touch_properties(&key)?.now()).is_some_and(|it| it.has_source(source)) {
                self.clear_edge(&key)?;
                removed.insert(key);
            }
        }
        let mut skipped = Vec::new();
        let provenance = Values::from([(SOURCE.to_owned(), Value::Text(source.clone()))]);
        for ((position, (edge, properties)), key) in (0..).zip(edges).zip(keys) {
            if self.is_live(&key)? || self.contribute_at(&key, edge, evidence)?.is_err() {
                skipped.push(position);
                continue;
            }
            self.set_properties(&key, properties)?;
            self.set_properties(&key, &provenance)?;
            removed.remove(&key);
        }
        let removed = removed.len() as u64;
        Ok(Ok(OpOutcome::EdgesReplaced { removed, skipped }))
    }

    pub fn detach(&mut self, detach: &Detach) -> Result<OpOutcome, StorageError> {
        let mut found = self.detached_edges(detach, EDGES_PER_DETACH_MAX + 1)?;
        let mut complete = found.len() <= EDGES_PER_DETACH_MAX;
        found.truncate(EDGES_PER_DETACH_MAX);
        let mut removed = 0;
        for key in &found {
            removed += u64::from(self.is_live(key)?);
            self.clear_edge(key)?;
        }
        if detach.purge {
            let (erased, is_all) =
                self.erase_in_edges(&detach.targets, &found, EDGES_PER_DETACH_MAX)?;
            complete &= is_all;
            // Earlier entries of this log hold the target's id and the edges' properties.
            if found.len() + erased > 0 || detach.targets.is_empty() {
                self.purge();
            }
        }
        Ok(OpOutcome::Detached { removed, complete })
    }

    pub(crate) fn restore_edge_with(
        &mut self,
        restore: &RestoreEdge,
        properties: &Values,
    ) -> Outcome {
        let restored = self.restore_edge(restore)?;
        if restored == Ok(true) && !properties.is_empty() {
            let key = EdgeKey::of(&restore.from, &restore.to, &restore.relation);
            self.set_properties(&key, properties)?;
        }
        Ok(restored.map(|fresh| OpOutcome::Restored { fresh }))
    }

    /// Up to `limit` distinct edges that point to the targets and have evidence or, for a purge, properties.
    fn detached_edges(
        &mut self,
        Detach { targets, purge, .. }: &Detach,
        limit: usize,
    ) -> Result<Vec<EdgeKey>, StorageError> {
        let (reader, partition) = (self.reader, self.partition);
        let touched = self
            .changes
            .edges
            .keys()
            .filter(|key| targets.contains(&key.to));
        let touched: Vec<_> = touched.cloned().map(Ok).collect();
        let stored = targets
            .iter()
            .flat_map(|target| read::in_edges(reader, partition, *target));
        let takes_properties = *purge && Rule::PurgedProperties.holds_in(self.release);
        let own = purge
            .then(|| self.own_edges_to(targets))
            .into_iter()
            .flatten();
        let mut found = BTreeSet::new();
        for key in touched.into_iter().chain(stored).chain(own) {
            let key = key?;
            let is_detached = self.is_live(&key)?
                || takes_properties && self.touch_properties(&key)?.now().is_some();
            if is_detached && found.insert(key) && found.len() == limit {
                break;
            }
        }
        Ok(found.into_iter().collect())
    }

    pub fn is_live(&mut self, key: &EdgeKey) -> Result<bool, StorageError> {
        let record = self.load_edge(key)?.now();
        Ok(record.is_some_and(|record| has_evidence(&record.state)))
    }

    pub(crate) fn clear_edge(&mut self, key: &EdgeKey) -> Result<(), StorageError> {
        let touched = self.load_edge(key)?;
        if let Some(mut record) = touched.now().cloned()
            && record.state.clear().changed
        {
            touched.set(Some(record));
        }
        self.touch_properties(key)?.set(None);
        Ok(())
    }

    fn set_properties(&mut self, key: &EdgeKey, values: &Values) -> Result<(), StorageError> {
        let sequence = self.sequence();
        self.change_properties(key, |properties| properties.set(sequence, values))
    }
}

impl Partition {
    /// The overlay deltas that a leader must propose before this write, so that the write meets
    /// them in the log. Each list fits one log entry.
    #[must_use]
    pub fn adoptions_before(&self, write: &Write) -> Vec<Vec<OverlayDelta>> {
        self.adoptions_for(write, &[])
    }

    /// As [`Self::adoptions_before`], for any command.
    #[must_use]
    pub fn adoptions_before_command(&self, command: &PartitionCommand) -> Vec<Vec<OverlayDelta>> {
        let edited = command.edge_edits();
        (command.write()).map_or_else(Vec::new, |write| self.adoptions_for(write, edited))
    }

    fn adoptions_for(
        &self,
        write: &Write,
        edited: &[(EdgeKey, EdgeEdit)],
    ) -> Vec<Vec<OverlayDelta>> {
        if edited.is_empty() && !write.ops.iter().any(|(_, op)| op.follows_adoption()) {
            return Vec::new();
        }
        let overlay = self.published.read().overlay.view();
        if overlay.is_empty() {
            return Vec::new();
        }
        let mut edges = BTreeSet::from_iter(edited.iter().map(|(key, _)| key.clone()));
        for (_, op) in write.ops.iter().filter(|(_, op)| op.follows_adoption()) {
            match op {
                Op::PutEdge(PutEdge { from, edge, .. }) => {
                    edges.insert(EdgeKey::of(from, &edge.to, &edge.relation));
                }
                Op::ReplaceEdges(replace) => {
                    edges.extend(overlay.out_edges(replace.from.hash()).cloned());
                }
                Op::Detach(Detach { targets, .. }) => {
                    edges.extend(targets.iter().flat_map(|to| overlay.in_edges(*to)).cloned());
                }
                _ => unreachable!("an operation that follows adoption names its edges"),
            }
        }
        let deltas = edges.iter().flat_map(|key| overlay.of_edge(key));
        let by_dot: BTreeMap<_, _> = deltas.map(|delta| (delta.dot, delta)).collect();
        let (mut entries, mut bytes) = (Vec::<Vec<OverlayDelta>>::new(), 0);
        for delta in by_dot.into_values() {
            bytes += delta_bytes(delta);
            match entries.last_mut() {
                Some(entry) if bytes <= ADOPTION_BYTES => entry.push(delta.clone()),
                _ => {
                    bytes = delta_bytes(delta);
                    entries.push(vec![delta.clone()]);
                }
            }
        }
        entries
    }
}
