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
/// A group is also busy once entries have followed so many notices in a row within [`WAIT`].
const STEADY_NOTICES: usize = 4;
/// A wait in vain may have delayed a writer that reads from this follower. It is worth so many spared notices.
const WORTHWHILE_NOTICES: usize = 8;
/// After fewer, so many notices pass before the next streak begins.
const PAUSE_NOTICES: usize = 64;

type Request = AppendEntriesRequest<Types>;

/// Predicts from the messages to one follower whether entries will soon follow a notice.
#[derive(Default)]
struct Forecast {
    /// Entries in the last message.
    entries: usize,
    /// When the first notice after the last entries was ready.
    noticed_at: Option<Duration>,
    /// Consecutive notices that entries followed within [`WAIT`].
    streak: usize,
    /// Notices that still have to pass before a streak can begin.
    pause: usize,
}

impl Forecast {
    /// Records a notice, and returns whether it should wait.
    fn on_notice(&mut self, now: Duration) -> bool {
        self.noticed_at.get_or_insert(now);
        self.pause = self.pause.saturating_sub(1);
        let entries = std::mem::take(&mut self.entries);
        entries >= BUSY_ENTRIES.get() || (entries > 0 && self.streak >= STEADY_NOTICES)
    }

    fn on_entries(&mut self, entries: usize, now: Duration) {
        self.entries = entries;
        if let Some(noticed_at) = self.noticed_at.take() {
            let counts = self.pause == 0 && now <= noticed_at + WAIT;
            self.streak = if counts { self.streak + 1 } else { 0 };
        }
    }

    fn on_timeout(&mut self) {
        if (STEADY_NOTICES..STEADY_NOTICES + WORTHWHILE_NOTICES).contains(&self.streak) {
            self.pause = PAUSE_NOTICES;
        }
        (self.streak, self.noticed_at) = (0, None);
    }
}

/// The same requests without the notices that the next one makes needless.
pub fn spare(
    requests: impl Stream<Item = Request> + Send + Unpin + 'static,
    clock: Arc<dyn Clock>,
) -> BoxStream<'static, Request> {
    let first = (requests.fuse(), clock, Forecast::default());
    let spared = stream::unfold(first, |(mut requests, clock, mut forecast)| async move {
        let mut request = requests.next().await?;
        let now = clock.monotonic();
        if request.entries.is_empty() && forecast.on_notice(now) {
            tokio::select! {
                biased;
                Some(next) = requests.next() => {
                    assert!(next.prev_log_id == request.prev_log_id, "a stream of entries has a gap");
                    metrics::counter!("engram_commit_notices_spared_total").increment(1);
                    request = next;
                }
                () = clock.sleep(WAIT) => forecast.on_timeout(),
            }
        }
        if !request.entries.is_empty() {
            forecast.on_entries(request.entries.len(), now);
        }
        Some((request, (requests, clock, forecast)))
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

    #[test]
    fn a_steady_writer_costs_only_its_first_notices_and_its_last() {
        let expected = [[1, 0].repeat(STEADY_NOTICES), vec![1; 20], vec![0]].concat();
        assert_eq!(sent(&[1, 0].repeat(STEADY_NOTICES + 20)), expected);
    }

    /// How many notices wait when a client makes 100 writes, and awaits each at the follower.
    fn delayed(gap: Duration) -> usize {
        let (mut forecast, mut delayed) = (Forecast::default(), 0);
        for write in 0..100_u32 {
            forecast.on_entries(1, gap * write);
            if forecast.on_notice(gap * write) {
                forecast.on_timeout();
                delayed += 1;
            }
        }
        delayed
    }

    #[test]
    fn a_writer_that_reads_from_the_follower_is_seldom_delayed() {
        assert_eq!(delayed(WAIT / 2), 2);
        assert_eq!(delayed(WAIT * 2), 0);
    }
}
