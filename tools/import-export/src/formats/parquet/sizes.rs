//! Refuses a Parquet file whose rows cannot be read in bounded memory.
//!
//! The library allocates whatever a file declares, and copies a value for each use of it. So each
//! step here measures what the next one will allocate: the footer, the headers of the pages, the
//! number of values in a row, and then their bytes.

use std::fs::File;
use std::io::{self, BufReader, Read as _, Seek as _, SeekFrom};

use engram_platform::files::read_exact_at;
use flate2::read::MultiGzDecoder;
use parquet::basic::{Compression, Encoding, Type as Physical};
use parquet::column::page::Page;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::{AsBytes as _, DataType};
use parquet::file::metadata::ColumnChunkMetaData;
use parquet::file::reader::RowGroupReader;

use super::encodings::{RowLengths, largest_delta, take};
use super::read::guarded;
use super::thrift::{self, BINARY, I32, LIST, PARQUET_DEPTH_MAX, STRUCT, damaged};
use crate::formats::decode::{PARQUET_MAGIC, invalid};
use crate::formats::values::shown;

/// The schema and the index of row groups, which are held in memory.
const PARQUET_FOOTER_BYTES_MAX: u64 = 64 << 20;
/// The dictionary and the largest page of all columns of a row group together, decompressed.
const PARQUET_PAGES_BYTES_MAX: u64 = 384 << 20;
/// Values in one row of one column. Long lists compress to almost nothing.
const PARQUET_LIST_VALUES_MAX: u64 = 65_536;
/// The longest cells of all columns of a row group together.
const PARQUET_ROW_BYTES_MAX: u64 = 16 << 20;
/// What the library holds for a value beside its bytes.
const VALUE_BYTES: u64 = 32;
/// The footer's length, and the magic number.
const TAIL_BYTES: u64 = 8;
/// Old writers put LZ4 in frames, which are decompressed whatever size their page states.
const LZ4_FRAME_MAGIC: [u8; 4] = [0x04, 0x22, 0x4d, 0x18];
const LZ4_RATIO: u64 = 255;

pub(super) fn check_footer(mut file: &File) -> io::Result<()> {
    let (mut tail, end) = ([0; 8], file.metadata()?.len().saturating_sub(TAIL_BYTES));
    if read_exact_at(file, &mut tail, end).is_err() || !tail.ends_with(PARQUET_MAGIC) {
        return Err(invalid("the Parquet file has no footer; it is truncated"));
    }
    let bytes = u64::from(u32::from_le_bytes([tail[0], tail[1], tail[2], tail[3]]));
    if bytes > PARQUET_FOOTER_BYTES_MAX {
        return Err(invalid(format!(
            "its Parquet footer is larger than {PARQUET_FOOTER_BYTES_MAX} bytes; split the file"
        )));
    }
    file.seek(SeekFrom::Start(end.checked_sub(bytes).ok_or_else(damaged)?))?;
    let mut footer = BufReader::new(file.take(bytes));
    thrift::fields(&mut footer, &mut |footer, id, kind| match (id, kind) {
        (2, LIST) => check_schema(footer),
        _ => thrift::skip(footer, kind),
    })
}

/// The library follows the schema by recursion, and gives each column a copy of its path.
fn check_schema(footer: &mut impl io::Read) -> io::Result<()> {
    // For each open group, its remaining children and the bytes of its path.
    let (mut open, mut all_paths) = (Vec::<(u64, u64)>::new(), 0);
    for _ in 0..thrift::list(footer)?.0 {
        let (mut path, mut children) = (VALUE_BYTES, 0);
        thrift::fields(footer, &mut |footer, id, kind| match (id, kind) {
            (4, BINARY) => thrift::binary(footer).map(|name| path += name),
            (5, I32) => thrift::size(footer).map(|count| children = count),
            _ => thrift::skip(footer, kind),
        })?;
        while open.pop_if(|group| group.0 == 0).is_some() {}
        if let Some((remaining, parent)) = open.last_mut() {
            *remaining -= 1;
            path += *parent;
        }
        open.push((children, path));
        all_paths += path;
        if open.len() > PARQUET_DEPTH_MAX || all_paths > PARQUET_FOOTER_BYTES_MAX {
            return Err(invalid(format!(
                "its schema is nested more than {PARQUET_DEPTH_MAX} deep, or has more than \
                 {PARQUET_FOOTER_BYTES_MAX} bytes of names; remove such columns"
            )));
        }
    }
    Ok(())
}

/// Checks these columns of a row group.
pub(super) fn check_group(
    file: &File,
    group: &dyn RowGroupReader,
    columns: &[usize],
) -> io::Result<()> {
    let chunk = |at: usize| group.metadata().column(at);
    let pages = |at| page_bytes(file, chunk(at));
    if let Some(at) = largest_beyond(PARQUET_PAGES_BYTES_MAX, columns, pages)? {
        let limit = PARQUET_PAGES_BYTES_MAX >> 20;
        let reason = format!("has pages that take the file beyond {limit} MiB of memory");
        let advice = "shorten its longest values, write smaller row groups";
        return Err(refusal(chunk(at), &reason, advice));
    }
    if let Some(at) = largest_beyond(PARQUET_ROW_BYTES_MAX, columns, |at| cell_bytes(group, at))? {
        let limit = PARQUET_ROW_BYTES_MAX >> 20;
        let reason = format!("has a cell that takes a row beyond {limit} MiB");
        return Err(refusal(chunk(at), &reason, "shorten it"));
    }
    Ok(())
}

pub(super) fn refusal(chunk: &ColumnChunkMetaData, reason: &str, advice: &str) -> io::Error {
    let name = chunk.column_path().parts().first();
    let name = shown(name.map_or("", String::as_str));
    invalid(format!(
        "column {name} {reason}; {advice}, or leave it out with --column NAME=skip"
    ))
}

/// The largest column, if the sum of their sizes exceeds the limit.
fn largest_beyond(
    limit: u64,
    columns: &[usize],
    size: impl Fn(usize) -> io::Result<u64>,
) -> io::Result<Option<usize>> {
    let (mut sum, mut largest) = (0_u64, (0, 0));
    for &at in columns {
        let size = size(at)?;
        (sum, largest) = (sum.saturating_add(size), largest.max((size, at)));
    }
    Ok((sum > limit).then_some(largest.1))
}

#[derive(Default)]
struct PageHeader {
    bytes: u64,
    stored_bytes: u64,
    /// Of a dictionary.
    entries: Option<u64>,
    /// In version 2 the levels come first, and are not compressed.
    level_bytes: u64,
    is_uncompressed: bool,
}

impl PageHeader {
    fn read(source: &mut impl io::Read) -> io::Result<Self> {
        let mut header = Self::default();
        thrift::fields(source, &mut |source, id, kind| match (id, kind) {
            (2, I32) => thrift::size(source).map(|it| header.bytes = it),
            (3, I32) => thrift::size(source).map(|it| header.stored_bytes = it),
            (7 | 8, STRUCT) => thrift::fields(source, &mut |source, inner, kind| {
                header.is_uncompressed |= (id, inner, kind) == (8, 7, 2);
                match (id, inner, kind) {
                    (7, 1, I32) => thrift::size(source).map(|it| header.entries = Some(it)),
                    (8, 5 | 6, I32) => thrift::size(source).map(|it| header.level_bytes += it),
                    _ => thrift::skip(source, kind),
                }
            }),
            // The library reads these whatever their type says.
            (2 | 3 | 7 | 8, _) => Err(damaged()),
            _ => thrift::skip(source, kind),
        })?;
        Ok(header)
    }
}

/// The memory that the dictionary and the largest page of a column take.
fn page_bytes(file: &File, chunk: &ColumnChunkMetaData) -> io::Result<u64> {
    if matches!(
        chunk.compression(),
        Compression::BROTLI(_) | Compression::LZO
    ) {
        let advice = "write it with snappy, zstd, gzip or lz4";
        return Err(refusal(chunk, "is compressed with Brotli or LZO", advice));
    }
    let entry_bytes = match chunk.column_type() {
        Physical::BYTE_ARRAY | Physical::FIXED_LEN_BYTE_ARRAY => VALUE_BYTES,
        Physical::INT96 => 12,
        Physical::INT64 | Physical::DOUBLE => 8,
        Physical::INT32 | Physical::FLOAT | Physical::BOOLEAN => 4,
    };
    let (mut start, length) = guarded(|| Ok(chunk.byte_range()))?;
    let (end, mut source) = (start + length, BufReader::new(file));
    let (mut dictionaries, mut largest) = (0_u64, 0_u64);
    while start < end {
        source.seek(SeekFrom::Start(start))?;
        let header = PageHeader::read(&mut source)?;
        start = source.stream_position()? + header.stored_bytes;
        let mut bytes = header.bytes.max(header.stored_bytes);
        if !header.is_uncompressed && bytes <= PARQUET_PAGES_BYTES_MAX {
            source.seek_relative(header.level_bytes as i64)?;
            let stored = header.stored_bytes.saturating_sub(header.level_bytes);
            let mut page = source.by_ref().take(stored);
            match chunk.compression() {
                // The library does not stop at the size that the header states.
                Compression::GZIP(_) if stored > 0 => {
                    let mut text = MultiGzDecoder::new(page).take(header.bytes + 1);
                    let actual = io::copy(&mut text, &mut io::sink());
                    if !actual.is_ok_and(|it| it <= header.bytes) {
                        return Err(damaged());
                    }
                }
                Compression::LZ4 => {
                    let mut magic = [0; 4];
                    if page.read_exact(&mut magic).is_ok() && magic == LZ4_FRAME_MAGIC {
                        bytes = bytes.max(stored * LZ4_RATIO);
                    }
                }
                _ => {}
            }
        }
        match header.entries {
            Some(entries) => {
                dictionaries = dictionaries.saturating_add(bytes + entries * entry_bytes);
            }
            None => largest = largest.max(bytes),
        }
    }
    Ok(dictionaries.saturating_add(largest))
}

/// The memory that the longest cell of a column takes.
fn cell_bytes(group: &dyn RowGroupReader, at: usize) -> io::Result<u64> {
    let chunk = group.metadata().column(at);
    let (values, prefix) = values_and_prefix(group, at)?;
    if values > PARQUET_LIST_VALUES_MAX {
        let reason = format!("has more than {PARQUET_LIST_VALUES_MAX} values in a row");
        return Err(refusal(chunk, &reason, "shorten it"));
    }
    // Each value may be in objects of its own, with copies of their keys.
    let overhead = values * (VALUE_BYTES + chunk.column_path().string().len() as u64);
    if values * prefix > PARQUET_PAGES_BYTES_MAX {
        return Ok(values * prefix);
    }
    let bytes = match guarded(|| group.get_column_reader(at))? {
        ColumnReader::ByteArrayColumnReader(reader) => longest_row(reader)?,
        ColumnReader::FixedLenByteArrayColumnReader(reader) => longest_row(reader)?,
        _ => 0,
    };
    Ok(overhead + bytes)
}

/// The most values in one row, and the most bytes that a value copies from the one before it.
fn values_and_prefix(group: &dyn RowGroupReader, at: usize) -> io::Result<(u64, u64)> {
    let column = group.metadata().column(at).column_descr();
    let levels = [column.max_rep_level(), column.max_def_level()];
    let widths = levels.map(|it| u64::from(i16::BITS - it.leading_zeros()));
    let has_bytes = matches!(
        column.physical_type(),
        Physical::BYTE_ARRAY | Physical::FIXED_LEN_BYTE_ARRAY
    );
    if widths[0] == 0 && !has_bytes {
        return Ok((1, 0));
    }
    let (mut rows, mut prefix) = (RowLengths::default(), 0_u64);
    let mut pages = guarded(|| group.get_column_page_reader(at))?;
    while let Some(page) = guarded(|| pages.get_next_page())? {
        let Some((repetitions, mut values)) = parts_of(&page, widths)? else {
            continue;
        };
        let count = u64::from(page.num_values());
        if widths[0] > 0 {
            rows.add(repetitions, widths[0], count)?;
        }
        // The library unpacks all lengths of a page at once.
        let lengths_max = count.min(PARQUET_PAGES_BYTES_MAX / VALUE_BYTES);
        match page.encoding() {
            _ if values.is_empty() => {}
            Encoding::DELTA_LENGTH_BYTE_ARRAY => {
                largest_delta(&mut values, lengths_max)?;
            }
            Encoding::DELTA_BYTE_ARRAY => {
                prefix = prefix.max(largest_delta(&mut values, lengths_max)?);
                largest_delta(&mut values, lengths_max)?;
            }
            _ => {}
        }
    }
    Ok((rows.longest.max(1), prefix))
}

/// The repetition levels and the values of a data page. `widths` are those of its two kinds of level.
fn parts_of(page: &Page, widths: [u64; 2]) -> io::Result<Option<(&[u8], &[u8])>> {
    let mut rest: &[u8] = page.buffer();
    let repetitions = match page {
        Page::DictionaryPage { .. } => return Ok(None),
        Page::DataPageV2 {
            rep_levels_byte_len,
            def_levels_byte_len,
            ..
        } => {
            let repetitions = take(&mut rest, u64::from(*rep_levels_byte_len))?;
            take(&mut rest, u64::from(*def_levels_byte_len))?;
            repetitions
        }
        Page::DataPage {
            num_values,
            rep_level_encoding,
            def_level_encoding,
            ..
        } => {
            let repetitions = match (widths[0], *rep_level_encoding) {
                (0, _) => &[][..],
                (_, Encoding::RLE) => with_length(&mut rest)?,
                _ => {
                    return Err(invalid(
                        "its lists have an obsolete encoding; write it again",
                    ));
                }
            };
            match (widths[1], *def_level_encoding) {
                (1.., Encoding::RLE) => with_length(&mut rest)?,
                (width, _) => take(&mut rest, (u64::from(*num_values) * width).div_ceil(8))?,
            };
            repetitions
        }
    };
    Ok(Some((repetitions, rest)))
}

fn with_length<'a>(data: &mut &'a [u8]) -> io::Result<&'a [u8]> {
    let mut length = [0; 4];
    data.read_exact(&mut length).map_err(|_| damaged())?;
    take(data, u32::from_le_bytes(length).into())
}

/// The values that are read here point into their page or dictionary.
fn longest_row<T: DataType>(mut reader: ColumnReaderImpl<T>) -> io::Result<u64> {
    guarded(|| {
        let (mut definitions, mut repetitions, mut values) = (Vec::new(), Vec::new(), Vec::new());
        let mut longest = 0;
        loop {
            let levels = (Some(&mut definitions), Some(&mut repetitions));
            if reader.read_records(1, levels.0, levels.1, &mut values)? == (0, 0, 0) {
                return Ok(longest);
            }
            let lengths = values.iter().map(|it| it.as_bytes().len() as u64);
            longest = lengths.sum::<u64>().max(longest);
            definitions.clear();
            repetitions.clear();
            values.clear();
        }
    })
}
