//! A group's proposals on their way into its log.
//!
//! The first one goes at once. Those that come while it is on its way gather, and then go as one: one
//! write to the log, one message to each follower, one batch when they are applied. So the more there
//! is to do, the less each costs. A busy group also waits briefly for a fuller lot
//! ([`super::batching`]). Called through [`Group::propose`].

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use engram_core::planted;
use engram_core::types::GroupId;
use futures::StreamExt as _;
use openraft::errors::{ClientWriteError, Fatal, ForwardReason, RaftError};
use openraft::raft::WriteOption;
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};

use super::ProposeError;
use super::batching::Load;
use super::group::Group;
use super::runtime::{Command, Types};
use engram_core::limits::COMMAND_BYTES_MAX;

/// Room for an entry's frame around a command of the greatest size, in bytes.
const ENTRY_BYTES_MAX: usize = COMMAND_BYTES_MAX + (1 << 20);
/// Lots of one group on their way: one can be written while the one before is applied.
const IN_FLIGHT_MAX: usize = 2;
/// As many as are on their way are worth a lot beside them, and so many always.
const WORTH_A_LOT: usize = 32;
/// Entries and bytes that one lot takes before it is closed. One entry may be greater.
const LOT_ENTRIES_MAX: usize = 256;
const LOT_BYTES_MAX: usize = 1 << 20;

/// How long a leader that rested may take to be confirmed.
const RENEWAL_WAIT: Duration = Duration::from_secs(1);

type WriteError = RaftError<Types, ClientWriteError<Types>>;

/// What waits for its turn.
pub(super) struct Proposals {
    queue: Mutex<Queue>,
    /// Wakes the sender that waits for a fuller lot.
    filled: Notify,
    room: Arc<Semaphore>,
    most: usize,
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Proposal>,
    /// Lots on their way, and the proposals in them.
    in_flight: usize,
    flying: usize,
    load: Load,
    /// A sender waits for a fuller lot. It counts in `in_flight`.
    is_filling: bool,
}

/// What a sender does next.
enum Next {
    Send(Vec<Proposal>),
    /// Waits for a fuller lot, at most this long.
    Fill(Duration),
    End,
}

struct Proposal {
    entry: Bytes,
    answer: oneshot::Sender<Result<Bytes, WriteError>>,
    /// It stays with the proposal, not with the caller who may give up on it.
    room: OwnedSemaphorePermit,
}

impl Proposal {
    fn answer(self, result: Result<Bytes, WriteError>) {
        drop(self.room);
        // Its caller may have gone.
        drop(self.answer.send(result));
    }
}

impl Queue {
    /// Whether those that wait may go now. Each lot costs the same on every node, whatever is in it.
    fn is_worth_a_lot(&self) -> bool {
        self.waiting.len() >= self.flying.min(WORTH_A_LOT)
    }

    /// Proposals that one lot may take. With all of them in one, nothing would be written while it is applied.
    fn share(&self) -> usize {
        let all = self.waiting.len() + self.flying;
        all.div_ceil(IN_FLIGHT_MAX)
            .clamp(WORTH_A_LOT, LOT_ENTRIES_MAX)
    }

    /// The next step of a sender whose lot of `done` proposals, sent at `began`, has finished.
    fn after_lot(&mut self, done: usize, began: Duration, now: Duration) -> Next {
        let outstanding = self.waiting.len() + self.flying;
        self.load = self.load.after_batch(outstanding, began, now);
        self.next_step(done, now)
    }

    /// The next step of the sender that has waited for a fuller lot.
    fn after_filling(&mut self, now: Duration) -> Next {
        self.is_filling = false;
        self.next_step(0, now)
    }

    fn next_step(&mut self, done: usize, now: Duration) -> Next {
        let too_few = planted!("small-lot-left-waiting") && !self.is_worth_a_lot();
        self.flying -= done;
        let may_send = !self.waiting.is_empty() && self.is_worth_a_lot() && !too_few;
        let lot = match self.load.wait(self.waiting.len(), now) {
            None if may_send => self.take_lot(),
            Some(wait) if may_send && !self.is_filling => {
                self.is_filling = true;
                return Next::Fill(wait);
            }
            // The other sender comes back for what is queued.
            _ => Vec::new(),
        };
        if !lot.is_empty() {
            self.flying += lot.len();
            return Next::Send(lot);
        }
        self.in_flight -= 1;
        debug_assert!(
            self.in_flight > 0 || self.waiting.is_empty(),
            "proposals wait, and nobody comes back for them"
        );
        Next::End
    }

    fn take_lot(&mut self) -> Vec<Proposal> {
        let (mut lot, mut bytes, most) = (Vec::new(), 0, self.share());
        while lot.len() < most
            && let Some(first) = self.waiting.front()
            && (lot.is_empty() || bytes + first.entry.len() <= LOT_BYTES_MAX)
            && let Some(proposal) = self.waiting.pop_front()
        {
            // Nobody waits for it any more, and nothing has happened: it need not.
            if proposal.answer.is_closed() {
                continue;
            }
            bytes += proposal.entry.len();
            lot.push(proposal);
        }
        lot
    }
}

impl Proposals {
    pub fn new(most: usize) -> Self {
        Self {
            queue: Mutex::default(),
            filled: Notify::new(),
            room: Arc::new(Semaphore::new(most)),
            most,
        }
    }

    /// Adds a proposal; whether somebody has to be sent for it.
    fn add(&self, proposal: Proposal) -> bool {
        let mut queue = self.queue.lock();
        queue.waiting.push_back(proposal);
        if queue.is_filling {
            if queue.load.is_filled_by(queue.waiting.len()) {
                self.filled.notify_one();
            }
            return false;
        }
        let needs_sender = queue.in_flight < IN_FLIGHT_MAX && queue.is_worth_a_lot();
        queue.in_flight += usize::from(needs_sender);
        needs_sender
    }
}

impl Group {
    /// Puts an entry into the log, and answers what applying it answered.
    pub async fn propose(
        self: &Arc<Self>,
        entry: Bytes,
        wait: Duration,
    ) -> Result<Bytes, ProposeError> {
        let group = self.id;
        if entry.len() > ENTRY_BYTES_MAX {
            let (bytes, limit) = (entry.len(), ENTRY_BYTES_MAX);
            return Err(ProposeError::TooLarge {
                group,
                bytes,
                limit,
            });
        }
        if let Some(reason) = self.stopped() {
            return Err(ProposeError::Stopped { group, reason });
        }
        let Ok(room) = Arc::clone(&self.proposals.room).try_acquire_owned() else {
            metrics::counter!("engram_proposals_refused_total").increment(1);
            let limit = self.proposals.most;
            return Err(ProposeError::Overloaded { group, limit });
        };
        self.stir();
        let (answer, answered) = oneshot::channel();
        let proposal = Proposal {
            entry,
            answer,
            room,
        };
        if self.proposals.add(proposal) {
            self.seams.spawn("propose", Arc::clone(self).send_lots());
        }
        match self.seams.timeout(wait, answered).await {
            Ok(Ok(Ok(answer))) => Ok(answer),
            Ok(Ok(Err(error))) => Err(self.propose_error(error, wait)),
            Ok(Err(_)) | Err(_) => Err(unknown(group, wait)),
        }
    }

    async fn send_lots(self: Arc<Self>) {
        let (seams, queue) = (&self.seams, &self.proposals.queue);
        let mut next = queue.lock().next_step(0, seams.clock.monotonic());
        loop {
            next = match next {
                Next::End => return,
                Next::Fill(wait) => {
                    _ = seams.timeout(wait, self.proposals.filled.notified()).await;
                    queue.lock().after_filling(seams.clock.monotonic())
                }
                Next::Send(lot) => {
                    let (done, began) = (lot.len(), seams.clock.monotonic());
                    metrics::histogram!("engram_proposal_lot_entries").record(done as f64);
                    let mut sent = Box::pin(Arc::clone(&self).send_lot(lot));
                    if seams.timeout(self.heard_within, &mut sent).await.is_err() {
                        // A leader that reaches nobody holds up no others: they are to be refused in time.
                        seams.spawn("propose", sent);
                    }
                    queue.lock().after_lot(done, began, seams.clock.monotonic())
                }
            };
        }
    }

    async fn send_lot(self: Arc<Self>, lot: Vec<Proposal>) {
        self.renew_lease(RENEWAL_WAIT).await;
        let commands: Vec<Command> = lot.iter().map(|one| Command(one.entry.clone())).collect();
        let mut answers = match self
            .raft
            .client_write_many(commands, WriteOption::default())
            .await
        {
            // A stopped Raft ends the stream early, which must not be asked again then.
            Ok(answers) => answers.fuse(),
            Err(fatal) => {
                for proposal in lot {
                    proposal.answer(Err(RaftError::Fatal(fatal.clone())));
                }
                return;
            }
        };
        for proposal in lot {
            proposal.answer(match answers.next().await {
                Some(Ok(Ok(written))) => Ok(written.response.0),
                Some(Ok(Err(error))) => Err(RaftError::APIError(error)),
                Some(Err(fatal)) => Err(RaftError::Fatal(fatal)),
                None => Err(RaftError::Fatal(Fatal::Stopped)),
            });
        }
    }

    fn propose_error(&self, error: WriteError, waited: Duration) -> ProposeError {
        let group = self.id;
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
                if forward.reason == ForwardReason::LeaseExpired {
                    self.note_trouble();
                }
                ProposeError::NotLeader {
                    group,
                    hint: self.hint(&forward),
                }
            }
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => unknown(group, waited),
            // It was running when the entry was handed over: another leader may still commit it.
            RaftError::Fatal(_) => unknown(group, waited),
            RaftError::APIError(
                error @ (ClientWriteError::ChangeMembershipError(_)
                | ClientWriteError::PreconditionFailed(_)),
            ) => ProposeError::Stopped {
                group,
                reason: error.to_string(),
            },
        }
    }
}

fn unknown(group: GroupId, waited: Duration) -> ProposeError {
    ProposeError::Unknown { group, waited }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1);

    fn sent(next: &Next) -> usize {
        match next {
            Next::Send(lot) => lot.len(),
            Next::End => 0,
            Next::Fill(_) => panic!("the sender waits"),
        }
    }

    /// Keeps the callers' ends, so that the proposals count.
    fn wait_for(
        proposals: &Proposals,
        count: usize,
    ) -> Vec<oneshot::Receiver<Result<Bytes, WriteError>>> {
        let propose = |_| {
            let (answer, answered) = oneshot::channel();
            let room = Arc::clone(&proposals.room).try_acquire_owned().unwrap();
            let entry = Bytes::from_static(b"entry");
            proposals.queue.lock().waiting.push_back(Proposal {
                entry,
                answer,
                room,
            });
            answered
        };
        (0..count).map(propose).collect()
    }

    #[test]
    fn few_wait_for_many_that_are_on_their_way() {
        let proposals = Proposals::new(1_024);
        let next = |done| sent(&proposals.queue.lock().next_step(done, NOW));
        let _callers = [wait_for(&proposals, 32)];
        proposals.queue.lock().in_flight = 2;
        assert_eq!(next(0), 32);
        let _more = wait_for(&proposals, 31);
        assert_eq!(next(0), 0, "this sender ends");
        assert_eq!(proposals.queue.lock().in_flight, 1);
        assert_eq!(next(32), 31, "the other one comes back");
        let _enough = wait_for(&proposals, 31);
        proposals.queue.lock().in_flight = 2;
        assert_eq!(next(0), 31);
    }

    #[test]
    fn many_that_come_together_go_in_equal_lots() {
        let proposals = Proposals::new(1_024);
        let _callers = wait_for(&proposals, 100);
        let mut queue = proposals.queue.lock();
        queue.in_flight = 2;
        let lots = [queue.next_step(0, NOW), queue.next_step(0, NOW)];
        assert_eq!([sent(&lots[0]), sent(&lots[1])], [50, 50]);
    }

    #[test]
    fn nobody_waits_for_those_who_have_gone() {
        let proposals = Proposals::new(1_024);
        drop(wait_for(&proposals, 3));
        proposals.queue.lock().in_flight = 1;
        assert_eq!(sent(&proposals.queue.lock().next_step(0, NOW)), 0);
        assert_eq!(proposals.room.available_permits(), 1_024);
    }

    #[test]
    fn one_sender_waits_for_a_fuller_lot_until_its_time_is_over() {
        let proposals = Proposals::new(1_024);
        let _callers = wait_for(&proposals, 2);
        let mut queue = proposals.queue.lock();
        (queue.in_flight, queue.flying) = (2, 40);
        let Next::Fill(wait) = queue.after_lot(40, Duration::ZERO, NOW) else {
            panic!("a busy group sent a small lot");
        };
        assert_eq!(sent(&queue.next_step(0, NOW)), 0, "the other sender ends");
        assert_eq!(sent(&queue.after_filling(NOW + wait)), 2);
        assert_eq!((queue.in_flight, queue.flying), (1, 2));
    }

    #[test]
    fn the_proposal_that_fills_a_lot_wakes_its_sender() {
        use futures::FutureExt as _;

        let (proposals, source) = (Proposals::new(1_024), Proposals::new(1_024));
        let _callers = [wait_for(&proposals, 1), wait_for(&source, 31)];
        let mut queue = proposals.queue.lock();
        (queue.in_flight, queue.flying) = (1, 200);
        let next = queue.after_lot(200, Duration::ZERO, NOW);
        assert!(matches!(next, Next::Fill(_)));
        drop(queue);
        let is_woken = || proposals.filled.notified().now_or_never().is_some();
        for proposal in source.queue.into_inner().waiting {
            assert!(!is_woken());
            assert!(!proposals.add(proposal), "no second sender starts");
        }
        assert!(is_woken());
        assert_eq!(sent(&proposals.queue.lock().after_filling(NOW)), 32);
    }

    #[cfg(debug_assertions)]
    #[test]
    #[should_panic(expected = "nobody comes back")]
    fn the_last_sender_must_not_leave_anybody_waiting() {
        let proposals = Proposals::new(1_024);
        let _callers = wait_for(&proposals, 1);
        let mut queue = proposals.queue.lock();
        queue.in_flight = 1;
        queue.flying = 2;
        queue.next_step(0, NOW);
    }
}
