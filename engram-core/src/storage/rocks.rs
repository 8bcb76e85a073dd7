//! RocksDB behind the storage seam: one database per node, one column family per [`Family`].
//!
//! RocksDB cannot tell a torn write from damage to acknowledged data, so [`recovery`] decides that before
//! RocksDB opens the store, from evidence that the write path leaves (ADR 0018).

mod files;
mod garbage;
mod headroom;
mod reclaim;
mod recovery;
mod reserve;
mod salvage;
mod settings;
mod small_tables;
mod sorted_reads;
mod tables;

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};
use rocksdb::perf::{PerfStatsLevel, set_perf_stats};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, BlockBasedTablePinningTier, Cache, ColumnFamily,
    ColumnFamilyDescriptor, DB, DBCompressionType, DBRecoveryMode, IteratorMode, Options,
    ReadOptions, ReadTier, SnapshotWithThreadMode, WriteBatch,
};
use self_cell::self_cell;

pub use self::files::StoreLock;
use self::files::{TABLE_SUFFIX, WatermarkFile, bytes_of, io_error, wal_bytes};
use self::reclaim::Tidiness;
use self::reserve::{OPENING_BYTES, Reserve};
pub use self::salvage::Salvage;
pub use self::settings::RocksOptions;
use self::tables::TableFiles;
use super::wal::sync_stamp;
use super::{
    Batch, BatchOp, DiskRoom, Durability, Family, Fullness, Order, Reader, Reclaimed, Records,
    Storage, StorageError, StoredRange, Tables, Visitor, WritePosition,
};

/// Share of a memory table that goes into a filter of its keys.
const MEMTABLE_BLOOM_RATIO: f64 = 0.02;
/// The crate has no setter for this option.
const INSERT_HINT_BY_PREFIX: &str = "memtable_insert_with_hint_prefix_extractor=capped:";
/// Without a delay (in seconds), RocksDB rewrites each ingested table at once, only to zero its sequence numbers.
/// That doubles the disk of a load. Purges and [`reclaim`] force their own compactions.
const DELAYED_REWRITES: &str = "bottommost_file_compaction_delay=86400";
/// Room in a write batch around the key and the value of an operation.
const OP_FRAME_BYTES: usize = 12;
/// Room in a write batch for its header and its sync stamp.
const BATCH_FRAME_BYTES: usize = 32;
/// On macOS `fsync` leaves data in the drive's cache, and RocksDB uses `F_FULLFSYNC` only when it is compiled
/// with the flag in `.cargo/config.toml`. Programs that embed this crate are built without that file.
const NEEDS_FULL_SYNC: bool =
    cfg!(target_vendor = "apple") && option_env!("ENGRAM_ROCKSDB_HAS_FULLFSYNC").is_none();
/// Each shard of the table cache rounds its capacity up, so many shards would exceed a small limit.
const TABLE_CACHE_SHARD_BITS: i32 = 2;
/// RocksDB would reserve tens of megabytes ahead of each file. The crate has no setter for this option.
const NO_PREALLOCATION: &str = "allow_fallocate=false";
/// Memtables and tables are at most this share of a part of the reserve, so that their rewrites fit into it.
const FILES_PER_RESERVE: u64 = 4;
/// RocksDB's default size of a table.
const TABLE_BYTES_MAX: u64 = 64 << 20;

/// A longer scan, such as that of a backup or of building arrays, leaves the block cache to the reads that repeat.
const CACHED_RECORDS_MAX: usize = 4_096;

/// A RocksDB database. Clones share it.
#[derive(Clone)]
pub struct RocksStorage {
    shared: Arc<Shared>,
}

struct Shared {
    db: Arc<DB>,
    sizes: RocksOptions,
    cache: Cache,
    tables: TableFiles,
    /// Set by the first failed write: after a failed fsync the kernel may report later ones as
    /// successful although the data is gone, so nothing is ever retried.
    poisoned: AtomicBool,
    /// Set once the directory was seen to be gone.
    gone: AtomicBool,
    /// Writes that are in the log, and how many of them a sync has covered.
    written: AtomicU64,
    synced: Mutex<u64>,
    /// RocksDB's sequence number at the last sync. Every batch is stamped with it.
    synced_sequence: AtomicU64,
    watermark: WatermarkFile,
    /// Shared by writers; exclusive during an ingestion, so that its empty record directly follows it.
    ingestion: RwLock<()>,
    torn_bytes: u64,
    reserve: Reserve,
    tidiness: Tidiness,
    /// RocksDB starts no compaction by itself.
    is_paused: AtomicBool,
    /// Held while that changes.
    pausing: Mutex<()>,
    /// The write that poisoned the store found the disk full.
    ran_out_of_space: AtomicBool,
    /// Declared last, so that it is released after the database has closed.
    _lock: StoreLock,
}

impl RocksStorage {
    /// Opens or creates the database in the directory `path`.
    ///
    /// # Errors
    /// [`StorageError::Corrupt`] when acknowledged data is damaged or missing; [`StorageError::Open`] when the
    /// directory cannot be used or another process holds it.
    pub fn open(path: &Path, options: RocksOptions) -> Result<Self, StorageError> {
        std::fs::create_dir_all(path).map_err(io_error(path))?;
        let lock = StoreLock::acquire(path)?;
        let torn_bytes = recovery::prepare(&lock)?;
        let logged = wal_bytes(path);
        let stored = logged + bytes_of(path, TABLE_SUFFIX);
        let reserve = Reserve::open(path, stored).map_err(io_error(path))?;
        let disk = DiskPlan {
            rewrite_bytes: reserve.part_max(),
            flushes_wal: reserve.lend(logged + OPENING_BYTES),
            pauses_compactions: reserve.is_down_to_ballast(),
        };
        reserve.release(OPENING_BYTES);
        let cache = Cache::new_lru_cache(options.block_cache_bytes);
        let db = open_database(path, options, &cache, disk).or_else(|error| {
            if !error.as_ref().contains("No space left") {
                return Err(error);
            }
            // Whatever the plan, RocksDB flushes a memtable that the log fills.
            reserve.release(u64::MAX);
            open_database(path, options, &cache, disk)
        });
        let db = db.map_err(|error| open_error(path, &error))?;
        if reserve.room().fullness == Fullness::Roomy {
            small_tables::merge(&db);
        }
        reserve.refill();
        Ok(Self {
            shared: Arc::new(Shared {
                db: Arc::new(db),
                sizes: options,
                cache,
                tables: TableFiles::open(path)?,
                poisoned: AtomicBool::new(false),
                gone: AtomicBool::new(false),
                written: AtomicU64::new(0),
                synced: Mutex::new(0),
                synced_sequence: AtomicU64::new(0),
                watermark: WatermarkFile::open(path).map_err(io_error(path))?,
                ingestion: RwLock::new(()),
                torn_bytes,
                reserve,
                tidiness: Tidiness::default(),
                is_paused: AtomicBool::new(disk.pauses_compactions),
                pausing: Mutex::new(()),
                ran_out_of_space: AtomicBool::new(false),
                _lock: lock,
            }),
        })
    }

    /// Bytes of incomplete, unacknowledged writes that were dropped when the store was opened.
    #[must_use]
    pub fn torn_bytes(&self) -> u64 {
        self.shared.torn_bytes
    }
}

/// How a store fits on its disk.
#[derive(Clone, Copy)]
struct DiskPlan {
    /// The most that a flush or a compaction should write at once.
    rewrite_bytes: u64,
    /// Whether there is room to turn the write-ahead log into tables while opening.
    flushes_wal: bool,
    /// RocksDB starts its due compactions while it opens, and they would take the room of the first writes.
    pauses_compactions: bool,
}

impl DiskPlan {
    fn fit_database(self, mut options: Options) -> Options {
        options.set_max_total_wal_size(self.rewrite_bytes);
        let text = format!(
            "{NO_PREALLOCATION};avoid_flush_during_recovery={}",
            !self.flushes_wal
        );
        let fitted = options.get_options_from_string(text);
        fitted.unwrap_or_else(|error| unreachable!("a fixed option is refused: {error}"))
    }

    fn fit_family(self, mut options: Options, sizes: RocksOptions) -> Options {
        let file_bytes = self.rewrite_bytes / FILES_PER_RESERVE;
        options.set_write_buffer_size(sizes.write_buffer_bytes.min(file_bytes as usize));
        options.set_target_file_size_base(file_bytes.min(TABLE_BYTES_MAX));
        options.set_max_bytes_for_level_base(self.rewrite_bytes / 2);
        options.set_max_compaction_bytes(self.rewrite_bytes);
        options.set_disable_auto_compactions(self.pauses_compactions);
        options
    }
}

/// The caller has the [`StoreLock`]. RocksDB also keeps a list of the paths that the process has open, on which a
/// deleted store stays until it is closed. Its successor is opened under another spelling of the path.
fn open_database(
    path: &Path,
    limits: RocksOptions,
    cache: &Cache,
    disk: DiskPlan,
) -> Result<DB, rocksdb::Error> {
    static RESPELLINGS: AtomicUsize = AtomicUsize::new(0);
    let open = |spelling: &Path| {
        let families = Family::ALL.map(|family| {
            let options = family_options(family, limits, cache);
            ColumnFamilyDescriptor::new(family.name(), disk.fit_family(options, limits))
        });
        let options = disk.fit_database(database_options(limits));
        DB::open_cf_descriptors(&options, spelling, families)
    };
    match open(path) {
        Err(error) if error.as_ref().contains("lock hold by current process") => {
            let dots = RESPELLINGS.fetch_add(1, Ordering::Relaxed) + 1;
            open(&path.join(vec!["."; dots].join("/")))
        }
        opened => opened,
    }
}

fn database_options(limits: RocksOptions) -> Options {
    let mut options = Options::default();
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_wal_recovery_mode(DBRecoveryMode::TolerateCorruptedTailRecords);
    options.set_max_open_files(i32::try_from(limits.open_files()).unwrap_or(i32::MAX));
    options.set_table_cache_num_shard_bits(TABLE_CACHE_SHARD_BITS);
    // With a limit on open files only 16 tables are opened at first; the default starts 15 threads per family for that.
    options.set_max_file_opening_threads(1);
    options.set_max_background_jobs(2);
    options.set_bytes_per_sync(1 << 20);
    options.set_keep_log_file_num(4);
    // Every flush and compaction is reported there, and purges cause many.
    options.set_max_log_file_size(1 << 20);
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
    // Compactions and long scans do not fill the cache, and would read a loaded table's dictionary for each block.
    table.set_unpartitioned_pinning_tier(BlockBasedTablePinningTier::All);
    let mut options = Options::default();
    if matches!(family, Family::Memories | Family::Edges | Family::Vectors) {
        let parsed = options.get_options_from_string(DELAYED_REWRITES);
        options = parsed.unwrap_or_else(|error| unreachable!("a fixed option is refused: {error}"));
    }
    // Each table of a partition or a group is mostly written in key order, so an insert can start at the last one.
    let table_prefix_bytes = match family {
        Family::Memories | Family::Vectors => 8,
        Family::Edges | Family::Log => 9,
        Family::Metadata => 10,
    };
    let hinted =
        options.get_options_from_string(format!("{INSERT_HINT_BY_PREFIX}{table_prefix_bytes}"));
    options = hinted.unwrap_or_else(|error| unreachable!("a fixed option is refused: {error}"));
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_size(sizes.write_buffer_bytes);
    // Most keys that are looked for while commands are applied are new, and nowhere. Log entries and vectors
    // are there.
    if !matches!(family, Family::Log | Family::Vectors) {
        options.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_RATIO);
        options.set_memtable_whole_key_filtering(true);
    }
    // For the same reason, a vector's lookup skips the filter of the last level.
    options.set_optimize_filters_for_hits(family == Family::Vectors);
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
    // RocksDB reports a table that the manifest lists but the directory lacks as an I/O error.
    let lacks_table = reason.contains("No such file") && reason.contains(TABLE_SUFFIX);
    if error.kind() == rocksdb::ErrorKind::Corruption || lacks_table {
        let what = format!("the store at {path}");
        StorageError::Corrupt { what, reason }
    } else {
        StorageError::Open { path, reason }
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
        // RocksDB would count every comparison of keys. The setting is per thread, and every access passes here.
        set_perf_stats(PerfStatsLevel::Disable);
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

    /// RocksDB creates and deletes files by path, so it is stopped before it reaches those of a later store.
    fn is_gone(&self) -> bool {
        if self.gone.load(Ordering::Acquire) {
            return true;
        }
        if !self.watermark.is_gone() {
            return false;
        }
        drop(self.db.disable_file_deletions());
        self.db.cancel_all_background_work(false);
        self.poisoned.store(true, Ordering::Release);
        self.gone.store(true, Ordering::Release);
        true
    }

    /// Open files accept writes and syncs even after they were deleted.
    fn check_in_place(&self) -> Result<(), StorageError> {
        match self.is_gone() {
            false => Ok(()),
            true => Err(StorageError::Write {
                reason: "its directory was deleted, moved or replaced".into(),
            }),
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
            self.sync_wal()?;
            *synced = covered;
        }
        Ok(())
    }

    /// Syncs the WAL and records how far. The caller holds `synced`.
    fn sync_wal(&self) -> Result<(), StorageError> {
        let sequence = self.db.latest_sequence_number();
        let flushed = self.db.flush_wal(true);
        flushed.map_err(|error| self.poison(&error))?;
        if NEEDS_FULL_SYNC {
            self.watermark.sync().map_err(|error| self.poison(&error))?;
        }
        self.synced_sequence.store(sequence, Ordering::Release);
        let recorded = self.watermark.write(sequence);
        recorded.map_err(|error| self.poison(&error))
    }

    /// An empty batch with the sync stamp, and room for `bytes` of operations.
    fn stamped_batch(&self, bytes: usize) -> WriteBatch {
        let mut batch = WriteBatch::with_capacity_bytes(BATCH_FRAME_BYTES + bytes);
        batch.put_log_data(sync_stamp(self.synced_sequence.load(Ordering::Acquire)));
        batch
    }

    fn poison(&self, error: &dyn std::error::Error) -> StorageError {
        if !self.poisoned.swap(true, Ordering::AcqRel) {
            let is_full = self.reserve.room().fullness != Fullness::Roomy;
            self.ran_out_of_space.store(is_full, Ordering::Release);
        }
        StorageError::Write {
            reason: error.to_string(),
        }
    }
}

impl Drop for Shared {
    /// On closing, RocksDB replaces a manifest at its path that is not its own. So it is left open, and idle, when
    /// another store has taken its place.
    fn drop(&mut self) {
        if self.is_gone() && self.db.path().exists() {
            std::mem::forget(Arc::clone(&self.db));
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

    fn get_sorted(
        &self,
        family: Family,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        self.shared.get_sorted(family, keys, None)
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        let handle = self.shared.family(family);
        let mut options = bounded(start, end);
        // Vectors are scanned to build an index, and would displace all else.
        options.fill_cache(family != Family::Vectors);
        let records = self.shared.db.iterator_cf_opt(handle, options, mode(order));
        Box::new(records.map(move |record| record.map_err(read_error(family))))
    }

    fn visit(
        &self,
        family: Family,
        ranges: &[Range<&[u8]>],
        visitor: Visitor<'_>,
    ) -> Result<(), StorageError> {
        let (snapshot, fills_cache) = (self.shared.db.snapshot(), family != Family::Vectors);
        self.shared
            .visit((family, &snapshot), ranges, fills_cache, visitor)
    }
}

impl Storage for RocksStorage {
    fn view(&self) -> Arc<dyn Reader> {
        Arc::new(View(ViewCell::new(Arc::clone(&self.shared), |shared| {
            shared.db.snapshot()
        })))
    }

    fn write(&self, batch: Batch, durability: Durability) -> Result<(), StorageError> {
        if matches!(durability, Durability::Sync) {
            self.shared.check_in_place()?;
        }
        self.shared.check()?;
        let bytes = batch.bytes() + batch.ops().len() * OP_FRAME_BYTES;
        let (is_synced, shared) = (durability == Durability::Sync, &self.shared);
        let is_tight =
            (shared.reserve).before_write(bytes as u64, is_synced, || shared.unflushed_bytes());
        if is_tight || shared.is_paused.load(Ordering::Relaxed) {
            shared.pause_or_resume_compactions();
        }
        shared.tidiness.note_write(bytes as u64);
        let mut writes = self.shared.stamped_batch(bytes);
        let (mut deletes, mut deletes_range) = ([false; Family::ALL.len()], false);
        let handles = Family::ALL.map(|family| self.shared.family(family));
        for op in batch.into_ops() {
            match op {
                BatchOp::Put { family, key, value } => {
                    writes.put_cf(handles[family as usize], key, value);
                }
                BatchOp::Delete { family, key } => {
                    deletes[family as usize] = true;
                    writes.delete_cf(handles[family as usize], key);
                }
                // It would use a sequence number that no table ever holds, which looks like a lost write.
                BatchOp::DeleteRange { start, end, .. } if start >= end => {}
                BatchOp::DeleteRange { family, start, end } => {
                    (deletes[family as usize], deletes_range) = (true, true);
                    writes.delete_range_cf(handles[family as usize], start, end);
                }
            }
        }
        let no_ingestion = self.shared.ingestion.read();
        // A failed ingestion may have left a gap that no record explains.
        self.shared.check()?;
        let written = self.shared.db.write(writes);
        drop(no_ingestion);
        written.map_err(|error| self.shared.poison(&error))?;
        for family in Family::ALL.into_iter().filter(|it| deletes[*it as usize]) {
            self.shared.tidiness.note_deletion(family, deletes_range);
        }
        match durability {
            Durability::Sync => self.shared.sync(),
            Durability::Buffered => Ok(()),
        }
    }

    fn tables(&self) -> &dyn Tables {
        self
    }

    fn is_gone(&self) -> bool {
        self.shared.is_gone()
    }

    fn bytes_on_disk(&self) -> u64 {
        self.shared.table_bytes()
    }

    fn write_position(&self) -> WritePosition {
        WritePosition(self.shared.db.latest_sequence_number())
    }

    fn reclaim(
        &self,
        ranges: &[StoredRange],
        upto: WritePosition,
    ) -> Result<Reclaimed, StorageError> {
        self.shared.reclaim(ranges, upto)
    }

    fn tidy(&self) -> Result<(), StorageError> {
        self.shared.tidy()
    }

    fn bytes_in(&self, range: &StoredRange) -> u64 {
        self.shared.bytes_in(range.family, &range.start, &range.end)
    }

    fn room(&self) -> Option<DiskRoom> {
        let mut room = self.shared.room();
        room.wants_reopening = self.shared.ran_out_of_space.load(Ordering::Acquire)
            && room.available_bytes >= 2 * OPENING_BYTES;
        Some(room)
    }

    fn make_room(&self, bytes: u64) -> bool {
        self.shared.reserve.lend(bytes)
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

    fn get_cached(&self, family: Family, key: &[u8]) -> Option<Vec<u8>> {
        let mut options = ReadOptions::default();
        options.set_read_tier(ReadTier::BlockCache);
        let value = self.0.with_dependent(|shared, snapshot| {
            snapshot.get_cf_opt(shared.family(family), key, options)
        });
        // RocksDB may report a key whose block is not cached as found, without a value.
        value.ok().flatten().filter(|value| !value.is_empty())
    }

    fn get_sorted(
        &self,
        family: Family,
        keys: &[Vec<u8>],
    ) -> Result<Vec<Option<Vec<u8>>>, StorageError> {
        self.0
            .with_dependent(|shared, snapshot| shared.get_sorted(family, keys, Some(snapshot)))
    }

    fn scan<'a>(&'a self, family: Family, start: &[u8], end: &[u8], order: Order) -> Records<'a> {
        self.0.with_dependent(|shared, snapshot| {
            let handle = shared.family(family);
            let open = move |start: &[u8], end: &[u8], fills_cache| {
                let mut options = bounded(start, end);
                options.set_snapshot(snapshot);
                options.fill_cache(fills_cache);
                shared.db.iterator_cf_opt(handle, options, mode(order))
            };
            let far_end = if order == Order::Ascending {
                end
            } else {
                start
            }
            .to_vec();
            let (mut records, mut count) = (open(start, end, true), 0);
            Box::new(std::iter::from_fn(move || {
                let record = records.next()?;
                count += 1;
                if let (Ok((key, _)), CACHED_RECORDS_MAX) = (&record, count) {
                    records = match order {
                        Order::Ascending => open(&[key, &[0][..]].concat(), &far_end, false),
                        Order::Descending => open(&far_end, key, false),
                    };
                }
                Some(record.map_err(read_error(family)))
            })) as Records<'_>
        })
    }

    fn visit(
        &self,
        family: Family,
        ranges: &[Range<&[u8]>],
        visitor: Visitor<'_>,
    ) -> Result<(), StorageError> {
        self.0.with_dependent(|shared, snapshot| {
            shared.visit((family, snapshot), ranges, true, visitor)
        })
    }
}
