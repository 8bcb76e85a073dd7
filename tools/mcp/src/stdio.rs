//! The stdio transport: one client, one message or batch per line.
//!
//! It stands between the streams and rmcp, and knows which requests are open. So each is answered, also if the
//! input ends first, and the answers of a batch leave together.

use std::collections::HashMap;
use std::time::Duration;

use rmcp::model::{
    ClientJsonRpcMessage, ClientNotification, JsonRpcMessage, RequestId, ServerJsonRpcMessage,
};
use rmcp::service::{QuitReason, ServerInitializeError};
use rmcp::transport::Transport;
use rmcp::{ErrorData, RoleServer, ServiceExt as _};
use serde::Deserialize as _;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Stdin, Stdout};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use crate::error::Error;
use crate::handler::Handler;
use crate::message::{Frame, Item, LISTEN, Message, Received, refusal};

/// How long a server that stops waits for the calls in flight, and for a client that does not read.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);

#[allow(clippy::disallowed_methods, reason = "no simulation runs this server")]
pub(crate) async fn serve(
    handler: Handler,
    shutdown: impl Future<Output = ()>,
) -> Result<(), Error> {
    let (input, output) = rmcp::transport::stdio();
    let (to_service, incoming) = unbounded_channel();
    let (outgoing, from_service) = unbounded_channel();
    let (to_client, lines) = unbounded_channel();
    let (stop, stopped) = oneshot::channel();
    let exchange = Exchange {
        to_service: Some(to_service),
        to_client,
        open: HashMap::new(),
        batches: HashMap::new(),
        frames: 0,
        has_begun: false,
    };
    let serving = futures::future::join3(
        Box::pin(run(handler, Channels { incoming, outgoing }, stopped)),
        exchange.relay(input, from_service),
        write(lines, output),
    );
    let overdue = async move {
        shutdown.await;
        drop(stop);
        tokio::time::sleep(SHUTDOWN_GRACE).await;
    };
    tokio::select! {
        (ended, (), ()) = serving => ended,
        () = overdue => Ok(()),
    }
}

async fn run(
    handler: Handler,
    channels: Channels,
    mut stopped: oneshot::Receiver<()>,
) -> Result<(), Error> {
    let started = tokio::select! {
        started = Box::pin(handler.serve(channels)) => started,
        _ = &mut stopped => return Ok(()),
    };
    let service = match started {
        Ok(service) => service,
        Err(ServerInitializeError::ConnectionClosed(_)) => return Ok(()),
        Err(error) => {
            let message = format!("the client on standard input did not start MCP: {error}");
            return Err(Error::Transport(message));
        }
    };
    let stop = service.cancellation_token();
    let mut waiting = Box::pin(service.waiting());
    let ended = tokio::select! {
        ended = &mut waiting => ended,
        _ = stopped => {
            // The service still answers the calls in flight, for a limited time.
            stop.cancel();
            waiting.await
        }
    };
    match ended {
        Err(error) | Ok(QuitReason::JoinError(error)) => Err(Error::Transport(error.to_string())),
        Ok(_) => Ok(()),
    }
}

/// It is apart from reading, because a client may write all its requests before it reads.
async fn write(mut lines: UnboundedReceiver<Value>, mut output: Stdout) {
    while let Some(message) = lines.recv().await {
        let line = format!("{message}\n");
        if output.write_all(line.as_bytes()).await.is_err() || output.flush().await.is_err() {
            return;
        }
    }
}

/// Adds the rest of a line to `frame`, and says whether the input goes on. It is cancel safe.
async fn read_line(input: &mut BufReader<Stdin>, frame: &mut Frame) -> bool {
    loop {
        let bytes = input.fill_buf().await.unwrap_or_default();
        if bytes.is_empty() {
            return false;
        }
        let end = bytes.iter().position(|byte| *byte == b'\n');
        let length = end.unwrap_or(bytes.len());
        frame.push(&bytes[..length]);
        input.consume(length + usize::from(end.is_some()));
        if end.is_some() {
            return true;
        }
    }
}

/// rmcp's side of the transport.
struct Channels {
    incoming: UnboundedReceiver<ClientJsonRpcMessage>,
    outgoing: UnboundedSender<Value>,
}

impl Transport<RoleServer> for Channels {
    type Error = serde_json::Error;

    fn send(
        &mut self,
        message: ServerJsonRpcMessage,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send + 'static {
        let sent = serde_json::to_value(message).map(|json| drop(self.outgoing.send(json)));
        std::future::ready(sent)
    }

    async fn receive(&mut self) -> Option<ClientJsonRpcMessage> {
        self.incoming.recv().await
    }

    async fn close(&mut self) -> Result<(), Self::Error> {
        Ok(())
    }
}

/// A request that the service has not answered.
struct Open {
    /// The number of its frame, if that is a batch.
    batch: Option<u64>,
    is_subscription: bool,
}

struct Batch {
    answers: Vec<Value>,
    missing: usize,
}

/// A send fails only if the service or the client is gone.
struct Exchange {
    /// Dropping it tells the service that the input has ended.
    to_service: Option<UnboundedSender<ClientJsonRpcMessage>>,
    to_client: UnboundedSender<Value>,
    open: HashMap<RequestId, Open>,
    batches: HashMap<u64, Batch>,
    frames: u64,
    /// Whether the client has sent `initialize`, or the metadata that replaces it.
    has_begun: bool,
}

impl Exchange {
    /// Ends with the service.
    async fn relay(mut self, input: Stdin, mut from_service: UnboundedReceiver<Value>) {
        let (mut input, mut frame, mut has_input) = (BufReader::new(input), Frame::default(), true);
        loop {
            tokio::select! {
                goes_on = read_line(&mut input, &mut frame), if has_input => {
                    has_input = goes_on;
                    let line = std::mem::take(&mut frame);
                    if !line.is_blank() {
                        self.receive(line.finish());
                    }
                }
                message = from_service.recv() => match message {
                    Some(message) => self.pass_on(message),
                    None => break,
                },
            }
            if !has_input && self.open.values().all(|open| open.is_subscription) {
                self.to_service = None;
            }
        }
        let cause = "the server stopped before the call ended; it is safe to repeat the call";
        let error = ErrorData::internal_error(cause, None);
        for (id, open) in std::mem::take(&mut self.open) {
            self.settle(open.batch, Some(refusal(&id.into_json_value(), &error)));
        }
    }

    fn receive(&mut self, received: Received) {
        self.frames += 1;
        let batch = received.is_batch.then_some(self.frames);
        if received.is_batch && !received.items.is_empty() {
            let (answers, missing) = (Vec::new(), received.items.len());
            self.batches.insert(self.frames, Batch { answers, missing });
        }
        for item in received.items {
            match item {
                Item::Message(message) => self.forward(*message, batch),
                Item::Refusal(answer) => self.settle(batch, Some(answer)),
            }
        }
    }

    fn forward(&mut self, Message { json, parsed }: Message, batch: Option<u64>) {
        match &parsed {
            JsonRpcMessage::Request(request) => {
                if let Err(cause) = self.admit(&request.id, &json) {
                    let error = ErrorData::invalid_request(cause, None);
                    return self.settle(batch, Some(refusal(&json["id"], &error)));
                }
                let open = Open {
                    batch,
                    is_subscription: json["method"] == LISTEN,
                };
                self.open.insert(request.id.clone(), open);
            }
            other => {
                // The service does not answer a request that is cancelled.
                if let Some(open) = cancelled(other).and_then(|id| self.open.remove(id)) {
                    self.settle(open.batch, None);
                }
                self.settle(batch, None);
            }
        }
        if let Some(service) = &self.to_service {
            drop(service.send(parsed));
        }
    }

    fn admit(&mut self, id: &RequestId, request: &Value) -> Result<(), &'static str> {
        let method = &request["method"];
        self.has_begun |= *method == "initialize" || request["params"].get("_meta").is_some();
        if self.open.contains_key(id) {
            Err("a request with this id is still running; give each request its own id")
        } else if !self.has_begun && *method != "ping" {
            Err("send initialize first, or the params._meta of protocol 2026-07-28")
        } else {
            Ok(())
        }
    }

    fn pass_on(&mut self, message: Value) {
        let id = RequestId::deserialize(&message["id"]).ok();
        let open = id.and_then(|id| self.open.remove(&id));
        self.settle(open.and_then(|open| open.batch), Some(message));
    }

    /// Sends the answer to one message, if it has any. The last of a batch sends all of them.
    fn settle(&mut self, batch: Option<u64>, mut answer: Option<Value>) {
        if let Some(number) = batch
            && let Some(mut batch) = self.batches.remove(&number)
        {
            batch.answers.extend(answer.take());
            batch.missing -= 1;
            if batch.missing > 0 {
                self.batches.insert(number, batch);
            } else if !batch.answers.is_empty() {
                answer = Some(Value::Array(batch.answers));
            }
        }
        if let Some(answer) = answer {
            drop(self.to_client.send(answer));
        }
    }
}

fn cancelled(message: &ClientJsonRpcMessage) -> Option<&RequestId> {
    let JsonRpcMessage::Notification(message) = message else {
        return None;
    };
    match &message.notification {
        ClientNotification::CancelledNotification(it) => it.params.request_id.as_ref(),
        _ => None,
    }
}
