//! Usage: what the bytes of a space and its branches are made of.

use engram_cluster::control::tenancy::root_space;
use engram_cluster::routing::{self, Deadline, Refusal};
use engram_core::partition::{Lock, Partition};
use engram_core::state::UsagePart;
use engram_proto::v1;

use super::AdminRoom;
use crate::base::failure::Failure;
use crate::base::partition_read::PartitionRead;
use crate::base::reads::linearizable;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct UsageQuery {}

impl PartitionRead for UsageQuery {
    fn answer(&self, partition: &Partition) -> Result<v1::GetUsageResponse, Refusal> {
        let usage = routing::usage(partition)?;
        let part = |part: &UsagePart| v1::UsagePart {
            name: part.text().to_owned(),
            bytes: usage.of(*part),
        };
        let parts = UsagePart::ALL.iter().map(part).collect();
        Ok(v1::GetUsageResponse { parts })
    }

    fn awaits(&self, _lock: &Lock) -> bool {
        false
    }
}

impl AdminRoom {
    pub(crate) async fn get_usage(
        &self,
        request: v1::GetUsageRequest,
        deadline: Deadline,
    ) -> Result<v1::GetUsageResponse, Failure> {
        let name = root_space(&request.space);
        self.base.space(name, deadline).await?;
        let (map, mut parts) = (self.base.router().map(), Vec::<v1::UsagePart>::new());
        let spaces = Vec::from_iter(map.family_named(name));
        for space in spaces {
            let reading = linearizable(space, deadline);
            for (_, read) in self.base.read_all(&reading, UsageQuery {}).await {
                for part in read?.answer.parts {
                    match parts.iter_mut().find(|it| it.name == part.name) {
                        Some(sum) => sum.bytes += part.bytes,
                        None => parts.push(part),
                    }
                }
            }
        }
        Ok(v1::GetUsageResponse { parts })
    }
}
