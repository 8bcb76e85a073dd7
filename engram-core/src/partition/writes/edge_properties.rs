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
    pub(crate) fn change_properties(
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

    pub(crate) fn touch_properties(
        &mut self,
        edge: &EdgeKey,
    ) -> Result<&mut Touched<Properties>, StorageError> {
        self.changes.edge_properties.get_or_load(edge, || {
            let key = keys::edge_properties(self.partition, edge);
            let Some(stored) = self.properties_ahead.get(self.reader, &key)? else {
                return Ok(Touched::absent());
            };
            let record = read::decode_properties(&stored)?;
            let digest = digest_of_encoded(&key, &record, &stored);
            Ok(Touched::found(record, digest))
        })
    }

    pub(crate) fn write_edge_properties(&mut self) {
        for (edge, touched) in self.changes.edge_properties.iter() {
            if !touched.is_changed() {
                continue;
            }
            let key = keys::edge_properties(self.partition, edge);
            let mut after = 0;
            match touched.now() {
                Some(record) => {
                    let mut encoded = keys::encode(record);
                    encoded.shrink_to_fit();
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
        Ok(self.visible_properties(edge, read::edge_properties(&*self.reader, &key)?))
    }

    /// As [`Self::properties_of`], for ascending edges.
    pub(in crate::partition) fn properties_of_all(
        &self,
        edges: &[&EdgeKey],
    ) -> Result<Vec<Values>, StorageError> {
        let keys = Vec::from_iter(
            edges
                .iter()
                .map(|it| keys::edge_properties(self.partition, it)),
        );
        let stored = self.reader.get_sorted(Family::Edges, &keys)?;
        let all = edges.iter().zip(stored).map(|(edge, bytes)| {
            let logged = bytes.map(|it| read::decode_properties(&it)).transpose()?;
            Ok(self.visible_properties(edge, logged))
        });
        all.collect()
    }

    fn visible_properties(&self, edge: &EdgeKey, logged: Option<Properties>) -> Values {
        let mut properties = logged.unwrap_or_default();
        for delta in self.overlay.of_edge(edge) {
            if let EdgeChange::Remove { context } = &delta.change {
                properties.remove_seen(context);
            }
        }
        properties.into_values()
    }
}
