//! Deadlines in another node's time, so that what it is sent is carried out in time or not at all.
//!
//! A request can lie in a connection for as long as the network is broken, and arrive when its
//! sender has long done something else. So it says until when it is good, in the monotonic time of
//! its receiver, which tells it with every heartbeat. No two clocks are compared and no wall clock is
//! read: what a beat told was true before it arrived, so the receiver's clock is at least that far
//! plus what has passed here since. Only the rates of the clocks must agree, within what a beat is
//! old. A node that has not answered a beat yet is sent no change.

use std::time::Duration;

use engram_core::planted;
use engram_core::types::NodeId;
use engram_proto::peer::Expiry;

/// What forwarding needs of the clocks of other nodes.
pub trait Clocks: Send + Sync {
    /// A moment in the time of `node`, no later than `wait` from now. `None`: nothing is known of
    /// its time.
    fn there(&self, node: NodeId, wait: Duration) -> Option<Expiry>;
    /// How long it is until a moment in this node's own time; zero when it has passed, or was
    /// given by another process here.
    fn left(&self, expiry: &Expiry) -> Duration;
}

/// What the sender of an expired request is told, should it still listen.
pub const TOO_LATE: &str = "the request came after its time";

/// Nothing could keep a change from being carried out too late, so it is not sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it has answered no heartbeat yet")]
pub struct TimeUnknown;

/// The field `expires` of a change whose sender waits for `node` no longer than `wait`.
///
/// # Errors
/// Until that node has answered a heartbeat of this process.
pub fn expiry(
    clocks: &dyn Clocks,
    node: NodeId,
    wait: Duration,
) -> Result<Option<Expiry>, TimeUnknown> {
    let expires = clocks.there(node, wait);
    if expires.is_none() && !planted!("forward-without-expiry") {
        return Err(TimeUnknown);
    }
    Ok(expires)
}

/// What is left of the time of a request that another node sent, at most `wait`: none when it lay in a
/// broken connection until its sender had gone on. Whatever it wants done would come after what was
/// acknowledged since: it must not be begun.
pub fn time_left(clocks: &dyn Clocks, wait: Duration, expires: Option<&Expiry>) -> Duration {
    let Some(expires) = expires else {
        metrics::counter!("engram_forwards_without_expiry_total").increment(1);
        return wait;
    };
    let left = wait.min(clocks.left(expires));
    if left.is_zero() {
        metrics::counter!("engram_forwards_expired_total").increment(1);
        if planted!("late-forward-served") {
            return wait;
        }
    }
    left
}
