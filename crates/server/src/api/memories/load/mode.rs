//! Tells a plain bulk load from one that stands in for an import (ADR 0059).
//!
//! The released messages cannot grow, so the field `load` carries the difference. In the first part, a byte
//! after the id names the mode, which earlier releases refuse. In later parts, the field holds
//! packed rows. `engram-client/src/load/direct.rs` writes both.

use engram_core::command::{LoadId, Rejection};
use engram_proto::convert::fixed;

use crate::api::base::failure::{Failure, InputError};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Bulk,
    /// Keeps history and takes packed rows. It is declined unless it leaves what an import would.
    Import,
    /// An import after an unknown outcome. It goes on without the partitions that others have written to.
    RepeatedImport,
}

impl Mode {
    /// Reads the field `load` of the first part.
    pub fn parse(field: &[u8]) -> Result<(LoadId, Self), InputError> {
        let (id, mode) = match field.split_at_checked(size_of::<LoadId>()) {
            Some((id, [1])) => (id, Self::Import),
            Some((id, [2])) => (id, Self::RepeatedImport),
            _ => (field, Self::Bulk),
        };
        let id = fixed("the load's id", id).map_err(InputError::Decode)?;
        Ok((LoadId(id), mode))
    }

    pub fn is_import(self) -> bool {
        self != Self::Bulk
    }
}

/// Tells the importer that nothing was stored, and that it should use the log.
pub fn declined(reason: impl std::fmt::Display) -> Failure {
    tracing::info!(%reason, "an import cannot be loaded directly");
    Rejection::NotFresh.into()
}
