//! The server's side of Bolt 4.1 to 5.4, the protocol of Neo4j's drivers (ADR 0051).
//!
//! This crate does no I/O and knows no server. Its caller passes the bytes that arrive through [`handshake`] and an
//! [`Inbox`], decodes each [`Request`], and gives it to the [`Session`]. The session answers into an [`Outbox`], or asks
//! the caller to carry out a [`Call`]. Of a result that arrives in parts, it also asks for the next part.
//!
//! What must hold: every request but `GOODBYE` gets exactly one summary, in order; nothing is called for before the
//! client has authenticated; no input makes it allocate beyond the [`limits`], or panic.

mod chunks;
mod cursor;
mod failure;
pub mod handshake;
pub mod limits;
pub mod packstream;
mod request;
mod routing;
mod session;

pub use chunks::{Inbox, KEEP_ALIVE, Outbox};
pub use cursor::Backlog;
pub use cursor::{Cursor, Room, StatementKind};
pub use failure::Failure;
pub use request::{Request, Secret, Settings, Statement};
pub use routing::RoutingTable;
pub use session::Need;
pub use session::{Answer, Call, Session, Step};
