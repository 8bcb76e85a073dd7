//! Sends documents in batches, and then the removals.

use engram_client::{Batcher, ErrorKind, SpaceClient, types as v1};
use engram_import_export::Error;
use indicatif::ProgressBar;
use prost::Message as _;

use super::summary::Summary;

/// Documents that `add` sends or removes in one batch.
const BATCH_DOCUMENTS_MAX: usize = 256;
/// Bytes at which a batch of `add` is full: some seconds of work for the built-in model.
const BATCH_BYTES_MAX: u64 = 512 << 10;

pub(super) struct Sender<'a> {
    pub space: &'a SpaceClient,
    without_links: bool,
    bar: ProgressBar,
    pub summary: &'a mut Summary,
    /// Each document with its file and line.
    batcher: Batcher<(v1::Document, String)>,
}

impl<'a> Sender<'a> {
    pub fn new(
        space: &'a SpaceClient,
        without_links: bool,
        bar: ProgressBar,
        summary: &'a mut Summary,
    ) -> Self {
        Self {
            space,
            without_links,
            bar,
            summary,
            batcher: Batcher::new(BATCH_DOCUMENTS_MAX, BATCH_BYTES_MAX),
        }
    }

    pub async fn push(&mut self, document: v1::Document, place: String) -> Result<(), Error> {
        let bytes = document.encoded_len() as u64;
        if let Some(batch) = self.batcher.push((document, place), bytes) {
            self.store(batch).await?;
        }
        Ok(())
    }

    /// Sends what is left, and removes `gone` once all of that is stored.
    pub async fn finish(mut self, gone: &[String]) -> Result<(), Error> {
        if let Some(batch) = self.batcher.take() {
            self.store(batch).await?;
        }
        for ids in gone.chunks(BATCH_DOCUMENTS_MAX) {
            let request = v1::AddRequest {
                remove: ids.to_vec(),
                ..Default::default()
            };
            let answer = self.space.add(request).await;
            self.summary.take(answer.map_err(Error::Interrupted)?);
            self.summary.removed += ids.len() as u64;
        }
        self.bar.finish_and_clear();
        Ok(())
    }

    async fn store(&mut self, batch: Vec<(v1::Document, String)>) -> Result<(), Error> {
        let (documents, places): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        match self.send(documents.clone()).await {
            Err(error) if error.kind == ErrorKind::Invalid => {}
            sent => return sent.map_err(Error::Interrupted),
        }
        // The node does not say which document it refuses.
        for (document, place) in documents.into_iter().zip(places) {
            self.send(vec![document]).await.map_err(|mut error| {
                error.message = format!("{place}: {}", error.message);
                Error::Interrupted(error)
            })?;
        }
        Ok(())
    }

    async fn send(&mut self, documents: Vec<v1::Document>) -> Result<(), engram_client::Error> {
        let request = v1::AddRequest {
            documents,
            without_links: self.without_links,
            ..Default::default()
        };
        let before = self.summary.documents();
        let show = |total: &v1::AddResponse| {
            let done = total.documents.iter().filter(|document| document.done);
            self.bar.set_position(before + done.count() as u64);
        };
        let answer = self.space.add_with_progress(request, show).await?;
        self.summary.take(answer);
        Ok(())
    }
}
