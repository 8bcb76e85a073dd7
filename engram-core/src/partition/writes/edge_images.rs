//! Edges as history and sync know them: sums of evidence, with properties.

use super::step::Step;
use crate::command::EvidenceSums;
use crate::edges::{EdgeRecord, EdgeState, FoldMark, Properties};
use crate::history::EdgeImage;
use crate::keys;
use crate::partition::changes::ChangedEdge;
use crate::partition::records::read;
use crate::storage::StorageError;
use crate::types::{EdgeKey, MemoryId, Values};

impl Step<'_> {
    /// What the command has done to an edge so far.
    pub fn changed_edge(&mut self, key: &EdgeKey) -> Result<ChangedEdge, StorageError> {
        let before = self.edge_before(key)?;
        let touched = &self.changes.edges[key];

        let has_lost = (touched.before().zip(touched.now()))
            .is_some_and(|(stored, now)| now.state.has_lost_any_of(&stored.state));
        Ok(ChangedEdge {
            after: self.edge_after(key, before.as_ref()),
            before,
            has_lost_evidence: has_lost || self.changes.resets.contains(key),
        })
    }

    /// The edge as the command has left it so far.
    pub fn edge(&mut self, key: &EdgeKey) -> Result<Option<EdgeImage>, StorageError> {
        let before = self.edge_before(key)?;
        Ok(self.edge_after(key, before.as_ref()))
    }

    fn edge_before(&mut self, key: &EdgeKey) -> Result<Option<EdgeImage>, StorageError> {
        self.load_edge(key)?;
        let stored = self.changes.edges[key].before();
        let Some((evidence, to)) =
            stored.and_then(|it| Some((it.state.value().sums()?, it.to.clone())))
        else {
            return Ok(None);
        };
        let properties = match self.changes.edge_properties.get(key) {
            Some(touched) => touched.before().cloned(),
            None => {
                read::edge_properties(self.reader, &keys::edge_properties(self.partition, key))?
            }
        };
        Ok(Some(EdgeImage {
            to,
            evidence,
            properties: properties.unwrap_or_default().into_values(),
        }))
    }

    fn edge_after(&self, key: &EdgeKey, before: Option<&EdgeImage>) -> Option<EdgeImage> {
        let record = self.changes.edge_now(key)?;
        let properties = match self.changes.edge_properties.get(key) {
            Some(touched) => touched.now().cloned().map(Properties::into_values),
            None => before.map(|before| before.properties.clone()),
        };
        Some(EdgeImage {
            evidence: record.state.value().sums()?,
            to: record.to.clone(),
            properties: properties.unwrap_or_default(),
        })
    }

    /// Adds evidence of a branch or a device to an edge, and replaces its properties.
    pub fn add_sums(
        &mut self,
        key: &EdgeKey,
        to: MemoryId,
        added: Option<EvidenceSums>,
        values: &Values,
    ) -> Result<(), StorageError> {
        self.load_edge(key)?;
        let mark = FoldMark {
            partition: self.partition,
            sequence: self.sequence(),
        };
        if let (Some(added), Some(touched)) = (added, self.changes.edges.get_mut(key)) {
            let state = EdgeState::default();
            touched.edit(EdgeRecord { to, state }, |record| {
                record.state.add_sums(mark, &added);
                true
            });
        }
        self.change_properties(key, |properties| {
            *properties = Properties::default();
            properties.set(mark.sequence, values);
        })
    }
}
