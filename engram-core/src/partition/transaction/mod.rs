//! Transactions (ADR 0050): a partition as a query reads it, and the commit that validates those reads.

mod cached;
mod changed;
mod check;
mod claims;
mod commit;
mod copies;
mod declared;
mod directory;
mod duplicates;
mod edge_constraints;
mod edges;
mod embeddings;
mod excerpt;
mod hidden;
mod id_properties;
mod locked;
mod observe;
mod prepared;
mod question;
mod records;
mod standing;
mod unique;
mod view;

pub use claims::{Claim, ClaimAnswer};
pub use copies::StoredSchema;
pub use directory::home_slot;
pub use duplicates::{Duplicate, DuplicateAnswer, DuplicateQuestion, ValueHolders};
pub use edges::Neighbor;
pub use excerpt::{DirectoryStatus, Excerpt, Excerpted, ScannedValues, Sought, StoredIds};
pub(super) use id_properties::announcement;
pub use question::{GraphAnswer, GraphEdge, GraphNode, GraphQuestion, GraphSummary};
pub use records::{WholeEdge, WholeMemory, WholeRecord};
pub use standing::Standing;
pub(super) use unique::{Uniquely, Uniqueness};
pub use view::GraphView;
