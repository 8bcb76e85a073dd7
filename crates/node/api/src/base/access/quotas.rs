//! Quotas: setting them, measuring what spaces use, and refusing writes that would exceed them.
//!
//! Partitions keep their usage as it changes, so a measurement only asks them. One node (`steward`) adds the writes that
//! it has admitted since (`meter`), and measures again whenever the answer could depend on what those have really added.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::SpaceRecord;
use engram_cluster::control::tenancy::{Quota, TenancyChange, root_space};
use engram_cluster::routing::{CHUNK_RECORDS_MAX, Deadline};
use engram_core::command::Op;
use engram_core::device_sync::{MemoryState, Model, Push, SyncCommand};
use engram_core::limits::CONTENT_BYTES_MAX;
use engram_core::scope::{Scope, split_space};
use engram_core::types::MemoryId;
use engram_proto::convert::{ChunkBuilder, decode_chunk, decode_record};
use engram_proto::peer::StatusQuery;
use engram_proto::{log, v1};
use futures::future::OptionFuture;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use parking_lot::Mutex;

use super::AccessFailure;
use super::keys::{can_begin_space_name, invalid};
use super::meter::{Amount, Estimate, MEASURE_PAUSE, QUOTA_WAIT, Room, SharedMeter, Unit, Verdict};
use super::rules::{Growth, Need, stored_bytes};
use super::scope_quotas::{Additions, Share, has_quota_over, quota_in};
use super::steward::{Claim, Held, Reservation};
use crate::base::failure::Failure;
use crate::base::reads::linearizable;
use crate::base::token::Positions;
use crate::base::{Base, scopes};
use crate::jobs::Job;

const MEASURE_LIMIT: Duration = Duration::from_secs(60);
/// The pause after a failed measurement, and before a refused write is worth repeating.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// The bytes of a scope are measured by reading its records, so the pause after that is this many times as long.
const SCAN_PAUSE_FACTOR: u32 = 20;
/// A scan that takes less needs no pause.
const SHORT_SCAN: Duration = Duration::from_millis(250);
/// Terms, vectors, history and the records of sync can make a write this many times larger than it looks.
const GROWTH_FACTOR: u64 = 16;
/// The same for a write whose records and vectors have been counted.
const PLANNED_GROWTH_FACTOR: u64 = 4;
/// Forgets in branches add to history, but should work over quota. They end at this many times the limit of bytes.
const BRANCH_FORGETS_FACTOR: u64 = 2;
/// A text may become a chunk or a name for so many of its bytes.
const TEXT_BYTES_PER_MEMORY: u64 = 128;

/// The quotas of scopes that one write asks at a time.
const CLAIMS_AT_ONCE: usize = 32;

/// With so many meters, or twice as many as were last in use, a node forgets the others.
const METERS_KEPT: usize = 1_024;

#[derive(Default)]
pub(super) struct Meters(Mutex<MeterTable>);

#[derive(Default)]
struct MeterTable {
    /// By the name of the space or scope.
    meters: BTreeMap<String, (bool, Arc<SharedMeter>)>,
    in_use: usize,
}

impl Meters {
    /// A meter measures bytes only if it was started for a limit on them.
    fn of(&self, name: &str, quota: Quota) -> Arc<SharedMeter> {
        let (mut table, has_bytes) = (self.0.lock(), quota.bytes > 0);
        if let Some((_, meter)) = table.meters.get(name).filter(|(of, _)| *of == has_bytes) {
            return Arc::clone(meter);
        }
        // A meter without writes under way loses nothing: its successor begins with a measurement.
        if table.meters.len() >= METERS_KEPT.max(2 * table.in_use) {
            table.meters.retain(|_, (_, it)| Arc::strong_count(it) > 1);
            table.in_use = table.meters.len();
        }
        let meter = Arc::<SharedMeter>::default();
        (table.meters).insert(name.to_owned(), (has_bytes, Arc::clone(&meter)));
        meter
    }
}

/// Notes the memories that a sync stores.
fn add_states<'a>(added: &mut Additions, states: impl Iterator<Item = &'a MemoryState>) {
    for state in states {
        if let Some(id) = state.id() {
            added.add(id.as_str(), 1, state.bytes() as u64);
        }
    }
}

/// A page of a push that only removes is allowed over quota.
fn growth_of_push(record: &[u8]) -> Additions {
    let mut added = Additions::default();
    let Ok((_, push)) = decode_record::<(Model, Push)>(record) else {
        return added;
    };
    add_states(&mut added, push.memories.iter().map(|it| &it.state));
    for op in &push.edges {
        if let Some(addition) = &op.addition {
            let source = addition.from.as_ref().map_or("", MemoryId::as_str);
            added.add(source, 0, op.bytes() as u64);
        }
    }
    match added.total.added == Amount::default() {
        true => added,
        false => with_bytes_of(record, added),
    }
}

/// A record that does not decode is refused later, with its cause.
fn growth_of_device(record: &[u8]) -> Additions {
    let (command, mut added) = (
        decode_record::<SyncCommand>(record).ok(),
        Additions::default(),
    );
    add_states(&mut added, command.iter().flat_map(SyncCommand::states));
    with_bytes_of(record, added)
}

fn with_bytes_of(record: &[u8], added: Additions) -> Additions {
    let total = Amount {
        bytes: record.len() as u64,
        ..added.total.added
    };
    added.with_total(total, 0)
}

impl Need<'_> {
    /// Whether it is a push that only removes. It decodes the whole record.
    pub(super) fn pushes_only_removals(&self) -> bool {
        let removes = |record| growth_of_push(record).total.added == Amount::default();
        matches!(self.effect, super::rules::Effect::Write(Growth::Push(record)) if removes(record))
    }
}

fn api_quota(quota: Quota) -> v1::Quota {
    v1::Quota {
        memories: quota.memories,
        bytes: quota.bytes,
    }
}

impl Base {
    pub(crate) async fn set_quota(
        &self,
        request: v1::SetQuotaRequest,
        deadline: Deadline,
    ) -> Result<v1::Quota, Failure> {
        let v1::SetQuotaRequest {
            space,
            memories,
            bytes,
        } = request;
        let (name, _) = scopes::parse(&space)?;
        if name.is_empty() || !can_begin_space_name(name) {
            return Err(invalid(
                "a quota belongs to the name of one space, without a branch or a '*'",
            ));
        }
        let change = TenancyChange::SetQuota {
            space: space.clone(),
            memories,
            bytes,
        };
        self.change_tenancy(change, deadline).await?;
        let known = self.router().map().tenancy.quotas.get(&space).copied();
        let known = known.unwrap_or_default();
        Ok(v1::Quota {
            memories: memories.unwrap_or(known.memories),
            bytes: bytes.unwrap_or(known.bytes),
        })
    }

    pub(crate) async fn get_quota(
        &self,
        request: v1::GetQuotaRequest,
        deadline: Deadline,
    ) -> Result<v1::GetQuotaResponse, Failure> {
        self.confirm_keys().await?;
        let (revision, scope) = scopes::parse(&request.space)?;
        let space = root_space(revision);
        let name = scope
            .as_ref()
            .map_or(space.to_owned(), |it| it.of_space(space));
        let quota = self.quota_of(&name);
        if quota == Quota::default() {
            self.space(space, deadline).await?;
        }
        let used = self.measure(&name, quota, deadline).await?;
        Ok(v1::GetQuotaResponse {
            quota: Some(api_quota(quota)),
            used_memories: used.memories,
            used_bytes: (quota.bytes > 0).then_some(used.bytes),
        })
    }

    fn quota_of(&self, space: &str) -> Quota {
        quota_in(&self.router().map().tenancy, space)
    }

    fn quotas_of(&self, space: &SpaceRecord, added: &Additions) -> Vec<(String, Quota, Share)> {
        let scope = space.scope().map(Scope::name);
        added.quotas(&self.router().map().tenancy, space.root_name(), scope)
    }

    /// Admits a write, and holds its room for as long as the reservation lives.
    pub(super) async fn check_quota(
        &self,
        revision: &str,
        need: &Need<'_>,
        growth: Growth<'_>,
    ) -> Result<Option<Reservation>, Failure> {
        // The operation refuses the name of a scope that is not valid.
        let scope = need.scope.filter(|it| Scope::new(it).is_ok());
        let (map, space) = (self.router().map(), root_space(revision));
        if !has_quota_over(&map.tenancy, space, scope) {
            return Ok(None);
        }
        let of_request =
            |memories, bytes| (need.added.clone()).with_total(Amount { memories, bytes }, 0);
        let added = match growth {
            Growth::None => return Ok(None),
            Growth::Known { memories, bytes } | Growth::Preview { memories, bytes } => {
                of_request(memories, bytes)
            }
            Growth::Push(record) => growth_of_push(record),
            Growth::Device(record) => growth_of_device(record),
            Growth::Chunk(chunk) => Box::pin(self.growth_of_chunk(revision, chunk)).await,
            Growth::Inherited => of_request(0, 1),
        };
        let (mut quotas, mut factor) = (added.quotas(&map.tenancy, space, scope), 1);
        if matches!(growth, Growth::Inherited) {
            quotas.retain(|(_, quota, _)| quota.bytes > 0);
            factor = BRANCH_FORGETS_FACTOR;
        }
        let claims = quotas.iter().map(|(name, quota, share)| {
            let estimate = self.estimate(revision, need, share.added);
            let held = match growth {
                Growth::Preview { .. } => Estimate::default(),
                _ => estimate,
            };
            Claim::new(name, *quota, estimate.likely, held)
        });
        let claims = Vec::from_iter(claims);
        Box::pin(self.reserve(claims, factor)).await.map(Some)
    }

    /// Whether an operation has to work out what it adds, for [`Self::reserve_planned`].
    pub fn has_quota(&self, space: &SpaceRecord) -> bool {
        let scope = space.scope().map(Scope::name);
        has_quota_over(&self.router().map().tenancy, space.root_name(), scope)
    }

    /// Holds room for an operation whose request does not tell what it adds. The call must hold no other room, or it
    /// would wait for itself.
    pub(crate) async fn reserve_planned(
        &self,
        space: &SpaceRecord,
        added: &Additions,
    ) -> Result<Option<Reservation>, Failure> {
        let mut claims = Vec::new();
        for (name, quota, Share { added, freed }) in self.quotas_of(space, added) {
            let checked = Amount {
                memories: added.memories.saturating_sub(freed),
                ..added
            };
            let held = Estimate {
                likely: added,
                possible: Amount {
                    bytes: added.bytes.saturating_mul(PLANNED_GROWTH_FACTOR),
                    ..added
                },
            };
            claims.push(Claim::new(&name, quota, checked, held));
        }
        Box::pin(self.reserve(claims, 1)).await.map(Some)
    }

    /// Holds room for the memories that an admitted write derives.
    pub(crate) async fn reserve_more(
        &self,
        space: &SpaceRecord,
        added: &Additions,
    ) -> Result<Reservation, Failure> {
        let mut claims = Vec::new();
        for (name, quota, Share { added: likely, .. }) in self.quotas_of(space, added) {
            let held = Estimate {
                likely,
                possible: likely,
            };
            claims.push(Claim {
                is_more: true,
                ..Claim::new(&name, quota, likely, held)
            });
        }
        Box::pin(self.reserve(claims, 1)).await
    }

    /// `factor` raises the limits of bytes. The last claim comes after the others, so that all writes take the room of
    /// their space in the same order.
    async fn reserve(&self, mut claims: Vec<Claim>, factor: u64) -> Result<Reservation, Failure> {
        let (last, mut asked) = (claims.pop(), Vec::new());
        for claim in claims {
            asked.push(self.reserve_one(claim, factor));
        }
        let mut held: Vec<Held> = stream::iter(asked)
            .buffered(CLAIMS_AT_ONCE)
            .try_collect()
            .await?;
        if let Some(claim) = last {
            held.push(self.reserve_one(claim, factor).await?);
        }
        Ok(Reservation { _held: held })
    }

    async fn reserve_one(&self, mut claim: Claim, factor: u64) -> Result<Held, Failure> {
        claim.quota.bytes = claim.quota.bytes.saturating_mul(factor);
        let space = claim.space.clone();
        self.claim(claim).await.map_err(|verdict| match verdict {
            Verdict::Refuse((used, more, limit, unit)) => AccessFailure::Quota {
                space,
                used,
                more,
                limit: limit / factor,
                unit: match unit {
                    Unit::Memories => "memories",
                    Unit::Bytes => "bytes",
                },
                wait: RETRY_PAUSE,
            }
            .into(),
            Verdict::Admit | Verdict::Undecided => Failure::Busy {
                what: "writes to a space that is close to its quota",
                limit: 1,
            },
        })
    }

    fn meter_of(&self, claim: &Claim) -> Arc<SharedMeter> {
        self.state.access.meters.of(&claim.space, claim.quota)
    }

    /// Decides as the steward.
    pub(super) async fn claim_here(&self, claim: &Claim) -> Result<Room, Verdict> {
        let (shared, write) = (self.meter_of(claim), claim.held);
        match Box::pin(self.decide(&shared, claim)).await {
            Verdict::Admit => Ok(Room { shared, write }),
            other => Err(other),
        }
    }

    /// For a write that another steward has admitted.
    pub(super) fn take_over(&self, claim: &Claim) -> Room {
        let (shared, write) = (self.meter_of(claim), claim.held);
        shared.meter.send_modify(|meter| meter.open(write));
        Room { shared, write }
    }

    /// A restore leaves the memories alone that exist, and may send them again. A chunk that does not decode is
    /// refused later, with its cause.
    async fn growth_of_chunk(&self, revision: &str, chunk: &[u8]) -> Additions {
        let ops = decode_chunk(chunk, CHUNK_RECORDS_MAX).unwrap_or_default();
        let restored = |op: &Op| match op {
            Op::RestoreMemory(it) | Op::RestoreText(it, _) => Some(it.memory.id.to_string()),
            _ => None,
        };
        let (map, mut existing) = (self.router().map(), BTreeSet::new());
        if let Some(space) = map.space(revision) {
            let reading = linearizable(space, self.router().deadline(QUOTA_WAIT));
            let (ids, positions) = (
                Vec::from_iter(ops.iter().filter_map(restored)),
                &mut Positions::default(),
            );
            existing = (self.existing(&reading, ids, positions).await).unwrap_or_default();
        }
        let (mut new, mut added) = (ChunkBuilder::default(), Additions::default());
        for op in ops
            .iter()
            .filter(|op| restored(op).is_none_or(|id| !existing.contains(&id)))
        {
            new.push(op);
            let id = op.memory_or_slot().map_or("", MemoryId::as_str);
            let bytes = stored_bytes(1, log::op::Op::from(op).encoded_len());
            added.add(id, op.memory().is_some().into(), bytes);
        }
        let bytes = match new.records() {
            0 => 0,
            records => stored_bytes(records, new.finish().len()),
        };
        let memories = added.total.added.memories;
        added.with_total(Amount { memories, bytes }, 0)
    }

    fn estimate(&self, revision: &str, need: &Need<'_>, mut likely: Amount) -> Estimate {
        let map = self.router().map();
        let embedded =
            (map.space(revision)).filter(|it| need.texts.embeds && it.embedder().is_some());
        let vector_bytes = embedded.map_or(0, |it| u64::from(it.config.dimension) * 4);
        let derived = u64::from(need.texts.stores) * likely.bytes / TEXT_BYTES_PER_MEMORY;
        likely.bytes += likely.memories * vector_bytes;
        let possible = Amount {
            memories: likely.memories + derived,
            bytes: likely.bytes * GROWTH_FACTOR + need.updates * CONTENT_BYTES_MAX as u64,
        };
        Estimate { likely, possible }
    }

    /// Waits until it is known whether a claim fits, but no longer than [`QUOTA_WAIT`]. If it is admitted,
    /// what it holds is open in the meter.
    async fn decide(&self, shared: &Arc<SharedMeter>, claim: &Claim) -> Verdict {
        let (space, quota, growth) = (claim.space.as_str(), claim.quota, claim.checked);
        let seams = self.router().seams();
        let arrived = seams.clock.monotonic();
        let attempt = || {
            let (now, mut verdict, mut needs_task) =
                (seams.clock.monotonic(), Verdict::Undecided, false);
            shared.meter.send_if_modified(|meter| {
                verdict = match claim.is_more {
                    true => meter.verdict_on_more(quota, growth, arrived, now),
                    false => meter.verdict(quota, growth, arrived, now),
                };
                if verdict == Verdict::Admit {
                    meter.admit(claim.held, arrived, now);
                }
                if meter.needs_measurement(verdict, arrived) {
                    meter.is_wanted = true;
                    needs_task = !std::mem::replace(&mut meter.has_task, true);
                }
                false
            });
            if needs_task {
                let (services, shared) = (self.clone(), Arc::clone(shared));
                seams.spawn(
                    "quota",
                    services.keep_measuring(shared, space.to_owned(), quota),
                );
            }
            verdict
        };
        let mut changes = shared.meter.subscribe();
        let first = attempt();
        if first != Verdict::Undecided {
            return first;
        }
        let waiting = async {
            // Those in the queue may be waiting for this very write.
            let _turn = OptionFuture::from((!claim.is_more).then(|| shared.turn.lock())).await;
            loop {
                let verdict = attempt();
                if verdict != Verdict::Undecided || changes.changed().await.is_err() {
                    return verdict;
                }
            }
        };
        let waited = seams.timeout(QUOTA_WAIT, waiting).await;
        waited.unwrap_or_else(|_| attempt())
    }

    /// Measures until no call has asked for more.
    async fn keep_measuring(self, shared: Arc<SharedMeter>, space: String, quota: Quota) {
        let (clock, meter) = (&self.router().seams().clock, &shared.meter);
        let job = Job::new("quota", self.router().seams());
        let mut goes_on = true;
        while goes_on {
            let next_begins = meter.borrow().next_begins;
            clock
                .sleep(next_begins.saturating_sub(clock.monotonic()))
                .await;
            let _run = job.begin_run();
            let (began, deadline) = (clock.monotonic(), self.router().deadline(MEASURE_LIMIT));
            meter.send_modify(|meter| meter.begin_measurement(began));
            let measured = self.across_splits(|| Box::pin(self.measure(&space, quota, deadline)));
            let (measured, ended) = (measured.await, clock.monotonic());
            let pause = match &measured {
                // A short scan needs no pause, during which writes would be admitted by their estimates.
                Ok(_)
                    if quota.bytes > 0
                        && split_space(&space).1.is_some()
                        && ended - began > SHORT_SCAN =>
                {
                    ((ended - began) * SCAN_PAUSE_FACTOR).min(MEASURE_LIMIT)
                }
                Ok(_) => MEASURE_PAUSE,
                Err(error) => {
                    tracing::warn!(%error, "cannot measure a space; its quota goes by an estimate");
                    job.record_failure();
                    RETRY_PAUSE
                }
            };
            meter.send_modify(|meter| {
                meter.end_measurement(measured.ok());
                meter.next_begins = ended + pause;
                meter.has_task = meter.is_wanted;
                goes_on = meter.is_wanted;
            });
        }
    }

    /// The usage of a space and its branches, one partition after the other. Bytes are 0 unless they
    /// are limited.
    async fn measure(
        &self,
        name: &str,
        quota: Quota,
        deadline: Deadline,
    ) -> Result<Amount, Failure> {
        if let (space, Some(scope)) = scopes::parse(name)? {
            return Box::pin(self.measure_scope((space, &scope), quota.bytes > 0, deadline)).await;
        }
        let (map, mut usage) = (self.router().map(), Amount::default());
        let spaces = Vec::from_iter(map.family_named(name));
        for space in spaces {
            let reading = linearizable(space, deadline);
            for place in &space.partitions {
                let query = StatusQuery {
                    measures_records: quota.bytes > 0,
                };
                let status = self.ask(&reading, *place, query).await?.answer;
                usage = usage.plus(Amount {
                    memories: status.memories,
                    bytes: status.record_bytes,
                });
            }
        }
        Ok(usage)
    }
}
