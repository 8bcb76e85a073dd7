//! The messages of a spread between nodes: sending them until they are taken, and taking them.

use std::sync::Arc;
use std::time::Duration;

use engram_cluster::routing::{Deadline, Links, Pauses, Router};
use engram_cluster::seams::Seams;
use engram_core::spread::{Message, SpreadPlan};
use engram_core::types::{EdgeContext, NodeId, PartitionId};
use engram_proto::peer::spread_client::SpreadClient;
use engram_proto::peer::spread_letter::Letter;
use engram_proto::peer::spread_server::Spread;
use engram_proto::peer::{
    SpreadAnswer, SpreadLetter, SpreadPosition, SpreadWork, call, call_answer,
};
use tonic::{Request, Response, Status};

use super::part::{Traffic, Views};
use super::{Registry, SPREAD_MESSAGE_BYTES_MAX};
use crate::WAIT_MAX;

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

    /// Sends a letter once, and waits for its answer, which the node may hold back for `patience`.
    pub(super) async fn call(
        &self,
        node: NodeId,
        letter: Letter,
        patience: Duration,
    ) -> Result<SpreadAnswer, Status> {
        let letter = SpreadLetter {
            letter: Some(letter),
            patience_millis: patience.as_millis() as u64,
        };
        if let Some(calls) = self.links.calls(node)
            && let Some(answer) = calls.call(call::Request::Letter(letter.clone())).await
        {
            return match answer? {
                call_answer::Response::Letter(answer) => Ok(answer),
                _ => Err(Status::internal("its response is of another method")),
            };
        }
        let channel = self.links.channel(node);
        let channel = channel.ok_or_else(|| Status::unavailable("its address is not known"))?;
        let mut client = SpreadClient::new(channel)
            .max_decoding_message_size(SPREAD_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(SPREAD_MESSAGE_BYTES_MAX);
        Ok(Box::pin(client.post(letter)).await?.into_inner())
    }

    /// Sends a letter that has no reply, once.
    ///
    /// # Errors
    /// Why it was not taken.
    async fn post(&self, node: NodeId, letter: Letter, wait: Duration) -> Result<(), String> {
        // A spread waits for the answers to its starts. Those to messages merely end their offers.
        let patience = match letter {
            Letter::Message(_) => wait,
            Letter::Start(_) | Letter::Round(_) => Duration::ZERO,
        };
        let answer = Box::pin(self.call(node, letter, patience));
        match self.seams().timeout(wait, answer).await {
            Ok(Ok(answer)) if answer.refused.is_empty() => Ok(()),
            Ok(Ok(answer)) => Err(answer.refused),
            Ok(Err(status)) => Err(status.message().to_owned()),
            Err(late) => Err(late.to_string()),
        }
    }

    /// Asks a node to take part. Not repeated: the coordinator starts another attempt.
    ///
    /// # Errors
    /// Why it does not.
    pub async fn start(
        &self,
        node: NodeId,
        plan: &SpreadPlan,
        views: &Views,
        wait: Duration,
    ) -> Result<(), String> {
        let start = Letter::Start(work(Some(plan), views, wait));
        self.post(node, start, (wait / 2).min(OFFER_WAIT)).await
    }

    /// Offers an encoded message until it is taken. A node that takes none for [`OFFER_WAIT`] is as good as dead
    /// to a query.
    ///
    /// # Errors
    /// Why it was not taken in the end.
    pub async fn send(
        &self,
        node: NodeId,
        message: Vec<u8>,
        deadline: Deadline,
    ) -> Result<(), String> {
        let extra = Duration::from_millis(message.len() as u64 / ATTEMPT_BYTES_PER_MILLI);
        let wait = (self.attempt_wait + extra).min(deadline.left(self.seams()) / 2);
        let letter = Letter::Message(message.into());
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

/// A start, or a round without its frame.
pub(super) fn work(plan: Option<&SpreadPlan>, views: &Views, wait: Duration) -> SpreadWork {
    let position = |(partition, position): (&PartitionId, &EdgeContext)| SpreadPosition {
        partition: partition.0,
        position: Some(position.into()),
    };
    SpreadWork {
        plan: plan.map(SpreadPlan::encode).unwrap_or_default().into(),
        wait_millis: wait.as_millis() as u64,
        positions: views.positions.iter().map(position).collect(),
        linearizable: views.linearizable.iter().map(|it| it.0).collect(),
        as_of_millis: views.as_of_millis,
        ..SpreadWork::default()
    }
}

/// The inverse of [`work`].
fn read_work(work: SpreadWork) -> Result<(Option<SpreadPlan>, Views, Duration), Status> {
    let plan = (!work.plan.is_empty()).then(|| SpreadPlan::decode(&work.plan));
    let position = |it: SpreadPosition| {
        let context = EdgeContext::try_from(it.position.unwrap_or_default());
        context.map(|context| (PartitionId(it.partition), context))
    };
    let positions: Result<_, _> = work.positions.into_iter().map(position).collect();
    let views = Views {
        positions: positions.map_err(invalid)?,
        linearizable: work.linearizable.into_iter().map(PartitionId).collect(),
        as_of_millis: work.as_of_millis,
    };
    let wait = Duration::from_millis(work.wait_millis).min(WAIT_MAX);
    Ok((plan.transpose().map_err(invalid)?, views, wait))
}

fn invalid(error: impl std::error::Error) -> Status {
    Status::invalid_argument(error.to_string())
}

/// A reply that does not fit a message is none, as of a spread that is too large for rounds.
fn encode_reply(reply: Option<&Message>, traffic: &mut Traffic) -> Vec<u8> {
    let bytes = reply.map(Message::encode);
    let bytes = bytes.filter(|it| it.len() < SPREAD_MESSAGE_BYTES_MAX / 2);
    traffic.steps += 1;
    traffic.count(bytes.as_ref().map_or(0, Vec::len));
    bytes.unwrap_or_default()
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
    pub fn patience(request: &call::Request) -> Duration {
        match request {
            call::Request::Letter(it) => Duration::from_millis(it.patience_millis),
            _ => Duration::ZERO,
        }
    }

    pub async fn take(&self, letter: SpreadLetter) -> Result<SpreadAnswer, Status> {
        let (registry, mut answer) = (&self.registry, SpreadAnswer::default());
        let taken = match letter.letter {
            Some(Letter::Start(work)) => match read_work(work)? {
                (Some(plan), views, wait) => registry.start(plan, &views, wait),
                (None, ..) => return Err(Status::invalid_argument("the start has no plan")),
            },
            Some(Letter::Round(work)) => {
                let frame = Message::decode(&work.frame).map_err(invalid)?;
                let (plan, views, wait) = read_work(work)?;
                let reading = (views, Deadline::after(registry.seams(), wait));
                let reply = (registry.rounds()).answer((plan, frame), reading, |reply, traffic| {
                    encode_reply(reply.as_ref(), traffic)
                });
                reply.await.map(|reply| answer.reply = reply.into())
            }
            Some(Letter::Message(bytes)) => {
                registry.deliver(Message::decode(&bytes).map_err(invalid)?)
            }
            None => return Err(Status::invalid_argument("the message has an unknown type")),
        };
        answer.refused = taken.err().unwrap_or_default();
        Ok(answer)
    }
}

#[tonic::async_trait]
impl Spread for SpreadService {
    async fn post(&self, request: Request<SpreadLetter>) -> Result<Response<SpreadAnswer>, Status> {
        self.take(request.into_inner()).await.map(Response::new)
    }
}
