//! Keeps the calls on memories away from the records of schemas (ADR 0055).
//!
//! What must hold: outside a transaction, no write changes or removes a schema. A copy may bring one where there is none.

use engram_cluster::control::SpaceRecord;
use engram_core::command::{Expected, Op, OpOutcome, Rejection, Remember, RestoreMemory};
use engram_core::transaction::{SCHEMA_ID, SCHEMA_LABEL, has_definitions, is_schema_id};
use engram_core::types::{Hlc, RequestId, SpaceConfig};
use engram_proto::v1;

use super::failure::InputError;
use super::input;
use super::writes::no_text;

/// Refuses the id and the label of a schema in the write of a memory.
pub fn check_unreserved<'a>(
    id: &str,
    labels: impl IntoIterator<Item = &'a String>,
) -> Result<(), InputError> {
    if is_schema_id(id) {
        return Err(InputError::Invalid(format!(
            "the id {SCHEMA_ID} is reserved for the indexes and constraints; change those with CREATE and DROP statements"
        )));
    }
    match labels.into_iter().any(|label| label == SCHEMA_LABEL) {
        true => Err(InputError::Reserved(format!("the label {SCHEMA_LABEL}"))),
        false => Ok(()),
    }
}

/// Returns the outcome of an operation that must not reach the log, because it would change a schema.
pub fn outcome_without_write(op: &Op) -> Option<OpOutcome> {
    op.memory_or_slot()
        .ok()
        .filter(|id| is_schema_id(id.as_str()))?;
    match op {
        Op::Forget(_) => Some(OpOutcome::Forgotten { existed: false }),
        Op::Update(_) => Some(OpOutcome::NoSuchMemory),
        Op::Remember(_) | Op::RememberText(..) => {
            Some(OpOutcome::Rejected(Rejection::VersionMismatch {
                expected: "the id of a memory".into(),
                found: "has the id that is reserved for the indexes and constraints".into(),
            }))
        }
        // These leave an existing record's definitions alone. Only 0.3 could give a schema an expiry.
        Op::RestoreMemory(_)
        | Op::RestoreText(..)
        | Op::IndexText(_)
        | Op::Expire(_)
        | Op::Associate(_)
        | Op::Dissociate(_)
        | Op::PutEdge(_)
        | Op::ReplaceEdges(_)
        | Op::Detach(_)
        | Op::RestoreEdge(_)
        | Op::RestoreEdgeWithProperties(..) => None,
    }
}

/// Checks a record of an import: a memory, or the schema that an export has written.
pub fn imported(
    config: &SpaceConfig,
    request: RequestId,
    record: v1::Memory,
) -> Result<Remember, InputError> {
    if !is_schema_id(&record.id) {
        return input::remember(config, request, record, &[], Expected::Anything);
    }
    let mut schema = input::record(config, request, record, &[], Expected::Anything)?;
    keep_only_definitions(&mut schema)?;
    Ok(schema)
}

/// Checks an operation of a restore in the same way.
pub fn restored(mut op: Op) -> Result<Op, InputError> {
    let (record, text) = match &mut op {
        Op::RestoreMemory(restore) => (&mut restore.memory, None),
        Op::RestoreText(restore, text) => (&mut restore.memory, Some(text)),
        _ => return Ok(op),
    };
    if is_schema_id(record.id.as_str()) {
        keep_only_definitions(record)?;
        if let Some(text) = text {
            *text = no_text();
        }
    }
    Ok(op)
}

fn keep_only_definitions(schema: &mut Remember) -> Result<(), InputError> {
    if !has_definitions(&schema.values) || !schema.labels.contains(SCHEMA_LABEL) {
        return check_unreserved(schema.id.as_str(), []);
    }
    schema.labels.retain(|label| label == SCHEMA_LABEL);
    (schema.content, schema.embedding_model) = Default::default();
    (schema.embedding, schema.expires_at_millis) = (None, None);
    Ok(())
}

/// The operation that stores an imported schema, unless one exists.
pub fn creation(space: &SpaceRecord, schema: Remember, now: Hlc) -> Op {
    let restore = RestoreMemory {
        memory: Remember {
            expected: Expected::Absent,
            ..schema
        },
        created: now,
        updated: now,
    };
    match space.text {
        Some(_) => Op::RestoreText(restore, no_text()),
        None => Op::RestoreMemory(restore),
    }
}

/// Why an imported schema was not stored.
pub fn has_another() -> InputError {
    InputError::Invalid(
        "the space already has other indexes or constraints, which an import does not change; \
         add the imported ones with CREATE statements, or import into a new space"
            .into(),
    )
}
