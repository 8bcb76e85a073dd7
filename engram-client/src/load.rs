//! Bulk load: rows past the log, into a space that nobody has written to.
//!
//! One stream to one node. It is not taken up again when it breaks: the same rows under the same id
//! are, as a new load, which fills what the first one has not.

mod direct;

use std::time::Duration;

use engram_proto::v1::bulk_load_progress::Phase;
use engram_proto::v1::{self, BulkLoadProgress};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use crate::call::{Call, Route, memories};
use crate::client::Client;
use crate::error::{Error, Outcome};
use crate::machine::{self, Deadline};
use crate::memories::SpaceClient;
use crate::pool::Target;

/// Parts that wait for the connection.
const PARTS_WAITING_MAX: usize = 2;
/// A node at work says something every second. One that is silent for longer is given up.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Rows on their way into an empty space. Dropped before [`BulkLoad::finish`], nothing is kept of it.
pub struct BulkLoad {
    client: Client,
    target: Target,
    parts: mpsc::Sender<v1::BulkLoadPart>,
    answers: Streaming<BulkLoadProgress>,
    progress: BulkLoadProgress,
}

impl SpaceClient {
    /// Begins a load. `id` is drawn at random for a new one; that of an earlier load, with the same
    /// rows, completes it.
    ///
    /// # Errors
    /// See [`Error`]: when no node takes it. That the space is not empty is said to the first
    /// [`BulkLoad::send`] that hears of it.
    pub async fn bulk_load(&self, id: [u8; 16]) -> Result<BulkLoad, Error> {
        self.begin_load(&id).await
    }

    async fn begin_load(&self, id: &[u8]) -> Result<BulkLoad, Error> {
        let deadline = Deadline::after(self.client.settings.deadline);
        let mut attempt = 0;
        loop {
            let target = self
                .client
                .target(Call::write("bulk load", Route::Any), None, deadline)
                .await?;
            let error = match self.open_load(id, &target, deadline).await {
                Ok(load) => return Ok(load),
                Err(error) => error,
            };
            self.client.note_failure(Route::Any, &target, &error);
            let wait = self.client.inner.source.backoff(attempt);
            if !error.retryable || wait >= deadline.remaining() {
                return Err(Error {
                    outcome: Outcome::NotApplied,
                    ..error
                });
            }
            attempt += 1;
            machine::sleep(wait).await;
        }
    }

    async fn open_load(
        &self,
        id: &[u8],
        target: &Target,
        deadline: Deadline,
    ) -> Result<BulkLoad, Error> {
        let (parts, outgoing) = mpsc::channel(PARTS_WAITING_MAX);
        let first = v1::BulkLoadPart {
            space: self.name.clone(),
            load: id.to_vec().into(),
            ..Default::default()
        };
        // There is room: nothing was sent yet.
        drop(parts.try_send(first));
        let request = self
            .client
            .inner
            .streaming_envelope(ReceiverStream::new(outgoing));
        let mut service = memories(target.channel.clone());
        let limit = deadline.remaining().min(self.client.settings.attempt);
        match machine::within(limit, service.bulk_load(request)).await {
            None => Err(Error::timed_out("bulk load", limit)),
            Some(Err(status)) => Err(Error::from_status(&status, &target.address)),
            Some(Ok(response)) => Ok(BulkLoad {
                client: self.client.clone(),
                target: target.clone(),
                parts,
                answers: response.into_inner(),
                progress: BulkLoadProgress::default(),
            }),
        }
    }
}

impl BulkLoad {
    /// Sends rows. Waits while the node is slower than the caller.
    ///
    /// # Errors
    /// See [`Error`]; the load is over then, and nothing is kept of it.
    pub async fn send(
        &mut self,
        memories: Vec<v1::Memory>,
        edges: Vec<v1::ImportEdge>,
    ) -> Result<(), Error> {
        let part = v1::BulkLoadPart {
            memories,
            edges,
            ..Default::default()
        };
        self.push(part).await.map_err(direct::not_applied)
    }

    /// What the node said last.
    #[must_use]
    pub fn progress(&self) -> &BulkLoadProgress {
        &self.progress
    }

    /// Says that the rows are complete, and waits until they can be read. Each word of the node is
    /// shown to `watch`. The answer says what became of each partition: some may have failed.
    ///
    /// # Errors
    /// See [`Error`]. What the partitions have taken is unknown then, unless the error says otherwise.
    pub async fn finish(
        mut self,
        mut watch: impl FnMut(&BulkLoadProgress),
    ) -> Result<BulkLoadProgress, Error> {
        let last = v1::BulkLoadPart {
            last: true,
            ..Default::default()
        };
        self.push(last).await?;
        while self.progress.phase() != Phase::Done {
            self.hear().await?;
            watch(&self.progress);
        }
        Ok(self.progress)
    }

    async fn push(&mut self, part: v1::BulkLoadPart) -> Result<(), Error> {
        loop {
            let parts = self.parts.clone();
            tokio::select! {
                biased;
                // With a node that has closed its end, the reason is among its answers.
                room = parts.reserve(), if !parts.is_closed() => if let Ok(room) = room {
                    room.send(part);
                    return Ok(());
                },
                heard = self.hear() => heard?,
            }
        }
    }

    async fn hear(&mut self) -> Result<(), Error> {
        let address = &self.target.address;
        match machine::within(SILENCE_MAX, self.answers.message()).await {
            None => Err(Error::timed_out("bulk load", SILENCE_MAX)),
            Some(Err(status)) => Err(Error::from_status(&status, address)),
            Some(Ok(None)) => Err(Error::protocol(format!(
                "{address} ended the load without its result"
            ))),
            Some(Ok(Some(progress))) => {
                self.client.absorb(progress.token.as_ref());
                self.progress = progress;
                Ok(())
            }
        }
    }
}
