//! Compares each group's replica here with the others, and has it rebuilt when it is outvoted.
//!
//! Replicas at one sequence are compared as they are, which wakes no group. Only where they are at
//! different sequences, and so awake, does a mark go through the log, as for `verify`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::consensus::Consensus;
use engram_cluster::control::{ClusterMap, PartitionRecord};
use engram_cluster::membership::Liveness;
use engram_cluster::replica::Replicas;
use engram_cluster::routing::wire::Ask as _;
use engram_cluster::routing::{ATTEMPT_MAX, ReadAt};
use engram_core::command::PartitionCommand;
use engram_core::types::{GroupId, MarkId, NodeId, PartitionId};
use engram_proto::peer::{MarkDigests, MarkQuery};
use engram_proto::v1::VerificationEvent;
use engram_proto::v1::verification_event::Kind;
use futures::future::join_all;

use super::decision::{Action, Evidence, Faults, decide};
use crate::admin::AdminRoom;
use crate::jobs::Job;

/// Pause after each partition, which bounds the rate of comparisons.
const PARTITION_PAUSE: Duration = Duration::from_millis(10);
/// How long replicas may take to apply a mark and link what precedes it.
const MARK_WAIT: Duration = Duration::from_secs(5);
/// A replica in trouble is compared again after a quarter of its time in trouble, but at least this.
const RECHECK_PAUSE_MIN: Duration = Duration::from_secs(1);
/// An older scrub confirms no majority.
const CONFIRMATION_AGE_MAX: Duration = Duration::from_hours(24);

pub(super) struct Comparer {
    pub services: AdminRoom,
    pub consensus: Consensus,
    pub replicas: Arc<Replicas>,
    pub interval: Duration,
}

/// When a group is compared next. All times are of the monotonic clock.
#[derive(Clone, Copy, Default)]
struct Schedule {
    due: Duration,
    troubled_since: Option<Duration>,
    /// Scrubs of the other replicas count if they began after this.
    outvoted_since: Option<Duration>,
}

#[derive(Default)]
struct Agenda {
    schedules: BTreeMap<GroupId, Schedule>,
    /// The group that the next run compares, with its partitions.
    due: Option<(GroupId, BTreeSet<PartitionId>)>,
}

impl Comparer {
    pub fn start(self) {
        self.services.base.job("comparer").whenever(
            (self, Agenda::default()),
            |(it, agenda), _| Box::pin(it.until_due(agenda)),
            |(it, agenda), job| Box::pin(it.check_due(agenda, job)),
        );
    }

    async fn until_due(&self, agenda: &mut Agenda) {
        let (seams, findings) = (self.services.base.seams(), self.replicas.findings());
        let schedules = &mut agenda.schedules;
        loop {
            let mut groups = self.replicas.by_group();
            schedules.retain(|group, _| groups.contains_key(group));
            let damaged = findings.take_newly_damaged();
            for (group, partitions) in &groups {
                let schedule = schedules.entry(*group).or_insert_with(|| self.routine());
                if !partitions.is_disjoint(&damaged) {
                    schedule.due = self.now();
                    schedule.troubled_since.get_or_insert(schedule.due);
                }
            }
            self.forget_departed();
            let now = self.now();
            let due = schedules.iter().filter(|(_, it)| it.due <= now);
            let first = due.min_by_key(|(_, it)| (it.troubled_since.is_none(), it.due));
            if let Some((group, _)) = first {
                agenda.due = groups.remove_entry(group);
                return;
            }
            let next = schedules.values().map(|it| it.due - now).min();
            let found = findings.damage_found.notified();
            _ = seams.timeout(next.unwrap_or(self.interval), found).await;
        }
    }

    async fn check_due(&self, agenda: &mut Agenda, job: &Job) {
        if let Some((group, partitions)) = agenda.due.take() {
            let schedule = agenda.schedules.entry(group).or_default();
            *schedule = self.check(group, &partitions, *schedule, job).await;
        }
    }

    fn now(&self) -> Duration {
        self.services.base.seams().clock.monotonic()
    }

    fn routine(&self) -> Schedule {
        Schedule {
            due: self.now() + self.interval,
            ..Schedule::default()
        }
    }

    fn forget_departed(&self) {
        let (router, findings) = (self.services.base.router(), self.replicas.findings());
        let map = router.map();
        findings.retain(|id| {
            let place = map.partition(id);
            place.is_some_and(|(_, place)| map.serving(place.group).contains(&router.local()))
        });
        metrics::gauge!("engram_verification_alarms").set(findings.alarms() as f64);
    }

    /// Compares one group, acts on the result, and returns its next schedule.
    async fn check(
        &self,
        group: GroupId,
        partitions: &BTreeSet<PartitionId>,
        mut schedule: Schedule,
        job: &Job,
    ) -> Schedule {
        let evidence = self.gather(group, partitions, schedule.outvoted_since);
        let decided = evidence.await.map(|evidence| decide(&evidence));
        let (action, faults) = decided.unwrap_or((Action::Undecided, Faults::new()));
        if action != Action::Undecided {
            for id in partitions.iter().filter(|id| !faults.contains_key(id)) {
                if self.replicas.findings().clear_trouble(*id) {
                    tracing::info!(partition = %id, "verification finds no fault any more");
                }
            }
        }
        match action {
            Action::Keep => return self.routine(),
            Action::Undecided if schedule.troubled_since.is_none() => return self.routine(),
            Action::Undecided => {}
            Action::Alarm => self.report(Kind::Alarm, &faults),
            Action::Confirm => {
                self.report(Kind::Suspect, &faults);
                schedule.outvoted_since.get_or_insert(self.now());
            }
            Action::Rebuild { successor } => {
                match self.consensus.request_rebuild(group, successor).await {
                    Ok(()) => {
                        metrics::counter!("engram_verification_rebuilds_total").increment(1);
                        self.report(Kind::Rebuilt, &faults);
                        return self.routine();
                    }
                    Err(error) => {
                        tracing::warn!(%group, %error, "a rebuild has to wait");
                        job.record_failure();
                    }
                }
            }
        }
        let now = self.now();
        let troubled = now.saturating_sub(*schedule.troubled_since.get_or_insert(now));
        schedule.due = now + (troubled / 4).max(RECHECK_PAUSE_MIN).min(self.interval);
        schedule
    }

    /// `None` if the group cannot be compared now, or its replicas changed meanwhile.
    async fn gather(
        &self,
        group: GroupId,
        partitions: &BTreeSet<PartitionId>,
        outvoted_since: Option<Duration>,
    ) -> Option<Evidence> {
        let router = self.services.base.router();
        let (map, local) = (router.map(), router.local());
        // A read replica compares itself with the voters, and they do not ask it.
        let compared_in = |map: &ClusterMap| {
            let mut nodes = map.serving(group);
            nodes.retain(|node| *node == local || map.replicas(group).contains(node));
            nodes
        };
        let nodes = compared_in(&map);
        let runs = self.consensus.why_stopped(group).is_none();
        if !nodes.contains(&local) || !runs {
            return None;
        }
        let (mut compared, mut asked) = (BTreeMap::new(), nodes.clone());
        for id in partitions {
            if let Some((_, place)) = map.partition(*id) {
                let answers = self.digests(place, &asked, outvoted_since).await;
                if answers.len() > nodes.len() / 2 {
                    // A replica that hangs is waited for once, not for each partition.
                    asked.retain(|node| *node == local || answers.contains_key(node));
                }
                compared.insert(*id, answers);
                metrics::counter!("engram_verification_comparisons_total").increment(1);
                router.seams().clock.sleep(PARTITION_PAUSE).await;
            }
        }
        let newer = router.map();
        // One that was dropped or split meanwhile proves nothing, and need not be saved.
        compared.retain(|id, _| newer.partition(*id).is_some());
        (compared_in(&newer) == nodes).then(|| Evidence {
            local,
            leader: self.consensus.leadership(group).leader,
            replicas: nodes.len(),
            partitions: compared,
        })
    }

    /// The digests of the replicas that answer, at one sequence if possible.
    async fn digests(
        &self,
        place: PartitionRecord,
        nodes: &[NodeId],
        outvoted_since: Option<Duration>,
    ) -> BTreeMap<NodeId, MarkDigests> {
        let (services, router) = (&self.services, self.services.base.router());
        // The control plane counts marks from the bottom. Each node reuses one of its own.
        let mark = MarkId(u64::MAX - router.local().0);
        let query = |node: NodeId, newest| {
            let since = outvoted_since.filter(|_| node != router.local());
            let age = since.map(|since| self.now().saturating_sub(since));
            let age = age.map(|age| age.min(CONFIRMATION_AGE_MAX).as_millis() as u64);
            MarkQuery {
                mark: mark.0,
                deep: false,
                newest,
                scrubbed_within_millis: age,
            }
        };
        let is_dead = |node| services.base.inner.membership.liveness(node) == Liveness::Dead;
        let asked = nodes.iter().copied();
        let asked = asked.filter(|node| *node == router.local() || !is_dead(*node));
        let newest = asked.map(|node| {
            let query = query(node, true).into_read_query();
            async move {
                let read = router.read_at(node, place.id, &query, &ReadAt::Stale, ATTEMPT_MAX);
                Some((
                    node,
                    MarkQuery::unwrap_answer(read.await.ok()?.answer)?.digests,
                ))
            }
        });
        let newest: Vec<_> = join_all(newest).await.into_iter().flatten().collect();
        let sequences = newest
            .iter()
            .filter_map(|(_, it)| Some(it.as_ref()?.sequence));
        let is_level = sequences.collect::<BTreeSet<u64>>().len() <= 1;
        // A replica that is linking has no digests yet. A resting group is not woken to wait for it.
        let is_linking = newest.iter().any(|(_, digests)| digests.is_none());
        if !is_level || (is_linking && !self.consensus.rests(place.group)) {
            let command = PartitionCommand::Mark { mark };
            let marking = router.command(place, command, router.deadline(MARK_WAIT));
            if let Ok(applied) = marking.await {
                let (sequence, deadline) = (applied.sequence.0, router.deadline(MARK_WAIT));
                let notes = newest.iter().map(|(node, _)| {
                    services.note_of(*node, place, query(*node, false), sequence, deadline)
                });
                let notes = newest.iter().zip(join_all(notes).await);
                let notes = notes.filter_map(|((node, _), note)| Some((*node, note.ok()?)));
                return notes.collect();
            }
        }
        let newest = newest.into_iter();
        newest.filter_map(|(node, it)| Some((node, it?))).collect()
    }

    /// Records an event for each faulty partition, and logs those that are new.
    fn report(&self, kind: Kind, faults: &Faults) {
        let router = self.services.base.router();
        let map = router.map();
        for (id, reason) in faults {
            let Some((space, _)) = map.partition(*id) else {
                continue;
            };
            let space = space.config.name.as_str();
            let is_new = self.replicas.findings().note_event(VerificationEvent {
                kind: kind.into(),
                space: space.to_owned(),
                partition: id.0,
                node: router.local().0,
                reason: reason.clone(),
                at_millis: router.seams().clock.wall_millis(),
            });
            let message = match kind {
                _ if !is_new => continue,
                Kind::Alarm => {
                    metrics::counter!("engram_verification_alarms_total").increment(1);
                    "verification alarm: no healthy majority is confirmed, so nothing is rebuilt"
                }
                Kind::Rebuilt => "verification is rebuilding a replica from the majority",
                Kind::Suspect | Kind::Unspecified => "verification found a replica in the minority",
            };
            tracing::error!(space, partition = %id, reason, "{message}");
        }
    }
}
