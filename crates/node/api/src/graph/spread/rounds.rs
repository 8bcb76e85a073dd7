//! This node's part in the spreads that run in rounds (ADR 0005). [`sparse`](super::sparse) is their coordinator.
//!
//! A participant has no task here. It waits in a table, and runs in the call that brings its next frame.
//!
//! What must hold: a query's state goes with its last reply, with any failure, when its coordinator says so, and at its
//! deadline at the latest.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use engram_cluster::replica::Hands;
use engram_cluster::routing::{Deadline, Router};
use engram_cluster::telemetry::{self, Step};
use engram_core::spread::{Delivery, Message, Pace, QueryId, SpreadPlan};
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::part::{PARTICIPANTS_MAX, Part, Traffic, Views};
use crate::jobs::Job;

/// Rounds come before the first attempt of their query.
pub(super) const ROUNDS_ATTEMPT: u32 = 0;
/// How often queries are looked for whose coordinator has fallen silent.
pub(super) const SWEEP_PERIOD: Duration = Duration::from_secs(1);

/// Cheap to clone.
#[derive(Clone)]
pub struct Rounds(Arc<Inner>);

struct Inner {
    router: Router,
    hands: Arc<Hands>,
    seats: Arc<Semaphore>,
    table: Mutex<Table>,
}

#[derive(Default)]
struct Table {
    queries: BTreeMap<QueryId, Entry>,
    is_swept: bool,
}

struct Entry {
    until: Deadline,
    called_off: Arc<AtomicBool>,
    /// `None` while it works on a round.
    seated: Option<Box<Seated>>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.called_off.store(true, Ordering::Relaxed);
    }
}

struct Seated {
    part: Part,
    /// Given back only when no step runs any more.
    _seat: OwnedSemaphorePermit,
}

/// Forgets a query whose round fails or is cancelled.
struct Turn<'a>(&'a Rounds, Option<QueryId>);

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.1.inspect(|query| self.0.forget(*query));
    }
}

impl Rounds {
    pub(super) fn new(router: Router, hands: Arc<Hands>) -> Self {
        Self(Arc::new(Inner {
            router,
            hands,
            seats: Arc::new(Semaphore::new(PARTICIPANTS_MAX)),
            table: Mutex::default(),
        }))
    }

    pub(super) fn forget(&self, query: QueryId) {
        let _entry = self.0.table.lock().queries.remove(&query);
    }

    /// Answers a round; the first one has the plan. `send` makes of the reply what the caller returns.
    ///
    /// # Errors
    /// Why this node cannot go on; it has forgotten the query then.
    pub(super) async fn answer<T>(
        &self,
        (plan, frame): (Option<SpreadPlan>, Message),
        (views, deadline): (Views, Deadline),
        send: impl FnOnce(Option<Message>, &mut Traffic) -> T,
    ) -> Result<T, String> {
        let query = frame.query;
        let mut turn = Turn(self, Some(query));
        let mut seated = match plan {
            Some(plan) => self.join(query, plan, deadline)?,
            None => (self.0.table.lock().queries.get_mut(&query))
                .and_then(|entry| entry.seated.take())
                .ok_or("the query's state on this node is gone")?,
        };
        seated.part.machine.receive(frame)?;
        let step = telemetry::step(Step::Spread { attempt: 1 });
        let (mut seated, reply) = step.scope(self.work(seated, views, deadline)).await?;
        let sent = send(reply, &mut seated.part.traffic);
        if !seated.part.machine.is_done()
            && let Some(entry) = self.0.table.lock().queries.get_mut(&query)
        {
            (entry.seated, turn.1) = (Some(seated), None);
        }
        Ok(sent)
    }

    async fn work(
        &self,
        mut seated: Box<Seated>,
        views: Views,
        deadline: Deadline,
    ) -> Result<(Box<Seated>, Option<Message>), String> {
        self.open(&mut seated.part, &views, deadline).await?;
        let hands = Arc::clone(&self.0.hands);
        let mut step = seated.part.machine.advance(Pace::Quick, &*hands);
        if step.as_ref().is_ok_and(|step| step.is_held) {
            let whole = move || (seated.part.machine.advance(Pace::Whole, &*hands), seated);
            (step, seated) = self.0.router.seams().blocking(whole).await;
        }
        let reply = step.map_err(|error| error.to_string())?.messages.pop();
        Ok((seated, reply.map(|(_, message)| message)))
    }

    fn join(
        &self,
        query: QueryId,
        plan: SpreadPlan,
        until: Deadline,
    ) -> Result<Box<Seated>, String> {
        let seat = Arc::clone(&self.0.seats).try_acquire_owned();
        let full = |_| format!("the node is already running {PARTICIPANTS_MAX} spreads");
        let seated = Box::new(Seated {
            _seat: seat.map_err(full)?,
            part: Part::new(plan, self.0.router.local(), Delivery::Rounds)?,
        });
        let entry = Entry {
            until,
            called_off: Arc::clone(&seated.part.called_off),
            seated: None,
        };
        let mut table = self.0.table.lock();
        table.queries.insert(query, entry);
        if !std::mem::replace(&mut table.is_swept, true) {
            let rounds = self.clone();
            Job::new("spread-sweep", self.0.router.seams())
                .sweep(SWEEP_PERIOD, move |_| rounds.sweep());
        }
        Ok(seated)
    }

    /// Forgets the queries that are past their deadline, and returns whether any is left.
    fn sweep(&self) -> bool {
        let (seams, mut table) = (self.0.router.seams(), self.0.table.lock());
        table.queries.retain(|_, it| !it.until.has_passed(seams));
        table.is_swept = !table.queries.is_empty();
        table.is_swept
    }

    /// Pins the partitions that activation has just reached, once they are as fresh as the query wants.
    async fn open(&self, part: &mut Part, views: &Views, deadline: Deadline) -> Result<(), String> {
        let (router, lacking) = (&self.0.router, part.machine.lacking());
        if lacking.is_empty() {
            return Ok(());
        }
        let places = {
            let (map, ids) = (router.map(), lacking.values());
            Vec::from_iter(ids.filter_map(|id| Some(map.partition(*id)?.1)))
        };
        let ready = router.unlocked_here(&places, |id| views.at(id), deadline);
        let positions = ready.await;
        if let Some(id) = lacking.values().find(|id| !positions.contains_key(id)) {
            return Err(format!("partition {id} cannot be read here now"));
        }
        let views = Views {
            positions,
            ..Views::default()
        };
        part.pin(router.here(), &views)
    }
}
