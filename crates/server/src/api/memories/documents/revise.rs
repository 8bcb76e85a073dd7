//! Writes other than `add` that meet a document.
//!
//! A new content is chunked and linked as `add` would. The caller's own write stores the first chunk,
//! so its request id and its expected version decide; the other chunks and the links follow.
//! A write that would reach only one chunk of several is refused.

use std::collections::{BTreeMap, BTreeSet};

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::Deadline;
use engram_core::command::{Op, Remember, Update};
use engram_core::text::document::{DOCUMENT, PROPERTY};
use engram_core::types::{PropertyValue, Unit, Value, Values};
use engram_proto::convert::properties_from_api;
use engram_proto::v1;

use super::document::{Document, is_part_of_document, mark, marks_of};
use super::imported::{exported_document, is_stored_as};
use super::relink::MEMORIES_PER_READ;
use crate::api::base::access::Reservation;
use crate::api::base::failure::{Failure, InputError};
use crate::api::base::input;
use crate::api::base::reads::Reading;
use crate::api::base::token::{Freshness, Positions};
use crate::api::memories::MemoriesRoom;
use crate::api::memories::content::text_writes::Prepared;
use crate::embedding::Chunk;

/// The kind of call that writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum Door {
    Edit,
    /// Its memories may be exported chunks, which come with their marks.
    Import,
}

/// What is left to do once the caller's operations are written.
#[derive(Default)]
pub(in crate::api) struct Revisions {
    /// By the index of the operation.
    pub refused: BTreeMap<u32, Failure>,
    documents: Vec<Revision>,
    /// The exported chunks that were not stored like this, each with its document.
    imported: BTreeMap<String, String>,
    /// In the quota, for the new chunks and names.
    room: Option<Reservation>,
}

struct Revision {
    id: String,
    /// The first chunk has these if the caller's operation was applied, and no later one.
    marks: Value,
    /// The chunks after the first.
    chunks: Vec<Op>,
    /// The ids of those, and of the names that any chunk links to.
    derived: BTreeSet<String>,
}

/// A memory as a write of its content leaves it.
struct Written {
    content: String,
    labels: Vec<String>,
    properties: Values,
    confidence: Unit,
    expires_at_millis: Option<u64>,
    /// The caller has set or removed the vector.
    has_vector: bool,
}

impl Written {
    /// `None` if the content stays.
    fn by(op: &Op, before: &v1::Memory) -> Result<Option<Self>, InputError> {
        Ok(match op {
            Op::Remember(memory) => Some(Self {
                content: memory.content.clone(),
                labels: memory.labels.iter().cloned().collect(),
                properties: own_properties(memory.properties.clone(), memory.values.clone()),
                confidence: memory.confidence,
                expires_at_millis: memory.expires_at_millis,
                has_vector: memory.embedding.is_some(),
            }),
            Op::Update(update) if update.content.is_some() => Some(Self::updated(update, before)?),
            _ => None,
        })
    }

    fn updated(update: &Update, before: &v1::Memory) -> Result<Self, InputError> {
        let mut labels = before.labels.clone();
        labels.retain(|label| !update.clear_labels && !update.remove_labels.contains(label));
        labels.retain(|label| !update.add_labels.contains(label));
        labels.extend(update.add_labels.iter().cloned());
        let (simple, exact) =
            properties_from_api(before.properties.clone(), before.values.clone())?;
        let mut properties = own_properties(simple, exact);
        properties
            .retain(|key, _| !update.clear_properties && !update.unset_properties.contains(key));
        properties.extend(own_properties(
            BTreeMap::new(),
            update.set_properties.clone(),
        ));
        let confidence = input::unit("the memory's confidence", before.confidence)?;
        let expiry = input::expiry(before.expires_at_millis)?;
        Ok(Self {
            content: update.content.clone().unwrap_or_default(),
            labels,
            properties,
            confidence: update.confidence.unwrap_or(confidence),
            expires_at_millis: update.expires_at_millis.unwrap_or(expiry),
            has_vector: update.embedding.is_some(),
        })
    }
}

/// All properties but the marks.
fn own_properties(simple: BTreeMap<String, PropertyValue>, mut exact: Values) -> Values {
    exact.extend(simple.into_iter().map(|(key, it)| (key, Value::from(it))));
    exact.remove(PROPERTY);
    exact
}

/// The id of the memory that has to be read before the operation is written.
fn concerned(space: &SpaceRecord, op: &Op) -> Option<String> {
    let has_text = space.text.is_some();
    match op {
        Op::Remember(memory) if has_text => Some(memory.id.to_string()),
        Op::Update(update) if has_text => Some(update.id.to_string()),
        _ => None,
    }
}

/// The memory, if it is an exported chunk, and its document.
fn exported(op: &Op, door: Door) -> Option<(&Remember, &str)> {
    match (op, door) {
        (Op::Remember(memory), Door::Import) => Some((memory, exported_document(memory)?)),
        _ => None,
    }
}

/// Without its marks a chunk would pass for a plain memory, whose links nothing replaces.
fn keep_marks(op: &mut Op, before: &v1::Memory) -> Result<(), InputError> {
    let (Op::Update(update), Some(marks)) = (op, marks_of(before)) else {
        return Ok(());
    };
    let given = update.set_properties.get(PROPERTY);
    if update.unset_properties.contains(PROPERTY) || given.is_some_and(|it| *it != marks) {
        return Err(InputError::Reserved(format!("the property {PROPERTY:?}")));
    }
    if update.clear_properties {
        update.set_properties.insert(PROPERTY.into(), marks);
    }
    Ok(())
}

fn make_first_chunk(op: &mut Op, content: String, marks: Value) {
    match op {
        Op::Remember(memory) => {
            memory.content = content;
            memory.properties.remove(PROPERTY);
            memory.values.insert(PROPERTY.into(), marks);
        }
        Op::Update(update) => {
            update.content = Some(content);
            update.set_properties.insert(PROPERTY.into(), marks);
        }
        _ => {}
    }
}

impl MemoriesRoom {
    /// Turns the operations that change a document's content into writes of its first chunk, and takes
    /// out those that are refused. Then call [`Self::prepare_revised`], write the operations, and call
    /// [`Self::finish_revisions`].
    pub(in crate::api) async fn revise(
        &self,
        space: &SpaceRecord,
        ops: &mut Vec<(u32, Op)>,
        door: Door,
        deadline: Deadline,
    ) -> Result<Revisions, Failure> {
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let (mut revisions, mut positions) = (Revisions::default(), Positions::default());
        let mut wanted = Vec::new();
        for (place, (_, op)) in ops.iter().enumerate() {
            wanted.extend(concerned(space, op).map(|id| (place, id)));
            if let Some((memory, document)) = exported(op, door)
                && memory.id.as_str() != document
            {
                (revisions.imported).insert(memory.id.to_string(), document.to_owned());
            }
        }
        // Most memories of a large batch are new.
        if wanted.len() > MEMORIES_PER_READ {
            let ids = Vec::from_iter(wanted.iter().map(|(_, id)| id.clone()));
            let existing = Box::pin(self.existing(&reading, ids, &mut positions)).await?;
            wanted.retain(|(_, id)| existing.contains(id));
        }
        for part in wanted.chunks(MEMORIES_PER_READ) {
            let ids = Vec::from_iter(part.iter().map(|(_, id)| id.clone()));
            let stored = Box::pin(self.stored(&reading, &ids, false, &mut positions)).await?;
            for (place, id) in part {
                let (Some(before), (index, op)) = (stored.get(id), &mut ops[*place]) else {
                    continue;
                };
                if let Some((memory, document)) = exported(op, door) {
                    match is_stored_as(memory, before) {
                        true => revisions.imported.remove(id),
                        false => revisions.imported.insert(id.clone(), document.to_owned()),
                    };
                    continue;
                }
                match Box::pin(self.revision_of(&reading, op, before)).await {
                    Ok(revision) => revisions.documents.extend(revision),
                    Err(why @ (Failure::Input(_) | Failure::ChunkedDocument { .. })) => {
                        revisions.refused.insert(*index, why);
                    }
                    Err(failure) => return Err(failure),
                }
            }
        }
        ops.retain(|(index, _)| !revisions.refused.contains_key(index));
        Ok(revisions)
    }

    /// As [`Self::prepare`], also for the later chunks. It is one call, because only a call that fails
    /// keeps the vectors that were paid for.
    pub(in crate::api) async fn prepare_revised(
        &self,
        space: &SpaceRecord,
        mut ops: Vec<Op>,
        revisions: &mut Revisions,
        deadline: Deadline,
    ) -> Result<Prepared, Failure> {
        if !revisions.documents.is_empty() && self.has_quota(space) {
            revisions.room = Box::pin(self.reserve_derived(space, revisions, deadline)).await?;
        }
        let mut starts = Vec::new();
        for revision in &mut revisions.documents {
            starts.push(ops.len());
            ops.append(&mut revision.chunks);
        }
        let mut prepared = Box::pin(self.prepare(space, ops, deadline)).await?;
        for (revision, start) in revisions.documents.iter_mut().zip(starts).rev() {
            revision.chunks = prepared.ops.split_off(start);
        }
        Ok(prepared)
    }

    async fn reserve_derived(
        &self,
        space: &SpaceRecord,
        revisions: &Revisions,
        deadline: Deadline,
    ) -> Result<Option<Reservation>, Failure> {
        let mut ids = BTreeSet::new();
        for revision in &revisions.documents {
            ids.extend(revision.derived.iter().cloned());
        }
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let (count, mut positions) = (ids.len(), Positions::default());
        let existing = self.existing(&reading, ids, &mut positions).await?;
        match count - existing.len() {
            0 => Ok(None),
            new => self.reserve_more(space, new as u64).await.map(Some),
        }
    }

    /// Revises and prepares one operation; a refusal is the error. Also says whether the content was
    /// truncated.
    pub(in crate::api) async fn prepare_one(
        &self,
        space: &SpaceRecord,
        op: Op,
        deadline: Deadline,
    ) -> Result<(Op, Revisions, bool), Failure> {
        if concerned(space, &op).is_none() {
            return Ok((op, Revisions::default(), false));
        }
        let mut ops = vec![(0, op)];
        let mut revisions = Box::pin(self.revise(space, &mut ops, Door::Edit, deadline)).await?;
        if let Some((_, why)) = revisions.refused.pop_first() {
            return Err(why);
        }
        let ops = vec![ops.swap_remove(0).1];
        let mut prepared = (self.prepare_revised(space, ops, &mut revisions, deadline)).await?;
        Ok((
            prepared.ops.swap_remove(0),
            revisions,
            prepared.truncated > 0,
        ))
    }

    async fn revision_of(
        &self,
        reading: &Reading<'_>,
        op: &mut Op,
        before: &v1::Memory,
    ) -> Result<Option<Revision>, Failure> {
        let id = before.id.clone();
        let (Some(Value::Text(document)), Some(_)) = (mark(before, DOCUMENT), &reading.space.text)
        else {
            return Ok(None);
        };
        let (is_first, is_single) = (document == id, !is_part_of_document(before));
        match Written::by(op, before)? {
            Some(written) if is_first => self.rewrite(reading, op, before, written).await.map(Some),
            // A later chunk may get labels and properties of its own, but its id follows its text.
            None if !is_first || is_single => Ok(keep_marks(op, before).map(|()| None)?),
            _ if is_single => Ok(None),
            _ => Err(Failure::ChunkedDocument { document }),
        }
    }

    async fn rewrite(
        &self,
        reading: &Reading<'_>,
        op: &mut Op,
        before: &v1::Memory,
        written: Written,
    ) -> Result<Revision, Failure> {
        let (space, deadline, id) = (reading.space, reading.deadline, before.id.clone());
        let (content, properties) = (&written.content, &written.properties);
        let mut document = Document::revised(
            before,
            content,
            written.labels,
            (properties, space.scope().is_some()),
        )?;
        // Of a document that has several chunks, only the write that made them may be repeated.
        let (is_chunked, repeated) = (
            is_part_of_document(before),
            document.completed_chunks(before),
        );
        if is_chunked && repeated.is_none() {
            return Err(Failure::ChunkedDocument { document: id });
        }
        let text = std::mem::take(&mut document.text);
        let parts = if written.has_vector {
            // The caller's choice holds for the whole text, and the embedder is not asked.
            let (heading, line) = (String::new(), 1);
            vec![Chunk {
                text,
                heading,
                line,
            }]
        } else {
            let (title, format) = (document.title.clone(), document.format);
            let parts = self
                .embedders()
                .chunk(space.embedder(), title, text, format);
            self.before(deadline, parts).await?
        };
        let plan = move || document.plan(parts).map(|chunks| (document, chunks));
        let (document, mut planned) = self.router().seams().blocking(plan).await?;
        if is_chunked && repeated != Some(planned.len() as u64) {
            return Err(Failure::ChunkedDocument { document: id });
        }
        let marks = Value::Object(document.completed(&planned[0].marks, planned.len()));
        let names = planned.iter().flat_map(|it| &it.names);
        let derived = names.chain(planned[1..].iter().map(|it| &it.id));
        let derived = derived.map(ToString::to_string).collect();
        make_first_chunk(op, planned.remove(0).content, marks.clone());
        let mut chunks = Vec::new();
        for chunk in &planned {
            let mut memory = document.remember(chunk, chunk.marks.clone())?;
            if let Op::Remember(memory) = &mut memory {
                memory.confidence = written.confidence;
                memory.expires_at_millis = written.expires_at_millis;
            }
            chunks.push(memory);
        }
        Ok(Revision {
            id,
            marks,
            chunks,
            derived,
        })
    }

    /// Writes the other chunks and the links. Returns the caller's token, with these writes in it.
    pub(in crate::api) async fn finish_revisions(
        &self,
        space: &SpaceRecord,
        revisions: Revisions,
        token: Option<v1::SessionToken>,
        deadline: Deadline,
    ) -> Result<Option<v1::SessionToken>, Failure> {
        if revisions.documents.is_empty() && revisions.imported.is_empty() {
            return Ok(token);
        }
        let reading = Reading::new(space, &Freshness::Linearizable, deadline);
        let mut positions = Positions::from_token(token)?;
        let writing = self.write_revisions(&reading, revisions, &mut positions);
        Box::pin(writing)
            .await
            .map_err(|cause| Failure::Incomplete {
                what: "the text was changed, but not all of its chunks and links",
                cause: cause.to_string(),
            })?;
        Ok(Some(positions.token()))
    }

    async fn write_revisions(
        &self,
        reading: &Reading<'_>,
        mut revisions: Revisions,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        for part in revisions.documents.chunks_mut(MEMORIES_PER_READ) {
            let ids = Vec::from_iter(part.iter().map(|it| it.id.clone()));
            let mut stored = self.stored(reading, &ids, false, positions).await?;
            let (mut applied, mut chunks) = (Vec::new(), Vec::new());
            for revision in part {
                let marks = stored.get(&revision.id).and_then(marks_of);
                if marks.as_ref() == Some(&revision.marks) {
                    stored.remove(&revision.id);
                    applied.push(revision.id.clone());
                    chunks.append(&mut revision.chunks);
                }
            }
            self.write_or_fail(reading, chunks, positions).await?;
            self.relink(reading, &applied, positions).await?;
        }
        let imported = revisions.imported.into_values().collect();
        drop(revisions.room);
        Box::pin(self.settle_imported(reading, imported, positions)).await
    }
}
