//! A device applies what the hub has told it: acknowledgements, and the hub's states.

use std::borrow::Cow;

use super::deferred::is_deferred;
use super::records::{
    ConflictRecord, EdgeConflictRecord, EdgeRecord, Room, Unsynced, VersionRecord, decode, missing,
};
use super::syncing::Syncing;
use super::tracking::{derivation, has_same_body};
use crate::derivation::Derivation;
use crate::device_sync::{
    Ancestor, EdgeOp, Image, MemoryState, Receive, Received, Reconciled, SharedEdge, Tick, Verdict,
    Version, VersionVector, judge, reconcile,
};
use crate::history::{MemoryImage, Policy};
use crate::keys::device_sync as keys;
use crate::migrate::Rule;
use crate::partition::records::read;
use crate::storage::{Family, StorageError};
use crate::transaction::is_schema;
use crate::types::MemoryHash;

/// The hub's version of a memory, with its whole image.
struct Theirs {
    hash: MemoryHash,
    version: Version,
    image: Option<MemoryImage>,
    is_outside: bool,
}

impl Syncing<'_, '_> {
    pub fn receive(&mut self, receive: &Receive) -> Result<Received, StorageError> {
        let mut received = Received::default();
        for (hash, _, vector) in &receive.accepted {
            self.acknowledge(*hash, vector)?;
        }
        for (hash, _) in &receive.wanted {
            let record = self.get::<VersionRecord>(keys::memory(self.partition, *hash))?;
            if let Some(mut record) = record
                && let Some(unsynced) = &mut record.unsynced
            {
                unsynced.has_new_body = true;
                self.requeue(*hash, record)?;
            }
        }
        for state in &receive.memories {
            self.receive_memory(state, &receive.policy, &mut received)?;
        }
        for (shared, acknowledged) in &receive.edges {
            self.find_edge_conflict(shared, *acknowledged)?;
            let has_changed = self.receive_edge(shared, *acknowledged)?;
            let resolved = self.resolve_edge(&shared.key, &receive.policy)?;
            received.edges += u64::from(has_changed || resolved == Some(true));
            received.resolved += u64::from(resolved.is_some());
        }
        self.skip_acknowledged()?;
        Ok(received)
    }

    fn acknowledge(
        &mut self,
        hash: MemoryHash,
        vector: &VersionVector,
    ) -> Result<(), StorageError> {
        let key = keys::memory(self.partition, hash);
        let Some(mut record) = self.get::<VersionRecord>(key.clone())? else {
            return Ok(());
        };
        match &mut record.unsynced {
            Some(unsynced) if unsynced.is_in_conflict || !vector.covers(&unsynced.awaited) => {
                return Ok(());
            }
            Some(_) if record.version.vector == *vector => {
                record.unsynced = None;
                self.dequeue(&mut record)?;
                self.release_deferred(hash)?;
                self.restore_out_edges(hash, &mut record)?;
            }
            // It was changed again while the push was on its way.
            Some(unsynced)
                if !unsynced.base.covers(vector) && record.version.vector.covers(vector) =>
            {
                unsynced.base = vector.clone();
                (unsynced.image, unsynced.is_unknown) = (None, true);
            }
            _ => return Ok(()),
        }
        self.put(key, &record)
    }

    fn receive_memory(
        &mut self,
        state: &MemoryState,
        policy: &Policy,
        received: &mut Received,
    ) -> Result<(), StorageError> {
        let hash = state.hash;
        // Also of a memory that the device never had it keeps the version, or a late page could bring an older one.
        let record = self.get::<VersionRecord>(keys::memory(self.partition, hash))?;
        let mut record = record.unwrap_or_else(|| {
            let first = Version {
                purged_millis: state.version.purged_millis,
                ..Version::default()
            };
            VersionRecord::new(state.slot, first)
        });
        // Only its slot ties a tombstone to the partition that has the memory.
        if state.image.is_none() && state.slot != record.slot {
            return Ok(());
        }
        let known = (record.unsynced.as_ref()).map_or(&record.version.vector, |it| &it.base);
        let crosses = record.is_outside != state.is_outside && state.version.vector.covers(known);
        if known.covers(&state.version.vector) && !(crosses && record.unsynced.is_none()) {
            return Ok(());
        }
        if (record.unsynced.iter()).any(|it| !state.version.vector.covers(&it.awaited)) {
            return Ok(());
        }
        if let Some(unsynced) = &mut record.unsynced
            && state.is_outside
            && state.image.is_none()
            && !matches!(
                judge(&record.version, &unsynced.base, &state.version),
                Verdict::Unchanged | Verdict::Stale
            )
        {
            // The next push brings the hub's version whole.
            unsynced.awaited = state.version.vector.clone();
            self.close_conflict(hash, &mut record)?;
            return self.requeue(hash, record);
        }
        let ours = self.image(hash)?;
        let image = match state.image.clone().map(|it| it.completed(ours.as_ref())) {
            Some(None) => {
                received.incomplete.push((hash, state.slot));
                return Ok(());
            }
            image => image.flatten(),
        };
        let theirs = Theirs {
            hash,
            version: state.version.clone(),
            image,
            is_outside: state.is_outside,
        };
        self.meet(record, (ours.as_ref(), theirs), policy, received)
    }

    /// Brings the device's version together with one of the hub that it has not seen.
    fn meet(
        &mut self,
        mut record: VersionRecord,
        (ours, theirs): (Option<&MemoryImage>, Theirs),
        policy: &Policy,
        received: &mut Received,
    ) -> Result<(), StorageError> {
        let hash = theirs.hash;
        let open = self.conflict(hash, &record)?;
        if let Some(conflict) = &open
            && !theirs
                .version
                .vector
                .covers(&conflict.theirs.version.vector)
        {
            return Ok(());
        }
        self.close_conflict(hash, &mut record)?;
        self.restore_out_edges(hash, &mut record)?;
        let is_purged = theirs.version.purged_millis > record.version.purged_millis;
        if is_purged {
            self.erase(hash, record.slot);
        }
        let own = (&record.version, record.unsynced.as_ref());
        self.follow_erasure(hash, own, &theirs.version)?;
        let Some(mut unsynced) = record.unsynced.take() else {
            return self.adopt(record, (ours, theirs), received);
        };
        match judge(&record.version, &unsynced.base, &theirs.version) {
            Verdict::Unchanged | Verdict::Stale => {
                self.release_deferred(hash)?;
                return self.adopt(record, (ours, theirs), received);
            }
            // The hub has an earlier change of this device, whose acknowledgement was lost.
            Verdict::Accept | Verdict::NeedsBody => {
                record.unsynced = Some(based_on(&record.version, theirs, true));
                return self.requeue(hash, record);
            }
            Verdict::Conflict => {}
        }
        // The hub has changed a version that this device has purged since, so its version must not stay in history.
        if record.version.erased_before() > theirs.version.erased_before()
            && unsynced.may_begin_before(record.version.erased_before())
            && let Some(changed) = &theirs.image
        {
            record
                .version
                .erase_before(changed.memory.updated.millis() + 1);
        }
        let base = unsynced.image.clone().map(|image| image.into_memory());
        let shares_changes =
            (record.version.vector).shares_changes(&theirs.version.vector, &unsynced.base);
        let ancestor = match unsynced.is_unknown || shares_changes {
            true => Ancestor::Unknown,
            false => Ancestor::Known(base.as_ref()),
        };
        let sides = (
            (&record.version, ours),
            (&theirs.version, theirs.image.as_ref()),
        );
        let is_name = |it: &MemoryImage| {
            self.is_derived(it) && derivation(&it.memory) == Some(Derivation::Name)
        };
        let mut policy = Cow::Borrowed(policy);
        let image = ours.or(theirs.image.as_ref());
        // Without the common version, a definition that one side has dropped looks like one that the other has created.
        // Only a person may then choose a side. A standing rule keeps the definitions of both, so no constraint is lost.
        let is_unclear = Rule::SchemaAncestors.holds_in(self.step.release)
            && matches!(ancestor, Ancestor::Unknown)
            && (open.is_some() || policy.rules.is_empty());
        if Rule::SchemaMerges.holds_in(self.step.release)
            && !is_unclear
            && image.is_some_and(|it| is_schema(&it.memory))
        {
            policy.to_mut().combine_schemas();
        }
        let reconciled = match reconcile(hash, ancestor, sides, &policy) {
            // The device keeps no base of a name that it no longer uses. The hub has used it anew.
            Reconciled::Open(_) if ours.is_none() && theirs.image.as_ref().is_some_and(is_name) => {
                Reconciled::Merged {
                    image: theirs.image.clone(),
                    was_conflict: false,
                }
            }
            reconciled => reconciled,
        };
        let exists = (ours.is_some(), theirs.image.is_some());
        let is_contested = matches!(ancestor, Ancestor::Known(Some(_)))
            && record.version.purged_millis == theirs.version.purged_millis;
        self.decide_deferred(hash, (exists, is_contested), &reconciled)?;
        match reconciled {
            Reconciled::Merged {
                image,
                was_conflict,
            } => {
                *if was_conflict {
                    &mut received.resolved
                } else {
                    &mut received.merged
                } += 1;
                self.store_merged(record, image, (ours, theirs), received)
            }
            Reconciled::Open(fields) => {
                if is_purged {
                    (unsynced.image, unsynced.is_unknown) = (None, true);
                }
                unsynced.drop_base_before(theirs.version.erased_before());
                unsynced.is_in_conflict = true;
                record.unsynced = Some(unsynced);
                self.open_conflict(record, theirs, fields)
            }
        }
    }

    /// Takes the hub's version as it is.
    fn adopt(
        &mut self,
        mut record: VersionRecord,
        (ours, theirs): (Option<&MemoryImage>, Theirs),
        received: &mut Received,
    ) -> Result<(), StorageError> {
        let (hash, is_outside) = (theirs.hash, theirs.is_outside);
        let image = theirs.image.filter(|_| !is_outside);
        let is_purged = theirs.version.purged_millis > record.version.purged_millis;
        received.memories += u64::from(!MemoryImage::are_same(ours, image.as_ref()));
        if is_outside {
            self.evict_out_edges(hash)?;
        } else if image.is_none() {
            self.follow_lost_source(hash)?;
            if is_purged {
                self.remove_out_edges(hash)?;
            }
        }
        self.write_memory(hash, image)?;
        self.dequeue(&mut record)?;
        (record.version, record.is_outside) = (theirs.version, is_outside);
        self.put(keys::memory(self.partition, hash), &record)
    }

    /// Stores the result of a merge as a change that includes both versions.
    fn store_merged(
        &mut self,
        mut record: VersionRecord,
        mut image: Option<MemoryImage>,
        (ours, theirs): (Option<&MemoryImage>, Theirs),
        received: &mut Received,
    ) -> Result<(), StorageError> {
        let has_purge_to_push = record.version.purged_millis > theirs.version.purged_millis
            || record.version.erased_before() > theirs.version.erased_before();
        if MemoryImage::are_same(image.as_ref(), theirs.image.as_ref()) && !has_purge_to_push {
            return self.adopt(record, (ours, theirs), received);
        }
        let hash = theirs.hash;
        if let Some(image) = &mut image {
            let times = ours
                .iter()
                .copied()
                .chain(&theirs.image)
                .map(|it| it.memory.updated);
            image.memory.updated = times.max().unwrap_or(image.memory.updated);
        }
        received.memories += u64::from(!MemoryImage::are_same(ours, image.as_ref()));
        let has_new_body = !has_same_body(image.as_ref(), theirs.image.as_ref());
        let drops_base = image.is_none() && theirs.image.iter().any(|it| self.is_derived(it));
        self.write_memory(hash, image)?;
        record.version.join(&theirs.version);
        let mut unsynced = based_on(&record.version, theirs, has_new_body);
        if drops_base {
            (unsynced.image, unsynced.is_unknown) = (None, true);
        }
        record.unsynced = Some(unsynced);
        let millis = record.version.millis;
        self.queue_memory(hash, record, millis)
    }

    fn conflict(
        &mut self,
        hash: MemoryHash,
        record: &VersionRecord,
    ) -> Result<Option<ConflictRecord>, StorageError> {
        match record.unsynced.as_ref().is_some_and(|it| it.is_in_conflict) {
            true => self.get(keys::conflict(self.partition, hash)),
            false => Ok(None),
        }
    }

    fn open_conflict(
        &mut self,
        mut record: VersionRecord,
        theirs: Theirs,
        fields: Vec<String>,
    ) -> Result<(), StorageError> {
        let hash = theirs.hash;
        let theirs = MemoryState {
            hash,
            slot: record.slot,
            version: theirs.version,
            image: theirs.image.map(Image::of),
            is_outside: theirs.is_outside,
        };
        self.settings.conflicts += 1;
        self.put(
            keys::conflict(self.partition, hash),
            &ConflictRecord { fields, theirs },
        )?;
        self.dequeue(&mut record)?;
        self.put(keys::memory(self.partition, hash), &record)
    }

    pub fn close_conflict(
        &mut self,
        hash: MemoryHash,
        record: &mut VersionRecord,
    ) -> Result<(), StorageError> {
        if let Some(unsynced) = &mut record.unsynced
            && std::mem::take(&mut unsynced.is_in_conflict)
        {
            self.settings.conflicts -= 1;
            self.delete(keys::conflict(self.partition, hash))?;
        }
        Ok(())
    }

    /// Returns the conflicts that it decided, and the memory behind which the next page begins.
    pub fn resolve(
        &mut self,
        policy: &Policy,
        after: Option<MemoryHash>,
    ) -> Result<(u64, Option<MemoryHash>), StorageError> {
        let (mut open, mut room, mut last) = (self.settings.conflicts, Room::of_share(1), None);
        let (reader, range) = (
            self.step.reader,
            keys::conflicts_after(self.partition, after),
        );
        for entry in read::range(reader, Family::Edges, &range) {
            if room.is_full() {
                return Ok((open - self.settings.conflicts, last));
            }
            let (key, value) = entry?;
            if keys::is_edge_conflict(&key) {
                let edge = decode::<EdgeConflictRecord>(&value)?.key;
                self.resolve_edge(&edge, policy)?;
                room.take(value.len());
                last = Some(keys::edge_hash(&edge));
                continue;
            }
            let state = decode::<ConflictRecord>(&value)?.theirs;
            room.take(state.bytes());
            last = Some(state.hash);
            if policy.rules.is_empty() && !policy.by_memory.contains_key(&state.hash) {
                continue;
            }
            let record = self.get(keys::memory(self.partition, state.hash))?;
            let mut record = record.ok_or_else(|| missing("the version of a conflict"))?;
            if !(state.image.iter()).all(|image| image.fits(&self.step.state.config)) {
                // The model has changed since. The next push brings the hub's version with its new embedding.
                self.close_conflict(state.hash, &mut record)?;
                self.requeue(state.hash, record)?;
                open -= 1;
                continue;
            }
            let ours = self.image(state.hash)?;
            let theirs = Theirs {
                hash: state.hash,
                version: state.version,
                image: state.image.map(Image::into_memory),
                is_outside: state.is_outside,
            };
            self.meet(
                record,
                (ours.as_ref(), theirs),
                policy,
                &mut Received::default(),
            )?;
        }
        Ok((open - self.settings.conflicts, None))
    }

    /// Replays the pending operations over the hub's state. Says whether the edge changed.
    pub fn receive_edge(
        &mut self,
        shared: &SharedEdge,
        acknowledged: Tick,
    ) -> Result<bool, StorageError> {
        let key = keys::edge(self.partition, &shared.key);
        self.track_held_edge(&shared.key, Some(shared.slot))?;
        let record = self.get::<EdgeRecord>(key.clone())?;
        let mut record = record.unwrap_or_else(|| EdgeRecord::new(shared.clone()));
        let mut ops = self.pending_ops(&record)?;
        for op in ops.extract_if(.., |op| op.id.tick <= acknowledged && !is_deferred(op)) {
            self.dequeue_op(&mut record, op.id.tick)?;
        }
        // A conflict keeps the hub's side, also outside the filter.
        let conflict = self.edge_conflict(&shared.key)?;
        let is_hidden = conflict.is_some() && shared.is_outside && shared.image().is_none();
        if shared.tick >= record.shared.tick && !is_hidden {
            record.shared = shared.clone();
            // The same state again must not bring back the ids that a pending removal has erased.
            let decided = ops.iter().filter(|op| !is_deferred(op));
            for seen in decided.filter_map(|op| op.evidence_removal()) {
                record.shared.change(Some(seen), None, (shared.tick, None));
            }
        }
        record.shared.is_outside &= conflict.is_none();
        if record.shared.is_outside {
            record.shared.clear();
        }
        self.put(key, &record)?;
        let view = replayed(record.shared, ops);
        match conflict {
            Some(conflict) => self.show_contested(view, conflict),
            None => self.write_edge(&view),
        }
    }

    /// Brings back the out-edges that an expiry has removed here. If the hub has removed them too, it says so.
    fn restore_out_edges(
        &mut self,
        hash: MemoryHash,
        record: &mut VersionRecord,
    ) -> Result<(), StorageError> {
        if std::mem::take(&mut record.has_expired) {
            for entry in read::range(
                self.step.reader,
                Family::Edges,
                &keys::out_edges(self.partition, hash),
            ) {
                self.receive_edge(&decode::<EdgeRecord>(&entry?.1)?.shared, 0)?;
            }
        }
        Ok(())
    }

    /// Removes the out-edges of a memory that has left the filter, but for those with pending operations.
    fn evict_out_edges(&mut self, hash: MemoryHash) -> Result<(), StorageError> {
        for key in self.step.out_edges(hash)? {
            let record: Option<EdgeRecord> = self.get(keys::edge(self.partition, &key))?;
            if let Some(mut record) = record {
                record.shared.is_outside = true;
                self.receive_edge(&record.shared, 0)?;
            }
        }
        Ok(())
    }
}

/// The hub's state of an edge with a device's pending operations.
pub fn replayed(mut view: SharedEdge, ops: Vec<EdgeOp>) -> SharedEdge {
    for mut op in ops {
        if let Some(seen) = op.evidence_removal() {
            view.change(Some(seen), None, (Tick::MAX, None));
        }
        // The hub may hold an unacknowledged observation as another device's copy.
        if view.has_evidence_of(&op)
            && let Some(addition) = &mut op.addition
        {
            addition.evidence = None;
        }
        view.apply(&op, Tick::MAX);
    }
    view
}

/// The base of a change that includes the hub's version. What the change has purged is not kept.
fn based_on(version: &Version, theirs: Theirs, has_new_body: bool) -> Unsynced {
    let is_unknown = version.purged_millis > theirs.version.purged_millis;
    let image = theirs.image.filter(|_| !is_unknown);
    let mut unsynced = Unsynced {
        base: theirs.version.vector,
        image: image.map(Image::of).map(Box::new),
        is_unknown,
        has_new_body,
        ..Unsynced::default()
    };
    unsynced.drop_base_before(version.erased_before());
    unsynced
}
