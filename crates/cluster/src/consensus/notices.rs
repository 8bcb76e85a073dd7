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
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::runtime::Types;
use crate::seams::Clock;

/// So many entries in one message tell that more are about to come.
const BUSY_ENTRIES: planted::Limit = planted::limit(3, 2);
/// How long a notice waits for them: so much later a follower may show a write.
const WAIT: Duration = Duration::from_millis(3);
/// A group is steady if entries have followed so many of its last eight notices within [`STEADY_WAIT`].
const STEADY_NOTICES: usize = 3;
/// How long the notice of a steady group waits. One client's writes alternate between the groups of a space.
const STEADY_WAIT: Duration = Duration::from_millis(10);
/// A group does not count as steady for so long after a follower's linearizable read.
const READ_REMEMBERED: Duration = Duration::from_millis(250);

type Request = AppendEntriesRequest<Types>;

/// The linearizable reads at a group's followers, as its leader sees them. Each needs the latest notice.
#[derive(Default)]
pub struct FollowerReads {
    expected_until: Mutex<Duration>,
    arrived: Notify,
}

impl FollowerReads {
    /// For the control group: nodes wait for their own cluster map without asking the leader.
    pub fn always_expected() -> Self {
        Self {
            expected_until: Mutex::new(Duration::MAX),
            arrived: Notify::new(),
        }
    }

    pub fn note(&self, now: Duration) {
        let mut until = self.expected_until.lock();
        *until = (now + READ_REMEMBERED).max(*until);
        drop(until);
        self.arrived.notify_waiters();
    }

    fn are_expected(&self, now: Duration) -> bool {
        now < *self.expected_until.lock()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Load {
    Light,
    Steady,
    Busy,
}

/// Predicts from the messages to one follower whether entries will soon follow a notice.
#[derive(Default)]
struct Forecast {
    /// Entries in the last message.
    entries: usize,
    /// When the first notice after the last entries was ready.
    noticed_at: Option<Duration>,
    /// A bit for each of the last notices: whether entries followed it within [`STEADY_WAIT`].
    followed: u8,
}

impl Forecast {
    fn on_notice(&mut self, now: Duration, expects_reads: bool) -> Load {
        self.noticed_at.get_or_insert(now);
        let is_steady = self.followed.count_ones() as usize >= STEADY_NOTICES;
        match std::mem::take(&mut self.entries) {
            1.. if is_steady && !expects_reads => Load::Steady,
            entries if entries >= BUSY_ENTRIES.get() => Load::Busy,
            _ => Load::Light,
        }
    }

    fn on_entries(&mut self, entries: usize, now: Duration) {
        self.entries = entries;
        if let Some(noticed_at) = self.noticed_at.take() {
            self.followed = (self.followed << 1) | u8::from(now < noticed_at + STEADY_WAIT);
        }
    }
}

/// The same requests without the notices that the next one makes needless.
pub fn spare(
    requests: impl Stream<Item = Request> + Send + Unpin + 'static,
    clock: Arc<dyn Clock>,
    reads: Arc<FollowerReads>,
) -> BoxStream<'static, Request> {
    let first = (requests.fuse(), clock, reads, Forecast::default());
    let spared = stream::unfold(first, |state| async move {
        let (mut requests, clock, reads, mut forecast) = state;
        let mut request = requests.next().await?;
        if request.entries.is_empty() {
            // Subscribes first, so that a read is either expected or ends the wait.
            let read = reads.arrived.notified();
            let now = clock.monotonic();
            let load = forecast.on_notice(now, reads.are_expected(now));
            let is_steady = load == Load::Steady;
            if load != Load::Light {
                tokio::select! {
                    biased;
                    Some(next) = requests.next() => {
                        assert!(next.prev_log_id == request.prev_log_id, "a stream of entries has a gap");
                        metrics::counter!("engram_commit_notices_spared_total").increment(1);
                        request = next;
                    }
                    () = read, if is_steady => {}
                    () = clock.sleep(if is_steady { STEADY_WAIT } else { WAIT }) => {}
                }
            }
        }
        if !request.entries.is_empty() {
            forecast.on_entries(request.entries.len(), clock.monotonic());
        }
        Some((request, (requests, clock, reads, forecast)))
    });
    spared.boxed()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;
    use crate::consensus::codec::LogIdRecord;
    use crate::consensus::runtime::{Entry, Payload, Vote};

    /// Every wait is over at once, or none ever is.
    struct Stopped {
        ends_waits: bool,
    }

    #[async_trait::async_trait]
    impl Clock for Stopped {
        fn wall_millis(&self) -> u64 {
            0
        }

        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }

        async fn sleep(&self, _: Duration) {
            if !self.ends_waits {
                std::future::pending::<()>().await;
            }
        }
    }

    /// Entries in each message that is sent, of messages with so many after which no more come for now.
    fn sent(counts: &[usize]) -> Vec<usize> {
        let clock = Arc::new(Stopped { ends_waits: true });
        drain(&mut spare(requests(counts), clock, Arc::default()))
    }

    fn requests(counts: &[usize]) -> BoxStream<'static, Request> {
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
        let requests = stream::iter(requests.collect::<Vec<_>>());
        requests.chain(stream::pending()).boxed()
    }

    fn drain(spared: &mut BoxStream<'static, Request>) -> Vec<usize> {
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

    #[test]
    fn a_read_at_a_follower_never_waits_for_a_steady_writer() {
        let clock: Arc<dyn Clock> = Arc::new(Stopped { ends_waits: false });
        let (counts, reads) = ([1, 0].repeat(20), Arc::new(FollowerReads::default()));
        let mut spared = spare(requests(&counts), Arc::clone(&clock), Arc::clone(&reads));
        assert_eq!(drain(&mut spared).last(), Some(&1));
        reads.note(Duration::ZERO);
        assert_eq!(drain(&mut spared), [0]);
        assert!(!reads.are_expected(READ_REMEMBERED));
        assert_eq!(drain(&mut spare(requests(&counts), clock, reads)), counts);
    }

    #[test]
    fn a_group_stays_steady_through_single_gaps_but_not_for_a_slow_writer() {
        let (mut forecast, mut now) = (Forecast::default(), Duration::ZERO);
        let mut write_after = |gap: Duration| {
            now += gap;
            forecast.on_entries(1, now);
            forecast.on_notice(now, false)
        };
        let slow = [STEADY_WAIT; 8];
        assert_eq!(slow.map(&mut write_after), [Load::Light; 8]);
        let mixed = [WAIT, WAIT, WAIT, STEADY_WAIT, WAIT, STEADY_WAIT];
        assert_eq!(mixed.map(&mut write_after)[2..], [Load::Steady; 4]);
        assert_eq!(slow.map(&mut write_after)[4..], [Load::Light; 4]);
    }
}
