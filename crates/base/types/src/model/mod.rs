//! The vocabulary of the engine as types: one newtype for every number that could be confused.

mod backup;
mod dot;
mod edge;
mod fixed;
mod hlc;
mod ids;
mod memory;
mod release;
mod request;
mod sorted_map;
mod space;
mod value;

pub use backup::BackupKey;
pub use dot::{ActorId, Dot, EdgeContext, OverlayContext, OverlayDot};
pub use edge::{EdgeKey, Relation};
pub use fixed::{OutOfUnit, Unit};
pub use hlc::Hlc;
pub use ids::{
    GroupId, HashSlot, MarkId, MemoryHash, MemoryId, MemoryIdError, NodeId, PartitionId, Sequence,
    SlotRange, SpaceId,
};
pub(crate) use memory::SCHEMA_PAGE_PREFIX;
pub use memory::{
    Embedding, EmbeddingError, Memory, MemoryError, PropertyValue, SCHEMA_LABEL, check_parts,
    memory_bytes,
};
pub use release::Release;
pub use request::{ClientId, RequestId};
pub use sorted_map::SortedMap;
pub use space::{
    Decay, IndexCodes, IndexParameters, Metric, Quantization, SpaceConfig, SpaceConfigError,
};
pub(crate) use value::is_64_bits;
pub use value::{SimpleValues, Value, ValueError, Values, set_property, values_bytes};
