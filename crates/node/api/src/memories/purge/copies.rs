//! Writes an association again as a read has shown it.

use engram_core::command::{Dissociate, EvidenceSums, Op, RestoreEdge};
use engram_core::types::{EdgeContext, Hlc, MemoryId};
use engram_proto::convert::values_from_api;
use engram_proto::v1;

use crate::base::failure::InputError;
use crate::base::input;

pub(crate) fn key_of(edge: &v1::Edge) -> (&str, &str, &str) {
    (&edge.from, &edge.to, &edge.relation)
}

fn ends_of(edge: &v1::Edge) -> Result<(MemoryId, MemoryId), InputError> {
    let end = |id| input::memory_id("the end of an association", id);
    Ok((end(&edge.from)?, end(&edge.to)?))
}

/// Creates the association between these ends, unless it exists.
pub(crate) fn copy_of(edge: v1::Edge, (from, to): (MemoryId, MemoryId)) -> Result<Op, InputError> {
    let copy = RestoreEdge {
        from,
        to,
        relation: input::relation(&edge.relation)?,
        evidence: evidence_of(&edge),
    };
    let properties = values_from_api(edge.properties)?;
    Ok(Op::RestoreEdgeWithProperties(copy, properties))
}

/// Creates the association, unless it exists.
pub(crate) fn restoration_of(edge: v1::Edge) -> Result<Op, InputError> {
    let ends = ends_of(&edge)?;
    copy_of(edge, ends)
}

pub(crate) fn removal_of(edge: &v1::Edge) -> Result<Op, InputError> {
    let (from, to) = ends_of(edge)?;
    Ok(Op::Dissociate(Dissociate {
        from,
        to,
        relation: input::relation(&edge.relation)?,
        context: EdgeContext::default(),
    }))
}

/// Sums that give the edge's weight and evidence again.
fn evidence_of(edge: &v1::Edge) -> EvidenceSums {
    const ONE: u128 = 1 << 32;
    let bits = |value: f64| (value * ONE as f64).round() as u128;
    let sum_c = bits(edge.evidence);
    EvidenceSums {
        sum_wc: (sum_c * bits(edge.weight)).div_ceil(ONE).min(sum_c),
        sum_c,
        count: (sum_c.div_ceil(ONE) as u64).max(1),
        newest: Hlc::from_millis(edge.updated_millis.unsigned_abs()),
    }
}
