//! Coordinates a spread in rounds (ADR 0005), which is tried before any attempt of [`coordinator`](super::coordinator).
//!
//! # Cancel safety
//! However it ends, the nodes that still hold the query are told to forget it.

use std::collections::BTreeSet;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::routing::{ReadAt, Router};
use engram_core::spread::{Content, Finished, Message, Next, Round, RoundCoordinator, SpreadPlan};
use engram_core::types::NodeId;
use engram_proto::peer::spread_letter::Letter;
use futures::future::try_join_all;

use super::Registry;
use super::coordinator::Route;
use super::messages::work;
use super::part::{Traffic, Views};
use crate::base::reads::Reading;
use crate::graph::GraphRoom;

/// How long a node may take for a round; and at most a quarter of the time left, which the attempts need.
const ROUND_WAIT: Duration = Duration::from_millis(2_500);
const ROUND_SHARE_DIVISOR: u32 = 4;
/// A node that misses a shorter wait is not avoided: that says more about the client's deadline.
const SILENCE_MIN: Duration = Duration::from_millis(500);

/// The nodes that may hold a query.
struct Holders<'a> {
    registry: &'a Registry,
    over: Message,
    nodes: BTreeSet<NodeId>,
}

impl Drop for Holders<'_> {
    fn drop(&mut self) {
        let messages = self.nodes.iter().map(|node| (*node, self.over.clone()));
        self.registry.direct(messages.collect());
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
            registry: &self.state.spreads,
            over: plan.message(plan.coordinator, Content::Over),
            nodes: BTreeSet::new(),
        };
        let mut traffic = Traffic::default();
        let begun = RoundCoordinator::begin(plan);
        let (mut coordinator, mut next) = begun.map_err(|it| it.to_string())?;
        loop {
            let rounds = match next {
                Next::Ask(rounds) => rounds,
                Next::Finished(finished) => return Ok(Some(*finished)),
                Next::Direct => return Ok(None),
            };
            let nodes = Vec::from_iter(rounds.iter().map(|round| round.node));
            holders.nodes.extend(&nodes);
            let asked = rounds.into_iter().map(async |round| {
                let node = round.node;
                let reply = self.ask_round(round, reading).await;
                reply.map_err(|reason| format!("node {node}: {reason}"))
            });
            traffic.steps += 1;
            let mut replies = Vec::with_capacity(nodes.len());
            for (node, (reply, bytes)) in nodes.iter().zip(try_join_all(asked).await?) {
                if let Some(bytes) = bytes {
                    traffic.count(bytes);
                }
                if (reply.as_ref()).is_some_and(|it| matches!(it.content, Content::Report(_))) {
                    holders.nodes.remove(node);
                }
                replies.push(reply);
            }
            next = coordinator
                .on_replies(replies)
                .map_err(|it| it.to_string())?;
        }
    }

    /// The reply, and the bytes that were sent for it to another node.
    async fn ask_round(
        &self,
        round: Round,
        reading: &Reading<'_>,
    ) -> Result<(Option<Message>, Option<usize>), String> {
        let (router, node, mut views) = (self.base.router(), round.node, Views::default());
        for partition in round.partitions {
            match reading.at_id(partition) {
                ReadAt::Linearizable => drop(views.linearizable.insert(partition)),
                ReadAt::Session(position) => drop(views.positions.insert(partition, position)),
                ReadAt::Stale => {}
            }
        }
        let left = reading.deadline.left(router.seams());
        let wait = ROUND_WAIT.min(left / ROUND_SHARE_DIVISOR);
        if node == router.local() {
            let (rounds, reading) = (self.state.spreads.rounds(), (views, reading.deadline));
            let reply = rounds.answer((round.plan, round.frame), reading, |reply, _| reply);
            let reply = router.seams().timeout(wait, Box::pin(reply)).await;
            return Ok((reply.map_err(|late| late.to_string())??, None));
        }
        let mut work = work(round.plan.as_ref(), &views, left);
        work.frame = round.frame.encode().into();
        let bytes = work.plan.len() + work.frame.len();
        let messenger = self.state.spreads.messenger();
        let answer = Box::pin(messenger.call(node, Letter::Round(work), Duration::ZERO));
        let answer = match router.seams().timeout(wait, answer).await {
            Ok(Ok(answer)) => answer,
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
        if !answer.refused.is_empty() {
            return Err(answer.refused);
        }
        let reply = (!answer.reply.is_empty()).then(|| Message::decode(&answer.reply));
        Ok((reply.transpose().map_err(|it| it.to_string())?, Some(bytes)))
    }
}
