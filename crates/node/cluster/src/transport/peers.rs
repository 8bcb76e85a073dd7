//! Channels to other nodes, one per node, shared by all that talk to it.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use engram_core::types::NodeId;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Endpoint;

use super::connections::Connection;
use super::detour::{self, Abandonable};
use super::stamp::{PeerChannel, Stamp};
use super::{CallStream, Incoming};
use crate::seams::{BoxFuture, Seams, Stream};

/// Greatest message on the peer port, in bytes: an entry of the greatest size and its frame.
pub const MESSAGE_BYTES_MAX: usize = 32 << 20;
/// Size of HTTP/2 frames between nodes. Each takes a system call, and the default is 16 KiB.
pub const HTTP2_FRAME_BYTES: u32 = 256 << 10;
/// A connection attempt is given up after this.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// An idle connection is probed at this interval, and closed when no answer comes in the other.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// Flow control windows: room for one great frame, so that it does not wait for round trips.
const STREAM_WINDOW_BYTES: u32 = 8 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// Calls given up on one connection whose late answers are known for what they are. HTTP/2 takes an
/// answer to any other for a fault of the sender, and by default closes a connection after 1,024 of
/// those, with all calls on it: between nodes that trust each other it does not.
const GIVEN_UP_CALLS_MAX: usize = 1_024;

/// How long a call waits for a majority that is known to be unreachable. Without it, retries would spin.
pub const MAJORITY_WAIT: Duration = Duration::from_millis(500);

/// Whether too many of these voters are unreachable for the rest to be a majority.
pub fn lacks_majority(
    voters: impl ExactSizeIterator<Item = NodeId>,
    is_unreachable: impl Fn(NodeId) -> bool,
) -> bool {
    let all = voters.len();
    all > 0 && 2 * voters.filter(|it| is_unreachable(*it)).count() >= all
}

/// How connections reach a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Way {
    #[default]
    Direct,
    /// This third node passes them on.
    Through(NodeId),
}

/// No address is known for a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no peer address is known for node {0}")]
pub struct UnknownNode(pub NodeId);

pub(super) type Connecting = BoxFuture<io::Result<Box<dyn Stream>>>;

/// All nodes that this one may talk to. Clones share it.
#[derive(Clone)]
pub struct Peers {
    shared: Arc<Shared>,
}

struct Shared {
    seams: Seams,
    local: NodeId,
    cluster: Option<[u8; 16]>,
    stamp: Stamp,
    nodes: Mutex<BTreeMap<NodeId, Peer>>,
}

#[derive(Default)]
struct Peer {
    address: String,
    way: Way,
    is_unreachable: bool,
    /// Ends the connections that were made so far.
    abandon: CancellationToken,
    /// Made when it is first asked for.
    channel: Option<Dialled>,
}

struct Dialled {
    channel: PeerChannel,
    at: Duration,
    /// Opened when it is first asked for, and replaced with the channel.
    calls: Option<CallStream>,
}

impl Peers {
    /// The network seam adds TLS. Requests name `cluster`; a node that is in none yet
    /// can only ask to join one.
    #[must_use]
    pub fn new(seams: Seams, local: NodeId, cluster: Option<[u8; 16]>) -> Self {
        let nodes = Mutex::new(BTreeMap::new());
        Self {
            shared: Arc::new(Shared {
                seams,
                local,
                cluster,
                stamp: Stamp::new(cluster),
                nodes,
            }),
        }
    }

    #[must_use]
    pub fn local(&self) -> NodeId {
        self.shared.local
    }

    /// `address` is `host:port` of the node's peer port. A new address makes a new connection.
    pub fn set_address(&self, node: NodeId, address: String) {
        let mut nodes = self.shared.nodes.lock();
        if nodes.get(&node).is_none_or(|peer| peer.address != address) {
            nodes.insert(
                node,
                Peer {
                    address,
                    ..Peer::default()
                },
            );
        }
    }

    /// As [`Peers::set_address`], but a known address stays, and an empty one says nothing.
    pub(crate) fn suggest_address(&self, node: NodeId, address: &str) {
        if address.is_empty() {
            return;
        }
        let mut nodes = self.shared.nodes.lock();
        nodes.entry(node).or_insert_with(|| Peer {
            address: address.to_owned(),
            ..Peer::default()
        });
    }

    #[must_use]
    pub fn address(&self, node: NodeId) -> Option<String> {
        self.shared
            .nodes
            .lock()
            .get(&node)
            .map(|peer| peer.address.clone())
    }

    /// The shared channel to a node. It connects when it is first used, and again when it broke.
    ///
    /// # Errors
    /// [`UnknownNode`] when no address was set.
    pub fn channel(&self, node: NodeId) -> Result<PeerChannel, UnknownNode> {
        self.with_dialled(node, |dialled| dialled.channel.clone())
    }

    /// The stream for short calls to a node. `None` when no address was set.
    #[must_use]
    pub fn calls(&self, node: NodeId) -> Option<CallStream> {
        let stream = self.with_dialled(node, |Dialled { calls, .. }| {
            let (seams, broken) = (&self.shared.seams, calls.take_if(|it| it.is_broken()));
            let open =
                || CallStream::open(seams, self.connect(node), self.cluster(), broken.as_ref());
            calls.get_or_insert_with(open).clone()
        });
        stream.ok()
    }

    fn with_dialled<T>(
        &self,
        node: NodeId,
        take: impl FnOnce(&mut Dialled) -> T,
    ) -> Result<T, UnknownNode> {
        let mut nodes = self.shared.nodes.lock();
        let peer = nodes.get_mut(&node).ok_or(UnknownNode(node))?;
        let address = &peer.address;
        // The channel is a part of what it would keep alive.
        let weak = Arc::downgrade(&self.shared);
        let connect = move || match weak.upgrade() {
            Some(shared) => Self { shared }.connect(node),
            None => Box::pin(std::future::ready(Err(detour::abandoned()))),
        };
        let dialled = peer.channel.get_or_insert_with(|| Dialled {
            channel: self.channel_over(address, connect),
            at: self.shared.seams.clock.monotonic(),
            calls: None,
        });
        Ok(take(dialled))
    }

    /// A new connection to a node, on the way that it has when the future is first polled.
    fn connect(&self, node: NodeId) -> Connecting {
        let peers = self.clone();
        Box::pin(async move {
            let known = peers.with_peer(node, |it| (it.way, it.abandon.clone()));
            let (way, abandon) = known.ok_or_else(|| io::Error::other(UnknownNode(node)))?;
            let dialled = abandon.run_until_cancelled(peers.dial(node, way)).await;
            let stream = dialled.ok_or_else(detour::abandoned)??;
            let given_up = Box::pin(abandon.cancelled_owned());
            Ok(Box::new(Abandonable { stream, given_up }) as Box<dyn Stream>)
        })
    }

    async fn dial(&self, node: NodeId, way: Way) -> io::Result<Box<dyn Stream>> {
        let first = match way {
            Way::Direct => node,
            Way::Through(third) => third,
        };
        let address = self.address(first);
        let address = address.ok_or_else(|| io::Error::other(UnknownNode(first)))?;
        let mut stream = self.shared.seams.net.connect(&address).await?;
        if first != node {
            detour::greet(&mut *stream, self.cluster(), node).await?;
        }
        Ok(stream)
    }

    fn cluster(&self) -> [u8; 16] {
        self.shared.cluster.unwrap_or_default()
    }

    fn with_peer<T>(&self, node: NodeId, take: impl FnOnce(&mut Peer) -> T) -> Option<T> {
        self.shared.nodes.lock().get_mut(&node).map(take)
    }

    /// Succeeds once the node itself has answered on that way. It has no time limit.
    pub(crate) async fn probe(&self, node: NodeId, way: Way) -> io::Result<()> {
        let mut stream = self.dial(node, way).await?;
        detour::greet(&mut *stream, self.cluster(), node).await
    }

    /// Whether the node answers as 0.4 and earlier do: with HTTP/2, to a greeting that they do not know. It has no time limit.
    pub(crate) async fn runs_old_release(&self, node: NodeId) -> bool {
        let probed = self.probe(node, Way::Direct).await;
        probed.is_err_and(|it| it.kind() == io::ErrorKind::Unsupported)
    }

    /// Serves a connection that begins with [`DETOUR_PREFACE`](super::DETOUR_PREFACE). The listener has checked the
    /// caller's certificate.
    pub fn serve_detour(
        &self,
        mut near: Incoming,
        connection: Connection,
    ) -> BoxFuture<io::Result<()>> {
        let peers = self.clone();
        Box::pin(async move {
            let target = detour::read_greeting(&mut near, peers.cluster()).await?;
            if target == peers.local() {
                return detour::accept(&mut near).await;
            }
            let _in_use = connection.call();
            let (seams, far) = (&peers.shared.seams, peers.dial(target, Way::Direct));
            let far = seams.timeout(CONNECT_TIMEOUT, far).await;
            let far = far.map_err(io::Error::other)??;
            detour::accept(&mut near).await?;
            detour::pass_on(near, far).await
        })
    }

    pub(crate) fn way(&self, node: NodeId) -> Way {
        self.with_peer(node, |it| it.way).unwrap_or_default()
    }

    /// Calls that are under way keep their connections.
    pub(crate) fn set_way(&self, node: NodeId, way: Way) {
        self.with_peer(node, |it| (it.way, it.channel) = (way, None));
    }

    /// Ends the connections to a node, so that the calls on them fail now instead of at their deadlines.
    pub(crate) fn abandon_connections(&self, node: NodeId) {
        self.with_peer(node, |it| {
            it.channel = None;
            std::mem::take(&mut it.abandon).cancel();
        });
    }

    /// Whether the node has answered no heartbeat for seconds, on any way.
    #[must_use]
    pub(crate) fn is_unreachable(&self, node: NodeId) -> bool {
        self.with_peer(node, |it| it.is_unreachable) == Some(true)
    }

    /// Returns whether that is news.
    pub(crate) fn set_unreachable(&self, node: NodeId, is_unreachable: bool) -> bool {
        let replace = |it: &mut Peer| std::mem::replace(&mut it.is_unreachable, is_unreachable);
        self.with_peer(node, replace) == Some(!is_unreachable)
    }

    /// What was asked at `asked_at` has no answer: whoever asks next gets a new connection. A network
    /// that was split leaves connections behind that nobody will ever answer, and does not close
    /// them. Calls that are under way keep theirs.
    pub(crate) fn dial_again(&self, node: NodeId, asked_at: Duration) {
        let mut nodes = self.shared.nodes.lock();
        let Some(peer) = nodes.get_mut(&node) else {
            return;
        };
        if peer.channel.take_if(|it| it.at <= asked_at).is_some() {
            metrics::counter!("engram_peer_redials_total").increment(1);
        }
    }

    /// A channel of its own to `host:port`, for use before node ids are known. A malformed address
    /// fails when the channel is used.
    #[must_use]
    pub(crate) fn channel_to(&self, address: &str) -> PeerChannel {
        let (net, target) = (Arc::clone(&self.shared.seams.net), address.to_owned());
        self.channel_over(address, move || {
            let (net, target) = (Arc::clone(&net), target.clone());
            Box::pin(async move { net.connect(&target).await })
        })
    }

    fn channel_over(
        &self,
        address: &str,
        connect: impl Fn() -> Connecting + Send + 'static,
    ) -> PeerChannel {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .unwrap_or_else(|_| Endpoint::from_static("http://malformed.invalid:1"));
        let endpoint = endpoint
            .connect_timeout(CONNECT_TIMEOUT)
            .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
            .http2_max_concurrent_reset_streams(GIVEN_UP_CALLS_MAX)
            .http2_max_local_error_reset_streams(None)
            .max_frame_size(HTTP2_FRAME_BYTES)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        let channel =
            endpoint.connect_with_connector_lazy(tower::service_fn(move |_: http::Uri| {
                let connecting = connect();
                async move { connecting.await.map(TokioIo::new) }
            }));
        InterceptedService::new(channel, self.shared.stamp.clone())
    }
}
