//! The messages of a spread between nodes: sending them until they are taken, and taking them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::routing::{Deadline, Links, Pauses, Router};
use engram_cluster::seams::Seams;
use engram_cluster::transport::PeerChannel;
use engram_core::spread::{QueryId, SpreadStart};
use engram_core::types::{EdgeContext, NodeId, PartitionId};
use engram_proto::peer::spread_rounds_server::SpreadRounds;
use engram_proto::peer::spread_server::Spread;
use engram_proto::peer::{
    SpreadAnswer, SpreadForgetRequest, SpreadFrameMessage, SpreadPosition, SpreadReportMessage,
    SpreadRoundRequest, SpreadRoundResponse, SpreadStartMessage, call, call_answer,
};
use tonic::{Request, Response, Status};

use super::Registry;
use super::letter::Letter;
use super::part::{Views, Word};
use crate::api::WAIT_MAX;

/// How long a message is offered to a node that does not take it; and at most half of the time that is
/// left, so that the query can go on without that node.
const OFFER_WAIT: Duration = Duration::from_millis(2_500);

/// How much longer an offer may take for the message's size.
const ATTEMPT_BYTES_PER_MILLI: u64 = 16 << 10;

/// Sends messages of spreads to other nodes.
pub struct Messenger {
    router: Router,
    links: Arc<dyn Links>,
    /// How long one offer may take before the message is offered again: a connection that hangs
    /// must not use up the query's time. The receiver knows doubled messages.
    attempt_wait: Duration,
}

impl Messenger {
    #[must_use]
    pub fn new(router: Router, links: Arc<dyn Links>, attempt_wait: Duration) -> Self {
        Self {
            router,
            links,
            attempt_wait,
        }
    }

    fn seams(&self) -> &Seams {
        self.router.seams()
    }

    pub(super) fn channel(&self, node: NodeId) -> Result<PeerChannel, String> {
        Ok(self.links.channel(node).ok_or("its address is not known")?)
    }

    /// `None` if the request needs a gRPC call of its own.
    pub(super) async fn on_stream(
        &self,
        node: NodeId,
        request: SpreadRoundRequest,
    ) -> Option<Result<SpreadRoundResponse, Status>> {
        let answer = self
            .links
            .calls(node)?
            .call(call::Request::Round(request))
            .await?;
        Some(answer.and_then(|answer| match answer {
            call_answer::Response::Round(response) => Ok(response),
            _ => Err(Status::internal("its response is of another method")),
        }))
    }

    /// Sends a letter once.
    ///
    /// # Errors
    /// Why it was not taken.
    async fn post(&self, node: NodeId, letter: Letter, wait: Duration) -> Result<(), String> {
        let sent = async {
            if let Some(response) = self.on_stream(node, letter.to_round(wait)).await {
                return Ok(response?.refused);
            }
            let channel = self.channel(node).map_err(Status::unavailable)?;
            Box::pin(letter.call(channel)).await
        };
        match self.seams().timeout(wait, Box::pin(sent)).await {
            Ok(Ok(refused)) if refused.is_empty() => Ok(()),
            Ok(Ok(refused)) => Err(refused),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(late) => Err(late.to_string()),
        }
    }

    /// Tells a node to forget the rounds of a query. One that does not hear it forgets them at their deadline.
    pub async fn forget(&self, node: NodeId, query: QueryId) {
        let query = query.0.to_vec().into();
        let letter = Letter::Forget(SpreadForgetRequest { query });
        drop(self.post(node, letter, OFFER_WAIT).await);
    }

    /// Asks a node to take part. Not repeated: the coordinator starts another attempt.
    ///
    /// # Errors
    /// Why it does not.
    pub async fn start(
        &self,
        node: NodeId,
        start: &SpreadStart,
        positions: &Views,
        wait: Duration,
    ) -> Result<(), String> {
        let message = SpreadStartMessage {
            start: start.encode().into(),
            wait_millis: wait.as_millis() as u64,
            positions: positions_to_wire(&positions.positions),
            as_of_millis: positions.as_of_millis,
        };
        self.post(node, Letter::Start(message), (wait / 2).min(OFFER_WAIT))
            .await
    }

    /// Offers a word until it is taken. A node that takes none for [`OFFER_WAIT`] is as good as dead
    /// to a query.
    ///
    /// # Errors
    /// Why it was not taken in the end.
    pub async fn word(
        &self,
        node: NodeId,
        message: SpreadFrameMessage,
        deadline: Deadline,
    ) -> Result<(), String> {
        self.send(node, Letter::Word(message), deadline).await
    }

    /// Offers a report until it is taken.
    ///
    /// # Errors
    /// Why it was not taken in the end.
    pub async fn report(
        &self,
        node: NodeId,
        message: SpreadReportMessage,
        deadline: Deadline,
    ) -> Result<(), String> {
        self.send(node, Letter::Report(message), deadline).await
    }

    async fn send(&self, node: NodeId, letter: Letter, deadline: Deadline) -> Result<(), String> {
        let extra = Duration::from_millis(letter.encoded_len() as u64 / ATTEMPT_BYTES_PER_MILLI);
        let wait = (self.attempt_wait + extra).min(deadline.left(self.seams()) / 2);
        self.offer(deadline, || self.post(node, letter.clone(), wait))
            .await
    }

    /// Repeats an attempt with pauses; taking a message twice does no harm.
    ///
    /// # Errors
    /// Why the last one failed.
    pub(super) async fn offer<F: Future<Output = Result<(), String>> + Send>(
        &self,
        deadline: Deadline,
        attempt: impl Fn() -> F + Send + Sync,
    ) -> Result<(), String> {
        let wait = OFFER_WAIT.min(deadline.left(self.seams()) / 2);
        let offered = Deadline::after(self.seams(), wait);
        let mut pauses = Pauses::default();
        loop {
            let reason = match attempt().await {
                Ok(()) => return Ok(()),
                Err(reason) => reason,
            };
            if offered.has_passed(self.seams()) {
                return Err(reason);
            }
            pauses.pause(self.seams(), offered).await;
        }
    }
}

pub(super) fn positions_to_wire(
    positions: &HashMap<PartitionId, EdgeContext>,
) -> Vec<SpreadPosition> {
    let position = |(partition, position): (&PartitionId, &EdgeContext)| SpreadPosition {
        partition: partition.0,
        position: Some(position.into()),
    };
    positions.iter().map(position).collect()
}

pub(super) fn positions_of(
    positions: Vec<SpreadPosition>,
) -> Result<HashMap<PartitionId, EdgeContext>, Status> {
    let position = |it: SpreadPosition| {
        let context = EdgeContext::try_from(it.position.unwrap_or_default());
        let context = context.map_err(|error| Status::invalid_argument(error.to_string()))?;
        Ok((PartitionId(it.partition), context))
    };
    positions.into_iter().map(position).collect()
}

/// The receiving side.
pub struct SpreadService {
    registry: Registry,
}

impl SpreadService {
    #[must_use]
    pub fn new(registry: Registry) -> Self {
        Self { registry }
    }

    /// See [`CallHandler::patience`](engram_cluster::transport::CallHandler::patience).
    pub(in crate::api) fn patience(request: &call::Request) -> Duration {
        match request {
            call::Request::Round(it) => Letter::patience(it),
            _ => Duration::ZERO,
        }
    }

    /// Answers a round or a letter from the stream of short calls.
    pub(in crate::api) async fn answer_streamed(
        &self,
        request: SpreadRoundRequest,
    ) -> Result<SpreadRoundResponse, Status> {
        let rounds = self.registry.rounds();
        let answer = match Letter::from_round(&request)? {
            None => return Ok(rounds.ask(Request::new(request)).await?.into_inner()),
            Some(Letter::Start(it)) => self.start(Request::new(it)),
            Some(Letter::Word(it)) => self.deliver(Request::new(it)),
            Some(Letter::Report(it)) => self.report(Request::new(it)),
            Some(Letter::Forget(it)) => SpreadRounds::forget(rounds, Request::new(it)),
        };
        Ok(SpreadRoundResponse {
            refused: answer.await?.into_inner().refused,
            ..Default::default()
        })
    }
}

fn answer(result: Result<(), String>) -> Result<Response<SpreadAnswer>, Status> {
    Ok(Response::new(SpreadAnswer {
        refused: result.err().unwrap_or_default(),
    }))
}

#[tonic::async_trait]
impl Spread for SpreadService {
    async fn start(
        &self,
        request: Request<SpreadStartMessage>,
    ) -> Result<Response<SpreadAnswer>, Status> {
        let message = request.into_inner();
        let invalid = |error: String| Status::invalid_argument(error);
        let start = SpreadStart::decode(&message.start).map_err(|e| invalid(e.to_string()))?;
        let positions = positions_of(message.positions)?;
        let wait = Duration::from_millis(message.wait_millis).min(WAIT_MAX);
        let as_of_millis = message.as_of_millis;
        answer(self.registry.start(
            start,
            &Views {
                positions,
                as_of_millis,
            },
            wait,
        ))
    }

    async fn deliver(
        &self,
        request: Request<SpreadFrameMessage>,
    ) -> Result<Response<SpreadAnswer>, Status> {
        let word = Word::decode(request.get_ref()).map_err(Status::invalid_argument)?;
        answer(self.registry.deliver(word))
    }

    async fn report(
        &self,
        request: Request<SpreadReportMessage>,
    ) -> Result<Response<SpreadAnswer>, Status> {
        answer(self.registry.report(request.into_inner()))
    }
}
