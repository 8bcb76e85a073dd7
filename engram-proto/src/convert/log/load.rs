//! The command that takes in tables (ADR 0059).

use engram_types::command::Load;
use engram_types::storage::{Family, TableRef};

use super::field::{Field, conversions, message};
use crate::convert::DecodeError;
use crate::log as wire;

/// The field of a load among the commands.
pub const TAG: u32 = 8;

conversions! { Load as wire::Load, TableRef as wire::Table }

message! { Load as Load { id = "a load's id", tables, memories, edges, memory_digest, edge_digest } }
message! { TableRef as Table { family, name = "a table's name", bytes } }

impl Field<i32> for Family {
    fn encode(family: &Self) -> i32 {
        i32::from(match family {
            Self::Memories => wire::TableFamily::Memories,
            Self::Edges => wire::TableFamily::Edges,
            Self::Vectors => wire::TableFamily::Vectors,
            // No load makes such a table; who decodes the entry refuses it.
            Self::Log | Self::Metadata => wire::TableFamily::Unspecified,
        })
    }

    fn decode(_: &'static str, number: i32) -> Result<Self, DecodeError> {
        match wire::TableFamily::try_from(number) {
            Ok(wire::TableFamily::Memories) => Ok(Self::Memories),
            Ok(wire::TableFamily::Edges) => Ok(Self::Edges),
            Ok(wire::TableFamily::Vectors) => Ok(Self::Vectors),
            Ok(wire::TableFamily::Unspecified) | Err(_) => {
                Err(DecodeError::NotUnderstood("a table's family"))
            }
        }
    }
}
