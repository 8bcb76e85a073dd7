//! The caller's end of a stream.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use engram_proto::peer::{Call, CallAnswer, call, call_answer};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

use super::frames::{ACCEPTED, PING, Reader, greeting, write_all};
use super::watchdog::{Action, TICK, Watchdog};
use super::{ANSWER_BYTES_MAX, NOTICE, QUEUED_MAX, REQUEST_BYTES_MAX};
use crate::seams::{Seams, Stream};
use crate::telemetry;
use crate::transport::peers::{CONNECT_TIMEOUT, Connecting};

/// Clones share the stream. It ends when all are gone and their calls are answered.
#[derive(Clone)]
pub struct CallStream {
    queue: mpsc::Sender<Call>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    next: u64,
    waiting: BTreeMap<u64, oneshot::Sender<call_answer::Response>>,
    has_ended: bool,
    /// The last attempt to open a stream has failed. Calls do not wait for the next one.
    is_declined: bool,
    /// Why a stream ended that was open. Without it, no call was sent.
    failure: Option<Status>,
}

impl State {
    fn answer(&mut self, answer: CallAnswer) {
        // The caller may just have given up.
        if let Some(waiting) = self.waiting.remove(&answer.number) {
            let unknown =
                || call_answer::Response::Failure("its response has an unknown type".into());
            drop(waiting.send(answer.response.unwrap_or_else(unknown)));
        }
    }
}

/// Cancels a call that is dropped before its answer.
struct Pending<'a>(&'a CallStream, u64);

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        let Self(stream, number) = *self;
        if stream.state.lock().waiting.remove(&number).is_some() {
            // Without this message, the call ends at its deadline.
            let request = None;
            drop(stream.queue.try_send(Call { number, request }));
        }
    }
}

impl CallStream {
    /// Calls may be made at once, and are sent when the stream is open, unless the one `before` it could not be opened.
    pub(in crate::transport) fn open(
        seams: &Seams,
        connecting: Connecting,
        cluster: [u8; 16],
        before: Option<&Self>,
    ) -> Self {
        let (queue, queued) = mpsc::channel(QUEUED_MAX);
        let state = Arc::new(Mutex::new(State {
            is_declined: before.is_some_and(|it| it.state.lock().is_declined),
            ..State::default()
        }));
        let shared = Arc::clone(&state);
        let (own_seams, pings) = (seams.clone(), queue.downgrade());
        seams.spawn("peer calls", async move {
            let seams = &own_seams;
            let connected = seams.timeout(CONNECT_TIMEOUT, connect(connecting, cluster));
            let mut failure = None;
            if let Ok(Ok(connection)) = connected.await {
                shared.lock().is_declined = false;
                let ended = exchange_frames(seams, connection, (queued, pings), &shared);
                failure = Some(Status::unavailable(match Box::pin(ended).await {
                    Ok(()) => "the node has closed the stream".to_owned(),
                    Err(error) => error.to_string(),
                }));
            }
            let mut state = shared.lock();
            state.is_declined = failure.is_none();
            (state.has_ended, state.failure) = (true, failure);
            state.waiting.clear();
        });
        Self { queue, state }
    }

    /// Whether a new stream should take its place.
    pub(in crate::transport) fn is_broken(&self) -> bool {
        self.state.lock().has_ended
    }

    /// Sends a small request that gets no answer, and may be lost. Returns whether it was queued.
    pub(crate) fn notify(&self, request: call::Request) -> bool {
        let (number, request) = (NOTICE, Some(request));
        let state = self.state.lock();
        !state.has_ended
            && !state.is_declined
            && self.queue.try_send(Call { number, request }).is_ok()
    }

    /// `None` if the request needs a gRPC call of its own: it is large or traced, or the stream could not be opened.
    /// That call then says why the node cannot be reached.
    pub async fn call(
        &self,
        request: call::Request,
    ) -> Option<Result<call_answer::Response, Status>> {
        if request.encoded_len() > REQUEST_BYTES_MAX || telemetry::is_sampled() {
            return None;
        }
        let (sender, answer) = oneshot::channel();
        let number = {
            let mut state = self.state.lock();
            if state.is_declined {
                return None;
            }
            state.next += 1;
            let number = state.next;
            if !state.has_ended {
                state.waiting.insert(number, sender);
            } else {
                drop(sender);
            }
            number
        };
        let (_pending, request) = (Pending(self, number), Some(request));
        // If it cannot be queued, the stream is ending, and `answer` says so.
        drop(self.queue.send(Call { number, request }).await);
        let answer = match answer.await {
            Ok(call_answer::Response::Failure(reason)) => Err(Status::unknown(reason)),
            Ok(response) => Ok(response),
            Err(_) => Err(self.state.lock().failure.clone()?),
        };
        telemetry::note_peer_call();
        Some(answer)
    }
}

async fn connect(connecting: Connecting, cluster: [u8; 16]) -> io::Result<Box<dyn Stream>> {
    let mut connection = connecting.await?;
    connection.write_all(&greeting(cluster)).await?;
    connection.flush().await?;
    match connection.read_u8().await? {
        ACCEPTED => Ok(connection),
        _ => Err(io::ErrorKind::Unsupported.into()),
    }
}

async fn exchange_frames(
    seams: &Seams,
    connection: Box<dyn Stream>,
    (mut queued, pings): (mpsc::Receiver<Call>, mpsc::WeakSender<Call>),
    state: &Mutex<State>,
) -> io::Result<()> {
    let ((reader, writer), heard) = (tokio::io::split(connection), AtomicBool::new(false));
    let reading = async {
        let mut answers = Reader::new(reader, ANSWER_BYTES_MAX, &heard);
        loop {
            match answers.next().await {
                Ok(answer) => state.lock().answer(answer),
                Err(error) => return error,
            }
        }
    };
    let silence = async {
        let (mut watchdog, mut last_call) = (Watchdog::default(), 0);
        loop {
            seams.clock.sleep(TICK).await;
            let is_awaited = {
                let state = state.lock();
                std::mem::replace(&mut last_call, state.next) != state.next
                    || !state.waiting.is_empty()
            };
            match watchdog.tick(heard.swap(false, Ordering::Relaxed), is_awaited) {
                Action::Wait => {}
                Action::Ping => {
                    let (number, request) = (PING, None);
                    // In a full queue, the calls that wait take its place.
                    if let Some(queue) = pings.upgrade() {
                        drop(queue.try_send(Call { number, request }));
                    }
                }
                Action::Close => return,
            }
        }
    };
    tokio::select! {
        biased;
        written = write_all(writer, &mut queued) => written,
        error = reading => Err(error),
        () = silence => Err(io::Error::new(io::ErrorKind::TimedOut, "the node stopped answering")),
    }
}
