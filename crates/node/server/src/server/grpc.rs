//! The two gRPC servers: the client port, which also serves HTTP/JSON and framed statements, and the peer port.
//!
//! Each connection is served by a clone of its port's tonic server: tonic sends GOAWAY only to all connections of
//! a server at once, and idle ones have to be closed one by one. TLS lies below these servers, in the listeners.

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engram_cluster::config::Config;
use engram_cluster::seams::{BoxFuture, Listener as _, Seams};
use engram_cluster::telemetry::Observed;
use engram_cluster::transport::connections::{ACCEPT_PAUSE, Connection, Gate};
use engram_cluster::transport::{
    CALLS_PREFACE, CallService, DETOUR_PREFACE, HTTP2_FRAME_BYTES, Incoming, Peers,
};
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::Status;
use tonic::body::Body;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected as _;
use tower::util::{BoxCloneSyncService, MapResponse};
use tower::{Layer as _, Service};

use super::timeout;
use super::together::Pieces;
use super::tracked::Tracked;
use super::unsent::count_until_sent;
use crate::doors::framed::{FramedDoor, PREFACE};
use crate::doors::grpc::guard;
#[cfg(feature = "rocksdb")]
use crate::doors::http::HttpDoor;
use crate::security::PeerGuard;
use crate::services::Services;

/// An idle client connection is probed after this, and closed when it does not answer in as much.
const KEEP_ALIVE: Duration = Duration::from_secs(30);
/// Largest list of headers that is read, in bytes.
const HEADER_BYTES_MAX: u32 = 16 << 10;
/// Bytes of one request stream that may wait to be read: of imports, and of snapshots and logs.
const CLIENT_STREAM_WINDOW_BYTES: u32 = 1 << 20;
const PEER_STREAM_WINDOW_BYTES: u32 = 8 << 20;
/// Streams of a connection that may stand still for a while before they hold up its other calls.
const STREAMS_UNREAD_MAX: u32 = 16;
/// Streams that another node may have open at once on one connection.
const PEER_STREAMS_MAX: u32 = 16_384;

/// When a server stops.
#[derive(Clone, Default)]
pub struct Stops {
    /// No new requests; those in flight go on.
    pub accepting: CancellationToken,
    /// Requests in flight are given up and connections cut.
    pub serving: CancellationToken,
}

/// What serves until `stops`; it is to be spawned.
pub fn client_port(
    seams: &Seams,
    gate: Gate,
    routes: Observed<Routes>,
    services: &Arc<Services>,
    config: &Config,
    stops: &Stops,
) -> impl Future<Output = ()> + Send + use<> {
    let limits = config.limits;
    let server = Server::builder()
        .accept_http1(cfg!(feature = "rocksdb"))
        .initial_stream_window_size(Some(CLIENT_STREAM_WINDOW_BYTES))
        .initial_connection_window_size(Some(CLIENT_STREAM_WINDOW_BYTES * STREAMS_UNREAD_MAX))
        .max_concurrent_streams(limits.requests_per_connection_max)
        .concurrency_limit_per_connection(limits.requests_per_connection_max as usize)
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
        .http2_max_header_list_size(HEADER_BYTES_MAX);
    let span = tracing::Span::current();
    let server = server.trace_fn(
        move |request| tracing::debug_span!(parent: &span, "request", path = request.uri().path()),
    );
    let service = guarded(seams, routes, services, config);
    #[cfg(feature = "rocksdb")]
    let service = HttpDoor::new(service, seams, services, config, gate.local_addr().ok());
    let service = MapResponse::new(service, |it| count_until_sent(it).map(Pieces::of));
    let door = (services.clone(), limits.request_timeout);
    let framed = move |incoming, connection, accepting| {
        FramedDoor::serve(door.clone(), incoming, connection, accepting)
    };
    let serve_one = or_framed(one_by_one(server, service), PREFACE[0], framed);
    serve(seams.clone(), gate, serve_one, stops.clone())
}

/// Gives the connections that begin with `first_byte` to `framed`, and all others to `http`.
fn or_framed<F>(
    http: ServeOne,
    first_byte: u8,
    framed: impl Fn(Incoming, Connection, CancellationToken) -> F + Send + Sync + 'static,
) -> ServeOne
where
    F: Future<Output = std::io::Result<()>> + Send + 'static,
{
    let (http, framed) = (Arc::new(Mutex::new(http)), Arc::new(framed));
    Box::new(move |incoming, connection, accepting| {
        let (http, framed) = (Arc::clone(&http), Arc::clone(&framed));
        Box::pin(async move {
            let ends = incoming.connect_info();
            // Later reads bypass so small a buffer.
            let mut socket = BufReader::with_capacity(1, incoming);
            let first = accepting.run_until_cancelled(socket.fill_buf()).await;
            let (Some(Ok(&[first])), Some(remote)) = (first, ends.remote_addr) else {
                return Ok(());
            };
            let incoming = Incoming::new(Box::new(socket), ends.local_addr, remote);
            if first != first_byte {
                let served = http.lock()(incoming, connection, accepting);
                return served.await;
            }
            if let Err(error) = Box::pin(framed(incoming, connection, accepting)).await {
                tracing::debug!(%remote, %error, "a framed connection has ended");
            }
            Ok(())
        })
    })
}

/// The services behind the authentication and the timeout of the client port.
fn guarded(
    seams: &Seams,
    routes: Observed<Routes>,
    services: &Arc<Services>,
    config: &Config,
) -> BoxCloneSyncService<http::Request<Body>, http::Response<Body>, Infallible> {
    let (seams, services) = (seams.clone(), services.clone());
    let limit = config.limits.request_timeout;
    BoxCloneSyncService::new(tower::service_fn(move |request: http::Request<Body>| {
        let (seams, routes, services) = (seams.clone(), routes.clone(), services.clone());
        let call = move |request| guard::call(routes, services, request);
        async move { Ok(timeout::within(&seams, limit, request, call).await) }
    }))
}

/// As [`client_port`], for the port on which nodes of `cluster` talk to each other. A `member` also serves their
/// short calls in frames, and their detours.
pub fn peer_port<S>(
    seams: &Seams,
    gate: Gate,
    (routes, member): (S, Option<(CallService, Peers)>),
    cluster: [u8; 16],
    stops: &Stops,
) -> impl Future<Output = ()> + Send + use<S>
where
    S: Service<http::Request<Body>, Response = http::Response<Body>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
{
    let server = Server::builder()
        .initial_stream_window_size(Some(PEER_STREAM_WINDOW_BYTES))
        .initial_connection_window_size(Some(PEER_STREAM_WINDOW_BYTES * STREAMS_UNREAD_MAX))
        .max_frame_size(HTTP2_FRAME_BYTES)
        .max_concurrent_streams(PEER_STREAMS_MAX)
        // Peers give calls up all the time, and those that waited out a break come at once: that is no
        // attack.
        .http2_max_pending_accept_reset_streams(Some(PEER_STREAMS_MAX as usize))
        .http2_keepalive_interval(Some(KEEP_ALIVE))
        .http2_keepalive_timeout(Some(KEEP_ALIVE))
        .http2_max_header_list_size(HEADER_BYTES_MAX);
    let span = tracing::Span::current();
    let server = server.trace_fn(move |request| {
        tracing::debug_span!(parent: &span, "peer_request", path = request.uri().path())
    });
    let service = PeerGuard::new(cluster).layer(routes);
    let mut serve_one = one_by_one(server, service);
    if let Some((calls, peers)) = member {
        let framed =
            move |incoming, connection, _| calls.serve_frames(incoming, Some(connection), cluster);
        serve_one = or_framed(serve_one, CALLS_PREFACE[0], framed);
        let detour = move |incoming, connection, _| peers.serve_detour(incoming, connection);
        serve_one = or_framed(serve_one, DETOUR_PREFACE[0], detour);
    }
    serve(seams.clone(), gate, serve_one, stops.clone())
}

type Served = BoxFuture<Result<(), tonic::transport::Error>>;
/// Serves one connection until it ends. It gets GOAWAY when it is closing, or when the token is cancelled.
type ServeOne = Box<dyn Fn(Incoming, Connection, CancellationToken) -> Served + Send>;

fn one_by_one<S, B>(server: Server, service: S) -> ServeOne
where
    S: Service<http::Request<Body>, Response = http::Response<B>, Error = Infallible>,
    S: Clone + Send + 'static,
    S::Future: Send + 'static,
    B: http_body::Body<Data = Bytes, Error = Status> + Send + Unpin + 'static,
{
    Box::new(move |incoming, connection, accepting| {
        let closing = connection.closing().clone();
        let go_away = async move {
            closing.run_until_cancelled(accepting.cancelled()).await;
        };
        let service = Tracked {
            inner: service.clone(),
            connection,
        };
        // tonic shuts down when its stream of connections ends.
        let only = stream::iter([Ok::<_, std::io::Error>(incoming)]).chain(stream::pending());
        Box::pin(
            server
                .clone()
                .serve_with_incoming_shutdown(service, only, go_away),
        )
    })
}

async fn serve(seams: Seams, gate: Gate, serve_one: ServeOne, stops: Stops) {
    let mut gate = gate.cut_on(stops.serving.clone());
    let local = gate.local_addr().ok();
    let (running, mut all_ended) = mpsc::channel::<()>(1);
    while let Some(admitted) = stops.accepting.run_until_cancelled(gate.admit()).await {
        let Ok((socket, remote)) = admitted else {
            seams.clock.sleep(ACCEPT_PAUSE).await;
            continue;
        };
        let connection = socket.connection().clone();
        let incoming = Incoming::new(Box::new(socket), local, remote);
        let served = serve_one(incoming, connection, stops.accepting.clone());
        let running = running.clone();
        seams.spawn("connection", async move {
            if let Err(error) = served.await {
                tracing::error!(%remote, %error, "cannot serve a connection");
            }
            drop(running);
        });
    }
    drop((gate, running));
    if stops
        .serving
        .run_until_cancelled(all_ended.recv())
        .await
        .is_none()
    {
        tracing::debug!(?local, "requests in flight were abandoned");
    }
}
