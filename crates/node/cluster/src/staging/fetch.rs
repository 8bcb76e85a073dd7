//! Fetching tables from other nodes, one after the other, page by page.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use engram_core::storage::{Storage, StorageError, TableName, TableReceiver, TableRef};
use engram_core::types::NodeId;
use engram_proto::peer::ReadTableRequest;
use engram_proto::peer::tables_client::TablesClient;

use super::{Staging, UNNAMED_KEPT, WANTED_MAX, Wanted};
use crate::transport::MESSAGE_BYTES_MAX;

/// How long another node may take for a page: it keeps to its rate.
const PAGE_WAIT: Duration = Duration::from_secs(20);
/// Pause before a table is tried again.
const PAUSE: Duration = Duration::from_millis(250);
/// How often a page is asked for before its source is given up.
const PAGE_ATTEMPTS: u32 = 3;

/// Why a table did not come.
#[derive(Debug, thiserror::Error)]
enum FetchError {
    #[error("nobody asks for it any more")]
    Unwanted,
    #[error("node {0} does not have it")]
    Absent(NodeId),
    #[error("node {from} does not give it: {reason}")]
    Link { from: NodeId, reason: String },
    #[error(transparent)]
    Storage(#[from] StorageError),
}

impl Staging {
    /// Runs while something is wanted.
    pub(super) async fn fetch_wanted(&self) {
        let mut last = None;
        while let Some(wanted) = self.next_wanted(last) {
            let name = wanted.table.name;
            last = Some(name);
            match self.fetch(wanted).await {
                Ok(()) => {
                    let until = self.inner.seams.clock.monotonic() + UNNAMED_KEPT;
                    let mut state = self.inner.state.lock();
                    state.wanted.remove(&name);
                    state.kept_until.insert(name, until);
                }
                Err(error) => {
                    tracing::info!(table = %name, %error, "a table is not here yet");
                    self.give_up(&name, &error);
                    self.inner.seams.clock.sleep(PAUSE).await;
                }
            }
        }
    }

    /// The next table to be fetched: the one behind `last`, so that each has its turn. None: whoever wants
    /// one from now on starts anew.
    fn next_wanted(&self, last: Option<TableName>) -> Option<Wanted> {
        let now = self.inner.seams.clock.monotonic();
        let mut state = self.inner.state.lock();
        state
            .wanted
            .retain(|_, wanted| now.saturating_sub(wanted.since) < WANTED_MAX);
        let behind = last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut later = state.wanted.range((behind, Bound::Unbounded));
        let next = later.next().or_else(|| state.wanted.first_key_value());
        let next = next.map(|(_, wanted)| *wanted);
        state.fetches = next.is_some();
        metrics::gauge!("engram_tables_wanted").set(state.wanted.len() as f64);
        next
    }

    /// Forgets a table that did not come, and all others of a source that is out of reach: they would
    /// hold up those of other sources. Whoever still needs them asks again.
    fn give_up(&self, table: &TableName, error: &FetchError) {
        let mut state = self.inner.state.lock();
        state.wanted.remove(table);
        if let FetchError::Link { from, .. } = error {
            state.wanted.retain(|_, wanted| wanted.from != *from);
        }
    }

    async fn fetch(&self, wanted: Wanted) -> Result<(), FetchError> {
        let (storage, table) = (Arc::clone(&self.inner.storage), wanted.table);
        let begin = move || Receiving::begin(storage, table);
        let mut receiving = self.inner.seams.blocking(begin).await?;
        let mut page = self.page(&table.name, 0).await?;
        let mut offset = 0;
        while offset < table.bytes {
            offset += page.len() as u64;
            self.note_received(&table.name, offset);
            let writing = self.inner.seams.blocking(move || receiving.write(&page));
            // The next page is on its way while this one is written.
            let (written, next) = match offset < table.bytes {
                true => {
                    let (written, next) = tokio::join!(writing, self.page(&table.name, offset));
                    (written, next?)
                }
                false => (writing.await, bytes::Bytes::new()),
            };
            (receiving, page) = (written?, next);
        }
        Ok(self.inner.seams.blocking(|| receiving.finish()).await?)
    }

    /// The page at an offset, of whoever was last known to have the table.
    async fn page(&self, table: &TableName, offset: u64) -> Result<bytes::Bytes, FetchError> {
        let mut attempts = 0;
        loop {
            let from = self.source(table).ok_or(FetchError::Unwanted)?;
            attempts += 1;
            match self.page_of(from, table, offset).await {
                Err(error @ FetchError::Link { .. }) if attempts < PAGE_ATTEMPTS => {
                    tracing::debug!(%table, offset, %error, "asking again");
                    self.inner.seams.clock.sleep(PAUSE).await;
                }
                page => return page,
            }
        }
    }

    fn source(&self, table: &TableName) -> Option<NodeId> {
        let now = self.inner.seams.clock.monotonic();
        let state = self.inner.state.lock();
        let wanted = state.wanted.get(table)?;
        (now.saturating_sub(wanted.since) < WANTED_MAX).then_some(wanted.from)
    }

    fn note_received(&self, table: &TableName, bytes: u64) {
        let mut state = self.inner.state.lock();
        if let Some(wanted) = state.wanted.get_mut(table) {
            wanted.received = bytes;
        }
    }

    async fn page_of(
        &self,
        from: NodeId,
        table: &TableName,
        offset: u64,
    ) -> Result<bytes::Bytes, FetchError> {
        let link = |reason: String| FetchError::Link { from, reason };
        let channel = self.inner.peers.channel(from);
        let channel = channel.map_err(|error| link(error.to_string()))?;
        let mut client = TablesClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let request = ReadTableRequest {
            name: table.0.to_vec().into(),
            offset,
        };
        let asked_at = self.inner.seams.clock.monotonic();
        let asking = client.read_table(request);
        let answer = match self.inner.seams.timeout(PAGE_WAIT, asking).await {
            Ok(Ok(answer)) => answer.into_inner(),
            Ok(Err(status)) => return Err(link(status.message().to_owned())),
            Err(timed_out) => {
                self.inner.peers.dial_again(from, asked_at);
                return Err(link(timed_out.to_string()));
            }
        };
        if answer.absent || answer.data.is_empty() {
            return Err(FetchError::Absent(from));
        }
        metrics::counter!("engram_table_bytes_received_total").increment(answer.data.len() as u64);
        Ok(answer.data)
    }
}

/// A table on its way to the disk. Its methods block, and go on when whoever called them has gone: the
/// node that stops meanwhile waits for the last reference to its storage, so this has one.
struct Receiving {
    /// Before the storage, so that it is dropped first.
    receiver: Box<dyn TableReceiver>,
    storage: Arc<dyn Storage>,
}

impl Receiving {
    fn begin(storage: Arc<dyn Storage>, table: TableRef) -> Result<Self, StorageError> {
        let receiver = storage.tables().receive(table)?;
        Ok(Self { receiver, storage })
    }

    fn write(mut self, page: &[u8]) -> Result<Self, StorageError> {
        self.receiver.write(page)?;
        Ok(self)
    }

    fn finish(self) -> Result<(), StorageError> {
        let Self { receiver, storage } = self;
        let finished = receiver.finish();
        drop(storage);
        finished
    }
}

#[cfg(test)]
mod tests {
    use engram_core::storage::{Family, MemoryStorage, RocksOptions};

    use super::*;
    use crate::os;
    use crate::staging::TablesService;
    use crate::transport::{Pace, Peers, incoming};

    const SOURCE: NodeId = NodeId(1);
    const UNREACHABLE: NodeId = NodeId(9);

    #[tokio::test]
    async fn a_source_out_of_reach_does_not_hold_up_others() {
        let seams = os::seams(RocksOptions::default());
        let node = |id| {
            let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
            let peers = Peers::new(seams.clone(), id, None);
            (Staging::new(seams.clone(), storage, peers.clone()), peers)
        };
        let ((source, _), (staging, peers)) = (node(SOURCE), node(NodeId(2)));
        let tables = source.storage().tables();
        let table = tables.create(Family::Memories, &mut |sink| sink.put(b"k", b"v"));
        let table = table.expect("written");
        let listener = seams.net.listen("127.0.0.1:0").await.expect("listens");
        let address = listener.local_addr().expect("bound").to_string();
        peers.set_address(SOURCE, address);
        let service = TablesService::server(source.clone(), Pace::new(&seams, 1 << 20));
        seams.spawn("server", async move {
            let server = tonic::transport::Server::builder().add_service(service);
            drop(server.serve_with_incoming(incoming(listener)).await);
        });
        // The first in the order of names.
        let never = TableRef {
            name: TableName([0; 32]),
            ..table
        };
        let asking = async {
            loop {
                staging.stage(vec![never], UNREACHABLE).await;
                if staging.stage(vec![table], SOURCE).await == 0 {
                    return;
                }
                seams.clock.sleep(PAUSE / 10).await;
            }
        };
        let came = seams.timeout(Duration::from_secs(20), asking).await;
        came.expect("the table came");
    }
}
