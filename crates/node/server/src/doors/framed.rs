//! `Cypher/Query` in plain frames on the client port, for clients whose gRPC library costs more than a short statement
//! (ADR 0063). Each statement is authenticated, authorized, admitted and observed as over gRPC.
//!
//! ```text
//! client   PREFACE | length u16 | value of the header `authorization`, or nothing
//! node     PREFACE
//! client   timeout in ms u32 | length u32 | QueryRequest      one at a time
//! node     kind u8 | length u32 | message
//! ```
//!
//! Integers are big-endian. A client cancels its statement by closing the connection.

use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use engram_api::base::access::{Principal, rules};
use engram_api::base::status::request_timed_out;
use engram_cluster::telemetry::Observation;
use engram_cluster::transport::Incoming;
use engram_cluster::transport::connections::Connection;
use engram_proto::v1;
use engram_query::QueryReply;
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderValue};
use prost::Message;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use crate::services::Services;

/// Neither HTTP nor TLS begins with its first byte. The empty line makes an HTTP server refuse it at once.
pub(crate) const PREFACE: [u8; 12] = *b"\xe5ngram/1\r\n\r\n";
const PATH: &str = "/engram.v1.Cypher/Query";

/// A statement with its parameters on a framed connection, in bytes. Clients send a larger one over gRPC.
const FRAMED_REQUEST_BYTES_MAX: u32 = 1 << 20;
/// The credentials of a framed connection, in bytes.
const FRAMED_CREDENTIALS_BYTES_MAX: u16 = 16 << 10;
const REPLY_HEAD_BYTES: usize = 5;
const WORKING_PERIOD: Duration = Duration::from_secs(5);
/// How much later than the node's timeout a statement is dropped, so that its own answer comes first.
const GRACE: Duration = Duration::from_millis(500);

/// What a frame of the node holds.
#[derive(Clone, Copy)]
enum Kind {
    /// A `QueryResponse`.
    Response = 0,
    /// A `CallFailure`, whose details are a `google.rpc.Status`.
    Failure = 1,
    /// Nothing. It lets the client tell a long statement from a lost node.
    Working = 2,
    /// Nothing. No statement was started since the last answer, and none will be.
    Closing = 3,
}

/// One framed connection.
pub(crate) struct FramedDoor {
    services: Arc<Services>,
    /// The node's limit for a request.
    timeout: Duration,
    connection: Connection,
    remote: Option<SocketAddr>,
    headers: HeaderMap,
}

type Socket = BufReader<Incoming>;

impl FramedDoor {
    /// Serves a connection until it ends or is closing, or until `accepting` is cancelled.
    pub async fn serve(
        (services, timeout): (Arc<Services>, Duration),
        incoming: Incoming,
        connection: Connection,
        accepting: CancellationToken,
    ) -> io::Result<()> {
        let closing = connection.closing().clone();
        let mut ending = pin!(closing.run_until_cancelled(accepting.cancelled()));
        let (remote, mut socket) = (incoming.remote(), BufReader::new(incoming));
        let headers = tokio::select! {
            biased;
            _ = &mut ending => return Ok(()),
            headers = greet(&mut socket) => headers?,
        };
        let door = Self {
            services,
            timeout,
            connection,
            remote,
            headers,
        };
        loop {
            let head =
                async { io::Result::Ok((socket.read_u32().await?, socket.read_u32().await?)) };
            let (millis, length) = tokio::select! {
                biased;
                _ = &mut ending => break,
                head = head => head?,
            };
            let wait = Duration::from_millis(millis.into()).min(timeout);
            door.exchange(&mut socket, wait, length).await?;
        }
        door.send(&mut socket, &frame(Kind::Closing, &())).await
    }

    /// Reads a request of `length` bytes, and answers it.
    async fn exchange(&self, socket: &mut Socket, wait: Duration, length: u32) -> io::Result<()> {
        if length > FRAMED_REQUEST_BYTES_MAX {
            let why = format!(
                "the request has {length} bytes; send one of more than {FRAMED_REQUEST_BYTES_MAX} over gRPC"
            );
            return self
                .refuse(socket, length, &Status::out_of_range(why))
                .await;
        }
        let caller = (self.services.base).authenticate(PATH, &self.headers, self.remote);
        let caller = match caller.await {
            Ok(caller) => caller,
            Err(status) => return self.refuse(socket, length, &status).await,
        };
        let _in_use = self.connection.call();
        let mut request = vec![0; length as usize];
        self.in_time(socket.read_exact(&mut request)).await?;

        let mut observation = self
            .services
            .base
            .telemetry()
            .observe_client(&PATH[1..], None);
        let reply = {
            let work = pin!(self.query(&request, wait, &caller));
            let work = Observation::scope(observation.as_ref(), work);
            self.attend(socket, work).await?
        };
        let (bytes, code, memory) = match reply {
            Ok(QueryReply { message, memory }) => {
                (frame(Kind::Response, &message), Code::Ok, memory)
            }
            Err(status) => (failure(&status), status.code(), None),
        };
        if let Some(memory) = &memory {
            memory.shrink(bytes.len());
        }
        if let Some(observation) = &mut observation {
            observation.call.request_bytes.add(request.len());
            observation.call.reply_bytes.add(bytes.len());
            observation.status = code;
        }
        self.send(socket, &bytes).await
    }

    async fn query(
        &self,
        request: &[u8],
        wait: Duration,
        caller: &Principal,
    ) -> Result<QueryReply, Status> {
        let mut request = v1::QueryRequest::decode(request)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let (rooms, need) = (&self.services, rules::query(&request));
        let operation = (need.operation, need.scope);
        let receipt = rooms.base.authorize(caller, need).await?;
        let call = rooms
            .base
            .begin_authorized(operation, receipt, Some(wait))?;
        let call = call.enter(&mut request)?;
        let result = Box::pin(rooms.query.query(request, None, call.deadlines(), caller)).await;
        call.end(result)
    }

    /// Waits for a statement. Fails when the client has left, or sends before it has its answer.
    async fn attend(
        &self,
        socket: &mut Socket,
        work: impl Future<Output = Result<QueryReply, Status>>,
    ) -> io::Result<Result<QueryReply, Status>> {
        let (mut work, clock) = (pin!(work), &self.services.base.seams().clock);
        let mut left = self.timeout.saturating_add(GRACE);
        while !left.is_zero() {
            tokio::select! {
                biased;
                reply = &mut work => return Ok(reply),
                _ = socket.fill_buf() => return Err(io::ErrorKind::ConnectionAborted.into()),
                () = clock.sleep(left.min(WORKING_PERIOD)) => {}
            }
            left = left.saturating_sub(WORKING_PERIOD);
            self.send(socket, &frame(Kind::Working, &())).await?;
        }
        Ok(Err(request_timed_out(self.timeout)))
    }

    /// Skips a request. It takes no memory, and does not keep its connection from being evicted.
    async fn refuse(&self, socket: &mut Socket, length: u32, status: &Status) -> io::Result<()> {
        let _in_use = self.connection.stream();
        let (mut request, mut sink) = ((&mut *socket).take(length.into()), tokio::io::sink());
        self.in_time(tokio::io::copy_buf(&mut request, &mut sink))
            .await?;
        self.send(socket, &failure(status)).await
    }

    async fn send(&self, socket: &mut Socket, bytes: &[u8]) -> io::Result<()> {
        self.in_time(write(socket, bytes)).await
    }

    async fn in_time<T>(&self, transfer: impl Future<Output = io::Result<T>>) -> io::Result<T> {
        let done = self.services.base.seams().timeout(self.timeout, transfer);
        done.await.map_err(|_| io::ErrorKind::TimedOut)?
    }
}

/// Exchanges the prefaces, and returns the client's credentials as headers.
async fn greet(socket: &mut Socket) -> io::Result<HeaderMap> {
    let mut preface = [0; PREFACE.len()];
    socket.read_exact(&mut preface).await?;
    let length = socket.read_u16().await?;
    if preface != PREFACE || length > FRAMED_CREDENTIALS_BYTES_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let (mut credentials, mut headers) = (vec![0; length.into()], HeaderMap::new());
    socket.read_exact(&mut credentials).await?;
    if length > 0 {
        let value = HeaderValue::from_bytes(&credentials).map_err(io::Error::other)?;
        headers.insert(AUTHORIZATION, value);
    }
    write(socket, &PREFACE).await?;
    Ok(headers)
}

async fn write(socket: &mut Socket, bytes: &[u8]) -> io::Result<()> {
    socket.write_all(bytes).await?;
    socket.flush().await
}

fn frame(kind: Kind, message: &impl Message) -> Vec<u8> {
    let length = message.encoded_len();
    let mut bytes = Vec::with_capacity(REPLY_HEAD_BYTES + length);
    bytes.push(kind as u8);
    bytes.extend_from_slice(&(length as u32).to_be_bytes());
    message.encode_raw(&mut bytes);
    bytes
}

fn failure(status: &Status) -> Vec<u8> {
    let failure = v1::CallFailure {
        code: status.code().into(),
        message: status.message().to_owned(),
        details: status.details().to_vec().into(),
    };
    frame(Kind::Failure, &failure)
}
