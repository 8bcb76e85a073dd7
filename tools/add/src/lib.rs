//! What `engram add` does: it finds files, reads them as documents or as chats, and brings a space up to date with them.
//!
//! `engram-cli` calls it: [`Inputs`] for documents, [`Messages`] for chats, and [`Watcher`] for `--watch`.
//! `engram-documents` converts the files that are not text. Errors are those of `engram-import-export`.
//!
//! What must hold: it reaches a node through the client library alone, and prints nothing itself. Named inputs are
//! checked before anything is stored, and the same run again finishes an interrupted one.
#![warn(clippy::print_stdout, clippy::print_stderr)]

mod check;
mod convert;
mod documents;
mod find;
mod input;
mod messages;
mod notes;
mod options;
mod record;
mod renames;
mod send;
mod space;
mod stored;
mod summary;
mod watch;

pub use documents::Inputs;
pub use input::Format;
pub use messages::{DateOrder, Mapping, Messages, Sent};
pub use notes::LinkCounts;
pub use options::Options;
pub use summary::{Skip, Summary};
pub use watch::Watcher;
