//! A statement's account of memory and work.

use std::cell::Cell;

use crate::error::{Error, ErrorKind, Result};
use crate::options::Options;

/// Units of work between two calls of the interrupt callback. A unit is about one row or one relationship.
pub(crate) const WORK_PER_CHECK: usize = 2048;
/// Growth of the memory in use between two calls of [`Options::memory`].
const GRANT_BYTES: usize = 1 << 20;

pub(crate) struct Budget<'a> {
    used_bytes: Cell<usize>,
    bytes_max: usize,
    /// Above this, a charge is checked against `bytes_max` and reported to `memory`.
    bytes_granted: Cell<usize>,
    memory: &'a dyn Fn(usize) -> Result<()>,
    /// Since the last check, and before it.
    work: Cell<usize>,
    checked_work: Cell<u64>,
    interrupt: &'a dyn Fn() -> Result<()>,
}

impl<'a> Budget<'a> {
    pub fn new(options: &Options<'a>) -> Self {
        let bytes_max = options.limits.memory_bytes_max;
        Self {
            used_bytes: Cell::new(0),
            bytes_max,
            work: Cell::new(0),
            checked_work: Cell::new(0),
            bytes_granted: Cell::new(GRANT_BYTES.min(bytes_max)),
            memory: options.memory,
            interrupt: options.interrupt,
        }
    }

    /// Counts work, and now and then asks the caller whether to go on.
    #[inline]
    pub fn work(&self, units: usize) -> Result<()> {
        self.note_work(units);
        if self.work.get() < WORK_PER_CHECK {
            return Ok(());
        }
        self.check_interrupt()
    }

    /// Counts work, and leaves the check to the next call of [`Self::work`].
    #[inline]
    pub fn note_work(&self, units: usize) {
        self.work.set(self.work.get().saturating_add(units));
    }

    pub fn work_done(&self) -> u64 {
        self.checked_work
            .get()
            .saturating_add(self.work.get() as u64)
    }

    #[cold]
    pub fn check_interrupt(&self) -> Result<()> {
        self.checked_work.set(self.work_done());
        self.work.set(0);
        (self.interrupt)()
    }

    pub fn bytes_left(&self) -> usize {
        self.bytes_max - self.used_bytes.get()
    }

    /// Takes bytes until they are released or the statement ends.
    #[inline]
    pub fn charge(&self, bytes: usize) -> Result<()> {
        let used = self.used_bytes.get().saturating_add(bytes);
        if used > self.bytes_granted.get() {
            self.grant(used)?;
        }
        self.used_bytes.set(used);
        Ok(())
    }

    #[cold]
    fn grant(&self, used: usize) -> Result<()> {
        if used > self.bytes_max {
            return Err(self.exceeded());
        }
        (self.memory)(used)?;
        self.bytes_granted
            .set(used.saturating_add(GRANT_BYTES).min(self.bytes_max));
        Ok(())
    }

    #[inline]
    pub fn release(&self, bytes: usize) {
        self.used_bytes
            .set(self.used_bytes.get().saturating_sub(bytes));
    }

    /// An empty reservation.
    pub fn reserve(&'a self) -> Reservation<'a> {
        Reservation {
            budget: self,
            bytes: 0,
        }
    }

    #[cold]
    fn exceeded(&self) -> Error {
        let message = format!(
            "the statement needs more than its {} bytes of memory; add a LIMIT, filter earlier, or write in \
             batches with CALL {{ ... }} IN TRANSACTIONS",
            self.bytes_max
        );
        Error::new(ErrorKind::Limit, "MemoryLimit", message)
    }
}

/// The bytes of one buffer, which return to the budget when it is dropped.
pub(crate) struct Reservation<'a> {
    budget: &'a Budget<'a>,
    bytes: usize,
}

impl Reservation<'_> {
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    #[inline]
    pub fn grow(&mut self, bytes: usize) -> Result<()> {
        self.budget.charge(bytes)?;
        self.bytes += bytes;
        Ok(())
    }

    /// Grows to `bytes`, for a buffer that keeps its largest capacity.
    #[inline]
    pub fn cover(&mut self, bytes: usize) -> Result<()> {
        self.grow(bytes.saturating_sub(self.bytes))
    }

    #[inline]
    pub fn clear(&mut self) {
        self.budget.release(std::mem::take(&mut self.bytes));
    }
}

impl Drop for Reservation<'_> {
    #[inline]
    fn drop(&mut self) {
        self.clear();
    }
}
