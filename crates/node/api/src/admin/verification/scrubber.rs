//! Scrubs this node's replicas one after another, at a bounded rate. A scrub only reads, so it
//! wakes no group. Its view keeps deleted records in the files, so it does not pause while a purge or
//! a drop waits for it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use engram_cluster::config::VerificationConfig;
use engram_cluster::replica::{Replicas, ScrubResult};
use engram_cluster::seams::Seams;
use engram_core::partition::{Partition, Scrub, Scrubbed};
use engram_core::planted;
use engram_core::storage::WritePosition;
use engram_core::types::PartitionId;

use crate::jobs::Job;

/// Bytes that one step reads.
const STEP_BYTES_MAX: u64 = 256 << 10;
/// What a step counts at least, so that many empty partitions keep to the rate too.
const STEP_BYTES_MIN: u64 = 64 << 10;
/// How often a pausing scrub looks whether its view is awaited.
const LOOK_PERIOD: Duration = Duration::from_secs(1);

pub(super) struct Scrubber {
    pub job: Job,
    pub seams: Seams,
    pub replicas: Arc<Replicas>,
    pub config: VerificationConfig,
    /// The rate of scrubs that a comparison has requested.
    pub requested_bytes_per_second: u64,
}

/// A scrub under way.
struct Pass {
    partition: Arc<Partition>,
    scrub: Scrub,
    began: Duration,
    /// Of the store, before the scrub took its view.
    position: WritePosition,
}

impl Scrubber {
    pub async fn run(self) {
        let findings = self.replicas.findings();
        let (mut queue, mut pass) = (VecDeque::new(), None);
        // When the next periodic work is due. A short-lived process does none.
        let mut due = self.next_listing();
        loop {
            while let Some(id) = findings.requested_scrub() {
                self.scrub_requested(id).await;
                findings.end_request(id);
            }
            let requested = findings.scrub_requested.notified();
            let Some(at) = due else {
                requested.await;
                continue;
            };
            let wait = at.saturating_sub(self.now());
            let (wait, is_due) = match &pass {
                Some(begun) if self.is_awaited(begun) => (Duration::ZERO, true),
                Some(_) => (wait.min(LOOK_PERIOD), wait <= LOOK_PERIOD),
                None => (wait, true),
            };
            if self.seams.timeout(wait, requested).await.is_ok() || !is_due {
                continue;
            }
            if pass.is_none() && queue.is_empty() {
                queue = self.due_partitions();
            }
            while pass.is_none()
                && let Some(id) = queue.pop_front()
            {
                pass = self.begin(id).await;
            }
            let mut pause = Duration::ZERO;
            if let Some(begun) = pass.take() {
                (pass, pause) = self.step(begun, self.config.scrub_bytes_per_second).await;
            }
            due = match pass.is_none() && queue.is_empty() {
                true => self.next_listing().map(|at| at + pause),
                false => Some(self.now() + pause),
            };
        }
    }

    fn now(&self) -> Duration {
        self.seams.clock.monotonic()
    }

    fn is_awaited(&self, pass: &Pass) -> bool {
        self.replicas.cleared().awaits_view(pass.position)
    }

    fn next_listing(&self) -> Option<Duration> {
        let (verify, scrub) = self.config.interval.zip(self.config.scrub_interval)?;
        Some(self.now() + verify.min(scrub))
    }

    fn due_partitions(&self) -> VecDeque<PartitionId> {
        let (findings, now) = (self.replicas.findings(), self.now());
        let interval = self.config.scrub_interval.unwrap_or_default();
        let open = self.replicas.open_partitions().into_iter();
        let open = BTreeMap::from_iter(open.map(|(_, it)| (it.id(), findings.last_scrub(&it))));
        let mut due = VecDeque::from(self.replicas.ids());
        due.retain(|id| {
            let began = match open.get(id) {
                Some(last) => last.as_ref().map(|it| it.began),
                None => findings.last_scrub_of_closed(*id),
            };
            began.is_none_or(|began| now.saturating_sub(began) >= interval)
        });
        // A node that restarts often must not scrub only its first partitions.
        let random = u128::from_le_bytes(self.seams.random_id());
        due.rotate_left((random % (due.len() as u128).max(1)) as usize);
        due
    }

    async fn begin(&self, id: PartitionId) -> Option<Pass> {
        let replicas = Arc::clone(&self.replicas);
        let partition = self.seams.blocking(move || replicas.visit(id)).await?;
        Some(Pass {
            began: self.now(),
            position: self.replicas.write_position(),
            scrub: partition.scrub(),
            partition,
        })
    }

    async fn scrub_requested(&self, id: PartitionId) {
        let mut pass = self.begin(id).await;
        while let Some(begun) = pass {
            let pause;
            (pass, pause) = self.step(begun, self.requested_bytes_per_second).await;
            if !pass.as_ref().is_some_and(|it| self.is_awaited(it)) {
                self.seams.clock.sleep(pause).await;
            }
        }
    }

    /// Returns the pass unless it is over, and the pause that keeps to the rate.
    async fn step(&self, mut pass: Pass, bytes_per_second: u64) -> (Option<Pass>, Duration) {
        let _run = self.job.begin_run();
        let before = pass.scrub.bytes();
        let step = move || {
            let found = pass.scrub.step(STEP_BYTES_MAX);
            (pass, found)
        };
        let (pass, found) = self.seams.blocking(step).await;
        let (id, bytes) = (pass.partition.id(), pass.scrub.bytes() - before);
        metrics::counter!("engram_scrub_bytes_total").increment(bytes);
        let pause = bytes.max(STEP_BYTES_MIN) as f64 / bytes_per_second as f64;
        let pause = Duration::from_secs_f64(pause);
        match found {
            // It was dropped or replaced meanwhile.
            _ if pass.partition.is_retired() => {}
            Ok(Scrubbed::Partly) => return (Some(pass), pause),
            Ok(Scrubbed::Damaged(damage)) if !planted!("scrub-result-ignored") => {
                tracing::error!(partition = %id, damage, "a scrub found damage");
                metrics::counter!("engram_scrub_mismatches_total").increment(1);
                self.finish(&pass, Some(damage));
            }
            Ok(_) => self.finish(&pass, None),
            Err(error) => {
                tracing::warn!(partition = %id, %error, "a scrub failed and will be repeated");
                self.job.record_failure();
                metrics::counter!("engram_scrub_failures_total").increment(1);
            }
        }
        (None, pause)
    }

    fn finish(&self, pass: &Pass, damage: Option<String>) {
        metrics::counter!("engram_scrubs_total").increment(1);
        let (began, findings) = (pass.began, self.replicas.findings());
        findings.note_scrub(&pass.partition, ScrubResult { began, damage });
    }
}
