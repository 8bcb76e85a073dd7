//! Work that a statement sends to the node that keeps its snapshots (ADR 0065). The server defines the work; routing
//! only carries its bytes.

use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::refusal::Refusal;
use super::wire::{Ask, Codec};

/// It may name any snapshots of the node that gets it.
#[derive(Clone)]
pub struct NodeTask(pub Bytes);

/// Does a task within the given time. Dropping the future cancels the task.
pub type TaskServer =
    Box<dyn Fn(Bytes, Duration) -> BoxFuture<'static, Result<Bytes, Refusal>> + Send + Sync>;

/// Passes bytes on without copying them.
pub struct Verbatim;

impl Codec<NodeTask> for Verbatim {
    fn encode(value: &NodeTask) -> Bytes {
        value.0.clone()
    }

    fn decode(bytes: Bytes) -> Option<NodeTask> {
        Some(NodeTask(bytes))
    }
}

impl Ask for NodeTask {
    const NAME: &'static str = "node-task";
    type Partial = Self;
    type Codec = Verbatim;
}
