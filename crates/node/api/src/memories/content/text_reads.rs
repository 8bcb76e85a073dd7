//! The questions that text operations ask of all partitions of a space.

use std::time::Duration;

use engram_cluster::control::{ClusterMap, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::partition::{Surroundings, VertexKind};
use engram_core::scope::split_space;
use engram_core::search::EdgeAsk;
use engram_core::text::{Statistics, Term};
use engram_core::types::MemoryHash;
use engram_core::walk::Heading;

use super::text_answers::{IdsQuery, StatisticsQuery, SurroundingsQuery};
use super::text_source::Vertices;
use crate::base::failure::Failure;
use crate::base::reads::{Reading, unfit};
use crate::base::token::{Freshness, Positions};
use crate::memories::MemoriesRoom;

/// How long a node waits for its map to show a keyword index that another node may have just added.
const KEYWORDS_WAIT: Duration = Duration::from_millis(300);

impl MemoriesRoom {
    /// The space of that name, if it has a keyword index.
    pub(crate) async fn text_space(
        &self,
        name: &str,
        freshness: &Freshness,
        deadline: Deadline,
    ) -> Result<SpaceRecord, Failure> {
        let space = self.base.space_for(name, freshness, deadline).await?;
        if space.text.is_some() {
            return Ok(self.base.with_packed_analyser(space));
        }
        let wait = deadline.left(self.base.seams()).min(KEYWORDS_WAIT);
        let indexed = |map: &ClusterMap| {
            let now = map
                .space(split_space(name).0)
                .filter(|it| it.text.is_some());
            Some(now?.clone().narrowed_to(space.scope()))
        };
        self.base
            .wait_for_map(self.base.router().deadline(wait), |map| {
                indexed(map).is_some()
            })
            .await;
        indexed(&self.base.router().map()).ok_or(Failure::NoKeywordIndex {
            name: space.config.name.clone(),
        })
    }

    /// The statistics of the whole space, or of the call's scope.
    pub(crate) async fn term_statistics(
        &self,
        reading: &Reading<'_>,
        terms: &[Term],
        positions: &mut Positions,
    ) -> Result<Statistics, Failure> {
        let query = StatisticsQuery {
            filter: reading.space.confine(""),
            terms: terms.to_vec(),
        };
        let mut total = Statistics::default();
        for part in self.base.collect(reading, query, positions).await? {
            total.add(&part);
        }
        Ok(total)
    }

    /// The ids of those memories that exist, in any order.
    pub(crate) async fn ids_of(
        &self,
        reading: &Reading<'_>,
        memories: &[MemoryHash],
        positions: &mut Positions,
    ) -> Result<Vec<String>, Failure> {
        if memories.is_empty() {
            return Ok(Vec::new());
        }
        let answers = self
            .base
            .collect(reading, IdsQuery(memories.to_vec()), positions)
            .await?;
        Ok(answers.into_iter().flatten().map(String::from).collect())
    }

    /// The associations at each vertex. A direction with more than `fan_max` has only some of them,
    /// but more than `fan_max`.
    pub(crate) async fn surroundings(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        (vertices, fan_max): (&[MemoryHash], usize),
        positions: &mut Positions,
    ) -> Result<Vec<Surroundings>, Failure> {
        let asked = (
            vertices.len(),
            Vertices::WithHubs(vertices.to_vec(), fan_max),
        );
        self.ask_surroundings(reading, filter, asked, positions)
            .await
    }

    /// As [`Self::surroundings`], but a hub may have no incoming edges at all.
    pub(crate) async fn surroundings_without_hubs(
        &self,
        reading: &Reading<'_>,
        filter: &str,
        asks: &[EdgeAsk],
        positions: &mut Positions,
    ) -> Result<Vec<Surroundings>, Failure> {
        let asked = (asks.len(), Vertices::WithoutHubs(asks.to_vec()));
        let mut found = self
            .ask_surroundings(reading, filter, asked, positions)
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
        (count, vertices): (usize, Vertices),
        positions: &mut Positions,
    ) -> Result<Vec<Surroundings>, Failure> {
        let mut joined = vec![Surroundings::default(); count];
        if count == 0 {
            return Ok(joined);
        }
        let query = SurroundingsQuery {
            filter: reading.space.confine(filter),
            vertices,
            now_millis: self.base.seams().clock.wall_millis(),
        };
        for answer in self.base.collect(reading, query, positions).await? {
            if answer.len() != count {
                return Err(unfit("a query for associations"));
            }
            for (joined, part) in joined.iter_mut().zip(answer) {
                if part.kind != VertexKind::Absent {
                    joined.kind = part.kind;
                }
                joined.is_hub |= part.is_hub;
                joined.edges.extend(part.edges);
            }
        }
        Ok(joined)
    }
}
