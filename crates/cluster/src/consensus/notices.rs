//! Notices of the commit index travel with entries while a group is busy (ADR 0016).
//!
//! Raft tells a follower of each commit at once, in a message without entries if it has none. In a busy group the
//! next entries come a moment later: they would wait for that round trip, and they say the same. Called by
//! [`super::network`] for what is replicated to one follower.
//!
//! What must hold: a message is left out only for the next one, which goes on at the same entry. Answers are
//! cumulative, so the answer to that one is the answer to both. Heartbeats and proofs of leadership never wait:
//! each is a stream of its own. Metric: `engram_commit_notices_spared_total`.

use std::sync::Arc;
use std::time::Duration;

use engram_core::planted;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt as _};
use openraft::raft::AppendEntriesRequest;

use super::runtime::Types;
use crate::seams::Clock;

/// So many entries in one message tell that more are about to come.
const BUSY_ENTRIES: planted::Limit = planted::limit(3, 2);
/// How long a notice waits for them: so much later a follower may show a write.
const WAIT: Duration = Duration::from_millis(3);

type Request = AppendEntriesRequest<Types>;

/// The same requests without the notices that the next one makes needless.
pub fn spare(
    requests: impl Stream<Item = Request> + Send + Unpin + 'static,
    clock: Arc<dyn Clock>,
) -> BoxStream<'static, Request> {
    let first = (requests.fuse(), clock, false);
    let spared = stream::unfold(first, |(mut requests, clock, is_busy)| async move {
        let mut request = requests.next().await?;
        if is_busy && request.entries.is_empty() {
            tokio::select! {
                biased;
                Some(next) = requests.next() => {
                    assert!(next.prev_log_id == request.prev_log_id, "a stream of entries has a gap");
                    metrics::counter!("engram_commit_notices_spared_total").increment(1);
                    request = next;
                }
                () = clock.sleep(WAIT) => {}
            }
        }
        let is_busy = request.entries.len() >= BUSY_ENTRIES.get();
        Some((request, (requests, clock, is_busy)))
    });
    spared.boxed()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::consensus::codec::LogIdRecord;
    use crate::consensus::runtime::{Entry, Payload, Vote};

    /// Every wait is over at once.
    struct Hasty;

    #[async_trait::async_trait]
    impl Clock for Hasty {
        fn wall_millis(&self) -> u64 {
            0
        }

        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }

        async fn sleep(&self, _: Duration) {}
    }

    /// Entries in each message that is sent, of messages with so many after which no more come for now.
    fn sent(counts: &[usize]) -> Vec<usize> {
        let id = |index| LogIdRecord { term: 1, index }.into();
        let mut end = 0;
        let requests = counts.iter().map(|count| {
            let previous = end;
            end += *count as u64;
            let entry = |index| Entry {
                log_id: id(index),
                payload: Payload::Blank,
            };
            Request {
                vote: Vote::new_committed(1, 1),
                prev_log_id: Some(id(previous)),
                entries: (previous + 1..=end).map(entry).collect(),
                leader_commit: Some(id(previous)),
            }
        });
        let requests = stream::iter(requests.collect::<Vec<_>>()).chain(stream::pending());
        let mut spared = spare(requests, Arc::new(Hasty));
        let ready = std::iter::from_fn(|| spared.next().now_or_never().flatten());
        ready.map(|request| request.entries.len()).collect()
    }

    #[test]
    fn a_notice_is_left_out_only_in_a_busy_group_and_for_what_follows_it() {
        let many = BUSY_ENTRIES.get();
        assert_eq!(sent(&[many, 0, many, 0, 1]), [many, many, 1]);
        assert_eq!(sent(&[many, 1, many]), [many, 1, many]);
        assert_eq!(sent(&[many, 0]), [many, 0], "nothing follows");
        assert_eq!(sent(&[0, many - 1, 0, 1]), [0, many - 1, 0, 1]);
    }
}
