//! The methods of the JavaScript module. `js/engram.d.ts` describes their options and answers.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use engram_code::questions::{self, ImpactOptions, Questions};
use engram_core::partition::RecallQuery;
use engram_core::search::score;
use engram_core::spread::SpreadParameters;
use engram_pack::{Error, Pack};
use engram_proto::convert::memory_to_api;
use engram_proto::v1;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::reader::{self, Reader};

/// The limits of calls that name none, as on the command line.
const HITS_DEFAULT: u32 = 10;
const NEIGHBORS_DEFAULT: u32 = 100;
const CALLS_DEFAULT: u32 = 100;

/// A count that may be left out.
type Count = Option<NonZeroU32>;

#[derive(Deserialize)]
#[serde(
    rename_all = "lowercase",
    rename_all_fields = "camelCase",
    deny_unknown_fields
)]
enum Call {
    Get {
        ids: Vec<String>,
        with_embedding: Option<bool>,
    },
    Recall(Recall),
    Search {
        query: String,
        limit: Count,
        filter: Option<String>,
    },
    Spread(Spread),
    Neighbors {
        id: String,
        direction: Option<Direction>,
        relations: Option<Vec<String>>,
        limit: Count,
    },
    Reaches {
        from: String,
        to: String,
        relations: Option<Vec<String>>,
    },
    Callers {
        symbol: String,
        limit: Count,
    },
    Callees {
        symbol: String,
        limit: Count,
    },
    Impact {
        symbol: String,
        limit: Count,
        depth: Count,
        min_confidence: Option<f64>,
    },
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Recall {
    vector: Vec<f32>,
    limit: Count,
    effort: usize,
    filter: String,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Spread {
    seeds: BTreeMap<String, f64>,
    hops: Count,
    decay: Option<f64>,
    threshold: f64,
    direction: Direction,
    relations: Vec<String>,
    filter: String,
    limit: Count,
    explain: bool,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
#[repr(i32)]
enum Direction {
    #[default]
    Out = v1::neighbors_request::Direction::Out as i32,
    In = v1::neighbors_request::Direction::In as i32,
    Both = v1::neighbors_request::Direction::Both as i32,
}

#[derive(Serialize)]
pub struct Failure {
    code: &'static str,
    message: String,
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let code = if matches!(error, Error::Invalid(_)) {
            "INVALID_REQUEST"
        } else {
            "PACK_UNREADABLE"
        };
        Self {
            code,
            message: error.to_string(),
        }
    }
}

impl From<questions::Error> for Failure {
    fn from(error: questions::Error) -> Self {
        let code = match error {
            questions::Error::NotIndexed { .. } => "NOT_INDEXED",
            questions::Error::UnknownSymbol { .. } => "UNKNOWN_SYMBOL",
            questions::Error::AmbiguousSymbol { .. } => "AMBIGUOUS_SYMBOL",
            questions::Error::Read(_) => "PACK_UNREADABLE",
            _ => "INVALID_REQUEST",
        };
        Self {
            code,
            message: error.to_string(),
        }
    }
}

pub fn reply(outcome: Result<impl Serialize, impl Into<Failure>>) -> String {
    let text = match outcome {
        Ok(answer) => serde_json::to_string(&BTreeMap::from([("answer", answer)])),
        Err(error) => serde_json::to_string(&BTreeMap::from([("error", error.into())])),
    };
    text.unwrap_or_else(|error| unreachable!("plain data is JSON: {error}"))
}

pub fn describe(pack: &Pack, (memories, edges): (u64, u64)) -> Value {
    let origin = pack.origin();
    json!({
        "id": origin.salt,
        "space": origin.config.name,
        "revision": origin.revision,
        "state_millis": origin.millis,
        "memories": memories,
        "edges": edges,
        "dimension": origin.config.dimension,
        "embedding_model": origin.config.embedding_model,
        "keywords": origin.analyser.is_some(),
    })
}

fn or(count: Count, default: u32) -> u32 {
    count.map_or(default, NonZeroU32::get)
}

/// Answers `{"METHOD": {...}}` with `{"answer": ...}` or `{"error": {"code": ..., "message": ...}}`.
pub async fn answer(pack: Arc<Pack>, request: &[u8], now_millis: u64) -> String {
    let call = match serde_json::from_slice(request) {
        Ok(call) => call,
        Err(error) => {
            // The caller wrote no JSON, so a position in it would not help.
            let text = error.to_string();
            return reply(Err::<(), _>(Error::invalid(
                text.rsplit_once(" at line ").map_or(&*text, |it| it.0),
            )));
        }
    };
    if let Err(error) = pack.set_time(now_millis).await {
        return reply(Err::<(), _>(error));
    }
    let reader = Arc::new(Reader { pack, now_millis });
    let code = Questions::new(Arc::clone(&reader) as _, &reader.pack.origin().config.name);
    match call {
        Call::Get {
            ids,
            with_embedding,
        } => {
            let request = v1::GetRequest {
                ids,
                with_embedding: with_embedding.unwrap_or_default(),
                ..Default::default()
            };
            let shown = |it: v1::GetResponse| json!({ "memories": Value::from_iter(it.memories.iter().map(v1::Memory::to_json)), "missing": it.missing });
            reply(Reader::get(&reader, request).await.map(shown))
        }
        Call::Recall(call) => reply(recall(&reader.pack, call).await),
        Call::Search {
            query,
            limit,
            filter,
        } => {
            let request = v1::SearchRequest {
                query,
                limit: or(limit, HITS_DEFAULT),
                filter: filter.unwrap_or_default(),
                ..Default::default()
            };
            let hit = |it: v1::SearchHit| Hit::new(it.id, it.score, &it.memory.unwrap_or_default());
            reply(
                Reader::search(&reader, request)
                    .await
                    .map(|it| Vec::from_iter(it.hits.into_iter().map(hit))),
            )
        }
        Call::Spread(call) => reply(spread(&reader, call).await),
        Call::Neighbors {
            id,
            direction,
            relations,
            limit,
        } => {
            let request = v1::NeighborsRequest {
                id,
                direction: direction.unwrap_or_default() as i32,
                relations: relations.unwrap_or_default(),
                limit: or(limit, NEIGHBORS_DEFAULT),
                ..Default::default()
            };
            let shown = |it: v1::NeighborsResponse| json!({ "edges": Value::from_iter(it.edges.iter().map(v1::Edge::to_json)), "truncated": it.truncated });
            reply(Reader::neighbors(&reader, request, false).await.map(shown))
        }
        Call::Reaches {
            from,
            to,
            relations,
        } => reply(reaches(&reader.pack, [&from, &to], &relations.unwrap_or_default()).await),
        Call::Callers { symbol, limit } => reply(
            code.callers(&symbol, or(limit, CALLS_DEFAULT) as usize)
                .await,
        ),
        Call::Callees { symbol, limit } => reply(
            code.callees(&symbol, or(limit, CALLS_DEFAULT) as usize)
                .await,
        ),
        Call::Impact {
            symbol,
            limit,
            depth,
            min_confidence,
        } => {
            let mut options = ImpactOptions::default();
            options.limit = or(limit, options.limit as u32) as usize;
            options.depth = or(depth, options.depth);
            options.min_confidence = min_confidence.unwrap_or(options.min_confidence);
            reply(code.impact(&symbol, &options).await)
        }
    }
}

#[derive(Serialize)]
struct Hit {
    id: String,
    score: f64,
    memory: Value,
}

impl Hit {
    fn new(id: String, score: f64, memory: &v1::Memory) -> Self {
        Self {
            id,
            score,
            memory: memory.to_json(),
        }
    }
}

async fn recall(pack: &Pack, call: Recall) -> Result<Vec<Hit>, Error> {
    let (config, filter) = (&pack.origin().config, reader::filter(&call.filter)?);
    let vector = config.embedding(call.vector, "").map_err(Error::invalid)?;
    let mut query = RecallQuery::new(vector.components(), or(call.limit, HITS_DEFAULT) as usize);
    (query.effort, query.filter) = (call.effort, filter.as_ref());
    let mut hits = pack.recall(&query).await?;
    hits.sort_by(|one, other| {
        one.distance
            .total_cmp(&other.distance)
            .then_with(|| one.memory.id.as_str().cmp(other.memory.id.as_str()))
    });
    let hits = hits.iter().map(|it| {
        Hit::new(
            it.memory.id.to_string(),
            score(config.metric, it.distance),
            &memory_to_api(&it.memory, None),
        )
    });
    Ok(hits.collect())
}

async fn spread(reader: &Reader, call: Spread) -> Result<Value, Error> {
    let usual = SpreadParameters::default();
    let request = v1::SpreadRequest {
        seeds: call
            .seeds
            .into_iter()
            .map(|(id, it)| v1::Seed {
                id,
                activation: Some(it),
            })
            .collect(),
        hops: or(call.hops, usual.hops),
        decay: call.decay,
        threshold: call.threshold,
        direction: call.direction as i32,
        relations: call.relations,
        filter: call.filter,
        limit: or(call.limit, usual.limit as u32),
        explain: call.explain,
        ..Default::default()
    };
    let result = Box::pin(reader.spread(request)).await?;
    let activated = result.activated.iter().map(|it| {
        let mut shown = json!({ "id": it.id, "score": it.score });
        if call.explain {
            shown["path"] = it
                .path
                .iter()
                .map(|step| json!({ "id": step.id, "relation": step.relation }))
                .collect();
        }
        shown
    });
    let mut shown =
        json!({ "activated_total": result.activated_total, "missing_seeds": result.missing_seeds });
    shown["activated"] = activated.collect();
    Ok(shown)
}

async fn reaches(pack: &Pack, [from, to]: [&str; 2], relations: &[String]) -> Result<Value, Error> {
    let answer = pack
        .reaches(
            &[reader::id(from)?, reader::id(to)?],
            &reader::relations(relations)?,
        )
        .await?;
    Ok(json!({ "reaches": answer.reaches, "missing": answer.missing }))
}
