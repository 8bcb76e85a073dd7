//! Runs the shards of an algorithm on the nodes that keep a statement's snapshots (ADR 0067).
//!
//! ```text
//! load   the columns of one node's partitions as one shard
//! jobs   a shard's worker on its node, and the messages that it keeps for the others
//! ```
//!
//! The statement's node sends orders and reads results. The other messages go from shard to shard. What a round means is
//! in [`engram_cypher::algorithms::sharded`].

mod jobs;
mod load;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use engram_api::WAIT_DEFAULT;
use engram_api::base::failure::{Failure, QueryFailure};
use engram_api::base::reads::unfit;
use engram_api::base::views::{Address, View};
use engram_core::types::NodeId;
use engram_cypher::algorithms::Meter;
use engram_cypher::algorithms::sharded::{Order, Shards, Totals, add_totals};
use engram_cypher::store::pushdown::Traffic;
use engram_cypher::{Error, ErrorKind, Result};
use engram_proto::convert::decode_record;
use futures::future::try_join_all;

use self::jobs::{JobId, Reply, Request};
pub use self::jobs::{Jobs, TASK};
pub use self::load::{NamedWeight, Plan, load};
use super::link::Link;
use super::snapshot::Snapshot;

/// One shard on each node that keeps a view of the snapshot.
pub struct OnNodes<'t> {
    link: Link,
    /// What `PROFILE` shows.
    traffic: &'t Cell<Traffic>,
    job: JobId,
    /// A view of each shard.
    shards: Arc<[Address]>,
    /// How many rounds have begun.
    rounds: u32,
    /// Keeps the addresses valid.
    _views: Vec<View>,
}

impl<'t> OnNodes<'t> {
    /// Blocks while each node loads its shard. `None` if one cannot.
    pub fn open(
        link: &Link,
        snapshot: &Snapshot,
        mut plan: Plan,
        traffic: &'t Cell<Traffic>,
    ) -> Result<Option<Self>> {
        let views = snapshot.views().map(|it| it.clone().expiring());
        let views = (views.collect::<Result<Vec<_>, Failure>>()).map_err(|it| link.fail(it))?;
        let mut nodes = BTreeMap::<NodeId, Vec<(u16, Address)>>::new();
        for (part, address) in (0..).zip(views.iter().filter_map(View::address)) {
            nodes.entry(address.node).or_default().push((part, address));
        }
        // A pack has no views.
        if nodes.values().map(Vec::len).sum::<usize>() != snapshot.parts.len() {
            return Ok(None);
        }
        for (shard, parts) in nodes.values().enumerate() {
            parts
                .iter()
                .for_each(|it| plan.homes[usize::from(it.0)].1 = shard);
        }
        let this = Self {
            link: link.clone(),
            traffic,
            job: link.seams().random_id(),
            shards: nodes.values().map(|parts| parts[0].1).collect(),
            rounds: 0,
            _views: views,
        };
        let requests = nodes.into_values().map(|parts| Request::Open {
            plan: plan.clone(),
            shards: this.shards.to_vec(),
            parts,
        });
        Ok(this.ask_all(0, requests)?.map(|_| this))
    }

    /// Gives each shard from `first` on its request, and adds their totals. `None` if one cannot load its shard.
    fn ask_all(
        &self,
        first: usize,
        requests: impl Iterator<Item = Request>,
    ) -> Result<Option<Totals>> {
        let (shards, tasks) = (&self.shards[first..], requests.map(|it| it.task(self.job)));
        let replies = self.send(shards.iter().copied().zip(tasks).collect())?;
        let mut all = Totals::default();
        for (reply, shard) in replies.iter().zip(shards) {
            match decode_record(reply) {
                Ok(Reply::Done(totals, bytes)) => {
                    all = add_totals(all, totals);
                    self.note_traffic(0, bytes);
                }
                Ok(Reply::ColumnsPending) if self.link.awaits_columns() => {
                    return Err(self.link.fail(QueryFailure::ColumnsPending));
                }
                Ok(Reply::CannotLoad | Reply::ColumnsPending) => return Ok(None),
                Ok(Reply::OutOfTime) => return Err(self.link.fail(QueryFailure::Timeout)),
                Ok(Reply::OutOfMemory(message)) => {
                    let message = format!("node {}: {message}", shard.node);
                    return Err(Error::new(ErrorKind::Limit, "MemoryLimit", message));
                }
                Err(_) => return Err(self.unfit()),
            }
        }
        Ok(Some(all))
    }

    fn send(&self, tasks: Vec<(Address, Bytes)>) -> Result<Vec<Bytes>> {
        let local = self.link.base().router().local();
        let sizes = Vec::from_iter(
            tasks
                .iter()
                .map(|(to, task)| (to.node != local).then_some(task.len())),
        );
        let replies = self.link.wait(|link| async move {
            let send = |(to, task)| link.call.services.send_task(to, task, link.deadline());
            try_join_all(tasks.into_iter().map(send)).await
        });
        // A node that is silent until the deadline has not lost its snapshot.
        let replies = replies.map_err(|it| self.link.check_interrupt().err().unwrap_or(it))?;
        let bytes = sizes
            .iter()
            .zip(&replies)
            .filter_map(|(sent, reply)| Some((*sent)? + reply.len()));
        self.note_traffic(1, bytes.sum());
        Ok(replies)
    }

    fn note_traffic(&self, rounds: u64, bytes: usize) {
        let mut traffic = self.traffic.get();
        traffic.rounds += rounds;
        traffic.bytes += bytes as u64;
        self.traffic.set(traffic);
    }

    fn unfit(&self) -> Error {
        self.link.fail(unfit("a round of an algorithm"))
    }
}

impl Shards for OnNodes<'_> {
    fn count(&self) -> usize {
        self.shards.len()
    }

    fn step_some(
        &mut self,
        shards: Range<usize>,
        order: &Order,
        _meter: &mut dyn Meter,
    ) -> Result<Totals> {
        self.rounds += u32::from(shards.start == 0);
        let request = Request::Step {
            round: self.rounds,
            order: order.encode(),
        };
        let totals = self.ask_all(shards.start, std::iter::repeat_n(request, shards.len()))?;
        totals.ok_or_else(|| self.unfit())
    }

    fn read(&mut self, from: &[(usize, usize)], len: usize) -> Result<Vec<Vec<u8>>> {
        if from.is_empty() {
            return Ok(Vec::new());
        }
        let task = |&(shard, offset): &(usize, usize)| {
            let request = Request::Fetch {
                round: self.rounds,
                receiver: shard,
                offset,
                len,
            };
            (self.shards[shard], request.task(self.job))
        };
        let pages = self.send(from.iter().map(task).collect())?;
        Ok(pages.into_iter().map(Vec::from).collect())
    }
}

impl Drop for OnNodes<'_> {
    /// Does not wait for the answers. If a request is lost, the job ends with its snapshot.
    fn drop(&mut self) {
        let (seams, task) = (self.link.seams(), Request::Close.task(self.job));
        let deadline = self.link.base().router().deadline(WAIT_DEFAULT);
        for &to in self.shards.iter() {
            let (room, task) = (self.link.call.services.clone(), task.clone());
            seams.spawn("algorithm-close", async move {
                drop(room.send_task(to, task, deadline).await);
            });
        }
    }
}
