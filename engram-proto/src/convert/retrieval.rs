//! Between the messages of the service `Text` and those of `Retrieval`, which have more fields.

use crate::v1::*;

macro_rules! convert {
    ($($plain:ident <=> $rich:ident { $($field:ident),* })*) => {$(
        impl From<$plain> for $rich {
            fn from(it: $plain) -> Self {
                Self { $($field: it.$field,)* ..Self::default() }
            }
        }

        impl From<$rich> for $plain {
            fn from(it: $rich) -> Self {
                Self { $($field: it.$field,)* }
            }
        }
    )*};
}

convert! {
    SearchRequest <=> RetrievalRequest { space, query, mode, limit, filter, explain, with_content, vector, consistency, token }
    ContextRequest <=> RetrievalContextRequest { space, query, tokens, mode, filter, vector, consistency, token }
    ContextResponse <=> RetrievalContextResponse { text, tokens, passages, token }
    SearchHit <=> RetrievalHit { id, score, memory, explanation }
}

impl From<SearchResponse> for RetrievalResponse {
    fn from(it: SearchResponse) -> Self {
        Self {
            nothing_relevant: it.hits.is_empty(),
            hits: it.hits.into_iter().map(Into::into).collect(),
            truncated: it.truncated,
            token: it.token,
        }
    }
}

impl From<RetrievalResponse> for SearchResponse {
    fn from(it: RetrievalResponse) -> Self {
        Self {
            hits: it.hits.into_iter().map(Into::into).collect(),
            truncated: it.truncated,
            token: it.token,
        }
    }
}
