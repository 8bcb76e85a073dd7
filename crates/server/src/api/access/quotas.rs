//! Quotas: setting them, measuring what spaces use, and refusing writes that would exceed them.
//!
//! A node adds the writes that it admits to its last measurement. It measures again when that is old,
//! and before it refuses, so that room which was freed a moment ago counts.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::control::tenancy::{Quota, TenancyChange, root_space};
use engram_cluster::routing::{CHUNK_RECORDS_MAX, Deadline};
use engram_core::device_sync::{Model, Push};
use engram_proto::convert::{decode_chunk, decode_record};
use engram_proto::peer::StatusQuery;
use engram_proto::peer::read_query::Query;
use engram_proto::peer::served::Answer;
use engram_proto::v1;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::AccessFailure;
use super::keys::{can_begin_space_name, invalid};
use super::rules::Growth;
use crate::api::Services;
use crate::api::failure::Failure;
use crate::api::history::linearizable;
use crate::api::reads::unfit;

/// A write starts a measurement if the last one is older.
const MEASURE_AFTER: Duration = Duration::from_secs(1);
/// How long a write waits for a measurement before it is decided by the estimate.
const MEASURE_WAIT: Duration = Duration::from_millis(500);
const MEASURE_LIMIT: Duration = Duration::from_secs(60);
const MEASURE_PAUSE_MIN: Duration = Duration::from_millis(10);
/// Measuring bytes reads all records, so the pause after it is this many times as long.
const SCAN_PAUSE_FACTOR: u32 = 20;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Usage {
    memories: u64,
    bytes: u64,
}

impl Usage {
    fn plus(self, other: Self) -> Self {
        Self {
            memories: self.memories.saturating_add(other.memories),
            bytes: self.bytes.saturating_add(other.bytes),
        }
    }
}

/// What a node knows of the usage of one space.
#[derive(Default)]
struct Meter {
    measured: Usage,
    /// Admitted before the running measurement began, and since then.
    admitted: [Usage; 2],
    /// When the last measurement began.
    began: Option<Duration>,
    next_begins: Duration,
    is_wanted: bool,
    has_task: bool,
    /// Why the last measurement failed.
    failure: Option<Failure>,
}

impl Meter {
    fn used(&self) -> Usage {
        self.measured.plus(self.admitted[0]).plus(self.admitted[1])
    }

    /// The usage, the growth, the limit and the unit of what `growth` would exceed.
    fn exceeded(&self, quota: Quota, growth: Usage) -> Option<(u64, u64, u64, &'static str)> {
        let used = self.used();
        let limits = [
            (used.memories, growth.memories, quota.memories, "memories"),
            (used.bytes, growth.bytes, quota.bytes, "bytes"),
        ];
        limits.into_iter().find(|&(used, more, limit, _)| {
            limit > 0 && more > 0 && used.saturating_add(more) > limit
        })
    }
}

type SharedMeter = Arc<watch::Sender<Meter>>;

/// By the name of the space, with the quota that each was started for.
#[derive(Default)]
pub(super) struct Meters(Mutex<BTreeMap<String, (Quota, SharedMeter)>>);

impl Meters {
    fn of(&self, space: &str, quota: Quota, quotas: &BTreeMap<String, Quota>) -> SharedMeter {
        let mut meters = self.0.lock();
        if let Some((_, meter)) = meters.get(space).filter(|(of, _)| *of == quota) {
            return Arc::clone(meter);
        }
        meters.retain(|space, _| quotas.contains_key(space));
        let meter = Arc::new(watch::Sender::new(Meter::default()));
        meters.insert(space.to_owned(), (quota, Arc::clone(&meter)));
        meter
    }
}

/// A page of a push that only removes is allowed over quota.
fn growth_of_push(record: &[u8]) -> Usage {
    let Ok((_, push)) = decode_record::<(Model, Push)>(record) else {
        return Usage::default();
    };
    let written = push.memories.iter().filter(|it| it.state.image.is_some());
    let memories = written.count() as u64;
    match memories > 0 || push.edges.iter().any(|it| it.addition.is_some()) {
        true => Usage {
            memories,
            bytes: record.len() as u64,
        },
        false => Usage::default(),
    }
}

/// A chunk that does not decode is refused later, with its cause.
fn growth_of_chunk(chunk: &[u8]) -> Usage {
    let ops = decode_chunk(chunk, CHUNK_RECORDS_MAX).unwrap_or_default();
    Usage {
        memories: ops.iter().filter(|op| op.memory().is_some()).count() as u64,
        bytes: chunk.len() as u64,
    }
}

fn api_quota(quota: Quota) -> v1::Quota {
    v1::Quota {
        memories: quota.memories,
        bytes: quota.bytes,
    }
}

impl Services {
    pub(crate) async fn set_quota(
        &self,
        request: v1::SetQuotaRequest,
        deadline: Deadline,
    ) -> Result<v1::Quota, Failure> {
        self.require_finished_upgrade("a quota")?;
        let v1::SetQuotaRequest {
            space,
            memories,
            bytes,
        } = request;
        if space.is_empty() || !can_begin_space_name(&space) {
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
        let known = self.quota_of(&space);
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
        let space = root_space(&request.space);
        let quota = self.quota_of(space);
        if quota == Quota::default() {
            self.space(space, deadline).await?;
        }
        let used = match quota.bytes {
            0 => self.measure(space, quota, deadline).await?,
            _ => self.recent_usage(space, quota, deadline).await?,
        };
        Ok(v1::GetQuotaResponse {
            quota: Some(api_quota(quota)),
            used_memories: used.memories,
            used_bytes: (quota.bytes > 0).then_some(used.bytes),
        })
    }

    /// The usage from the measurements that writes use too, so that callers cannot make a node scan more often.
    async fn recent_usage(
        &self,
        space: &str,
        quota: Quota,
        deadline: Deadline,
    ) -> Result<Usage, Failure> {
        let seams = self.router().seams();
        let (meter, now) = (self.meter_of(space, quota), seams.clock.monotonic());
        let is_final = |it: &Meter| it.began >= Some(now) || it.next_begins >= now + MEASURE_WAIT;
        if !is_final(&meter.borrow()) {
            self.ask_for_measurement(&meter, space, quota);
        }
        let mut meter = meter.subscribe();
        let measured = async {
            let meter = meter.wait_for(is_final).await.ok()?;
            Some(meter.failure.clone().map_or(Ok(meter.used()), Err))
        };
        let measured = seams.timeout(deadline.left(seams), measured).await;
        measured.ok().flatten().unwrap_or(Err(Failure::Busy {
            what: "measurements of this space's usage",
            limit: 1,
        }))
    }

    fn meter_of(&self, space: &str, quota: Quota) -> SharedMeter {
        (self.inner.access.meters).of(space, quota, &self.router().map().tenancy.quotas)
    }

    fn quota_of(&self, space: &str) -> Quota {
        let quota = self.router().map().tenancy.quotas.get(space).copied();
        quota.unwrap_or_default()
    }

    pub(super) async fn check_quota(
        &self,
        revision: &str,
        growth: &Growth<'_>,
    ) -> Result<(), Failure> {
        let space = root_space(revision);
        let quota = self.quota_of(space);
        let (growth, is_stored) = match *growth {
            _ if quota == Quota::default() => return Ok(()),
            Growth::None => return Ok(()),
            Growth::Known { memories, bytes } => (Usage { memories, bytes }, true),
            Growth::Load { memories, bytes } => (Usage { memories, bytes }, false),
            Growth::Push(record) => (growth_of_push(record), true),
            Growth::Chunk(chunk) => (growth_of_chunk(chunk), true),
        };
        let meter = self.meter_of(space, quota);
        Box::pin(self.refresh(&meter, space, quota, growth)).await;
        let (now, mut verdict) = (self.router().seams().clock.monotonic(), Ok(()));
        meter.send_if_modified(|meter| {
            match meter.exceeded(quota, growth) {
                Some((used, more, limit, unit)) => {
                    let wait = meter.next_begins.saturating_sub(now).max(MEASURE_AFTER);
                    let space = space.to_owned();
                    verdict = Err(AccessFailure::Quota {
                        space,
                        used,
                        more,
                        limit,
                        unit,
                        wait,
                    });
                }
                None if is_stored => meter.admitted[1] = meter.admitted[1].plus(growth),
                None => {}
            }
            false
        });
        Ok(verdict?)
    }

    /// Asks for a measurement if one is due, and waits for it if the decision may depend on it.
    async fn refresh(&self, meter: &SharedMeter, space: &str, quota: Quota, growth: Usage) {
        let seams = self.router().seams();
        let now = seams.clock.monotonic();
        let (is_due, waits) = {
            let meter = meter.borrow();
            let is_old = meter.began.is_none_or(|began| now > began + MEASURE_AFTER);
            let is_in_doubt = meter.began.is_none() || meter.exceeded(quota, growth).is_some();
            (
                is_old || is_in_doubt,
                is_in_doubt && meter.next_begins < now + MEASURE_WAIT,
            )
        };
        if is_due {
            self.ask_for_measurement(meter, space, quota);
        }
        if waits {
            let mut meter = meter.subscribe();
            let measured = async { meter.wait_for(|it| it.began >= Some(now)).await.is_ok() };
            let _ = seams.timeout(MEASURE_WAIT, measured).await;
        }
    }

    fn ask_for_measurement(&self, meter: &SharedMeter, space: &str, quota: Quota) {
        let mut needs_task = false;
        meter.send_if_modified(|meter| {
            meter.is_wanted = true;
            needs_task = !std::mem::replace(&mut meter.has_task, true);
            false
        });
        if needs_task {
            let measuring = self
                .clone()
                .keep_measuring(Arc::clone(meter), space.to_owned(), quota);
            self.router().seams().spawn("quota", measuring);
        }
    }

    /// Measures until no call has asked for more.
    async fn keep_measuring(self, meter: SharedMeter, space: String, quota: Quota) {
        let clock = &self.router().seams().clock;
        let mut goes_on = true;
        while goes_on {
            let next_begins = meter.borrow().next_begins;
            clock
                .sleep(next_begins.saturating_sub(clock.monotonic()))
                .await;
            meter.send_modify(|meter| {
                meter.is_wanted = false;
                meter.admitted = [meter.admitted[0].plus(meter.admitted[1]), Usage::default()];
            });
            let (began, deadline) = (clock.monotonic(), self.router().deadline(MEASURE_LIMIT));
            let measured = Box::pin(self.measure(&space, quota, deadline)).await;
            let ended = clock.monotonic();
            meter.send_modify(|meter| {
                meter.failure = measured.as_ref().err().cloned();
                let pause = match measured {
                    Ok(usage) => {
                        (meter.measured, meter.admitted[0]) = (usage, Usage::default());
                        let factor = if quota.bytes > 0 {
                            SCAN_PAUSE_FACTOR
                        } else {
                            0
                        };
                        ((ended - began) * factor).clamp(MEASURE_PAUSE_MIN, MEASURE_LIMIT)
                    }
                    Err(error) => {
                        tracing::warn!(%error, "cannot measure a space; its quota goes by an estimate");
                        ((ended - began) * SCAN_PAUSE_FACTOR).clamp(MEASURE_AFTER, MEASURE_LIMIT)
                    }
                };
                (meter.began, meter.next_begins) = (Some(began), ended + pause);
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
    ) -> Result<Usage, Failure> {
        if quota.bytes > 0 {
            metrics::counter!("engram_quota_scans_total").increment(1);
        }
        let (map, mut usage) = (self.router().map(), Usage::default());
        let spaces = Vec::from_iter(map.spaces.values().filter(|it| it.root_name() == name));
        for space in spaces {
            let reading = linearizable(space, deadline);
            for place in &space.partitions {
                let query = Query::Status(StatusQuery {
                    measures_records: quota.bytes > 0,
                });
                let (_, read) = self.ask(&reading, *place, query).await?;
                let Answer::Status(status) = read.answer else {
                    return Err(unfit("a status"));
                };
                usage = usage.plus(Usage {
                    memories: status.memories,
                    bytes: status.record_bytes,
                });
            }
        }
        Ok(usage)
    }
}
