//! The memory of all statements and open transactions of one node.

mod pool;
mod waits;

use std::cell::Cell;
use std::sync::Arc;

use engram_api::base::access::Tenant;
use engram_api::base::failure::QueryFailure;
use engram_cypher::{Error, ErrorKind};
use parking_lot::Mutex;

pub use self::pool::{Account, Pool};
pub use self::waits::Reruns;
use super::QueryRoom;
use super::link::{Link, WeakLink};

/// A statement takes memory from the pool in such steps, and the first is free.
const STEP_BYTES: usize = 1 << 20;

/// Memory that returns to the pool when this is dropped.
pub struct Grant {
    account: Arc<Account>,
    bytes: Cell<usize>,
}

impl Grant {
    pub fn new(account: &Arc<Account>) -> Self {
        Self {
            account: Arc::clone(account),
            bytes: Cell::new(0),
        }
    }

    /// For the next statement of its transaction.
    pub fn move_to(&mut self, account: &Arc<Account>) {
        self.account.hand_over(self.bytes.get(), account);
        self.account = Arc::clone(account);
    }

    /// The most that a statement keeps of what it can read again.
    #[inline]
    pub fn cache_bytes_max(&self) -> usize {
        self.account.pool.bytes_max() / 4
    }

    /// What it lacks to cover so many bytes.
    #[inline]
    fn lack(&self, bytes: usize) -> usize {
        (bytes / STEP_BYTES * STEP_BYTES).saturating_sub(self.bytes.get())
    }

    /// Grows to cover so many bytes, without waiting.
    #[inline]
    pub fn cover(&self, bytes: usize) -> Result<(), QueryFailure> {
        let more = self.lack(bytes);
        if more > 0 {
            self.account.take(more)?;
            self.bytes.set(self.bytes.get() + more);
        }
        Ok(())
    }

    /// Gives back what it does not need to cover so many bytes.
    pub fn shrink(&self, bytes: usize) {
        let kept = self.bytes.get().min(bytes / STEP_BYTES * STEP_BYTES);
        self.account.give_back(self.bytes.replace(kept) - kept);
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        self.account.give_back(self.bytes.get());
    }
}

/// What a door holds of the pool for a message or a result.
pub struct Memory {
    grant: Grant,
    /// The statement whose thread may wait for more.
    link: Option<WeakLink>,
}

impl Memory {
    pub fn new(services: &QueryRoom, tenant: Tenant) -> Self {
        Self {
            grant: Grant::new(&services.queries.memory.account(tenant)),
            link: None,
        }
    }

    /// Only the statement's own thread may make it grow.
    pub(super) fn for_result(link: &Link) -> Self {
        Self {
            grant: Grant::new(&link.call.account),
            link: Some(link.downgrade()),
        }
    }

    /// Grows to cover so many bytes.
    pub fn cover(&self, bytes: usize) -> Result<(), Error> {
        let Err(full) = self.grant.cover(bytes) else {
            return Ok(());
        };
        if let Some(link) = self.link.as_ref().and_then(WeakLink::upgrade) {
            return link.cover(&self.grant, bytes);
        }
        let message = format!("{full}; try again when fewer statements run");
        Err(Error::new(ErrorKind::Limit, "MemoryLimit", message))
    }

    /// The same without a free first step, for what one client can have many of.
    pub(crate) fn cover_all(&self, bytes: usize) -> Result<(), Error> {
        self.cover(bytes.next_multiple_of(STEP_BYTES))
    }

    /// Fails if one statement may not have a reply of so many bytes, however free the pool is.
    pub(crate) fn check_reply(&self, bytes: usize) -> Result<(), Error> {
        let max = self.grant.account.pool.statement_bytes_max();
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
    pub(crate) fn for_reply(self) -> Option<ReplyMemory> {
        (self.grant.bytes.get() > 0).then(|| ReplyMemory(Arc::new(Mutex::new(self.grant))))
    }
}

/// What a reply holds of the pool. It travels as an extension of the response, and returns with its last clone.
#[derive(Clone)]
pub struct ReplyMemory(Arc<Mutex<Grant>>);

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
        let pool = Arc::new(Pool::of(4 * STEP_BYTES));
        let grant = || Grant::new(&pool.account(Tenant::Anonymous));
        let (first, second) = (grant(), grant());
        first.cover(3 * STEP_BYTES).unwrap();
        assert!(second.cover(2 * STEP_BYTES).is_err());
        second.cover(STEP_BYTES).unwrap();
        first.shrink(2 * STEP_BYTES);
        second.cover(2 * STEP_BYTES).unwrap();
        drop(first);
        second.cover(4 * STEP_BYTES).unwrap();
    }
}
