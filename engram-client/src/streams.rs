//! Answers that arrive in parts: spread, export and backup.

use engram_proto::v1;
use tonic::Streaming;

use crate::call::{Call, Route, memories, open_stream, packs};
use crate::error::Error;
use crate::machine;
use crate::memories::SpaceClient;

/// Request header that, set to `true`, makes `Export` include associations whose target does not
/// exist.
pub const DANGLING_EDGES_HEADER: &str = "engram-export-dangling-edges";

/// All partitions of a space at one moment. It expires about a minute after it was last read.
#[derive(Clone, Debug)]
pub struct BackupSnapshot(String);

/// The parts of a spread as they arrive: hops as long as it takes, then the result.
#[derive(Debug)]
pub struct SpreadStream {
    events: Streaming<v1::SpreadEvent>,
    space: SpaceClient,
}

/// Batches of an export as they arrive.
#[derive(Debug)]
pub struct ExportStream {
    batches: Streaming<v1::ExportBatch>,
    space: SpaceClient,
}

/// The backup of one partition as it arrives.
#[derive(Debug)]
pub struct BackUpStream {
    events: Streaming<v1::BackUpEvent>,
    space: SpaceClient,
}

impl BackUpStream {
    /// The next event; none at the end. A second `begun` voids what came before it.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn next(&mut self) -> Result<Option<v1::BackUpEvent>, Error> {
        next(&mut self.events, &self.space, "backup").await
    }
}

impl SpreadStream {
    /// The next event; none after the result.
    ///
    /// # Errors
    /// See [`Error`]. What arrived before stays valid.
    pub async fn next(&mut self) -> Result<Option<v1::SpreadEvent>, Error> {
        let event = next(&mut self.events, &self.space, "spread").await?;
        if let Some(v1::spread_event::Event::Result(result)) =
            event.as_ref().and_then(|event| event.event.as_ref())
        {
            self.space.client.absorb(result.token.as_ref());
        }
        Ok(event)
    }
}

impl ExportStream {
    /// The next batch; none at the end.
    ///
    /// # Errors
    /// See [`Error`]; among them `SNAPSHOT_LOST`, after which the export must begin again.
    pub async fn next(&mut self) -> Result<Option<v1::ExportBatch>, Error> {
        next(&mut self.batches, &self.space, "export").await
    }
}

/// One message, within the call's deadline: it bounds the silence, not the whole stream.
pub(crate) async fn next<T>(
    stream: &mut Streaming<T>,
    space: &SpaceClient,
    what: &str,
) -> Result<Option<T>, Error> {
    let limit = space.client.settings.deadline;
    match machine::within(limit, stream.message()).await {
        None => Err(Error::timed_out(what, limit)),
        Some(Ok(message)) => Ok(message),
        Some(Err(status)) => Err(Error::from_status(&status, what)),
    }
}

impl SpaceClient {
    /// Spreads activation from seeds; the events arrive hop by hop. Repeated only until the stream
    /// has begun.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn spread_stream(
        &self,
        mut request: v1::SpreadRequest,
    ) -> Result<SpreadStream, Error> {
        request.space.clone_from(&self.name);
        request.token = self.session_for(request.token, request.consistency);
        // What it strengthens counts once, however often it is asked.
        let (call, ticket) = match &request.reinforcement {
            None => (Call::read("spread", Route::Space(&self.name)).large(), None),
            Some(asked) => {
                let ticket = match asked.request {
                    None => Some(self.client.ticket("spread").await?),
                    Some(_) => None,
                };
                (
                    Call::write("spread", Route::Space(&self.name)).large(),
                    ticket,
                )
            }
        };
        let events = self
            .client
            .call(
                call,
                |retried| {
                    let mut request = request.clone();
                    if let (Some(asked), Some(ticket)) = (&mut request.reinforcement, &ticket) {
                        asked.request = Some(ticket.id(retried));
                    }
                    request
                },
                |channel, request| async move { memories(channel).spread(request).await },
            )
            .await?;
        Ok(SpreadStream {
            events,
            space: self.clone(),
        })
    }

    /// Spreads activation from seeds and waits for the whole answer.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn spread(&self, request: v1::SpreadRequest) -> Result<v1::SpreadResult, Error> {
        let mut stream = self.spread_stream(request).await?;
        while let Some(event) = stream.next().await? {
            if let Some(v1::spread_event::Event::Result(result)) = event.event {
                // A stream that is dropped before its end is reset, which costs both sides a message.
                machine::spawn(async move { while let Ok(Some(_)) = stream.next().await {} });
                return Ok(result);
            }
        }
        Err(Error::protocol("the spread ended without a result"))
    }

    /// All memories and associations of the space, in batches.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn export(&self, request: v1::ExportRequest) -> Result<ExportStream, Error> {
        self.open_export(request, false).await
    }

    /// As [`Self::export`], including the associations whose target does not exist.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn export_with_dangling_edges(
        &self,
        request: v1::ExportRequest,
    ) -> Result<ExportStream, Error> {
        self.open_export(request, true).await
    }

    async fn open_export(
        &self,
        mut request: v1::ExportRequest,
        with_dangling_edges: bool,
    ) -> Result<ExportStream, Error> {
        request.space.clone_from(&self.name);
        let call = Call::read("export", Route::Any);
        // The attempt's time limit is sent along and would end a long export: so none is.
        let batches = self
            .client
            .call(
                call,
                |_| request.clone(),
                |channel, mut request| async move {
                    request.metadata_mut().remove("grpc-timeout");
                    if with_dangling_edges {
                        let yes = tonic::metadata::MetadataValue::from_static("true");
                        request.metadata_mut().insert(DANGLING_EDGES_HEADER, yes);
                    }
                    memories(channel).export(request).await
                },
            )
            .await?;
        Ok(ExportStream {
            batches,
            space: self.clone(),
        })
    }

    /// One partition of the space at one sequence, in chunks for [`crate::Importer::send_chunk`].
    /// Chunks among `known`, hashes of 32 bytes one after the other, come without their data.
    /// Each partition of a `snapshot` can be read to the end once.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn back_up(
        &self,
        snapshot: Option<&BackupSnapshot>,
        partition: u64,
        known: bytes::Bytes,
    ) -> Result<BackUpStream, Error> {
        let request = v1::BackUpRequest {
            partition,
            known,
            snapshot: snapshot.map(|it| it.0.clone()).unwrap_or_default(),
            ..Default::default()
        };
        self.open_backup(request).await
    }

    /// `None` for a past state, and for a pack.
    pub async fn backup_snapshot(&self) -> Result<Option<BackupSnapshot>, Error> {
        let request = v1::BackUpRequest {
            take_snapshot: true,
            ..Default::default()
        };
        let event = self.open_backup(request).await?.next().await?;
        Ok(match event.and_then(|it| it.event) {
            Some(v1::back_up_event::Event::Snapshot(name)) => Some(BackupSnapshot(name)),
            _ => None,
        })
    }

    async fn open_backup(&self, mut request: v1::BackUpRequest) -> Result<BackUpStream, Error> {
        request.space.clone_from(&self.name);
        let call = Call::read("back up", Route::Any);
        let events = open_stream!(self.client, request, call, memories.back_up).await?;
        let space = self.clone();
        Ok(BackUpStream { events, space })
    }
}

/// What a pack is made from.
#[derive(Debug)]
pub struct PackInputs(Streaming<v1::PackInput>, SpaceClient);

impl PackInputs {
    pub async fn next(&mut self) -> Result<Option<v1::PackInput>, Error> {
        next(&mut self.0, &self.1, "pack").await
    }
}

impl SpaceClient {
    pub async fn read_for_pack(&self) -> Result<PackInputs, Error> {
        let request = v1::ReadForPackRequest {
            space: self.name.clone(),
        };
        let call = Call::read("pack", Route::Any);
        let opened = open_stream!(self.client, request, call, packs.read_for_pack);
        Ok(PackInputs(opened.await?, self.clone()))
    }
}
