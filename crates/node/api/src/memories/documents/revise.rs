//! Writes other than `add` that meet a document.
//!
//! A new content is chunked and linked as `add` would. The caller's own write stores the first chunk,
//! so its request id and its expected version decide; the other chunks and the links follow.
//! An update of a first chunk's labels or properties reaches all chunks. A new content for one chunk of several is refused.

use std::collections::{BTreeMap, BTreeSet};

use engram_core::command::{Expected, Op, Remember, Update, Write};
use engram_core::text::document::{DOCUMENT, PROPERTY};
use engram_core::types::{HashSlot, MemoryHash, Unit, Value, Values};
use engram_core::value::join_properties;
use engram_proto::convert::values_from_api;
use engram_proto::{log, v1};
use prost::Message as _;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::document::{Document, is_first_chunk, is_part_of_document, mark, marks_of};
use super::forgotten::Forgotten;
use super::imported::{exported_document, is_stored_as};
use super::kept::Spread;
use super::relink::MEMORIES_PER_READ;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::embedding::Chunk;
use crate::memories::MemoriesRoom;
use crate::memories::pipeline::Door;

/// What is left to do once the caller's operations are written.
#[derive(Default)]
pub(crate) struct Revisions {
    /// By the index of the operation.
    pub refused: BTreeMap<u32, Failure>,
    pub documents: Vec<Revision>,
    pub spreads: Vec<Spread>,
    /// The exported chunks that were not stored like this, each with its document.
    pub imported: BTreeMap<String, String>,
}

#[derive(Serialize, Deserialize)]
pub struct Revision {
    pub id: String,
    /// The first chunk has these if the caller's operation was applied, and no later one.
    marks: Value,
    /// The chunks after the first.
    #[serde(serialize_with = "encode_ops", deserialize_with = "decode_ops")]
    pub chunks: Vec<Op>,
    /// The ids of those, and of the names that any chunk links to.
    #[serde(skip)]
    pub derived: BTreeSet<String>,
}

/// Stored revisions hold their operations as protobuf.
fn encode_ops<S: Serializer>(ops: &[Op], serializer: S) -> Result<S::Ok, S::Error> {
    let write = Write {
        client: Default::default(),
        counter: 0,
        retried: false,
        stamp: Default::default(),
        ops: (0..).zip(ops.iter().cloned()).collect(),
    };
    serializer.serialize_bytes(&log::Write::from(&write).encode_to_vec())
}

fn decode_ops<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Op>, D::Error> {
    let bytes = <&[u8]>::deserialize(deserializer)?;
    let write = log::Write::decode(bytes).map_err(D::Error::custom)?;
    let write = Write::try_from(write).map_err(D::Error::custom)?;
    Ok(write.ops.into_iter().map(|(_, op)| op).collect())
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
                properties: own_properties(join_properties(
                    memory.properties.clone(),
                    memory.values.clone(),
                )),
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
        let mut properties = own_properties(values_from_api(before.properties.clone())?);
        properties
            .retain(|key, _| !update.clear_properties && !update.unset_properties.contains(key));
        properties.extend(own_properties(update.set_properties.clone()));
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
fn own_properties(mut all: Values) -> Values {
    all.remove(PROPERTY);
    all
}

/// The id of the memory that has to be read before the operation is written.
fn concerned(op: &Op) -> Option<String> {
    match op {
        Op::Remember(memory) => Some(memory.id.to_string()),
        Op::Update(update) => Some(update.id.to_string()),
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
    /// Turns the operations that change a document's content into writes of its first chunk.
    pub(in crate::memories) async fn revise(
        &self,
        reading: &Reading<'_>,
        ops: &mut [(u32, Op)],
        door: Door,
    ) -> Result<Revisions, Failure> {
        let (mut revisions, mut positions) = (Revisions::default(), Positions::default());
        let mut wanted = Vec::new();
        for (place, (_, op)) in ops.iter().enumerate() {
            wanted.extend(concerned(op).map(|id| (place, id)));
            if let Some((memory, document)) = exported(op, door)
                && memory.id.as_str() != document
            {
                (revisions.imported).insert(memory.id.to_string(), document.to_owned());
            }
        }
        let written = BTreeSet::from_iter(wanted.iter().map(|(_, id)| id.clone()));
        // Most memories of a large batch are new.
        if wanted.len() > MEMORIES_PER_READ {
            let ids = Vec::from_iter(wanted.iter().map(|(_, id)| id.clone()));
            let existing = Box::pin(self.base.existing(reading, ids, &mut positions)).await?;
            wanted.retain(|(_, id)| existing.contains(id));
        }
        for part in wanted.chunks(MEMORIES_PER_READ) {
            let ids = Vec::from_iter(part.iter().map(|(_, id)| id.clone()));
            let stored = Box::pin(self.stored(reading, &ids, false, &mut positions)).await?;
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
                match Box::pin(self.revision_of(reading, op, before)).await {
                    Ok(Some(revision)) => revisions.documents.push(revision),
                    Ok(None) => {
                        if let Op::Update(update) = op
                            && is_first_chunk(before)
                            && is_part_of_document(before)
                        {
                            revisions.spreads.push(Spread::of(update, before, &written));
                        }
                    }
                    Err(why @ (Failure::Input(_) | Failure::ChunkedDocument { .. })) => {
                        revisions.refused.insert(*index, why);
                    }
                    Err(failure) => return Err(failure),
                }
            }
        }
        Ok(revisions)
    }

    async fn revision_of(
        &self,
        reading: &Reading<'_>,
        op: &mut Op,
        before: &v1::Memory,
    ) -> Result<Option<Revision>, Failure> {
        let id = before.id.clone();
        let Some(Value::Text(document)) = mark(before, DOCUMENT) else {
            return Ok(None);
        };
        let (is_first, is_single) = (document == id, !is_part_of_document(before));
        match Written::by(op, before)? {
            Some(written) if is_first => self.rewrite(reading, op, before, written).await.map(Some),
            // A later chunk may get labels and properties of its own, but its id follows its text.
            None => Ok(keep_marks(op, before).map(|()| None)?),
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
                .base
                .embedders()
                .chunk(space.embedder(), title, text, format);
            self.before(deadline, parts).await?
        };
        let plan = move || document.plan(parts).map(|chunks| (document, chunks));
        let (document, mut planned) = self.base.seams().blocking(plan).await?;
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

    /// Leaves a resumed revision only the chunks that were never written. The others may have been changed or
    /// removed since.
    pub(in crate::memories) async fn keep_unwritten(
        &self,
        reading: &Reading<'_>,
        revision: &mut Revision,
        had_purge: bool,
    ) -> Result<(), Failure> {
        let (space, mut chunks) = (reading.space, std::mem::take(&mut revision.chunks));
        if chunks.is_empty() {
            return Ok(());
        }
        let (first, positions) = (&revision.id, &mut Positions::default());
        let mut ids = vec![first.clone()];
        for op in &chunks {
            ids.extend(op.memory().map(|it| it.id.to_string()));
        }
        let hashes = Vec::from_iter(ids.iter().map(|id| MemoryHash::of(id)));
        let targets = BTreeSet::from_iter(self.targets_of(reading, &hashes).await?);
        let existing = self.base.existing(reading, ids, positions).await?;
        if !existing.is_empty() && !existing.contains(first) {
            // An earlier attempt has raced with a forget, and has written its chunks afterwards.
            let asked = [(hashes[0], HashSlot::of(first))];
            let forgotten = Forgotten {
                id: first.clone(),
                purge: had_purge && !self.purged_in_history(reading, &asked).await?.is_empty(),
                ..Forgotten::default()
            };
            Box::pin(self.settle_forgotten(reading, &forgotten, positions)).await?;
        }
        // A purge leaves no sign of what it has removed. Chunks are linked to each other only once all are written.
        if had_purge || !existing.contains(first) || hashes.iter().any(|it| targets.contains(it)) {
            return Ok(());
        }
        chunks.retain(|op| {
            op.memory()
                .is_some_and(|it| !existing.contains(it.id.as_str()))
        });
        for op in &mut chunks {
            if let Op::RememberText(chunk, _) = op {
                chunk.expected = Expected::Absent;
                if chunk.embedding_model != space.config.embedding_model {
                    (chunk.embedding, chunk.embedding_model) = (None, String::new());
                }
            }
        }
        revision.chunks = Box::pin(self.prepare(space, chunks, reading.deadline))
            .await?
            .ops;
        Ok(())
    }

    /// Writes the later chunks and the links of those documents whose first chunk was written.
    pub(in crate::memories) async fn settle_revised(
        &self,
        reading: &Reading<'_>,
        mut revisions: Vec<Revision>,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        for part in revisions.chunks_mut(MEMORIES_PER_READ) {
            let ids = Vec::from_iter(part.iter().map(|it| it.id.clone()));
            let mut stored = self.stored(reading, &ids, false, positions).await?;
            let (mut chunks, mut stale) = (Vec::new(), Vec::new());
            for revision in part {
                let marks = stored.get(&revision.id).and_then(marks_of);
                if marks.as_ref() == Some(&revision.marks) {
                    stored.remove(&revision.id);
                    stale.push(revision.id.clone());
                    chunks.append(&mut revision.chunks);
                }
            }
            self.write_or_fail(reading, chunks, positions).await?;
            Box::pin(self.relink(reading, &stale, positions)).await?;
        }
        Ok(())
    }
}
