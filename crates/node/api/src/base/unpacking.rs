//! Gives a pack that Cypher scans the columns of a partition, in the background (ADR 0054).

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, mpsc};

use engram_cluster::seams::Seams;
use engram_core::partition::shared::{Embeddings, Unpacked};
use engram_pack::{Pack, UNPACKED_PACK_BYTES_MAX};
use futures::FutureExt as _;

use super::packed::PackFailure;
use crate::WAIT_DEFAULT;

/// The records get this share of the memory for open partitions. The rest is for their index and columns.
const RECORDS_SHARE: u64 = 4;

#[derive(Default)]
pub(super) struct Unpacking {
    has_begun: AtomicBool,
    done: Arc<OnceLock<Unpacked>>,
}

impl Unpacking {
    /// Begins the work when it is due. A statement calls this at its start, so a process with one statement does none.
    pub fn get(&self, pack: &Arc<Pack>, seams: &Seams, open_bytes_max: u64) -> Option<&Unpacked> {
        if !self.has_begun.load(Ordering::Relaxed)
            && pack.is_worth_unpacking()
            && !self.has_begun.swap(true, Ordering::Relaxed)
        {
            let bytes_max = (open_bytes_max / RECORDS_SHARE).min(UNPACKED_PACK_BYTES_MAX as u64);
            let (work, done) = (
                unpack(Arc::clone(pack), seams.clone(), bytes_max as usize),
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

async fn unpack(pack: Arc<Pack>, seams: Seams, bytes_max: usize) -> Result<Unpacked, String> {
    let records = pack.unpack(embeddings(Arc::clone(&pack), seams.clone()), bytes_max);
    let records = records.await.map_err(|it| it.to_string())?.ok_or_else(|| {
        format!("its records take more than {bytes_max} bytes; load it with engram restore")
    })?;
    let config = pack.origin().config.clone();
    let finished = seams.blocking(move || records.finish(config)).await;
    finished.map_err(|it| it.to_string())
}

/// The function blocks the thread of a statement until the embedding is read. A read from a server needs a task.
fn embeddings(pack: Arc<Pack>, seams: Seams) -> Embeddings {
    Box::new(move |row| {
        if pack.is_local()
            && let Some(read) = pack.embedding(row).now_or_never()
        {
            return read.map_err(|it| it.to_string());
        }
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
