//! A segment file, verified piece by piece, and the blocks in it.

use std::cell::Cell;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};

use bytemuck::Pod;

use super::{Mapping, scaled};
use crate::planted;
use crate::planted::Limit;
use crate::storage::StorageError;

/// Bytes under one checksum.
pub(super) const PIECE_BYTES: Limit = scaled(16 << 10, 256);
/// Pieces in a word of the bitmap.
const WORD_PIECES: usize = u64::BITS as usize;

thread_local! {
    /// Set during [`without_loading`]: whether a piece was needed that has not been read yet.
    static HAS_DECLINED: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Runs a read that must not wait for the disk. `None` if it needed a piece for the first time.
pub(crate) fn without_loading<R>(read: impl FnOnce() -> Option<R>) -> Option<R> {
    HAS_DECLINED.set(Some(false));
    let result = read();
    let has_declined = HAS_DECLINED.take() == Some(true);
    result.filter(|_| !has_declined)
}

/// Whether an index has met a damaged file. A partition shares it with its branches and past states.
#[derive(Clone, Debug, Default)]
pub(crate) struct Health(Arc<AtomicBool>);

impl Health {
    #[inline]
    pub fn is_damaged(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }

    /// To be called after an index was read, and before the result is used.
    #[inline]
    pub fn check(&self) -> Result<(), StorageError> {
        match self.is_damaged() {
            false => Ok(()),
            true => Err(StorageError::Read {
                family: "an index file",
                reason: "it is damaged and will be rebuilt from the records; try again".into(),
            }),
        }
    }
}

pub(crate) struct Segment {
    pub(super) number: u64,
    pub(super) checksums: Vec<u32>,
    mapping: Mapping,
    /// One bit for each piece.
    verified: Box<[AtomicU64]>,
    unverified: AtomicUsize,
    health: Health,
    is_kept: AtomicBool,
}

pub(super) fn checksums(bytes: &[u8]) -> Vec<u32> {
    bytes
        .chunks(PIECE_BYTES.get())
        .map(crc32c::crc32c)
        .collect()
}

pub(super) fn name_of(number: u64) -> String {
    format!("{number}.segment")
}

impl Segment {
    pub(super) fn new(number: u64, mapping: Mapping, checksums: Vec<u32>, health: &Health) -> Self {
        let pieces = mapping.bytes().len().div_ceil(PIECE_BYTES.get());
        let words = std::iter::repeat_with(AtomicU64::default);
        Self {
            number,
            checksums,
            mapping,
            verified: words.take(pieces.div_ceil(WORD_PIECES)).collect(),
            unverified: AtomicUsize::new(pieces),
            health: health.clone(),
            is_kept: AtomicBool::new(false),
        }
    }

    pub fn name(&self) -> String {
        name_of(self.number)
    }

    pub fn len(&self) -> usize {
        self.mapping.bytes().len()
    }

    /// See [`Mapping::set_kept`].
    pub fn set_kept(&self, is_kept: bool) {
        if self.is_kept.swap(is_kept, Ordering::Relaxed) != is_kept {
            self.mapping.set_kept(is_kept);
        }
    }

    /// Whether a range has its checksums. Only pieces that were not verified before are read.
    #[inline]
    pub(super) fn is_intact(&self, bytes: Range<usize>) -> bool {
        self.unverified.load(Ordering::Relaxed) == 0 || self.verify(bytes)
    }

    fn verify(&self, bytes: Range<usize>) -> bool {
        let (mut first, end) = (
            bytes.start / PIECE_BYTES.get(),
            bytes.end.div_ceil(PIECE_BYTES.get()),
        );
        while first < end {
            let (word, bit) = (&self.verified[first / WORD_PIECES], first % WORD_PIECES);
            let count = (end - first).min(WORD_PIECES - bit);
            let mask = u64::MAX >> (WORD_PIECES - count) << bit;
            let missing = mask & !word.load(Ordering::Relaxed);
            if missing != 0 {
                let base = first - bit;
                let (low, high) = (missing.trailing_zeros(), missing.ilog2());
                if !self.has_checksums(base + low as usize..base + high as usize + 1) {
                    return false;
                }
                let new = missing & !word.fetch_or(missing, Ordering::Relaxed);
                (self.unverified).fetch_sub(new.count_ones() as usize, Ordering::Relaxed);
            }
            first += count;
        }
        true
    }

    #[cold]
    fn has_checksums(&self, pieces: Range<usize>) -> bool {
        if HAS_DECLINED.get().is_some() {
            HAS_DECLINED.set(Some(true));
            return false;
        }
        let bytes =
            pieces.start * PIECE_BYTES.get()..self.len().min(pieces.end * PIECE_BYTES.get());
        self.mapping.load(bytes.clone())
            && (self.checksums.get(pieces) == Some(&checksums(&self.mapping.bytes()[bytes]))
                || planted!("checkpoint-not-verified"))
    }

    /// As [`Self::has_checksums`], a few pieces at a time.
    fn rereads_intact(&self, pieces: Range<usize>) -> bool {
        let mut firsts = pieces.clone().step_by(WORD_PIECES);
        firsts.all(|first| self.has_checksums(first..pieces.end.min(first + WORD_PIECES)))
    }

    /// Reads the whole file again, and marks the health if it is damaged.
    pub fn scrub(&self) {
        if !self.rereads_intact(0..self.len().div_ceil(PIECE_BYTES.get())) {
            self.note_damage();
        }
    }

    #[cold]
    fn note_damage(&self) {
        if HAS_DECLINED.get().is_none() {
            self.health.0.store(true, Ordering::Release);
        }
    }
}

/// Contiguous bytes of a segment. They begin at a cache line.
#[derive(Clone)]
pub(crate) struct Block {
    pub(super) segment: Arc<Segment>,
    pub(super) offset: usize,
    pub(super) len: usize,
}

impl Default for Block {
    fn default() -> Self {
        static EMPTY: LazyLock<Arc<Segment>> = LazyLock::new(|| {
            let (nothing, health) = (Mapping::copy_of(&[]), Health::default());
            Arc::new(Segment::new(u64::MAX, nothing, Vec::new(), &health))
        });
        Self {
            segment: Arc::clone(&EMPTY),
            offset: 0,
            len: 0,
        }
    }
}

impl Block {
    /// A block in memory. The next checkpoint copies it to a file.
    pub fn resident<T: Pod>(items: &[T]) -> Self {
        let mapping = Mapping::copy_of(bytemuck::cast_slice(items));
        let segment = Segment::new(u64::MAX, mapping, Vec::new(), &Health::default());
        segment.unverified.store(0, Ordering::Relaxed);
        Self {
            segment: Arc::new(segment),
            offset: 0,
            len: size_of_val(items),
        }
    }

    /// In bytes.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Has the system read ahead in a block that is a file of its own. A scan would otherwise wait for each evicted page.
    pub fn expect_scans(&self) {
        if self.len == self.segment.len() {
            self.segment.set_kept(true);
        }
    }

    /// Some of the block's bytes, as items. `None` if they are damaged or not in the block.
    #[inline]
    pub fn part<T: Pod>(&self, bytes: Range<usize>) -> Option<&[T]> {
        if bytes.start > bytes.end || bytes.end > self.len {
            return None;
        }
        let bytes = self.offset + bytes.start..self.offset + bytes.end;
        if !self.segment.is_intact(bytes.clone()) {
            self.segment.note_damage();
            return None;
        }
        bytemuck::try_cast_slice(&self.segment.mapping.bytes()[bytes]).ok()
    }

    /// The items at these positions; none if they are damaged or not in the block.
    #[inline]
    pub fn items<T: Pod>(&self, range: Range<usize>) -> &[T] {
        let bytes = range.start * size_of::<T>()..range.end * size_of::<T>();
        self.part(bytes).unwrap_or_default()
    }

    #[inline]
    pub fn item<T: Pod>(&self, at: usize) -> Option<T> {
        self.items(at..at + 1).first().copied()
    }

    /// All items; none if they are damaged.
    #[inline]
    pub fn all<T: Pod>(&self) -> &[T] {
        self.part(0..self.len).unwrap_or_default()
    }

    /// As [`Self::all`], for a caller that deals with damage itself: the health stays as it is.
    pub fn checked<T: Pod>(&self) -> Option<&[T]> {
        let bytes = self.offset..self.offset + self.len;
        let is_intact = self.segment.is_intact(bytes.clone());
        let bytes = is_intact.then(|| &self.segment.mapping.bytes()[bytes])?;
        bytemuck::try_cast_slice(bytes).ok()
    }

    /// Reads it again, even if it was verified before. The health stays as it is.
    pub fn is_still_intact(&self) -> bool {
        let end = (self.offset + self.len).div_ceil(PIECE_BYTES.get());
        self.len == 0 || (self.segment).rereads_intact(self.offset / PIECE_BYTES.get()..end)
    }

    /// Where a byte is. For prefetching only: it may be unverified.
    #[inline]
    pub fn address(&self, byte: usize) -> *const u8 {
        let start = self.segment.mapping.bytes().as_ptr();
        start.wrapping_add(self.offset + byte)
    }
}
