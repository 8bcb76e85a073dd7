//! How a log entry holds the types that have no message of their own in it.

use bytes::Bytes;
use engram_types::command::LoadId;
use engram_types::model::{
    Embedding, HashSlot, Hlc, MarkId, MemoryHash, MemoryId, Relation, Sequence, SpaceId, Unit,
    Value,
};
use engram_types::storage::TableName;

use super::field::{Field, fields};
use super::{floats_from_bytes, floats_to_bytes, memory_id, relation, unit};
use crate::convert::{DecodeError, fixed};

fields! {
    bool, u32, u64, f64 as Self: |it| *it, |_, it| Ok(it);
    String as Self: |it| it.clone(), |_, it| Ok(it);
    Hlc, MarkId, Sequence, SpaceId as u64: |it| it.0, |_, it| Ok(Self(it));
    Unit as u64: |it| it.bits(), |what, it| unit(what, it);
    MemoryId as String: |it| it.as_str().to_owned(), |what, it| memory_id(what, it);
    Relation as String: |it| it.as_str().to_owned(), |_, it| relation(it);
    Value as crate::v1::Value: |it| it.into(), |_, it| it.try_into();
    LoadId, MemoryHash, TableName as Bytes:
        |it| it.0.to_vec().into(),
        |what, it| fixed(what, &it).map(Self);
    u128 as Bytes:
        |it| it.to_le_bytes().to_vec().into(),
        |what, it| fixed(what, &it).map(Self::from_le_bytes);
    HashSlot as u32:
        |it| it.0.into(),
        |what, it| u16::try_from(it).map(Self).map_err(|_| DecodeError::OutOfRange { what, actual: it.into() });
    Option<Embedding> as Bytes:
        |it| it.as_ref().map(|it| floats_to_bytes(it.components())).unwrap_or_default(),
        |_, it| match it.as_ref() {
            [] => Ok(None),
            bytes => Ok(Some(Embedding::from_log(floats_from_bytes(bytes)?)?)),
        };
}
