//! Edges in a log entry.

use engram_types::command::{Detach, EvidenceSums, OutEdge, PutEdge, ReplaceEdges, RestoreEdge};
use engram_types::model::{HashSlot, Hlc, MemoryHash, Values};

use super::{memory_id, relation, required, unit};
use crate::convert::{DecodeError, fixed, values_from_api, values_to_api};
use crate::log as wire;

fn edge_to_wire(edge: &OutEdge, properties: &Values) -> wire::EdgeWithProperties {
    wire::EdgeWithProperties {
        edge: Some(edge.into()),
        properties: values_to_api(properties),
    }
}

fn edge_from_wire(message: wire::EdgeWithProperties) -> Result<(OutEdge, Values), DecodeError> {
    let edge = required("edge", message.edge)?.try_into()?;
    Ok((edge, values_from_api(message.properties)?))
}

impl From<&OutEdge> for wire::OutEdge {
    fn from(edge: &OutEdge) -> Self {
        Self {
            to: edge.to.as_str().to_owned(),
            relation: edge.relation.as_str().to_owned(),
            weight: edge.weight.bits(),
            confidence: edge.confidence.bits(),
        }
    }
}

impl TryFrom<wire::OutEdge> for OutEdge {
    type Error = DecodeError;

    fn try_from(message: wire::OutEdge) -> Result<Self, DecodeError> {
        Ok(Self {
            to: memory_id("to", message.to)?,
            relation: relation(message.relation)?,
            weight: unit("weight", message.weight)?,
            confidence: unit("confidence", message.confidence)?,
        })
    }
}

impl From<&PutEdge> for wire::PutEdge {
    fn from(put: &PutEdge) -> Self {
        Self {
            from: put.from.as_str().to_owned(),
            edge: Some(edge_to_wire(&put.edge, &put.properties)),
            replace: put.replace,
        }
    }
}

impl TryFrom<wire::PutEdge> for PutEdge {
    type Error = DecodeError;

    fn try_from(message: wire::PutEdge) -> Result<Self, DecodeError> {
        let (edge, properties) = edge_from_wire(required("edge", message.edge)?)?;
        Ok(Self {
            from: memory_id("from", message.from)?,
            edge,
            properties,
            replace: message.replace,
        })
    }
}

impl From<&ReplaceEdges> for wire::ReplaceEdges {
    fn from(replace: &ReplaceEdges) -> Self {
        let edge = |(edge, properties): &(OutEdge, Values)| edge_to_wire(edge, properties);
        Self {
            from: replace.from.as_str().to_owned(),
            source: replace.source.clone(),
            edges: replace.edges.iter().map(edge).collect(),
        }
    }
}

impl TryFrom<wire::ReplaceEdges> for ReplaceEdges {
    type Error = DecodeError;

    fn try_from(message: wire::ReplaceEdges) -> Result<Self, DecodeError> {
        let edges = message.edges.into_iter().map(edge_from_wire);
        Ok(Self {
            from: memory_id("from", message.from)?,
            source: message.source,
            edges: edges.collect::<Result<_, _>>()?,
        })
    }
}

impl From<&Detach> for wire::Detach {
    fn from(detach: &Detach) -> Self {
        let hash = |hash: &MemoryHash| hash.0.to_vec().into();
        Self {
            slot: detach.slot.0.into(),
            targets: detach.targets.iter().map(hash).collect(),
            purge: detach.purge,
        }
    }
}

impl TryFrom<wire::Detach> for Detach {
    type Error = DecodeError;

    fn try_from(message: wire::Detach) -> Result<Self, DecodeError> {
        let slot = u16::try_from(message.slot).map_err(|_| DecodeError::OutOfRange {
            what: "slot",
            actual: message.slot.into(),
        })?;
        let targets = message.targets.iter();
        let targets = targets.map(|hash| fixed("target", hash).map(MemoryHash));
        Ok(Self {
            slot: HashSlot(slot),
            targets: targets.collect::<Result<_, _>>()?,
            purge: message.purge,
        })
    }
}

impl From<&RestoreEdge> for wire::RestoreEdge {
    fn from(restore: &RestoreEdge) -> Self {
        let evidence = &restore.evidence;
        Self {
            from: restore.from.as_str().to_owned(),
            to: restore.to.as_str().to_owned(),
            relation: restore.relation.as_str().to_owned(),
            sum_wc: evidence.sum_wc.to_le_bytes().to_vec().into(),
            sum_c: evidence.sum_c.to_le_bytes().to_vec().into(),
            count: evidence.count,
            newest: evidence.newest.0,
        }
    }
}

impl TryFrom<wire::RestoreEdge> for RestoreEdge {
    type Error = DecodeError;

    fn try_from(message: wire::RestoreEdge) -> Result<Self, DecodeError> {
        let sum = |what, bytes: &[u8]| fixed(what, bytes).map(u128::from_le_bytes);
        let evidence = EvidenceSums {
            sum_wc: sum("sum_wc", &message.sum_wc)?,
            sum_c: sum("sum_c", &message.sum_c)?,
            count: message.count,
            newest: Hlc(message.newest),
        };
        if !evidence.is_possible() {
            return Err(DecodeError::OutOfRange {
                what: "the evidence of a restored edge",
                actual: evidence.count,
            });
        }
        Ok(Self {
            from: memory_id("from", message.from)?,
            to: memory_id("to", message.to)?,
            relation: relation(message.relation)?,
            evidence,
        })
    }
}
