//! This node's part in the spreads that run: participants with their inboxes, words that came
//! before their start, and the channels by which reports reach the coordinators here. Metrics, for
//! each participant that ended: `engram_spread_sent_bytes`, `engram_spread_sent_messages`,
//! `engram_spread_steps`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::replica::Hands;
use engram_cluster::routing::{Deadline, Links, Router};
use engram_cluster::seams::{BoxFuture, Seams};
use engram_cluster::telemetry::{self, Step};
use engram_core::spread::{Control, HopStats, QueryId, SpreadStart};
use engram_core::types::NodeId;
use engram_proto::peer::{SpreadFault, SpreadReportMessage};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::mpsc;

use super::SPREAD_MESSAGE_BYTES_MAX;
use super::inbox::{AMOUNTS_MAX, Inbox, Slot, inbox};
use super::messages::Messenger;
use super::part::{Doing, Part, Told, Trouble, Views, Word};
use super::rounds::{Rounds, SWEEP_PERIOD};
use crate::jobs::Job;

/// Queries in which a node takes part at once with frames, and as many in rounds.
pub(super) const PARTICIPANTS_MAX: usize = 128;
/// Queries that a node coordinates at once.
const COORDINATORS_MAX: usize = 256;
/// Queries whose words came before their start, words of one of them, and how long they wait.
const EARLY_QUERIES_MAX: usize = 256;
const EARLY_WORDS_MAX: usize = 64;
const EARLY_WAIT: Duration = Duration::from_millis(5_000);
/// Amounts in all words that wait for their start: any inbox holds them.
const EARLY_AMOUNTS_MAX: usize = AMOUNTS_MAX;
/// Queries that ended before they began here, and how long a start may be on its way: a connection that
/// is silent for longer is closed.
const OVER_QUERIES_MAX: usize = 1_024;
const OVER_WAIT: Duration = Duration::from_secs(15);
/// Reports that wait for one coordinator.
const REPORTS_MAX: usize = 256;
/// How long a word of a coordinator is offered to a participant.
const CONTROL_WAIT: Duration = Duration::from_millis(5_000);

/// Cheap to clone.
#[derive(Clone)]
pub struct Registry {
    inner: Arc<Inner>,
}

struct Inner {
    router: Router,
    messenger: Messenger,
    /// Cores for the hops.
    hands: Arc<Hands>,
    rounds: Rounds,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    running: HashMap<QueryId, Running>,
    /// By query and attempt.
    early: HashMap<(QueryId, u32), Early>,
    /// Up to which attempt a query was over before it had begun here.
    over: HashMap<QueryId, (u32, Deadline)>,
    coordinators: HashMap<QueryId, mpsc::Sender<Heard>>,
    is_swept: bool,
}

struct Running {
    attempt: u32,
    inbox: Slot,
}

struct Early {
    until: Deadline,
    words: Vec<Word>,
}

impl State {
    /// Forgets words whose query has not begun in time, and queries whose start does not come any more.
    fn forget_late(&mut self, seams: &Seams) {
        self.over.retain(|_, (_, until)| !until.has_passed(seams));
        self.early.retain(|_, early| !early.until.has_passed(seams));
    }

    /// Forgets the words of attempts that ended before they began here.
    fn forget_over(&mut self, query: QueryId, attempt: u32) {
        self.early
            .retain(|(of, number), _| *of != query || *number > attempt);
    }

    /// Notes that an attempt ended before it began here. Whether there is something to forget later.
    fn note_over(&mut self, query: QueryId, attempt: u32, seams: &Seams) -> bool {
        // A coordinator here has begun its own part before it ends it.
        let is_foreign = !self.coordinators.contains_key(&query);
        let is_noted = is_foreign && self.over.len() < OVER_QUERIES_MAX;
        if is_noted {
            let until = Deadline::after(seams, OVER_WAIT);
            let over = self.over.entry(query).or_insert((attempt, until));
            *over = (over.0.max(attempt), until);
        }
        is_noted
    }

    fn early_amounts(&self) -> usize {
        let words = self.early.values().flat_map(|early| &early.words);
        words.map(Word::amounts).sum()
    }
}

/// What reaches a coordinator.
pub enum Heard {
    Report {
        attempt: u32,
        source: NodeId,
        told: Told,
    },
    /// A hop that is complete everywhere, as this node's participant learned it.
    Hop { attempt: u32, stats: HopStats },
}

/// What one participant has sent.
#[derive(Default)]
pub(super) struct Traffic {
    pub bytes: u64,
    pub messages: u64,
    pub steps: u64,
}

impl Traffic {
    pub fn record(&self) {
        metrics::histogram!("engram_spread_sent_bytes").record(self.bytes as f64);
        metrics::histogram!("engram_spread_sent_messages").record(self.messages as f64);
        metrics::histogram!("engram_spread_steps").record(self.steps as f64);
    }
}

/// A participant that runs, and its place among them: given back when nothing works for it any more,
/// also when a step goes on whose query was dropped.
struct Seated {
    part: Part,
    traffic: Traffic,
    registry: Registry,
    query: QueryId,
    attempt: u32,
}

impl Drop for Seated {
    fn drop(&mut self) {
        self.traffic.record();
        let mut state = self.registry.inner.state.lock();
        let held = state.running.get(&self.query);
        if held.is_some_and(|held| held.attempt == self.attempt) {
            state.running.remove(&self.query);
        }
    }
}

/// The end of a coordinator's listening: reports that come later are dropped.
pub struct Listening {
    registry: Registry,
    query: QueryId,
    pub heard: mpsc::Receiver<Heard>,
}

impl Drop for Listening {
    fn drop(&mut self) {
        self.registry
            .inner
            .state
            .lock()
            .coordinators
            .remove(&self.query);
    }
}

impl Registry {
    #[must_use]
    pub fn new(router: Router, links: Arc<dyn Links>, attempt_wait: Duration) -> Self {
        let cores = router.seams().tasks.cores();
        let messenger = Messenger::new(router.clone(), links, attempt_wait);
        let hands = Arc::new(Hands::new(cores));
        Self {
            inner: Arc::new(Inner {
                rounds: Rounds::new(router.clone(), Arc::clone(&hands)),
                router,
                messenger,
                hands,
                state: Mutex::default(),
            }),
        }
    }

    fn seams(&self) -> &Seams {
        self.inner.router.seams()
    }

    /// Spawns a task that stays in the current trace.
    fn spawn_for_call(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.seams().spawn(name, telemetry::carry(task));
    }

    pub(crate) fn rounds(&self) -> &Rounds {
        &self.inner.rounds
    }

    pub(super) fn messenger(&self) -> &Messenger {
        &self.inner.messenger
    }

    /// Listens for the reports of a query that this node coordinates.
    ///
    /// # Errors
    /// When it coordinates too many already.
    pub(super) fn listen(&self, query: QueryId) -> Result<Listening, String> {
        let (sender, heard) = mpsc::channel(REPORTS_MAX);
        let mut state = self.inner.state.lock();
        if state.coordinators.len() >= COORDINATORS_MAX {
            return Err(format!(
                "the node is already coordinating {COORDINATORS_MAX} spreads"
            ));
        }
        state.coordinators.insert(query, sender);
        Ok(Listening {
            registry: self.clone(),
            query,
            heard,
        })
    }

    /// Takes part in a query from now on, in a task of its own. A later attempt replaces an earlier
    /// one.
    ///
    /// # Errors
    /// Why this node cannot take part.
    pub fn start(
        &self,
        start: SpreadStart,
        positions: &Views,
        wait: Duration,
    ) -> Result<(), String> {
        if let Some(work) = self.take_part(start, positions, wait)? {
            self.seams().spawn("spread participant", work);
        }
        Ok(())
    }

    /// As [`Self::start`], where the caller sees to it that the work goes on. `None`: the start came
    /// twice, or late.
    ///
    /// # Errors
    /// Why this node cannot take part.
    pub(super) fn take_part(
        &self,
        start: SpreadStart,
        positions: &Views,
        wait: Duration,
    ) -> Result<Option<BoxFuture<()>>, String> {
        let crew: Arc<Hands> = Arc::clone(&self.inner.hands);
        let called_off = Arc::default();
        let here = self.inner.router.here();
        let part = Part::new(here, start.clone(), positions, crew, &called_off)?;
        let (slot, inbox) = inbox(called_off);
        {
            let mut state = self.inner.state.lock();
            let over = state.over.get(&start.query);
            if over.is_some_and(|(attempt, _)| *attempt >= start.attempt) {
                return Ok(None);
            }
            let held = state
                .running
                .get(&start.query)
                .map(|running| running.attempt);
            if held.is_some_and(|attempt| attempt >= start.attempt) {
                return Ok(None);
            }
            if held.is_none() && state.running.len() >= PARTICIPANTS_MAX {
                return Err(format!(
                    "the node is already running {PARTICIPANTS_MAX} spreads"
                ));
            }
            let early = state.early.remove(&(start.query, start.attempt));
            for word in early.into_iter().flat_map(|early| early.words) {
                let put = slot.put(word);
                assert!(put.is_ok(), "an inbox holds more than may come early");
            }
            state.forget_over(start.query, start.attempt);
            let running = Running {
                attempt: start.attempt,
                inbox: slot,
            };
            state.running.insert(start.query, running);
        }
        let deadline = Deadline::after(self.seams(), wait);
        let registry = self.clone();
        let seated = Seated {
            part,
            traffic: Traffic::default(),
            registry: self.clone(),
            query: start.query,
            attempt: start.attempt,
        };
        let step = telemetry::step(Step::Spread {
            attempt: start.attempt,
        });
        let work = step.scope(async move { registry.run(start, seated, inbox, deadline).await });
        let work = Box::pin(work);
        Ok(Some(Box::pin(async move {
            work.await;
            drop(step);
        })))
    }

    /// Gives a word to its participant, or keeps it for one that has not started.
    ///
    /// # Errors
    /// Why it was not taken; the sender tries again.
    pub fn deliver(&self, word: Word) -> Result<(), String> {
        let seams = self.seams();
        let (query, attempt) = (word.query(), word.attempt());
        let mut state = self.inner.state.lock();
        if let Some(running) = state.running.get(&query) {
            if running.attempt > attempt {
                return Ok(());
            }
            if running.attempt == attempt {
                return running.inbox.put(word);
            }
        }
        state.forget_late(seams);
        if let Word::Control(control) = &word
            && control.is_over
        {
            state.forget_over(query, attempt);
            if state.note_over(query, attempt, seams) {
                self.keep_swept(&mut state);
            }
            return Ok(());
        }
        // Whoever sends a frame of a later hop has heard the participant: it was here, and has gone.
        if let Word::Frame(frame) = &word
            && frame.hop > 1
        {
            return Err("the query's state on this node is gone".into());
        }
        if state.early_amounts() + word.amounts() > EARLY_AMOUNTS_MAX {
            return Err(format!(
                "{EARLY_AMOUNTS_MAX} activation updates are already waiting for their queries to start"
            ));
        }
        if let Some(early) = state.early.get_mut(&(query, attempt)) {
            if early.words.len() >= EARLY_WORDS_MAX {
                return Err(format!(
                    "{EARLY_WORDS_MAX} messages are already waiting for the query to start"
                ));
            }
            early.words.push(word);
            return Ok(());
        }
        if state.early.len() >= EARLY_QUERIES_MAX {
            return Err(format!(
                "{EARLY_QUERIES_MAX} queries are already waiting to start"
            ));
        }
        let until = Deadline::after(seams, EARLY_WAIT);
        let words = vec![word];
        state.early.insert((query, attempt), Early { until, words });
        self.keep_swept(&mut state);
        Ok(())
    }

    /// What is late does not wait for the next word to be forgotten.
    fn keep_swept(&self, state: &mut State) {
        if !std::mem::replace(&mut state.is_swept, true) {
            let registry = self.clone();
            Job::new("spread-sweep", self.seams()).sweep(SWEEP_PERIOD, move |_| {
                let mut state = registry.inner.state.lock();
                state.forget_late(registry.seams());
                state.is_swept = !state.early.is_empty() || !state.over.is_empty();
                state.is_swept
            });
        }
    }

    /// Gives a report to the coordinator here; none listens any more when the query is over.
    ///
    /// # Errors
    /// When too many wait; the sender tries again.
    pub fn report(&self, report: SpreadReportMessage) -> Result<(), String> {
        let Ok(query) = report.query.as_ref().try_into() else {
            return Err("the query's id must have 16 bytes".into());
        };
        let heard = Heard::Report {
            attempt: report.attempt,
            source: NodeId(report.source),
            told: report.content.into(),
        };
        match self
            .coordinator(QueryId(query))
            .map(|it| it.try_send(heard))
        {
            Some(Err(mpsc::error::TrySendError::Full(_))) => {
                Err("too many reports are queued".into())
            }
            None | Some(Ok(()) | Err(mpsc::error::TrySendError::Closed(_))) => Ok(()),
        }
    }

    /// The coordinator here, if it listens still.
    fn coordinator(&self, query: QueryId) -> Option<mpsc::Sender<Heard>> {
        self.inner.state.lock().coordinators.get(&query).cloned()
    }

    /// A report that stays here. It waits for its turn when many do, since no step may be missing.
    fn report_here(&self, query: QueryId, heard: Heard, deadline: Deadline) {
        let Some(coordinator) = self.coordinator(query) else {
            return;
        };
        if let Err(mpsc::error::TrySendError::Full(heard)) = coordinator.try_send(heard) {
            let seams = self.seams().clone();
            self.seams().spawn("spread report", async move {
                let taken = coordinator.send(heard);
                // At its deadline the query is over, with or without this report.
                drop(seams.timeout(deadline.left(&seams), taken).await);
            });
        }
    }

    /// Runs a participant until its coordinator lets it go, a later attempt replaces it, or its time
    /// is up.
    async fn run(
        &self,
        start: SpreadStart,
        mut seated: Seated,
        mut inbox: Inbox,
        deadline: Deadline,
    ) {
        let mut words = Vec::new();
        loop {
            let result;
            (seated, result) = self.stepped(seated, std::mem::take(&mut words)).await;
            seated.traffic.steps += 1;
            match result {
                Ok(doing) => self.send(&start, doing, deadline, &mut seated.traffic),
                Err(Trouble::BadWord { source, reason }) => {
                    tracing::warn!(node = %source, reason, "a word of a spread makes no sense");
                }
                Err(Trouble::Lost { reason, exhausted }) => {
                    let node = self.inner.router.local();
                    self.give_up(&start, node, reason, exhausted, deadline);
                    return;
                }
            }
            let is_over = inbox.is_closed() || deadline.has_passed(self.seams());
            if is_over || seated.part.is_forgotten() {
                return;
            }
            if !seated.part.has_work() {
                let left = deadline.left(self.seams());
                match self.seams().timeout(left, inbox.next()).await {
                    Ok(Some(word)) => words.push(word),
                    Ok(None) | Err(_) => return,
                }
            }
            while words.len() < seated.part.words_per_step()
                && let Some(word) = inbox.take()
            {
                words.push(word);
            }
        }
    }

    /// One step: off the async threads where it takes its time, because it reads the store or has
    /// much to do.
    async fn stepped(
        &self,
        mut seated: Seated,
        words: Vec<Word>,
    ) -> (Seated, Result<Doing, Trouble>) {
        if seated.part.is_quick() {
            let result = seated.part.step(words);
            return (seated, result);
        }
        self.seams()
            .blocking(move || {
                let result = seated.part.step(words);
                (seated, result)
            })
            .await
    }

    /// Sends what a step emitted, each message by a task of its own, until it is taken.
    fn send(&self, start: &SpreadStart, doing: Doing, deadline: Deadline, traffic: &mut Traffic) {
        let source = self.inner.router.local();
        for (node, word) in doing.words {
            let message = word.message();
            traffic.bytes += message.encoded_len() as u64;
            traffic.messages += 1;
            if message.encoded_len() > SPREAD_MESSAGE_BYTES_MAX {
                self.give_up(start, source, too_large(), true, deadline);
                return;
            }
            let (registry, start) = (self.clone(), start.clone());
            self.spawn_for_call("spread word", async move {
                let messenger = &registry.inner.messenger;
                if let Err(reason) = messenger.word(node, message, deadline).await {
                    let reason = format!("node {node} rejected a spread message: {reason}");
                    registry.give_up(&start, node, reason, false, deadline);
                }
            });
        }
        let attempt = start.attempt;
        if !doing.hops.is_empty()
            && let Some(coordinator) = self.coordinator(start.query)
        {
            for stats in doing.hops {
                // A hop that nobody hears of now is told with the result.
                drop(coordinator.try_send(Heard::Hop { attempt, stats }));
            }
        }
        if let Some(report) = doing.report {
            self.tell(start, report, deadline, traffic);
        }
    }

    /// Says that `node` is to blame for what cannot go on.
    fn give_up(
        &self,
        start: &SpreadStart,
        node: NodeId,
        reason: String,
        exhausted: bool,
        deadline: Deadline,
    ) {
        let fault = SpreadFault {
            reason,
            exhausted,
            node: node.0,
        };
        let mut traffic = Traffic::default();
        self.tell(start, Told::Fault(fault), deadline, &mut traffic);
    }

    /// Tells the coordinator, who may be here.
    fn tell(&self, start: &SpreadStart, told: Told, deadline: Deadline, traffic: &mut Traffic) {
        let (attempt, source) = (start.attempt, self.inner.router.local());
        let (registry, coordinator): (Self, NodeId) = (self.clone(), start.coordinator);
        if coordinator == source {
            let heard = Heard::Report {
                attempt,
                source,
                told,
            };
            self.report_here(start.query, heard, deadline);
            return;
        }
        let mut message = SpreadReportMessage {
            query: start.query.0.to_vec().into(),
            attempt,
            source: source.0,
            content: told.content(),
        };
        if message.encoded_len() > SPREAD_MESSAGE_BYTES_MAX {
            let fault = SpreadFault {
                reason: too_large(),
                exhausted: true,
                node: source.0,
            };
            message.content = Told::Fault(fault).content();
        }
        traffic.bytes += message.encoded_len() as u64;
        traffic.messages += 1;
        self.spawn_for_call("spread report", async move {
            let messenger = &registry.inner.messenger;
            let told = messenger.report(coordinator, message, deadline).await;
            if let Err(reason) = told {
                tracing::debug!(node = %coordinator, reason, "a spread report was not taken");
            }
        });
    }

    /// Sends words of a coordinator here, those that are not taken at once each by a task of its own. One
    /// that is never taken is not missed: the participant has gone, or goes at its deadline.
    pub(super) fn direct(&self, controls: Vec<(NodeId, Control)>) {
        let deadline = Deadline::after(self.seams(), CONTROL_WAIT);
        for (node, control) in controls {
            let (registry, word) = (self.clone(), Word::Control(control));
            let is_here = node == self.inner.router.local();
            if is_here && self.deliver(word.clone()).is_ok() {
                continue;
            }
            self.spawn_for_call("spread control", async move {
                let messenger = &registry.inner.messenger;
                let again = || async { registry.deliver(word.clone()) };
                let told = match is_here {
                    true => messenger.offer(deadline, again).await,
                    false => messenger.word(node, word.message(), deadline).await,
                };
                if let Err(reason) = told {
                    tracing::debug!(%node, reason, "a word to a participant was not taken");
                }
            });
        }
    }

    /// Queries that this node takes part in or coordinates, and words that wait for their start.
    #[cfg(test)]
    pub(super) fn held(&self) -> (usize, usize, usize) {
        let state = self.inner.state.lock();
        (
            state.running.len(),
            state.coordinators.len(),
            state.early.len(),
        )
    }
}

/// Why a query ends whose message no node would take.
fn too_large() -> String {
    format!(
        "the spread exceeds the limit of {} MiB for a message between nodes; use fewer hops, \
         activate fewer memories, or turn off the explanation",
        SPREAD_MESSAGE_BYTES_MAX >> 20
    )
}
