//! Puts typed reads into the variants of the peer protocol's `Query` and `Answer`.

use std::borrow::Cow;

use bytes::Bytes;
use engram_core::partition::Duplicate;
use engram_proto::peer;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;

use super::HistoryQuestion;
use super::wire::{Ask, Codec, Duplicates, HasSchema, Named, Record, Serve};

fn message_of<'q>(name: &str, query: &'q Query) -> Option<&'q Bytes> {
    match query {
        Query::Named(named) if named.name == name => Some(&named.message),
        _ => None,
    }
}

impl<R: Named> Ask for R {
    type Partial = R::Reply;

    fn into_query(self) -> Query {
        Query::Named(peer::NamedQuery {
            name: R::NAME.to_owned(),
            message: R::Codec::encode(&self),
        })
    }

    fn unwrap_answer(answer: Answer) -> Option<R::Reply> {
        match answer {
            Answer::Named(bytes) => R::Codec::decode(bytes),
            _ => None,
        }
    }
}

impl<R: Named> Serve for R {
    fn accepts(query: &Query) -> bool {
        message_of(R::NAME, query).is_some()
    }

    fn from_query(query: &Query) -> Option<Cow<'_, Self>> {
        <R::Codec as Codec<R>>::decode(message_of(R::NAME, query)?.clone()).map(Cow::Owned)
    }

    fn wrap_answer(partial: R::Reply) -> Answer {
        Answer::Named(R::Codec::encode(&partial))
    }
}

// These two are questions about history.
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

macro_rules! variants {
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

// The reads whose messages are in the protocol. A new read is `Named`.
variants! {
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
