//! The requests of `engram.v1` that the module and the code questions need, on a pack. Their callers fill in the limits.

use std::collections::BTreeSet;
use std::sync::Arc;

use engram_code::questions::{self, Reading, Reads};
use engram_core::filter::Filter;
use engram_core::limits::{
    ACTIVATION_MAX, GET_IDS_MAX, NEIGHBORS_MAX, QUESTION_BYTES_MAX, SEARCH_CHUNKS_MAX,
    SEARCH_LIMIT_MAX, WALK_EDGES_MAX, WALK_MEMORIES_MAX,
};
use engram_core::partition::{self, FoundMemory, NeighborsQuery};
use engram_core::spread::{Activated, DirectedSpread, Normalization, ONE, Seed, SpreadParameters};
use engram_core::text::{KeywordQuery, KeywordQuestion, document};
use engram_core::time::{Period, Validity};
use engram_core::types::{MemoryHash, MemoryId, PartitionId, Relation, SlotRange, Unit};
use engram_core::walk::{Goal, Homes, Start, Walk, WalkDirection, WalkEnd, WalkParameters};
use engram_pack::{Error, Follow, Pack, Result};
use engram_proto::convert::{decay_from_api, memory_to_api};
use engram_proto::v1::{self, neighbors_request::Direction};
use futures::{TryFutureExt as _, try_join};

pub struct Reader {
    pub pack: Arc<Pack>,
    pub now_millis: u64,
}

pub fn id(text: &str) -> Result<MemoryId> {
    MemoryId::new(text).map_err(|why| Error::Invalid(format!("the id is invalid: {why}")))
}

pub fn filter(text: &str) -> Result<Option<Filter>> {
    (!text.is_empty())
        .then(|| Filter::parse_extended(text))
        .transpose()
        .map_err(Error::invalid)
}

pub fn relations(names: &[String]) -> Result<BTreeSet<Relation>> {
    let relation = |name: &String| {
        Relation::new(name)
            .ok_or_else(|| Error::Invalid(format!("{name:?} is not the name of a relation")))
    };
    names.iter().map(relation).collect()
}

pub fn at_most(what: &str, actual: usize, max: usize) -> Result<usize> {
    match actual <= max {
        true => Ok(actual),
        false => Err(Error::Invalid(format!(
            "{what} is {actual}; the maximum is {max}"
        ))),
    }
}

fn amount(what: &str, value: f64) -> Result<u64> {
    match (0.0..=ACTIVATION_MAX).contains(&value) {
        true => Ok((value * ONE as f64) as u64),
        false => Err(Error::Invalid(format!(
            "{what} must be from 0 to {ACTIVATION_MAX}"
        ))),
    }
}

fn walk_direction(direction: Direction) -> WalkDirection {
    match direction {
        Direction::Unspecified | Direction::Out => WalkDirection::Out,
        Direction::In => WalkDirection::In,
        Direction::Both => WalkDirection::Both,
    }
}

fn one_partition() -> Homes {
    Homes(vec![(SlotRange::ALL, PartitionId(0))])
}

fn to_api(found: Vec<FoundMemory>) -> Vec<v1::Memory> {
    found
        .into_iter()
        .map(|it| memory_to_api(&it.memory, it.embedding))
        .collect()
}

impl Reader {
    pub async fn get(&self, request: v1::GetRequest) -> Result<v1::GetResponse> {
        at_most("the number of ids", request.ids.len(), GET_IDS_MAX)?;
        let ids = request
            .ids
            .iter()
            .map(|it| id(it))
            .collect::<Result<Vec<_>>>()?;
        let memories = to_api(self.pack.get(&ids, request.with_embedding).await?);
        let (mut missing, mut found) = (request.ids, memories.iter().peekable());
        missing.retain(|id| found.next_if(|it| it.id == *id).is_none());
        Ok(v1::GetResponse {
            memories,
            missing,
            token: None,
        })
    }

    /// The token of a page is its last id.
    async fn list(&self, request: v1::ListRequest) -> Result<v1::ListResponse> {
        let after = (!request.page_token.is_empty()).then(|| MemoryHash::of(&request.page_token));
        let (filter, page) = (filter(&request.filter)?, (after, request.limit as usize));
        let (found, has_more) = self
            .pack
            .list(filter.as_ref(), page, request.with_embedding)
            .await?;
        Ok(v1::ListResponse {
            next_page_token: found
                .last()
                .filter(|_| has_more)
                .map(|it| it.memory.id.to_string())
                .unwrap_or_default(),
            memories: to_api(found),
            ..Default::default()
        })
    }

    pub async fn neighbors(
        &self,
        request: v1::NeighborsRequest,
        reads_ends: bool,
    ) -> Result<v1::NeighborsResponse> {
        let limit = at_most("the limit", request.limit as usize, NEIGHBORS_MAX)?;
        let (id, relations) = (&id(&request.id)?, &relations(&request.relations)?);
        let wanted = walk_direction(request.direction());
        let side = |direction, unless| async move {
            let query = NeighborsQuery {
                id,
                direction,
                relations,
                now_millis: self.now_millis,
                limit: v1::Edge::to_fetch(limit),
            };
            match wanted == unless {
                true => Ok(Default::default()),
                false => self.pack.neighbors(&query, reads_ends).await,
            }
        };
        let (out, into) = try_join!(
            side(partition::Direction::Out, WalkDirection::In),
            side(partition::Direction::In, WalkDirection::Out)
        )?;
        let mut edges = out.edges;
        edges.extend(into.edges);
        v1::Edge::rank(&mut edges);
        let truncated = out.is_cut || into.is_cut || edges.len() > limit;
        edges.truncate(limit);
        edges.iter_mut().for_each(v1::Edge::show_decimals);
        Ok(v1::NeighborsResponse {
            edges,
            truncated,
            token: None,
        })
    }

    fn follow(&self, filter_text: &str, names: &[String]) -> Result<Follow> {
        Ok(Follow {
            filter: filter(filter_text)?,
            relations: relations(names)?,
            decay: None,
            now_millis: self.now_millis,
        })
    }

    async fn neighborhood(
        &self,
        request: v1::NeighborhoodRequest,
    ) -> Result<v1::NeighborhoodResponse> {
        let start = |text: &String| {
            id(text).map(|it| Start {
                memory: it.hash(),
                slot: it.hash_slot(),
            })
        };
        let starts = request.ids.iter().map(start).collect::<Result<Vec<_>>>()?;
        let parameters = WalkParameters {
            direction: walk_direction(request.direction()),
            hops_max: if request.hops == 0 {
                u32::MAX
            } else {
                request.hops
            },
            memories_max: WALK_MEMORIES_MAX,
            edges_max: WALK_EDGES_MAX,
        };
        let follow = self.follow(&request.filter, &request.relations)?;
        let mut walk = Walk::new(Goal::Around, &starts, parameters, one_partition())
            .map_err(Error::invalid)?;
        while let Some(ask) = walk.round().pop() {
            walk.take(vec![self.pack.expand(&ask, &follow).await?])
                .map_err(Error::invalid)?;
        }
        let (outcome, limit) = (walk.finish(), request.limit as usize);
        let members = outcome.reached.iter().take(limit);
        Ok(v1::NeighborhoodResponse {
            members: members
                .map(|it| v1::NeighborhoodMember {
                    id: it.id.to_string(),
                    hops: it.hops,
                })
                .collect(),
            truncated: outcome.end != WalkEnd::Complete || outcome.reached.len() > limit,
            ..Default::default()
        })
    }

    pub async fn spread(&self, request: v1::SpreadRequest) -> Result<v1::SpreadResult> {
        let mut follow = self.follow(&request.filter, &request.relations)?;
        follow.decay = request
            .edge_decay
            .map(|it| decay_from_api(Some(it)))
            .transpose()
            .map_err(Error::invalid)?;
        let (mut ids, mut seeds) = (Vec::new(), Vec::new());
        for seed in &request.seeds {
            let (id, amount) = (
                id(&seed.id)?,
                amount("a seed's activation", seed.activation.unwrap_or(1.0))?,
            );
            seeds.push(Seed {
                memory: id.hash(),
                slot: id.hash_slot(),
                amount,
            });
            ids.push(id);
        }
        let spread = DirectedSpread::new(
            walk_direction(request.direction()),
            parameters(&request)?,
            seeds,
            one_partition(),
        );
        let mut spread = spread.map_err(Error::invalid)?;
        // By id a seed is found in one read, and by hash in two.
        self.pack.rows_of_ids(&ids).await?;
        while let [ask] = spread.round() {
            let expanded = self.pack.expand(ask, &follow).await?;
            spread.take(vec![expanded]).map_err(Error::invalid)?;
        }
        let ended = spread.finish();
        let outcome = ended.finished.outcome;
        ids.retain(|id| outcome.missing_seeds.contains(&id.hash()));
        ids.sort_by_key(MemoryId::hash);
        Ok(v1::SpreadResult {
            activated: outcome
                .activated
                .into_iter()
                .zip(ended.reversed)
                .map(activated)
                .collect(),
            activated_total: outcome.activated_total,
            missing_seeds: ids.into_iter().map(String::from).collect(),
            ..Default::default()
        })
    }

    /// By keywords alone, among what is valid now.
    pub async fn search(&self, request: v1::SearchRequest) -> Result<v1::SearchResponse> {
        let limit = at_most("the limit", request.limit as usize, SEARCH_LIMIT_MAX)?;
        at_most(
            "the length of the query",
            request.query.len(),
            QUESTION_BYTES_MAX,
        )?;
        let analyser = self.pack.origin().analyser;
        let analyser = analyser.ok_or_else(|| Error::invalid("the pack has no keyword index; run engram space alter SPACE --keywords, and pack it again"))?;
        let mut selected = filter(&request.filter)?;
        if self.pack.has_validity() {
            let now = self.pack.origin().past_millis().unwrap_or(self.now_millis);
            let valid = Validity::filter(Period::instant(now as i64));
            selected = filter(&selected.map_or(valid.clone(), |it| format!("({it}) and {valid}")))?;
        }
        let question = KeywordQuestion::new(&request.query, analyser);
        let terms = Vec::from_iter(question.terms().iter().map(|(term, _)| term));
        // The count brings the filter's rows in the same wait.
        let (statistics, _) = try_join!(
            self.pack.keyword_statistics(None, &terms),
            self.pack.count(selected.as_ref())
        )?;
        let (keywords, mut chunks) = (question.weighted(&statistics), limit);
        loop {
            let (mut hits, mut seen) = (
                self.chunks(&keywords, chunks, selected.as_ref()).await?,
                BTreeSet::new(),
            );
            let is_exhausted = hits.len() < chunks || chunks == SEARCH_CHUNKS_MAX;
            hits.retain(|hit| seen.len() < limit && seen.insert(hit.id.clone()));
            if hits.len() == limit || is_exhausted {
                return Ok(v1::SearchResponse {
                    hits,
                    ..Default::default()
                });
            }
            chunks = (chunks * 3).min(SEARCH_CHUNKS_MAX);
        }
    }

    async fn chunks(
        &self,
        keywords: &KeywordQuery,
        limit: usize,
        filter: Option<&Filter>,
    ) -> Result<Vec<v1::SearchHit>> {
        let best = self.pack.keyword_hits(keywords, limit, filter).await?;
        let hashes = Vec::from_iter(best.iter().map(|it| it.0));
        let (read, mut best) = (
            self.pack
                .scored(&hashes, (&[], &KeywordQuery::default()), None)
                .await?,
            best.iter(),
        );
        let hit = |found: partition::Scored| {
            Some(v1::SearchHit {
                score: best.find(|it| it.0 == found.memory.id.hash())?.1,
                id: document::hit_id(&found.memory).unwrap_or_else(|| found.memory.id.to_string()),
                memory: Some(memory_to_api(&found.memory, None)),
                ..Default::default()
            })
        };
        Ok(read.into_iter().filter_map(hit).collect())
    }
}

fn parameters(request: &v1::SpreadRequest) -> Result<SpreadParameters> {
    let usual = SpreadParameters::default();
    let decay = request.decay.map(Unit::from_f64).transpose();
    Ok(SpreadParameters {
        hops: request.hops,
        decay: decay
            .map_err(|why| Error::Invalid(format!("the decay: {why}")))?
            .unwrap_or(usual.decay),
        threshold: amount("the threshold", request.threshold)?,
        normalization: match request.normalization() {
            v1::Normalization::Unspecified | v1::Normalization::Fan => Normalization::Fan,
            v1::Normalization::None => Normalization::None,
        },
        explain: request.explain,
        limit: request.limit as usize,
        ..usual
    })
}

fn activated((found, path_reversed): (Activated, Vec<bool>)) -> v1::Activated {
    let path = found.path.into_iter().map(|step| v1::PathStep {
        id: step.id.into(),
        relation: step.relation.map(|it| it.to_string()).unwrap_or_default(),
        share: step.share,
    });
    v1::Activated {
        id: found.id.into(),
        activation: found.total,
        score: found.total as f64 / ONE as f64,
        path: path.collect(),
        path_reversed,
        ..Default::default()
    }
}

fn reading<'a, T>(read: impl Future<Output = Result<T>> + Send + 'a) -> Reading<'a, T> {
    Box::pin(read.map_err(|error| match error {
        Error::Invalid(why) => questions::Error::Invalid(why),
        error => questions::Error::Read(Box::new(error)),
    }))
}

impl Reads for Reader {
    fn get(&self, request: v1::GetRequest) -> Reading<'_, v1::GetResponse> {
        reading(self.get(request))
    }

    fn list(&self, request: v1::ListRequest) -> Reading<'_, v1::ListResponse> {
        reading(self.list(request))
    }

    fn neighbors(&self, request: v1::NeighborsRequest) -> Reading<'_, v1::NeighborsResponse> {
        reading(self.neighbors(request, true))
    }

    fn neighborhood(
        &self,
        request: v1::NeighborhoodRequest,
    ) -> Reading<'_, v1::NeighborhoodResponse> {
        reading(self.neighborhood(request))
    }

    fn spread(&self, request: v1::SpreadRequest) -> Reading<'_, v1::SpreadResult> {
        reading(self.spread(request))
    }

    fn search(&self, request: v1::SearchRequest) -> Reading<'_, v1::SearchResponse> {
        reading(self.search(request))
    }
}
