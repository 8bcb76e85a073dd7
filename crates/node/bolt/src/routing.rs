//! The answer to `ROUTE`.

use std::time::Duration;

use crate::packstream::Write as _;

/// Where a driver with a `neo4j://` URL sends what. Addresses are `HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoutingTable {
    pub database: String,
    /// How long the driver may keep the table.
    pub lifetime: Duration,
    pub routers: Vec<String>,
    pub readers: Vec<String>,
    pub writers: Vec<String>,
}

impl RoutingTable {
    pub(crate) fn write(&self, out: &mut Vec<u8>, with_database: bool) {
        out.map(2 + usize::from(with_database));
        if with_database {
            out.string("db").string(&self.database);
        }
        out.string("ttl").int(self.lifetime.as_secs() as i64);
        out.string("servers").list(3);
        for (role, addresses) in [
            ("ROUTE", &self.routers),
            ("READ", &self.readers),
            ("WRITE", &self.writers),
        ] {
            out.map(2).string("role").string(role);
            out.string("addresses").strings(addresses);
        }
    }
}
