//! Fits reads into the released `Query` and `Answer`, which cannot gain variants.
//!
//! What must hold: a released read keeps its bytes, because older nodes ask and answer it during a rolling upgrade.

use std::borrow::Cow;

use bytes::Bytes;
use engram_core::partition::Duplicate;
use engram_proto::peer;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::HistoryQuestion;
use super::wire::{Ask, Codec, Duplicates, HasSchema, Named, Protobuf, Record, Serve};

/// What follows this name in the query. `Query::Sync` is the carrier: its own records never begin with zero.
fn message_of(name: &str, query: &Query) -> Option<Bytes> {
    let Query::Sync(bytes) = query else {
        return None;
    };
    let rest = bytes.strip_prefix(&[0])?.strip_prefix(name.as_bytes())?;
    Some(bytes.slice_ref(rest.strip_prefix(&[0])?))
}

pub(super) fn is_named(query: &Query) -> bool {
    matches!(query, Query::Sync(bytes) if bytes.starts_with(&[0]))
}

impl<R: Named> Ask for R {
    type Partial = R::Reply;

    fn into_query(self) -> Query {
        let parts: [&[u8]; 4] = [&[0], R::NAME.as_bytes(), &[0], &R::Codec::encode(&self)];
        Query::Sync(parts.concat().into())
    }

    fn unwrap_answer(answer: Answer) -> Option<R::Reply> {
        match answer {
            Answer::Sync(bytes) => R::Codec::decode(bytes),
            _ => None,
        }
    }
}

impl<R: Named> Serve for R {
    fn accepts(query: &Query) -> bool {
        message_of(R::NAME, query).is_some()
    }

    fn from_query(query: &Query) -> Option<Cow<'_, Self>> {
        <R::Codec as Codec<R>>::decode(message_of(R::NAME, query)?).map(Cow::Owned)
    }

    fn wrap_answer(partial: R::Reply) -> Answer {
        Answer::Sync(R::Codec::encode(&partial))
    }
}

/// A record in the first field of a message, as some reads were released.
pub struct RecordInProtobuf;

impl<T: Serialize + DeserializeOwned> Codec<T> for RecordInProtobuf {
    fn encode(value: &T) -> Bytes {
        Protobuf::encode(&Record::encode(value))
    }

    fn decode(bytes: Bytes) -> Option<T> {
        Record::decode(Protobuf::decode(bytes)?)
    }
}

// Release 0.3 knows these two as questions about history.
impl Ask for HasSchema {
    type Partial = bool;

    fn into_query(self) -> Query {
        Query::History(HistoryQuestion::HasSchema.to_query(None))
    }

    fn unwrap_answer(answer: Answer) -> Option<bool> {
        Record::decode(peer::HistoryQuery::unwrap_answer(answer)?.record)
    }
}

impl Ask for Duplicates {
    type Partial = Vec<Duplicate>;

    fn into_query(self) -> Query {
        Query::History(HistoryQuestion::Duplicates(self.0).to_query(None))
    }

    fn unwrap_answer(answer: Answer) -> Option<Vec<Duplicate>> {
        Record::decode(peer::HistoryQuery::unwrap_answer(answer)?.record)
    }
}

macro_rules! released {
    ($($variant:ident: $query:ident -> $answer:ident;)*) => {$(
        impl Ask for peer::$query {
            type Partial = peer::$answer;

            fn into_query(self) -> Query {
                Query::$variant(self)
            }

            fn unwrap_answer(answer: Answer) -> Option<Self::Partial> {
                match answer {
                    Answer::$variant(partial) => Some(partial),
                    _ => None,
                }
            }
        }

        impl Serve for peer::$query {
            fn accepts(query: &Query) -> bool {
                matches!(query, Query::$variant(_))
            }

            fn from_query(query: &Query) -> Option<Cow<'_, Self>> {
                match query {
                    Query::$variant(read) => Some(Cow::Borrowed(read)),
                    _ => None,
                }
            }

            fn wrap_answer(partial: Self::Partial) -> Answer {
                Answer::$variant(partial)
            }
        }
    )*};
}

// The reads of 0.1 and 0.2. This list does not grow.
released! {
    BackUpOpen: BackUpOpenQuery -> BackUpOpenAnswer;
    BackUpPage: BackUpPageQuery -> BackUpPageAnswer;
    Compare: CompareQuery -> CompareAnswer;
    Conflicts: ConflictsQuery -> ConflictsAnswer;
    Count: CountQuery -> CountAnswer;
    Exists: ExistsQuery -> ExistsAnswer;
    Expand: ExpandQuery -> ExpandAnswer;
    Export: ExportQuery -> ExportAnswer;
    Get: GetQuery -> GetAnswer;
    History: HistoryQuery -> HistoryAnswer;
    List: ListQuery -> ListAnswer;
    Mark: MarkQuery -> MarkAnswer;
    Neighbors: NeighborsQuery -> NeighborsAnswer;
    Reach: ReachQuery -> ReachAnswer;
    Recall: RecallQuery -> RecallAnswer;
    Status: StatusQuery -> StatusAnswer;
    Text: TextQuery -> TextAnswer;
}
