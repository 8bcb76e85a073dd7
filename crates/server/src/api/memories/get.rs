//! Get: memories by id.

use std::collections::{BTreeSet, HashMap};

use engram_cluster::routing::{Deadline, Refusal};
use engram_core::limits::GET_IDS_MAX;
use engram_core::partition::{Lock, Partition};
use engram_core::transaction::is_schema_id;
use engram_proto::convert::memory_to_api;
use engram_proto::peer::{GetAnswer, GetQuery};
use engram_proto::v1::{self};
use prost::Message as _;

use super::MemoriesRoom;
use crate::api::base::failure::Failure;
use crate::api::base::input;
use crate::api::base::partition_read::{PartitionRead, check_size, holds_any, memory_ids};
use crate::api::base::reads::{Reading, by_partition};
use crate::api::base::token::{Freshness, Positions};

impl MemoriesRoom {
    pub(crate) async fn get(
        &self,
        request: v1::GetRequest,
        deadline: Deadline,
    ) -> Result<v1::GetResponse, Failure> {
        input::at_most("ids", "ids", request.ids.len(), GET_IDS_MAX)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self.space_for(&request.space, &freshness, deadline).await?;
        let reading = Reading::new(&space, &freshness, deadline);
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
                    crate::api::base::replies::check(bytes, false)?;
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
    pub(in crate::api) async fn stored(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        with_embedding: bool,
        positions: &mut Positions,
    ) -> Result<HashMap<String, v1::Memory>, Failure> {
        let mut found = (self.records(reading, ids, with_embedding, positions)).await?;
        found.retain(|id, _| !is_schema_id(id));
        Ok(found)
    }

    /// Those of the schemas that exist, by id.
    pub(in crate::api) async fn stored_schemas(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
    ) -> Result<HashMap<String, v1::Memory>, Failure> {
        (self.records(reading, ids, false, &mut Positions::default())).await
    }

    async fn records(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        with_embedding: bool,
        positions: &mut Positions,
    ) -> Result<HashMap<String, v1::Memory>, Failure> {
        let distinct: BTreeSet<String> = ids.iter().cloned().collect();
        let by_place = by_partition(reading.space, &Vec::from_iter(distinct))?;
        let query = |ids| GetQuery {
            ids,
            with_embedding,
        };
        let reads = Vec::from_iter(
            by_place
                .into_values()
                .map(|(place, ids)| (place, query(ids))),
        );
        let answers = self.read_each(reading, reads, positions).await?;
        let found = answers.into_iter().flat_map(|answer| answer.memories);
        Ok(found.map(|memory| (memory.id.clone(), memory)).collect())
    }
}

impl PartitionRead for GetQuery {
    fn answer(&self, partition: &Partition) -> Result<GetAnswer, Refusal> {
        let view = partition.view();
        // One at a time: all of them together can be a gigabyte.
        let (mut memories, mut bytes) = (Vec::new(), 0);
        for id in memory_ids(&self.ids)? {
            // Nodes read schemas with this query. One of 0.3 would otherwise split a space that has constraints.
            if is_schema_id(id.as_str())
                && let Some(schema) = view.schema(id.hash())?
            {
                let schema = memory_to_api(&schema, None);
                bytes += schema.encoded_len();
                memories.push(schema);
            }
            if engram_core::planted!("get-reads-twice") {
                view.get(std::slice::from_ref(&id), self.with_embedding)?;
            }
            for found in view
                .get(&[id], self.with_embedding)?
                .memories
                .into_iter()
                .flatten()
            {
                let memory = memory_to_api(&found.memory, found.embedding);
                bytes += memory.encoded_len();
                memories.push(memory);
            }
            check_size(bytes)?;
        }
        Ok(GetAnswer { memories })
    }

    fn uses_vectors(&self) -> bool {
        self.with_embedding
    }

    fn awaits(&self, lock: &Lock) -> bool {
        holds_any(lock, &self.ids)
    }
}
