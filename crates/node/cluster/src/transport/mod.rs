//! How nodes reach each other: one shared HTTP/2 connection per node pair and direction, made
//! through the network seam, with the Raft message streams on it; and a second connection for short calls.
//!
//! [`Peers`] gives channels to whoever speaks gRPC to another node; [`connections`] bounds what the
//! ports accept; [`Links`] and [`RaftService`] carry Raft messages for `consensus` and the heartbeats of
//! `liveness`, in the wire's own types: nothing here knows openraft.

mod calls;
pub(crate) mod clocks;
pub mod connections;
mod detour;
mod incoming;
mod link;
mod pace;
mod peers;
mod service;
mod stamp;

pub(crate) use calls::CallStream;
pub use calls::{CALLS_PREFACE, CallHandler, CallService};
pub use detour::DETOUR_PREFACE;
pub use incoming::{Incoming, incoming};
pub(crate) use link::CallError;
pub use link::{Link, Links};
pub use pace::Pace;
pub use peers::HTTP2_FRAME_BYTES;
pub(crate) use peers::MAJORITY_WAIT;
pub use peers::{MESSAGE_BYTES_MAX, Peers, UnknownNode, Way, lacks_majority};
pub(crate) use service::{Pulse, RaftHandler, RaftService, SnapshotReceiver};
pub use stamp::{CLUSTER_HEADER, PeerChannel, Stamp, cluster_text};

/// Who this node is on a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocalNode {
    pub node: engram_core::types::NodeId,
    pub cluster: [u8; 16],
}

impl LocalNode {
    #[must_use]
    pub(crate) fn hello_to(
        self,
        target: engram_core::types::NodeId,
    ) -> engram_proto::peer::RaftHello {
        let cluster = bytes::Bytes::copy_from_slice(&self.cluster);
        engram_proto::peer::RaftHello {
            from: self.node.0,
            to: target.0,
            cluster,
        }
    }
}
