//! The Rust client of Engram.
//!
//! ```no_run
//! # async fn example() -> Result<(), engram_client::Error> {
//! use engram_client::{Client, types::Memory};
//!
//! let client = Client::builder().endpoint("127.0.0.1:7400").connect().await?;
//! let notes = client.space("notes");
//! let written = notes
//!     .remember(Memory { content: "tea at four".into(), embedding: vec![0.1; 384], ..Memory::default() })
//!     .await?;
//! let found = notes.get(&written.id).await?;
//! # drop(found); Ok(()) }
//! ```
//!
//! Every call has a deadline, and is retried within it when that is safe: writes carry a request id,
//! so a retry applies once. Single-memory requests go straight to the primary of their partition, and
//! the client fails over between endpoints. Requests and responses are the messages of the `engram.v1`
//! API ([`types`]); the client fills in their `space`, `request` and `token` fields. It needs a tokio
//! runtime. The guide is docs/guides/rust-client.md.
//!
//! Users' programs and Engram's tools call it. What must hold: it compiles neither the engine nor the server, and a
//! write whose outcome is unknown is reported as unknown.

mod activity;
mod builder;
mod call;
mod client;
mod consolidate;
mod contact;
mod contents;
mod conversations;
mod cypher;
mod disks;
mod edge_edits;
mod edits;
mod ends;
mod error;
pub mod files;
mod following;
mod history;
mod import;
mod indexes;
mod locks;
mod lookup;
mod machine;
mod memories;
mod pipeline;
mod placement;
mod pool;
mod protection;
mod purges;
mod recovery;
mod reembed;
mod requests;
mod retry;
mod routing;
mod scaling;
mod scopes;
mod session;
mod splits;
mod streams;
mod sync;
mod tenancy;
mod text;

pub use builder::{ClientBuilder, TlsOptions};
pub use client::Client;
pub use contact::Contact;
pub use cypher::{Query, QueryStream, Tagged, Transaction, plain_json};
pub use ends::{Checked, Ends, EndsPolicy};
pub use error::{Error, ErrorKind, Outcome};
pub use history::{DiffStream, WatchStream};
pub use import::records::{Batcher, Records, batches};
pub use import::{BatchReport, Importer};
pub use lookup::ListPages;
pub use machine::{AnyMessage, Direct};
pub use machine::{Connecting, Connection, Machine};
pub use memories::SpaceClient;
pub use purges::Purges;
pub use recovery::RESTORE_HEADER;
pub use streams::BackupSnapshot;
pub use streams::{BackUpStream, DANGLING_EDGES_HEADER, ExportStream, PackInputs, SpreadStream};
pub use sync::settings_of;
pub use sync::{
    ConflictSide, DeviceSync, HubRecordsAfter, Registration, SyncConflict, SyncProgress,
    SyncReport, SyncStatus,
};
pub use text::DEFAULT_EMBEDDER;
pub use text::is_embedder;

/// The messages of the `engram.v1` API.
pub mod types {
    pub use engram_proto::v1::*;
}

/// Largest message that the client accepts, in bytes.
pub const MESSAGE_BYTES_MAX: usize = 32 << 20;

/// Compiles the examples of the client guide.
#[cfg(doctest)]
#[doc = include_str!("../../docs/guides/rust-client.md")]
struct ClientGuide;
