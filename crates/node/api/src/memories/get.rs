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
use crate::base::failure::Failure;
use crate::base::input;
use crate::base::partition_read::{PartitionRead, check_size, holds_any, memory_ids};
use crate::base::reads::{Reading, by_partition};
use crate::base::token::{Freshness, Positions};

impl MemoriesRoom {
    pub(crate) async fn get(
        &self,
        request: v1::GetRequest,
        deadline: Deadline,
    ) -> Result<v1::GetResponse, Failure> {
        input::at_most("ids", "ids", request.ids.len(), GET_IDS_MAX)?;
        let freshness = Freshness::of(request.consistency, request.token)?;
        let space = self
            .base
            .space_for(&request.space, &freshness, deadline)
            .await?;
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
                    crate::base::replies::check(bytes, false)?;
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
    pub(crate) async fn stored(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        with_embedding: bool,
        positions: &mut Positions,
    ) -> Result<HashMap<String, v1::Memory>, Failure> {
        let query = |ids| GetQuery {
            ids,
            with_embedding,
        };
        let mut found = self.records(reading, ids, query, positions).await?;
        found.retain(|id, _| !is_schema_id(id));
        Ok(found)
    }

    /// Those of the schemas that exist, by id.
    pub(crate) async fn stored_schemas(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
    ) -> Result<HashMap<String, v1::Memory>, Failure> {
        let query = |ids| SchemasQuery { ids };
        (self.records(reading, ids, query, &mut Positions::default())).await
    }

    async fn records<R: PartitionRead<Partial = GetAnswer>>(
        &self,
        reading: &Reading<'_>,
        ids: &[String],
        query: impl Fn(Vec<String>) -> R,
        positions: &mut Positions,
    ) -> Result<HashMap<String, v1::Memory>, Failure> {
        let distinct: BTreeSet<String> = ids.iter().cloned().collect();
        let by_place = by_partition(reading.space, &Vec::from_iter(distinct))?;
        let reads = Vec::from_iter(
            by_place
                .into_values()
                .map(|(place, ids)| (place, query(ids))),
        );
        let answers = self.base.read_each(reading, reads, positions).await?;
        let found = answers.into_iter().flat_map(|answer| answer.memories);
        Ok(found.map(|memory| (memory.id.clone(), memory)).collect())
    }
}

/// The schemas with these ids.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SchemasQuery {
    #[prost(string, repeated, tag = "1")]
    ids: Vec<String>,
}

impl PartitionRead for SchemasQuery {
    fn answer(&self, partition: &Partition) -> Result<GetAnswer, Refusal> {
        let (view, mut memories, mut bytes) = (partition.view(), Vec::new(), 0);
        for id in memory_ids(&self.ids)? {
            if let Some(schema) = view.schema(id.hash())? {
                let schema = memory_to_api(&schema, None);
                bytes += schema.encoded_len();
                check_size(bytes)?;
                memories.push(schema);
            }
        }
        Ok(GetAnswer { memories })
    }

    fn awaits(&self, lock: &Lock) -> bool {
        holds_any(lock, &self.ids)
    }
}

impl PartitionRead for GetQuery {
    fn answer(&self, partition: &Partition) -> Result<GetAnswer, Refusal> {
        let view = partition.view();
        // One at a time: all of them together can be a gigabyte.
        let (mut memories, mut bytes) = (Vec::new(), 0);
        for id in memory_ids(&self.ids)? {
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
