//! Short calls of a client share one stream to each node: those that are ready together travel together.
//!
//! A task for each node opens the stream when there is a call, and another one when that has ended. What must
//! hold: every call gets its answer, or the status with which its stream ended; and a node hears of a call that is
//! given up, as it would if the call were alone. A removal that is carried out late would remove what came since.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use engram_proto::errors;
use engram_proto::v1::{self, call::Request as Asked, call_answer::Answer as Answered};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use crate::call::memories;
use crate::machine;
use crate::pool::Target;

/// Calls that travel together at most, and the size up to which a call may: all of them fit into one message.
const CALLS_TOGETHER_MAX: usize = 256;
const SHORT_BYTES_MAX: usize = 32 << 10;
/// Calls to one node on its stream; others are made alone. Fewer than a node takes, which so reads on.
const CALLS_MAX: usize = 256;
/// Frames that wait for the connection.
const FRAMES_WAITING_MAX: usize = 4;

type Outcome = Result<Answered, Status>;

/// The streams to all nodes, by address.
#[derive(Default)]
pub(crate) struct Pipelines {
    to: Mutex<HashMap<String, Entrance>>,
    next: AtomicU64,
}

/// Where calls to one node go in, at most [`CALLS_MAX`] at the same time.
#[derive(Clone)]
struct Entrance {
    calls: mpsc::UnboundedSender<Waiting>,
    given_up: mpsc::UnboundedSender<u64>,
    room: Arc<Semaphore>,
}

/// Where they come out.
struct Exit {
    calls: mpsc::UnboundedReceiver<Waiting>,
    given_up: mpsc::UnboundedReceiver<u64>,
}

/// A call that waits to be sent.
struct Waiting {
    number: u64,
    request: Asked,
    limit: Duration,
    answer: oneshot::Sender<Outcome>,
    /// It keeps its place while it is in the queue, also when its caller has gone.
    _room: Arc<OwnedSemaphorePermit>,
}

/// What is to be told a node first.
#[derive(Default)]
struct Next {
    call: Option<Waiting>,
    given_up: Option<u64>,
}

/// A place on the stream to a node. When nobody waits for the call's answer any more, the node is told.
pub(crate) struct Place {
    entrance: Entrance,
    number: u64,
    unanswered: bool,
    room: Arc<OwnedSemaphorePermit>,
}

impl Drop for Place {
    fn drop(&mut self) {
        if self.unanswered {
            // The stream may have ended, and the call with it.
            self.entrance.given_up.send(self.number).unwrap_or_default();
        }
    }
}

impl Place {
    /// One call, which has `limit`.
    ///
    /// # Cancel safety
    /// Dropping the future leaves the outcome of a mutation unknown. The node hears of it.
    pub(crate) async fn call(mut self, request: Asked, limit: Duration) -> Outcome {
        let (answer, answered) = oneshot::channel();
        let waiting = Waiting {
            number: self.number,
            request,
            limit,
            answer,
            _room: Arc::clone(&self.room),
        };
        let gone = || Status::cancelled("the client was dropped");
        self.entrance.calls.send(waiting).map_err(|_| gone())?;
        self.unanswered = true;
        let outcome = answered.await;
        self.unanswered = false;
        outcome.unwrap_or_else(|_| Err(gone()))
    }
}

impl Pipelines {
    /// A place for one call; none while the stream is full.
    pub(crate) fn place(
        &self,
        target: &Target,
        authorization: Option<&MetadataValue<Ascii>>,
    ) -> Option<Place> {
        let entrance = self.entrance(target, authorization);
        let room = Arc::clone(&entrance.room).try_acquire_owned().ok()?;
        Some(Place {
            entrance,
            number: self.next.fetch_add(1, Ordering::Relaxed),
            unanswered: false,
            room: Arc::new(room),
        })
    }

    fn entrance(&self, target: &Target, authorization: Option<&MetadataValue<Ascii>>) -> Entrance {
        let mut to = self.to.lock();
        if let Some(known) = to.get(&target.address).filter(|it| !it.calls.is_closed()) {
            return known.clone();
        }
        let (calls, calls_out) = mpsc::unbounded_channel();
        let (given_up, given_up_out) = mpsc::unbounded_channel();
        let exit = Exit {
            calls: calls_out,
            given_up: given_up_out,
        };
        machine::spawn(serve(target.channel.clone(), authorization.cloned(), exit));
        let entrance = Entrance {
            calls,
            given_up,
            room: Arc::new(Semaphore::new(CALLS_MAX)),
        };
        to.insert(target.address.clone(), entrance.clone());
        entrance
    }
}

/// Carries calls to one node, as long as there is somebody who could make one.
async fn serve(channel: Channel, authorization: Option<MetadataValue<Ascii>>, mut exit: Exit) {
    while let Some(first) = exit.calls.recv().await {
        let mut stream = Unanswered::default();
        let ended = match open(&channel, authorization.clone()).await {
            Ok((frames, answers)) => {
                // Not before: what is given up until then is not sent.
                let first = Next {
                    call: Some(first),
                    given_up: None,
                };
                let first = stream.gather(first, &mut exit);
                converse(frames, answers, first, &mut exit, &mut stream).await
            }
            Err(status) => {
                let others = std::iter::from_fn(|| exit.calls.try_recv().ok());
                for call in std::iter::once(first).chain(others) {
                    drop(call.answer.send(Err(status.clone())));
                }
                // The node has heard of none of them.
                while exit.given_up.try_recv().is_ok() {}
                status
            }
        };
        stream.end(&ended);
    }
}

type Frames = mpsc::Sender<v1::Calls>;

async fn open(
    channel: &Channel,
    authorization: Option<MetadataValue<Ascii>>,
) -> Result<(Frames, Streaming<v1::CallAnswers>), Status> {
    let (frames, outgoing) = mpsc::channel(FRAMES_WAITING_MAX);
    let mut request = Request::new(ReceiverStream::new(outgoing));
    if let Some(authorization) = authorization {
        request
            .metadata_mut()
            .insert("authorization", authorization);
    }
    let answers = memories(channel.clone()).pipeline(request).await?;
    Ok((frames, answers.into_inner()))
}

/// Calls of one stream that have no answer yet.
#[derive(Default)]
struct Unanswered(HashMap<u64, oneshot::Sender<Outcome>>);

impl Unanswered {
    /// What is ready, the first included, in one frame.
    fn gather(&mut self, first: Next, exit: &mut Exit) -> v1::Calls {
        let Next { call, given_up } = first;
        let others = std::iter::from_fn(|| exit.given_up.try_recv().ok());
        let given_up = given_up.into_iter().chain(others);
        // Others were never sent, or are answered.
        let given_up = given_up.filter(|number| self.0.remove(number).is_some());
        let given_up = given_up.collect();

        let others = std::iter::from_fn(|| exit.calls.try_recv().ok());
        let ready = call.into_iter().chain(others).take(CALLS_TOGETHER_MAX);
        // Of what was given up before it was sent nothing happens.
        let ready = ready.filter(|call| !call.answer.is_closed());
        let calls = ready.map(|call| {
            self.0.insert(call.number, call.answer);
            v1::Call {
                number: call.number,
                // 0 would be no limit.
                wait_millis: u32::try_from(call.limit.as_millis())
                    .unwrap_or(u32::MAX)
                    .max(1),
                request: Some(call.request),
            }
        });
        v1::Calls {
            calls: calls.collect(),
            given_up,
        }
    }

    fn take(&mut self, answers: v1::CallAnswers) {
        for v1::CallAnswer { number, answer } in answers.answers {
            // Its caller has gone.
            let Some(waiting) = self.0.remove(&number) else {
                continue;
            };
            let outcome = match answer {
                Some(Answered::Failure(failure)) => Err(Status::with_details(
                    Code::from_i32(failure.code),
                    failure.message,
                    failure.details,
                )),
                Some(answer) => Ok(answer),
                None => Err(Status::internal(
                    "the node sent a reply of an unknown type; upgrade the client",
                )),
            };
            // Its caller may have gone.
            drop(waiting.send(outcome));
        }
    }

    /// The stream is over, and so are its calls.
    fn end(self, status: &Status) {
        for waiting in self.0.into_values() {
            drop(waiting.send(Err(status.clone())));
        }
    }
}

/// Whether a call, and its answer, are small enough to travel with others.
pub(crate) fn is_short(request: &Asked) -> bool {
    let is_many = matches!(request, Asked::Get(get) if get.ids.len() != 1);
    !is_many && request.encoded_len() <= SHORT_BYTES_MAX
}

/// A call by itself: a great one, or of somebody who cannot keep a stream open.
pub(crate) async fn alone(
    channel: Channel,
    request: Asked,
    envelope: impl FnOnce(()) -> Request<()>,
) -> Outcome {
    let (metadata, extensions, ()) = envelope(()).into_parts();
    let mut client = memories(channel);
    macro_rules! call {
        ($method:ident, $request:expr, $answer:ident) => {{
            let request = Request::from_parts(metadata, extensions, $request);
            let answer = client.$method(request).await?;
            Answered::$answer(answer.into_inner())
        }};
    }
    Ok(match request {
        Asked::Remember(request) => call!(remember, request, Remembered),
        Asked::Forget(request) => call!(forget, request, Forgotten),
        Asked::Associate(request) => call!(associate, request, Changed),
        Asked::Strengthen(request) => call!(strengthen, request, Changed),
        Asked::Dissociate(request) => call!(dissociate, request, Changed),
        Asked::Get(request) => call!(get, request, Got),
    })
}

/// Whether the node ended the stream in order to close its connection. It started no call that is unanswered.
fn is_connection_closing(status: &Status) -> bool {
    errors::detail(status).is_some_and(|detail| detail.code == errors::CONNECTION_CLOSING)
}

/// One stream, until it ends; why it did.
async fn converse(
    frames: Frames,
    mut answers: Streaming<v1::CallAnswers>,
    first: v1::Calls,
    exit: &mut Exit,
    stream: &mut Unanswered,
) -> Status {
    if frames.try_send(first).is_err() {
        return Status::unavailable("the pipeline closed before its first call");
    }
    let mut several_woken = false;
    loop {
        tokio::select! {
            biased;
            answer = answers.message() => match answer {
                Ok(Some(frame)) => {
                    several_woken = frame.answers.len() > 1;
                    stream.take(frame);
                }
                Ok(None) => return Status::unavailable("the node closed the pipeline"),
                Err(status) if is_connection_closing(&status) => return status,
                // Why it did says nothing of the calls on it.
                Err(status) => {
                    let why = format!("the pipeline failed: {}", status.message());
                    return Status::unavailable(why);
                }
            },
            next = next(&frames, exit) => match next {
                Some((room, first)) => {
                    // Answers wake their callers together: the first of them would travel alone.
                    if several_woken {
                        tokio::task::yield_now().await;
                    }
                    room.send(stream.gather(first, exit));
                }
                None => return Status::cancelled("the pipeline is closed"),
            },
        }
    }
}

/// What is to be told next, once the connection takes it: until then more gathers.
async fn next<'a>(
    frames: &'a Frames,
    exit: &mut Exit,
) -> Option<(mpsc::Permit<'a, v1::Calls>, Next)> {
    let room = frames.reserve().await.ok()?;
    let mut next = Next::default();
    tokio::select! {
        biased;
        Some(number) = exit.given_up.recv() => next.given_up = Some(number),
        call = exit.calls.recv() => next.call = Some(call?),
    }
    Some((room, next))
}
