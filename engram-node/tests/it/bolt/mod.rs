//! The Bolt port, from raw sockets. `crates/node/bolt/tests/driver` tests it with Neo4j's driver.

mod cluster;
mod drivers;
mod keys;
mod limits;
mod load_csv;
mod moving_in;
mod outages;
mod protocol;
mod replies;
mod settings;
mod streams;
mod wire;
