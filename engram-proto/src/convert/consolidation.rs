//! Recognises what consolidation has written in the messages of the API.

use engram_types::derivation::{CONSOLIDATION_SOURCE, INSTANCE_OF};
use engram_types::edges::SOURCE;
use engram_types::model::Value;

use crate::v1;

/// Whether the association is as consolidation wrote it: no user has changed it.
#[must_use]
pub fn is_as_consolidated(edge: &v1::Edge) -> bool {
    let source = edge.properties.get(SOURCE).cloned().map(Value::try_from);
    edge.relation == INSTANCE_OF
        && edge.stored_evidence.unwrap_or(edge.evidence) == 1.0
        && edge.properties.len() == 1
        && matches!(source, Some(Ok(Value::Text(source))) if source == CONSOLIDATION_SOURCE)
}
