//! Queries on a pack, for WebAssembly: a JSON request in, a JSON answer out. `js/engram.js` is the only caller.
//!
//! `reader` puts the reads of a pack together as the server's operations do, `calls` has the requests of the JavaScript
//! module, and `host` the functions that it imports.
//!
//! What must hold: the answers have the ids and bits of the server's. It compiles for the host too, where tests compare them.

mod calls;
mod host;
mod reader;

pub use calls::answer;
