//! Gives a pack that Cypher scans the columns of a partition, in the background (ADR 0061).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, mpsc};

use engram_cluster::seams::Seams;
use engram_core::partition::shared::{Embeddings, Unpacked};
use engram_pack::{Pack, UNPACKED_BYTES_MAX};

use super::packed::PackFailure;
use crate::api::WAIT_DEFAULT;

#[derive(Default)]
pub(super) struct Unpacking {
    has_begun: AtomicBool,
    done: Arc<OnceLock<Unpacked>>,
}

impl Unpacking {
    /// Begins the work when it is due. A statement calls this at its start, so a process with one statement does none.
    pub fn get(&self, pack: &Arc<Pack>, seams: &Seams) -> Option<&Unpacked> {
        if !self.has_begun.load(Ordering::Relaxed)
            && pack.is_worth_unpacking()
            && !self.has_begun.swap(true, Ordering::Relaxed)
        {
            let (work, done) = (
                unpack(Arc::clone(pack), seams.clone()),
                Arc::clone(&self.done),
            );
            seams.spawn("unpack", async move {
                match Box::pin(work).await {
                    Ok(unpacked) => drop(done.set(unpacked)),
                    Err(cause) => {
                        tracing::info!(%cause, "the pack gets no columns, so scans stay slow")
                    }
                }
            });
        }
        self.done.get()
    }
}

async fn unpack(pack: Arc<Pack>, seams: Seams) -> Result<Unpacked, String> {
    let records = pack.unpack(
        embeddings(Arc::clone(&pack), seams.clone()),
        UNPACKED_BYTES_MAX,
    );
    let records = records.await.map_err(|it| it.to_string())?.ok_or_else(|| {
        format!(
            "its records take more than {UNPACKED_BYTES_MAX} bytes; load it with engram restore"
        )
    })?;
    let config = pack.origin().config.clone();
    let finished = seams.blocking(move || records.finish(config)).await;
    finished.map_err(|it| it.to_string())
}

/// The function blocks the thread of a statement until a task has read the embedding.
fn embeddings(pack: Arc<Pack>, seams: Seams) -> Embeddings {
    Box::new(move |row| {
        let ((done, result), pack, timers) =
            (mpsc::sync_channel(1), Arc::clone(&pack), seams.clone());
        seams.spawn("pack-embedding", async move {
            let read = timers.timeout(WAIT_DEFAULT, Box::pin(pack.embedding(row)));
            drop(done.send(read.await));
        });
        match result.recv() {
            Ok(Ok(read)) => read.map_err(|it| it.to_string()),
            _ => Err(PackFailure::Timeout.to_string()),
        }
    })
}
