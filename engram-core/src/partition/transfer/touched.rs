//! The records that a span of the log has touched, as a backup would keep them at its end (ADR 0072).
//!
//! Unlike a diff, this includes a record that ends as it began: a backup that was taken inside the span may differ there.

use std::collections::BTreeSet;

use super::backup::{BackupKey, restore_op};
use crate::command::{Op, RestoreEdge};
use crate::history::{HistoryError, MemoryImage, Position, Subject};
use crate::partition::Partition;
use crate::partition::history::timeline::Timeline;
use crate::partition::records::read;
use crate::planted;
use crate::storage::StorageError;
use crate::types::{EdgeKey, Embedding, Sequence};

/// Entries of the change log that one page looks at.
const ENTRIES_PER_PAGE_MAX: planted::Limit = planted::limit(4_096, 5);

impl Partition {
    /// Visits each record with the operation that restores it, or `None` if it is gone. The page ends soon after `visit`
    /// answers false. Returns where the next one begins.
    ///
    /// # Errors
    /// When the history of the span is not kept.
    pub fn touched_records(
        &self,
        (after, until): (Sequence, Sequence),
        from: Position,
        visit: &mut dyn FnMut(BackupKey, Option<Op>) -> bool,
    ) -> Result<Option<Position>, HistoryError> {
        let timeline = Timeline::open(&self.store.view(), self.id)?;
        timeline.check(after).and(timeline.check(until))?;
        let (mut seen, mut has_room) = (BTreeSet::new(), true);
        for (count, logged) in (timeline.log(from.max(Position::after(after)), until)).enumerate() {
            let logged = logged?;
            if count == ENTRIES_PER_PAGE_MAX.get() || !has_room {
                return Ok(Some(logged.position()));
            }
            let mut visit_edge = |key: EdgeKey| {
                let op = edge_op(&timeline, &key, (after, until))?;
                Ok::<_, StorageError>(visit(BackupKey::Edge(key), op))
            };
            match timeline
                .own_subject(&logged)
                .filter(|it| seen.insert(Subject::clone(it)))
            {
                Some(Subject::Edge(key)) => has_room = visit_edge(key.clone())?,
                Some(Subject::Memory(hash)) => {
                    let image = timeline.memory(*hash, until)?;
                    // A backup has left out the edges of a memory that did not exist yet.
                    if image.is_some() && timeline.record(*hash, after)?.is_none() {
                        for key in read::out_edges(&timeline.past(after), self.id, *hash) {
                            visit_edge(key?)?;
                        }
                    }
                    let op = image.map(memory_op).transpose()?;
                    has_room = visit(BackupKey::Memory(*hash), op);
                }
                None => {}
            }
        }
        Ok(None)
    }
}

fn memory_op(image: MemoryImage) -> Result<Op, StorageError> {
    let embedding = image.embedding.map(Embedding::from_log).transpose();
    let embedding = embedding.map_err(|error| StorageError::Corrupt {
        what: format!("the embedding of memory {}", image.memory.id),
        reason: error.to_string(),
    })?;
    Ok(restore_op(image.memory, embedding, image.text))
}

fn edge_op(
    timeline: &Timeline,
    key: &EdgeKey,
    (after, until): (Sequence, Sequence),
) -> Result<Option<Op>, StorageError> {
    let Some(image) = timeline.edge(key, until)? else {
        return Ok(None);
    };
    let from = match timeline.source_id(key, after)? {
        None => timeline.any_id(key.from)?,
        known => known,
    };
    Ok(from.map(|from| {
        let edge = RestoreEdge {
            from,
            to: image.to,
            relation: key.relation.clone(),
            evidence: image.evidence,
        };
        match image.properties.is_empty() {
            true => Op::RestoreEdge(edge),
            false => Op::RestoreEdgeWithProperties(edge, image.properties),
        }
    }))
}
