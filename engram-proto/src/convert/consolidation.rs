//! Recognises what consolidation has written in the messages of the API.

use engram_types::derivation::{CONSOLIDATION_SOURCE, INSTANCE_OF};
use engram_types::edges::SOURCE;

use crate::v1;

/// Whether the association is as consolidation wrote it: no user has changed it.
#[must_use]
pub fn is_as_consolidated(edge: &v1::Edge) -> bool {
    edge.relation == INSTANCE_OF
        && edge.stored_evidence.unwrap_or(edge.evidence) == 1.0
        && edge.properties.len() == 1
        && edge.properties.get(SOURCE).and_then(v1::Value::as_text) == Some(CONSOLIDATION_SOURCE)
}
