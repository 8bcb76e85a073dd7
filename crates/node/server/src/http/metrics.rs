//! The process's metrics recorder.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use engram_api::jobs::Job;
use engram_cluster::seams::Seams;
use tokio_util::sync::CancellationToken;

use super::catalog;
use super::recorder::NodeRecorder;
use super::transient::Subjects;

/// How often samples of histograms are folded, so that they do not pile up between scrapes.
const UPKEEP_PERIOD: Duration = Duration::from_secs(5);

/// The recorder is the process's: several nodes in one process (tests) share it.
static RECORDER: OnceLock<Arc<NodeRecorder>> = OnceLock::new();

/// Handle to what was counted. Cheap to clone.
#[derive(Clone)]
pub struct Metrics(Arc<NodeRecorder>);

impl Metrics {
    /// Makes the recorder the process's own, the first time.
    #[must_use]
    pub fn install() -> Self {
        let recorder = RECORDER.get_or_init(|| {
            let recorder = Arc::new(NodeRecorder::new());
            match metrics::set_global_recorder(Arc::clone(&recorder)) {
                Ok(()) => start_counters(),
                Err(_) => {
                    tracing::warn!("another metrics recorder is installed: /metrics stays empty")
                }
            }
            recorder
        });
        Self(Arc::clone(recorder))
    }

    /// Ends the series of all other partitions and spaces.
    pub(super) fn retain(&self, subjects: &Subjects) {
        self.0.retain(subjects);
    }

    #[must_use]
    pub fn render(&self) -> String {
        self.0.render()
    }
}

/// Prometheus misses the first increase of a counter that it has never seen at 0.
fn start_counters() {
    for entry in catalog::entries().filter(|it| it.kind == "counter" && !it.has_labels) {
        metrics::counter!(entry.name).increment(0);
    }
    for clock in ["ahead", "behind"] {
        metrics::counter!("engram_clock_alarms_total", "clock" => clock).increment(0);
    }
    for side in ["client", "peer", "outgoing"] {
        metrics::counter!("engram_tls_handshake_failures_total", "side" => side).increment(0);
    }
    for why in ["short", "malformed", "version", "forged"] {
        metrics::counter!("engram_membership_datagrams_refused_total", "why" => why).increment(0);
    }
}

/// Folds samples until `stop`.
pub async fn upkeep(seams: Seams, metrics: Metrics, stop: CancellationToken) {
    let folding = Job::new("metrics-upkeep", &seams).repeat(
        metrics,
        |_, job| job.seams.clock.sleep(UPKEEP_PERIOD),
        |metrics, _| Box::pin(async move { metrics.0.run_upkeep() }),
    );
    stop.run_until_cancelled(folding).await;
}
