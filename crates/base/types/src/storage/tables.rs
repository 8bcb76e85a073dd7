//! Tables: files of records of one family in key order, which a store takes in as they are (ADR 0059).
//!
//! A table is named by the BLAKE3 of its bytes, and is durable before it has a name: whatever has a
//! name here is whole. Stores of one kind read each other's tables, so that they can be copied byte
//! by byte. Taking one in leaves the table itself where it is, until [`Tables::remove`].

use std::fmt;
use std::sync::{Arc, Mutex};

use super::{Family, Scratch, StorageError};

/// The BLAKE3 of a table's bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TableName(pub [u8; 32]);

impl fmt::Display for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for TableName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A table and what it is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableRef {
    pub name: TableName,
    pub family: Family,
    /// Length of the file.
    pub bytes: u64,
}

/// How a table will be read, by which a store chooses its layout.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableUse {
    /// By key. The table and those written with it have about this many records.
    Lookups {
        records: u64,
    },
    ShortScans,
}

/// Takes the records of a new table.
pub trait TableSink {
    /// # Errors
    /// When the disk fails, or `key` is not above the one before.
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError>;
}

/// Puts a table's records into the sink. When it fails, there is no table.
pub type Fill<'a> = dyn FnMut(&mut dyn TableSink) -> Result<(), StorageError> + 'a;

/// Takes the bytes of a table that another store has. Dropped unfinished, it leaves nothing.
pub trait TableReceiver: Send {
    /// # Errors
    /// When the disk fails, or more comes than the table has.
    fn write(&mut self, bytes: &[u8]) -> Result<(), StorageError>;

    /// # Errors
    /// [`StorageError::Corrupt`] when the bytes are not those that were announced; nothing is kept.
    ///
    /// # Durability
    /// The table is on disk when this returns.
    fn finish(self: Box<Self>) -> Result<(), StorageError>;
}

/// The tables of a store.
pub trait Tables {
    /// Writes a table of at least one record.
    ///
    /// # Errors
    /// What `fill` returned, or that the disk fails.
    ///
    /// # Durability
    /// The table is on disk when this returns.
    fn create(&self, family: Family, fill: &mut Fill<'_>) -> Result<TableRef, StorageError>;

    /// As [`Self::create`], for a table whose use is known.
    fn create_for(
        &self,
        family: Family,
        _use: TableUse,
        fill: &mut Fill<'_>,
    ) -> Result<TableRef, StorageError> {
        self.create(family, fill)
    }

    /// Opens temporary space beside the tables. It must be dropped before the store.
    fn scratch(&self) -> Result<Arc<dyn Scratch>, StorageError> {
        Ok(Arc::new(Mutex::new(std::io::Cursor::new(Vec::new()))))
    }

    /// Begins to receive a table from elsewhere.
    ///
    /// # Errors
    /// When the disk fails.
    fn receive(&self, table: TableRef) -> Result<Box<dyn TableReceiver>, StorageError>;

    fn has(&self, name: &TableName) -> bool;

    /// A page of the file, empty at its end.
    ///
    /// # Errors
    /// When it is not here, or the disk fails.
    fn read(
        &self,
        name: &TableName,
        offset: u64,
        bytes_max: usize,
    ) -> Result<Vec<u8>, StorageError>;

    /// All that are here, in the order of their names.
    ///
    /// # Errors
    /// When the disk fails.
    fn list(&self) -> Result<Vec<TableName>, StorageError>;

    /// Lets a table go; nothing happens when it is not here. Records taken in from it stay.
    ///
    /// # Errors
    /// When the disk fails.
    fn remove(&self, name: &TableName) -> Result<(), StorageError>;

    /// Takes the records of these tables into the store, over whatever has their keys.
    ///
    /// # Errors
    /// [`StorageError::Write`], after which the store is poisoned: any of the tables may be in it.
    ///
    /// # Durability
    /// On disk when this returns, also where earlier writes are not. It can be repeated.
    fn ingest(&self, tables: &[TableRef]) -> Result<(), StorageError>;
}
