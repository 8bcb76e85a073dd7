//! The operations of a write, and their outcomes.

use bytes::Bytes;
use engram_types::command::{
    Associate, Dissociate, Forget, IndexText, Op, OpOutcome, Rejection, Update, Write,
};
use engram_types::device_sync::SyncOutcome;
use engram_types::history::HistoryOutcome;
use engram_types::model::Hlc;
use engram_types::split::SplitOutcome;
use engram_types::transaction::TransactionId;

use super::field::{Field, conversions, fields, message, oneof};
use super::{client, known};
use crate::convert::{DecodeError, decode_record, encode_record};
use crate::log::{
    self as wire, op::Op as WireOp, outcome::Outcome, rejection::Why, update::Expiry,
};

/// Outcomes are found by the indexes of the operations, so these must ascend.
pub(super) fn check_order(write: &Write) -> Result<(), DecodeError> {
    match write.ops.array_windows().find(|[a, b]| a.0 >= b.0) {
        Some([_, (index, _)]) => Err(DecodeError::OutOfRange {
            what: "operation index",
            actual: u64::from(*index),
        }),
        None => Ok(()),
    }
}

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
        let op = |it: wire::Op| Ok((it.index, known("an operation", it.op)?.try_into()?));
        Ok(Self {
            client: client(&message.client)?,
            counter: message.counter,
            retried: message.retried,
            stamp: Hlc(message.stamp),
            ops: message
                .ops
                .into_iter()
                .map(op)
                .collect::<Result<_, DecodeError>>()?,
        })
    }
}

conversions! { Op as WireOp, Update as wire::Update, OpOutcome as Outcome, Rejection as wire::Rejection }

oneof! { Op as WireOp {
    Remember(remember),
    Forget(forget),
    Associate(edge),
    Dissociate(edge),
    RestoreMemory(restore),
    RestoreEdge(restore),
    IndexText(index),
    Update(update),
    Expire(id),
    PutEdge(put),
    ReplaceEdges(replace),
    Detach(detach),
} and {
    RememberText(memory, text) in RememberText,
    RestoreText(memory, text) in RestoreText,
    RestoreEdgeWithProperties(edge, properties) in RestoreEdgeWithProperties,
} }

message! { Forget as Forget { id, expected, context, purge } }
message! { Associate as Associate { from, to, relation, weight, confidence } }
message! { Dissociate as Dissociate { from, to, relation, context } }
message! { IndexText::new(id, version, text) as IndexText {} }
message! { Update::new(id) as Update {
    expected, content, text, embedding, embedding_model, clear_labels, remove_labels, add_labels,
    clear_properties, unset_properties, set_properties, confidence, expires_at_millis as expiry
} }

oneof! { OpOutcome as Outcome {
    History(outcome),
    Sync(outcome),
    Split(outcome),
    Rejected(rejection),
    Locked(holder),
    Unlisted(epoch),
    Unclaimed(claims),
} and {
    Remembered { version, created } in Remembered,
    Forgotten { existed } in Forgotten,
    EdgesReplaced { removed, skipped } in EdgesReplaced,
    Detached { removed, complete } in Detached,
    Restored { fresh } in Restored,
    Loaded { memories, edges } in Loaded,
    EdgeChanged in Nothing,
    NoSuchMemory in Nothing,
    OverLimit in Nothing,
    ModelChanging in Nothing,
    CommitUnknown in Nothing,
    Unannounced in Nothing,
} }

oneof! { Rejection as Why {} and {
    VersionMismatch { expected, found } in VersionMismatch,
    WrongDimension { expected, actual } in WrongDimension,
    RequestTooOld in Nothing,
    NotInPartition in Nothing,
    HashCollision in Nothing,
    NotFresh in Nothing,
    Constraint { expected, found } in VersionMismatch,
} }

fields! {
    HistoryOutcome, SyncOutcome, SplitOutcome, TransactionId as Bytes: |it| encode_record(it), |_, it| decode_record(&it);
    Vec<u8> as Bytes: |it| it.clone().into(), |_, it| Ok(it.into());
    Rejection as wire::Rejection:
        |it| wire::Rejection { why: Some(Field::encode(it)) },
        |what, it| Field::decode(what, known("a rejection", it.why)?);
    Option<u64> as Expiry:
        |at| at.map_or(Expiry::Never(wire::Nothing {}), Expiry::ExpiresAtMillis),
        |_, expiry| match expiry {
            Expiry::ExpiresAtMillis(at) => Ok(Some(at)),
            Expiry::Never(wire::Nothing {}) => Ok(None),
        };
}

#[cfg(test)]
mod tests {
    use engram_types::command::Expected;
    use engram_types::model::{Embedding, MemoryId, Sequence, Unit, Value};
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

    #[test]
    fn an_error_names_its_field() {
        let forget = wire::Forget {
            id: "m".into(),
            ..Default::default()
        };
        assert_eq!(
            Op::try_from(WireOp::Forget(forget)),
            Err(DecodeError::Missing("context"))
        );
        let detach = wire::Detach {
            targets: vec![Bytes::new()],
            ..Default::default()
        };
        let error = Op::try_from(WireOp::Detach(detach)).unwrap_err();
        assert_eq!(error.to_string(), "target has 0 bytes; expected 16");
    }
}
