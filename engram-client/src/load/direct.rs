//! A bulk load that stands in for an import (ADR 0059). `api/memories/load/mode.rs` of the server
//! describes its encoding.

use engram_proto::convert::values_to_api;
use engram_proto::v1::{self, bulk_load_progress::Phase};
use engram_types::model::Values;
use prost::Message as _;

use super::BulkLoad;
use crate::error::{Error, Outcome};
use crate::memories::SpaceClient;

const IMPORT: u8 = 1;
const REPEATED_IMPORT: u8 = 2;

fn not_applied(error: Error) -> Error {
    Error {
        outcome: Outcome::NotApplied,
        ..error
    }
}

impl SpaceClient {
    /// Begins a load that keeps history and takes edge properties. `attempt` counts from 0. In the result,
    /// a partition that has certainly taken nothing has the failure `NOT_FRESH`.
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
    /// As [`Self::send`]. `properties` is empty or has one entry for each edge. Only a direct import stores them.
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
        let mut encoded = Vec::new();
        if properties.iter().any(|values| !values.is_empty()) {
            for values in properties {
                let write = v1::EdgeWrite {
                    properties: values_to_api(values),
                    ..Default::default()
                };
                encoded.append(&mut write.encode_length_delimited_to_vec());
            }
        }
        let part = v1::BulkLoadPart {
            load: encoded.into(),
            memories,
            edges,
            ..Default::default()
        };
        self.push(part).await.map_err(not_applied)
    }
}
