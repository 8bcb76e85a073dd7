//! The types of a transaction (ADR 0050): what it reads of a partition, and the log command that commits it.

mod across;
mod commit;
pub(crate) mod definitions;
mod digests;
mod directory;
mod keys;
mod lookup;
mod numbering;
pub mod requirements;
mod schema;

pub use across::{ClaimVerdict, Claimed, Piece, Prepare, TransactionId};
pub use commit::{Commit, EdgeEdit, Heading, Observation, Premises};
pub use definitions::{
    DEFINITIONS_PROPERTY, Definition, UNIQUE_PROPERTY, add_inherited, has_definitions, pages,
    remove_definitions, remove_inherited,
};
pub use digests::DigestPage;
pub use directory::DirectoryCommand;
pub use keys::{ConflictKey, KeyGroup, READ_KEYS_MAX, ReadKeys, Verdict, WriteKeys, each_or_any};
pub use lookup::{Lookup, ValueTest};
pub use numbering::{Numbering, element_id_of};
pub use schema::{
    DUPLICATES_STATEMENT, SCHEMA_ID, UniqueKey, is_in_every_partition, is_in_feed, is_schema,
    is_schema_copy, is_schema_id, schema_hash,
};

pub use crate::model::SCHEMA_LABEL;
