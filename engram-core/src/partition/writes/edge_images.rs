//! Edges as history and sync know them: sums of evidence, with properties.

use serde::{Serialize, Serializer};

use super::step::Step;
use crate::command::EvidenceSums;
use crate::edges::{EdgeRecord, EdgeState, FoldMark, Properties};
use crate::history::EdgeImage;
use crate::partition::changes::{ChangedEdge, TouchedEdge};
use crate::storage::StorageError;
use crate::types::{EdgeKey, MemoryId, Release, Values};

/// An [`EdgeImage`] that borrows from the command's records, and has the same encoding.
#[derive(Serialize)]
pub struct ImageRef<'a> {
    to: &'a MemoryId,
    evidence: EvidenceSums,
    #[serde(serialize_with = "serialize_values")]
    properties: Option<&'a Properties>,
}

fn serialize_values<S: Serializer>(
    properties: &Option<&Properties>,
    to: S,
) -> Result<S::Ok, S::Error> {
    to.collect_map(properties.unwrap_or(&Properties::default()).iter())
}

impl<'a> ImageRef<'a> {
    fn of(record: Option<&'a EdgeRecord>, properties: Option<&'a Properties>) -> Option<Self> {
        Some(Self {
            evidence: record?.state.value().sums()?,
            to: &record?.to,
            properties,
        })
    }

    fn into_image(self) -> EdgeImage {
        EdgeImage {
            to: self.to.clone(),
            evidence: self.evidence,
            properties: self.properties.cloned().unwrap_or_default().into_values(),
        }
    }
}

impl ChangedEdge<ImageRef<'_>> {
    /// Whether readers see a change.
    pub fn is_visible(&self, release: Release) -> bool {
        let (Some(before), Some(after)) = (&self.before, &self.after) else {
            return self.before.is_some() || self.after.is_some();
        };
        let none = Properties::default();
        let [old, new] = [before, after].map(|it| it.properties.unwrap_or(&none));
        self.has_lost_evidence
            || (before.to, before.evidence) != (after.to, after.evidence)
            || !old.has_values_of(new, release)
    }
}

impl Step<'_> {
    /// What the command has done to an edge so far.
    pub(crate) fn changed_edge(&mut self, key: &EdgeKey) -> Result<ChangedEdge, StorageError> {
        let change = self.borrow_changed_edge(key)?;
        Ok(ChangedEdge {
            before: change.before.map(ImageRef::into_image),
            after: change.after.map(ImageRef::into_image),
            has_lost_evidence: change.has_lost_evidence,
        })
    }

    /// The edge as the command has left it so far.
    pub fn edge(&mut self, key: &EdgeKey) -> Result<Option<EdgeImage>, StorageError> {
        Ok(self
            .borrow_changed_edge(key)?
            .after
            .map(ImageRef::into_image))
    }

    fn borrow_changed_edge(
        &mut self,
        key: &EdgeKey,
    ) -> Result<ChangedEdge<ImageRef<'_>>, StorageError> {
        self.load_edge(key)?;
        Ok(self.images(key, &self.changes.edges[key]))
    }

    pub(crate) fn images<'r>(
        &self,
        key: &EdgeKey,
        edge: &'r TouchedEdge,
    ) -> ChangedEdge<ImageRef<'r>> {
        let (record, properties) = (&edge.record, &edge.properties);
        let has_lost = (record.before().zip(record.now()))
            .is_some_and(|(stored, now)| now.state.has_lost_any_of(&stored.state));
        ChangedEdge {
            before: ImageRef::of(record.before(), properties.before()),
            after: ImageRef::of(record.now(), properties.now()),
            has_lost_evidence: has_lost || self.changes.resets.contains(key),
        }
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
            touched.record.edit(EdgeRecord { to, state }, |record| {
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
