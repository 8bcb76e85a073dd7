//! The room that a store keeps on its disk, so that it can still delete when the disk is full.
//!
//! The reserve has two equal parts. One stays free for flushes and compactions. The other is the file `BALLAST`,
//! which no other program can take, and which shrinks when a write would otherwise fail.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use engram_platform::files;
use parking_lot::Mutex;

use crate::storage::{DiskRoom, Fullness};

pub const BALLAST: &str = "BALLAST";
/// A part of the reserve is as large as the store, within these bounds and this share of the disk.
const PART_BYTES_MIN: u64 = 2 << 20;
const PART_BYTES_MAX: u64 = 512 << 20;
const PART_DISK_DIVISOR: u64 = 8;
/// With more free space than this the ballast has its smallest size: there is time to grow it.
const AMPLE_BYTES: u64 = 4 << 30;
/// Free beside any write, for the manifest and the node's small files.
const MARGIN_BYTES: u64 = 256 << 10;
/// What opening a store writes, without tables.
pub const OPENING_BYTES: u64 = 512 << 10;
/// Of the ballast, for the next start. Only a write that would fail without it gets it.
const KEPT_BYTES: u64 = OPENING_BYTES + 2 * MARGIN_BYTES;
/// A compaction leaves this share of the room to writes.
const WRITES_DIVISOR: u64 = 8;
/// The ballast grows in steps of this size.
const STEP_BYTES: u64 = 1 << 20;

pub struct Reserve {
    file: File,
    /// The largest part on this disk.
    part_max: u64,
    /// The size of the store when it was last measured, and what was written since.
    stored: AtomicU64,
    /// Bytes that were written since the last look at the disk.
    unchecked: AtomicU64,
    is_full: AtomicBool,
    /// The length of the file. Held while it changes.
    ballast: Mutex<u64>,
}

impl Reserve {
    pub fn open(directory: &Path, stored: u64) -> io::Result<Self> {
        let mut options = File::options();
        let options = options.write(true).create(true).truncate(false);
        let file = options.open(directory.join(BALLAST))?;
        let part_max = match files::capacity_of(&file)?.total {
            // Some file systems report no size.
            0 => PART_BYTES_MAX,
            total => (total / PART_DISK_DIVISOR).clamp(PART_BYTES_MIN, PART_BYTES_MAX),
        };
        Ok(Self {
            ballast: Mutex::new(file.metadata()?.len()),
            file,
            part_max,
            stored: AtomicU64::new(stored),
            unchecked: AtomicU64::new(0),
            is_full: AtomicBool::new(false),
        })
    }

    /// The most that a flush or a compaction should write at once.
    pub(crate) fn part_max(&self) -> u64 {
        self.part_max
    }

    fn part(&self) -> u64 {
        let stored = self.stored.load(Ordering::Relaxed);
        stored.saturating_add(PART_BYTES_MIN).min(self.part_max)
    }

    /// A disk that does not tell counts as empty: a write then finds out.
    fn free(&self) -> u64 {
        let disk = files::capacity_of(&self.file).ok();
        let disk = disk.filter(|disk| disk.total > 0);
        disk.map_or(u64::MAX, |it| it.available)
    }

    /// Free bytes, and those of the ballast.
    pub fn available(&self) -> u64 {
        let ballast = self.ballast.lock();
        self.free().saturating_add(*ballast)
    }

    pub fn room(&self) -> DiskRoom {
        let (available, part) = (self.available(), self.part());
        // A full disk needs some more to count as roomy, so that the state does not flap.
        let slack = match self.is_full.load(Ordering::Relaxed) {
            true => part / 4,
            false => 0,
        };
        let is_full = available < 2 * part + slack;
        self.is_full.store(is_full, Ordering::Relaxed);
        let mut room = DiskRoom::default();
        room.available_bytes = available;
        match is_full {
            false => room.spare_bytes = available - 2 * part,
            true if available < part / 2 => room.fullness = Fullness::Exhausted,
            true => room.fullness = Fullness::Full,
        }
        room
    }

    /// Whether work of this size fits beside the next writes.
    pub fn covers(&self, bytes: u64) -> bool {
        self.available() >= bytes.saturating_add(KEPT_BYTES)
    }

    /// Whether most of the part that stays free is used.
    pub(crate) fn is_down_to_ballast(&self) -> bool {
        self.available() < self.part() + self.part() / 4
    }

    /// What a compaction may write, unless there is room for its largest step.
    pub(crate) fn rewrite_limit(&self) -> Option<u64> {
        let available = self.available();
        let limit = available.saturating_sub((available / WRITES_DIVISOR).max(KEPT_BYTES));
        (available < self.part_max - self.part_max / WRITES_DIVISOR).then_some(limit)
    }

    /// Notes the size of the store, and brings the ballast to the size that goes with it.
    pub fn measure(&self, stored: u64) {
        self.stored.store(stored, Ordering::Relaxed);
        self.refill();
    }

    pub fn refill(&self) {
        if self.room().fullness != Fullness::Roomy {
            return;
        }
        let mut ballast = self.ballast.lock();
        let wanted = match self.free().saturating_add(*ballast) > AMPLE_BYTES {
            true => PART_BYTES_MIN,
            false => self.part() / STEP_BYTES * STEP_BYTES,
        };
        if wanted < *ballast {
            self.shrink(&mut ballast, wanted);
        } else if wanted > *ballast {
            // A ballast that stays short is tried again with the next look.
            drop(self.grow(*ballast, wanted));
            *ballast = self.file.metadata().map_or(*ballast, |it| it.len());
        }
    }

    fn grow(&self, from: u64, to: u64) -> io::Result<()> {
        if files::allocate(&self.file, to).is_ok() {
            return Ok(());
        }
        // Zeros would take no room on a file system that compresses.
        let mut noise = blake3::Hasher::new().finalize_xof();
        let mut block = vec![0; STEP_BYTES as usize];
        (from..to).step_by(block.len()).try_for_each(|offset| {
            noise.fill(&mut block);
            let length = (to - offset).min(STEP_BYTES) as usize;
            files::write_all_at(&self.file, &block[..length], offset)
        })
    }

    fn shrink(&self, ballast: &mut u64, to: u64) {
        if to < *ballast && self.file.set_len(to).is_ok() {
            *ballast = to;
            // Some file systems reuse the blocks only after their journal has the change.
            drop(self.file.sync_all());
        }
    }

    /// Frees as much of the ballast as `bytes` need, or all of it. Returns whether they fit.
    pub fn release(&self, bytes: u64) -> bool {
        self.release_above(0, bytes)
    }

    /// As [`Self::release`], but `kept` bytes of the ballast stay.
    fn release_above(&self, kept: u64, bytes: u64) -> bool {
        let mut ballast = self.ballast.lock();
        let missing = (bytes.saturating_add(MARGIN_BYTES)).saturating_sub(self.free());
        let (fits, rest) = (missing <= *ballast, ballast.saturating_sub(missing));
        self.shrink(&mut ballast, rest.max(kept));
        fits && rest >= kept
    }

    /// As [`Self::release`], for work that can wait: it gets nothing unless it fits.
    pub fn lend(&self, bytes: u64) -> bool {
        let needed = bytes.saturating_add(2 * MARGIN_BYTES);
        // On a roomy disk the ballast would grow back while the work goes on.
        let may_release = || self.room().fullness != Fullness::Roomy && self.available() >= needed;
        self.free() >= needed || may_release() && self.release(bytes + MARGIN_BYTES)
    }

    /// Frees the ballast for a compaction, whose output is not known before. Writes keep a share of it.
    pub(crate) fn lend_most(&self) {
        if self.room().fullness != Fullness::Roomy {
            let mut ballast = self.ballast.lock();
            let kept = (*ballast / WRITES_DIVISOR).max(KEPT_BYTES);
            self.shrink(&mut ballast, kept);
        }
    }

    /// Makes room for a write. `unflushed` tells the bytes of the flush that any write may start.
    /// Returns whether it has found the disk full.
    pub fn before_write(
        &self,
        bytes: u64,
        is_synced: bool,
        unflushed: impl FnOnce() -> u64,
    ) -> bool {
        let stored = self.stored.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let unchecked = self.unchecked.fetch_add(bytes, Ordering::Relaxed) + bytes;
        // Buffered writes reach the file with the next sync, or when the buffer is full.
        if !is_synced && unchecked < MARGIN_BYTES {
            return false;
        }
        self.unchecked.store(0, Ordering::Relaxed);
        let is_tight = self.free() < self.part().saturating_add(unchecked);
        if is_tight {
            if !self.release_above(KEPT_BYTES, unchecked + unflushed()) {
                self.release(unchecked);
            }
        } else if stored.saturating_sub(unchecked) / STEP_BYTES != stored / STEP_BYTES {
            // Any write since the last look may have crossed the step.
            self.refill();
        }
        is_tight
    }
}
