//! The command that takes in tables (ADR 0012).

use engram_types::command::{Load, LoadId};
use engram_types::storage::{Family, TableName, TableRef};

use super::all;
use crate::convert::{DecodeError, fixed};
use crate::log as wire;

/// The field of a load among the commands.
pub const TAG: u32 = 8;

impl From<&Load> for wire::Load {
    fn from(load: &Load) -> Self {
        Self {
            id: load.id.0.to_vec().into(),
            tables: load.tables.iter().map(Into::into).collect(),
            memories: load.memories,
            edges: load.edges,
            memory_digest: load.memory_digest.to_le_bytes().to_vec().into(),
            edge_digest: load.edge_digest.to_le_bytes().to_vec().into(),
        }
    }
}

impl TryFrom<wire::Load> for Load {
    type Error = DecodeError;

    fn try_from(message: wire::Load) -> Result<Self, DecodeError> {
        let digest = |what, bytes: &[u8]| fixed(what, bytes).map(u128::from_le_bytes);
        Ok(Self {
            id: LoadId(fixed("a load's id", &message.id)?),
            tables: all(message.tables)?,
            memories: message.memories,
            edges: message.edges,
            memory_digest: digest("memory_digest", &message.memory_digest)?,
            edge_digest: digest("edge_digest", &message.edge_digest)?,
        })
    }
}

impl From<&TableRef> for wire::Table {
    fn from(table: &TableRef) -> Self {
        let family = match table.family {
            Family::Memories => wire::TableFamily::Memories,
            Family::Edges => wire::TableFamily::Edges,
            // No load makes such a table; who decodes the entry refuses it.
            Family::Log | Family::Vectors | Family::Metadata => wire::TableFamily::Unspecified,
        };
        Self {
            name: table.name.0.to_vec().into(),
            family: family.into(),
            bytes: table.bytes,
        }
    }
}

impl TryFrom<wire::Table> for TableRef {
    type Error = DecodeError;

    fn try_from(message: wire::Table) -> Result<Self, DecodeError> {
        let family = match wire::TableFamily::try_from(message.family) {
            Ok(wire::TableFamily::Memories) => Family::Memories,
            Ok(wire::TableFamily::Edges) => Family::Edges,
            Ok(wire::TableFamily::Unspecified) | Err(_) => {
                return Err(DecodeError::NotUnderstood("a table's family"));
            }
        };
        Ok(Self {
            name: TableName(fixed("a table's name", &message.name)?),
            family,
            bytes: message.bytes,
        })
    }
}
