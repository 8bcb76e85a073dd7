//! The messages of a spread between nodes: sending them until they are taken, and taking them.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::routing::{Deadline, Links, Pauses};
use engram_cluster::seams::{BoxFuture, Seams};
use engram_cluster::transport::PeerChannel;
use engram_core::spread::SpreadStart;
use engram_core::types::{EdgeContext, NodeId, PartitionId};
use engram_proto::peer::spread_client::SpreadClient;
use engram_proto::peer::spread_server::Spread;
use engram_proto::peer::{
    SpreadAnswer, SpreadFrameMessage, SpreadPosition, SpreadReportMessage, SpreadStartMessage,
};
use prost::Message;
use tonic::{Request, Response, Status};

use super::part::{Views, Word};
use super::{Registry, SPREAD_MESSAGE_BYTES_MAX};
use crate::api::WAIT_MAX;

/// How long a message is offered to a node that does not take it; and at most half of the time that is
/// left, so that the query can go on without that node.
const OFFER_WAIT: Duration = Duration::from_millis(2_500);

/// How much longer an offer may take for the message's size.
const ATTEMPT_BYTES_PER_MILLI: u64 = 16 << 10;

type Call<M> =
    fn(SpreadClient<PeerChannel>, M) -> BoxFuture<Result<Response<SpreadAnswer>, Status>>;

/// Sends messages of spreads to other nodes.
pub struct Messenger {
    seams: Seams,
    links: Arc<dyn Links>,
    /// How long one offer may take before the message is offered again: a connection that hangs
    /// must not use up the query's time. The receiver knows doubled messages.
    attempt_wait: Duration,
}

impl Messenger {
    #[must_use]
    pub fn new(seams: Seams, links: Arc<dyn Links>, attempt_wait: Duration) -> Self {
        Self {
            seams,
            links,
            attempt_wait,
        }
    }

    pub(super) fn channel(&self, node: NodeId) -> Result<PeerChannel, String> {
        Ok(self.links.channel(node).ok_or("its address is not known")?)
    }

    fn client(&self, node: NodeId) -> Result<SpreadClient<PeerChannel>, String> {
        Ok(SpreadClient::new(self.channel(node)?)
            .max_decoding_message_size(SPREAD_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(SPREAD_MESSAGE_BYTES_MAX))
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
        let mut client = self.client(node)?;
        taken(
            self.seams
                .timeout((wait / 2).min(OFFER_WAIT), Box::pin(client.start(message)))
                .await,
        )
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
        let call: Call<SpreadFrameMessage> =
            |mut to, it| Box::pin(async move { to.deliver(it).await });
        self.send(node, message, call, deadline).await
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
        let call: Call<SpreadReportMessage> =
            |mut to, it| Box::pin(async move { to.report(it).await });
        self.send(node, message, call, deadline).await
    }

    async fn send<M: Message + Clone>(
        &self,
        node: NodeId,
        message: M,
        call: Call<M>,
        deadline: Deadline,
    ) -> Result<(), String> {
        let extra = Duration::from_millis(message.encoded_len() as u64 / ATTEMPT_BYTES_PER_MILLI);
        let wait = (self.attempt_wait + extra).min(deadline.left(&self.seams) / 2);
        self.offer(deadline, || async {
            let sent = call(self.client(node)?, message.clone());
            taken(self.seams.timeout(wait, sent).await)
        })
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
        let wait = OFFER_WAIT.min(deadline.left(&self.seams) / 2);
        let offered = Deadline::after(&self.seams, wait);
        let mut pauses = Pauses::default();
        loop {
            let reason = match attempt().await {
                Ok(()) => return Ok(()),
                Err(reason) => reason,
            };
            if offered.has_passed(&self.seams) {
                return Err(reason);
            }
            pauses.pause(&self.seams, offered).await;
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

fn taken<E: std::fmt::Display>(
    answer: Result<Result<Response<SpreadAnswer>, Status>, E>,
) -> Result<(), String> {
    let answer = answer.map_err(|error| error.to_string())?;
    let answer = answer
        .map_err(|status| status.message().to_owned())?
        .into_inner();
    if answer.refused.is_empty() {
        Ok(())
    } else {
        Err(answer.refused)
    }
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
