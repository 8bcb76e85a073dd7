//! What differs between two revisions of one family of branches. Only the changes since their common
//! ancestor are read.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::feed::PAGE_BYTES;
use super::timeline::Timeline;
use crate::history::{Difference, HistoryError, MemoryImage, Position, Revision, Subject};
use crate::partition::Partition;
use crate::planted;
use crate::storage::{Reader, StorageError};
use crate::types::{EdgeKey, MemoryId, Sequence};

/// Entries of the change log that one page looks at.
const ENTRIES_PER_PAGE_MAX: planted::Limit = planted::limit(1_024, 5);

/// Where the next page of a diff begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiffPlace {
    span: usize,
    position: Position,
}

#[derive(Clone, Debug, Default, PartialEq)]
#[non_exhaustive]
pub struct DiffPage {
    pub differences: Vec<Difference>,
    pub next: Option<DiffPlace>,
}

/// Changes of one partition.
struct Span {
    timeline: Timeline,
    after: Sequence,
    until: Sequence,
}

/// A revision, and its ancestors at the forks.
fn ancestry(store: &Arc<dyn Reader>, revision: Revision) -> Result<Vec<Span>, HistoryError> {
    let (mut spans, mut next) = (Vec::new(), Some(revision));
    while let Some((partition, until)) = next {
        let timeline = Timeline::open(store, partition)?;
        timeline.check(until)?;
        next = timeline.settings.fork.map(|fork| (fork.parent, fork.at));
        let after = timeline.settings.floor;
        spans.push(Span {
            timeline,
            after,
            until,
        });
    }
    Ok(spans)
}

/// All changes that lie between two revisions.
fn between(mut one: Vec<Span>, mut other: Vec<Span>) -> Result<Vec<Span>, HistoryError> {
    let mut common = None;
    while let (Some(left), Some(right)) = (one.last(), other.last())
        && left.timeline.partition == right.timeline.partition
    {
        common = one.pop().zip(other.pop());
    }
    let (left, right) = common.ok_or(HistoryError::Unrelated)?;
    one.append(&mut other);
    one.push(Span {
        after: left.until.min(right.until),
        until: left.until.max(right.until),
        timeline: left.timeline,
    });
    Ok(one)
}

impl Partition {
    /// A page of the differences between two revisions whose partitions are in this one's group.
    ///
    /// # Errors
    /// When a revision is not kept, or they are not related.
    pub fn diff(
        &self,
        base: Revision,
        target: Revision,
        from: DiffPlace,
    ) -> Result<DiffPage, HistoryError> {
        let store = self.store.view();
        let (one, other) = (ancestry(&store, base)?, ancestry(&store, target)?);
        let sides = [
            (one[0].timeline.clone(), base.1),
            (other[0].timeline.clone(), target.1),
        ];
        let spans = between(one, other)?;
        let (mut page, mut count, mut bytes) = (DiffPage::default(), 0, 0);
        for (number, span) in spans.iter().enumerate().skip(from.span) {
            let resumed = if number == from.span {
                from.position
            } else {
                Position::default()
            };
            for logged in span
                .timeline
                .log(resumed.max(Position::after(span.after)), span.until)
            {
                let logged = logged?;
                if count == ENTRIES_PER_PAGE_MAX.get() || bytes >= PAGE_BYTES {
                    let position = logged.position();
                    page.next = Some(DiffPlace {
                        span: number,
                        position,
                    });
                    return Ok(page);
                }
                count += 1;
                if let Some(subject) = span.timeline.own_subject(&logged)
                    && is_last(subject, logged.sequence, &spans[number..])?
                    && let Some(difference) = compare(subject, &sides, span)?
                {
                    bytes += difference.bytes();
                    page.differences.push(difference);
                }
            }
        }
        Ok(page)
    }
}

/// A subject is reported at its last change, so that no page has to know the others.
fn is_last(subject: &Subject, sequence: Sequence, spans: &[Span]) -> Result<bool, StorageError> {
    for (number, span) in spans.iter().enumerate() {
        let after = if number == 0 { sequence } else { span.after };
        if after < span.until && (span.timeline.last_change(subject, after, span.until)?).is_some()
        {
            return Ok(false);
        }
    }
    Ok(true)
}

fn compare(
    subject: &Subject,
    sides: &[(Timeline, Sequence); 2],
    span: &Span,
) -> Result<Option<Difference>, StorageError> {
    match subject {
        Subject::Memory(hash) => {
            let [base, target] = sides.each_ref().map(|(side, at)| side.memory(*hash, *at));
            let (base, target) = (base?, target?);
            let differs = !MemoryImage::are_same(base.as_ref(), target.as_ref());
            Ok(differs.then_some(Difference::Memory { base, target }))
        }
        Subject::Edge(key) => {
            let [base, target] = sides.each_ref().map(|(side, at)| side.edge(key, *at));
            let (base, target) = (base?, target?);
            if base == target {
                return Ok(None);
            }
            let mut from = span.timeline.source_id(key, span.after)?;
            for (side, _) in sides {
                from = from.map_or_else(|| side.any_id(key.from), |from| Ok(Some(from)))?;
            }
            // Without a source that was ever a memory, no reader has seen the edge.
            let key = key.clone();
            Ok(from.map(|from| Difference::Edge {
                key,
                from,
                base,
                target,
            }))
        }
    }
}

impl Timeline {
    /// The id of an edge's source, as a change after a command named it.
    pub(crate) fn source_id(
        &self,
        key: &EdgeKey,
        after: Sequence,
    ) -> Result<Option<MemoryId>, StorageError> {
        for undo in self.edge_undos(key, after, self.sequence) {
            if let Some(from) = undo?.1.from {
                return Ok(Some(from));
            }
        }
        Ok(None)
    }
}
