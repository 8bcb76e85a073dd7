//! The records that hold the properties of edges: how a command changes them and a view reads them.

use super::step::{Step, replace};
use crate::command::EdgeChange;
use crate::edges::Properties;
use crate::keys;
use crate::partition::changes::Touched;
use crate::partition::reads::view::{FoundEdge, PartitionView, ReadError};
use crate::partition::records::{digest, read};
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::types::{EdgeContext, EdgeKey, Values};

/// What a branch inherits is in its parent's digest.
pub(in crate::partition) fn digest_of(key: &[u8], record: &Properties) -> u128 {
    digest_of_encoded(key, record, &keys::encode(record))
}

fn digest_of_encoded(key: &[u8], record: &Properties, encoded: &[u8]) -> u128 {
    match record.is_inherited() {
        true => 0,
        false => digest::of_record(key, encoded, &[]),
    }
}

impl Step<'_> {
    /// The properties of an edge as this command has left them so far.
    pub fn properties(&mut self, edge: &EdgeKey) -> Result<Properties, StorageError> {
        let touched = self.touch_properties(edge)?;
        Ok(touched.now().cloned().unwrap_or_default())
    }

    pub fn change_properties(
        &mut self,
        edge: &EdgeKey,
        change: impl FnOnce(&mut Properties),
    ) -> Result<(), StorageError> {
        let touched = self.touch_properties(edge)?;
        let mut properties = touched.take().unwrap_or_default();
        change(&mut properties);
        touched.set((!properties.is_empty()).then_some(properties));
        Ok(())
    }

    /// What a removal of the edge does to its properties.
    pub fn remove_properties(
        &mut self,
        edge: &EdgeKey,
        context: &EdgeContext,
    ) -> Result<(), StorageError> {
        if planted!("removal-keeps-properties") {
            return Ok(());
        }
        self.change_properties(edge, |properties| properties.remove_seen(context))
    }

    fn touch_properties(
        &mut self,
        edge: &EdgeKey,
    ) -> Result<&mut Touched<Properties>, StorageError> {
        use std::collections::btree_map::Entry;
        let vacant = match self.changes.edge_properties.entry(edge.clone()) {
            Entry::Occupied(touched) => return Ok(touched.into_mut()),
            Entry::Vacant(vacant) => vacant,
        };
        let key = keys::edge_properties(self.partition, edge);
        let found = |record: Properties| {
            let digest = digest_of(&key, &record);
            Touched::found(record, digest)
        };
        Ok(vacant
            .insert(read::edge_properties(self.reader, &key)?.map_or_else(Touched::absent, found)))
    }

    pub fn write_edge_properties(&mut self) {
        for (edge, touched) in &self.changes.edge_properties {
            if !touched.is_changed() {
                continue;
            }
            let key = keys::edge_properties(self.partition, edge);
            let mut after = 0;
            match touched.now() {
                Some(record) => {
                    let encoded = keys::encode(record);
                    after = digest_of_encoded(&key, record, &encoded);
                    self.batch.put(Family::Edges, key, encoded);
                }
                None => self.batch.delete(Family::Edges, key),
            }
            replace(&mut self.state.edge_digest, touched.digest(), after);
        }
    }
}

impl PartitionView {
    /// The properties of an edge that this view has shown.
    ///
    /// # Errors
    /// When storage cannot be read.
    pub fn edge_properties(&self, edge: &FoundEdge) -> Result<Values, ReadError> {
        let key = EdgeKey::of(&edge.from, &edge.to, &edge.relation);
        Ok(self.properties_of(&key)?)
    }

    /// What the log has, without what removals in the overlay have seen.
    pub(in crate::partition) fn properties_of(
        &self,
        edge: &EdgeKey,
    ) -> Result<Values, StorageError> {
        let key = keys::edge_properties(self.partition, edge);
        let mut properties = read::edge_properties(&*self.reader, &key)?.unwrap_or_default();
        for delta in self.overlay.of_edge(edge) {
            if let EdgeChange::Remove { context } = &delta.change {
                properties.remove_seen(context);
            }
        }
        Ok(properties.into_values())
    }
}
