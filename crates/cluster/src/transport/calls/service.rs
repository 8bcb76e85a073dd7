//! The receiver's end of a stream: the gRPC service `engram.peer.v1.Calls`.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use engram_proto::peer::calls_server::{Calls, CallsServer};
use engram_proto::peer::{Call, CallAnswer, call, call_answer};
use futures::StreamExt as _;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

use super::{ANSWER_BYTES_MAX, QUEUED_MAX};
use crate::seams::Seams;

/// Calls of one stream that are being handled. Further ones wait unread.
const RUNNING_MAX: usize = 4_096;

#[async_trait]
pub trait CallHandler: Send + Sync + 'static {
    /// # Errors
    /// As the method that the request is for.
    async fn handle(&self, request: call::Request) -> Result<call_answer::Response, Status>;
}

#[derive(Clone)]
pub struct CallService {
    seams: Seams,
    handler: Arc<dyn CallHandler>,
}

impl CallService {
    /// Ready to be added to a tonic server.
    #[must_use]
    pub fn server(seams: Seams, handler: Arc<dyn CallHandler>) -> CallsServer<Self> {
        CallsServer::new(Self { seams, handler }).max_encoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Starts a task for each call, until the stream ends.
    async fn serve(self, mut calls: Streaming<Call>, answers: mpsc::Sender<CallAnswer>) {
        let seats = Arc::new(Semaphore::new(RUNNING_MAX));
        // Removing an entry cancels its call.
        let running = Arc::new(Mutex::new(BTreeMap::<u64, oneshot::Sender<()>>::new()));
        loop {
            let (number, request) = match calls.message().await {
                Ok(Some(Call { number, request })) => (number, request),
                Ok(None) => return,
                Err(_) => return running.lock().clear(),
            };
            let Some(request) = request else {
                running.lock().remove(&number);
                continue;
            };
            let Ok(seat) = Arc::clone(&seats).acquire_owned().await else {
                return;
            };
            let (cancel, cancelled) = oneshot::channel();
            running.lock().insert(number, cancel);
            let (handler, running) = (Arc::clone(&self.handler), Arc::clone(&running));
            let answers = answers.clone();
            self.seams.spawn("peer call", async move {
                let handled = tokio::select! {
                    biased;
                    handled = handler.handle(request) => Some(handled),
                    _ = cancelled => None,
                    () = answers.closed() => None,
                };
                running.lock().remove(&number);
                if let Some(handled) = handled {
                    let failure = |it: Status| call_answer::Response::Failure(it.message().into());
                    let response = Some(handled.unwrap_or_else(failure));
                    // The stream may be gone: the caller asks again.
                    drop(answers.send(CallAnswer { number, response }).await);
                }
                drop(seat);
            });
        }
    }
}

#[async_trait]
impl Calls for CallService {
    type ExchangeStream = BoxStream<'static, Result<CallAnswer, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<Call>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let (answers, ready) = mpsc::channel(QUEUED_MAX);
        let serving = self.clone().serve(request.into_inner(), answers);
        self.seams.spawn("peer calls", serving);
        Ok(Response::new(ReceiverStream::new(ready).map(Ok).boxed()))
    }
}
