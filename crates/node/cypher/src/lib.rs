//! openCypher for Engram: a parser, a planner and an executor.
//!
//! This crate knows no cluster, no storage engine and no wire format. It reads a graph through one trait, buffers
//! writes, and takes the time and random numbers from its caller.
//!
//! [`prepare`] parses a statement (`syntax`) and checks it (`check`). [`Transaction::execute`] plans it against the
//! estimates of a [`Store`] (`plan`) and runs it (`execute`), writing to the transaction's buffer.
//! [`Transaction::finish`] returns the [`Changes`] for the caller to commit.
//!
//! What must hold: no plan changes an answer, and no answer depends on the values of handles. Every loop over data
//! counts work, so that it can be interrupted, and every buffer that grows with the data counts memory. Passing a limit
//! is an error, never a shorter answer. No recursion grows with the data.
//!
//! ```
//! use engram_cypher::{MemoryStore, Options, prepare};
//!
//! let (store, options) = (MemoryStore::new(), Options::new(0, &|| 0));
//! store.run(&prepare("CREATE (:Function)-[:CALLS]->(:Function)", &[])?, &options)?;
//! let outcome = store.run(&prepare("MATCH (f:Function) RETURN f", &[])?, &options)?;
//! assert_eq!(outcome.rows.len(), 2);
//! # Ok::<(), engram_cypher::Error>(())
//! ```

pub mod algorithms;
mod budget;
mod check;
mod csv;
mod error;
mod execute;
pub mod fulltext;
pub mod functions;
pub mod limits;
mod memory;
mod options;
pub mod outcome;
mod plan;
pub mod procedures;
pub mod schema;
mod statement;
pub mod store;
pub mod syntax;
pub mod temporal;
pub mod transaction;
pub mod value;

pub use error::{Error, ErrorKind, Position, Result};
pub use execute::share_small_scans;
pub use limits::Limits;
pub use memory::MemoryStore;
pub use options::{Databases, Options};
pub use options::{Environment, RowSink, WRITE_REFUSED};
pub use outcome::{Outcome, Output};
pub use plan::point::Point;
pub use statement::{Prepared, prepare};
pub use store::Store;
pub use transaction::{Changes, Transaction};
pub use value::{List, Map, NodeId, Path, RelationshipId, Value};
