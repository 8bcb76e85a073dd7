//! SetCodes and DescribeIndex: the codes of a space's vector index (ADR 0042).
//!
//! The cluster map names the codes. The upkeep of history brings them to every partition that has others, so a switch
//! is finished by any later leader.

use engram_cluster::control::SpaceRecord;
use engram_cluster::control::extensions::ExtensionChange;
use engram_cluster::control::tenancy::root_space;
use engram_cluster::routing::{Deadline, Refusal};
use engram_core::command::InternalCommand;
use engram_core::partition::{Lock, Partition};
use engram_core::types::IndexCodes;
use engram_proto::convert::DecodeError;
use engram_proto::v1;
use futures::future::join_all;

use super::AdminRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::partition_read::PartitionRead;
use crate::base::reads::linearizable;

/// Asks a partition for its codes. They are unspecified during a switch.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct CodesQuery {}

impl PartitionRead for CodesQuery {
    fn answer(&self, partition: &Partition) -> Result<v1::IndexDescription, Refusal> {
        Ok(v1::IndexDescription {
            codes: partition.settled_codes().map_or(0, to_api),
            partitions_switching: 0,
        })
    }

    fn awaits(&self, _lock: &Lock) -> bool {
        false
    }
}

fn to_api(codes: IndexCodes) -> i32 {
    i32::from(match codes {
        IndexCodes::F32 => v1::Codes::F32,
        IndexCodes::Int8 => v1::Codes::Int8,
        IndexCodes::Int8OnDisk => v1::Codes::Int8OnDisk,
        IndexCodes::Int4 => v1::Codes::Int4,
    })
}

impl AdminRoom {
    pub(crate) async fn set_codes(
        &self,
        request: v1::SetCodesRequest,
        deadline: Deadline,
    ) -> Result<v1::IndexDescription, Failure> {
        self.base.space(&request.space, deadline).await?;
        let root = self
            .base
            .space(root_space(&request.space), deadline)
            .await?;
        let config = &root.config;
        let codes = match v1::Codes::try_from(request.codes) {
            Ok(v1::Codes::Unspecified) => IndexCodes::default_for(config.dimension, config.metric),
            Ok(v1::Codes::F32) => IndexCodes::F32,
            Ok(v1::Codes::Int8) => IndexCodes::Int8,
            Ok(v1::Codes::Int8OnDisk) => IndexCodes::Int8OnDisk,
            Ok(v1::Codes::Int4) => IndexCodes::Int4,
            Err(_) => return Err(InputError::from(DecodeError::NotUnderstood("the codes")).into()),
        };
        if config.dimension == 0 {
            return Err(InputError::NoDimension.into());
        }
        let change = ExtensionChange::SetCodes(codes);
        self.base
            .change_extensions(config.space, change, deadline)
            .await?;
        self.begin_switch(&root, deadline).await;
        let space = self.base.space(&request.space, deadline).await?;
        let described = self.index_of(&space, deadline).await;
        described.map_err(|cause| Failure::Incomplete {
            what: "the space has the new codes, but the progress of the switch is unknown",
            cause: cause.to_string(),
        })
    }

    /// Ahead of the upkeep, for which a one-shot command does not live long enough.
    async fn begin_switch(&self, root: &SpaceRecord, deadline: Deadline) {
        let map = self.base.router().map();
        let Some(root) = map.spaces.get(&root.config.space) else {
            return;
        };
        let (codes, map_index) = (root.config.index.codes(), map.index);
        let command = || InternalCommand::SetCodes { codes, map_index }.into();
        let places = root.partitions.iter();
        join_all(places.map(|place| self.base.command_one(*place, command(), deadline))).await;
    }

    pub(crate) async fn describe_index(
        &self,
        request: v1::DescribeIndexRequest,
        deadline: Deadline,
    ) -> Result<v1::IndexDescription, Failure> {
        let space = self.base.space(&request.space, deadline).await?;
        self.index_of(&space, deadline).await
    }

    async fn index_of(
        &self,
        space: &SpaceRecord,
        deadline: Deadline,
    ) -> Result<v1::IndexDescription, Failure> {
        let (codes, mut partitions_switching) = (to_api(space.config.index.codes()), 0);
        for (_, read) in self
            .base
            .read_all(&linearizable(space, deadline), CodesQuery {})
            .await
        {
            partitions_switching += u32::from(read?.answer.codes != codes);
        }
        Ok(v1::IndexDescription {
            codes,
            partitions_switching,
        })
    }
}
