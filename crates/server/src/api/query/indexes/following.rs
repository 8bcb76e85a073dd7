//! Brings an index up to a statement's snapshot. What it reads for that is no read of the transaction.
//!
//! What must hold: a statement that is interrupted leaves an index from which the next one can go on.

use std::time::Duration;

use engram_core::history::Subject;
use engram_core::partition::{GraphAnswer, GraphNode, GraphQuestion};
use engram_core::scope::Scope;
use engram_core::transaction::Lookup;
use engram_core::types::{EdgeKey, MemoryHash, Sequence, Value as Stored, Values};
use engram_cypher::Result;
use engram_cypher::schema::EntityKind;
use engram_cypher::store::ID_FIELD;
use parking_lot::{RwLockReadGuard, RwLockWriteGuard};

use super::derived::{Contents, Covered, Cursor, Derived, Located, Progress, Shape};
use super::registry::{Key, Shared};
use super::vectors::needs_linking;
use crate::api::query::store::{CONTENT, EMBEDDING, EngineStore};

/// Keys that one question of a scan lists, and records that are held at a time.
const SCANNED_KEYS: usize = 4_096;
const RECORDS: usize = 64;
/// How often a statement that waits for an index looks at its deadline.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// What the snapshot has in place of some entries of an index that is ahead of it.
pub type Corrections = Vec<(Located, Covered)>;
/// Each with whether the snapshot may have it.
type Subjects = Vec<(Subject, bool)>;

impl EngineStore {
    /// Lends the index of this shape, which with the corrections is that of the snapshot.
    pub(super) fn with_index<T>(
        &self,
        shape: &Shape,
        read: impl FnOnce(&Derived, Corrections) -> Result<T>,
    ) -> Result<T> {
        let sequences = Vec::from_iter(self.snapshot().parts.iter().map(|it| it.summary.sequence));
        let index_of = |pinned| {
            self.link.services.declared_index(Key {
                partitions: self.snapshot().parts.iter().map(|it| it.place.id).collect(),
                scope: self.scope(),
                pinned,
                shape: shape.clone(),
            })
        };
        if self.snapshot().space.as_of.is_none() {
            let shared = index_of(None);
            let index = self.caught_up((&shared, shape), &sequences)?;
            if let Some(corrections) = self.corrections((&index, shape), &sequences)? {
                return read(&index, corrections);
            }
        }
        let shared = index_of(Some(sequences.clone()));
        let index = self.caught_up((&shared, shape), &sequences)?;
        read(&index, Corrections::new())
    }

    fn locked<G>(&self, lock: impl Fn(Duration) -> Option<G>) -> Result<G> {
        loop {
            match lock(LOOK_EVERY) {
                Some(guard) => return Ok(guard),
                None => self.link.check_interrupt()?,
            }
        }
    }

    /// Afterwards, in each partition, it is complete at the snapshot's state or has entries of a later one.
    fn caught_up<'s>(
        &self,
        (shared, shape): (&'s Shared, &Shape),
        sequences: &[Sequence],
    ) -> Result<RwLockReadGuard<'s, Derived>> {
        let lags = |index: &Derived, part: usize| {
            let at = sequences[part];
            let progress = index.progress[part].as_ref();
            progress.is_none_or(|it| it.newest <= at && (it.oldest < at || it.scan.is_some()))
        };
        let index = self.locked(|wait| shared.try_read_for(wait))?;
        if !(0..sequences.len()).any(|part| lags(&index, part)) {
            return Ok(index);
        }
        drop(index);
        let mut index = self.locked(|wait| shared.try_write_for(wait))?;
        for (part, at) in sequences.iter().enumerate() {
            if lags(&index, part) {
                self.follow((shared, &mut index, shape), part, *at)?;
            }
        }
        let services = &self.link.services;
        if index.is_worn() {
            services.queries.indexes.forget(shared);
        }
        if matches!(&index.contents, Contents::Vectors(it) if needs_linking(&it.graph)) {
            services.start_linking();
        }
        Ok(RwLockWriteGuard::downgrade(index))
    }

    fn follow(
        &self,
        (shared, index, shape): (&Shared, &mut Derived, &Shape),
        part: usize,
        at: Sequence,
    ) -> Result<()> {
        let put = |index: &mut Derived, subjects: &[(Subject, bool)]| {
            for subjects in subjects.chunks(RECORDS) {
                for (subject, values) in self.covered(shape, part, subjects)? {
                    index.put(subject, values);
                }
                // Nothing that came from a damaged file may stay.
                let indexes = &self.link.services.queries.indexes;
                let checked = self
                    .snapshot()
                    .check()
                    .inspect_err(|_| indexes.forget(shared));
                checked.map_err(|it| self.link.fail(it))?;
                (indexes.account(shared, index.bytes())).map_err(|it| self.link.fail(it))?;
            }
            Ok::<_, engram_cypher::Error>(())
        };
        let before = index.progress[part].clone();
        // The first question makes the replica note its changes.
        let since = before.as_ref().map_or(at, |it| it.oldest);
        match before.zip(self.changed(shape, part, since)?) {
            Some((before, changed)) => {
                let newest = at;
                index.progress[part] = Some(Progress { newest, ..before });
                put(index, &changed)?;
                index.progress[part]
                    .iter_mut()
                    .for_each(|it| it.oldest = at);
            }
            None => index.begin_scan(part, at),
        }
        while let Some(cursor) = index.progress[part].as_ref().and_then(|it| it.scan.clone()) {
            let (subjects, next) = self.scanned(shape, part, cursor)?;
            put(index, &subjects)?;
            if next.is_none() {
                index.end_scan(part);
            }
            (index.progress[part].iter_mut()).for_each(|it| it.scan.clone_from(&next));
        }
        Ok(())
    }

    /// `None` if it is not known in what the index differs from the snapshot.
    fn corrections(
        &self,
        (index, shape): (&Derived, &Shape),
        sequences: &[Sequence],
    ) -> Result<Option<Corrections>> {
        let mut corrections = Corrections::new();
        for (part, progress) in index.progress.iter().enumerate() {
            let changed = match progress {
                Some(it) if it.scan.is_some() || it.oldest != it.newest => None,
                Some(it) if it.newest == sequences[part] => continue,
                Some(it) => self.changed(shape, part, it.newest)?,
                None => None,
            };
            // Each call reads them again, so many are not worth it.
            let Some(changed) = changed.filter(|it| it.len() <= SCANNED_KEYS) else {
                return Ok(None);
            };
            for subjects in changed.chunks(RECORDS) {
                corrections.extend(self.covered(shape, part, subjects)?);
            }
        }
        Ok(Some(corrections))
    }

    /// What differs between the snapshot and another state of a part, if its replica knows.
    fn changed(&self, shape: &Shape, part: usize, other: Sequence) -> Result<Option<Subjects>> {
        let question = match shape.entity {
            EntityKind::Node => GraphQuestion::ChangedMemories(other),
            EntityKind::Relationship => GraphQuestion::ChangedEdges(other),
        };
        Ok(match self.ask(part, question)? {
            GraphAnswer::ChangedMemories(changed) => changed.map(memories),
            GraphAnswer::ChangedEdges(changed) => changed.map(|it| edges(shape, it.into_iter())),
            _ => return Err(self.unfit()),
        })
    }

    /// The next page of all that the index may cover, and where to go on.
    fn scanned(
        &self,
        shape: &Shape,
        part: usize,
        Cursor { label, after }: Cursor,
    ) -> Result<(Subjects, Option<Cursor>)> {
        self.link.check_interrupt()?;
        let limit = SCANNED_KEYS;
        let question = match (shape.entity, after) {
            (EntityKind::Node, after) => GraphQuestion::Find {
                lookup: Lookup {
                    scope: self.scope(),
                    labels: Vec::from_iter(shape.labels.get(label).map(ToString::to_string)),
                    property: None,
                },
                after: after.map(|it| it.home()),
                limit,
            },
            (EntityKind::Relationship, Some(Subject::Edge(key))) => {
                let after = Some(key);
                GraphQuestion::EdgesWithProperties { after, limit }
            }
            (EntityKind::Relationship, _) => {
                GraphQuestion::EdgesWithProperties { after: None, limit }
            }
        };
        let (after, subjects, labels) = match self.ask(part, question)? {
            GraphAnswer::Found(found) => {
                let last = found.get(limit - 1).map(|it| Subject::Memory(*it));
                (last, memories(found), shape.labels.len())
            }
            GraphAnswer::EdgeKeys(found) => {
                let last = found.get(limit - 1).cloned().map(Subject::Edge);
                (
                    last,
                    edges(shape, found.into_iter().map(|it| (it, true))),
                    1,
                )
            }
            _ => return Err(self.unfit()),
        };
        let label = label + usize::from(after.is_none());
        Ok((
            subjects,
            (label < labels).then_some(Cursor { label, after }),
        ))
    }

    /// What the snapshot has for these subjects of one part.
    fn covered(
        &self,
        shape: &Shape,
        part: usize,
        subjects: &[(Subject, bool)],
    ) -> Result<Corrections> {
        self.link.check_interrupt()?;
        let (mut memories, mut edges, mut found) = (Vec::new(), Vec::new(), Vec::new());
        for (subject, may_exist) in subjects {
            match subject {
                Subject::Memory(hash) if self.may_be_labelled(shape, part, *hash) => {
                    memories.push((part, *hash));
                }
                Subject::Edge(key) if *may_exist => edges.push((part, key.clone())),
                _ => found.push(((part, subject.clone()), None)),
            }
        }
        for ((_, key), edge) in edges.iter().zip(self.fetch_edges(&edges)?) {
            let values = Some(values_under(shape, &edge.properties, |_| None));
            found.push(((part, Subject::Edge(key.clone())), values));
        }
        let with_embeddings = shape.keys.iter().any(|it| &**it == EMBEDDING);
        let question = |memories| GraphQuestion::Nodes {
            memories,
            with_embeddings,
        };
        let nodes = self.ask_about(&memories, question, |answer| match answer {
            GraphAnswer::Nodes(nodes) => Some(nodes),
            _ => None,
        })?;
        let snapshot = self.snapshot();
        for ((_, hash), node) in memories.into_iter().zip(nodes) {
            let values = node.and_then(|it| values_of_node(shape, &it, snapshot.space.scope()));
            found.push(((part, Subject::Memory(hash)), values));
        }
        Ok(found)
    }

    /// Spares reading the records of other labels where the attribute index is at hand.
    fn may_be_labelled(&self, shape: &Shape, part: usize, memory: MemoryHash) -> bool {
        let snapshot = self.snapshot();
        let view = snapshot.parts[part].view();
        view.is_none_or(|view| shape.labels.iter().any(|it| view.has_label(memory, it)))
    }
}

fn memories(hashes: Vec<MemoryHash>) -> Subjects {
    let subjects = hashes.into_iter().map(Subject::Memory);
    subjects.map(|it| (it, true)).collect()
}

/// Those of the shape's types.
fn edges(shape: &Shape, keys: impl Iterator<Item = (EdgeKey, bool)>) -> Subjects {
    let keys = keys.filter(|(key, _)| {
        shape
            .labels
            .iter()
            .any(|it| **it == *key.relation.type_name())
    });
    keys.map(|(key, it)| (Subject::Edge(key), it)).collect()
}

fn values_of_node(shape: &Shape, node: &GraphNode, scope: Option<&Scope>) -> Covered {
    let field = |key: &str| match key {
        ID_FIELD => {
            let id = node.id.as_str();
            let plain_id = scope.and_then(|it| it.plain_id(id));
            Some(Stored::Text(plain_id.unwrap_or(id).to_owned()))
        }
        CONTENT => Some(Stored::Text(node.content.clone())),
        EMBEDDING => {
            let components = node.embedding.as_ref()?.iter();
            Some(Stored::List(
                components.map(|it| Stored::Float((*it).into())).collect(),
            ))
        }
        _ => None,
    };
    let is_covered = shape.labels.iter().any(|it| node.labels.contains(&**it));
    is_covered.then(|| values_under(shape, &node.properties, field))
}

/// A stored property with the name of a field takes its place.
fn values_under(
    shape: &Shape,
    properties: &Values,
    field: impl Fn(&str) -> Option<Stored>,
) -> Vec<Stored> {
    let value = |key: &str| properties.get(key).cloned().or_else(|| field(key));
    let values = shape.keys.iter().map(|it| value(it));
    values.map(|it| it.unwrap_or(Stored::Null)).collect()
}
