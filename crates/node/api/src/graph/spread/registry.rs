//! This node's part in the spreads that run: participants with their inboxes, messages that came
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
use engram_core::partition::ReadError;
use engram_core::spread::{
    self, Content, Delivery, HopStats, Message, Pace, QueryId, SpreadError, SpreadPlan,
};
use engram_core::types::NodeId;
use parking_lot::Mutex;
use tokio::sync::mpsc;

use super::SPREAD_MESSAGE_BYTES_MAX;
use super::inbox::{AMOUNTS_MAX, Inbox, Slot, inbox};
use super::messages::Messenger;
use super::part::{PARTICIPANTS_MAX, Part, Traffic, Views};
use super::rounds::{ROUNDS_ATTEMPT, Rounds, SWEEP_PERIOD};
use crate::jobs::Job;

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
/// Room for what a letter adds to its message.
const ENVELOPE_BYTES: usize = 32;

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
    words: Vec<Message>,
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
        words.map(|word| word.amounts() as usize).sum()
    }
}

/// What reaches a coordinator.
pub enum Heard {
    /// A report or a fault.
    Message(Message),
    /// A hop that is complete everywhere, as this node's participant learned it.
    Hop { attempt: u32, stats: HopStats },
}

/// What the messages of a running participant need to know of it.
#[derive(Clone, Copy)]
struct Origin {
    query: QueryId,
    attempt: u32,
    coordinator: NodeId,
    deadline: Deadline,
}

/// A participant that runs, and its place among them: given back when nothing works for it any more,
/// also when a step goes on whose query was dropped.
struct Seated {
    part: Part,
    registry: Registry,
    origin: Origin,
}

impl Drop for Seated {
    fn drop(&mut self) {
        let mut state = self.registry.inner.state.lock();
        let held = state.running.get(&self.origin.query);
        if held.is_some_and(|held| held.attempt == self.origin.attempt) {
            state.running.remove(&self.origin.query);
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

    pub(super) fn seams(&self) -> &Seams {
        self.inner.router.seams()
    }

    /// Spawns a task that stays in the current trace.
    fn spawn_for_call(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        self.seams().spawn(name, telemetry::carry(task));
    }

    pub(super) fn rounds(&self) -> &Rounds {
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
    pub fn start(&self, plan: SpreadPlan, views: &Views, wait: Duration) -> Result<(), String> {
        if let Some(work) = self.take_part(plan, views, wait)? {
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
        plan: SpreadPlan,
        views: &Views,
        wait: Duration,
    ) -> Result<Option<BoxFuture<()>>, String> {
        let start = Origin {
            query: plan.query,
            attempt: plan.attempt,
            coordinator: plan.coordinator,
            deadline: Deadline::after(self.seams(), wait),
        };
        let mut part = Part::new(plan, self.inner.router.local(), Delivery::Direct)?;
        part.pin(self.inner.router.here(), views)?;
        let (slot, inbox) = inbox(Arc::clone(&part.called_off));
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
        let registry = self.clone();
        let seated = Box::new(Seated {
            part,
            registry: self.clone(),
            origin: start,
        });
        let step = telemetry::step(Step::Spread {
            attempt: start.attempt,
        });
        let work = step.scope(async move { registry.run(seated, inbox).await });
        let work = Box::pin(work);
        Ok(Some(Box::pin(async move {
            work.await;
            drop(step);
        })))
    }

    /// Gives a message to the coordinator or the participant that it is for.
    ///
    /// # Errors
    /// Why it was not taken; the sender tries again.
    pub fn deliver(&self, message: Message) -> Result<(), String> {
        match message.content {
            Content::Over if message.attempt == ROUNDS_ATTEMPT => {
                self.rounds().forget(message.query)
            }
            Content::Frame(_) | Content::Excluded(_) | Content::Over => {
                return self.deliver_to_participant(message);
            }
            Content::Report(_) | Content::Fault { .. } | Content::Exhausted(_) => {
                // None listens any more when the query is over.
                let coordinator = self.coordinator(message.query);
                let sent = coordinator.map(|it| it.try_send(Heard::Message(message)));
                if let Some(Err(mpsc::error::TrySendError::Full(_))) = sent {
                    return Err("too many reports are queued".into());
                }
            }
        }
        Ok(())
    }

    /// Keeps the message if its participant has not started.
    fn deliver_to_participant(&self, word: Message) -> Result<(), String> {
        let seams = self.seams();
        let (query, attempt) = (word.query, word.attempt);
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
        if matches!(word.content, Content::Over) {
            state.forget_over(query, attempt);
            if state.note_over(query, attempt, seams) {
                self.keep_swept(&mut state);
            }
            return Ok(());
        }
        // Whoever sends a frame of a later hop has heard the participant: it was here, and has gone.
        if let Content::Frame(frame) = &word.content
            && frame.hop > 1
        {
            return Err("the query's state on this node is gone".into());
        }
        if state.early_amounts() + word.amounts() as usize > EARLY_AMOUNTS_MAX {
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

    /// The coordinator here, if it listens still.
    fn coordinator(&self, query: QueryId) -> Option<mpsc::Sender<Heard>> {
        self.inner.state.lock().coordinators.get(&query).cloned()
    }

    /// A report that stays here. It waits for its turn when many do, since the last one must not be missing.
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
    async fn run(&self, mut seated: Box<Seated>, mut inbox: Inbox) {
        let (origin, mut pace) = (seated.origin, Pace::Quick);
        let (seams, deadline) = (self.seams(), origin.deadline);
        loop {
            let step;
            (seated, step) = self.stepped(seated, pace).await;
            seated.part.traffic.steps += 1;
            let step = match step {
                Ok(step) => step,
                Err(error) => return self.give_up(origin, self.fault(&error)),
            };
            pace = match step.is_held {
                true => Pace::Whole,
                false => Pace::Quick,
            };
            self.send(origin, step, &mut seated.part.traffic);
            if inbox.is_closed() || deadline.has_passed(seams) {
                return;
            }
            let first = match pace {
                Pace::Whole => None,
                Pace::Quick => match seams.timeout(deadline.left(seams), inbox.next()).await {
                    Ok(Some(message)) => Some(message),
                    Ok(None) | Err(_) => return,
                },
            };
            // One step takes all that waits, so that the messages of an `async` spread do not multiply.
            for message in first.into_iter().chain(std::iter::from_fn(|| inbox.take())) {
                let source = message.source;
                if matches!(message.content, Content::Over) {
                    return;
                }
                if let Err(reason) = seated.part.machine.receive(message) {
                    tracing::warn!(node = %source, reason, "a word of a spread makes no sense");
                }
            }
        }
    }

    /// One step: off the async threads where it takes its time, because it reads the store or has
    /// much to do.
    async fn stepped(
        &self,
        mut seated: Box<Seated>,
        pace: Pace,
    ) -> (Box<Seated>, Result<spread::Step, SpreadError<ReadError>>) {
        let hands = Arc::clone(&self.inner.hands);
        let advance = move || {
            let step = seated.part.machine.advance(pace, &*hands);
            (seated, step)
        };
        match pace {
            Pace::Quick => advance(),
            Pace::Whole => self.seams().blocking(advance).await,
        }
    }

    fn fault(&self, error: &SpreadError<ReadError>) -> Content {
        let (node, reason) = (self.inner.router.local(), error.to_string());
        match error {
            SpreadError::TooManyTargets => Content::Exhausted(reason),
            _ => Content::Fault { node, reason },
        }
    }

    /// Sends what a step emitted, and tells the coordinator here of its hops.
    fn send(&self, origin: Origin, step: spread::Step, traffic: &mut Traffic) {
        if !step.hops.is_empty()
            && let Some(coordinator) = self.coordinator(origin.query)
        {
            let attempt = origin.attempt;
            for stats in step.hops {
                // A hop that nobody hears of now is told with the result.
                drop(coordinator.try_send(Heard::Hop { attempt, stats }));
            }
        }
        for (node, message) in step.messages {
            self.post(origin, node, message, traffic);
        }
    }

    /// Sends a participant's message, by a task of its own, until it is taken. Only reports and faults stay here.
    fn post(&self, origin: Origin, node: NodeId, message: Message, traffic: &mut Traffic) {
        if node == self.inner.router.local() {
            return self.report_here(origin.query, Heard::Message(message), origin.deadline);
        }
        let (bytes, registry) = (message.encode(), self.clone());
        traffic.count(bytes.len());
        if bytes.len() + ENVELOPE_BYTES > SPREAD_MESSAGE_BYTES_MAX {
            return self.give_up(origin, Content::Exhausted(too_large()));
        }
        let is_frame = matches!(message.content, Content::Frame(_));
        self.spawn_for_call("spread word", async move {
            match registry
                .messenger()
                .send(node, bytes, origin.deadline)
                .await
            {
                Ok(()) => {}
                Err(reason) if is_frame => {
                    let reason = format!("node {node} rejected a spread message: {reason}");
                    registry.give_up(origin, Content::Fault { node, reason });
                }
                Err(reason) => tracing::debug!(%node, reason, "a spread report was not taken"),
            }
        });
    }

    /// Tells the coordinator why this participant cannot go on.
    fn give_up(&self, origin: Origin, content: Content) {
        let message = Message {
            query: origin.query,
            attempt: origin.attempt,
            source: self.inner.router.local(),
            content,
        };
        self.post(origin, origin.coordinator, message, &mut Traffic::default());
    }

    /// Sends messages of a coordinator here, those that are not taken at once each by a task of its own. One
    /// that is never taken is not missed: the participant has gone, or goes at its deadline.
    pub(super) fn direct(&self, messages: Vec<(NodeId, Message)>) {
        let deadline = Deadline::after(self.seams(), CONTROL_WAIT);
        for (node, word) in messages {
            let (registry, is_here) = (self.clone(), node == self.inner.router.local());
            if is_here && self.deliver(word.clone()).is_ok() {
                continue;
            }
            self.spawn_for_call("spread control", async move {
                let messenger = &registry.inner.messenger;
                let again = || async { registry.deliver(word.clone()) };
                let told = match is_here {
                    true => messenger.offer(deadline, again).await,
                    false => messenger.send(node, word.encode(), deadline).await,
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
