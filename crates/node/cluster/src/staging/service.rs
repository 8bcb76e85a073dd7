//! The gRPC service `engram.peer.v1.Tables`: giving tables to other nodes.

use std::sync::Arc;

use async_trait::async_trait;
use engram_core::storage::{TableName, TableRef};
use engram_core::types::NodeId;
use engram_proto::convert::fixed;
use engram_proto::peer::tables_server::{Tables, TablesServer};
use engram_proto::peer::{
    ReadTableAnswer, ReadTableRequest, StageTablesAnswer, StageTablesRequest,
};
use tonic::{Request, Response, Status};

use super::Staging;
use crate::transport::{MESSAGE_BYTES_MAX, Pace};

/// What other nodes ask of this one's tables.
pub struct TablesService {
    staging: Staging,
    pace: Pace,
}

impl TablesService {
    pub(super) fn new(staging: Staging, pace: Pace) -> Self {
        Self { staging, pace }
    }

    /// Pages keep to `pace`, together with snapshots.
    #[must_use]
    pub fn server(staging: Staging, pace: Pace) -> TablesServer<Self> {
        TablesServer::new(Self::new(staging, pace)).max_encoding_message_size(MESSAGE_BYTES_MAX)
    }
}

#[async_trait]
impl Tables for TablesService {
    async fn stage_tables(
        &self,
        request: Request<StageTablesRequest>,
    ) -> Result<Response<StageTablesAnswer>, Status> {
        let StageTablesRequest { from, tables } = request.into_inner();
        let tables = tables.into_iter().map(TableRef::try_from);
        let tables = tables
            .collect::<Result<_, _>>()
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let bytes_left = self.staging.stage(tables, NodeId(from)).await;
        Ok(Response::new(StageTablesAnswer { bytes_left }))
    }

    async fn read_table(
        &self,
        request: Request<ReadTableRequest>,
    ) -> Result<Response<ReadTableAnswer>, Status> {
        let ReadTableRequest { name, offset } = request.into_inner();
        let name = fixed("a table's name", &name)
            .map(TableName)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let inner = Arc::clone(&self.staging.inner);
        let bytes_max = self.pace.piece_bytes() as usize;
        let read = move || {
            let is_here = inner.has(&name);
            is_here.then(|| inner.storage.tables().read(&name, offset, bytes_max))
        };
        let page = self.staging.inner.seams.blocking(read).await.transpose();
        let page = page.map_err(|error| Status::internal(error.to_string()))?;
        let Some(data) = page else {
            return Ok(Response::new(ReadTableAnswer {
                absent: true,
                ..Default::default()
            }));
        };
        self.pace.await_turn(data.len() as u64).await;
        Ok(Response::new(ReadTableAnswer {
            absent: false,
            data: data.into(),
        }))
    }
}
