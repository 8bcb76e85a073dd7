//! The questions that text operations ask of all partitions of a space.

use std::time::Duration;

use engram_cluster::control::{ClusterMap, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::partition::Surroundings;
use engram_core::scope::split_space;
use engram_core::search::EdgeAsk;
use engram_core::text::{Statistics, Term};
use engram_core::types::MemoryHash;
use engram_core::walk::Heading;
use engram_proto::convert::{hashes_to_peer, join_surroundings};
use engram_proto::peer::text_query::Query;
use engram_proto::peer::{self, TextAnswer, TextQuery};

use crate::api::base::failure::Failure;
use crate::api::base::reads::{Reading, unfit};
use crate::api::base::token::{Freshness, Positions};
use crate::api::memories::MemoriesRoom;

/// How long a node waits for its map to show a keyword index that another node may have just added.
const KEYWORDS_WAIT: Duration = Duration::from_millis(300);

impl MemoriesRoom {
    /// The space of that name, if it has a keyword index.
    pub(in crate::api) async fn text_space(
        &self,
        name: &str,
        freshness: &Freshness,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let space = self.space_for(name, freshness, deadline).await?;
        if space.text.is_some() {
            return Ok(self.with_packed_analyser(space));
        }
        let wait = deadline.left(self.router().seams()).min(KEYWORDS_WAIT);
        let indexed = |map: &ClusterMap| {
            let now = map
                .space(split_space(name).0)
                .filter(|it| it.text.is_some());
            Some(now?.clone().narrowed_to(space.scope()))
        };
        self.wait_for_map(self.router().deadline(wait), |map| indexed(map).is_some())
            .await;
        indexed(&self.router().map()).ok_or(Failure::NoKeywordIndex {
            name: space.config.name.clone(),
        })
    }

    pub(in crate::api) async fn ask_text(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        query: Query,
        positions: &mut Positions,
    ) -> Result<Vec<TextAnswer>, Failure> {
        let (filter, query) = (reading.space.confine(filter), Some(query));
        self.gather(reading, TextQuery { filter, query }, positions)
            .await
    }

    /// The statistics of the whole space, or of the call's scope.
    pub(in crate::api) async fn term_statistics(
        &self,
        reading: &Reading<'_>,
        terms: &[Term],
        positions: &mut Positions,
    ) -> Result<Statistics, Failure> {
        let terms = terms.iter().map(|term| term.0).collect();
        let query = Query::Statistics(peer::StatisticsQuery { terms });
        let mut total = Statistics::default();
        for answer in self.ask_text(reading, "", query, positions).await? {
            let part = answer.statistics.ok_or_else(|| unfit("term statistics"))?;
            total.add(&part.into());
        }
        Ok(total)
    }

    /// The ids of those memories that exist, in any order.
    pub(in crate::api) async fn ids_of(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
        positions: &mut Positions,
    ) -> Result<Vec<String>, Failure> {
        if memories.is_empty() {
            return Ok(Vec::new());
        }
        let query = Query::Scores(peer::ScoresQuery {
            question: Some(peer::Question::default()),
            named: hashes_to_peer(memories),
            ..Default::default()
        });
        let answers = self.ask_text(reading, "", query, positions).await?;
        Ok(answers.into_iter().flat_map(|answer| answer.ids).collect())
    }

    /// The associations at each vertex. A direction with more than `fan_max` has only some of them,
    /// but more than `fan_max`.
    pub(in crate::api) async fn surroundings(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        (vertices, fan_max): (&[MemoryHash], usize),
        positions: &mut Positions,
    ) -> Result<Vec<Surroundings>, Failure> {
        let limits = peer::SurroundingsQuery {
            fan_max: fan_max as u32,
            ..Default::default()
        };
        self.ask_surroundings(reading, filter, (vertices, limits), positions)
            .await
    }

    /// As [`Self::surroundings`], but a hub may have no incoming edges at all.
    pub(in crate::api) async fn surroundings_without_hubs(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        asks: &[EdgeAsk],
        positions: &mut Positions,
    ) -> Result<Vec<Surroundings>, Failure> {
        let vertices = Vec::from_iter(asks.iter().map(|ask| ask.vertex));
        let limits = peer::SurroundingsQuery {
            edges_max: asks.iter().map(|ask| ask.edges_max as u32).collect(),
            ..Default::default()
        };
        let mut found = self
            .ask_surroundings(reading, filter, (&vertices, limits), positions)
            .await?;
        for hub in found.iter_mut().filter(|it| it.is_hub) {
            // These are of partitions that have too few to see a hub.
            hub.edges.retain(|edge| edge.heading != Heading::In);
        }
        Ok(found)
    }

    async fn ask_surroundings(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        (vertices, limits): (&[MemoryHash], peer::SurroundingsQuery),
        positions: &mut Positions,
    ) -> Result<Vec<Surroundings>, Failure> {
        let mut joined = vec![Surroundings::default(); vertices.len()];
        if vertices.is_empty() {
            return Ok(joined);
        }
        let query = Query::Surroundings(peer::SurroundingsQuery {
            vertices: hashes_to_peer(vertices),
            now_millis: self.router().seams().clock.wall_millis(),
            ..limits
        });
        for answer in self.ask_text(reading, filter, query, positions).await? {
            if answer.surroundings.len() != vertices.len() {
                return Err(unfit("a query for associations"));
            }
            for ((joined, at), part) in joined.iter_mut().zip(vertices).zip(answer.surroundings) {
                join_surroundings(joined, *at, part)
                    .map_err(|error| Failure::Internal(error.to_string()))?;
            }
        }
        Ok(joined)
    }
}
