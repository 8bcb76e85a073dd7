//! The caller's end of a stream.

use std::collections::BTreeMap;
use std::sync::Arc;

use engram_proto::peer::calls_client::CallsClient;
use engram_proto::peer::{Call, call, call_answer};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Code, Status};

use super::{ANSWER_BYTES_MAX, QUEUED_MAX, REQUEST_BYTES_MAX};
use crate::seams::Seams;
use crate::telemetry;
use crate::transport::PeerChannel;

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
    end: Option<Status>,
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
    /// Calls may be made at once, and are sent when the stream is open.
    pub(in crate::transport) fn open(seams: &Seams, channel: PeerChannel) -> Self {
        let (queue, queued) = mpsc::channel(QUEUED_MAX);
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        seams.spawn("peer calls", async move {
            let ended = Box::pin(read_answers(channel, queued, &shared)).await;
            let closed = || Status::unavailable("the node has closed the stream");
            let mut state = shared.lock();
            state.end = Some(ended.err().unwrap_or_else(closed));
            state.waiting.clear();
        });
        Self { queue, state }
    }

    /// Whether a new stream should take its place. One that the node's release does not know stays, and declines.
    pub(in crate::transport) fn is_broken(&self) -> bool {
        (self.state.lock().end.as_ref()).is_some_and(|end| end.code() != Code::Unimplemented)
    }

    /// `None` if the request needs a gRPC call of its own: it is large or traced, or the node is of an earlier release.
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
            state.next += 1;
            let number = state.next;
            if state.end.is_none() {
                state.waiting.insert(number, sender);
            } else {
                drop(sender);
            }
            number
        };
        let (_pending, request) = (Pending(self, number), Some(request));
        // If it cannot be queued, the stream is ending, and `answer` says so.
        drop(self.queue.send(Call { number, request }).await);
        let answer =
            match answer.await {
                Ok(call_answer::Response::Failure(reason)) => Err(Status::unknown(reason)),
                Ok(response) => Ok(response),
                Err(_) => Err((self.state.lock().end.clone())
                    .filter(|end| end.code() != Code::Unimplemented)?),
            };
        telemetry::note_peer_call();
        Some(answer)
    }
}

async fn read_answers(
    channel: PeerChannel,
    queued: mpsc::Receiver<Call>,
    state: &Mutex<State>,
) -> Result<(), Status> {
    let mut client = CallsClient::new(channel).max_decoding_message_size(ANSWER_BYTES_MAX);
    let opened = client.exchange(ReceiverStream::new(queued)).await?;
    let mut answers = opened.into_inner();
    while let Some(answer) = answers.message().await? {
        let waiting = state.lock().waiting.remove(&answer.number);
        let unknown = || call_answer::Response::Failure("its response has an unknown type".into());
        // The caller may just have given up.
        drop(waiting.map(|it| it.send(answer.response.unwrap_or_else(unknown))));
    }
    Ok(())
}
