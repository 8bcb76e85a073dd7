//! The receiver's end of a stream.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use engram_proto::peer::{Call, CallAnswer, call, call_answer};
use futures::FutureExt as _;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tonic::Status;

use super::frames::{ACCEPTED, PING, Reader, greeting, write_all};
use super::{NOTICE, QUEUED_MAX, REQUEST_BYTES_MAX};
use crate::seams::{BoxFuture, Seams};
use crate::transport::Incoming;
use crate::transport::connections::Connection;

/// Calls of one stream that are being handled. Further ones wait unread.
const RUNNING_MAX: usize = 4_096;
/// A caller in frames that sends nothing for this long is gone: an idle one sends pings.
const CALLER_SILENCE: Duration = Duration::from_secs(90);
/// How long an answer that is in no hurry waits for others to share its write, which costs more than such a call.
const LINGER: Duration = Duration::from_millis(100);
/// The [patience](CallHandler::patience) from which an answer is in no hurry.
pub(super) const PATIENCE_MIN: Duration = LINGER.saturating_mul(4);

#[async_trait]
pub trait CallHandler: Send + Sync + 'static {
    /// Until it first waits, it runs in the task that reads the stream.
    ///
    /// # Errors
    /// As the method that the request is for.
    async fn handle(&self, request: call::Request) -> Result<call_answer::Response, Status>;

    /// How long the caller can do without the answer, and lose nothing.
    fn patience(&self, _request: &call::Request) -> Duration {
        Duration::ZERO
    }
}

#[derive(Clone)]
pub struct CallService {
    seams: Seams,
    handler: Arc<dyn CallHandler>,
}

impl CallService {
    #[must_use]
    pub fn new(seams: Seams, handler: Arc<dyn CallHandler>) -> Self {
        Self { seams, handler }
    }

    /// Serves a connection that begins with [`CALLS_PREFACE`](super::CALLS_PREFACE), if its caller is of this cluster.
    /// The listener has checked the caller's certificate.
    pub fn serve_frames(
        &self,
        mut incoming: Incoming,
        connection: Option<Connection>,
        cluster: [u8; 16],
    ) -> BoxFuture<io::Result<()>> {
        let service = self.clone();
        Box::pin(async move {
            let expected = greeting(cluster);
            let mut given = vec![0; expected.len()];
            incoming.read_exact(&mut given).await?;
            if given != expected {
                return Err(io::Error::other("it is of another cluster or version"));
            }
            // A full port may evict it, so that it never keeps out a connection that Raft needs.
            let _in_use = connection.as_ref().map(Connection::stream);
            incoming.write_all(&[ACCEPTED]).await?;
            incoming.flush().await?;
            service.exchange_frames(incoming).await
        })
    }

    async fn exchange_frames(self, incoming: Incoming) -> io::Result<()> {
        let ((reader, writer), heard) = (tokio::io::split(incoming), AtomicBool::new(false));
        let (answers, mut ready) = mpsc::channel(QUEUED_MAX);
        let (unhurried, mut waiting) = mpsc::channel(QUEUED_MAX);
        let clock = Arc::clone(&self.seams.clock);
        let session = Session {
            service: self,
            answers,
            unhurried,
            seats: Arc::new(Semaphore::new(RUNNING_MAX)),
            running: Arc::default(),
        };
        let reading = async {
            // The envelope of a request has a few bytes.
            let mut calls = Reader::new(reader, 2 * REQUEST_BYTES_MAX, &heard);
            loop {
                match calls.next().await {
                    Ok(call) => session.take(call).await,
                    Err(error) => return error,
                }
            }
        };
        let lingering = async {
            while let Some(first) = waiting.recv().await {
                clock.sleep(LINGER).await;
                let mut next = Some(first);
                while let Some(answer) = next {
                    drop(session.answers.send(answer).await);
                    next = waiting.try_recv().ok();
                }
            }
        };
        let silence = async {
            clock.sleep(CALLER_SILENCE).await;
            while heard.swap(false, Ordering::Relaxed) {
                clock.sleep(CALLER_SILENCE).await;
            }
        };
        // Dropping `ready` cancels the calls that still run.
        tokio::select! {
            biased;
            error = reading => Err(error),
            () = lingering => Ok(()),
            written = write_all(writer, &mut ready) => written,
            () = silence => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

/// The calls of one stream.
struct Session {
    service: CallService,
    answers: mpsc::Sender<CallAnswer>,
    /// Takes the answers that may [linger](LINGER).
    unhurried: mpsc::Sender<CallAnswer>,
    seats: Arc<Semaphore>,
    /// Removing an entry cancels its call.
    running: Arc<Mutex<BTreeMap<u64, oneshot::Sender<()>>>>,
}

impl Session {
    /// Answers a call at once if it need not wait, and otherwise starts a task for it.
    async fn take(&self, Call { number, request }: Call) {
        let Some(request) = request else {
            self.running.lock().remove(&number);
            if number == PING {
                let response = None;
                drop(self.answers.send(CallAnswer { number, response }).await);
            }
            return;
        };
        let handler = Arc::clone(&self.service.handler);
        let queue = match &self.unhurried {
            it if it.capacity() > 0 && handler.patience(&request) >= PATIENCE_MIN => it,
            _ => &self.answers,
        };
        let mut handling = Box::pin(async move {
            let failure = |it: Status| call_answer::Response::Failure(it.message().into());
            let response = Some(handler.handle(request).await.unwrap_or_else(failure));
            CallAnswer { number, response }
        });
        // The seat comes first: a call that has begun may hold what others wait for.
        let Ok(seat) = Arc::clone(&self.seats).acquire_owned().await else {
            return;
        };
        match ((&mut handling).now_or_never(), number) {
            (Some(_), NOTICE) => return,
            (None, NOTICE) => {
                let handled = handling.map(move |_| drop(seat));
                return self.service.seams.spawn("peer call", handled);
            }
            // The stream may be gone: the caller asks again.
            (Some(answer), _) => return drop(queue.send(answer).await),
            (None, _) => {}
        }
        let (cancel, cancelled) = oneshot::channel();
        self.running.lock().insert(number, cancel);
        let (running, answers) = (Arc::clone(&self.running), self.answers.clone());
        self.service.seams.spawn("peer call", async move {
            let answer = tokio::select! {
                biased;
                answer = handling => Some(answer),
                _ = cancelled => None,
                () = answers.closed() => None,
            };
            running.lock().remove(&number);
            if let Some(answer) = answer {
                drop(answers.send(answer).await);
            }
            drop(seat);
        });
    }
}
