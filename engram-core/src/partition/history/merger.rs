//! Decides what a merge or a revert does to each subject. Planning and applying both ask here, the
//! latter with the target as it is at that moment.

use std::sync::Arc;

use super::merge_base::RestorePin;
use super::timeline::{Logged, Timeline};
use crate::command::EvidenceSums;
use crate::edges::check_properties;
use crate::history::{
    EdgeConflict, EdgeImage, Fork, HistoryError, MemoryConflict, MemoryImage, MergeKind, MergeSpec,
    Origin, OwnEvidence, Position, Side, Subject, merge_edge_properties, merge_memory,
};
use crate::keys;
use crate::migrate::Rule;
use crate::partition::records::history::MergedMark;
use crate::partition::records::read;
use crate::planted;
use crate::scope::Scope;
use crate::storage::{Family, Reader, StorageError};
use crate::transaction::is_schema;
use crate::types::{
    ClientId, EdgeKey, MemoryHash, MemoryId, PartitionId, Release, Sequence, Values,
};

pub struct Merger<'a> {
    pub spec: &'a MergeSpec,
    pub ours: Timeline,
    /// In a revert, the same as `ours`.
    pub theirs: Timeline,
    /// Their changes after this one and up to `until` are merged.
    pub after: Sequence,
    pub until: Sequence,
    /// Of whichever side is the branch; `None` in a revert.
    pub fork: Option<Fork>,
    /// The release whose rules decide.
    pub release: Release,
    /// Of a revert that concerns only one.
    scope: Option<Scope>,
}

#[derive(Default)]
pub struct MemoryDecision {
    /// `Some(None)` forgets the memory.
    pub write: Option<Option<MemoryImage>>,
    pub conflict: Option<MemoryConflict>,
    /// A schema is merged, but not counted as a memory.
    pub is_schema: bool,
}

fn has_schema(images: [Option<&MemoryImage>; 2]) -> bool {
    images.into_iter().flatten().any(|it| is_schema(&it.memory))
}

impl MemoryDecision {
    pub fn is_open(&self) -> bool {
        self.conflict.as_ref().is_some_and(|it| !it.is_resolved)
    }
}

pub enum EdgeDecision {
    Keep,
    /// It depends on an open conflict.
    Wait,
    Write(EdgeWrite),
}

pub struct EdgeWrite {
    pub from: Option<MemoryId>,
    pub to: MemoryId,
    /// The evidence that the target has is removed first.
    pub is_reset: bool,
    pub added: Option<EvidenceSums>,
    /// Some of `added` comes from the other side.
    pub is_theirs: bool,
    pub properties: Values,
}

/// The last merges of a subject in both directions.
struct Marks {
    into_ours: Option<MergedMark>,
    into_theirs: Option<MergedMark>,
}

impl<'a> Merger<'a> {
    pub fn open(
        store: &Arc<dyn Reader>,
        target: PartitionId,
        spec: &'a MergeSpec,
    ) -> Result<Self, HistoryError> {
        let ours = Timeline::open(store, target)?;
        let (theirs, after, until, fork) = match spec.kind {
            MergeKind::Revert { to, until } => (ours.clone(), to, until, None),
            MergeKind::From((source, until)) => {
                let theirs = Timeline::open(store, source)?;
                let forked =
                    |side: &Timeline, parent| side.settings.fork.filter(|it| it.parent == parent);
                let fork = forked(&theirs, target).or(forked(&ours, source));
                let fork = fork.ok_or(HistoryError::Unrelated)?;
                ours.check(fork.at)?;
                // A restore has kept nothing of the merges before the base.
                if (theirs.restore_pin(fork, RestorePin::Base)).is_some_and(|base| until < base) {
                    return Err(HistoryError::Expired);
                }
                let through = ours.settings.merged_through.get(&fork.pin);
                let after = through.copied().unwrap_or(theirs.common_point(fork));
                (theirs, after, until, Some(fork))
            }
        };
        theirs.check(after).and(theirs.check(until))?;
        Ok(Self {
            spec,
            ours,
            theirs,
            after,
            until,
            fork,
            release: Release::CURRENT,
            scope: spec.policy.scope(),
        })
    }

    pub fn origin(&self) -> Origin {
        self.fork
            .map_or(Origin::Revert, |fork| Origin::Merge(fork.pin))
    }

    /// Their changes from a position on.
    pub fn changes(
        &self,
        from: Position,
    ) -> impl Iterator<Item = Result<Logged, StorageError>> + '_ {
        self.theirs
            .log(from.max(Position::after(self.after)), self.until)
    }

    /// The subject of a change, if this is the change at which it is decided: its last one.
    pub fn due<'b>(&self, logged: &'b Logged) -> Result<Option<&'b Subject>, StorageError> {
        let Some(subject) = self.theirs.own_subject(logged) else {
            return Ok(None);
        };
        if !self.is_in_scope(subject)? {
            return Ok(None);
        }
        // A write that follows the start of a revert stays.
        let until = self.fork.map_or(self.ours.sequence, |_| self.until);
        let later = self.theirs.last_change(subject, logged.sequence, until)?;
        Ok(later.is_none().then_some(subject))
    }

    /// An association belongs to the scope of its source.
    fn is_in_scope(&self, subject: &Subject) -> Result<bool, StorageError> {
        let Some(scope) = &self.scope else {
            return Ok(true);
        };
        let id = match (self.ours.any_id(subject.home())?, subject) {
            (None, Subject::Edge(key)) => self.ours.source_id(key, self.after)?,
            (id, _) => id,
        };
        Ok(id.is_some_and(|it| scope.contains(it.as_str())))
    }

    fn marks(&self, fork: Fork, subject: &Subject) -> Result<Marks, StorageError> {
        let read = |side: &Timeline| {
            let key = keys::history::merged(side.partition, fork.pin, subject);
            read::record::<MergedMark>(&*side.reader, Family::Edges, &key, "a record of history")
        };
        Ok(Marks {
            into_ours: read(&self.ours)?.filter(|_| !planted!("merge-forgets-its-marks")),
            into_theirs: read(&self.theirs)?,
        })
    }

    /// The latest state of a subject that both sides have seen.
    fn base(&self, fork: Fork, marks: &Marks) -> (&Timeline, Sequence) {
        let back = marks.into_theirs.filter(|back| back.target <= self.until);
        match (marks.into_ours, back) {
            (Some(forth), Some(back)) if back.source >= forth.target => (&self.ours, back.source),
            (Some(forth), _) => (&self.theirs, forth.source),
            (None, Some(back)) => (&self.ours, back.source),
            (None, None) if fork.parent == self.ours.partition => {
                (&self.ours, self.ours.common_point(fork))
            }
            (None, None) => (&self.theirs, self.theirs.common_point(fork)),
        }
    }

    pub fn side(timeline: &Timeline, hash: MemoryHash, at: Sequence) -> Result<Side, StorageError> {
        let image = timeline.memory(hash, at)?;
        let last = timeline.last_change(&Subject::Memory(hash), timeline.settings.floor, at)?;
        let record = last
            .map(|last| timeline.log_record(last))
            .transpose()?
            .flatten();
        let updated = image.as_ref().map(|image| image.memory.updated.millis());
        Ok(Side {
            millis: updated
                .or(record.as_ref().map(|(_, it)| it.millis))
                .unwrap_or(0),
            writer: record.map(|(_, record)| record.writer),
            image,
        })
    }

    pub fn memory(&self, hash: MemoryHash) -> Result<MemoryDecision, StorageError> {
        let change = |ours: Option<&MemoryImage>, wanted: Option<MemoryImage>| {
            (!MemoryImage::are_same(ours, wanted.as_ref())).then_some(wanted)
        };
        let Some(fork) = self.fork else {
            let ours = self.ours.memory(hash, self.ours.sequence)?;
            let then = self.ours.memory(hash, self.after)?;
            return Ok(MemoryDecision {
                is_schema: has_schema([ours.as_ref(), then.as_ref()]),
                write: change(ours.as_ref(), then),
                conflict: None,
            });
        };
        let marks = self.marks(fork, &Subject::Memory(hash))?;
        if marks
            .into_ours
            .is_some_and(|mark| mark.source >= self.until)
        {
            return Ok(MemoryDecision::default());
        }
        let (side, at) = self.base(fork, &marks);
        let base = side.memory(hash, at)?;
        let ours = Self::side(&self.ours, hash, self.ours.sequence)?;
        let theirs = Self::side(&self.theirs, hash, self.until)?;
        let merged = merge_memory(hash, base.as_ref(), (&ours, &theirs), &self.spec.policy);
        Ok(MemoryDecision {
            is_schema: has_schema([ours.image.as_ref(), theirs.image.as_ref()]),
            write: change(ours.image.as_ref(), merged.image).filter(|_| merged.is_resolved),
            conflict: (!merged.conflicts.is_empty()).then_some(MemoryConflict {
                hash,
                fields: merged.conflicts,
                is_resolved: merged.is_resolved,
                base,
                ours,
                theirs,
            }),
        })
    }

    /// What a side did to an edge, apart from merging the other side's changes.
    fn own_evidence(
        &self,
        side: &Timeline,
        key: &EdgeKey,
        mut after: Sequence,
        until: Sequence,
    ) -> Result<OwnEvidence, StorageError> {
        let mut own = OwnEvidence::default();
        // A restore changes an edge by removing it and writing all its evidence again.
        let restored = self
            .fork
            .and_then(|fork| side.restore_pin(fork, RestorePin::End));
        if let Some(end) = restored
            .map(|end| end.min(until))
            .filter(|end| after < *end)
        {
            let [from, to] = [side.edge(key, after)?, side.edge(key, end)?];
            own.note(from.map(|it| it.evidence), to.map(|it| it.evidence), false);
            after = end;
        }
        let mut undos = side.edge_undos(key, after, until);
        let mut next = undos.next().transpose()?;
        while let Some((_, undo)) = next {
            next = undos.next().transpose()?;
            let after = match &next {
                Some((_, later)) => later.before.as_ref().map(|edge| edge.evidence),
                None => side.edge(key, until)?.map(|edge| edge.evidence),
            };
            if undo.origin != self.origin() {
                own.note(undo.before.map(|edge| edge.evidence), after, undo.is_reset);
            }
        }
        Ok(own)
    }

    /// What the target did to an edge that the source had not seen at `until`.
    pub(crate) fn our_evidence(
        &self,
        fork: Fork,
        key: &EdgeKey,
    ) -> Result<OwnEvidence, StorageError> {
        let back = self.marks(fork, &Subject::Edge(key.clone()))?.into_theirs;
        let seen = back
            .filter(|back| back.target <= self.until)
            .map_or(self.ours.common_point(fork), |back| back.source);
        self.own_evidence(&self.ours, key, seen, self.ours.sequence)
    }

    /// The out-edges that come back with a memory which the merge writes, if the target had forgotten it:
    /// the source's, with what the target has added since.
    pub(crate) fn revived_edges(
        &self,
        hash: MemoryHash,
    ) -> Result<Vec<(EdgeKey, EdgeWrite)>, StorageError> {
        let (ours, mut writes) = (&self.ours, Vec::new());
        let Some(fork) = self
            .fork
            .filter(|_| Rule::RevivedEdges.holds_in(self.release))
        else {
            return Ok(writes);
        };
        if ours.record(hash, ours.sequence)?.is_some()
            || (ours.last_change(&Subject::Memory(hash), fork.at, ours.sequence)?).is_none()
        {
            return Ok(writes);
        }
        let from = self.theirs.record(hash, self.until)?.map(|it| it.memory.id);
        let source = self.theirs.past(self.until);
        for key in read::out_edges(&source, self.theirs.partition, hash) {
            let key = key?;
            let last = ours.edge_undos(&key, fork.at, ours.sequence).last();
            let is_purged = last.transpose()?.is_some_and(|(_, undo)| undo.is_purge);
            let Some(theirs) = self.theirs.edge(&key, self.until)?.filter(|_| !is_purged) else {
                continue;
            };
            let held = ours.edge(&key, ours.sequence)?;
            let unseen = self.our_evidence(fork, &key)?.added;
            let write = EdgeWrite {
                from: from.clone(),
                to: theirs.to.clone(),
                is_reset: true,
                added: OwnEvidence::sum(Some(theirs.evidence), unseen.filter(|_| held.is_some())),
                is_theirs: true,
                properties: merged_properties([None, held, Some(theirs)]),
            };
            writes.push((key, write));
        }
        Ok(writes)
    }

    pub fn edge(&self, key: &EdgeKey) -> Result<EdgeDecision, StorageError> {
        Ok(self.edge_with_conflict(key)?.0)
    }

    pub(crate) fn edge_with_conflict(
        &self,
        key: &EdgeKey,
    ) -> Result<(EdgeDecision, Option<EdgeConflict>), StorageError> {
        let ours = self.ours.edge(key, self.ours.sequence)?;
        let from = self.theirs.source_id(key, self.after)?;
        let Some(fork) = self.fork else {
            let then = self.ours.edge(key, self.after)?;
            return Ok((reverted(from, ours.as_ref(), then), None));
        };
        let marks = self.marks(fork, &Subject::Edge(key.clone()))?;
        let merged = marks
            .into_ours
            .map_or(self.theirs.common_point(fork), |mark| mark.source);
        let (side, at) = self.base(fork, &marks);
        let mut edge = EdgeConflict {
            key: key.clone(),
            from,
            fields: Vec::new(),
            is_resolved: true,
            sides: [
                side.edge(key, at)?,
                ours,
                self.theirs.edge(key, self.until)?,
            ],
            writers: [None; 2],
        };
        let decision = self.by_evidence(fork, &edge, merged)?;
        if !Rule::EdgeBases.holds_in(self.release)
            || merged >= self.until
            || matches!(decision, EdgeDecision::Wait)
            || self.follows_source(&edge, merged)?
        {
            return Ok((decision, None));
        }
        let mut properties = edge.merge(true, false, &self.spec.policy);
        if !edge.fields.is_empty() {
            let ours = last_write(&self.ours, key, self.ours.sequence)?;
            let theirs = last_write(&self.theirs, key, self.until)?;
            edge.writers = [ours, theirs].map(|it| Some(it?.1));
            let is_newer = theirs.map(|it| it.0) > ours.map(|it| it.0);
            properties = edge.merge(true, is_newer, &self.spec.policy);
        }
        // Their change may have won against our removal in the other direction.
        let is_back = marks.into_theirs.is_some() && matches!(edge.sides, [None, None, _]);
        let decision = with_properties(decision, &edge, properties, is_back);
        Ok((decision, (!edge.fields.is_empty()).then_some(edge)))
    }

    /// Whether one side has forgotten the edge's source, and the merge of that memory decides the edge.
    fn follows_source(&self, edge: &EdgeConflict, merged: Sequence) -> Result<bool, StorageError> {
        let (source, [base, ours, theirs]) = (edge.key.from, &edge.sides);
        if base.is_none() || ours.is_some() == theirs.is_some() {
            return Ok(false);
        }
        let changed = (self.theirs).last_change(&Subject::Memory(source), merged, self.until)?;
        Ok(changed.is_some()
            && self.ours.record(source, self.ours.sequence)?.is_some() == ours.is_some()
            && self.theirs.record(source, self.until)?.is_some() == theirs.is_some()
            && (ours.is_none() || self.memory(source)?.write.is_none()))
    }

    /// Merges the evidence since the source's sequence `merged`, and the properties by the rules before release 0.5.
    fn by_evidence(
        &self,
        fork: Fork,
        edge: &EdgeConflict,
        merged: Sequence,
    ) -> Result<EdgeDecision, StorageError> {
        let (key, from) = (&edge.key, edge.from.clone());
        let [base, ours, theirs] = edge.sides.clone();
        let mut own = self.own_evidence(&self.theirs, key, merged, self.until)?;
        if own.is_reset && self.theirs.record(key.from, self.until)?.is_none() {
            // They forgot the source. If the merge keeps it, it keeps its out-edges too.
            let source = self.memory(key.from)?;
            if source.is_open() {
                return Ok(EdgeDecision::Wait);
            }
            let stays =
                source.write.is_none() && self.ours.record(key.from, self.ours.sequence)?.is_some();
            if stays
                && self
                    .theirs
                    .last_change(&Subject::Memory(key.from), merged, self.until)?
                    .is_some()
            {
                own.is_reset = false;
            }
        }
        let changes = own.added.is_some() || own.is_reset && ours.is_some();
        if !changes {
            return Ok(
                match Rule::EdgePropertyMerges.holds_in(self.release) && merged < self.until {
                    true => edited(from, &[base, ours, theirs]),
                    false => EdgeDecision::Keep,
                },
            );
        }
        let Some(to) = theirs.iter().chain(&ours).next().map(|it| it.to.clone()) else {
            return Ok(EdgeDecision::Keep);
        };
        // An edge that one side lacks, or that both have written anew, has no properties to compare with.
        let mut is_anew = ours.is_none() || theirs.is_none();
        let mut added = own.added;
        if own.is_reset {
            let unseen = self.our_evidence(fork, key)?;
            is_anew |= unseen.is_reset;
            if !unseen.is_reset {
                // What they have taken from us since their removal stays too.
                added = theirs.as_ref().map(|edge| edge.evidence);
            }
            added = OwnEvidence::sum(added, unseen.added.filter(|_| ours.is_some()));
        }
        let has_base = !is_anew || !Rule::FreshEdgeBases.holds_in(self.release);
        Ok(EdgeDecision::Write(EdgeWrite {
            from,
            to,
            is_reset: own.is_reset,
            added,
            is_theirs: own.added.is_some(),
            properties: match added {
                Some(_) => merged_properties([base.filter(|_| has_base), ours, theirs]),
                None => Values::new(),
            },
        }))
    }
}

/// When a side last changed an edge, and who did.
fn last_write(
    side: &Timeline,
    key: &EdgeKey,
    at: Sequence,
) -> Result<Option<(u64, ClientId)>, StorageError> {
    let last = side.last_change(&Subject::Edge(key.clone()), side.settings.floor, at)?;
    let record = last
        .map(|last| side.log_record(last))
        .transpose()?
        .flatten();
    Ok(record.map(|(_, it)| (it.millis, it.writer)))
}

/// Gives what the evidence has decided the merged properties. Between a change and a removal, one side wins whole.
fn with_properties(
    decision: EdgeDecision,
    edge: &EdgeConflict,
    properties: Option<Values>,
    is_back: bool,
) -> EdgeDecision {
    let ([_, ours, theirs], from) = (&edge.sides, edge.from.clone());
    match (decision, ours, properties) {
        _ if !edge.is_resolved => EdgeDecision::Wait,
        (EdgeDecision::Write(write), Some(_), Some(properties))
            if theirs.is_some() && write.added.is_some() =>
        {
            EdgeDecision::Write(EdgeWrite {
                properties,
                ..write
            })
        }
        (_, Some(ours), Some(properties)) if theirs.is_some() => replaced(from, ours, properties),
        (decision, ..) if edge.fields.is_empty() && !is_back => decision,
        (_, _, kept) if kept.is_some() == ours.is_some() => EdgeDecision::Keep,
        _ => match reverted(from, ours.as_ref(), theirs.clone()) {
            EdgeDecision::Write(write) => EdgeDecision::Write(EdgeWrite {
                is_theirs: theirs.is_some(),
                ..write
            }),
            unchanged => unchanged,
        },
    }
}

/// For an edge whose evidence the source has not changed. A transaction can still have changed its properties.
fn edited(from: Option<MemoryId>, sides: &[Option<EdgeImage>; 3]) -> EdgeDecision {
    let [Some(_), Some(ours), Some(_)] = sides else {
        return EdgeDecision::Keep;
    };
    replaced(from, ours, merged_properties(sides.clone()))
}

fn replaced(from: Option<MemoryId>, ours: &EdgeImage, properties: Values) -> EdgeDecision {
    if properties == ours.properties {
        return EdgeDecision::Keep;
    }
    EdgeDecision::Write(EdgeWrite {
        from,
        to: ours.to.clone(),
        is_reset: false,
        added: None,
        is_theirs: false,
        properties,
    })
}

fn reverted(
    from: Option<MemoryId>,
    now: Option<&EdgeImage>,
    then: Option<EdgeImage>,
) -> EdgeDecision {
    let to = then.as_ref().or(now).map(|edge| edge.to.clone());
    to.filter(|_| now != then.as_ref())
        .map_or(EdgeDecision::Keep, |to| {
            EdgeDecision::Write(EdgeWrite {
                from,
                to,
                is_reset: true,
                added: then.as_ref().map(|edge| edge.evidence),
                is_theirs: false,
                properties: then.map(|edge| edge.properties).unwrap_or_default(),
            })
        })
}

fn merged_properties([base, ours, theirs]: [Option<EdgeImage>; 3]) -> Values {
    let newest = |edge: &Option<EdgeImage>| edge.as_ref().map(|edge| edge.evidence.newest);
    let theirs_is_newer = newest(&theirs) > newest(&ours);
    let [base, ours, theirs] =
        [base, ours, theirs].map(|edge| edge.map(|it| it.properties).unwrap_or_default());
    let merged = merge_edge_properties([&base, &ours, &theirs], theirs_is_newer);
    match check_properties(&merged) {
        Ok(()) => merged,
        Err(_) if theirs_is_newer => theirs,
        Err(_) => ours,
    }
}
