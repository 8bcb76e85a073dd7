//! What a node does for cuts (ADR 0064): it keeps their states for backups and exports, and schedules their holds.
//!
//! A kept state is a snapshot of the store. It needs no replica, so it outlasts a split or a move.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::filter::Filter;
use engram_core::partition::{Partition, PartitionView, Selection};
use engram_core::scope::Scope;
use engram_core::storage::WritePosition;
use engram_core::types::{EdgeContext, MemoryId, PartitionId, Sequence, SpaceId};
use engram_proto::peer::{
    BackUpOpenQuery, BackUpPageQuery, ExistsAnswer, ExistsQuery, ExportQuery,
};
use engram_proto::v1;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;

use super::answer;
use super::backups::{Backups, begun_of};
use super::expiring::Expiring;
use super::refusal::Refusal;
use super::wire::{Answer, Ask, Query, Record, Served};
use crate::control::ClusterMap;
use crate::replica::Replicas;
use crate::seams::Seams;

/// States of partitions that one node keeps for backups and exports.
const KEPT_STATES_MAX: usize = 16_384;
/// Holds begin so many times their length apart, so that writers keep 95 % of the time.
const HOLD_SPACING: u32 = 20;
/// The longest time between the beginnings of two holds, while cuts wait for one.
pub const HOLD_PERIOD_MAX: Duration = Duration::from_secs(3);

/// The reason of the [`Refusal::Invalid`] for a state that is not kept.
const STATE_LOST: &str = "it no longer has the snapshot";

/// Random, and new for each attempt.
pub type CutId = [u8; 16];

/// Has a replica keep its newest state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Keep {
    pub cut: CutId,
    pub scope: Option<String>,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Kept {
    pub sequence: Sequence,
    /// The state has no locks.
    pub is_settled: bool,
}

impl Ask for Keep {
    const NAME: &'static str = "keep";
    type Partial = Kept;
    type Codec = Record;
}

/// A node answers these without a replica. Variant order is part of the peer protocol.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum CutRequest {
    /// Asks how long to wait before holding the partitions that begin with this one.
    Turn {
        last_hold: Duration,
    },
    /// The name and the encoded query of a read of a kept state. The answer is that query's own.
    Read(CutId, String, Vec<u8>),
    /// Concerns all states of the cut on the node.
    Renew(CutId),
    ReleaseAll(CutId),
    ReleaseOne(CutId),
    /// As `Renew`, for a reader that pauses. It skips the states for which a purge, or the freeing of disk space, waits.
    Linger(CutId),
}

impl Ask for CutRequest {
    const NAME: &'static str = "cut";
    /// The wait for a turn, and otherwise zero.
    type Partial = Duration;
    type Codec = Record;
}

pub(super) struct Cuts {
    seams: Seams,
    map: watch::Receiver<Arc<ClusterMap>>,
    backups: Backups,
    states: Arc<Expiring<(CutId, PartitionId), State>>,
    schedule: Mutex<Schedule>,
}

struct State {
    space: SpaceId,
    /// The position of the store just before the view was taken.
    position: WritePosition,
    view: PartitionView,
    scope: Option<(Scope, Selection)>,
    begun: v1::BackUpBegun,
}

/// When the latest hold of a space begins, by its first partition.
#[derive(Default)]
struct Schedule(BTreeMap<PartitionId, Duration>);

impl Schedule {
    /// Returns the wait for the next hold. All nodes that ask before it begins get the same one, so their holds overlap.
    fn next(&mut self, first: PartitionId, last_hold: Duration, now: Duration) -> Duration {
        self.0.retain(|_, begins| *begins + HOLD_PERIOD_MAX > now);
        let period = last_hold.saturating_mul(HOLD_SPACING).min(HOLD_PERIOD_MAX);
        let begins = match self.0.get(&first) {
            Some(begins) if *begins > now => *begins,
            Some(began) => now.max(*began + period),
            None => now,
        };
        self.0.insert(first, begins);
        begins - now
    }
}

impl Cuts {
    pub fn new(seams: Seams, map: watch::Receiver<Arc<ClusterMap>>, backups: Backups) -> Self {
        // The state of a dropped space would keep its records on disk.
        let newest = map.clone();
        let is_dropped = move |it: &State| !newest.borrow().spaces.contains_key(&it.space);
        let states = Expiring::new(seams.clone(), KEPT_STATES_MAX, is_dropped);
        Self {
            seams,
            map,
            backups,
            states,
            schedule: Mutex::default(),
        }
    }

    pub fn keep(
        &self,
        replica: &Partition,
        query: &Query,
        replicas: Option<&Replicas>,
    ) -> Result<Answer, Refusal> {
        let Keep { cut, scope } = Keep::parse(query)?.clone();
        let position = replicas.map(Replicas::write_position).unwrap_or_default();
        let map = Arc::clone(&self.map.borrow());
        let (space, _) = map.partition(replica.id()).ok_or(Refusal::NoReplica)?;
        let scope = scope.as_deref().map(Scope::new).transpose();
        let scope = scope.map_err(Refusal::invalid)?.map(|scope| {
            let selection = replica.select(Some(Filter::of_scope(&scope)));
            (scope, selection)
        });
        let view = (scope.as_ref()).map_or_else(|| replica.view(), |it| it.1.view().clone());
        let standing = replica.standing();
        if replica.is_retired() {
            return Err(Refusal::NoReplica);
        }
        let state = Arc::new(State {
            space: space.config.space,
            position,
            begun: begun_of(replica, &view),
            view,
            scope,
        });
        // A request that arrives twice must not replace a state that the cut has confirmed.
        let Some(state) = self.states.insert((cut, replica.id()), state) else {
            let why = format!("it keeps {KEPT_STATES_MAX} snapshots for backups and exports");
            return Err(Refusal::Overloaded(why));
        };
        let sequence = state.view.sequence();
        Ok(Keep::wrap_answer(Kept {
            sequence,
            is_settled: standing.confirms(sequence),
        }))
    }

    pub async fn serve(
        &self,
        partition: PartitionId,
        query: &Query,
        replicas: Option<&Replicas>,
    ) -> Result<Served, Refusal> {
        let (now, mut wait) = (self.seams.clock.monotonic(), Duration::ZERO);
        let served = |answer| Served {
            position: EdgeContext::default(),
            answer,
        };
        let request = CutRequest::parse(query)?.clone();
        let all = |cut: CutId| (cut, PartitionId(0))..=(cut, PartitionId(u64::MAX));
        match request {
            CutRequest::Read(cut, name, query) => {
                let query = Query::received(name, query.into());
                return self.read((cut, partition), query).await.map(served);
            }
            CutRequest::Turn { last_hold } => {
                wait = self.schedule.lock().next(partition, last_hold, now);
            }
            CutRequest::Renew(cut) => self.states.renew_if(all(cut), |_| true),
            CutRequest::Linger(cut) => self.states.renew_if(all(cut), |state| {
                replicas.is_some_and(|it| !it.cleared().awaits_view(state.position))
            }),
            CutRequest::ReleaseAll(cut) => self.states.remove_all(&all(cut)),
            CutRequest::ReleaseOne(cut) => drop(self.states.remove(&(cut, partition))),
        }
        Ok(served(CutRequest::wrap_answer(wait)))
    }

    async fn read(&self, key: (CutId, PartitionId), query: Query) -> Result<Answer, Refusal> {
        let state = self
            .states
            .get(&key)
            .ok_or_else(|| Refusal::invalid(STATE_LOST))?;
        if BackUpOpenQuery::accepts(&query) {
            let (view, begun) = (state.view.clone(), state.begun.clone());
            return query.answer(|it| self.backups.open_view(view, begun, it));
        }
        let backups = self.backups.clone();
        (self.seams.blocking(move || state.answer(&query, &backups))).await
    }
}

impl State {
    /// Blocks.
    fn answer(&self, query: &Query, backups: &Backups) -> Result<Answer, Refusal> {
        match query.name() {
            BackUpPageQuery::NAME => query.answer(|it| backups.page(self.view.partition(), it)),
            ExportQuery::NAME => {
                let scope = self.scope.as_ref().map(|it| (&it.0, &it.1));
                query.answer(|it| answer::export_view(&self.view, scope, it))
            }
            ExistsQuery::NAME => query.answer(|query: &ExistsQuery| {
                let ids = query.ids.iter().map(|id| MemoryId::new(id.as_str()));
                let ids = ids
                    .collect::<Result<Vec<_>, _>>()
                    .map_err(Refusal::invalid)?;
                let found = self.view.get(&ids, false)?;
                let exists = found.memories.iter().map(Option::is_some).collect();
                Ok(ExistsAnswer { exists })
            }),
            _ => Err(Refusal::invalid("unknown query type")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn holds_of_all_nodes_overlap_and_take_a_twentieth_of_the_time() {
        let mut schedule = Schedule::default();
        let mut wait = |first, last_hold, now| {
            let [last_hold, now] = [last_hold, now].map(Duration::from_millis);
            (schedule.next(PartitionId(first), last_hold, now)).as_millis()
        };
        assert_eq!(wait(1, 0, 100), 0);
        assert_eq!(wait(1, 5, 106), 94);
        assert_eq!(wait(1, 7, 120), 80, "another node joins that hold");
        assert_eq!(wait(2, 7, 120), 0, "another space");
        assert_eq!(wait(1, 5, 300), 0, "writers have had their time");
        assert_eq!(wait(1, 1_000, 1_300), 2_000, "the period has a limit");
    }
}
