//! RocksDB behind the storage seam: one database per node, one column family per [`Family`].
//!
//! Recovery mode: `TolerateCorruptedTailRecords`. A torn last record (the machine died while
//! writing it) is dropped, since nothing was acknowledged for it; damage anywhere else fails the
//! open instead of silently dropping all that follows, which RocksDB's default would do.

mod settings;
mod tables;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamily, ColumnFamilyDescriptor, DB,
    DBCompressionType, DBRecoveryMode, IteratorMode, Options, ReadOptions, SnapshotWithThreadMode,
    WriteBatch,
};
use self_cell::self_cell;

pub use self::settings::{RocksOptions, RocksSettings};
use self::tables::TableFiles;
use super::{
    Batch, BatchOp, Durability, Family, Order, Reader, Records, Storage, StorageError, Tables,
};

/// Share of a memory table that goes into a filter of its keys.
const MEMTABLE_BLOOM_RATIO: f64 = 0.02;
/// Room in a write batch around the key and the value of an operation.
const OP_FRAME_BYTES: usize = 12;
/// Each shard of the table cache rounds its capacity up, so many shards would exceed a small limit.
const TABLE_CACHE_SHARD_BITS: i32 = 2;

/// A RocksDB database. Clones share it.
#[derive(Clone)]
pub struct RocksStorage {
    shared: Arc<Shared>,
}

struct Shared {
    db: DB,
    sizes: RocksOptions,
    cache: Cache,
    tables: TableFiles,
    /// Set by the first failed write: after a failed fsync the kernel may report later ones as
    /// successful although the data is gone, so nothing is ever retried.
    poisoned: AtomicBool,
    /// Writes that are in the log, and how many of them a sync has covered.
    written: AtomicU64,
    synced: Mutex<u64>,
}

impl RocksStorage {
    /// Opens or creates the database in the directory `path`.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] when its log or its list of files is damaged; [`StorageError::Open`] when the
    /// directory cannot be used or another process holds it.
    pub fn open(path: &Path, options: RocksOptions) -> Result<Self, StorageError> {
        Self::open_with(path, options.into())
    }

    /// As [`Self::open`], with all resource limits given.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_with(path: &Path, settings: RocksSettings) -> Result<Self, StorageError> {
        let options = settings.sizes;
        let cache = Cache::new_lru_cache(options.block_cache_bytes);
        let families = Family::ALL.map(|family| {
            ColumnFamilyDescriptor::new(family.name(), family_options(family, options, &cache))
        });
        let db = DB::open_cf_descriptors(&database_options(settings), path, families);
        let db = db.map_err(|error| open_error(path, &error))?;
        Ok(Self {
            shared: Arc::new(Shared {
                db,
                sizes: options,
                cache,
                tables: TableFiles::open(path)?,
                poisoned: AtomicBool::new(false),
                written: AtomicU64::new(0),
                synced: Mutex::new(0),
            }),
        })
    }
}

fn database_options(settings: RocksSettings) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_max_open_files(i32::try_from(settings.open_files()).unwrap_or(i32::MAX));
    options.set_table_cache_num_shard_bits(TABLE_CACHE_SHARD_BITS);
    options.set_max_background_jobs(2);
    options.set_max_total_wal_size(512 << 20);
    options.set_bytes_per_sync(1 << 20);
    options.set_keep_log_file_num(4);
    // Records wait in the process until a write is to be synced, which takes them along: what is not
    // synced may be lost in any crash.
    options.set_manual_wal_flush(true);
    options
}

fn family_options(family: Family, sizes: RocksOptions, cache: &Cache) -> Options {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_bloom_filter(10.0, false);
    table.set_format_version(6);
    // Indexes and filters grow with the data, so they count against the cache. They are partitioned because
    // a whole filter can be larger than a shard of a small cache, and would be read again for every lookup.
    table.set_cache_index_and_filter_blocks(true);
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_partition_filters(true);
    table.set_pin_top_level_index_and_filter(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_size(sizes.write_buffer_bytes);
    // Most keys that are looked for while commands are applied are new, and nowhere. Log entries and vectors
    // are there.
    if !matches!(family, Family::Log | Family::Vectors) {
        options.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_RATIO);
        options.set_memtable_whole_key_filtering(true);
    }
    options.set_level_compaction_dynamic_level_bytes(true);
    options.set_compression_type(match family {
        // Embeddings do not compress; the log is short-lived.
        Family::Vectors | Family::Log => DBCompressionType::None,
        Family::Memories | Family::Edges | Family::Metadata => DBCompressionType::Lz4,
    });
    options
}

fn open_error(path: &Path, error: &rocksdb::Error) -> StorageError {
    let (path, reason) = (path.display().to_string(), error.to_string());
    match error.kind() {
        rocksdb::ErrorKind::Corruption => StorageError::Corrupt {
            what: format!("the store at {path}"),
            reason,
        },
        _ => StorageError::Open { path, reason },
    }
}

fn read_error(family: Family) -> impl Fn(rocksdb::Error) -> StorageError {
    move |error| match error.kind() {
        // Whoever reads it can have another replica bring it back.
        rocksdb::ErrorKind::Corruption => StorageError::Corrupt {
            what: format!("a record of family {}", family.name()),
            reason: error.to_string(),
        },
        _ => StorageError::Read {
            family: family.name(),
            reason: error.to_string(),
        },
    }
}

impl Shared {
    fn family(&self, family: Family) -> &ColumnFamily {
        let handle = self.db.cf_handle(family.name());
        assert!(handle.is_some(), "family {} was not opened", family.name());
        handle.unwrap_or_else(|| unreachable!("asserted above"))
    }

    fn check(&self) -> Result<(), StorageError> {
        if self.poisoned.load(Ordering::Acquire) {
            Err(StorageError::Poisoned)
        } else {
            Ok(())
        }
    }

    /// Makes a write durable that has returned. A write that syncs itself would hold up all others
    /// meanwhile, those of replicas that apply their logs among them.
    fn sync(&self) -> Result<(), StorageError> {
        let own = self.written.fetch_add(1, Ordering::AcqRel) + 1;
        let mut synced = self.synced.lock();
        // A sync that failed is not repeated.
        self.check()?;
        if *synced < own {
            let covered = self.written.load(Ordering::Acquire);
            let flushed = self.db.flush_wal(true);
            flushed.map_err(|error| self.poison(&error))?;
            *synced = covered;
        }
        Ok(())
    }

    fn poison(&self, error: &rocksdb::Error) -> StorageError {
        self.poisoned.store(true, Ordering::Release);
        StorageError::Write {
            reason: error.to_string(),
        }
    }
}

fn bounded(start: &[u8], end: &[u8]) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_iterate_lower_bound(start);
    options.set_iterate_upper_bound(end);
    options
}

fn mode(order: Order) -> IteratorMode<'static> {
    match order {
        Order::Ascending => IteratorMode::Start,
        Order::Descending => IteratorMode::End,
    }
}

impl Reader for RocksStorage {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.shared
            .db
            .get_cf(self.shared.family(family), key)
            .map_err(read_error(family))
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        let handle = self.shared.family(family);
        let records = self
            .shared
            .db
            .iterator_cf_opt(handle, bounded(start, end), mode(order));
        Box::new(records.map(move |record| record.map_err(read_error(family))))
    }
}

impl Storage for RocksStorage {
    fn view(&self) -> Arc<dyn Reader> {
        Arc::new(View(ViewCell::new(Arc::clone(&self.shared), |shared| {
            shared.db.snapshot()
        })))
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), StorageError> {
        self.shared.check()?;
        let bytes = batch.bytes() + (batch.ops().len() + 1) * OP_FRAME_BYTES;
        let mut writes = WriteBatch::with_capacity_bytes(bytes);
        let handles = Family::ALL.map(|family| self.shared.family(family));
        for op in batch.into_ops() {
            match op {
                BatchOp::Put { family, key, value } => {
                    writes.put_cf(handles[family as usize], key, value);
                }
                BatchOp::Delete { family, key } => {
                    writes.delete_cf(handles[family as usize], key);
                }
                BatchOp::DeleteRange { family, start, end } => {
                    writes.delete_range_cf(handles[family as usize], start, end);
                }
            }
        }
        let written = self.shared.db.write(writes);
        written.map_err(|error| self.shared.poison(&error))?;
        match durability {
            Durability::Sync => self.shared.sync(),
            Durability::Buffered => Ok(()),
        }
    }

    fn tables(&self) -> &dyn Tables {
        &self.shared
    }

    fn bytes_on_disk(&self) -> u64 {
        let size = |family: &Family| {
            let handle = self.shared.family(*family);
            let property = "rocksdb.total-sst-files-size";
            self.shared
                .db
                .property_int_value_cf(handle, property)
                .ok()
                .flatten()
                .unwrap_or(0)
        };
        Family::ALL.iter().map(size).sum()
    }
}

type Snapshot<'a> = SnapshotWithThreadMode<'a, DB>;

self_cell!(
    struct ViewCell {
        owner: Arc<Shared>,
        #[not_covariant]
        dependent: Snapshot,
    }
);

/// A snapshot that keeps its database open.
struct View(ViewCell);

impl Reader for View {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Vec<u8>>, StorageError> {
        self.0.with_dependent(|shared, snapshot| {
            snapshot
                .get_cf(shared.family(family), key)
                .map_err(read_error(family))
        })
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        self.0.with_dependent(|shared, snapshot| {
            let handle = shared.family(family);
            let mut options = bounded(start, end);
            options.set_snapshot(snapshot);
            let records = shared.db.iterator_cf_opt(handle, options, mode(order));
            Box::new(records.map(move |record| record.map_err(read_error(family)))) as Records<'_>
        })
    }
}
