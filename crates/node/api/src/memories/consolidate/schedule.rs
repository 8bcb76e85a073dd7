//! Consolidation on a schedule. The leader of the control group runs one space at a time, and records
//! the end of each run in the cluster map. A later leader repeats a run that has no such record.

use std::time::Duration;

use engram_cluster::control::extensions::{ExtensionChange, LastRun, Schedule};
use engram_cluster::control::{ClusterMap, SpaceExtensions, SpaceRecord};
use engram_cluster::routing::Deadline;
use engram_core::types::SpaceId;
use engram_proto::v1;

use super::{Run, rules};
use crate::WAIT_DEFAULT;
use crate::base::extensions::within;
use crate::base::failure::Failure;
use crate::jobs::Job;
use crate::memories::MemoriesRoom;

const SCHEDULE_PERIOD: Duration = Duration::from_secs(1);
const EVERY_MILLIS_MIN: u64 = 1_000;
/// Longest time between two scheduled consolidations, in milliseconds: 366 days.
const EVERY_MILLIS_MAX: u64 = 366 * 24 * 60 * 60 * 1_000;
/// A run that failed is repeated after this time, unless the next one is due earlier.
const RETRY_MILLIS: u64 = 5 * 60 * 1_000;
const FAILURE_CHARACTERS: usize = 300;

impl MemoriesRoom {
    pub(crate) async fn set_schedule(
        &self,
        request: v1::SetScheduleRequest,
        deadline: Deadline,
    ) -> Result<v1::ConsolidationSchedule, Failure> {
        let every_millis = request.every_millis;
        let rules = rules::from_api(request.rules.unwrap_or_default())?;
        let schedule = (every_millis != 0).then_some(Schedule {
            every_millis,
            rules,
        });
        if schedule.is_some() {
            let range = (EVERY_MILLIS_MIN as f64, EVERY_MILLIS_MAX as f64);
            within("the interval in milliseconds", every_millis as f64, range)?;
        }
        let space = self.space_to_consolidate(&request.space, deadline).await?;
        let change = match schedule {
            Some(schedule) if request.paused => ExtensionChange::SetPausedSchedule(schedule),
            schedule => ExtensionChange::SetSchedule(schedule),
        };
        let space = (self
            .base
            .change_extensions(space.config.space, change, deadline))
        .await?;
        Ok(api_schedule(&space.extensions))
    }

    pub(crate) async fn get_schedule(
        &self,
        request: v1::GetScheduleRequest,
        deadline: Deadline,
    ) -> Result<v1::ConsolidationSchedule, Failure> {
        let space = self.base.space(&request.space, deadline).await?;
        Ok(api_schedule(&space.extensions))
    }

    pub fn start_schedules(&self) {
        let job = self.base.job("schedules");
        job.every(SCHEDULE_PERIOD, self.clone(), |it, job| {
            Box::pin(it.run_schedules(job))
        });
    }

    async fn run_schedules(&self, job: &Job) {
        while let Some((space, schedule)) = self.most_overdue() {
            if let Err(error) = Box::pin(self.run_scheduled(&space, schedule, job)).await {
                let space = &space.config.name;
                tracing::debug!(space, %error, "the end of a consolidation was not recorded");
                job.record_failure();
                break;
            }
        }
    }

    fn most_overdue(&self) -> Option<(SpaceRecord, Schedule)> {
        let router = self.base.router();
        if self.base.inner.controls.leader() != Some(router.local()) {
            return None;
        }
        let (map, now_millis) = (router.map(), router.seams().clock.wall_millis());
        let spaces = map.spaces.values();
        let due = spaces.filter_map(|space| Some((due_millis(&space.extensions)?, space)));
        let (at, space) = due.min_by_key(|(at, _)| *at)?;
        let schedule = space.extensions.schedule.clone()?;
        (at <= now_millis).then(|| (space.clone(), schedule))
    }

    async fn run_scheduled(
        &self,
        space: &SpaceRecord,
        schedule: Schedule,
        job: &Job,
    ) -> Result<(), Failure> {
        let (router, id) = (self.base.router(), space.config.space);
        let mut map = router.watch_map();
        let replaced = async {
            let replaced = map.wait_for(|map| !has_schedule(map, id, &schedule)).await;
            drop(replaced);
        };
        let ended = tokio::select! {
            biased;
            () = replaced => return Ok(()),
            ended = Box::pin(Run::new(self, space, schedule.rules.clone()).finish()) => ended,
        };
        let failure = ended.err().map(|it| it.to_string()).unwrap_or_default();
        if !failure.is_empty() {
            metrics::counter!("engram_consolidation_failures_total").increment(1);
            let space = &space.config.name;
            tracing::warn!(space, failure, "a scheduled consolidation failed");
            job.record_failure();
        }
        let run = LastRun {
            ended_millis: router.seams().clock.wall_millis(),
            failure: failure.chars().take(FAILURE_CHARACTERS).collect(),
        };
        let change = ExtensionChange::FinishRun(schedule, run);
        let deadline = router.deadline(WAIT_DEFAULT);
        self.base
            .change_extensions(id, change, deadline)
            .await
            .map(drop)
    }
}

fn has_schedule(map: &ClusterMap, id: SpaceId, schedule: &Schedule) -> bool {
    let space = map.spaces.get(&id);
    space.is_some_and(|it| running_schedule(&it.extensions) == Some(schedule))
}

/// A run during a restore would group only some of the episodes.
fn running_schedule(extensions: &SpaceExtensions) -> Option<&Schedule> {
    let waits = extensions.is_schedule_paused || !extensions.restores.is_empty();
    extensions.schedule.as_ref().filter(|_| !waits)
}

fn due_millis(extensions: &SpaceExtensions) -> Option<u64> {
    let every = running_schedule(extensions)?.every_millis;
    Some(match &extensions.last_run {
        None => 0,
        Some(run) if run.failure.is_empty() => run.ended_millis + every,
        Some(run) => run.ended_millis + every.min(RETRY_MILLIS),
    })
}

fn api_schedule(extensions: &SpaceExtensions) -> v1::ConsolidationSchedule {
    let (schedule, run) = (extensions.schedule.as_ref(), extensions.last_run.as_ref());
    v1::ConsolidationSchedule {
        every_millis: schedule.map_or(0, |it| it.every_millis),
        rules: schedule.map(|it| rules::to_api(&it.rules)),
        last_run_millis: run.map_or(0, |it| it.ended_millis as i64),
        failure: run.map(|it| it.failure.clone()).unwrap_or_default(),
        paused: extensions.is_schedule_paused,
    }
}
