//! Get: memories by id.

use std::collections::{BTreeSet, HashMap};

use engram_cluster::routing::Deadline;
use engram_proto::peer::GetQuery;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use engram_proto::v1::{self};
use futures::future::try_join_all;
use prost::Message as _;

use super::Services;
use super::failure::Failure;
use super::input;
use super::reads::{Reading, by_partition, unfit};
use super::token::{Freshness, Positions};

/// Ids of one get.
const GET_IDS_MAX: usize = 1_024;

impl Services {
    pub(crate) async fn get(
        &self,
        request: v1::GetRequest,
        deadline: Deadline,
    ) -> Result<v1::GetResponse, Failure> {
        input::at_most("ids", "ids", request.ids.len(), GET_IDS_MAX)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self.space_for(&request.space, &freshness, deadline).await?;
        let reading = Reading {
            space: &space,
            freshness: &freshness,
            deadline,
        };
        let mut positions = Positions::default();
        let found = self.stored(
            &reading,
            &request.ids,
            request.with_embedding,
            &mut positions,
        );
        let found = found.await?;
        let (mut memories, mut missing) = (Vec::new(), Vec::new());
        let mut bytes = 0;
        for id in request.ids {
            match found.get(&id) {
                Some(memory) => {
                    bytes += memory.encoded_len();
                    super::replies::check(bytes, false)?;
                    memories.push(memory.clone());
                }
                None => missing.push(id),
            }
        }
        Ok(v1::GetResponse {
            memories,
            missing,
            token: Some(positions.token()),
        })
    }

    /// Those of the memories that exist, by id.
    pub(super) async fn stored(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        with_embedding: bool,
        positions: &mut Positions,
    ) -> Result<HashMap<String, v1::Memory>, Failure> {
        let distinct: BTreeSet<String> = ids.iter().cloned().collect();
        let by_place = by_partition(reading.space, &Vec::from_iter(distinct))?;
        let asked = by_place.into_values().map(|(place, ids)| {
            let query = GetQuery {
                ids,
                with_embedding,
            };
            self.ask(reading, place, Query::Get(query))
        });
        let mut found = HashMap::new();
        for (partition, read) in try_join_all(asked).await? {
            positions.note(partition, &read.position);
            let Answer::Get(answer) = read.answer else {
                return Err(unfit("a get"));
            };
            found.extend(
                answer
                    .memories
                    .into_iter()
                    .map(|memory| (memory.id.clone(), memory)),
            );
        }
        Ok(found)
    }
}
