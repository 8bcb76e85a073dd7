//! What one command does to edges (ADR 0003).

use super::step::{Step, count, replace};
use crate::command::{
    Associate, Dissociate, EdgeChange, Forget, OutEdge, OverlayDelta, Rejection, RestoreEdge, Write,
};
use crate::edges::{
    self, Conflict, Contribution, EdgeRecord, EdgeState, Effect, FoldMark, Removal,
};
use crate::keys;
use crate::migrate::Rule;
use crate::partition::changes::{Touched, TouchedEdge};
use crate::partition::overlay::edge_of;
use crate::partition::records::{ConflictRecord, SourceRemovals, digest, read};
use crate::storage::{Family, StorageError};
use crate::types::{
    Dot, EdgeContext, EdgeKey, MemoryHash, MemoryId, Relation, RequestId, Sequence,
};

/// A state change, or why there is none; storage may fail on the way.
pub type Changed = Result<Result<(), Rejection>, StorageError>;

/// A request as it shows in the evidence it leaves.
#[derive(Clone, Copy)]
pub struct Evidence<'a> {
    pub write: &'a Write,
    pub request: RequestId,
}

impl Evidence<'_> {
    fn removal(&self, context: EdgeContext) -> Removal {
        Removal {
            context,
            stamp: self.write.stamp,
            request: self.request,
        }
    }
}

/// Whether everything that `part` covers is covered by `whole`.
pub fn covers_context(whole: &EdgeContext, part: &EdgeContext) -> bool {
    part.sequence <= whole.sequence && whole.overlay.covers_all(&part.overlay)
}

impl Step<'_> {
    pub fn associate(&mut self, associate: &Associate, evidence: Evidence<'_>) -> Changed {
        let Associate {
            from,
            to,
            relation,
            weight,
            confidence,
        } = associate.clone();
        self.contribute(
            &from,
            &OutEdge {
                to,
                relation,
                weight,
                confidence,
            },
            evidence,
        )
    }

    /// Adds one observation to an edge.
    pub fn contribute(
        &mut self,
        from: &MemoryId,
        edge: &OutEdge,
        evidence: Evidence<'_>,
    ) -> Changed {
        self.contribute_at(&EdgeKey::of(from, &edge.to, &edge.relation), edge, evidence)
    }

    /// As [`Self::contribute`], for a caller that has hashed the ends.
    pub(crate) fn contribute_at(
        &mut self,
        key: &EdgeKey,
        edge: &OutEdge,
        evidence: Evidence<'_>,
    ) -> Changed {
        let dot = self.next_dot();
        let Write { stamp, retried, .. } = evidence.write;
        let contribution = Contribution::new(
            edge.weight,
            edge.confidence,
            *stamp,
            evidence.request,
            *retried,
        );
        self.change_edge(key, &edge.to, |state| {
            state.apply_contribution(dot, contribution)
        })
    }

    pub fn dissociate(&mut self, dissociate: &Dissociate, evidence: Evidence<'_>) -> Changed {
        let Dissociate {
            from,
            to,
            relation,
            context,
        } = dissociate;
        let key = EdgeKey::of(from, to, relation);
        let dot = self.next_dot();
        let removal = evidence.removal(self.possible(context));
        let log = self.log.clone();
        let seen = removal.context.clone();
        let changed =
            self.change_edge(&key, to, |state| state.apply_removal(dot, removal, &log))?;
        if changed.is_ok() {
            self.remove_properties(&key, &seen)?;
            if Rule::ParallelRemovals.holds_in(self.release) {
                let parallel = read::parallel_edges(self.reader, self.partition, &key)?;
                self.remove_logged(parallel, &seen, evidence)?;
            }
        }
        Ok(changed)
    }

    /// Removes what a context covers of the logged evidence of these edges.
    fn remove_logged(
        &mut self,
        edges: Vec<EdgeKey>,
        context: &EdgeContext,
        evidence: Evidence<'_>,
    ) -> Result<(), StorageError> {
        let mut everything = self.log.clone();
        everything.join(context);
        for key in edges {
            let (dot, removal) = (self.next_dot(), evidence.removal(context.clone()));
            // A transaction has removed the edges of a node before it forgets that.
            if self
                .load_edge(&key)?
                .now()
                .is_some_and(|it| !it.state.is_empty())
            {
                self.change_found(&key, |state| state.apply_removal(dot, removal, &everything));
            }
            self.remove_properties(&key, context)?;
        }
        Ok(())
    }

    /// Stores an edge of a backup; `Ok(false)` when there is one already.
    pub(crate) fn restore_edge(
        &mut self,
        restore: &RestoreEdge,
    ) -> Result<Result<bool, Rejection>, StorageError> {
        let RestoreEdge {
            from,
            to,
            relation,
            evidence,
        } = restore;
        let key = EdgeKey::of(from, to, relation);
        let mark = FoldMark {
            partition: self.partition,
            sequence: self.sequence(),
        };
        let mut fresh = false;
        let changed = self.change_edge(&key, to, |state| {
            fresh = state.restore(mark, evidence);
            Effect {
                changed: fresh,
                conflict: None,
            }
        })?;
        Ok(changed.map(|()| fresh))
    }

    /// Removes, under the proposer's context, all edges out of a memory, those included that only
    /// overlays hold so far: what the context names and the log has not seen yet waits.
    pub(crate) fn remove_out_edges(
        &mut self,
        forget: &Forget,
        evidence: Evidence<'_>,
    ) -> Result<(), StorageError> {
        if self.skips_out_edges {
            return Ok(());
        }
        let from = forget.id.hash();
        let context = self.possible(&forget.context);
        // What waits is kept once, for the memory, not on every edge.
        self.remove_logged(self.out_edges(from)?, &context, evidence)?;
        if forget.purge && Rule::PurgedProperties.holds_in(self.release) {
            let range = keys::out_edges(self.partition, from);
            for key in read::edges_with_properties(self.reader, &range) {
                let edge = self.touch_edge(&key?)?;
                if edge.record.now().is_none_or(|it| !has_evidence(&it.state)) {
                    edge.properties.set(None);
                }
            }
        }
        if covers_context(&self.log, &context) {
            return Ok(());
        }
        let mut waiting = self.source_removals(from)?.cloned().unwrap_or_default();
        if !waiting.0.contains(&context) {
            waiting.0.push(context);
            self.set_source_removals(from, waiting);
        }
        Ok(())
    }

    /// Brings an overlay delta into the log under its own dot. One that the log has already, by its
    /// dot or by its request, or that belongs elsewhere, changes no edge; its dot is covered in any
    /// case.
    pub fn adopt(&mut self, delta: &OverlayDelta) -> Result<(), StorageError> {
        let (dot, log) = (Dot::Overlay(delta.dot), self.log.clone());
        self.batch
            .delete(Family::Edges, keys::overlay(self.partition, delta.dot));
        self.changes.adopting.push(delta.dot);
        self.log.overlay.insert(delta.dot);
        if !self.state.slots.contains(delta.from.hash_slot()) {
            return Ok(());
        }
        let key = edge_of(delta);
        let contributes = matches!(delta.change, EdgeChange::Contribute { .. });
        let forgotten = self
            .source_removals(key.from)?
            .is_some_and(|waiting| waiting.covers(&dot));
        if contributes && (forgotten || self.is_applied(delta.request)?) {
            let grown = self.log.clone();
            self.load_edge(&key)?;
            self.change_found(&key, |state| Effect {
                changed: state.prune(&grown),
                conflict: None,
            });
        } else {
            // A colliding target cannot be stored; the delta is dropped as the log would reject it.
            let changed = self.change_edge(&key, &delta.to, |state| state.adopt(delta, &log))?;
            if let (Ok(()), EdgeChange::Remove { context }) = (changed, &delta.change)
                && !log.covers(&dot)
            {
                self.remove_properties(&key, context)?;
            }
        }
        self.settle_source_removals(key.from)
    }

    fn is_applied(&self, request: RequestId) -> Result<bool, StorageError> {
        read::is_applied(self.reader, self.partition, request)
    }

    /// Lets go of removals of a memory's out-edges that have met all they name. Most name dots of these edges
    /// alone, so that the adoption of one of them settles them.
    fn settle_source_removals(&mut self, from: MemoryHash) -> Result<(), StorageError> {
        let Some(waiting) = self.source_removals(from)?.cloned() else {
            return Ok(());
        };
        let mut left = waiting.clone();
        left.0.retain(|context| !covers_context(&self.log, context));
        if left != waiting {
            self.set_source_removals(from, left);
        }
        Ok(())
    }

    /// Folds what the frontier covers of these edges.
    pub fn fold(&mut self, frontier: &EdgeContext, edges: &[EdgeKey]) -> Result<(), StorageError> {
        let frontier = self.possible(frontier);
        let mark = FoldMark {
            partition: self.partition,
            sequence: self.sequence(),
        };
        for key in edges {
            self.load_edge(key)?;
            self.change_found(key, |state| Effect {
                changed: state.fold(mark, &frontier),
                conflict: None,
            });
        }
        Ok(())
    }

    /// A context without what nobody can have seen yet: it must not reach into the future.
    fn possible(&self, context: &EdgeContext) -> EdgeContext {
        let sequence = context.sequence.min(Sequence(self.sequence().0 - 1));
        EdgeContext {
            sequence,
            overlay: context.overlay.clone(),
        }
    }

    fn change_edge(
        &mut self,
        key: &EdgeKey,
        to: &MemoryId,
        change: impl FnOnce(&mut EdgeState) -> Effect,
    ) -> Changed {
        let touched = self.load_edge(key)?;
        if touched.now().is_some_and(|record| record.to != *to) {
            return Ok(Err(Rejection::HashCollision));
        }
        let fresh = EdgeRecord {
            to: to.clone(),
            state: EdgeState::default(),
        };
        let mut conflict = None;
        touched.edit(fresh, |record| {
            let effect = change(&mut record.state);
            conflict = effect.conflict;
            effect.changed
        });
        self.note_conflict(key, to, conflict);
        Ok(Ok(()))
    }

    /// Changes an edge that was loaded, if it is there.
    pub(crate) fn change_found(
        &mut self,
        key: &EdgeKey,
        change: impl FnOnce(&mut EdgeState) -> Effect,
    ) {
        let Some(touched) = self.changes.edges.get_mut(key).map(|it| &mut it.record) else {
            return;
        };
        let Some(mut record) = touched.now().cloned() else {
            return;
        };
        let effect = change(&mut record.state);
        let to = record.to.clone();
        if effect.changed {
            touched.set(Some(record));
        }
        self.note_conflict(key, &to, effect.conflict);
    }

    fn note_conflict(&mut self, key: &EdgeKey, to: &MemoryId, conflict: Option<Conflict>) {
        self.conflicts
            .extend(conflict.map(|conflict| ConflictRecord {
                sequence: self.state.sequence,
                edge: key.clone(),
                to: to.clone(),
                conflict,
            }));
    }

    /// Whether the edge is there with another target of the same hash.
    pub(crate) fn collides(
        &mut self,
        from: &MemoryId,
        edge: &OutEdge,
    ) -> Result<bool, StorageError> {
        self.collides_at(&EdgeKey::of(from, &edge.to, &edge.relation), &edge.to)
    }

    pub(crate) fn collides_at(
        &mut self,
        key: &EdgeKey,
        to: &MemoryId,
    ) -> Result<bool, StorageError> {
        let found = self.load_edge(key)?.now();
        Ok(found.is_some_and(|record| record.to != *to))
    }

    pub(crate) fn load_edge(
        &mut self,
        key: &EdgeKey,
    ) -> Result<&mut Touched<EdgeRecord>, StorageError> {
        Ok(&mut self.touch_edge(key)?.record)
    }

    pub(crate) fn touch_edge(&mut self, key: &EdgeKey) -> Result<&mut TouchedEdge, StorageError> {
        self.changes.edges.get_or_load(key, || {
            let stored = (self.edges_ahead).get(self.reader, &keys::edge(self.partition, key))?;
            Ok(read::decode_stored_edge(stored.as_deref())?.into())
        })
    }

    /// Edges out of a memory that storage holds or this command has touched.
    pub fn out_edges(&self, from: MemoryHash) -> Result<Vec<EdgeKey>, StorageError> {
        let least = Relation::new("\0").map(|relation| EdgeKey {
            from,
            to: MemoryHash([0; 16]),
            relation,
        });
        let touched = least
            .into_iter()
            .flat_map(|it| self.changes.edges.keys_from(it));
        let mut found = Vec::from_iter(touched.take_while(|key| key.from == from).cloned());
        if let Some(stored) = self.out_edges_ahead.get(&from) {
            found.extend_from_slice(stored);
        } else {
            for key in read::out_edges(self.reader, self.partition, from) {
                found.push(key?);
            }
        }
        // It merges the two ascending runs.
        found.sort();
        found.dedup();
        Ok(found)
    }

    fn source_removals(
        &mut self,
        from: MemoryHash,
    ) -> Result<Option<&SourceRemovals>, StorageError> {
        if !self.removals.contains_key(&from) {
            let key = keys::source_removals(self.partition, from);
            let found = read::source_removals(self.reader, self.partition, from)?;
            let touched = found.map_or_else(Touched::absent, |record| {
                let digest = digest::of_record(&key, &keys::encode(&record), &[]);
                Touched::found(record, digest)
            });
            self.removals.insert(from, touched);
        }
        Ok(self.removals.get(&from).and_then(Touched::now))
    }

    fn set_source_removals(&mut self, from: MemoryHash, waiting: SourceRemovals) {
        if let Some(touched) = self.removals.get_mut(&from) {
            touched.set((!waiting.0.is_empty()).then_some(waiting));
        }
    }

    pub(crate) fn write_edges(&mut self) {
        let mut reversed: Vec<(&EdgeKey, bool)> = Vec::new();
        for (key, edge) in self.changes.edges.iter().filter(|it| it.1.is_changed()) {
            let (touched, properties) = (&edge.record, &edge.properties);
            let now = touched.now().filter(|record| !record.state.is_empty());
            let forward = keys::edge(self.partition, key);
            match edges::encode_record(now, properties.now(), edge.inherited()) {
                Some(mut value) => {
                    // A large batch would take fresh pages for the unused room.
                    value.shrink_to_fit();
                    self.batch.put(Family::Edges, forward, value);
                }
                None if touched.existed() || properties.existed() => {
                    self.batch.delete(Family::Edges, forward);
                }
                None => {}
            }
            if properties.is_changed() {
                let [before, after] = [properties.before(), properties.now()]
                    .map(|it| digest::of_properties(self.partition, key, it));
                replace(&mut self.state.edge_digest, before, after);
            }
            // Properties without evidence keep the reverse key, by which a purge of the target finds them.
            let exists = now.is_some() || properties.now().is_some();
            if self.changes_reverse_key(edge, [now.is_some(), exists]) {
                reversed.push((key, exists));
            }
            if !touched.is_changed() {
                continue;
            }
            let records = [touched.before(), now];
            let [before, after] =
                records.map(|it| it.map_or(0, |it| edges::digest(key, &it.state)));
            let [was_live, is_live] =
                records.map(|it| it.is_some_and(|it| has_evidence(&it.state)));
            count(&mut self.state.edges, was_live, is_live);
            let [was_folded, is_folded] =
                records.map(|it| it.is_some_and(|it| it.state.base().is_some()));
            count(&mut self.state.folded_edges, was_folded, is_folded);
            replace(&mut self.state.edge_digest, before, after);
        }
        // The store inserts ascending keys faster.
        reversed.sort_by_key(|it| it.0.to);
        for (key, is_present) in reversed {
            let key = keys::reverse_edge(self.partition, key);
            match is_present {
                true => self.batch.put(Family::Edges, key, keys::encode(&())),
                false => self.batch.delete(Family::Edges, key),
            }
        }
    }

    /// A branch stores the reverse key of every edge that it writes, because a purge in its parent erases an inherited one.
    /// Old entries write it only where their release did, since they must find the same edges on every replica.
    fn changes_reverse_key(&self, edge: &TouchedEdge, [has_state, exists]: [bool; 2]) -> bool {
        let record = &edge.record;
        if self.history.settings.fork.is_none() {
            return exists != (record.existed() || edge.properties.existed());
        }
        let is_revived = Rule::RevivedReverseKeys.holds_in(self.release)
            && record.before().is_some_and(|it| !has_evidence(&it.state));
        Rule::PurgedProperties.holds_in(self.release)
            || record.is_changed() && (record.existed() != has_state || is_revived)
    }

    pub(crate) fn write_removals(&mut self) {
        for (from, touched) in std::mem::take(&mut self.removals) {
            if !touched.is_changed() {
                continue;
            }
            let key = keys::source_removals(self.partition, from);
            let mut after = 0;
            match touched.now() {
                Some(record) => {
                    let value = keys::encode(record);
                    after = digest::of_record(&key, &value, &[]);
                    self.batch.put(Family::Edges, key, value);
                }
                None => self.batch.delete(Family::Edges, key),
            }
            replace(&mut self.state.edge_digest, touched.digest(), after);
        }
    }
}

/// Whether the log holds evidence for the edge, and not only removals that wait.
pub fn has_evidence(state: &EdgeState) -> bool {
    state.contributions().next().is_some() || state.base().is_some()
}

impl SourceRemovals {
    /// Whether a change under this dot is removed by one of the waiting contexts.
    pub fn covers(&self, dot: &Dot) -> bool {
        self.0.iter().any(|context| context.covers(dot))
    }
}
