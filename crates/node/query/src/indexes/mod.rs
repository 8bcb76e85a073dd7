//! Statements on declared indexes, which the partitions hold (ADR 0060).
//!
//! ```text
//! searches     the procedures, corrected by the transaction's own writes
//! parts        asks each partition, and merges the answers
//! language     what a partition needs of Cypher: terms, vectors and scores
//! copies       indexes in memory for packs, which hold none
//! ```
//!
//! What must hold: an index only names candidates. Each is checked against the statement's snapshot before it is returned.

mod copies;
mod language;
mod parts;
mod searches;

pub use self::copies::Indexes;
pub use self::language::term_of;
pub use self::parts::Located;
pub use self::searches::{call, signatures};
