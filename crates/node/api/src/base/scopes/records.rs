//! The records of a chunk, which are the writes that keep their timestamps, in a scope.

use engram_core::command::Op;
use engram_core::derivation::ID_FIELDS;
use engram_core::scope::{Scope, id_in};
use engram_core::text::document::{DOCUMENT, PROPERTY, SCOPED};
use engram_core::types::{MemoryId, Value, Values};

use crate::base::failure::InputError;

pub(crate) fn enter(mut op: Op, scope: Option<&Scope>) -> Result<Op, InputError> {
    let Some(scope) = scope else {
        return Ok(op);
    };
    let store = |id: &mut MemoryId| {
        let (what, stored) = ("an id in the scope", id_in(Some(scope), id.clone()));
        stored
            .map(|it| *id = it)
            .map_err(|why| InputError::MemoryId { what, why })
    };
    match &mut op {
        Op::RestoreMemory(restore) | Op::RestoreText(restore, _) => {
            store(&mut restore.memory.id)?;
            store_marks(&mut restore.memory.values, scope);
        }
        Op::RestoreEdge(edge) | Op::RestoreEdgeWithProperties(edge, _) => {
            store(&mut edge.from)?;
            store(&mut edge.to)?;
        }
        _ => return Err(super::takes_no_scope()),
    }
    Ok(op)
}

/// As `translate_marks` does for the messages of the API.
fn store_marks(values: &mut Values, scope: &Scope) {
    let Some(Value::Object(marks)) = values.get_mut(PROPERTY) else {
        return;
    };
    for field in ID_FIELDS {
        let ids = match marks.get_mut(field) {
            Some(Value::List(ids)) => &mut ids[..],
            Some(id) => std::slice::from_mut(id),
            None => continue,
        };
        for id in ids {
            if let Value::Text(id) = id {
                *id = scope.stored_id(id);
            }
        }
    }
    if marks.contains_key(DOCUMENT) {
        marks.insert(SCOPED.to_owned(), Value::Boolean(true));
    }
}
