//! What each operation of a write does. Those on edges are steps of `step_edges` and `replace_edges`.
//!
//! An operation on a memory first removes it if it has expired by the stamp of the write, so that no
//! outcome depends on whether the sweep came earlier.

use super::step::Step;
use super::step_edges::Evidence;
use crate::command::{
    Expected, Forget, IndexText, Op, OpOutcome, Rejection, Remember, RestoreMemory, Update, Write,
};
use crate::index::VectorId;
use crate::kernel;
use crate::partition::records::MemoryRecord;
use crate::planted;
use crate::storage::StorageError;
use crate::text::MemoryText;
use crate::transaction::is_in_every_partition;
use crate::types::{
    Embedding, Hlc, Memory, MemoryHash, MemoryId, Metric, Sequence, Values, check_parts,
    set_property,
};

pub(in crate::partition) fn apply_op(
    step: &mut Step<'_>,
    write: &Write,
    index: u32,
    op: &Op,
) -> Result<OpOutcome, StorageError> {
    if !step.state.slots.contains(op.home()) {
        if !is_in_every_partition(op) {
            return Ok(OpOutcome::Rejected(Rejection::NotInPartition));
        }
        if planted!("stale-schema-copy") {
            return Ok(OpOutcome::Restored { fresh: false });
        }
    }
    let evidence = Evidence {
        write,
        request: write.request_id(match planted!("one-observation-a-request") {
            true => 0,
            false => index,
        }),
    };
    let outcome = match op {
        Op::Remember(remember) => apply_remember(step, evidence, remember, None)?,
        Op::RememberText(remember, text) => apply_remember(step, evidence, remember, Some(text))?,
        Op::IndexText(index) => Ok(index_text(step, index)?),
        Op::Forget(forget) => apply_forget(step, evidence, forget)?,
        Op::Associate(associate) => step
            .associate(associate, evidence)?
            .map(|()| OpOutcome::EdgeChanged),
        Op::Dissociate(dissociate) => step
            .dissociate(dissociate, evidence)?
            .map(|()| OpOutcome::EdgeChanged),
        Op::RestoreMemory(restore) => restore_memory(step, evidence, restore, None)?,
        Op::RestoreText(restore, text) => restore_memory(step, evidence, restore, Some(text))?,
        Op::Update(update) => apply_update(step, evidence, update)?,
        Op::Expire(id) => Ok(OpOutcome::Forgotten {
            existed: expire(step, evidence, id)?,
        }),
        Op::RestoreEdge(restore) => step.restore_edge_with(restore, &Values::new())?,
        Op::RestoreEdgeWithProperties(restore, properties) => {
            step.restore_edge_with(restore, properties)?
        }
        Op::PutEdge(put) => step.put_edge(put, evidence)?,
        Op::ReplaceEdges(replace) => step.replace_edges(replace, evidence)?,
        Op::Detach(detach) => Ok(step.detach(detach)?),
    };
    Ok(outcome.unwrap_or_else(OpOutcome::Rejected))
}

fn check_expected(expected: Expected, found: Option<&MemoryRecord>) -> Result<(), Rejection> {
    let version = found.map(|record| record.memory.version);
    let fits = match expected {
        Expected::Anything => true,
        Expected::Absent => version.is_none(),
        Expected::Version(wanted) if planted!("expected-version-too-lax") => {
            version >= Some(wanted)
        }
        Expected::Version(wanted) => version == Some(wanted),
    };
    if fits {
        return Ok(());
    }
    let expected = match expected {
        Expected::Version(wanted) => format!("version {wanted}"),
        Expected::Anything | Expected::Absent => "no memory".to_owned(),
    };
    let found = version.map_or("is absent".to_owned(), |found| {
        format!("has version {found}")
    });
    Err(Rejection::VersionMismatch { expected, found })
}

/// Returns the needed part of the memory stored under an operation's id, when the operation may go on.
fn admit_memory<T>(
    step: &mut Step<'_>,
    evidence: Evidence<'_>,
    (id, hash): (&MemoryId, MemoryHash),
    expected: Expected,
    part: impl FnOnce(&MemoryRecord) -> T,
) -> Result<Result<Option<T>, Rejection>, StorageError> {
    let mut found = step.memory(hash)?;
    if found.is_some_and(|record| record.memory.expires_at_millis.is_some()) {
        expire(step, evidence, id)?;
        found = step.memory(hash)?;
    }
    if found.is_some_and(|record| record.memory.id != *id) {
        return Ok(Err(Rejection::HashCollision));
    }
    Ok(check_expected(expected, found).map(|()| found.map(part)))
}

/// The components as they were given, when they are as many as the space has.
fn given_components(
    step: &Step<'_>,
    embedding: Option<&Embedding>,
) -> Result<Option<Vec<f32>>, Rejection> {
    let Some(embedding) = embedding else {
        return Ok(None);
    };
    let (expected, actual) = (step.state.config.dimension, embedding.components().len());
    if actual != expected as usize {
        let actual = actual as u32;
        return Err(Rejection::WrongDimension { expected, actual });
    }
    Ok(Some(embedding.components().to_vec()))
}

/// The components as the index compares them.
fn stored_components(
    step: &Step<'_>,
    embedding: Option<&Embedding>,
) -> Result<Option<Vec<f32>>, Rejection> {
    let Some(mut components) = given_components(step, embedding)? else {
        return Ok(None);
    };
    let config = &step.state.config;
    // A vector without direction was refused before it was proposed; if one is in the log all the
    // same, it is stored as it is, and is far from everything.
    let normalises = config.metric == Metric::Cosine || planted!("embeddings-all-normalised");
    let _ = normalises && kernel::normalise(&mut components);
    Ok(Some(components))
}

fn same_bits(a: &[f32], b: &[f32]) -> bool {
    a.len() == b.len() && a.iter().zip(b).all(|(a, b)| a.to_bits() == b.to_bits())
}

/// The same model made the stored vector of the same text. Its last bits may differ from those of
/// the new one, which must not cost a relinking.
fn keeps_vector(before: &MemoryRecord, text: Option<&MemoryText>) -> bool {
    let key = |text: Option<&MemoryText>| text.and_then(|text| text.vector_key);
    before.vector.is_some() && key(text).is_some() && key(text) == key(before.text.as_ref())
}

/// Gives a memory its new embedding, or none.
pub(super) fn replace_vector(
    step: &mut Step<'_>,
    owner: MemoryHash,
    before: Option<VectorId>,
    components: Option<Vec<f32>>,
) -> Result<Option<VectorId>, StorageError> {
    Ok(match (before, components) {
        // The same embedding again keeps its vector: nothing to link, nothing dies.
        (Some(id), Some(new)) if same_bits(&step.components(id)?, &new) => Some(id),
        (replaced, new) => {
            replaced.into_iter().for_each(|id| step.kill_vector(id));
            new.map(|components| step.insert_vector(owner, components))
        }
    })
}

fn record_of(
    given: &Remember,
    version: Sequence,
    (created, updated): (Hlc, Hlc),
    vector: Option<VectorId>,
    text: Option<&MemoryText>,
) -> MemoryRecord {
    let memory = Memory {
        id: given.id.clone(),
        content: given.content.clone(),
        embedding_model: given.embedding_model.clone(),
        labels: given.labels.clone(),
        properties: given.properties.clone(),
        values: given.values.clone(),
        expires_at_millis: given.expires_at_millis,
        confidence: given.confidence,
        version,
        created,
        updated,
    };
    MemoryRecord {
        memory,
        vector,
        text: text.cloned(),
    }
}

fn apply_remember(
    step: &mut Step<'_>,
    evidence: Evidence<'_>,
    remember: &Remember,
    text: Option<&MemoryText>,
) -> Result<Result<OpOutcome, Rejection>, StorageError> {
    let hash = remember.id.hash();
    let part = |it: &MemoryRecord| (it.vector, keeps_vector(it, text), it.memory.created);
    let id = (&remember.id, hash);
    let before = match admit_memory(step, evidence, id, remember.expected, part)? {
        Ok(before) => before,
        Err(rejection) => return Ok(Err(rejection)),
    };
    let components = match stored_components(step, remember.embedding.as_ref()) {
        Ok(components) => components,
        Err(rejection) => return Ok(Err(rejection)),
    };
    for edge in &remember.edges {
        if step.collides(&remember.id, edge)? {
            return Ok(Err(Rejection::HashCollision));
        }
    }
    let stamp = evidence.write.stamp;
    let (vector_before, is_kept, first_stamp) = before.unwrap_or((None, false, stamp));
    let vector = match is_kept {
        true => vector_before,
        false => replace_vector(step, hash, vector_before, components)?,
    };
    let version = step.sequence();
    let created = before.is_none();
    let first_stamp = match !created && planted!("created-anew") {
        false => first_stamp,
        true => stamp,
    };
    let record = record_of(remember, version, (first_stamp, stamp), vector, text);
    step.set_memory(hash, Some(record));
    for edge in &remember.edges {
        if let Err(rejection) = step.contribute(&remember.id, edge, evidence)? {
            // Two targets of this one request collide: the second cannot be stored.
            debug_assert_eq!(rejection, Rejection::HashCollision);
        }
    }
    Ok(Ok(OpOutcome::Remembered { version, created }))
}

fn restore_memory(
    step: &mut Step<'_>,
    evidence: Evidence<'_>,
    restore: &RestoreMemory,
    text: Option<&MemoryText>,
) -> Result<Result<OpOutcome, Rejection>, StorageError> {
    let given = &restore.memory;
    let hash = given.id.hash();
    match admit_memory(
        step,
        evidence,
        (&given.id, hash),
        Expected::Anything,
        |_| (),
    )? {
        Ok(None) => {}
        Ok(Some(())) => return Ok(Ok(OpOutcome::Restored { fresh: false })),
        Err(rejection) => return Ok(Err(rejection)),
    }
    let components = match given_components(step, given.embedding.as_ref()) {
        Ok(components) => components,
        Err(rejection) => return Ok(Err(rejection)),
    };
    let vector = components.map(|components| step.insert_vector(hash, components));
    let times = (restore.created, restore.updated);
    let record = record_of(given, step.sequence(), times, vector, text);
    step.set_memory(hash, Some(record));
    Ok(Ok(OpOutcome::Restored { fresh: true }))
}

fn apply_forget(
    step: &mut Step<'_>,
    evidence: Evidence<'_>,
    forget: &Forget,
) -> Result<Result<OpOutcome, Rejection>, StorageError> {
    let expected = match planted!("forget-expects-nothing") {
        true => Expected::Anything,
        false => forget.expected,
    };
    let hash = forget.id.hash();
    let before = match admit_memory(step, evidence, (&forget.id, hash), expected, |_| ())? {
        Ok(before) => before,
        Err(rejection) => return Ok(Err(rejection)),
    };
    let existed = before.is_some();
    if existed {
        step.remove_memory(hash);
    }
    if forget.purge && (existed || !planted!("purge-needs-memory")) {
        step.purge();
        (step.changes.purged_memories).insert(hash, forget.id.hash_slot());
    }
    if !planted!("forgetting-keeps-edges") {
        step.remove_out_edges(forget, evidence)?;
    }
    Ok(Ok(OpOutcome::Forgotten { existed }))
}

/// Removes the memory if it has expired, with the out-edges that the log has; says whether it did.
fn expire(
    step: &mut Step<'_>,
    evidence: Evidence<'_>,
    id: &MemoryId,
) -> Result<bool, StorageError> {
    let (hash, now_millis) = (id.hash(), evidence.write.stamp.millis());
    let is_due =
        |record: &MemoryRecord| record.memory.id == *id && record.memory.is_expired(now_millis);
    if !step.memory(hash)?.is_some_and(is_due) {
        return Ok(false);
    }
    step.remove_memory(hash);
    step.changes.expired.insert(hash);
    let forget = Forget {
        id: id.clone(),
        expected: Expected::Anything,
        context: step.log.clone(),
        purge: false,
    };
    step.remove_out_edges(&forget, evidence)?;
    Ok(true)
}

fn apply_update(
    step: &mut Step<'_>,
    evidence: Evidence<'_>,
    update: &Update,
) -> Result<Result<OpOutcome, Rejection>, StorageError> {
    let hash = update.id.hash();
    let id = (&update.id, hash);
    let before = match admit_memory(step, evidence, id, update.expected, MemoryRecord::clone)? {
        Ok(Some(before)) => before,
        Ok(None) => return Ok(Ok(OpOutcome::NoSuchMemory)),
        Err(rejection) => return Ok(Err(rejection)),
    };
    let version = step.sequence();
    let keeps_vector = keeps_vector(&before, update.text.as_ref());
    let text = updated_text(before.text, update);
    let memory = Memory {
        version,
        updated: evidence.write.stamp,
        ..updated(before.memory, update)
    };
    let (labels, properties) = (&memory.labels, &memory.properties);
    if check_parts(&memory.content, labels, properties, &memory.values).is_err() {
        return Ok(Ok(OpOutcome::OverLimit));
    }
    let vector = match update.embedding.as_ref().filter(|_| !keeps_vector) {
        None => before.vector,
        Some(embedding) => match stored_components(step, embedding.as_ref()) {
            Ok(components) => replace_vector(step, hash, before.vector, components)?,
            Err(rejection) => return Ok(Err(rejection)),
        },
    };
    step.set_memory(
        hash,
        Some(MemoryRecord {
            memory,
            vector,
            text,
        }),
    );
    let created = false;
    Ok(Ok(OpOutcome::Remembered { version, created }))
}

/// Terms and vector key hold only for the content and the vector that they were made for.
fn updated_text(before: Option<MemoryText>, update: &Update) -> Option<MemoryText> {
    if update.content.is_some() {
        return update.text.clone();
    }
    let mut text = before?;
    text.vector_key = text.vector_key.filter(|_| update.embedding.is_none());
    Some(text)
}

fn index_text(step: &mut Step<'_>, index: &IndexText) -> Result<OpOutcome, StorageError> {
    let hash = index.id.hash();
    let is_own = !step.history.settings.inherits(index.version);
    let is_meant =
        |it: &&MemoryRecord| is_own && it.memory.version == index.version && it.text.is_none();
    let Some(mut record) = step.memory(hash)?.filter(is_meant).cloned() else {
        return Ok(OpOutcome::NoSuchMemory);
    };
    record.text = Some(index.text.clone());
    step.set_memory(hash, Some(record));
    Ok(OpOutcome::Remembered {
        version: index.version,
        created: false,
    })
}

/// The memory with the parts that an update names, but for its vector.
pub(in crate::partition) fn updated(mut memory: Memory, update: &Update) -> Memory {
    if let Some(content) = &update.content {
        memory.content.clone_from(content);
    }
    if update.embedding.is_some() {
        memory.embedding_model.clone_from(&update.embedding_model);
    }
    let keeps_label =
        |label: &String| !update.clear_labels && !update.remove_labels.contains(label);
    memory.labels.retain(keeps_label);
    memory.labels.extend(update.add_labels.iter().cloned());
    let clears = update.clear_properties
        || planted!("update-drops-other-properties") && !update.set_properties.is_empty();
    let keeps = |key: &String| !clears && !update.unset_properties.contains(key);
    memory.properties.retain(|key, _| keeps(key));
    memory.values.retain(|key, _| keeps(key));
    for (key, value) in &update.set_properties {
        let (properties, values) = (&mut memory.properties, &mut memory.values);
        set_property(properties, values, key.clone(), value.clone());
    }
    memory.confidence = update.confidence.unwrap_or(memory.confidence);
    memory.expires_at_millis = update.expires_at_millis.unwrap_or(memory.expires_at_millis);
    memory
}
