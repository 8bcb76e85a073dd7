//! Reads as typed values, each with the type of its answer (ADR 0037). `variants` puts them into the peer protocol.

use std::borrow::Cow;

use bytes::Bytes;
use engram_core::history::MergeSpec;
use engram_proto::convert::{decode_record, encode_record};
use engram_proto::peer::ReadQuery;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Refusal;

/// A read, for the node that asks.
pub trait Ask: Clone {
    /// What one partition answers.
    type Partial;

    fn into_query(self) -> Query;
    fn unwrap_answer(answer: Answer) -> Option<Self::Partial>;

    /// Asks about the newest state, whatever its model.
    fn into_read_query(self) -> ReadQuery {
        ReadQuery {
            query: Some(self.into_query()),
            ..ReadQuery::default()
        }
    }
}

/// A read, for the node that answers.
pub trait Serve: Ask {
    fn accepts(query: &Query) -> bool;
    fn from_query(query: &Query) -> Option<Cow<'_, Self>>;
    fn wrap_answer(partial: Self::Partial) -> Answer;

    fn parse(query: &Query) -> Result<Cow<'_, Self>, Refusal> {
        Self::from_query(query).ok_or_else(|| Refusal::Invalid("the query is malformed".into()))
    }
}

/// A read that travels under its name, so it needs no variant in the peer protocol. It gets [`Ask`] and [`Serve`].
pub trait Named: Clone {
    /// Unique, and never changed once it is released.
    const NAME: &'static str;
    type Reply;
    type Codec: Codec<Self> + Codec<Self::Reply>;
}

pub trait Codec<T> {
    fn encode(value: &T) -> Bytes;
    fn decode(bytes: Bytes) -> Option<T>;
}

pub struct Protobuf;

impl<T: Message + Default> Codec<T> for Protobuf {
    fn encode(value: &T) -> Bytes {
        value.encode_to_vec().into()
    }

    fn decode(bytes: Bytes) -> Option<T> {
        T::decode(bytes).ok()
    }
}

/// Field and variant order is the format.
pub struct Record;

impl<T: Serialize + DeserializeOwned> Codec<T> for Record {
    fn encode(value: &T) -> Bytes {
        encode_record(value)
    }

    fn decode(bytes: Bytes) -> Option<T> {
        decode_record(&bytes).ok()
    }
}

/// Asks whether a partition holds a schema.
#[derive(Clone)]
pub struct HasSchema;

/// Asks what breaks a unique constraint, now or after a merge.
#[derive(Clone)]
pub struct Duplicates(pub Option<MergeSpec>);
