//! PutEdge: evidence with properties, or the replacement of an association. Unlike Associate it never
//! falls back to one replica, whose overlay could hold neither (ADR 0022).

use std::collections::HashMap;

use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, OutEdge, PutEdge};
use engram_core::edges::check_properties;
use engram_core::types::Values;
use engram_proto::convert::values_from_api;
use engram_proto::v1;

use super::GraphRoom;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::writes::unfit;

impl GraphRoom {
    pub(crate) async fn put_edge(
        &self,
        request: v1::PutEdgeRequest,
        deadline: Deadline,
    ) -> Result<v1::EdgeChangeResponse, Failure> {
        let op = edge_write(request.edge.ok_or(InputError::Missing("the edge"))?)?;
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.as_ref())?;
        match self.base.write_one(&space, requester, op, deadline).await? {
            (OpOutcome::EdgeChanged, token) => Ok(v1::EdgeChangeResponse {
                durability: v1::Durability::Majority.into(),
                token: Some(token),
            }),
            (OpOutcome::OverLimit, _) => Err(InputError::EdgeOverLimit.into()),
            (other, _) => Err(unfit(&other)),
        }
    }
}

/// The operation for a write: `Associate`, which adds evidence, if that says all of it.
pub(crate) fn edge_write(write: v1::EdgeWrite) -> Result<Op, InputError> {
    let name = v1::EdgeRef {
        from: write.from,
        to: write.to,
        relation: write.relation,
    };
    let plain = input::associate(Some(&name), write.weight, write.confidence)?;
    if write.properties.is_empty() && !write.replace {
        return Ok(Op::Associate(plain));
    }
    Ok(Op::PutEdge(PutEdge {
        from: plain.from,
        edge: OutEdge {
            to: plain.to,
            relation: plain.relation,
            weight: plain.weight,
            confidence: plain.confidence,
        },
        properties: edge_properties(write.properties)?,
        replace: write.replace,
    }))
}

pub(crate) fn edge_properties(given: HashMap<String, v1::Value>) -> Result<Values, InputError> {
    let properties = values_from_api(given)?;
    input::check_values(&properties)?;
    check_properties(&properties)?;
    Ok(properties)
}
