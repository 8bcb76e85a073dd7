//! The memory of all statements and open transactions of one node.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use engram_cluster::memory::MemoryBudget;
use engram_cypher::{Error, ErrorKind};
use parking_lot::Mutex;

use super::QueryRoom;
use crate::api::base::failure::QueryFailure;

/// Statements may take this share of what the memory limit leaves for data, within these bounds.
const POOL_SHARE: u64 = 2;
const POOL_BYTES_MIN: usize = 32 << 20;
const POOL_BYTES_MAX: usize = 4 << 30;
/// A statement takes memory from the pool in such steps, and the first is free.
const STEP_BYTES: usize = 1 << 20;

pub struct Pool {
    used: AtomicUsize,
    max: usize,
}

impl Pool {
    pub fn new(budget: MemoryBudget) -> Self {
        let share = budget.data_bytes().map(|bytes| bytes / POOL_SHARE);
        let share = share.and_then(|bytes| usize::try_from(bytes).ok());
        Self {
            used: AtomicUsize::new(0),
            max: share.map_or(POOL_BYTES_MAX, |it| {
                it.clamp(POOL_BYTES_MIN, POOL_BYTES_MAX)
            }),
        }
    }

    pub fn bytes_max(&self) -> usize {
        self.max
    }

    /// The most that one statement may hold, which leaves room for others.
    pub fn statement_bytes_max(&self) -> usize {
        (self.max / 2).min(engram_cypher::limits::MEMORY_BYTES_MAX)
    }
}

/// Memory that returns to the pool when this is dropped.
pub struct Grant {
    pool: Arc<Pool>,
    bytes: Cell<usize>,
}

impl Grant {
    pub fn new(pool: &Arc<Pool>) -> Self {
        Self {
            pool: Arc::clone(pool),
            bytes: Cell::new(0),
        }
    }

    /// The most that a statement keeps of what it can read again.
    #[inline]
    pub fn cache_bytes_max(&self) -> usize {
        self.pool.max / 4
    }

    /// Grows to cover so many bytes.
    #[inline]
    pub fn cover(&self, bytes: usize) -> Result<(), QueryFailure> {
        let wanted = bytes / STEP_BYTES * STEP_BYTES;
        let Some(more) = wanted.checked_sub(self.bytes.get()).filter(|it| *it > 0) else {
            return Ok(());
        };
        let max = self.pool.max;
        let take = |used: usize| used.checked_add(more).filter(|it| *it <= max);
        let taken = (self.pool.used).fetch_update(Ordering::Relaxed, Ordering::Relaxed, take);
        taken.map_err(|_| QueryFailure::MemoryFull { max })?;
        self.bytes.set(wanted);
        Ok(())
    }

    /// Gives back what it does not need to cover so many bytes.
    pub fn shrink(&self, bytes: usize) {
        let kept = self.bytes.get().min(bytes / STEP_BYTES * STEP_BYTES);
        (self.pool.used).fetch_sub(self.bytes.replace(kept) - kept, Ordering::Relaxed);
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        (self.pool.used).fetch_sub(self.bytes.get(), Ordering::Relaxed);
    }
}

/// What a transaction holds of the pool, or a door for a message or a result.
pub(crate) struct Memory {
    grant: Grant,
}

impl Memory {
    pub fn new(services: &QueryRoom) -> Self {
        Self {
            grant: Grant::new(&services.queries.memory),
        }
    }

    /// Grows to cover so many bytes.
    pub(super) fn grow(&self, bytes: usize) -> Result<(), QueryFailure> {
        self.grant.cover(bytes)
    }

    /// The same with an error for a door.
    pub fn cover(&self, bytes: usize) -> Result<(), Error> {
        self.grow(bytes).map_err(|full| {
            let message = format!("{full}; try again when fewer statements run");
            Error::new(ErrorKind::Limit, "MemoryLimit", message)
        })
    }

    /// The same without a free first step, for what one client can have many of.
    pub fn cover_all(&self, bytes: usize) -> Result<(), Error> {
        self.cover(bytes.next_multiple_of(STEP_BYTES))
    }

    /// Fails if one statement may not have a reply of so many bytes, however free the pool is.
    pub fn check_reply(&self, bytes: usize) -> Result<(), Error> {
        let max = self.grant.pool.statement_bytes_max();
        if bytes > max {
            let message = format!(
                "the reply needs more than the statement's {max} bytes of memory; return less, or page with ORDER BY \
                 and LIMIT"
            );
            return Err(Error::new(ErrorKind::Limit, "MemoryLimit", message));
        }
        Ok(())
    }

    pub fn shrink(&self, bytes: usize) {
        self.grant.shrink(bytes);
    }

    /// `None` if it holds nothing of the pool.
    pub fn for_reply(self) -> Option<ReplyMemory> {
        (self.grant.bytes.get() > 0).then(|| ReplyMemory(Arc::new(Mutex::new(self.grant))))
    }
}

/// What a reply holds of the pool. It travels as an extension of the response, and returns with its last clone.
#[derive(Clone)]
pub(crate) struct ReplyMemory(Arc<Mutex<Grant>>);

impl ReplyMemory {
    pub fn shrink(&self, bytes: usize) {
        self.0.lock().shrink(bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_share_the_pool_and_give_back_what_they_took() {
        let pool = Arc::new(Pool {
            used: AtomicUsize::new(0),
            max: 4 * STEP_BYTES,
        });
        let (first, second) = (Grant::new(&pool), Grant::new(&pool));
        first.cover(3 * STEP_BYTES).unwrap();
        assert!(second.cover(2 * STEP_BYTES).is_err());
        second.cover(STEP_BYTES).unwrap();
        first.shrink(2 * STEP_BYTES);
        second.cover(2 * STEP_BYTES).unwrap();
        drop(first);
        second.cover(4 * STEP_BYTES).unwrap();
    }
}
