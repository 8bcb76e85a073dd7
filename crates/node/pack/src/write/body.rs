//! The body of a pack while it is written: blocks, pages and sorted tables.

use std::fs::File;
use std::io::{self, BufWriter, Seek as _, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};
use zstd::bulk::Compressor;

use super::sorter::Sorter;
use crate::format::pages::Entries;
use crate::format::{
    self, CHECKSUM_BYTES, COLUMN_ROWS, DIRECTORY_OFFSET, Header, PACK_PAGE_BYTES_MAX, Row, Table,
};

const COMPRESSION_LEVEL: i32 = 7;

pub struct Body {
    file: BufWriter<File>,
    compressor: Compressor<'static>,
    salt: u32,
    pub bytes: u64,
    /// Before compression.
    pub page_bytes: usize,
}

pub fn encode<T: Serialize + ?Sized>(value: &T) -> io::Result<Vec<u8>> {
    postcard::to_vec(value).map_err(io::Error::other)
}

/// As [`encode`], in place of what a buffer holds.
pub fn encode_in<'a, T: Serialize>(buffer: &'a mut Vec<u8>, value: &T) -> io::Result<&'a [u8]> {
    buffer.clear();
    postcard::to_extend(value, buffer).map_err(io::Error::other)?;
    Ok(buffer)
}

/// Takes a value from the start of the bytes.
pub fn take<'a, T: Deserialize<'a>>(bytes: &mut &'a [u8]) -> io::Result<T> {
    let value;
    (value, *bytes) = postcard::take_from_bytes(bytes).map_err(io::Error::other)?;
    Ok(value)
}

pub fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// The inverse of [`format::pages::counted_rows`].
pub fn put_counted_rows(bytes: &mut Vec<u8>, rows: impl Iterator<Item = (Row, u32)>) {
    let mut last = 0;
    for (row, count) in rows {
        put_number(
            bytes,
            u64::from(row - std::mem::replace(&mut last, row)) << 1 | u64::from(count != 1),
        );
        if count != 1 {
            put_number(bytes, count.into());
        }
    }
}

fn shared_bytes(one: &[u8], other: &[u8]) -> usize {
    one.iter()
        .zip(other)
        .take_while(|(one, other)| one == other)
        .count()
}

/// The shortest start of `first` that is above the key before it.
pub fn separator(before: &[u8], first: &[u8]) -> Box<[u8]> {
    first[..first.len().min(shared_bytes(before, first) + 1)].into()
}

impl Body {
    pub fn new(directory: &Path, salt: u32, page_bytes: usize) -> io::Result<Self> {
        Ok(Self {
            file: BufWriter::new(tempfile::tempfile_in(directory)?),
            compressor: Compressor::new(COMPRESSION_LEVEL)?,
            salt,
            bytes: 0,
            page_bytes,
        })
    }

    pub fn block(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_all(bytes)?;
        self.file
            .write_all(&format::checksum(self.salt, self.bytes, bytes))?;
        self.bytes += (bytes.len() + CHECKSUM_BYTES) as u64;
        Ok(())
    }

    fn packed(&mut self, bytes: &[u8]) -> io::Result<Vec<u8>> {
        let page = [
            &(bytes.len() as u32).to_le_bytes()[..],
            &self.compressor.compress(bytes)?,
        ]
        .concat();
        match bytes.len().max(page.len() + CHECKSUM_BYTES) <= PACK_PAGE_BYTES_MAX {
            true => Ok(page),
            false => Err(io::Error::other(format!(
                "the associations of one memory take more than {PACK_PAGE_BYTES_MAX} bytes; pack one scope at a time"
            ))),
        }
    }

    /// Nothing else may be written between the pages of a table.
    pub fn page(&mut self, table: &mut Table, bytes: &[u8]) -> io::Result<()> {
        if table.sizes.is_empty() {
            table.offset = self.bytes;
        }
        let page = self.packed(bytes)?;
        table.sizes.push((page.len() + CHECKSUM_BYTES) as u32);
        self.block(&page)
    }

    pub fn column(&mut self, numbers: &[u32]) -> io::Result<Table> {
        let mut table = Table::default();
        for page in numbers.chunks(COLUMN_ROWS as usize) {
            self.page(&mut table, &encode(page)?)?;
        }
        Ok(table)
    }

    /// `value_of` turns what the sorter has for a key into what is stored.
    pub(crate) fn sorted_table(
        &mut self,
        sorter: Sorter,
        value_of: fn(&[u8]) -> Vec<u8>,
    ) -> io::Result<Table> {
        let (mut table, mut page, mut last) = (Table::default(), Entries::default(), Vec::new());
        sorter.drain(|key, gathered| {
            let value = value_of(gathered);
            // These pages hardly compress, and a lookup needs one entry. A long value gets a page of its own.
            let is_full = page.keys.len() + page.values.len() + value.len() > self.page_bytes / 2;
            if is_full && !page.sizes.is_empty() {
                self.page(&mut table, &encode(&std::mem::take(&mut page))?)?;
            }
            if page.sizes.is_empty() {
                table.keys.push(separator(&last, key));
                last.clear();
            }
            let shared = shared_bytes(&last, key);
            page.sizes
                .push([shared, key.len() - shared, value.len()].map(|it| it as u32));
            page.keys.extend_from_slice(&key[shared..]);
            page.values.extend(value);
            key.clone_into(&mut last);
            Ok(())
        })?;
        if !page.sizes.is_empty() {
            self.page(&mut table, &encode(&page)?)?;
        }
        Ok(table)
    }

    /// Writes the whole file, and returns its size.
    pub fn finish(mut self, directory: &impl Serialize, output: &mut dyn Write) -> io::Result<u64> {
        let mut page = self.packed(&encode(directory)?)?;
        page.extend(format::checksum(self.salt, DIRECTORY_OFFSET, &page));
        let header = Header {
            salt: self.salt,
            directory_bytes: page.len() as u32,
            body_bytes: self.bytes,
        };
        output.write_all(&[header.encode(), page].concat())?;
        self.file.rewind()?;
        io::copy(&mut self.file.into_inner()?, output)?;
        Ok(header.body_start() + self.bytes)
    }
}
