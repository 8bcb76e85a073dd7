//! A bulk load that stands in for an import (ADR 0059). `api/memories/load/mode.rs` of the server
//! describes its encoding.

use engram_proto::v1::{self, bulk_load_progress::Phase};
use engram_types::model::Values;
use engram_types::rows::{EdgeRow, PackedProperties, PackedRow};

use super::BulkLoad;
use crate::error::{Error, Outcome};
use crate::memories::SpaceClient;

const IMPORT: u8 = 1;
const REPEATED_IMPORT: u8 = 2;

pub(super) fn not_applied(error: Error) -> Error {
    Error {
        outcome: Outcome::NotApplied,
        ..error
    }
}

impl SpaceClient {
    /// Begins a load that keeps history and takes packed rows. `attempt` counts from 0. In the result,
    /// a partition that has certainly taken nothing has the failure `NOT_FRESH`, and `done` counts the memories
    /// of which only the beginning is indexed.
    ///
    /// # Errors
    /// When the node declines. This attempt has stored nothing.
    #[doc(hidden)]
    pub async fn direct_import(&self, id: [u8; 16], attempt: u32) -> Result<BulkLoad, Error> {
        let mode = if attempt == 0 {
            IMPORT
        } else {
            REPEATED_IMPORT
        };
        let field = [&id[..], &[mode]].concat();
        let mut load = self.begin_load(&field).await?;
        while load.progress.phase() == Phase::Unspecified {
            load.hear().await.map_err(not_applied)?;
        }
        Ok(load)
    }
}

impl BulkLoad {
    /// As [`Self::send`], for a direct import only. `properties` is empty or has one entry for each edge.
    ///
    /// # Errors
    /// As [`Self::send`].
    #[doc(hidden)]
    pub async fn send_with(
        &mut self,
        memories: Vec<v1::Memory>,
        edges: Vec<v1::ImportEdge>,
        properties: &[Values],
    ) -> Result<(), Error> {
        let mut rows = Vec::new();
        for (position, edge) in edges.into_iter().enumerate() {
            let packed = properties.get(position).map(PackedProperties::pack);
            let row = EdgeRow {
                from: &edge.from,
                to: &edge.to,
                relation: &edge.relation,
                weight: edge.weight,
                confidence: edge.confidence,
                properties: PackedProperties(packed.as_deref().unwrap_or_default()),
            };
            PackedRow::Edge(row).pack(&mut rows);
        }
        let part = v1::BulkLoadPart {
            load: rows.into(),
            memories,
            ..Default::default()
        };
        self.push(part).await.map_err(not_applied)
    }

    /// As [`Self::send`], for rows that `engram_types::rows` has packed. Only a direct import takes them.
    ///
    /// # Errors
    /// As [`Self::send`].
    #[doc(hidden)]
    pub async fn send_packed(&mut self, rows: Vec<u8>) -> Result<(), Error> {
        let part = v1::BulkLoadPart {
            load: rows.into(),
            ..Default::default()
        };
        self.push(part).await.map_err(not_applied)
    }
}
