//! A device's conflicts over associations. [`EdgeBase`] says how they arise.
//!
//! What must hold: while a conflict is open, the device shows its own side of what is contested, and no pending operation
//! has that side. A resolution is an ordinary change of the hub's side.

use std::collections::BTreeSet;

use super::deferred::is_deferred;
use super::receive::replayed;
use super::records::{
    EdgeConflictRecord, EdgeRecord, Queued, Role, Room, Settings, decode, missing, stored,
};
use super::syncing::Syncing;
use crate::device_sync::{
    Conflict, Contested, DeviceId, EdgeBase, MemoryState, SharedEdge, Tick, Version,
};
use crate::history::{EdgeConflict, EdgeImage, Policy, Subject};
use crate::keys::device_sync as keys;
use crate::migrate::Rule;
use crate::partition::changes::ChangedEdge;
use crate::partition::records::read;
use crate::storage::{Family, Reader, StorageError};
use crate::types::{EdgeKey, Hlc, MemoryHash, PartitionId, values_bytes};

impl EdgeConflictRecord {
    fn between(&self, ours: Option<EdgeImage>, theirs: Option<EdgeImage>) -> EdgeConflict {
        EdgeConflict {
            key: self.key.clone(),
            from: self.from.clone(),
            fields: Vec::new(),
            is_resolved: false,
            sides: [None, ours, theirs],
            writers: [None; 2],
        }
    }
}

impl Syncing<'_, '_> {
    /// The base of a device's change of an edge. A purge has none, so it wins.
    pub fn base_of(
        &self,
        record: &EdgeRecord,
        images: (Option<&EdgeImage>, Option<&EdgeImage>),
        has_lost_evidence: bool,
    ) -> Option<EdgeBase> {
        let (key, changes) = (&record.shared.key, &self.step.changes);
        if !Rule::EdgeBases.holds_in(self.step.release)
            || self.settings.role == Role::Hub
            || changes.purges(key.from)
            || changes.purges(key.to)
            || changes.purged.contains(&Subject::Edge(key.clone()))
        {
            return None;
        }
        let was_shared = record.shared.image().is_some();
        // It follows a removal that the hub will get later, or never.
        let is_created_again = was_shared && images.0.is_none();
        EdgeBase::between(images, has_lost_evidence, was_shared).filter(|_| !is_created_again)
    }

    fn edge_conflict_key(&self, key: &EdgeKey) -> Vec<u8> {
        keys::edge_conflict(self.partition, keys::edge_hash(key))
    }

    pub fn edge_conflict(
        &mut self,
        key: &EdgeKey,
    ) -> Result<Option<EdgeConflictRecord>, StorageError> {
        match self.settings.conflicts {
            0 => Ok(None),
            _ => self.get(self.edge_conflict_key(key)),
        }
    }

    /// Says whether one was open.
    pub fn close_edge_conflict(&mut self, key: &EdgeKey) -> Result<bool, StorageError> {
        if self.edge_conflict(key)?.is_none() {
            return Ok(false);
        }
        self.settings.conflicts -= 1;
        self.delete(self.edge_conflict_key(key)).map(|()| true)
    }

    /// Compares the pending operations with a state of the hub, before that state is received.
    pub fn find_edge_conflict(
        &mut self,
        shared: &SharedEdge,
        acknowledged: Tick,
    ) -> Result<(), StorageError> {
        let key = &shared.key;
        let Some(mut record) = self.get::<EdgeRecord>(keys::edge(self.partition, key))? else {
            return Ok(());
        };
        let mut ops = self.pending_ops(&record)?;
        ops.retain(|op| !is_deferred(op));
        let Some(tick) = ops
            .iter()
            .rfind(|op| op.base.is_some())
            .map(|op| op.id.tick)
        else {
            return Ok(());
        };
        // A later state was compared when it came.
        if shared.tick < record.shared.tick || shared.is_outside && shared.image().is_none() {
            return Ok(());
        }
        let Some((mut contested, refused)) = shared.contest(&ops, acknowledged) else {
            return Ok(());
        };
        let named = ops.iter().find_map(|op| op.addition.as_ref()?.from.clone());
        let from = named.or_else(|| shared.source().cloned());
        for mut op in ops {
            if refused.contains(&op.id.tick) {
                self.dequeue_op(&mut record, op.id.tick)?;
            } else if let Contested::Properties(names) = &contested {
                op.spare(names);
                let queued = keys::queued(self.partition, op.id.tick);
                self.put(queued, &Queued::Op(Box::new(op)))?;
            }
        }
        self.put(keys::edge(self.partition, key), &record)?;
        match (
            self.edge_conflict(key)?.map(|it| it.contested),
            &mut contested,
        ) {
            (None, _) => self.settings.conflicts += 1,
            (Some(Contested::Properties(old)), Contested::Properties(new)) => new.extend(old),
            (Some(_), contested) => *contested = Contested::Existence,
        }
        let conflict = EdgeConflictRecord {
            key: key.clone(),
            from,
            contested,
            tick,
        };
        self.put(self.edge_conflict_key(key), &conflict)
    }

    /// Writes an edge apart from what is contested, and ends the conflict once the sides agree. Says whether the edge changed.
    pub fn show_contested(
        &mut self,
        mut view: SharedEdge,
        mut conflict: EdgeConflictRecord,
    ) -> Result<bool, StorageError> {
        let key = self.edge_conflict_key(&view.key);
        let (ours, theirs) = match (self.step.edge(&view.key)?, view.image()) {
            (Some(ours), Some(theirs)) => (ours.properties, theirs.properties),
            (None, None) => return self.close_edge_conflict(&view.key).map(|_| false),
            _ => {
                conflict.contested = Contested::Existence;
                return self.put(key, &conflict).map(|()| false);
            }
        };
        let mut names = match conflict.contested {
            Contested::Properties(names) => names,
            Contested::Existence => ours.keys().chain(theirs.keys()).cloned().collect(),
        };
        names.retain(|name| ours.get(name) != theirs.get(name));
        for name in &names {
            view.overlay(name, ours.get(name));
        }
        if names.is_empty() {
            self.close_edge_conflict(&view.key)?;
        } else {
            conflict.contested = Contested::Properties(names);
            self.put(key, &conflict)?;
        }
        self.write_edge(&view)
    }

    /// `None` unless the edge has a conflict that the policy decides. Says whether the edge changed.
    pub fn resolve_edge(
        &mut self,
        key: &EdgeKey,
        policy: &Policy,
    ) -> Result<Option<bool>, StorageError> {
        let Some(conflict) = self.edge_conflict(key)? else {
            return Ok(None);
        };
        let record = self.record_in_conflict(key)?;
        let theirs_is_newer = record.shared.tick_of(&conflict.contested) > conflict.tick;
        let ops = self.pending_ops(&record)?;
        let theirs = replayed(record.shared, ops).image();
        let mut edge = conflict.between(self.step.edge(key)?, theirs);
        let properties = edge.merge(false, theirs_is_newer, policy);
        if !edge.is_resolved {
            return Ok(None);
        }
        self.close_edge_conflict(key)?;
        let [_, ours, theirs] = edge.sides;
        let after = properties.zip(theirs.clone().or(ours));
        let change = ChangedEdge {
            has_lost_evidence: after.is_none(),
            before: theirs,
            after: after.map(|(properties, it)| EdgeImage { properties, ..it }),
        };
        (self.step.changes.sources).extend(conflict.from.map(|id| (key.from, id)));
        self.track_edge(key, change, self.own_client())?;
        let shared = self.record_in_conflict(key)?.shared;
        self.receive_edge(&shared, 0).map(Some)
    }

    fn record_in_conflict(&mut self, key: &EdgeKey) -> Result<EdgeRecord, StorageError> {
        let record = self.get(keys::edge(self.partition, key))?;
        record.ok_or_else(|| missing("the edge of a conflict"))
    }

    /// Erases the hub's side of the edges of purged memories that the device had removed already.
    pub fn purge_edge_conflicts(
        &mut self,
        purged: &BTreeSet<MemoryHash>,
    ) -> Result<(), StorageError> {
        if purged.is_empty() || self.settings.conflicts == 0 {
            return Ok(());
        }
        let (reader, range) = (
            self.step.reader,
            keys::conflicts_after(self.partition, None),
        );
        for entry in read::range(reader, Family::Edges, &range) {
            let (key, value) = entry?;
            if !keys::is_edge_conflict(&key) {
                continue;
            }
            let key = decode::<EdgeConflictRecord>(&value)?.key;
            let is_purged = purged.contains(&key.from) || purged.contains(&key.to);
            if is_purged && self.close_edge_conflict(&key)? {
                let (mut record, stream) = (self.record_in_conflict(&key)?, self.own_stream());
                self.queue_edge(&mut record, stream, (true, None), None)?;
                self.step.purge();
            }
        }
        Ok(())
    }
}

/// A stored conflict as a device lists it.
pub fn listed_edge_conflict(
    reader: &dyn Reader,
    id: PartitionId,
    value: &[u8],
    room: &mut Room,
) -> Result<Conflict, StorageError> {
    let conflict: EdgeConflictRecord = decode(value)?;
    let record: Option<EdgeRecord> = stored(reader, &keys::edge(id, &conflict.key))?;
    let shared = record
        .ok_or_else(|| missing("the edge of a conflict"))?
        .shared;
    let ours = read::edge_image(reader, id, &conflict.key)?;
    room.take(shared.bytes() + ours.as_ref().map_or(0, |it| values_bytes(&it.properties)));
    let mut edge = conflict.between(ours, shared.image());
    edge.merge(false, false, &Policy::default());
    if let Contested::Properties(names) = &conflict.contested {
        // The other differences are pending changes.
        let is_contested = |(_, name): (&str, &str)| names.contains(name);
        (edge.fields).retain(|it| it.split_once('.').is_none_or(is_contested));
    }
    let settings: Settings = stored(reader, &keys::settings(id))?.unwrap_or_default();
    let Role::Device { id: device, .. } = settings.role else {
        return Err(missing("the device of a conflict"));
    };
    let state = |device: DeviceId, tick: Tick| MemoryState {
        hash: keys::edge_hash(&conflict.key),
        slot: shared.slot,
        version: Version {
            device,
            millis: Hlc(tick).millis(),
            ..Version::default()
        },
        image: None,
        is_outside: false,
    };
    Ok(Conflict {
        fields: edge.fields.clone(),
        ours: state(device, conflict.tick),
        theirs: state(DeviceId::HUB, shared.tick_of(&conflict.contested)),
        edge: Some(edge),
    })
}
