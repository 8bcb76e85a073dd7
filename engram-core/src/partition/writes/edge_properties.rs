//! The properties of edges: how a command changes them and a view reads them.

use super::step::Step;
use crate::command::EdgeChange;
use crate::edges::Properties;
use crate::keys;
use crate::partition::changes::Touched;
use crate::partition::reads::view::{FoundEdge, PartitionView, ReadError};
use crate::partition::records::read;
use crate::planted;
use crate::storage::{Family, StorageError};
use crate::types::{EdgeContext, EdgeKey, Values};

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
        Ok(&mut self.touch_edge(edge)?.properties)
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
        let stored = read::stored_edge(&*self.reader, self.partition, edge)?;
        Ok(self.visible_properties(edge, stored.properties))
    }

    /// As [`Self::properties_of`], for ascending edges.
    pub(in crate::partition) fn properties_of_all(
        &self,
        edges: &[&EdgeKey],
    ) -> Result<Vec<Values>, StorageError> {
        let keys = Vec::from_iter(edges.iter().map(|it| keys::edge(self.partition, it)));
        let stored = self.reader.get_sorted(Family::Edges, &keys)?;
        let all = edges.iter().zip(stored).map(|(edge, bytes)| {
            let logged = read::decode_stored_edge(bytes.as_deref())?.properties;
            Ok(self.visible_properties(edge, logged))
        });
        all.collect()
    }

    pub(in crate::partition) fn visible_properties(
        &self,
        edge: &EdgeKey,
        logged: Option<Properties>,
    ) -> Values {
        let mut properties = logged.unwrap_or_default();
        for delta in self.overlay.of_edge(edge) {
            if let EdgeChange::Remove { context } = &delta.change {
                properties.remove_seen(context);
            }
        }
        properties.into_values()
    }
}
