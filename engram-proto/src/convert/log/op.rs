//! The operations of a write, and their outcomes.

use bytes::Bytes;
use engram_types::command::{
    Associate, Dissociate, Forget, IndexText, Op, OpOutcome, Rejection, Update, Write,
};
use engram_types::model::{Embedding, Hlc, Sequence};

use super::memory::{expected_from_wire, expected_to_wire};
use super::{
    client, floats_from_bytes, floats_to_bytes, known, memory_id, relation, required, unit,
};
use crate::convert::{DecodeError, decode_record, encode_record, values_from_api, values_to_api};
use crate::log::{self as wire, update::Expiry};

impl From<&Write> for wire::Write {
    fn from(write: &Write) -> Self {
        let op = |(index, op): &(u32, Op)| wire::Op {
            index: *index,
            op: Some(op.into()),
        };
        Self {
            client: write.client.0.to_vec().into(),
            counter: write.counter,
            retried: write.retried,
            stamp: write.stamp.0,
            ops: write.ops.iter().map(op).collect(),
        }
    }
}

impl TryFrom<wire::Write> for Write {
    type Error = DecodeError;

    fn try_from(message: wire::Write) -> Result<Self, DecodeError> {
        let mut ops: Vec<(u32, Op)> = Vec::with_capacity(message.ops.len());
        for op in message.ops {
            if ops.last().is_some_and(|(last, _)| *last >= op.index) {
                let actual = u64::from(op.index);
                return Err(DecodeError::OutOfRange {
                    what: "operation index",
                    actual,
                });
            }
            ops.push((op.index, known("an operation", op.op)?.try_into()?));
        }
        Ok(Self {
            client: client(&message.client)?,
            counter: message.counter,
            retried: message.retried,
            stamp: Hlc(message.stamp),
            ops,
        })
    }
}

impl From<&Op> for wire::op::Op {
    fn from(op: &Op) -> Self {
        match op {
            Op::Remember(remember) => Self::Remember(remember.into()),
            Op::Forget(forget) => Self::Forget(wire::Forget {
                id: forget.id.as_str().to_owned(),
                expected: expected_to_wire(forget.expected),
                context: Some((&forget.context).into()),
                purge: forget.purge,
            }),
            Op::Associate(edge) => Self::Associate(wire::Associate {
                from: edge.from.as_str().to_owned(),
                to: edge.to.as_str().to_owned(),
                relation: edge.relation.as_str().to_owned(),
                weight: edge.weight.bits(),
                confidence: edge.confidence.bits(),
            }),
            Op::Dissociate(edge) => Self::Dissociate(wire::Dissociate {
                from: edge.from.as_str().to_owned(),
                to: edge.to.as_str().to_owned(),
                relation: edge.relation.as_str().to_owned(),
                context: Some((&edge.context).into()),
            }),
            Op::RestoreMemory(restore) => Self::RestoreMemory(restore.into()),
            Op::RememberText(remember, text) => Self::RememberText(wire::RememberText {
                memory: Some(remember.into()),
                text: Some(text.into()),
            }),
            Op::RestoreText(restore, text) => Self::RestoreText(wire::RestoreText {
                memory: Some(restore.into()),
                text: Some(text.into()),
            }),
            Op::IndexText(index) => Self::IndexText(wire::IndexText {
                id: index.id.as_str().to_owned(),
                version: index.version.0,
                text: Some((&index.text).into()),
            }),
            Op::RestoreEdge(restore) => Self::RestoreEdge(restore.into()),
            Op::Update(update) => Self::Update(update.into()),
            Op::Expire(id) => Self::Expire(id.as_str().to_owned()),
            Op::PutEdge(put) => Self::PutEdge(put.into()),
            Op::ReplaceEdges(replace) => Self::ReplaceEdges(replace.into()),
            Op::Detach(detach) => Self::Detach(detach.into()),
            Op::RestoreEdgeWithProperties(restore, properties) => {
                Self::RestoreEdgeWithProperties(wire::RestoreEdgeWithProperties {
                    edge: Some(restore.into()),
                    properties: values_to_api(properties),
                })
            }
        }
    }
}

impl TryFrom<wire::op::Op> for Op {
    type Error = DecodeError;

    fn try_from(op: wire::op::Op) -> Result<Self, DecodeError> {
        use wire::op::Op as Wire;
        Ok(match op {
            Wire::Remember(remember) => Self::Remember(remember.try_into()?),
            Wire::Forget(forget) => Self::Forget(Forget {
                id: memory_id("id", forget.id)?,
                expected: expected_from_wire(forget.expected)?,
                context: required("context", forget.context)?.try_into()?,
                purge: forget.purge,
            }),
            Wire::Associate(edge) => Self::Associate(Associate {
                from: memory_id("from", edge.from)?,
                to: memory_id("to", edge.to)?,
                relation: relation(edge.relation)?,
                weight: unit("weight", edge.weight)?,
                confidence: unit("confidence", edge.confidence)?,
            }),
            Wire::Dissociate(edge) => Self::Dissociate(Dissociate {
                from: memory_id("from", edge.from)?,
                to: memory_id("to", edge.to)?,
                relation: relation(edge.relation)?,
                context: required("context", edge.context)?.try_into()?,
            }),
            Wire::RestoreMemory(restore) => Self::RestoreMemory(restore.try_into()?),
            Wire::RememberText(remember) => Self::RememberText(
                required("memory", remember.memory)?.try_into()?,
                required("text", remember.text)?.try_into()?,
            ),
            Wire::RestoreText(restore) => Self::RestoreText(
                required("memory", restore.memory)?.try_into()?,
                required("text", restore.text)?.try_into()?,
            ),
            Wire::IndexText(index) => Self::IndexText(IndexText::new(
                memory_id("id", index.id)?,
                Sequence(index.version),
                required("text", index.text)?.try_into()?,
            )),
            Wire::RestoreEdge(restore) => Self::RestoreEdge(restore.try_into()?),
            Wire::Update(update) => Self::Update(update.try_into()?),
            Wire::Expire(id) => Self::Expire(memory_id("id", id)?),
            Wire::PutEdge(put) => Self::PutEdge(put.try_into()?),
            Wire::ReplaceEdges(replace) => Self::ReplaceEdges(replace.try_into()?),
            Wire::Detach(detach) => Self::Detach(detach.try_into()?),
            Wire::RestoreEdgeWithProperties(restore) => Self::RestoreEdgeWithProperties(
                required("edge", restore.edge)?.try_into()?,
                values_from_api(restore.properties)?,
            ),
        })
    }
}

impl From<&Update> for wire::Update {
    fn from(update: &Update) -> Self {
        let embedding = |embedding: &Option<Embedding>| match embedding {
            Some(embedding) => floats_to_bytes(embedding.components()),
            None => Bytes::new(),
        };
        let expiry =
            |at: Option<u64>| at.map_or(Expiry::Never(wire::Nothing {}), Expiry::ExpiresAtMillis);
        Self {
            id: update.id.as_str().to_owned(),
            expected: expected_to_wire(update.expected),
            content: update.content.clone(),
            embedding: update.embedding.as_ref().map(embedding),
            embedding_model: update.embedding_model.clone(),
            clear_labels: update.clear_labels,
            remove_labels: update.remove_labels.iter().cloned().collect(),
            add_labels: update.add_labels.iter().cloned().collect(),
            clear_properties: update.clear_properties,
            unset_properties: update.unset_properties.iter().cloned().collect(),
            set_properties: values_to_api(&update.set_properties),
            confidence: update.confidence.map(|confidence| confidence.bits()),
            expiry: update.expires_at_millis.map(expiry),
            text: update.text.as_ref().map(Into::into),
        }
    }
}

impl TryFrom<wire::Update> for Update {
    type Error = DecodeError;

    fn try_from(message: wire::Update) -> Result<Self, DecodeError> {
        let mut update = Self::new(memory_id("id", message.id)?);
        update.expected = expected_from_wire(message.expected)?;
        update.content = message.content;
        update.text = message.text.map(TryInto::try_into).transpose()?;
        update.embedding = match message.embedding.as_deref() {
            None => None,
            Some([]) => Some(None),
            Some(bytes) => Some(Some(Embedding::from_log(floats_from_bytes(bytes)?)?)),
        };
        update.embedding_model = message.embedding_model;
        update.clear_labels = message.clear_labels;
        update.remove_labels = message.remove_labels.into_iter().collect();
        update.add_labels = message.add_labels.into_iter().collect();
        update.clear_properties = message.clear_properties;
        update.unset_properties = message.unset_properties.into_iter().collect();
        update.set_properties = values_from_api(message.set_properties)?;
        let confidence = message.confidence.map(|bits| unit("confidence", bits));
        update.confidence = confidence.transpose()?;
        update.expires_at_millis = message.expiry.map(|expiry| match expiry {
            Expiry::ExpiresAtMillis(at) => Some(at),
            Expiry::Never(wire::Nothing {}) => None,
        });
        Ok(update)
    }
}

impl From<&OpOutcome> for wire::outcome::Outcome {
    fn from(outcome: &OpOutcome) -> Self {
        match outcome {
            OpOutcome::Remembered { version, created } => Self::Remembered(wire::Remembered {
                version: version.0,
                created: *created,
            }),
            OpOutcome::Forgotten { existed } => {
                Self::Forgotten(wire::Forgotten { existed: *existed })
            }
            OpOutcome::EdgeChanged => Self::EdgeChanged(wire::Nothing {}),
            OpOutcome::NoSuchMemory => Self::NoSuchMemory(wire::Nothing {}),
            OpOutcome::OverLimit => Self::OverLimit(wire::Nothing {}),
            OpOutcome::History(outcome) => Self::History(encode_record(outcome)),
            OpOutcome::Sync(outcome) => Self::Sync(encode_record(outcome)),
            OpOutcome::Split(outcome) => Self::Split(encode_record(outcome)),
            OpOutcome::ModelChanging => Self::ModelChanging(wire::Nothing {}),
            OpOutcome::EdgesReplaced { removed, skipped } => {
                Self::EdgesReplaced(wire::EdgesReplaced {
                    removed: *removed,
                    skipped: skipped.clone(),
                })
            }
            OpOutcome::Detached { removed, complete } => Self::Detached(wire::Detached {
                removed: *removed,
                complete: *complete,
            }),
            OpOutcome::Rejected(rejection) => Self::Rejected(rejection.into()),
            OpOutcome::Restored { fresh } => Self::Restored(wire::Restored { fresh: *fresh }),
            OpOutcome::Loaded { memories, edges } => Self::Loaded(wire::Loaded {
                memories: *memories,
                edges: *edges,
            }),
        }
    }
}

impl TryFrom<wire::outcome::Outcome> for OpOutcome {
    type Error = DecodeError;

    fn try_from(outcome: wire::outcome::Outcome) -> Result<Self, DecodeError> {
        use wire::outcome::Outcome;
        Ok(match outcome {
            Outcome::Remembered(remembered) => Self::Remembered {
                version: Sequence(remembered.version),
                created: remembered.created,
            },
            Outcome::Forgotten(forgotten) => Self::Forgotten {
                existed: forgotten.existed,
            },
            Outcome::EdgeChanged(wire::Nothing {}) => Self::EdgeChanged,
            Outcome::NoSuchMemory(wire::Nothing {}) => Self::NoSuchMemory,
            Outcome::OverLimit(wire::Nothing {}) => Self::OverLimit,
            Outcome::History(outcome) => Self::History(decode_record(&outcome)?),
            Outcome::Sync(outcome) => Self::Sync(decode_record(&outcome)?),
            Outcome::Split(outcome) => Self::Split(decode_record(&outcome)?),
            Outcome::ModelChanging(wire::Nothing {}) => Self::ModelChanging,
            Outcome::EdgesReplaced(wire::EdgesReplaced { removed, skipped }) => {
                Self::EdgesReplaced { removed, skipped }
            }
            Outcome::Detached(wire::Detached { removed, complete }) => {
                Self::Detached { removed, complete }
            }
            Outcome::Rejected(rejection) => Self::Rejected(rejection.try_into()?),
            Outcome::Restored(restored) => Self::Restored {
                fresh: restored.fresh,
            },
            Outcome::Loaded(loaded) => Self::Loaded {
                memories: loaded.memories,
                edges: loaded.edges,
            },
        })
    }
}

impl From<&Rejection> for wire::Rejection {
    fn from(rejection: &Rejection) -> Self {
        use wire::rejection::Why;
        let why = match rejection {
            Rejection::VersionMismatch { expected, found } => {
                Why::VersionMismatch(wire::VersionMismatch {
                    expected: expected.clone(),
                    found: found.clone(),
                })
            }
            Rejection::RequestTooOld => Why::RequestTooOld(wire::Nothing {}),
            Rejection::NotInPartition => Why::NotInPartition(wire::Nothing {}),
            Rejection::WrongDimension { expected, actual } => {
                Why::WrongDimension(wire::WrongDimension {
                    expected: *expected,
                    actual: *actual,
                })
            }
            Rejection::HashCollision => Why::HashCollision(wire::Nothing {}),
            Rejection::NotFresh => Why::NotFresh(wire::Nothing {}),
        };
        Self { why: Some(why) }
    }
}

impl TryFrom<wire::Rejection> for Rejection {
    type Error = DecodeError;

    fn try_from(message: wire::Rejection) -> Result<Self, DecodeError> {
        use wire::rejection::Why;
        Ok(match known("a rejection", message.why)? {
            Why::VersionMismatch(mismatch) => Self::VersionMismatch {
                expected: mismatch.expected,
                found: mismatch.found,
            },
            Why::RequestTooOld(wire::Nothing {}) => Self::RequestTooOld,
            Why::NotInPartition(wire::Nothing {}) => Self::NotInPartition,
            Why::WrongDimension(wrong) => Self::WrongDimension {
                expected: wrong.expected,
                actual: wrong.actual,
            },
            Why::HashCollision(wire::Nothing {}) => Self::HashCollision,
            Why::NotFresh(wire::Nothing {}) => Self::NotFresh,
        })
    }
}

#[cfg(test)]
mod tests {
    use engram_types::command::Expected;
    use engram_types::model::{MemoryId, Unit, Value};
    use prost::Message as _;

    use super::*;

    #[test]
    fn keeping_setting_and_removing_stay_apart() {
        let keeps = Update::new(MemoryId::new("m").unwrap());
        let mut removes = keeps.clone();
        (removes.embedding, removes.expires_at_millis) = (Some(None), Some(None));
        (removes.content, removes.confidence) = (Some(String::new()), Some(Unit::ZERO));
        (removes.clear_labels, removes.clear_properties) = (true, true);
        removes.remove_labels = ["old".to_owned()].into();
        removes.unset_properties = ["gone".to_owned()].into();
        let mut sets = keeps.clone();
        sets.embedding = Some(Embedding::from_log(vec![0.5]).ok());
        (sets.expires_at_millis, sets.embedding_model) = (Some(Some(0)), "model".into());
        sets.expected = Expected::Version(Sequence(4));
        sets.add_labels = ["new".to_owned()].into();
        sets.set_properties = [("k".to_owned(), Value::List(vec![Value::Null]))].into();
        for update in [keeps, removes, sets] {
            let bytes = wire::Update::from(&update).encode_to_vec();
            assert_eq!(
                wire::Update::decode(&bytes[..]).unwrap().try_into(),
                Ok(update)
            );
        }
    }
}
