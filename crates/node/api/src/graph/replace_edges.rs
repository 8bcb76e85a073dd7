//! ReplaceEdges: replaces the out-edges of one memory that have a given source (ADR 0022).

use std::collections::BTreeSet;

use engram_cluster::routing::Deadline;
use engram_core::command::{Op, OpOutcome, ReplaceEdges};
use engram_core::edges::SOURCE;
use engram_core::limits::EDGES_PER_REPLACE_MAX;
use engram_core::types::Value;
use engram_proto::v1;

use super::GraphRoom;
use super::put_edge::edge_properties;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::writes::unfit;

impl GraphRoom {
    pub(crate) async fn replace_edges(
        &self,
        request: v1::ReplaceEdgesRequest,
        deadline: Deadline,
    ) -> Result<v1::ReplaceEdgesResponse, Failure> {
        let op = Op::ReplaceEdges(replacement(&request.from, request.source, request.edges)?);
        let space = self.base.space(&request.space, deadline).await?;
        let requester = self.base.requester(request.request.as_ref())?;
        match self.base.write_one(&space, requester, op, deadline).await? {
            (OpOutcome::EdgesReplaced { removed, skipped }, token) => {
                Ok(v1::ReplaceEdgesResponse {
                    removed,
                    skipped,
                    token: Some(token),
                })
            }
            (other, _) => Err(unfit(&other)),
        }
    }
}

fn replacement(
    from: &str,
    source: String,
    given: Vec<v1::SourcedEdge>,
) -> Result<ReplaceEdges, InputError> {
    let from = input::memory_id("from", from)?;
    if source.is_empty() {
        return Err(InputError::Missing("the source"));
    }
    input::at_most("edges", "edges", given.len(), EDGES_PER_REPLACE_MAX)?;
    let provenance = v1::Value::from(&Value::Text(source.clone()));
    let (mut edges, mut named) = (Vec::with_capacity(given.len()), BTreeSet::new());
    for mut edge in given {
        let (to, relation) = (edge.to, edge.relation);
        if !named.insert((to.clone(), relation.clone())) {
            return Err(InputError::EdgeTwice { to, relation });
        }
        // The source counts towards the limits, but the entry holds it only once.
        let own = edge.properties.insert(SOURCE.into(), provenance.clone());
        if own.is_some_and(|own| own != provenance) {
            return Err(InputError::OtherSource { to, relation });
        }
        let mut properties = edge_properties(edge.properties)?;
        properties.remove(SOURCE);
        let edge = v1::OutEdge {
            to,
            relation,
            weight: edge.weight,
            confidence: edge.confidence,
        };
        edges.push((input::out_edge(&edge)?, properties));
    }
    Ok(ReplaceEdges {
        from,
        source,
        edges,
    })
}
