//! Divides a node's memory for statements among keys, and decides who waits for it and who gives way (ADR 0071).
//!
//! What must hold: of two waiters that could be waiting for each other's memory, one gives way.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use engram_api::base::access::Tenant;
use engram_api::base::failure::QueryFailure;
use engram_cluster::memory::MemoryBudget;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// Statements may take this share of what the memory limit leaves for data, within these bounds.
const POOL_SHARE: u64 = 2;
const POOL_BYTES_MIN: usize = 32 << 20;
const POOL_BYTES_MAX: usize = 4 << 30;
/// A key holds little while it has at most this share of the pool. Such keys together may overdraw the pool by twice that.
const LITTLE_SHARE: usize = 16;

pub struct Pool {
    max: usize,
    state: Mutex<State>,
    /// Of the memory in use, or of the waiters.
    changed: Notify,
}

#[derive(Default)]
struct State {
    used: usize,
    held: BTreeMap<Tenant, usize>,
    /// By the address of their account.
    waiters: BTreeMap<usize, Waiter>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Shortage {
    /// The key holds as much as is left for all others.
    Share,
    Pool,
    /// It would not fit into an empty pool.
    Final,
}

/// Of two waiters of one key, the greater gives way.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    /// 0 after a committed batch, 1 if only the client can repeat it, 2 if the node can.
    pub ease_of_repeating: u8,
    pub arrival: u64,
}

#[derive(Clone, Copy)]
struct Waiter {
    tenant: Tenant,
    rank: Rank,
    shortage: Shortage,
}

/// What one statement holds, in all its grants.
pub struct Account {
    pub(super) pool: Arc<Pool>,
    tenant: Tenant,
    /// Changed under the pool's lock.
    used: AtomicUsize,
    peak: AtomicUsize,
}

impl Pool {
    pub fn new(budget: MemoryBudget) -> Self {
        let share = budget.data_bytes().map(|bytes| bytes / POOL_SHARE);
        let share = share.and_then(|bytes| usize::try_from(bytes).ok());
        Self::of(share.map_or(POOL_BYTES_MAX, |it| {
            it.clamp(POOL_BYTES_MIN, POOL_BYTES_MAX)
        }))
    }

    pub(super) fn of(max: usize) -> Self {
        Self {
            max,
            state: Mutex::default(),
            changed: Notify::new(),
        }
    }

    pub fn bytes_max(&self) -> usize {
        self.max
    }

    /// The most that one statement may hold, which leaves room for others.
    pub(crate) fn statement_bytes_max(&self) -> usize {
        (self.max / 2).min(engram_cypher::limits::MEMORY_BYTES_MAX)
    }

    pub fn account(self: &Arc<Self>, tenant: Tenant) -> Arc<Account> {
        Arc::new(Account {
            pool: Arc::clone(self),
            tenant,
            used: AtomicUsize::new(0),
            peak: AtomicUsize::new(0),
        })
    }

    fn failure(&self, shortage: Shortage) -> QueryFailure {
        match shortage {
            Shortage::Share => QueryFailure::MemoryShareFull,
            Shortage::Pool => QueryFailure::MemoryFull { max: self.max },
            Shortage::Final => QueryFailure::ExceedsMemory { max: self.max },
        }
    }
}

impl State {
    fn held_by(&self, tenant: Tenant) -> usize {
        self.held.get(&tenant).copied().unwrap_or(0)
    }

    fn shortage(&self, account: &Account, more: usize) -> Option<Shortage> {
        let (max, own, held) = (
            account.pool.max,
            account.used(),
            self.held_by(account.tenant),
        );
        let (is_key, little) = (matches!(account.tenant, Tenant::Key(_)), max / LITTLE_SHARE);
        if own.saturating_add(more) > max {
            return Some(Shortage::Final);
        }
        if is_key && held + more <= little {
            return (self.used + more > max + 2 * little).then_some(Shortage::Pool);
        }
        // A key's only large statement is limited as if there were no shares.
        let has_others = is_key && held - own > little;
        match max.checked_sub(self.used + more) {
            None => Some(Shortage::Pool),
            Some(left) => (has_others && held + more > left).then_some(Shortage::Share),
        }
    }

    /// Between keys, the one that holds more gives way.
    fn must_give_way(&self, id: usize, own: Waiter) -> bool {
        let order = |id, it: &Waiter| (self.held_by(it.tenant), it.rank, id);
        self.waiters.iter().any(|(other_id, other)| {
            let may_deadlock = other.tenant == own.tenant
                || [other.shortage, own.shortage].contains(&Shortage::Pool);
            may_deadlock && order(*other_id, other) < order(id, &own)
        })
    }
}

impl Account {
    pub fn used(&self) -> usize {
        self.used.load(Ordering::Relaxed)
    }

    pub fn peak(&self) -> usize {
        self.peak.load(Ordering::Relaxed)
    }

    pub(super) fn take(&self, more: usize) -> Result<(), QueryFailure> {
        let mut state = self.pool.state.lock();
        match state.shortage(self, more) {
            Some(shortage) => Err(self.pool.failure(shortage)),
            None => {
                self.add(&mut state, more);
                Ok(())
            }
        }
    }

    pub(super) fn give_back(&self, bytes: usize) {
        if bytes > 0 {
            let mut state = self.pool.state.lock();
            self.subtract(&mut state, bytes);
            if !state.waiters.is_empty() {
                self.pool.changed.notify_waiters();
            }
        }
    }

    pub(super) fn hand_over(&self, bytes: usize, to: &Self) {
        if bytes > 0 {
            let mut state = self.pool.state.lock();
            self.subtract(&mut state, bytes);
            to.add(&mut state, bytes);
        }
    }

    fn add(&self, state: &mut State, bytes: usize) {
        state.used += bytes;
        *state.held.entry(self.tenant).or_default() += bytes;
        let used = self.used.fetch_add(bytes, Ordering::Relaxed) + bytes;
        self.peak.fetch_max(used, Ordering::Relaxed);
    }

    fn subtract(&self, state: &mut State, bytes: usize) {
        state.used -= bytes;
        match state.held_by(self.tenant) - bytes {
            0 => state.held.remove(&self.tenant),
            left => state.held.insert(self.tenant, left),
        };
        self.used.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Returns when it could take so much more. Fails if it has to give way, by freeing all that it holds.
    pub async fn wait_for(&self, more: usize, rank: Rank) -> Result<(), QueryFailure> {
        let (pool, waiting) = (&*self.pool, Waiting(self));
        loop {
            let changed = {
                let mut state = pool.state.lock();
                let Some(shortage) = state.shortage(self, more) else {
                    return Ok(());
                };
                let own = Waiter {
                    tenant: self.tenant,
                    rank,
                    shortage,
                };
                if shortage == Shortage::Final || state.must_give_way(waiting.id(), own) {
                    // At once, or the other waiter might give way as well.
                    state.waiters.remove(&waiting.id());
                    return Err(pool.failure(shortage));
                }
                let before = state.waiters.insert(waiting.id(), own);
                if before.is_none_or(|it| it.shortage != shortage) {
                    pool.changed.notify_waiters();
                }
                pool.changed.notified()
            };
            changed.await;
        }
    }
}

struct Waiting<'a>(&'a Account);

impl Waiting<'_> {
    fn id(&self) -> usize {
        std::ptr::from_ref(self.0).addr()
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.pool.state.lock().waiters.remove(&self.id());
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    fn holding(pool: &Arc<Pool>, tenant: Tenant, bytes: usize) -> Arc<Account> {
        let account = pool.account(tenant);
        account.take(bytes).unwrap();
        account
    }

    fn rank(arrival: u64) -> Rank {
        Rank {
            ease_of_repeating: 2,
            arrival,
        }
    }

    #[test]
    fn each_key_leaves_as_much_as_it_holds() {
        let pool = Arc::new(Pool::of(80));
        let results = |tenant| {
            (0..)
                .take_while(|_| pool.account(tenant).take(2).is_ok())
                .count()
        };
        assert_eq!([1, 2, 3].map(Tenant::Key).map(results), [20, 10, 5]);
        assert_eq!(results(Tenant::Anonymous), 5);
        assert_eq!(results(Tenant::Key(4)), 2);
    }

    #[test]
    fn the_only_statement_of_a_key_may_have_the_whole_pool() {
        let pool = Arc::new(Pool::of(80));
        let only = holding(&pool, Tenant::Key(1), 80);
        assert_eq!(only.take(1), Err(QueryFailure::ExceedsMemory { max: 80 }));
    }

    #[test]
    fn of_two_waiters_of_a_key_the_younger_gives_way() {
        let pool = Arc::new(Pool::of(80));
        let [older, younger] = [20, 20].map(|it| holding(&pool, Tenant::Key(1), it));
        let mut second = pin!(younger.wait_for(1, rank(2)));
        assert_eq!(second.as_mut().now_or_never(), None);
        let mut first = pin!(older.wait_for(1, rank(1)));
        assert_eq!(first.as_mut().now_or_never(), None);
        let refused = Some(Err(QueryFailure::MemoryShareFull));
        assert_eq!(second.now_or_never(), refused);
        younger.give_back(20);
        assert_eq!(first.now_or_never(), Some(Ok(())));
    }

    #[test]
    fn of_two_keys_the_one_that_holds_more_gives_way() {
        let pool = Arc::new(Pool::of(80));
        let large = holding(&pool, Tenant::Key(1), 60);
        let small = holding(&pool, Tenant::Key(2), 20);
        let mut waiting = pin!(small.wait_for(1, rank(2)));
        assert_eq!(waiting.as_mut().now_or_never(), None);
        let refused = Some(Err(QueryFailure::MemoryFull { max: 80 }));
        assert_eq!(large.wait_for(1, rank(1)).now_or_never(), refused);
    }
}
