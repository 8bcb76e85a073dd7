//! The tests of the whole product, most of them with real processes. They are one program, because each
//! program links the whole product. `rig`, `db` and `shell` start the nodes; every other module is a subject.

#![allow(clippy::disallowed_methods, reason = "tests of real processes")]
#![allow(clippy::unwrap_used, reason = "helpers of tests")]

mod architecture;
mod backup;
mod bolt;
mod cli;
mod closing;
mod cluster;
mod code;
mod conformance;
mod contract;
#[macro_use]
mod db;
mod cypher;
mod directions;
mod disasters;
mod edges;
mod encodings;
mod faults;
mod files;
mod formats;
mod history;
mod hosts;
mod http;
mod load;
mod local;
mod manual;
mod mcp;
mod moves;
mod moving;
mod network;
mod pack;
mod promises;
mod purge;
mod reembed;
mod repair;
mod rig;
mod rounds;
mod scaling;
mod scopes;
mod scripted;
mod shell;
mod sync;
mod text;
