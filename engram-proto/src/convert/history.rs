//! Changes, differences and conflicts as the API shows them, and history's records inside messages.

use bytes::Bytes;
use engram_types::history::{
    Change, Choice, Difference, EdgeConflict, EdgeImage, Event, MemoryConflict, MemoryImage,
    Origin, Policy, check_field_pattern,
};
use engram_types::model::{ClientId, Decay, EdgeKey, Memory, MemoryHash, MemoryId, PartitionId};
use engram_types::record;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{DecodeError, memory_to_api, values_to_api};
use crate::v1::{self as api, change::Kind};

#[must_use]
pub fn encode_record<T: Serialize>(record: &T) -> Bytes {
    record::encode(record).into()
}

/// # Errors
/// Unless the bytes are exactly one record that this version knows.
pub fn decode_record<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    record::decode(bytes).map_err(|error| DecodeError::Malformed(error.to_string()))
}

fn hexadecimal(hash: MemoryHash) -> String {
    format!("{:032x}", u128::from_be_bytes(hash.0))
}

fn writer(client: Option<ClientId>) -> String {
    client
        .map(|client| format!("{client:?}"))
        .unwrap_or_default()
}

fn text(id: Option<&MemoryId>) -> String {
    id.map(|id| id.as_str().to_owned()).unwrap_or_default()
}

fn ends(key: &EdgeKey, from: Option<&MemoryId>, edge: Option<&EdgeImage>) -> api::Edge {
    api::Edge {
        from: text(from),
        to: text(edge.map(|edge| &edge.to)),
        relation: key.relation.as_str().to_owned(),
        ..api::Edge::default()
    }
}

fn edge_to_api(key: &EdgeKey, from: Option<&MemoryId>, image: &EdgeImage) -> api::Edge {
    let value = image.value();
    let mut edge = api::Edge {
        weight: value.weight(&Decay::None, 0).to_f64(),
        evidence: value.confidence(),
        updated_millis: value.newest.millis() as i64,
        properties: values_to_api(&image.properties),
        ..ends(key, from, Some(image))
    };
    edge.show_decimals();
    edge
}

/// `passes` is the watch's filter.
pub fn change_to_api(
    partition: PartitionId,
    (change, embedding): (&Change, Option<Vec<f32>>),
    passes: impl Fn(&Memory) -> bool,
) -> api::Change {
    let mut shown = api::Change {
        partition: partition.0,
        sequence: change.sequence.0,
        millis: change.millis as i64,
        writer: writer(change.writer),
        ..api::Change::default()
    };
    shown.set_origin(match change.origin {
        Origin::Merge(_) => api::change::Origin::Merge,
        Origin::Revert => api::change::Origin::Revert,
        _ => api::change::Origin::Write,
    });
    let kind = match &change.event {
        Event::Memory {
            hash,
            before,
            after,
        } => {
            shown.id = text(after.iter().chain(before).next().map(|memory| &memory.id));
            shown.id_hash = hexadecimal(*hash);
            let passing = after.as_ref().filter(|memory| passes(memory));
            shown.memory = passing.map(|memory| memory_to_api(memory, embedding));
            match (before, after) {
                (_, Some(_)) if passing.is_none() => Kind::MemoryLeftFilter,
                (None, Some(_)) => Kind::MemoryCreated,
                (Some(_), Some(_)) => Kind::MemoryUpdated,
                (Some(_), None) => Kind::MemoryForgotten,
                (None, None) => Kind::MemoryPurged,
            }
        }
        Event::Edge {
            key,
            from,
            before,
            after,
        } => {
            shown.id = text(from.as_ref());
            (shown.id_hash, shown.to_hash) = (hexadecimal(key.from), hexadecimal(key.to));
            shown.edge = Some(match after {
                Some(after) => edge_to_api(key, from.as_ref(), after),
                None => ends(key, from.as_ref(), before.as_ref()),
            });
            match (before, after) {
                (_, Some(_)) => Kind::EdgeChanged,
                (Some(_), None) => Kind::EdgeRemoved,
                (None, None) => Kind::EdgePurged,
            }
        }
        Event::Conflict {
            hash,
            id,
            ours,
            theirs,
            is_resolved,
        } => {
            (shown.id, shown.id_hash) = (text(id.as_ref()), hexadecimal(*hash));
            (shown.ours_writer, shown.theirs_writer) = (writer(*ours), writer(*theirs));
            shown.resolved = *is_resolved;
            Kind::MergeConflict
        }
    };
    shown.set_kind(kind);
    shown
}

fn image_to_api(image: Option<MemoryImage>, with_embedding: bool) -> Option<api::Memory> {
    image.map(|image| memory_to_api(&image.memory, image.embedding.filter(|_| with_embedding)))
}

#[must_use]
pub fn difference_to_api(difference: Difference, with_embedding: bool) -> api::Difference {
    let mut shown = api::Difference::default();
    match difference {
        Difference::Memory { base, target } => {
            shown.base_memory = image_to_api(base, with_embedding);
            shown.target_memory = image_to_api(target, with_embedding);
        }
        Difference::Edge {
            key,
            from,
            base,
            target,
        } => {
            shown.base_edge = base.map(|edge| edge_to_api(&key, Some(&from), &edge));
            shown.target_edge = target.map(|edge| edge_to_api(&key, Some(&from), &edge));
        }
    }
    shown
}

#[must_use]
pub fn conflict_to_api(conflict: MemoryConflict) -> api::MergeConflict {
    let mut sides = conflict.ours.image.iter().chain(&conflict.theirs.image);
    api::MergeConflict {
        id: text(sides.next().map(|image| &image.memory.id)),
        fields: conflict.fields,
        resolved: conflict.is_resolved,
        base: image_to_api(conflict.base, false),
        ours: image_to_api(conflict.ours.image, false),
        theirs: image_to_api(conflict.theirs.image, false),
        ours_writer: writer(conflict.ours.writer),
        theirs_writer: writer(conflict.theirs.writer),
        ..api::MergeConflict::default()
    }
}

#[must_use]
pub fn edge_conflict_to_api(conflict: &EdgeConflict) -> api::MergeConflict {
    let shown = |image: &EdgeImage| edge_to_api(&conflict.key, conflict.from.as_ref(), image);
    let [base_edge, ours_edge, theirs_edge] =
        conflict.sides.each_ref().map(|it| it.as_ref().map(shown));
    let [ours_writer, theirs_writer] = conflict.writers.map(writer);
    api::MergeConflict {
        id: conflict.name(),
        fields: conflict.fields.clone(),
        resolved: conflict.is_resolved,
        ours_writer,
        theirs_writer,
        base_edge,
        ours_edge,
        theirs_edge,
        ..api::MergeConflict::default()
    }
}

/// # Errors
/// The cause, unless the number names a side.
pub fn choice_from_api(number: i32) -> Result<Choice, String> {
    match api::MergeChoice::try_from(number) {
        Ok(api::MergeChoice::Ours) => Ok(Choice::Ours),
        Ok(api::MergeChoice::Theirs) => Ok(Choice::Theirs),
        Ok(api::MergeChoice::Newer) => Ok(Choice::Newer),
        Ok(api::MergeChoice::Longer) => Ok(Choice::Longer),
        _ => Err("a rule or resolution has no choice".into()),
    }
}

/// # Errors
/// The cause, if a rule names no field or either names no side.
pub fn policy_from_api(
    rules: &[api::MergeRule],
    resolutions: &[api::MergeResolution],
) -> Result<Policy, String> {
    let mut policy = Policy::default();
    for api::MergeRule { field, choice } in rules {
        if !check_field_pattern(field) {
            return Err(format!(
                "a rule names the field {field:?}; use content, confidence, expires_at, existence, size, properties.KEY, properties.* or *"
            ));
        }
        policy
            .rules
            .push((field.clone(), choice_from_api(*choice)?));
    }
    for api::MergeResolution { id, choice } in resolutions {
        policy
            .by_memory
            .insert(MemoryHash::of(id), choice_from_api(*choice)?);
    }
    Ok(policy)
}
