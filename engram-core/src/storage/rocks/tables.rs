//! Tables as RocksDB's own files, in a directory beside the database's: `tables/NAME.sst`, where NAME
//! is the BLAKE3 of the file in hexadecimal digits. What is not finished is called otherwise, and is
//! deleted when the store is opened.
//!
//! The store takes in a link of the file, not a copy, and puts it on the lowest level that has nothing
//! in its range.

use std::fs::{self, File};
use std::io::{self, BufWriter, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rocksdb::{DBCompressionType, IngestExternalFileOptions, SstFileWriter};

use super::{RocksStorage, Shared, family_options};
use crate::storage::{
    Family, Fill, StorageError, TableName, TableReceiver, TableRef, TableSink, Tables,
};

pub const DIRECTORY: &str = "tables";
const FINISHED: &str = "sst";
const UNFINISHED: &str = "part";
/// The fastest level that still codes entropy, which is what shrinks records between their hashes.
const ZSTD_LEVEL: i32 = 1;
/// RocksDB's default, which only zlib reads.
const WINDOW_BITS: i32 = -14;

/// Where the files are, and the names of those that are not finished.
pub struct TableFiles {
    directory: PathBuf,
    next: AtomicU64,
}

/// A file that goes when this is dropped.
struct Unfinished(PathBuf);

impl Drop for Unfinished {
    fn drop(&mut self) {
        // It is gone already when it was finished; one that stays goes with the next start.
        let _gone = fs::remove_file(&self.0);
    }
}

fn failed<E: ToString>(path: &Path) -> impl Fn(E) -> StorageError + '_ {
    move |error| StorageError::Table {
        what: path.display().to_string(),
        reason: error.to_string(),
    }
}

impl TableFiles {
    pub fn open(database: &Path) -> Result<Self, StorageError> {
        let directory = database.join(DIRECTORY);
        fs::create_dir_all(&directory).map_err(failed(&directory))?;
        for entry in fs::read_dir(&directory).map_err(failed(&directory))? {
            let path = entry.map_err(failed(&directory))?.path();
            if path.extension().is_some_and(|it| it == UNFINISHED) {
                fs::remove_file(&path).map_err(failed(&path))?;
            }
        }
        let next = AtomicU64::new(0);
        Ok(Self { directory, next })
    }

    fn path(&self, name: &TableName) -> PathBuf {
        self.directory.join(format!("{name}.{FINISHED}"))
    }

    fn unfinished(&self) -> Unfinished {
        let number = self.next.fetch_add(1, Ordering::Relaxed);
        Unfinished(self.directory.join(format!("{number}.{UNFINISHED}")))
    }

    /// Gives a file whose bytes are on disk its name.
    fn finish(&self, file: &Unfinished, name: &TableName) -> Result<(), StorageError> {
        fs::rename(&file.0, self.path(name)).map_err(failed(&file.0))?;
        self.sync()
    }

    fn sync(&self) -> Result<(), StorageError> {
        engram_platform::files::sync(&self.directory).map_err(failed(&self.directory))
    }
}

struct Sink<'a> {
    writer: SstFileWriter<'a>,
    path: &'a Path,
}

impl TableSink for Sink<'_> {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        self.writer.put(key, value).map_err(failed(self.path))
    }
}

struct Receiving {
    shared: Arc<Shared>,
    table: TableRef,
    unfinished: Unfinished,
    file: BufWriter<File>,
    hasher: blake3::Hasher,
    received: u64,
}

impl TableReceiver for Receiving {
    fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError> {
        self.received += bytes.len() as u64;
        if self.received > self.table.bytes {
            return Err(StorageError::Table {
                what: format!("table {}", self.table.name),
                reason: "received more bytes than its announced size".into(),
            });
        }
        self.hasher.update(bytes);
        self.file
            .write_all(bytes)
            .map_err(failed(&self.unfinished.0))
    }

    fn finish(mut self: Box<Self>) -> Result<(), StorageError> {
        let name = TableName(self.hasher.finalize().into());
        if self.received != self.table.bytes || name != self.table.name {
            return Err(StorageError::Corrupt {
                what: format!("table {}", self.table.name),
                reason: "its size or hash differs from the announced one".into(),
            });
        }
        let flushed = self.file.flush();
        let synced = flushed.and_then(|()| self.file.get_ref().sync_all());
        synced.map_err(failed(&self.unfinished.0))?;
        self.shared.tables.finish(&self.unfinished, &name)
    }
}

impl Shared {
    fn ingest_family(&self, family: Family, tables: &[TableRef]) -> Result<(), StorageError> {
        let mut links = Vec::new();
        for table in tables.iter().filter(|table| table.family == family) {
            let (path, link) = (self.tables.path(&table.name), self.tables.unfinished());
            fs::hard_link(&path, &link.0).map_err(failed(&path))?;
            links.push(link);
        }
        if links.is_empty() {
            return Ok(());
        }
        let mut options = IngestExternalFileOptions::default();
        options.set_move_files(true);
        let paths = links.iter().map(|link| &link.0).collect();
        let handle = self.family(family);
        let ingested = self
            .db
            .ingest_external_file_cf_opts(handle, &options, paths);
        ingested.map_err(|error| self.poison(&error))
    }
}

impl Tables for RocksStorage {
    fn create(&self, family: Family, fill: &mut Fill<'_>) -> Result<TableRef, StorageError> {
        self.shared.check_in_place()?;
        let unfinished = self.shared.tables.unfinished();
        let path = unfinished.0.as_path();
        let mut options = family_options(family, self.shared.sizes, &self.shared.cache);
        // These tables are written once and kept long, unlike those of a flush.
        options.set_compression_type(DBCompressionType::Zstd);
        options.set_compression_options(WINDOW_BITS, ZSTD_LEVEL, 0, 0);
        let mut sink = Sink {
            writer: SstFileWriter::create(&options),
            path,
        };
        sink.writer.open(path).map_err(failed(path))?;
        fill(&mut sink)?;
        // Syncs the file, too.
        sink.writer.finish().map_err(failed(path))?;
        let mut hasher = blake3::Hasher::new();
        let mut file = File::open(path).map_err(failed(path))?;
        hasher.update_reader(&mut file).map_err(failed(path))?;
        let name = TableName(hasher.finalize().into());
        self.shared.tables.finish(&unfinished, &name)?;
        Ok(TableRef {
            name,
            family,
            bytes: hasher.count(),
        })
    }

    fn receive(&self, table: TableRef) -> Result<Box<dyn TableReceiver>, StorageError> {
        self.shared.check_in_place()?;
        if self.shared.reserve.room().spare_bytes < table.bytes {
            return Err(StorageError::Table {
                what: format!("table {}", table.name),
                reason: "the disk is too full for it".into(),
            });
        }
        let unfinished = self.shared.tables.unfinished();
        let file = File::create(&unfinished.0).map_err(failed(&unfinished.0))?;
        Ok(Box::new(Receiving {
            shared: Arc::clone(&self.shared),
            table,
            unfinished,
            file: BufWriter::new(file),
            hasher: blake3::Hasher::new(),
            received: 0,
        }))
    }

    fn has(&self, name: &TableName) -> bool {
        self.shared.tables.path(name).exists()
    }

    fn read(
        &self,
        name: &TableName,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<u8>, StorageError> {
        let path = self.shared.tables.path(name);
        let mut file = File::open(&path).map_err(failed(&path))?;
        file.seek(SeekFrom::Start(offset)).map_err(failed(&path))?;
        let mut page = Vec::new();
        let read = file.take(bytes_max as u64).read_to_end(&mut page);
        read.map_err(failed(&path))?;
        Ok(page)
    }

    fn list(&self) -> Result<Vec<TableName>, StorageError> {
        let directory = &self.shared.tables.directory;
        let fail = failed(directory);
        let mut names = Vec::new();
        for entry in fs::read_dir(directory).map_err(&fail)? {
            names.extend(name_of(&entry.map_err(&fail)?.path()));
        }
        names.sort_unstable();
        Ok(names)
    }

    fn remove(&self, name: &TableName) -> Result<(), StorageError> {
        self.shared.check_in_place()?;
        let path = self.shared.tables.path(name);
        match fs::remove_file(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(failed(&path)(error)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    fn ingest(&self, tables: &[TableRef]) -> Result<(), StorageError> {
        self.shared.check_in_place()?;
        // Ingestion uses sequence numbers without a WAL record. An empty record explains the gap, and no
        // other write or sync may come before it.
        let _writes = self.shared.ingestion.write();
        let _syncing = self.shared.synced.lock();
        self.shared.check()?;
        self.shared.sync_wal()?;
        // While a snapshot exists every ingestion takes a sequence number, so recovery notices a lost one.
        let _snapshot = self.shared.db.snapshot();
        let ingested = Family::ALL
            .into_iter()
            .try_for_each(|family| self.shared.ingest_family(family, tables));
        if self.shared.check().is_err() {
            return ingested;
        }
        let written = self.shared.db.write(self.shared.stamped_batch(0));
        written.map_err(|error| self.shared.poison(&error))?;
        self.shared.sync_wal()?;
        ingested
    }
}

/// The table of a finished file; `None` for anything else that lies there.
fn name_of(path: &Path) -> Option<TableName> {
    let digits = path.file_name()?.to_str()?.strip_suffix(".sst")?;
    let hash = blake3::Hash::from_hex(digits).ok()?;
    Some(TableName(hash.into()))
}
