//! A call that its client has given up ends at its node, also on a shared stream (ADR 0016). A removal that
//! went on would take what has come since, but only by a rare coincidence; so `run` gives up a read that
//! cannot end, when all is well and nobody else asks. What would break it: a call in a task of its own.

use std::time::Duration;

use engram_client::types::{Consistency, GetRequest, PartitionPosition, SessionToken};
use engram_core::types::PartitionId;

/// How long the client says that it waits, and how long it does.
pub const DEADLINE: Duration = Duration::from_secs(30);
pub const AFTER: Duration = Duration::from_millis(400);
/// Many times what word of it takes.
const HEARD_WITHIN: Duration = Duration::from_secs(10);

/// A read of a session that no replica will ever catch up with.
#[must_use]
pub fn endless_read(partitions: &[PartitionId]) -> GetRequest {
    let positions = partitions.iter().map(|partition| PartitionPosition {
        partition: partition.0,
        sequence: u64::from(u32::MAX),
        ..PartitionPosition::default()
    });
    GetRequest {
        ids: vec!["never".to_owned()],
        consistency: Consistency::Session.into(),
        token: Some(SessionToken {
            positions: positions.collect(),
        }),
        ..GetRequest::default()
    }
}

/// Whether the read has ended, by the calls under way `before` it and `now`, so long `since` it was given up.
///
/// # Errors
/// When it should have.
pub fn has_ended(before: usize, now: usize, since: Duration) -> Result<bool, String> {
    if now > before && since > HEARD_WITHIN {
        return Err(format!("a call goes on {since:?} after it was given up"));
    }
    Ok(now <= before)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_that_goes_on_is_found() {
        assert_eq!(has_ended(1, 2, AFTER), Ok(false));
        assert_eq!(has_ended(1, 1, DEADLINE), Ok(true));
        assert!(has_ended(1, 2, DEADLINE).is_err());
    }
}
