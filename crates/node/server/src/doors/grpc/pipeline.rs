//! Many short calls over one stream: what is ready together travels together, both ways.
//!
//! A call of its own costs a client and a node more than most of what it asks for. Here each call is still
//! authorized, admitted, carried out, timed and answered as it would be alone; answers come in any order. The stream
//! ends when the node stops or closes the connection, after it has answered what it had begun.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::access::{Principal, rules};
use engram_api::base::{Base, replies, status};
use engram_api::graph::GraphRoom;
use engram_api::memories::MemoriesRoom;
use engram_api::operations::handlers;
use engram_api::{Answers, REQUESTS_IN_FLIGHT_MAX};
use engram_cluster::telemetry::Observation;
use engram_cluster::transport::connections::Connection;
use engram_core::planted;
use engram_proto::errors;
use engram_proto::v1::{self, call::Request as Asked, call_answer::Answer as Answered};
use futures::future::{AbortHandle, Abortable};
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use prost::Message as _;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use crate::services::Services;

/// Calls of one stream under way, answers that wait for their turn included, above which no more are read. One
/// client leaves room for others.
const CALLS_MAX: usize = REQUESTS_IN_FLIGHT_MAX / 2;
/// Answers in one frame, in bytes; one answer may be greater.
const FRAME_BYTES_MAX: usize = 1 << 20;
/// What a frame adds to the size of its only answer, at most.
const FRAMING_BYTES_MAX: usize = 32;
/// Frames of answers that wait for the connection.
const FRAMES_WAITING_MAX: usize = 4;

/// Calls that were begun.
struct UnderWay<F> {
    running: FuturesUnordered<Abortable<F>>,
    handles: HashMap<u64, AbortHandle>,
}

impl<F> Default for UnderWay<F> {
    fn default() -> Self {
        Self {
            running: FuturesUnordered::new(),
            handles: HashMap::new(),
        }
    }
}

impl<F: Future<Output = v1::CallAnswer>> UnderWay<F> {
    fn begin(&mut self, number: u64, call: F) {
        let (handle, registration) = AbortHandle::new_pair();
        self.running.push(Abortable::new(call, registration));
        self.handles.insert(number, handle);
    }

    fn give_up(&mut self, number: u64) {
        if let Some(handle) = self.handles.remove(&number) {
            handle.abort();
        }
    }

    /// The next answer; none when nothing is under way.
    async fn next(&mut self) -> Option<v1::CallAnswer> {
        while let Some(ended) = self.running.next().await {
            if let Ok(answer) = ended {
                self.handles.remove(&answer.number);
                return Some(answer);
            }
        }
        None
    }
}

/// The rooms that the calls of one stream reach.
pub(super) struct Pipeline {
    base: Arc<Base>,
    graph: Arc<GraphRoom>,
    memories: Arc<MemoriesRoom>,
}

impl Pipeline {
    pub fn stream(
        services: &Services,
        calls: Streaming<v1::Calls>,
        principal: Principal,
        connection: Option<Connection>,
    ) -> Answers<v1::CallAnswers> {
        let (answers, outgoing) = mpsc::channel(FRAMES_WAITING_MAX);
        // In a task of its own: what a call holds, it holds no longer than it takes, however slowly its
        // client reads.
        let pipeline = Arc::new(Self {
            base: Arc::clone(&services.base),
            graph: Arc::clone(&services.graph),
            memories: Arc::clone(&services.memories),
        });
        let answering = pipeline.answer_calls(calls, principal, connection, answers);
        services.base.seams().spawn("pipeline", answering);
        Box::pin(ReceiverStream::new(outgoing))
    }

    async fn answer_calls(
        self: Arc<Self>,
        mut frames: Streaming<v1::Calls>,
        principal: Principal,
        connection: Option<Connection>,
        answers: mpsc::Sender<Result<v1::CallAnswers, Status>>,
    ) {
        let stops = self.base.stops().clone();
        let mut calls = UnderWay::default();
        let mut ready: Vec<v1::CallAnswer> = Vec::new();
        let closing = connection.as_ref().map(|it| it.closing().clone());
        let mut closing = std::pin::pin!(closing.unwrap_or_default().cancelled_owned());
        let (mut is_open, mut in_use) = (true, None);
        // Once set, the status of further calls and of the stream.
        let mut ending: Option<Status> = None;
        while !calls.running.is_empty() || !ready.is_empty() || (is_open && ending.is_none()) {
            // Only a pipeline without calls lets its connection be evicted.
            in_use = match calls.running.is_empty() && ready.is_empty() {
                true => None,
                false => in_use.or_else(|| connection.as_ref().map(Connection::call)),
            };
            let has_room = calls.running.len() + ready.len() < CALLS_MAX;
            tokio::select! {
                biased;
                // The client has gone: what is under way is given up, as calls of their own are.
                () = answers.closed() => return,
                () = stops.cancelled(), if ending.is_none() => ending = Some(stopping()),
                () = &mut closing, if ending.is_none() => ending = Some(status::connection_closing()),
                answer = calls.next(), if !calls.running.is_empty() => {
                    ready.extend(answer);
                    while let Some(Some(answer)) = calls.next().now_or_never() {
                        ready.push(answer);
                    }
                }
                Ok(room) = answers.reserve(), if !ready.is_empty() => {
                    room.send(Ok(frame_of(&mut ready)));
                }
                frame = frames.next(), if is_open && has_room => match frame {
                    Some(Ok(frame)) if frame.calls.len() > CALLS_MAX => {
                        drop(answers.send(Err(too_many(frame.calls.len()))).await);
                        return;
                    }
                    Some(Ok(frame)) => {
                        frame.given_up.into_iter().for_each(|number| calls.give_up(number));
                        for call in frame.calls {
                            let number = call.number;
                            match &ending {
                                Some(status) => ready.push(answer(number, Err(status.clone()))),
                                None => calls.begin(number, self.clone().observe_call(call, principal.clone())),
                            }
                        }
                    }
                    Some(Err(status)) => {
                        drop(answers.send(Err(status)).await);
                        return;
                    }
                    None => is_open = false,
                },
            }
        }
        if let Some(status) = ending {
            drop(answers.send(Err(status)).await);
        }
    }

    /// Each call is a trace of its own: a stream serves many callers, for as long as its client lives.
    async fn observe_call(self: Arc<Self>, call: v1::Call, principal: Principal) -> v1::CallAnswer {
        let method = call.request.as_ref().map(method_of);
        let observation =
            method.and_then(|method| self.base.telemetry().observe_client(method, None));
        if let Some(observation) = &observation {
            observation.call.request_bytes.add(call.encoded_len());
        }
        let answer =
            Observation::scope(observation.as_ref(), self.answer_call(call, principal)).await;
        if let Some(mut observation) = observation {
            observation.call.reply_bytes.add(answer.encoded_len());
            observation.status = match &answer.answer {
                Some(Answered::Failure(failure)) => failure.code.into(),
                _ => tonic::Code::Ok,
            };
        }
        answer
    }

    async fn answer_call(self: Arc<Self>, call: v1::Call, principal: Principal) -> v1::CallAnswer {
        let v1::Call {
            number,
            wait_millis,
            request,
        } = call;
        let carried = match planted!("given-up-call-goes-on") {
            true => self.carry_out_anyhow(request, wait_millis, principal).await,
            false => self.carry_out(request, wait_millis, &principal).await,
        };
        answer(number, carried)
    }

    /// A planted bug: it is carried out even if nobody waits for it any more.
    async fn carry_out_anyhow(
        self: &Arc<Self>,
        request: Option<Asked>,
        wait_millis: u32,
        principal: Principal,
    ) -> Result<Answered, Status> {
        let (answer, answered) = oneshot::channel();
        let this = self.clone();
        self.base.seams().spawn("pipeline", async move {
            drop(answer.send(this.carry_out(request, wait_millis, &principal).await));
        });
        let ended = answered.await;
        ended.unwrap_or_else(|_| Err(stopping()))
    }

    async fn carry_out(
        &self,
        request: Option<Asked>,
        wait_millis: u32,
        principal: &Principal,
    ) -> Result<Answered, Status> {
        let mut request = request.ok_or_else(|| {
            Status::unimplemented("this node does not support this call on a pipeline")
        })?;
        let need = rules::pipelined(&request);
        let operation = (need.operation, need.scope);
        let receipt = self.base.authorize_pipelined(principal, need).await?;
        let wait = (wait_millis > 0).then(|| Duration::from_millis(wait_millis.into()));
        let call = self
            .base
            .begin_authorized(operation, receipt, wait)?
            .enter(&mut request)?;
        let deadline = call.deadline();
        macro_rules! answer {
            ($work:expr => $answer:ident) => {{
                let result = $work.await.and_then(|reply| {
                    replies::check(reply.encoded_len() + FRAMING_BYTES_MAX, false).map(|()| reply)
                });
                Answered::$answer(call.finish(result)?)
            }};
        }
        Ok(match request {
            Asked::Remember(request) => {
                answer!(handlers::remember(&self.memories, request, deadline) => Remembered)
            }
            Asked::Forget(request) => {
                answer!(handlers::forget(&self.memories, request, deadline) => Forgotten)
            }
            Asked::Associate(request) => {
                answer!(handlers::associate(&self.graph, request, deadline) => Changed)
            }
            Asked::Strengthen(request) => {
                answer!(handlers::strengthen(&self.graph, request, deadline) => Changed)
            }
            Asked::Dissociate(request) => {
                answer!(handlers::dissociate(&self.graph, request, deadline) => Changed)
            }
            Asked::Get(request) => {
                let get = || handlers::get(&self.memories, request.clone(), deadline);
                answer!(self.base.across_splits(get) => Got)
            }
        })
    }
}

fn method_of(request: &Asked) -> &'static str {
    match request {
        Asked::Remember(_) => "engram.v1.Memories/Remember",
        Asked::Forget(_) => "engram.v1.Memories/Forget",
        Asked::Associate(_) => "engram.v1.Memories/Associate",
        Asked::Strengthen(_) => "engram.v1.Memories/Strengthen",
        Asked::Dissociate(_) => "engram.v1.Memories/Dissociate",
        Asked::Get(_) => "engram.v1.Memories/Get",
    }
}

fn too_many(calls: usize) -> Status {
    metrics::counter!("engram_requests_refused_total").increment(1);
    Status::invalid_argument(format!(
        "the message holds {calls} calls, and none was started; send at most {CALLS_MAX} per message"
    ))
}

fn stopping() -> Status {
    Status::unavailable("the node is shutting down")
}

fn answer(number: u64, outcome: Result<Answered, Status>) -> v1::CallAnswer {
    let answer = outcome.unwrap_or_else(|status| {
        // A pipeline carries the detail without the `google.rpc.Status` around it.
        let bare = |detail| prost::Message::encode_to_vec(&detail);
        Answered::Failure(v1::CallFailure {
            code: status.code().into(),
            message: status.message().to_owned(),
            details: errors::detail(&status).map(bare).unwrap_or_default().into(),
        })
    });
    v1::CallAnswer {
        number,
        answer: Some(answer),
    }
}

/// The first answers, as many as one frame takes.
fn frame_of(ready: &mut Vec<v1::CallAnswer>) -> v1::CallAnswers {
    let mut bytes = 0;
    let fitting = ready.iter().take_while(|answer| {
        bytes += answer.encoded_len();
        bytes <= FRAME_BYTES_MAX
    });
    let others = ready.split_off(fitting.count().max(1));
    let answers = std::mem::replace(ready, others);
    v1::CallAnswers { answers }
}
