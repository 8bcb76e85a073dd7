//! An import whose batches the node holds, to store them as one load past the log (ADR 0059).
//!
//! Its stream is not taken up again when it breaks. A new importer offers the same id, and sends all records again.

use engram_proto::v1;

use super::Importer;
use crate::error::{Error, Outcome};
use crate::machine::Deadline;

/// Whether the message only says that the node is at work.
pub(super) fn is_progress(ack: &v1::ImportAck) -> bool {
    ack.counter == 0 && ack.load.is_some()
}

pub(super) fn not_applied(error: Error) -> Error {
    Error {
        outcome: Outcome::NotApplied,
        ..error
    }
}

/// Only the loader's own refusal is certain. A proxy's timeout or a stream that just ends also counts as
/// "not applied" elsewhere, however far the load is.
fn after_last_batch(error: Error) -> Error {
    match error.code.as_str() {
        "LOAD_DECLINED" => not_applied(error),
        _ => Error {
            outcome: Outcome::Unknown,
            ..error
        },
    }
}

impl Importer {
    /// Lets the node choose how to write the batches to come. It must precede the first one.
    ///
    /// Returns the partitions of the space if the node holds the batches: reports and counts then say what it has
    /// received, and nothing is stored before [`Self::commit`]. With `None`, each batch is stored as usual.
    ///
    /// # Errors
    /// See [`Error`]; nothing is stored.
    pub async fn offer(
        &mut self,
        offer: v1::LoadOffer,
    ) -> Result<Option<Vec<v1::LoadPartition>>, Error> {
        let batch = v1::ImportBatch {
            offer: Some(offer),
            ..Default::default()
        };
        self.send_batch(batch).await.map_err(not_applied)?;
        self.finish().await.map_err(not_applied)?;
        // The offer is no batch of the caller's.
        (self.next, self.resent_before, self.has_acknowledged) = (0, 0, false);
        Ok(self.load.as_ref().map(|it| it.partitions.clone()))
    }

    /// Whether the node has taken up an [offer](Self::offer).
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.load.is_some()
    }

    /// Has the node store the batches that it holds, and shows its progress to `watch`. Returns what became of each
    /// partition: some may have failed. If the batches are not held, it only waits for them.
    ///
    /// # Errors
    /// See [`Error`]. After an unknown outcome, the records must not take the log, or evidence may count twice.
    pub async fn commit(
        &mut self,
        mut watch: impl FnMut(&v1::LoadProgress),
    ) -> Result<Vec<v1::LoadPartition>, Error> {
        self.finish().await?;
        if !self.is_held() {
            return Ok(Vec::new());
        }
        let last = v1::ImportBatch {
            last: true,
            ..Default::default()
        };
        self.send_batch(last).await?;
        loop {
            let ack = self.next_ack(Deadline::after(self.stall_limit)).await;
            let ack = ack.map_err(after_last_batch)?;
            let progress = ack.load.clone().unwrap_or_default();
            if !is_progress(&ack) {
                self.accept(ack).map_err(after_last_batch)?;
                return Ok(progress.partitions);
            }
            watch(&progress);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    #[test]
    fn after_the_last_batch_only_a_refusal_by_the_loader_is_certain() {
        let outcome = |code| after_last_batch(Error::new(ErrorKind::Unavailable, code, "")).outcome;
        let codes = ["LOAD_DECLINED", "STREAM_ENDED", "DEADLINE_EXCEEDED"];
        let expected = [Outcome::NotApplied, Outcome::Unknown, Outcome::Unknown];
        assert_eq!(codes.map(outcome), expected);
    }
}
