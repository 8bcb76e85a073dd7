//! Copies a running database over Bolt, with its indexes and constraints.
//!
//! What must hold: the source is only read, with statements that its manual documents. The password appears in
//! no message and in no file. Memory does not grow with the database.

pub mod address;
mod connection;
pub mod counts;
pub mod database;
pub mod journal;
mod parts;
pub mod products;
pub mod schema;
mod tls;
pub mod transfer;
