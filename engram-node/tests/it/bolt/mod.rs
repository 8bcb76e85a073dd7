//! The Bolt port, from raw sockets. `clients/driver` tests it with Neo4j's driver.

mod drivers;
mod limits;
mod protocol;
mod replies;
mod settings;
mod wire;
