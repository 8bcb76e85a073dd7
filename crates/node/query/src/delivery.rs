//! Hands the rows of a read to its client while the statement runs, and waits when the client is slow (ADR 0068).
//!
//! What must hold: rows leave only if all reads so far show one moment; a statement that waits has no place among those
//! that execute. Its deadline limits the work for each part, and not the wait.

use std::cell::OnceCell;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::views::View;
use engram_cluster::routing::Deadline;
use engram_core::planted;
use engram_cypher::{Error, ErrorKind, Outcome, Prepared, RowSink};

use super::Statement;
use super::activity::Phase;
use super::link::Link;
use super::places::Place;
use super::store::EngineStore;
use super::streams::Outlet;

/// How long a statement waits for a reader that takes no rows.
const READER_IDLE_MAX: Duration = Duration::from_secs(600);
/// How long a result may stream. A purge waits for its snapshot.
const RESULT_STREAM_AGE_MAX: Duration = Duration::from_secs(3_600);
/// How often a waiting statement checks its limits. The first time, it also frees its caches.
const WAIT_STEP: Duration = Duration::from_secs(1);
/// A result that takes less memory is sent whole.
const HELD_BYTES: planted::Limit = planted::limit(1 << 20, 256 << 10);
/// The same where streaming needs a cut, which delays writers: so many bytes, or this share of the statement's memory.
const HELD_BYTES_BEFORE_CUT: planted::Limit = planted::limit(16 << 20, 256 << 10);
const HELD_SHARE_BEFORE_CUT: usize = 16;

pub struct Delivery<'a> {
    store: &'a EngineStore,
    statement: &'a Prepared,
    outlet: &'a Outlet,
    /// Whether the statement can begin again on a cut.
    may_take_cut: bool,
    /// The time that it may work for each part.
    work_time: Duration,
    /// Among the node's streams, from the first part on.
    place: OnceCell<Place>,
}

impl<'a> Delivery<'a> {
    /// `None` if the door wants the result whole.
    pub fn new(
        store: &'a EngineStore,
        statement: &'a Statement,
        may_take_cut: bool,
    ) -> Option<Self> {
        Some(Self {
            outlet: statement.outlet.as_ref()?,
            store,
            statement: &statement.prepared,
            work_time: store.link.work_left(),
            may_take_cut,
            place: OnceCell::new(),
        })
    }

    /// A later read could meet an unsettled key, and by then the statement could only fail.
    fn needs_cut(&self) -> bool {
        self.may_take_cut && !self.store.snapshot().is_settled()
    }

    fn check_one_moment(&self, is_first_part: bool) -> Result<(), Error> {
        let (checked, link) = (self.store.check_settled(), &self.store.link);
        if is_first_part && self.needs_cut() {
            link.ask_for_cut();
            return checked.and_then(|()| Err(link.fail(QueryFailure::Conflict)));
        }
        checked
    }

    /// Before the first part.
    fn begin(&self) -> Result<(), Error> {
        let link = &self.store.link;
        let key = link.call.caller.key().map(|it| it.name.as_str());
        let place = link.queries().streams.try_take(key);
        let what = "streamed results";
        let place = place.map_err(|limit| link.fail(Failure::Busy { what, limit }))?;
        self.place.get_or_init(|| place);
        let must_finish = self.outlet.transaction.is_some() || self.statement.is_profiled();
        (self.outlet.signals.must_finish).store(must_finish, Ordering::Relaxed);
        link.begin_stream(Deadline::after(link.seams(), RESULT_STREAM_AGE_MAX));
        Ok(())
    }

    /// Keeps the snapshot on other nodes, or fails if the stream must end.
    fn keep_open(&self) -> Result<(), Error> {
        let link = &self.store.link;
        if (self.outlet.transaction.as_ref())
            .is_some_and(|id| !link.call.services.is_transaction_open(id))
        {
            return Err(link.fail(QueryFailure::UnknownTransaction));
        }
        if link.deadline().has_passed(link.seams()) {
            let seconds = RESULT_STREAM_AGE_MAX.as_secs();
            return Err(too_slow(&format!(
                "was not read to its end within {seconds} s"
            )));
        }
        self.store.snapshot().views().for_each(View::renew);
        Ok(())
    }

    /// It queues for its place again even if the reader is fast, so that other statements get their turn.
    fn wait_for_reader(&self) -> Result<(), Error> {
        let link = &self.store.link;
        let seams = link.seams();
        let mut patience = Deadline::after(seams, READER_IDLE_MAX);
        link.leave_place();
        let waiting = link.enter(Phase::WaitingForClient);
        loop {
            link.set_work_left(READER_IDLE_MAX);
            let room = self.outlet.parts.room();
            let waited =
                |link: Link| async move { Ok(link.seams().timeout(WAIT_STEP, room).await) };
            if link.wait(waited)?.is_ok() {
                break;
            }
            self.store.rest();
            self.keep_open()?;
            if self.outlet.signals.is_active.swap(false, Ordering::Relaxed) {
                patience = Deadline::after(seams, READER_IDLE_MAX);
            } else if patience.has_passed(seams) {
                let seconds = READER_IDLE_MAX.as_secs();
                return Err(too_slow(&format!("was not read for {seconds} s")));
            }
        }
        drop(waiting);
        link.set_work_left(self.work_time);
        link.wait(|link| async move { link.take_place().await })
    }
}

impl RowSink for Delivery<'_> {
    fn held_bytes(&self) -> usize {
        let memory = self.store.link.queries().memory.statement_bytes_max();
        match self.needs_cut() {
            true => (memory / HELD_SHARE_BEFORE_CUT)
                .clamp(HELD_BYTES.get(), HELD_BYTES_BEFORE_CUT.get()),
            false => HELD_BYTES.get(),
        }
    }

    fn take(&self, part: Outcome) -> Result<ControlFlow<()>, Error> {
        let (store, link) = (self.store, &self.store.link);
        if self.outlet.signals.is_discarded.load(Ordering::Relaxed) {
            return Ok(match self.statement.is_profiled() {
                true => ControlFlow::Continue(()),
                false => ControlFlow::Break(()),
            });
        }
        store.snapshot().check().map_err(|it| link.fail(it))?;
        let is_first = self.place.get().is_none();
        if !planted!("stream-sends-unchecked-rows") {
            self.check_one_moment(is_first)?;
        }
        if is_first {
            store.check_copies_suffice()?;
            self.begin()?;
        }
        self.keep_open()?;
        self.wait_for_reader()?;
        let sent = self.outlet.parts.put(part, self.statement, store);
        sent.map(ControlFlow::Continue)
    }
}

fn too_slow(what: &str) -> Error {
    let message = format!("the result {what}; read it faster, or page with ORDER BY and LIMIT");
    Error::new(ErrorKind::Limit, "ReaderTooSlow", message)
}
