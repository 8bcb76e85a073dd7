//! The queries of a partition, answered by a pack.

use bytes::Bytes;
use engram_cluster::routing::wire::{Answer, Ask as _, Query};
use engram_cluster::routing::{Refusal, parse_filter};
use engram_core::conversation::TurnKey;
use engram_core::filter::Filter;
use engram_core::partition::{Direction, NeighborsQuery, RecallQuery};
use engram_core::types::MemoryHash;
use engram_core::walk::Expanded;
use engram_pack::{Follow, Pack};
use engram_proto::convert::{decode_record, encode_record, fixed, memory_to_api};
use engram_proto::peer;

use crate::base::failure::{Failure, InputError};
use crate::base::packed::PackFailure;
use crate::base::partition_read::{memory_ids, relations};
use crate::base::{input, scopes};
use crate::graph::spread;
use crate::graph::walk::ExpandQuery;
use crate::memories::content::text_answers::{
    CandidatesQuery, IdsQuery, ScoresQuery, StatisticsQuery, SurroundingsQuery,
};
use crate::memories::content::text_source::TextSource;
use crate::memories::export::ScopeExport;
use crate::memories::recall;
use crate::memories::turns::LastMessages;
use crate::text::contents::ContentsQuery;
use crate::text::search::TurnsQuery;

/// The helpers that the partitions share fail only on what they are asked.
fn invalid(refusal: impl Into<Refusal>) -> Failure {
    InputError::Invalid(refusal.into().to_string()).into()
}

fn filter(text: &str) -> Result<Option<Filter>, Failure> {
    parse_filter(text).map_err(invalid)
}

pub(super) async fn answer(pack: &Pack, query: &Query) -> Result<Answer, Failure> {
    /// Answers the query if it is one of these reads.
    macro_rules! answers {
        ($($read:ident: $kind:ty => $answer:expr,)*) => {$(
            if let Some($read) = <$kind>::from_query(query) {
                return Ok(<$kind>::wrap_answer($answer));
            }
        )*};
    }
    answers! {
        it: peer::GetQuery => get(pack, it).await?,
        it: peer::ExistsQuery => {
            let rows = pack.rows_of_ids(&memory_ids(&it.ids)?).await?;
            let exists = rows.iter().map(Option::is_some).collect();
            peer::ExistsAnswer { exists }
        },
        it: peer::CountQuery => {
            let count = pack.count(filter(&it.filter)?.as_ref()).await?;
            peer::CountAnswer { count, scanned: 0 }
        },
        it: peer::CompareQuery => {
            let found = pack.compare(&it.vector, &memory_ids(&it.ids)?).await?;
            spread::compare_answer(found, it.with_content)
        },
        it: peer::ListQuery => list(pack, it).await?,
        it: peer::NeighborsQuery => neighbors(pack, it).await?,
        it: ExpandQuery => expand(pack, it).await?,
        it: peer::RecallQuery => recall(pack, it).await?,
        it: StatisticsQuery => it.answer_from(pack).await?,
        it: CandidatesQuery => it.answer_from(pack).await?,
        it: ScoresQuery => it.answer_from(pack).await?,
        it: SurroundingsQuery => it.answer_from(pack).await?,
        it: IdsQuery => TextSource::ids_of(pack, &it.0).await?,
        it: peer::ExportQuery => export(pack, it).await?,
        it: TurnsQuery => it.answer_from(pack).await?,
        it: ContentsQuery => Box::pin(it.answer_from(pack)).await?,
        it: LastMessages => last_messages(pack, it).await?,
        it: ScopeExport => export_scope(pack, it).await?,
    }
    Err(PackFailure::NotSupported.into())
}

async fn get(pack: &Pack, query: &peer::GetQuery) -> Result<peer::GetAnswer, Failure> {
    let found = pack
        .get(&memory_ids(&query.ids)?, query.with_embedding)
        .await?;
    let memories = found
        .into_iter()
        .map(|it| memory_to_api(&it.memory, it.embedding))
        .collect();
    Ok(peer::GetAnswer { memories })
}

async fn last_messages(pack: &Pack, query: &LastMessages) -> Result<peer::GetAnswer, Failure> {
    let last = TurnKey::parse(&query.last_turn).ok_or(InputError::Missing("the turn"))?;
    let found = pack
        .messages_within(&[(&last.at(0), &last.at(last.position))])
        .await?;
    let memories = found.iter().map(|it| memory_to_api(it, None)).collect();
    Ok(peer::GetAnswer { memories })
}

async fn export_scope(pack: &Pack, query: &ScopeExport) -> Result<peer::ExportAnswer, Failure> {
    let scope = scopes::checked(&query.scope)?;
    let mut page = export(pack, &query.query.clone().unwrap_or_default()).await?;
    page.memories.retain(|it| scope.contains(&it.id));
    page.edges
        .retain(|it| scope.contains(&it.from) && scope.contains(&it.to));
    Ok(page)
}

async fn list(pack: &Pack, query: &peer::ListQuery) -> Result<peer::ListAnswer, Failure> {
    let after = (!query.after.is_empty()).then(|| fixed("the cursor", &query.after));
    let page = (
        after.transpose().map_err(invalid)?.map(MemoryHash),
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

async fn expand(pack: &Pack, query: &ExpandQuery) -> Result<Expanded, Failure> {
    let ExpandQuery { ask, rules } = query;
    let follow = Follow {
        filter: filter(&rules.filter)?,
        relations: relations(&rules.relations)?,
        decay: rules.decay,
        now_millis: rules.now_millis,
    };
    Ok(pack.expand(ask, &follow).await?)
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
