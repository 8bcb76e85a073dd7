//! Declared indexes: on vectors, on texts, and on the properties of relationships (ADR 0052).
//!
//! ```text
//! registry     the indexes that this node holds, within its memory
//! following    brings one up to a statement's snapshot, from the changes that the replicas list
//! derived      its entries; `vectors` has their graph
//! searches     the procedures that ask it, corrected by the transaction's own writes
//! ```
//!
//! What must hold: an index only names candidates. Each is checked against the statement's snapshot before it is returned.

mod derived;
mod following;
mod registry;
mod searches;
mod vectors;

pub use self::registry::Indexes;
pub use self::searches::{call, signatures};
