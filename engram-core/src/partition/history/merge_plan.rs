//! Reads what a merge would do, a page at a time, without changing anything.

use serde::{Deserialize, Serialize};

use super::feed::PAGE_BYTES;
use super::merger::{EdgeDecision, Merger};
use super::timeline::Timeline;
use crate::history::{
    EdgeConflict, HistoryError, MemoryConflict, MemoryImage, MergeSpec, Position, Side, Subject,
};
use crate::partition::Partition;
use crate::partition::records::history::Entry;
use crate::planted;
use crate::storage::StorageError;
use crate::types::{EdgeKey, MemoryHash, MemoryId, Sequence, values_bytes};

/// Entries of the change log that one page looks at.
const ENTRIES_PER_PAGE_MAX: planted::Limit = planted::limit(1_024, 5);

/// An association to which one side has added evidence.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AddedEdge {
    pub key: EdgeKey,
    pub from: Option<MemoryId>,
    pub to: MemoryId,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlanPage {
    /// Of the target.
    pub sequence: Sequence,
    pub written: Vec<MemoryHash>,
    pub forgotten: Vec<MemoryHash>,
    pub changed_edges: u64,
    pub added_edges: Vec<AddedEdge>,
    #[serde(skip)]
    pub conflicts: Vec<MemoryConflict>,
    #[serde(skip)]
    pub edge_conflicts: Vec<EdgeConflict>,
    pub next: Option<Position>,
}

/// What a page of a merge would add to its target, and take away.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct MergeGrowth {
    pub created: u64,
    pub forgotten: u64,
    /// The memories and edges that it writes, and the bytes of their ids and values.
    pub records: usize,
    pub bytes: usize,
    /// Each change of a record in a scope: the id of the memory or of the edge's source, by how much it changes the
    /// number of memories, and its bytes.
    pub in_scopes: Vec<(MemoryId, i8, usize)>,
    pub next: Option<Position>,
}

impl MergeGrowth {
    fn note(&mut self, id: Option<&MemoryId>, memories: i8, bytes: usize) {
        let id = id.filter(|id| crate::scope::split_id(id.as_str()).0.is_some());
        (self.in_scopes).extend(id.map(|id| (id.clone(), memories, bytes)));
    }
}

impl Partition {
    /// As [`Self::plan_merge`], for a quota.
    ///
    /// # Errors
    /// As [`Self::plan_merge`].
    pub fn merge_growth(
        &self,
        spec: &MergeSpec,
        from: Position,
    ) -> Result<MergeGrowth, HistoryError> {
        let merger = Merger::open(&self.store.view(), self.id, spec)?;
        let (ours, mut page) = (&merger.ours, MergeGrowth::default());
        for (count, logged) in merger.changes(from).enumerate() {
            let logged = logged?;
            if count == ENTRIES_PER_PAGE_MAX.get() || page.bytes >= PAGE_BYTES {
                page.next = Some(logged.position());
                break;
            }
            let bytes = match merger.due(&logged)? {
                Some(Subject::Memory(hash)) => match merger.memory(*hash)?.write {
                    Some(Some(image)) => {
                        let is_new = ours.memory(*hash, ours.sequence)?.is_none();
                        page.created += u64::from(is_new);
                        page.note(Some(&image.memory.id), is_new.into(), image.bytes());
                        image.bytes()
                    }
                    Some(None) => {
                        page.forgotten += 1;
                        page.note(ours.any_id(*hash)?.as_ref(), -1, 0);
                        continue;
                    }
                    None => continue,
                },
                Some(Subject::Edge(key)) => match merger.edge(key)? {
                    EdgeDecision::Write(write) if write.added.is_some() => {
                        let bytes = write.to.as_str().len() + values_bytes(&write.properties);
                        page.note(write.from.as_ref(), 0, bytes);
                        bytes
                    }
                    _ => continue,
                },
                None => continue,
            };
            (page.records, page.bytes) = (page.records + 1, page.bytes + bytes);
        }
        Ok(page)
    }

    /// What the source's changes from a position on would do to this partition.
    ///
    /// # Errors
    /// When the source is not related, or history is missing.
    pub fn plan_merge(&self, spec: &MergeSpec, from: Position) -> Result<PlanPage, HistoryError> {
        let merger = Merger::open(&self.store.view(), self.id, spec)?;
        let (mut page, mut bytes) = (PlanPage::default(), 0);
        page.sequence = merger.ours.sequence;
        for (count, logged) in merger.changes(from).enumerate() {
            let logged = logged?;
            if count == ENTRIES_PER_PAGE_MAX.get() || bytes >= PAGE_BYTES {
                page.next = Some(logged.position());
                break;
            }
            match merger.due(&logged)? {
                Some(Subject::Memory(hash)) => {
                    let decision = merger.memory(*hash)?;
                    match decision.write.filter(|_| !decision.is_schema) {
                        Some(Some(_)) => {
                            page.written.push(*hash);
                            // Those that the source has changed are counted at their changes.
                            for (key, _) in merger.revived_edges(*hash)? {
                                let (edge, theirs) = (Subject::Edge(key), &merger.theirs);
                                let change =
                                    theirs.last_change(&edge, merger.after, merger.until)?;
                                page.changed_edges += u64::from(change.is_none());
                            }
                        }
                        Some(None) => page.forgotten.push(*hash),
                        None => {}
                    }
                    if let Some(conflict) = decision.conflict {
                        let images = [&conflict.base, &conflict.ours.image, &conflict.theirs.image];
                        bytes += images
                            .into_iter()
                            .flatten()
                            .map(MemoryImage::bytes)
                            .sum::<usize>();
                        page.conflicts.push(conflict);
                    }
                }
                Some(Subject::Edge(key)) => {
                    let (decision, conflict) = merger.edge_with_conflict(key)?;
                    let sides = conflict.iter().flat_map(|it| &it.sides).flatten();
                    bytes += sides.map(|it| values_bytes(&it.properties)).sum::<usize>();
                    page.edge_conflicts.extend(conflict);
                    if let EdgeDecision::Write(write) = decision {
                        page.changed_edges += 1;
                        page.added_edges.extend(write.is_theirs.then(|| AddedEdge {
                            key: key.clone(),
                            from: write.from,
                            to: write.to,
                        }));
                    }
                }
                None => {}
            }
        }
        Ok(page)
    }

    /// The conflicts that a merge has resolved, with the sides as they were planned. The merge has
    /// replaced their base, so `fields` says only whether the content was among them.
    ///
    /// # Errors
    /// As [`Self::plan_merge`].
    pub fn resolved_conflicts(
        &self,
        spec: &MergeSpec,
        from: Position,
    ) -> Result<PlanPage, HistoryError> {
        let merger = Merger::open(&self.store.view(), self.id, spec)?;
        let (mut page, mut bytes) = (PlanPage::default(), 0);
        let Some(fork) = merger.fork else {
            return Ok(page);
        };
        let (target, source) = (&merger.ours, &merger.theirs);
        let changes = target.log(from.max(Position::after(spec.planned_at)), target.sequence);
        for (count, logged) in changes.enumerate() {
            let logged = logged?;
            if count == ENTRIES_PER_PAGE_MAX.get() || bytes >= PAGE_BYTES {
                page.next = Some(logged.position());
                break;
            }
            let hash = match logged.entry {
                Entry::Conflict {
                    hash,
                    is_resolved: true,
                    ..
                } if logged.origin == merger.origin() => hash,
                _ => continue,
            };
            let ours = Merger::side(target, hash, spec.planned_at)?;
            let theirs = Merger::side(source, hash, merger.until)?;
            // A side that has not changed the content has one that the other side had too.
            let is_over_content =
                !had_content(target, &theirs, target.common_point(fork), spec.planned_at)?
                    && !had_content(source, &ours, source.common_point(fork), merger.until)?;
            let images = ours.image.iter().chain(&theirs.image);
            bytes += images.map(MemoryImage::bytes).sum::<usize>();
            page.conflicts.push(MemoryConflict {
                hash,
                fields: Vec::from_iter(is_over_content.then(|| "content".to_owned())),
                is_resolved: true,
                base: None,
                ours,
                theirs,
            });
        }
        Ok(page)
    }

    /// The memories that this partition has forgotten since the fork, and the associations that it has
    /// given other properties, or evidence that the source has not seen.
    ///
    /// # Errors
    /// As [`Self::plan_merge`].
    pub fn own_changes(&self, spec: &MergeSpec, from: Position) -> Result<PlanPage, HistoryError> {
        let merger = Merger::open(&self.store.view(), self.id, spec)?;
        let (ours, mut page) = (&merger.ours, PlanPage::default());
        let Some(fork) = merger.fork else {
            return Ok(page);
        };
        let changes = ours.log(from.max(Position::after(fork.at)), ours.sequence);
        for (count, logged) in changes.enumerate() {
            let logged = logged?;
            if count == ENTRIES_PER_PAGE_MAX.get() {
                page.next = Some(logged.position());
                break;
            }
            let Some(subject) = ours.own_subject(&logged) else {
                continue;
            };
            match subject {
                _ if ours
                    .last_change(subject, logged.sequence, ours.sequence)?
                    .is_some() => {}
                Subject::Memory(hash) if ours.record(*hash, ours.sequence)?.is_none() => {
                    page.forgotten.push(*hash);
                }
                Subject::Edge(key)
                    if merger.our_evidence(fork, key)?.added.is_some()
                        || has_new_properties(ours, key, fork.at)? =>
                {
                    let from = ours.source_id(key, fork.at)?;
                    let edge = ours.edge(key, ours.sequence)?;
                    let key = key.clone();
                    page.added_edges.extend(edge.map(|edge| AddedEdge {
                        key,
                        from,
                        to: edge.to,
                    }));
                }
                _ => {}
            }
        }
        Ok(page)
    }
}

fn has_new_properties(
    side: &Timeline,
    key: &EdgeKey,
    since: Sequence,
) -> Result<bool, StorageError> {
    let both = side.edge(key, since)?.zip(side.edge(key, side.sequence)?);
    Ok(both.is_some_and(|(then, now)| then.properties != now.properties))
}

/// Whether the memory had the content of the `other` side at any point from `since` to `at`. True if
/// that side has none.
fn had_content(
    timeline: &Timeline,
    other: &Side,
    since: Sequence,
    mut at: Sequence,
) -> Result<bool, StorageError> {
    let Some(MemoryImage { memory, .. }) = &other.image else {
        return Ok(true);
    };
    let hash = memory.id.hash();
    loop {
        let record = timeline.record(hash, at)?;
        if record.is_some_and(|it| it.memory.content == memory.content) {
            return Ok(true);
        }
        match timeline.last_change(&Subject::Memory(hash), since, at)? {
            Some(change) => at = Sequence(change.0 - 1),
            None => return Ok(false),
        }
    }
}
