//! Neighbors: the associations of one memory.

use engram_cluster::routing::{Deadline, Refusal, api_edge};
use engram_core::limits::NEIGHBORS_MAX;
use engram_core::partition::{self, Partition};
use engram_core::planted;
use engram_core::walk::WalkDirection;
use engram_proto::peer::{NeighborsAnswer, NeighborsQuery};
use engram_proto::v1;
use futures::future::try_join_all;
use prost::Message as _;

use super::{GraphRoom, walk};
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::partition_read::{PartitionRead, check_size, relations};
use crate::base::reads::Reading;
use crate::base::token::{Freshness, Positions};

/// Edges of one answer about neighbours that names no limit.
const NEIGHBORS_DEFAULT: u32 = 100;
/// A page of all associations ends with the one that brings it to this size.
const ASSOCIATIONS_PAGE_BYTES: planted::Limit = planted::limit(4 << 20, 128);

impl GraphRoom {
    pub(crate) async fn neighbors(
        &self,
        request: v1::NeighborsRequest,
        deadline: Deadline,
    ) -> Result<v1::NeighborsResponse, Failure> {
        input::memory_id("the memory's id", &request.id)?;
        relations(&request.relations)?;
        let limit = input::or_default(request.limit, NEIGHBORS_DEFAULT) as usize;
        input::at_most("the limit", "edges", limit, NEIGHBORS_MAX)?;
        let direction = walk::direction(request.direction)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
        let reading = Reading::new(&space, &freshness, deadline);
        let query = NeighborsQuery {
            id: request.id,
            incoming: false,
            relations: request.relations,
            limit: 0,
            now_millis: self.base.seams().clock.wall_millis(),
        };
        self.visible_neighbors(&reading, query, direction, limit)
            .await
    }

    /// Edges whose ends both exist. A partition hides an edge when an end of its own is missing;
    /// the others are looked up here. More are fetched as long as one that was left out could be
    /// stronger than the last of the answer.
    async fn visible_neighbors(
        &self,
        reading: &Reading<'_>,
        query: NeighborsQuery,
        direction: WalkDirection,
        limit: usize,
    ) -> Result<v1::NeighborsResponse, Failure> {
        let mut fetch = v1::Edge::to_fetch(limit);
        loop {
            let fetched = NeighborsQuery {
                limit: fetch as u32,
                ..query.clone()
            };
            let mut positions = Positions::default();
            let (mut edges, left_out) = self
                .fetch_neighbors(reading, &fetched, direction, &mut positions)
                .await?;
            let ends = edges
                .iter()
                .flat_map(|edge| [edge.from.clone(), edge.to.clone()]);
            let mut apart = Positions::default();
            let met = match planted!("neighbours-token-without-ends") {
                true => &mut apart,
                false => &mut positions,
            };
            let there = self.base.existing(reading, ends, met).await?;
            edges.retain(|edge| there.contains(&edge.from) && there.contains(&edge.to));
            let is_known = match (&left_out, edges.get(limit - 1)) {
                (None, _) => true,
                (Some(weight), Some(last)) => last.weight >= *weight,
                (Some(_), None) => false,
            };
            if is_known || fetch >= NEIGHBORS_MAX {
                let truncated = left_out.is_some() || edges.len() > limit;
                edges.truncate(limit);
                edges.iter_mut().for_each(v1::Edge::show_decimals);
                let token = Some(positions.token());
                return Ok(v1::NeighborsResponse {
                    edges,
                    truncated,
                    token,
                });
            }
            fetch = fetch.saturating_mul(4).min(NEIGHBORS_MAX);
        }
    }

    /// All associations in both directions, strongest first and without decay.
    pub(crate) async fn associations_of(
        &self,
        reading: &Reading<'_>,
        id: &str,
    ) -> Result<Vec<v1::Edge>, Failure> {
        let slot = input::memory_id("the memory's id", id)?.hash_slot();
        let all_from = |(place, incoming)| async move {
            let mut edges = Vec::new();
            loop {
                let (id, skip) = (id.to_owned(), edges.len() as u64);
                let query = AssociationsQuery { id, incoming, skip };
                let page = self.base.read_one(reading, place, query).await?.answer;
                edges.extend(page.edges);
                if !page.truncated {
                    return Ok::<_, Failure>(edges);
                }
            }
        };
        let mut asked = vec![all_from((reading.space.partition_of(slot), false))];
        for place in &reading.space.partitions {
            asked.push(all_from((*place, true)));
        }
        let mut edges = try_join_all(asked).await?.concat();
        v1::Edge::rank(&mut edges);
        Ok(edges)
    }

    /// Strongest first; and, when there are more, what none of those weighs more than.
    async fn fetch_neighbors(
        &self,
        reading: &Reading<'_>,
        query: &NeighborsQuery,
        direction: WalkDirection,
        positions: &mut Positions,
    ) -> Result<(Vec<v1::Edge>, Option<f64>), Failure> {
        let mut asked = Vec::new();
        if direction != WalkDirection::In {
            let slot = input::memory_id("the memory's id", &query.id)?.hash_slot();
            asked.push((reading.space.partition_of(slot), query.clone()));
        }
        if direction != WalkDirection::Out {
            // Incoming edges are indexed where they begin, which can be any partition.
            let incoming = NeighborsQuery {
                incoming: true,
                ..query.clone()
            };
            let most = match planted!("in-edges-of-one-partition") {
                true => 1,
                false => reading.space.partitions.len(),
            };
            let places = reading.space.partitions.iter().take(most);
            asked.extend(places.map(|place| (*place, incoming.clone())));
        }
        let (mut edges, mut left_out): (Vec<v1::Edge>, Option<f64>) = (Vec::new(), None);
        for answer in self.base.read_each(reading, asked, positions).await? {
            let last = answer.edges.last().filter(|_| answer.truncated);
            left_out = left_out
                .into_iter()
                .chain(last.map(|edge| edge.weight))
                .reduce(f64::max);
            edges.extend(answer.edges);
        }
        v1::Edge::rank(&mut edges);
        Ok((edges, left_out))
    }
}

impl PartitionRead for NeighborsQuery {
    fn answer(&self, partition: &Partition) -> Result<NeighborsAnswer, Refusal> {
        let view = partition.view();
        let found = view.neighbors(&partition::NeighborsQuery {
            id: &input::memory_id("the memory's id", &self.id)?,
            direction: direction_of(self.incoming),
            relations: &relations(&self.relations)?,
            now_millis: self.now_millis,
            limit: self.limit as usize,
        })?;
        let (mut edges, mut bytes) = (Vec::new(), 0);
        for edge in &found.edges {
            let edge = api_edge(&view, edge)?;
            bytes += edge.encoded_len();
            check_size(bytes)?;
            edges.push(edge);
        }
        Ok(NeighborsAnswer {
            edges,
            truncated: found.left_out > 0,
        })
    }
}

fn direction_of(incoming: bool) -> partition::Direction {
    match incoming {
        true => partition::Direction::In,
        false => partition::Direction::Out,
    }
}

/// Asks for as many of a memory's associations as fit an answer, behind the `skip` strongest.
#[derive(Clone, prost::Message)]
pub(crate) struct AssociationsQuery {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(bool, tag = "2")]
    incoming: bool,
    #[prost(uint64, tag = "3")]
    skip: u64,
}

impl PartitionRead for AssociationsQuery {
    fn answer(&self, partition: &Partition) -> Result<NeighborsAnswer, Refusal> {
        let view = partition.view();
        let found = view.neighbors(&partition::NeighborsQuery {
            id: &input::memory_id("the memory's id", &self.id)?,
            direction: direction_of(self.incoming),
            relations: &relations(&[])?,
            now_millis: 0,
            limit: usize::MAX,
        })?;
        let (mut page, mut bytes) = (NeighborsAnswer::default(), 0);
        for edge in found.edges.iter().skip(self.skip as usize) {
            if bytes >= ASSOCIATIONS_PAGE_BYTES.get() {
                page.truncated = true;
                break;
            }
            let edge = api_edge(&view, edge)?;
            bytes += edge.encoded_len();
            page.edges.push(edge);
        }
        Ok(page)
    }
}
