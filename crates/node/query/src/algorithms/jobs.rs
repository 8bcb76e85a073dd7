//! The shards that this node works on for statements, and the requests about them.
//!
//! A shard fetches its messages from the others at the start of a round. So a node gets no bytes that it has not asked
//! for, and keeps those that it has written for two rounds: a slower node may still need the older ones.
//!
//! What must hold: a job's memory is in the node's pool for statements, and no job outlasts its snapshot by more than
//! [`SWEEP_EVERY`].

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use engram_api::base::access::Tenant;
use engram_api::base::views::{Address, VIEW_LOST};
use engram_cluster::routing::{Deadline, Refusal};
use engram_cluster::seams::Seams;
use engram_core::partition::GraphView;
use engram_core::planted;
use engram_core::planted::{Limit, limit};
use engram_cypher::algorithms::Meter;
use engram_cypher::algorithms::sharded::{Order, Totals, Worker, Written};
use engram_cypher::{Error, ErrorKind};
use engram_proto::convert::{decode_record, encode_record};
use futures::future::try_join_all;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::load::{Plan, load};
use crate::QueryRoom;
use crate::memory::Grant;
use crate::tasks::Kind;

pub const TASK: Kind = 4;

/// The shards of algorithms that one node works on at once.
const SHARDS_MAX: usize = 4096;
/// A longer message between two shards takes several requests.
const PAGE_BYTES: Limit = limit(4 << 20, 256);
const SWEEP_EVERY: Duration = Duration::from_secs(3);
/// Units of work between two looks at the clock.
const WORK_PER_CHECK: usize = 1 << 14;

pub type JobId = [u8; 16];

/// Variant order is part of the peer protocol. Since release 0.4.
#[derive(Clone, Serialize, Deserialize)]
pub enum Request {
    /// Loads a shard from these parts of the snapshot.
    Open {
        plan: Plan,
        shards: Vec<Address>,
        parts: Vec<(u16, Address)>,
    },
    /// Rounds count from 1.
    Step {
        round: u32,
        order: Vec<u8>,
    },
    /// Is answered with bytes of the message that a round has written for a shard, and not with a [`Reply`].
    Fetch {
        round: u32,
        receiver: usize,
        offset: usize,
        len: usize,
    },
    Close,
}

impl Request {
    pub fn task(&self, job: JobId) -> Bytes {
        [&[TASK][..], &encode_record(&(job, self))[..]]
            .concat()
            .into()
    }
}

/// Variant order is part of the peer protocol.
#[derive(Serialize, Deserialize)]
pub enum Reply {
    /// With the bytes that it has fetched from other shards.
    Done(Totals, usize),
    /// A later snapshot will have the columns.
    ColumnsPending,
    /// The columns are missing, or do not tell a weight.
    CannotLoad,
    OutOfTime,
    OutOfMemory(String),
}

#[derive(Default)]
pub struct Jobs(Arc<Table>);

type Table = Mutex<BTreeMap<JobId, Arc<Job>>>;

struct Job {
    number: usize,
    shards: Vec<Address>,
    /// The snapshots of this shard, which each round renews.
    parts: Vec<(u16, Address)>,
    is_closed: AtomicBool,
    worker: Mutex<Option<Worker>>,
    memory: Mutex<Held>,
    sent: Mutex<Sent>,
}

/// The messages of the last two rounds, by their receivers.
#[derive(Default)]
struct Sent {
    round: u32,
    last: Vec<Bytes>,
    before: Vec<Bytes>,
}

struct Held {
    grant: Grant,
    bytes_max: usize,
    worker_bytes: usize,
    /// Of the messages that the present round has fetched.
    fetched_bytes: usize,
}

impl Held {
    fn grow(&mut self, worker_bytes: usize, fetched_bytes: usize) -> Result<(), Error> {
        self.worker_bytes += worker_bytes;
        self.fetched_bytes += fetched_bytes;
        let (bytes, max) = (self.worker_bytes + self.fetched_bytes, self.bytes_max);
        let message = match bytes > max {
            true => format!(
                "its share of the graph needs more than a statement's {max} bytes of memory; select fewer labels and \
                 types, or spread the space over more nodes"
            ),
            false => match self.grant.cover(bytes) {
                Ok(()) => return Ok(()),
                Err(full) => format!("{full}; try again when fewer statements run"),
            },
        };
        Err(Error::new(ErrorKind::Limit, "MemoryLimit", message))
    }
}

/// The budget of one request.
struct Allowance {
    job: Arc<Job>,
    seams: Seams,
    deadline: Deadline,
    work: std::cell::Cell<usize>,
}

impl Meter for Allowance {
    fn charge(&mut self, bytes: usize) -> Result<(), Error> {
        self.job.memory.lock().grow(bytes, 0)
    }

    fn work(&self, units: usize) -> Result<(), Error> {
        self.work.set(self.work.get() + units);
        if self.work.get() < WORK_PER_CHECK {
            return Ok(());
        }
        self.work.set(0);
        match self.job.is_closed.load(Ordering::Relaxed) || self.deadline.has_passed(&self.seams) {
            true => Err(Error::new(
                ErrorKind::Interrupted,
                "Failure",
                "the statement has ended",
            )),
            false => Ok(()),
        }
    }
}

/// Ends a job when it is dropped, unless the job's request has succeeded.
struct Unfinished<'j>(Option<(&'j Table, JobId)>);

impl Drop for Unfinished<'_> {
    fn drop(&mut self) {
        if let Some((table, id)) = self.0 {
            close(table, id);
        }
    }
}

fn close(table: &Table, id: JobId) {
    let job = table.lock().remove(&id);
    if let Some(job) = job {
        job.is_closed.store(true, Ordering::Relaxed);
    }
}

fn lost() -> Refusal {
    Refusal::Stopped(VIEW_LOST.into())
}

fn reply_to(error: &Error) -> Result<Reply, Refusal> {
    match error.kind() {
        ErrorKind::Limit => Ok(Reply::OutOfMemory(error.message().to_owned())),
        ErrorKind::Interrupted => Ok(Reply::OutOfTime),
        _ => Err(Refusal::Storage(error.to_string())),
    }
}

/// Ends the job once its snapshot is released or has expired.
async fn sweep(seams: Seams, table: Weak<Table>, id: JobId, view: Weak<GraphView>) {
    loop {
        seams.clock.sleep(SWEEP_EVERY).await;
        let Some(table) = table.upgrade() else { return };
        if view.strong_count() == 0 {
            close(&table, id);
        }
        if !table.lock().contains_key(&id) {
            return;
        }
    }
}

impl Job {
    fn page(&self, round: u32, receiver: usize, offset: usize, len: usize) -> Option<Bytes> {
        let sent = self.sent.lock();
        let messages = match sent.round.checked_sub(round)? {
            0 => &sent.last,
            1 if planted!("algorithm-fetch-ignores-round") => &sent.last,
            1 => &sent.before,
            _ => return None,
        };
        let message = messages.get(receiver)?;
        let start = offset.min(message.len());
        Some(message.slice(start..message.len().min(start.saturating_add(len))))
    }
}

impl QueryRoom {
    pub(crate) async fn serve_algorithm(
        &self,
        task: Bytes,
        deadline: Deadline,
    ) -> Result<Bytes, Refusal> {
        let (id, request): (JobId, Request) = decode_record(&task)
            .map_err(|_| Refusal::Invalid("the round of an algorithm is malformed".into()))?;
        let table: &Table = &self.queries.algorithms.0;
        let job = table.lock().get(&id).cloned();
        let mut unfinished = Unfinished(None);
        let reply = match request {
            Request::Open {
                plan,
                shards,
                parts,
            } => {
                unfinished.0 = Some((table, id));
                self.open_shard(id, plan, shards, parts, deadline).await?
            }
            Request::Step { round, order } => {
                unfinished.0 = Some((table, id));
                let order = Order::decode(&order).map_err(Refusal::invalid)?;
                self.step_shard((id, job.ok_or_else(lost)?), round, order, deadline)
                    .await?
            }
            Request::Fetch {
                round,
                receiver,
                offset,
                len,
            } => {
                return job
                    .and_then(|it| it.page(round, receiver, offset, len))
                    .ok_or_else(lost);
            }
            Request::Close => {
                close(table, id);
                return Ok(Bytes::new());
            }
        };
        // After a reply that ends the statement, other shards may still fetch. The statement then closes all.
        unfinished.0 = None;
        Ok(encode_record(&reply))
    }

    fn allowance(&self, job: &Arc<Job>, deadline: Deadline) -> Allowance {
        Allowance {
            job: Arc::clone(job),
            seams: self.base.seams().clone(),
            deadline,
            work: 0.into(),
        }
    }

    async fn open_shard(
        &self,
        id: JobId,
        plan: Plan,
        shards: Vec<Address>,
        parts: Vec<(u16, Address)>,
        deadline: Deadline,
    ) -> Result<Reply, Refusal> {
        let (seams, pool) = (self.base.seams(), &self.queries.memory);
        let views = parts
            .iter()
            .map(|it| self.kept_view(it.1).map(|view| (it.0, view)));
        let views = views.collect::<Result<Vec<_>, Refusal>>()?;
        let (first, view) = views.first().ok_or_else(lost)?;
        let (number, view) = (
            plan.homes.get(usize::from(*first)).ok_or_else(lost)?.1,
            Arc::downgrade(view),
        );
        let job = Arc::new(Job {
            number,
            shards,
            parts,
            is_closed: AtomicBool::new(false),
            worker: Mutex::default(),
            memory: Mutex::new(Held {
                grant: Grant::new(&pool.account(Tenant::Anonymous)),
                bytes_max: pool.statement_bytes_max(),
                worker_bytes: 0,
                fetched_bytes: 0,
            }),
            sent: Mutex::default(),
        });
        let table = &self.queries.algorithms.0;
        {
            let mut table = table.lock();
            if table.len() >= SHARDS_MAX {
                return Err(Refusal::Overloaded(format!(
                    "it runs {SHARDS_MAX} algorithms"
                )));
            }
            table.insert(id, Arc::clone(&job));
        }
        seams.spawn(
            "algorithm-sweep",
            sweep(seams.clone(), Arc::downgrade(table), id, view),
        );
        let mut meter = self.allowance(&job, deadline);
        let work = move || -> Result<Reply, Refusal> {
            let mut columns = Vec::new();
            // Asking for missing columns has them built, so every part is asked.
            for (part, view) in &views {
                let found = view
                    .columns()
                    .map_err(|it| Refusal::Storage(it.to_string()))?;
                columns.extend(found.map(|it| (*part, it)));
            }
            if columns.len() < views.len() {
                return Ok(
                    match views.iter().any(|it| it.1.pending_columns().is_some()) {
                        true => Reply::ColumnsPending,
                        false => Reply::CannotLoad,
                    },
                );
            }
            let loaded = load(&plan, &columns, &mut meter);
            for (_, view) in &views {
                view.check()
                    .map_err(|it| Refusal::Storage(it.to_string()))?;
            }
            match loaded {
                Ok(Some(shard)) => *job.worker.lock() = Some(Worker::new(number, shard)),
                Ok(None) => return Ok(Reply::CannotLoad),
                Err(error) => return reply_to(&error),
            }
            Ok(Reply::Done(Totals::default(), 0))
        };
        seams.blocking(work).await
    }

    async fn step_shard(
        &self,
        (id, job): (JobId, Arc<Job>),
        round: u32,
        order: Order,
        deadline: Deadline,
    ) -> Result<Reply, Refusal> {
        let last_round = job.sent.lock().round;
        if last_round + 1 != round {
            return Err(lost());
        }
        for part in &job.parts {
            self.kept_view(part.1)?;
        }
        let (reader, asked) = (&*job, &order);
        let fetch = |sender| async move {
            let written = match asked.reads(sender, reader.number) {
                Some(Written::Now) if !planted!("algorithm-turn-reads-old-shares") => round,
                Some(_) => last_round,
                None => return Ok(Bytes::new()),
            };
            self.fetch_message((id, reader), sender, written, deadline)
                .await
        };
        let inbox = match try_join_all((0..job.shards.len()).map(fetch)).await {
            Ok(inbox) => inbox,
            Err(outcome) => return outcome,
        };
        let mut meter = self.allowance(&job, deadline);
        let work = move || -> Result<Reply, Refusal> {
            let inbox = Vec::from_iter(inbox.iter().map(|it| &it[..]));
            let stepped = match &mut *job.worker.lock() {
                Some(worker) => worker.step(&order, &inbox, &mut meter),
                None => return Err(lost()),
            };
            let fetched_bytes = std::mem::take(&mut job.memory.lock().fetched_bytes);
            let (totals, outbox) = match stepped {
                Ok(stepped) => stepped,
                Err(error) => return reply_to(&error),
            };
            let mut sent = job.sent.lock();
            sent.before = std::mem::replace(
                &mut sent.last,
                outbox.into_iter().map(Bytes::from).collect(),
            );
            sent.round = round;
            Ok(Reply::Done(totals, fetched_bytes))
        };
        self.base.seams().blocking(work).await
    }

    /// What `sender` has written for this shard in a round. The error is the outcome of the present round.
    async fn fetch_message(
        &self,
        (id, job): (JobId, &Job),
        sender: usize,
        round: u32,
        deadline: Deadline,
    ) -> Result<Bytes, Result<Reply, Refusal>> {
        if sender == job.number {
            return job
                .page(round, sender, 0, usize::MAX)
                .ok_or_else(|| Err(lost()));
        }
        let (mut message, len) = (Vec::new(), PAGE_BYTES.get());
        loop {
            let request = Request::Fetch {
                round,
                receiver: job.number,
                offset: message.len(),
                len,
            };
            let page = self
                .send_task(job.shards[sender], request.task(id), deadline)
                .await;
            let page = page.map_err(|it| Err(Refusal::Stopped(it.to_string())))?;
            let held = job.memory.lock().grow(0, page.len());
            held.map_err(|it| reply_to(&it))?;
            if page.len() < len && message.is_empty() {
                return Ok(page);
            }
            message.extend_from_slice(&page);
            if page.len() < len {
                return Ok(message.into());
            }
        }
    }
}
