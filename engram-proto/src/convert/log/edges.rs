//! Edges in a log entry.

use engram_types::command::{Detach, EvidenceSums, OutEdge, PutEdge, ReplaceEdges, RestoreEdge};
use engram_types::model::{Hlc, Values};

use super::field::{Field, conversions, fields, message};
use super::{memory_id, relation, required};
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

conversions! {
    OutEdge as wire::OutEdge,
    PutEdge as wire::PutEdge,
    ReplaceEdges as wire::ReplaceEdges,
    Detach as wire::Detach,
    RestoreEdge as wire::RestoreEdge
}

message! { OutEdge as OutEdge { to, relation, weight, confidence } }
message! { ReplaceEdges as ReplaceEdges { from, source, edges } }
message! { Detach as Detach { slot, targets = "target", purge } }

fields! {
    (OutEdge, Values) as wire::EdgeWithProperties: |it| edge_to_wire(&it.0, &it.1), |_, it| edge_from_wire(it);
}

impl Field<wire::PutEdge> for PutEdge {
    fn encode(put: &Self) -> wire::PutEdge {
        wire::PutEdge {
            from: put.from.as_str().to_owned(),
            edge: Some(edge_to_wire(&put.edge, &put.properties)),
            replace: put.replace,
        }
    }

    fn decode(_: &'static str, message: wire::PutEdge) -> Result<Self, DecodeError> {
        let (edge, properties) = edge_from_wire(required("edge", message.edge)?)?;
        Ok(Self {
            from: memory_id("from", message.from)?,
            edge,
            properties,
            replace: message.replace,
        })
    }
}

impl Field<wire::RestoreEdge> for RestoreEdge {
    fn encode(restore: &Self) -> wire::RestoreEdge {
        let evidence = &restore.evidence;
        wire::RestoreEdge {
            from: restore.from.as_str().to_owned(),
            to: restore.to.as_str().to_owned(),
            relation: restore.relation.as_str().to_owned(),
            sum_wc: evidence.sum_wc.to_le_bytes().to_vec().into(),
            sum_c: evidence.sum_c.to_le_bytes().to_vec().into(),
            count: evidence.count,
            newest: evidence.newest.0,
        }
    }

    fn decode(_: &'static str, message: wire::RestoreEdge) -> Result<Self, DecodeError> {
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
