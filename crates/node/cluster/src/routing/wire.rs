//! Reads as typed values, each with the type of its answer (ADR 0037). A query or an answer is encoded only when it
//! leaves its node.

use std::any::Any;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use engram_core::device_sync::SyncQuestion;
use engram_core::spread::Claim;
use engram_core::types::{EdgeContext, MemoryHash};
use engram_proto::convert::{decode_record, encode_record};
use engram_proto::peer::{self, AsOf};
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Refusal;

/// A read of one partition.
pub trait Ask: Clone + Send + Sync + 'static {
    /// Unique. The query travels under it.
    const NAME: &'static str;
    /// What one partition answers.
    type Partial: Send + Sync + 'static;
    type Codec: Codec<Self> + Codec<Self::Partial>;

    fn into_query(self) -> Query {
        Query::new(Self::NAME.into(), Payload::local::<_, Self::Codec>(self))
    }

    /// Asks about the newest state, whatever its model.
    fn into_read_query(self) -> ReadQuery {
        self.into_query().into()
    }

    fn accepts(query: &Query) -> bool {
        query.name() == Self::NAME
    }

    /// `None` if the query is of another read, or malformed.
    fn from_query(query: &Query) -> Option<&Self> {
        match &Self::accepts(query).then_some(query)?.0.payload {
            Payload::Local(value, _) => value.downcast_ref(),
            Payload::Received(bytes) => {
                let decode = || <Self::Codec as Codec<Self>>::decode(bytes.clone());
                let decoded = (query.0.decoded).get_or_init(|| Some(Box::new(decode()?)));
                decoded.as_ref()?.downcast_ref()
            }
        }
    }

    fn parse(query: &Query) -> Result<&Self, Refusal> {
        Self::from_query(query).ok_or_else(|| Refusal::Invalid("the query is malformed".into()))
    }

    fn wrap_answer(partial: Self::Partial) -> Answer {
        Answer(Payload::local::<_, Self::Codec>(partial))
    }

    fn unwrap_answer(answer: Answer) -> Option<Self::Partial> {
        match answer.0 {
            Payload::Local(value, _) => value.downcast().ok().map(|it| *it),
            Payload::Received(bytes) => Self::Codec::decode(bytes),
        }
    }
}

type Value = dyn Any + Send + Sync;

#[derive(Debug)]
enum Payload {
    /// A value of this node, and the function that encodes it.
    Local(Box<Value>, fn(&Value) -> Bytes),
    Received(Bytes),
}

impl Payload {
    fn local<T: Any + Send + Sync, C: Codec<T>>(value: T) -> Self {
        let encode = |value: &Value| value.downcast_ref().map(C::encode).unwrap_or_default();
        Self::Local(Box::new(value), encode)
    }

    fn encode(&self) -> Bytes {
        match self {
            Self::Local(value, encode) => encode(&**value),
            Self::Received(bytes) => bytes.clone(),
        }
    }
}

/// The query of any read. Cheap to clone.
#[derive(Clone)]
pub struct Query(Arc<NamedPayload>);

struct NamedPayload {
    name: Cow<'static, str>,
    payload: Payload,
    /// A received query is decoded once, however often routing looks at it.
    decoded: OnceLock<Option<Box<Value>>>,
}

impl Query {
    fn new(name: Cow<'static, str>, payload: Payload) -> Self {
        Self(Arc::new(NamedPayload {
            name,
            payload,
            decoded: OnceLock::new(),
        }))
    }

    #[must_use]
    pub fn received(name: String, message: Bytes) -> Self {
        Self::new(name.into(), Payload::Received(message))
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.name
    }

    #[must_use]
    pub fn encode(&self) -> Bytes {
        self.0.payload.encode()
    }

    /// Answers the query as the read `R`.
    ///
    /// # Errors
    /// When it is malformed, or `answer` fails.
    pub fn answer<R: Ask>(
        &self,
        answer: impl FnOnce(&R) -> Result<R::Partial, Refusal>,
    ) -> Result<Answer, Refusal> {
        answer(R::parse(self)?).map(R::wrap_answer)
    }
}

/// A query, and the state that it asks about.
#[derive(Clone)]
pub struct ReadQuery {
    pub query: Query,
    /// The read is refused unless the partition's vectors are of this model.
    pub model: Option<String>,
    /// Read this past state instead of the newest.
    pub as_of: Option<AsOf>,
}

impl From<Query> for ReadQuery {
    fn from(query: Query) -> Self {
        Self {
            query,
            model: None,
            as_of: None,
        }
    }
}

/// The answer to any read. Only the read's own type can open it.
#[derive(Debug)]
pub struct Answer(Payload);

impl Answer {
    pub(super) fn received(bytes: Bytes) -> Self {
        Self(Payload::Received(bytes))
    }

    pub(super) fn encode(&self) -> Bytes {
        self.0.encode()
    }

    /// The answer, if this node gave it and it is of that type.
    pub(super) fn local_mut<T: Any>(&mut self) -> Option<&mut T> {
        match &mut self.0 {
            Payload::Local(value, _) => value.downcast_mut(),
            Payload::Received(_) => None,
        }
    }
}

#[derive(Debug)]
pub struct Served {
    /// Covers all that the answer rests on.
    pub position: EdgeContext,
    pub answer: Answer,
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

/// A record that is already encoded, because its type depends on the question.
pub struct Encoded(pub Bytes);

impl Codec<Encoded> for Record {
    fn encode(value: &Encoded) -> Bytes {
        value.0.clone()
    }

    fn decode(bytes: Bytes) -> Option<Encoded> {
        Some(Encoded(bytes))
    }
}

/// Gives each read its name, the type of its answer and its codec.
#[macro_export]
macro_rules! reads {
    ($($name:literal: $read:ty => $partial:ty, $codec:ident;)*) => {$(
        impl $crate::routing::wire::Ask for $read {
            const NAME: &'static str = $name;
            type Partial = $partial;
            type Codec = $crate::routing::wire::$codec;
        }
    )*};
}

// The reads whose queries are types of lower crates.
reads! {
    "backup-open": peer::BackUpOpenQuery => peer::BackUpOpenAnswer, Protobuf;
    "backup-page": peer::BackUpPageQuery => peer::BackUpPageAnswer, Protobuf;
    // Only the primary answers it, with the claimed memories that may not fire.
    "claim": Claim => Vec<MemoryHash>, Record;
    "compare": peer::CompareQuery => peer::CompareAnswer, Protobuf;
    "conflicts": peer::ConflictsQuery => peer::ConflictsAnswer, Protobuf;
    "count": peer::CountQuery => peer::CountAnswer, Protobuf;
    "exists": peer::ExistsQuery => peer::ExistsAnswer, Protobuf;
    "export": peer::ExportQuery => peer::ExportAnswer, Protobuf;
    "get": peer::GetQuery => peer::GetAnswer, Protobuf;
    "history": peer::HistoryQuery => peer::HistoryAnswer, Protobuf;
    "list": peer::ListQuery => peer::ListAnswer, Protobuf;
    "mark": peer::MarkQuery => peer::MarkAnswer, Protobuf;
    "neighbors": peer::NeighborsQuery => peer::NeighborsAnswer, Protobuf;
    "reach": peer::ReachQuery => peer::ReachAnswer, Protobuf;
    "recall": peer::RecallQuery => peer::RecallAnswer, Protobuf;
    "status": peer::StatusQuery => peer::StatusAnswer, Protobuf;
    "sync": SyncQuestion => Encoded, Record;
}
