//! What the client of a load is told, every second.

use std::time::Duration;

use engram_cluster::seams::Seams;
use engram_proto::v1::bulk_load_progress::Phase;
use engram_proto::v1::{BulkLoadProgress, BulkLoadedPartition};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tonic::Status;

use super::rows::Rows;
use crate::api::base::token::Positions;

const PERIOD: Duration = Duration::from_secs(1);

/// The progress of a load, and who listens.
pub struct Told {
    answers: mpsc::Sender<Result<BulkLoadProgress, Status>>,
    progress: Mutex<BulkLoadProgress>,
}

impl Told {
    pub fn new(answers: mpsc::Sender<Result<BulkLoadProgress, Status>>) -> Self {
        let progress = Mutex::default();
        Self { answers, progress }
    }

    pub fn enter(&self, phase: Phase, total: u64) {
        let mut progress = self.progress.lock();
        progress.set_phase(phase);
        (progress.done, progress.total) = (0, total);
    }

    pub fn rows(&self, rows: &Rows) {
        let mut progress = self.progress.lock();
        (progress.memories, progress.edges) = (rows.memories, rows.edges);
    }

    pub fn advance(&self, by: u64) {
        self.progress.lock().done += by;
    }

    pub fn set_done(&self, done: u64) {
        self.progress.lock().done = done;
    }

    /// The last answer.
    pub fn done(
        &self,
        partitions: Vec<BulkLoadedPartition>,
        positions: &Positions,
    ) -> BulkLoadProgress {
        BulkLoadProgress {
            phase: Phase::Done.into(),
            memories: partitions.iter().map(|one| one.memories).sum(),
            edges: partitions.iter().map(|one| one.edges).sum(),
            partitions,
            token: Some(positions.token()),
            ..Default::default()
        }
    }

    /// Ends when nobody listens any more.
    pub async fn every_second(&self, seams: &Seams) {
        loop {
            tokio::select! {
                biased;
                () = self.answers.closed() => return,
                () = seams.clock.sleep(PERIOD) => {}
            }
            self.send();
        }
    }

    /// Sends the progress now.
    pub fn send(&self) {
        let progress = self.progress.lock().clone();
        // Whoever does not read for seconds has enough to read.
        drop(self.answers.try_send(Ok(progress)));
    }

    pub async fn end(&self, ended: Result<BulkLoadProgress, Status>) {
        drop(self.answers.send(ended).await);
    }
}
