//! Which tables stay: those that an entry in a log here names, and those that were of use lately,
//! since they may be about to be named.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engram_core::keys;
use engram_core::storage::{Batch, Durability, Family, Order, StorageError, TableName};
use engram_core::types::GroupId;
use tokio_util::sync::CancellationToken;

use super::{CLAIMS, Inner, Staging, UNNAMED_KEPT};

/// How often tables are looked through.
const PERIOD: Duration = Duration::from_secs(5);

/// While a purge waits, this replaces [`UNNAMED_KEPT`]. A load that needs the table later fetches it again.
const UNNAMED_KEPT_IN_PURGE: Duration = Duration::from_secs(20);

/// An entry that names a table.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Claim {
    key: Vec<u8>,
    group: GroupId,
    table: TableName,
    index: u64,
}

/// Removes tables that are not needed any more, until `stop`. `purged` says up to which index the log
/// of a group that runs here was cut.
pub async fn keep(
    staging: Staging,
    purged: impl Fn(GroupId) -> Option<u64> + Send + Sync + 'static,
    stop: CancellationToken,
) {
    let purged = std::sync::Arc::new(purged);
    loop {
        tokio::select! {
            biased;
            () = stop.cancelled() => return,
            () = staging.inner.seams.clock.sleep(PERIOD) => {}
        }
        let (inner, purged) = (std::sync::Arc::clone(&staging.inner), purged.clone());
        let swept = staging.inner.seams.blocking(move || inner.sweep(&*purged));
        if let Err(error) = swept.await {
            tracing::warn!(%error, "tables of bulk loads are not looked through");
        }
    }
}

impl Staging {
    /// Blocks. Removes tables early for a purge, and returns those that stay although no log names them: they may
    /// hold rows of any partition.
    pub(crate) fn sweep_for_purge(
        &self,
        purged: &dyn Fn(GroupId) -> Option<u64>,
    ) -> Result<BTreeSet<TableName>, StorageError> {
        self.inner
            .sweep_early(purged, UNNAMED_KEPT.saturating_sub(UNNAMED_KEPT_IN_PURGE))
    }
}

impl Inner {
    /// Blocks.
    fn sweep(&self, purged: &dyn Fn(GroupId) -> Option<u64>) -> Result<(), StorageError> {
        self.sweep_early(purged, Duration::ZERO).map(drop)
    }

    /// Blocks. Tables that no log names go `early` before their time. Returns those of them that stay.
    fn sweep_early(
        &self,
        purged: &dyn Fn(GroupId) -> Option<u64>,
        early: Duration,
    ) -> Result<BTreeSet<TableName>, StorageError> {
        let tables = self.storage.tables();
        let here = tables.list()?;
        metrics::gauge!("engram_tables").set(here.len() as f64);
        let claims = self.claims()?;
        let (over, standing): (Vec<Claim>, Vec<Claim>) = claims
            .into_iter()
            .partition(|claim| purged(claim.group).is_some_and(|upto| upto >= claim.index));
        let named: BTreeSet<TableName> = standing.iter().map(|claim| claim.table).collect();
        let done: BTreeSet<TableName> = over.iter().map(|claim| claim.table).collect();
        let now = self.seams.clock.monotonic();
        // Held until the files are gone: nobody is told of one that goes.
        let mut state = self.state.lock();
        let mut kept_until = BTreeMap::new();
        for table in here {
            // One that was here when the process began may be of a load that goes on.
            let until = state.kept_until.get(&table).copied();
            let until = until.unwrap_or(now + UNNAMED_KEPT);
            let is_idle = done.contains(&table) || now + early >= until;
            if is_idle && !named.contains(&table) && !state.pinned.contains_key(&table) {
                tables.remove(&table)?;
                tracing::info!(%table, "a table of a bulk load is not needed any more");
            } else {
                kept_until.insert(table, until);
            }
        }
        let unnamed = kept_until.keys().filter(|table| !named.contains(table));
        let unnamed = unnamed.copied().collect();
        state.kept_until = kept_until;
        drop(state);
        if over.is_empty() {
            return Ok(unnamed);
        }
        // After the tables: a claim without a table is harmless.
        let mut batch = Batch::new();
        over.into_iter()
            .for_each(|claim| batch.delete(Family::Metadata, claim.key));
        self.storage.write(batch, Durability::Buffered)?;
        Ok(unnamed)
    }

    fn claims(&self) -> Result<Vec<Claim>, StorageError> {
        let range = keys::programs(CLAIMS);
        let records =
            self.storage
                .scan(Family::Metadata, &range.start, &range.end, Order::Ascending);
        let read = |record: Result<engram_core::storage::Record, StorageError>| {
            let (key, value) = record?;
            let index = keys::decode(&value).map_err(|error| error.at("a table's claim"))?;
            let (group, table) = names_in(&key).ok_or_else(|| StorageError::Corrupt {
                what: "a table's claim".into(),
                reason: "its key is malformed".into(),
            })?;
            Ok(Claim {
                key: key.into_vec(),
                group,
                table,
                index,
            })
        };
        records.map(read).collect()
    }
}

/// What [`super::claim`] put into a key.
fn names_in(key: &[u8]) -> Option<(GroupId, TableName)> {
    let text = std::str::from_utf8(key.get(key.len().checked_sub(81)?..)?).ok()?;
    let (group, table) = text.split_once('/')?;
    let group = u64::from_str_radix(group, 16).ok()?;
    let mut name = [0; 32];
    for (byte, digits) in name.iter_mut().zip(table.as_bytes().chunks(2)) {
        *byte = u8::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()?;
    }
    Some((GroupId(group), TableName(name)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use engram_core::command::{Load, LoadId, PartitionCommand};
    use engram_core::storage::{MemoryStorage, RocksOptions, Storage, TableRef};
    use engram_core::types::{NodeId, PartitionId, Release};
    use engram_proto::convert::encode_group_command;
    use engram_proto::peer::ReadTableRequest;
    use engram_proto::peer::tables_server::Tables as _;

    use super::*;
    use crate::os;
    use crate::staging::{TablesService, note};
    use crate::transport::{Pace, Peers};

    const GROUP: GroupId = GroupId(3);

    fn staging() -> (Staging, Arc<dyn Storage>) {
        let storage: Arc<dyn Storage> = Arc::new(MemoryStorage::new());
        let seams = os::seams(RocksOptions::default());
        let peers = Peers::new(seams.clone(), NodeId(1), None);
        (Staging::new(seams, Arc::clone(&storage), peers), storage)
    }

    fn table(storage: &dyn Storage, content: u8) -> TableRef {
        let mut fill = |sink: &mut dyn engram_core::storage::TableSink| sink.put(b"k", &[content]);
        let created = storage.tables().create(Family::Memories, &mut fill);
        created.expect("written")
    }

    /// The entry that takes in a table.
    fn entry(table: TableRef) -> bytes::Bytes {
        let load = Load {
            id: LoadId([1; 16]),
            tables: vec![table],
            memories: 1,
            edges: 0,
            memory_digest: 0,
            edge_digest: 0,
        };
        encode_group_command(
            Release::FIRST,
            PartitionId(1),
            &PartitionCommand::Load(load),
        )
    }

    fn in_log(storage: &dyn Storage, group: GroupId, index: u64, table: TableRef) {
        let mut batch = Batch::new();
        note(group, index, &entry(table), &mut batch);
        assert!(!batch.is_empty());
        storage.write(batch, Durability::Sync).expect("written");
    }

    #[test]
    fn a_table_stays_while_a_log_names_it() {
        let (staging, storage) = staging();
        let (one, other) = (table(&*storage, 1), table(&*storage, 2));
        in_log(&*storage, GROUP, 5, one);
        in_log(&*storage, GroupId(4), 9, one);
        in_log(&*storage, GROUP, 6, other);
        let here = |cut: [Option<u64>; 2]| {
            let purged = |group| if group == GROUP { cut[0] } else { cut[1] };
            staging.inner.sweep(&purged).expect("swept");
            [one, other].map(|table| storage.tables().has(&table.name))
        };
        assert_eq!(here([None, None]), [true, true], "no log runs yet");
        assert_eq!(here([Some(4), Some(8)]), [true, true]);
        assert_eq!(here([Some(5), Some(8)]), [true, true], "named by another");
        assert_eq!(here([Some(5), Some(9)]), [false, true]);
        assert_eq!(here([Some(6), Some(9)]), [false, false]);
        assert_eq!(staging.inner.claims().expect("read"), []);
    }

    #[test]
    fn a_table_stays_while_its_load_goes_on() {
        let (staging, storage) = staging();
        let table = table(&*storage, 1);
        let load = staging.pin(vec![table.name]);
        in_log(&*storage, GROUP, 5, table);
        let sweep = || {
            staging.inner.sweep(&|_| Some(5)).expect("swept");
            storage.tables().has(&table.name)
        };
        assert!(sweep(), "the entry was overwritten, and the log cut");
        assert_eq!(staging.inner.claims().expect("read"), []);
        drop(load);
        in_log(&*storage, GROUP, 5, table);
        assert!(!sweep());
    }

    #[test]
    fn a_draft_goes_with_its_pin_unless_it_was_offered() {
        let (staging, storage) = staging();
        let tables = [1, 2].map(|it| table(&*storage, it).name);
        let drafts = tables.map(|it| staging.pin_draft(it));
        let sweep = || {
            staging.inner.sweep(&|_| None).expect("swept");
            tables.map(|it| storage.tables().has(&it))
        };
        assert_eq!(sweep(), [true, true]);
        drop((staging.pin(vec![tables[1]]), drafts));
        assert_eq!(sweep(), [false, true]);
    }

    #[test]
    fn a_purge_waits_briefly_for_a_table_that_no_log_names() {
        let (staging, storage) = staging();
        let (unnamed, named) = (table(&*storage, 1), table(&*storage, 2));
        in_log(&*storage, GROUP, 5, named);
        let awaited = || staging.sweep_for_purge(&|_| None).expect("swept");
        assert_eq!(awaited(), BTreeSet::from([unnamed.name]));
        for until in staging.inner.state.lock().kept_until.values_mut() {
            *until -= UNNAMED_KEPT_IN_PURGE;
        }
        assert_eq!(awaited(), BTreeSet::new());
        assert_eq!(storage.tables().list().expect("listed"), [named.name]);
    }

    #[tokio::test]
    async fn a_table_stays_while_others_read_it() {
        let (staging, storage) = staging();
        let table = table(&*storage, 1);
        let service = TablesService::new(staging.clone(), Pace::new(&staging.inner.seams, 1 << 20));
        let passed = BTreeMap::from([(table.name, Duration::ZERO)]);
        staging.inner.state.lock().kept_until = passed;
        let request = ReadTableRequest {
            name: table.name.0.to_vec().into(),
            offset: 0,
        };
        let page = service.read_table(tonic::Request::new(request)).await;
        assert!(!page.expect("read").into_inner().absent);
        staging.inner.sweep(&|_| None).expect("swept");
        assert!(storage.tables().has(&table.name));
    }

    #[tokio::test]
    async fn a_table_that_no_log_names_stays_while_one_may() {
        let (staging, storage) = staging();
        let table = table(&*storage, 1);
        let sweep = || {
            staging.inner.sweep(&|_| None).expect("swept");
            storage.tables().has(&table.name)
        };
        assert!(sweep(), "its load may go on");
        let on_its_way = staging.admits(&entry(table), NodeId(2)).await;
        staging.inner.state.lock().kept_until.clear();
        let passed = Duration::ZERO;
        staging
            .inner
            .state
            .lock()
            .kept_until
            .insert(table.name, passed);
        assert!(sweep(), "it is just being put into the log");
        drop(on_its_way);
        assert!(sweep(), "and may be there now");
        staging
            .inner
            .state
            .lock()
            .kept_until
            .insert(table.name, passed);
        assert!(!sweep());
        let lacking = staging.admits(&entry(table), NodeId(1)).await;
        assert!(lacking.is_none());
    }
}
