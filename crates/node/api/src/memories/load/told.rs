//! What the client of a load is told: acknowledgements, and the progress every second.

use std::time::Duration;

use engram_cluster::seams::Seams;
use engram_proto::v1::load_progress::Phase;
use engram_proto::v1::{ImportAck, LoadProgress};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tonic::Status;

use super::progress;

const PERIOD: Duration = Duration::from_secs(1);

/// The progress of a load, and who listens.
pub struct Told {
    answers: mpsc::Sender<Result<ImportAck, Status>>,
    progress: Mutex<LoadProgress>,
}

impl Told {
    pub fn new(answers: mpsc::Sender<Result<ImportAck, Status>>) -> Self {
        let progress = Mutex::new(progress(Phase::Reading, Vec::new()));
        Self { answers, progress }
    }

    pub fn enter(&self, phase: Phase, total: u64) {
        let mut progress = self.progress.lock();
        progress.set_phase(phase);
        (progress.done, progress.total) = (0, total);
    }

    pub fn advance(&self, by: u64) {
        self.progress.lock().done += by;
    }

    pub(crate) fn set_done(&self, done: u64) {
        self.progress.lock().done = done;
    }

    /// Ends when nobody listens any more.
    pub(crate) async fn every_second(&self, seams: &Seams) {
        loop {
            tokio::select! {
                biased;
                () = self.answers.closed() => return,
                () = seams.clock.sleep(PERIOD) => {}
            }
            let report = ImportAck {
                load: Some(self.progress.lock().clone()),
                ..Default::default()
            };
            // Whoever does not read for seconds has enough to read.
            drop(self.answers.try_send(Ok(report)));
        }
    }

    pub async fn answer(&self, answer: Result<ImportAck, Status>) {
        drop(self.answers.send(answer).await);
    }
}
