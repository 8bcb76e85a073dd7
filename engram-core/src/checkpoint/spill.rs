//! Temporary files for an index that is too large to be built in memory. Its next checkpoint copies them.

use std::io::{self, Write};
use std::ops::Range;
use std::sync::Arc;

use bytemuck::Pod;

use super::segment::PIECE_BYTES;
use super::{Array, Block, Health, Mapping, Segment, ensure, scaled};
use crate::planted::Limit;
use crate::storage::{Scratch, Storage};

/// An array of this size goes into a file.
const SPILLED_ARRAY_BYTES: Limit = scaled(16 << 20, 2 << 10);
/// The spools of a build go into a file when they hold so much together.
const SPILLED_SPOOL_BYTES: Limit = scaled(64 << 20, 2 << 10);

/// A file is written only if the disk also has room for its copies in an array and in a checkpoint.
const ROOM_FACTOR: u64 = 3;
const WRITE_BYTES: usize = 256 << 10;

/// Writes the contents of a file.
pub(crate) type Contents<'a> = &'a mut dyn FnMut(&mut dyn Write) -> io::Result<()>;

/// Makes files that last as long as their mappings.
pub(crate) trait Spill {
    /// Blocks. `None` leaves the bytes in memory, and has not called `contents`.
    ///
    /// # Errors
    /// Those of `contents`, and when the disk fails or has no room for so many bytes.
    fn store(&self, bytes: usize, contents: Contents<'_>) -> io::Result<Option<Mapping>>;
}

/// Leaves everything in memory.
pub(crate) struct NoSpill;

impl Spill for NoSpill {
    fn store(&self, _: usize, _: Contents<'_>) -> io::Result<Option<Mapping>> {
        Ok(None)
    }
}

impl Spill for Arc<dyn Storage> {
    fn store(&self, bytes: usize, contents: Contents<'_>) -> io::Result<Option<Mapping>> {
        let has_room = self
            .room()
            .is_none_or(|it| it.spare_bytes / ROOM_FACTOR >= bytes as u64);
        ensure(has_room, "the disk has too little free space")?;
        let scratch = self.tables().scratch().map_err(io::Error::other)?;
        let mut sink = io::BufWriter::with_capacity(bytes.min(WRITE_BYTES), Appending(&*scratch));
        contents(&mut sink)?;
        sink.flush()?;
        if let Some(file) = scratch.open_native()? {
            return Mapping::of_file(&file).map(Some);
        }
        let mut copy = vec![0; bytes];
        scratch.read_at(0, &mut copy)?;
        Ok(Some(Mapping::copy_of(&copy)))
    }
}

struct Appending<'a>(&'a dyn Scratch);

impl Write for Appending<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.append(bytes).map(|_| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Takes the checksums of a segment while it is written.
struct Summing<'a> {
    file: &'a mut dyn Write,
    checksums: &'a mut Vec<u32>,
    len: usize,
}

impl Write for Summing<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let used = self.len % PIECE_BYTES.get();
        let bytes = &bytes[..bytes.len().min(PIECE_BYTES.get() - used)];
        if !bytes.is_empty() {
            self.file.write_all(bytes)?;
            let sum = self.checksums.pop_if(|_| used > 0).unwrap_or(0);
            self.checksums.push(crc32c::crc32c_append(sum, bytes));
            self.len += bytes.len();
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// An array of `len` items, in memory if it is small. `contents` is called once.
pub(crate) fn write_array<T: Pod>(
    scratch: &dyn Spill,
    len: usize,
    contents: Contents<'_>,
) -> io::Result<Array<T>> {
    let (bytes, mut checksums) = (len * size_of::<T>(), Vec::new());
    if bytes >= SPILLED_ARRAY_BYTES.get()
        && let Some(mapping) = scratch.store(bytes, &mut |file| {
            contents(&mut Summing {
                file,
                checksums: &mut checksums,
                len: 0,
            })
        })?
    {
        let segment = Arc::new(Segment::new(
            u64::MAX,
            mapping,
            checksums,
            &Health::default(),
        ));
        ensure(
            segment.len() == bytes,
            "a temporary file has the wrong size",
        )?;
        let block = Block {
            segment,
            offset: 0,
            len: bytes,
        };
        block.expect_scans();
        return Array::of_block(&block)
            .ok_or_else(|| io::Error::other("a temporary file is damaged"));
    }
    let mut items = vec![T::zeroed(); len];
    let mut rest: &mut [u8] = bytemuck::cast_slice_mut(&mut items);
    contents(&mut rest)?;
    ensure(rest.is_empty(), "an array is incomplete")?;
    Ok(items.into())
}

/// Bytes that are appended, and later read in order. Only the newest are in memory.
#[derive(Default)]
pub(crate) struct Spool {
    spilled: Vec<(Array<u8>, Range<usize>)>,
    spilled_len: usize,
    pub tail: Vec<u8>,
}

impl Spool {
    pub fn len(&self) -> usize {
        self.spilled_len + self.tail.len()
    }

    #[inline]
    pub fn push<T: Pod>(&mut self, item: T) {
        self.tail.extend_from_slice(bytemuck::bytes_of(&item));
    }

    fn pieces(&self) -> impl Iterator<Item = &[u8]> {
        let spilled = self
            .spilled
            .iter()
            .map(|(file, range)| &file[range.clone()]);
        spilled.chain([&self.tail[..]])
    }

    /// All items must have been pushed as `T`.
    pub fn items<T: Pod>(&self) -> impl Iterator<Item = T> {
        self.pieces()
            .flat_map(|it| it.chunks_exact(size_of::<T>()))
            .map(bytemuck::pod_read_unaligned)
    }

    pub fn write_to(&self, sink: &mut dyn Write) -> io::Result<()> {
        self.pieces().try_for_each(|it| sink.write_all(it))
    }

    pub fn into_array<T: Pod>(self, scratch: &dyn Spill) -> io::Result<Array<T>> {
        write_array(scratch, self.len() / size_of::<T>(), &mut |sink| {
            self.write_to(sink)
        })
    }
}

/// Bounds the memory of any number of spools, which share each file.
pub(crate) struct Spiller<'a> {
    scratch: &'a dyn Spill,
    unchecked_bytes: usize,
}

impl<'a> Spiller<'a> {
    pub fn new(scratch: &'a dyn Spill) -> Self {
        Self {
            scratch,
            unchecked_bytes: 0,
        }
    }

    /// Notes that about so many bytes were appended, and returns whether [`Self::spill`] should be called.
    #[inline]
    pub fn is_due(&mut self, bytes: usize) -> bool {
        self.unchecked_bytes += bytes;
        self.unchecked_bytes >= SPILLED_SPOOL_BYTES.get() / 4
    }

    /// Moves the spools out of memory if they are large.
    pub fn spill<'s>(&mut self, spools: impl Iterator<Item = &'s mut Spool>) -> io::Result<()> {
        self.unchecked_bytes = 0;
        let spools = Vec::from_iter(spools.filter(|it| !it.tail.is_empty()));
        let len: usize = spools.iter().map(|it| it.tail.len()).sum();
        if len < SPILLED_SPOOL_BYTES.get() {
            return Ok(());
        }
        let file: Array<u8> = write_array(self.scratch, len, &mut |sink| {
            spools.iter().try_for_each(|it| sink.write_all(&it.tail))
        })?;
        let mut start = 0;
        for spool in spools {
            let len = std::mem::take(&mut spool.tail).len();
            spool.spilled.push((file.clone(), start..start + len));
            spool.spilled_len += len;
            start += len;
        }
        Ok(())
    }
}

/// Writes items one by one, without a dynamic call for each.
pub(crate) fn write_items<T: Pod>(
    sink: &mut dyn Write,
    mut items: impl Iterator<Item = T>,
) -> io::Result<()> {
    let mut buffered = io::BufWriter::new(sink);
    items.try_for_each(|it| buffered.write_all(bytemuck::bytes_of(&it)))?;
    buffered.into_inner().map(drop).map_err(io::Error::from)
}

#[cfg(all(test, feature = "rocksdb"))]
mod tests {
    use super::*;
    use crate::storage::{RocksOptions, RocksStorage};

    #[test]
    fn a_mapped_array_outlasts_the_name_of_its_file() {
        let directory = tempfile::tempdir().unwrap();
        let store: Arc<dyn Storage> =
            Arc::new(RocksStorage::open(directory.path(), RocksOptions::default()).unwrap());
        let array: Array<u32> = write_array(&store, 100_000, &mut |sink| {
            write_items(sink, 0..100_000_u32)
        })
        .unwrap();
        assert_eq!(
            directory.path().join("tables").read_dir().unwrap().count(),
            0
        );
        assert!(array.raw().1.is_some() && array.iter().copied().eq(0..100_000));
    }
}
