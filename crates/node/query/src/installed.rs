//! Procedures that a test adds to every node of its process. openCypher's conformance suite defines some in its scenarios.

use std::sync::Arc;

use engram_cypher::procedures::{Procedures, Signature};
use parking_lot::RwLock;

type Installed = (Vec<Signature>, Arc<dyn Procedures + Send + Sync>);

static INSTALLED: RwLock<Option<Arc<Installed>>> = RwLock::new(None);

/// They take the place of Engram's own retrieval procedures, until this is called with `None`.
pub fn install_procedures(procedures: Option<Installed>) {
    *INSTALLED.write() = procedures.map(Arc::new);
}

pub(super) fn installed() -> Option<Arc<Installed>> {
    INSTALLED.read().clone()
}
