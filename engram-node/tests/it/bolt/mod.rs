//! The Bolt port, from raw sockets. `clients/driver` tests it with Neo4j's driver.

mod limits;
mod protocol;
mod settings;
mod wire;
