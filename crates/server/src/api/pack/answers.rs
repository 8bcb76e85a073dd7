//! The queries of a partition, answered by a pack.

use bytes::Bytes;
use engram_cluster::routing::wire::Serve as _;
use engram_cluster::routing::{Refusal, parse_filter};
use engram_core::conversation::TurnKey;
use engram_core::filter::Filter;
use engram_core::partition::{Direction, NeighborsQuery, RecallQuery};
use engram_core::types::PartitionId;
use engram_pack::{Follow, Pack};
use engram_proto::convert::{
    ask_from_peer, decay_from_api, decode_record, encode_record, expanded_to_peer, memory_to_api,
};
use engram_proto::peer;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;

use crate::api::base::failure::{Failure, InputError};
use crate::api::base::packed::PackFailure;
use crate::api::base::partition_read::{memory_ids, relations};
use crate::api::base::{input, scopes};
use crate::api::graph::spread;
use crate::api::memories::content::text_answers::{hashes, search};
use crate::api::memories::export::ScopeExport;
use crate::api::memories::recall;
use crate::api::memories::turns::LastMessages;
use crate::api::text::contents::ContentsQuery;
use crate::api::text::search::TurnsQuery;

/// The helpers that the partitions share fail only on what they are asked.
fn invalid(refusal: impl Into<Refusal>) -> Failure {
    InputError::Invalid(refusal.into().to_string()).into()
}

fn filter(text: &str) -> Result<Option<Filter>, Failure> {
    parse_filter(text).map_err(invalid)
}

pub(super) async fn answer(pack: &Pack, query: &Query) -> Result<Answer, Failure> {
    Ok(match query {
        Query::Get(query) => {
            let found = pack
                .get(&memory_ids(&query.ids)?, query.with_embedding)
                .await?;
            let memories = found
                .into_iter()
                .map(|it| memory_to_api(&it.memory, it.embedding))
                .collect();
            Answer::Get(peer::GetAnswer { memories })
        }
        Query::Exists(query) => {
            let rows = pack.rows_of_ids(&memory_ids(&query.ids)?).await?;
            Answer::Exists(peer::ExistsAnswer {
                exists: rows.iter().map(Option::is_some).collect(),
            })
        }
        Query::Count(query) => {
            let count = pack.count(filter(&query.filter)?.as_ref()).await?;
            Answer::Count(peer::CountAnswer { count, scanned: 0 })
        }
        Query::Compare(query) => {
            let found = pack
                .compare(&query.vector, &memory_ids(&query.ids)?)
                .await?;
            Answer::Compare(spread::compare_answer(found, query.with_content))
        }
        Query::List(query) => Answer::List(list(pack, query).await?),
        Query::Neighbors(query) => Answer::Neighbors(neighbors(pack, query).await?),
        Query::Expand(query) => Answer::Expand(expand(pack, query).await?),
        Query::Recall(query) => Answer::Recall(recall(pack, query).await?),
        Query::Text(query) => Answer::Text(search(pack, query).await?),
        Query::Export(query) => Answer::Export(export(pack, query).await?),
        _ => named(pack, query).await?,
    })
}

async fn named(pack: &Pack, query: &Query) -> Result<Answer, Failure> {
    if let Some(query) = TurnsQuery::from_query(query) {
        return Ok(TurnsQuery::wrap_answer(query.answer_from(pack).await?));
    }
    if let Some(query) = ContentsQuery::from_query(query) {
        let slice = Box::pin(query.answer_from(pack)).await?;
        return Ok(ContentsQuery::wrap_answer(slice));
    }
    if let Some(query) = LastMessages::from_query(query) {
        let last = TurnKey::parse(&query.last_turn).ok_or(InputError::Missing("the turn"))?;
        let found = pack
            .messages_within(&[(&last.at(0), &last.at(last.position))])
            .await?;
        let memories = found.iter().map(|it| memory_to_api(it, None)).collect();
        return Ok(LastMessages::wrap_answer(peer::GetAnswer { memories }));
    }
    let query = ScopeExport::from_query(query).ok_or(PackFailure::NotSupported)?;
    let scope = scopes::checked(&query.scope)?;
    let mut page = export(pack, &query.query.clone().unwrap_or_default()).await?;
    page.memories.retain(|it| scope.contains(&it.id));
    page.edges
        .retain(|it| scope.contains(&it.from) && scope.contains(&it.to));
    Ok(ScopeExport::wrap_answer(page))
}

async fn list(pack: &Pack, query: &peer::ListQuery) -> Result<peer::ListAnswer, Failure> {
    let page = (
        hashes(&query.after).map_err(invalid)?.pop(),
        query.limit as usize,
    );
    let (found, has_more) = pack
        .list(filter(&query.filter)?.as_ref(), page, query.with_embedding)
        .await?;
    let memories = found
        .into_iter()
        .map(|it| memory_to_api(&it.memory, it.embedding))
        .collect();
    Ok(peer::ListAnswer {
        memories,
        has_more,
        sequence: 0,
    })
}

async fn neighbors(
    pack: &Pack,
    query: &peer::NeighborsQuery,
) -> Result<peer::NeighborsAnswer, Failure> {
    let query = NeighborsQuery {
        id: &input::memory_id("the memory's id", &query.id)?,
        direction: if query.incoming {
            Direction::In
        } else {
            Direction::Out
        },
        relations: &relations(&query.relations)?,
        now_millis: query.now_millis,
        limit: query.limit as usize,
    };
    let found = pack.neighbors(&query, false).await?;
    Ok(peer::NeighborsAnswer {
        edges: found.edges,
        truncated: found.is_cut,
    })
}

async fn expand(pack: &Pack, query: &peer::ExpandQuery) -> Result<peer::ExpandAnswer, Failure> {
    let ask = ask_from_peer(query, PartitionId(0)).map_err(invalid)?;
    let follow = Follow {
        filter: filter(&query.filter)?,
        relations: relations(&query.relations)?,
        decay: query
            .decay
            .map(|it| decay_from_api(Some(it)))
            .transpose()
            .map_err(invalid)?,
        now_millis: query.now_millis,
    };
    Ok(expanded_to_peer(&ask, &pack.expand(&ask, &follow).await?))
}

async fn recall(pack: &Pack, query: &peer::RecallQuery) -> Result<peer::RecallAnswer, Failure> {
    let without = (!query.without.is_empty()).then(|| input::memory_id("the id", &query.without));
    let (without, filter) = (without.transpose()?, filter(&query.filter)?);
    let asked = RecallQuery {
        effort: query.effort as usize,
        filter: filter.as_ref(),
        exclude: without.as_ref(),
        ..RecallQuery::new(&query.vector, query.limit as usize)
    };
    let mut hits = recall::with_memories(pack.recall(&asked).await?);
    hits.iter_mut()
        .filter(|_| !query.with_content)
        .for_each(|hit| hit.memory = None);
    Ok(peer::RecallAnswer { hits })
}

/// The cursor counts the pages twice: for the memories, and then for the associations.
async fn export(pack: &Pack, query: &peer::ExportQuery) -> Result<peer::ExportAnswer, Failure> {
    let (pages, mut answer) = (pack.page_count(), peer::ExportAnswer::default());
    let step = match (query.after.is_empty(), query.memories) {
        (false, _) => decode_record(&query.after).map_err(invalid)?,
        (true, true) => 0,
        (true, false) => pages,
    };
    if step < pages {
        answer.memories = pack.export_memories(step, query.embeddings).await?;
    } else if query.edges {
        answer.edges = pack.export_edges(step - pages).await?;
    }
    let end = if query.edges { 2 * pages } else { pages };
    answer.next = if step + 1 < end {
        encode_record(&(step + 1))
    } else {
        Bytes::new()
    };
    Ok(answer)
}
