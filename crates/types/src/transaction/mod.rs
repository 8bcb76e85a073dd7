//! The types of a transaction (ADR 0050): what it reads of a partition, and the log command that commits it.

mod across;
mod commit;
mod directory;
mod keys;
mod lookup;
#[doc(hidden)]
pub mod requirements;
mod schema;

pub use across::{ClaimVerdict, Claimed, Prepare, TransactionId};
pub use commit::{Commit, EdgeEdit, Heading, Observation, Premises};
#[doc(hidden)]
pub use directory::DirectoryCommand;
#[doc(hidden)]
pub use keys::{
    CONFLICT_KEYS_MAX, ConflictKey, KeyGroup, KeySet, ReadKeys, Verdict, WriteKeys, each_or_any,
};
pub use lookup::{Lookup, ValueTest};
#[doc(hidden)]
pub use schema::{
    DEFINITIONS_PROPERTY, DUPLICATES_STATEMENT, add_inherited, has_definitions,
    is_in_every_partition, is_in_feed, is_schema, is_schema_copy, is_schema_id, remove_inherited,
};
pub use schema::{SCHEMA_ID, SCHEMA_LABEL, UNIQUE_PROPERTY, UniqueKey, schema_hash};
