//! What `cluster health` says about the nodes' TLS certificates.

use engram_client::types as v1;

use engram_seams::time::timestamp;
use engram_types::limits::CERTIFICATE_WARNING_MILLIS as WARNING_MILLIS;

/// The certificates that have expired at `now`, and those that expire soon.
pub fn findings(nodes: &[v1::Node], now: u64) -> (Vec<String>, Vec<String>) {
    let (mut expired, mut expiring) = (Vec::new(), Vec::new());
    for node in nodes.iter().filter(|it| it.certificate_expires_millis != 0) {
        let (id, expiry) = (node.id, node.certificate_expires_millis);
        let at = timestamp(expiry);
        if expiry < now {
            expired.push(format!("a TLS certificate of node {id} expired at {at}"));
        } else if expiry - now < WARNING_MILLIS {
            expiring.push(format!("a TLS certificate of node {id} expires at {at}"));
        }
    }
    (expired, expiring)
}
