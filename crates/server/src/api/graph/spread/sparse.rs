//! Coordinates a spread in rounds (ADR 0045), which is tried before any attempt of [`coordinator`](super::coordinator).
//!
//! # Cancel safety
//! However it ends, the nodes that still hold the query are told to forget it.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{ReadAt, Router};
use engram_cluster::transport::PeerChannel;
use engram_core::spread::{
    Finished, Next, QueryId, Round, RoundCoordinator, RoundReply, SpreadPlan,
};
use engram_core::types::NodeId;
use engram_proto::peer::spread_rounds_client::SpreadRoundsClient;
use engram_proto::peer::{SpreadRoundRequest, SpreadRoundResponse};
use futures::future::try_join_all;
use tonic::Status;

use super::SPREAD_MESSAGE_BYTES_MAX;
use super::coordinator::Route;
use super::messages::positions_to_wire;
use super::registry::Traffic;
use super::rounds::Wanted;
use crate::api::base::reads::Reading;
use crate::api::graph::GraphRoom;

/// How long a node may take for a round; and at most a quarter of the time left, which the attempts need.
const ROUND_WAIT: Duration = Duration::from_millis(2_500);
const ROUND_SHARE_DIVISOR: u32 = 4;
/// A node that misses a shorter wait is not avoided: that says more about the client's deadline.
const SILENCE_MIN: Duration = Duration::from_millis(500);

/// The nodes that may hold a query.
struct Holders<'a> {
    services: &'a GraphRoom,
    query: QueryId,
    nodes: BTreeSet<NodeId>,
    traffic: Traffic,
}

impl Drop for Holders<'_> {
    fn drop(&mut self) {
        let (services, router) = (self.services, self.services.router());
        self.traffic.record();
        if self.nodes.remove(&router.local()) {
            services.state.spreads.rounds().forget(self.query);
        }
        for node in std::mem::take(&mut self.nodes) {
            let (spreads, query) = (services.state.spreads.clone(), self.query);
            router.seams().spawn("spread control", async move {
                spreads.messenger().forget(node, query).await;
            });
        }
    }
}

/// The node that would be asked for each partition, and the partitions that have none.
///
/// `None` where rounds save nothing or cannot run: one node has all partitions, or the past is read.
pub(super) fn route(router: &Router, space: &SpaceRecord) -> Option<Route> {
    if space.partitions.len() == 1 || space.as_of.is_some() {
        return None;
    }
    let mut route = Route::default();
    for place in &space.partitions {
        route.assign(space, *place, router.nearest(*place));
    }
    route.is_scattered().then_some(route)
}

impl GraphRoom {
    /// `Ok(None)` if the spread is too large for rounds, or reaches a partition that the plan cannot serve.
    ///
    /// # Errors
    /// Why a node could not take part.
    pub(super) async fn spread_in_rounds(
        &self,
        plan: SpreadPlan,
        reading: &Reading<'_>,
    ) -> Result<Option<Finished>, String> {
        let mut holders = Holders {
            services: self,
            query: plan.query,
            nodes: BTreeSet::new(),
            traffic: Traffic::default(),
        };
        let mut coordinator = RoundCoordinator::new(plan).map_err(|it| it.to_string())?;
        let mut next = coordinator.begin();
        loop {
            let rounds = match next {
                Next::Ask(rounds) => rounds,
                Next::Finished(finished) => return Ok(Some(*finished)),
                _ => return Ok(None),
            };
            let nodes = Vec::from_iter(rounds.iter().map(|(node, _)| *node));
            holders.nodes.extend(&nodes);
            let asked = rounds.into_iter().map(async |(node, round)| {
                let reply = self.ask_round(node, round, reading).await;
                reply.map_err(|reason| format!("node {node}: {reason}"))
            });
            let mut replies = Vec::with_capacity(nodes.len());
            for (node, (reply, bytes)) in nodes.iter().zip(try_join_all(asked).await?) {
                holders.traffic.messages += u64::from(bytes > 0);
                holders.traffic.bytes += bytes as u64;
                if matches!(reply, RoundReply::Done(_)) {
                    holders.nodes.remove(node);
                }
                replies.push(reply);
            }
            holders.traffic.steps += 1;
            next = coordinator
                .on_replies(replies)
                .map_err(|it| it.to_string())?;
        }
    }

    /// The reply, and the bytes that were sent for it.
    async fn ask_round(
        &self,
        node: NodeId,
        round: Round,
        reading: &Reading<'_>,
    ) -> Result<(RoundReply, usize), String> {
        let (router, mut wanted) = (self.router(), Wanted::default());
        for (partition, _) in &round.arrivals {
            match reading.at_id(*partition) {
                ReadAt::Linearizable => drop(wanted.linearizable.insert(*partition)),
                ReadAt::Session(position) => drop(wanted.positions.insert(*partition, position)),
                ReadAt::Stale => {}
            }
        }
        let left = reading.deadline.left(router.seams());
        let wait = ROUND_WAIT.min(left / ROUND_SHARE_DIVISOR);
        if node == router.local() {
            let rounds = self.state.spreads.rounds();
            let reply = rounds.answer(round, (wanted, reading.deadline), |reply| (reply, 0));
            let reply = router.seams().timeout(wait, Box::pin(reply)).await;
            return Ok((reply.map_err(|late| late.to_string())??, 0));
        }
        let request = SpreadRoundRequest {
            round: round.encode().into(),
            wait_millis: left.as_millis() as u64,
            linearizable: wanted.linearizable.iter().map(|it| it.0).collect(),
            positions: positions_to_wire(&wanted.positions),
        };
        let bytes = request.round.len();
        let response = Box::pin(self.send_round(node, request));
        let response = match router.seams().timeout(wait, response).await {
            Ok(Ok(response)) => response,
            Ok(Err(status)) => {
                router.avoid(node);
                return Err(status.message().to_owned());
            }
            Err(late) => {
                if wait >= SILENCE_MIN {
                    router.avoid(node);
                }
                return Err(late.to_string());
            }
        };
        if !response.refused.is_empty() {
            return Err(response.refused);
        }
        let reply = RoundReply::decode(&response.reply).map_err(|it| it.to_string())?;
        Ok((reply, bytes))
    }

    async fn send_round(
        &self,
        node: NodeId,
        request: SpreadRoundRequest,
    ) -> Result<SpreadRoundResponse, Status> {
        let messenger = self.state.spreads.messenger();
        if let Some(response) = messenger.on_stream(node, request.clone()).await {
            return response;
        }
        let mut client = self.rounds_client(node).map_err(Status::unavailable)?;
        Ok(Box::pin(client.ask(request)).await?.into_inner())
    }

    fn rounds_client(&self, node: NodeId) -> Result<SpreadRoundsClient<PeerChannel>, String> {
        let channel = self.state.spreads.messenger().channel(node)?;
        Ok(SpreadRoundsClient::new(channel)
            .max_decoding_message_size(SPREAD_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(SPREAD_MESSAGE_BYTES_MAX))
    }
}
