//! Tables of bulk loads on this node (ADR 0059): written here or fetched from other nodes, kept while
//! the log may ask for them, and removed.
//!
//! A log entry can name tables. What must hold: no replica takes such an entry into its log before it
//! has them on disk ([`Staging::admits`] for a follower and a leader alike), so that a majority has them
//! when the entry is committed and no replica ever lacks one that it has to apply; and a table stays
//! while an entry in this node's log names it ([`note`], [`keeper`]), so that whoever is sent the
//! entry can fetch its tables from the sender.
//!
//! Metrics: `engram_tables`, `engram_tables_wanted`, `engram_table_bytes_received_total`.

mod fetch;
mod keeper;
mod service;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use engram_core::storage::{Batch, Family, Storage, TableName, TableRef};
use engram_core::types::{GroupId, NodeId};
use engram_core::{keys, planted};
use engram_proto::convert::tables_of;
use parking_lot::Mutex;

pub use self::keeper::keep;
pub use self::service::TablesService;
use crate::seams::Seams;
use crate::transport::Peers;

/// How long a table is fetched for somebody who does not ask for it again.
const WANTED_MAX: Duration = Duration::from_secs(30);
/// How long a table is kept that no log names, after it was last of use: a load may be about to name
/// it. Longer than a load waits for a replica that does not answer; short, because each attempt at a load
/// leaves tables of its own on all replicas.
const UNNAMED_KEPT: Duration = Duration::from_secs(180);

/// The tables of this node. Cheap to clone.
#[derive(Clone)]
pub struct Staging {
    inner: Arc<Inner>,
}

struct Inner {
    seams: Seams,
    storage: Arc<dyn Storage>,
    peers: Peers,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    wanted: BTreeMap<TableName, Wanted>,
    /// Whether somebody fetches what is wanted.
    fetches: bool,
    /// Tables of loads that this node works on and of entries that are just being put into the log, and
    /// how many of these hold them.
    pinned: BTreeMap<TableName, usize>,
    /// Until when tables stay that no log names, on the node's monotonic clock.
    kept_until: BTreeMap<TableName, Duration>,
}

/// A table that is to be fetched.
#[derive(Clone, Copy)]
struct Wanted {
    table: TableRef,
    /// Who has it.
    from: NodeId,
    since: Duration,
    received: u64,
}

/// The record of an entry that names a table: its index in the log of the group.
fn claim(group: GroupId, table: &TableName) -> Vec<u8> {
    keys::program(&format!("{CLAIMS}{:016x}/{table}", group.0))
}

const CLAIMS: &str = "table/";

/// Adds to the batch that puts an entry into a log which tables it names.
pub fn note(group: GroupId, index: u64, entry: &[u8], batch: &mut Batch) {
    if group == GroupId::CONTROL {
        return;
    }
    for table in tables_of(entry) {
        let key = claim(group, &table.name);
        batch.put(Family::Metadata, key, keys::encode(&index));
    }
}

/// Deletes what [`note`] has noted for a group: its log goes.
pub fn forget(group: GroupId, batch: &mut Batch) {
    let range = keys::programs(&format!("{CLAIMS}{:016x}/", group.0));
    batch.delete_range(Family::Metadata, range.start, range.end);
}

impl Staging {
    #[must_use]
    pub fn new(seams: Seams, storage: Arc<dyn Storage>, peers: Peers) -> Self {
        let state = Mutex::default();
        Self {
            inner: Arc::new(Inner {
                seams,
                storage,
                peers,
                state,
            }),
        }
    }

    /// Whether this node may take an entry into its log: `None` while it lacks a table that the entry
    /// names. Those are being fetched from `from`, who has the entry, when this returns. What is answered
    /// is to be held until the entry is in the log.
    pub async fn admits(&self, entry: &[u8], from: NodeId) -> Option<Pinned> {
        let tables = tables_of(entry);
        let names = tables.iter().map(|table| table.name).collect();
        if tables.is_empty() || planted!("load-without-tables") {
            return Some(Pinned(None, UNNAMED_KEPT));
        }
        let pinned = self.pin(names);
        (self.stage(tables, from).await == 0).then_some(pinned)
    }

    /// Keeps tables that are here until what is answered is dropped, and as long after that as any that
    /// was of use.
    #[must_use]
    pub fn pin(&self, tables: Vec<TableName>) -> Pinned {
        let mut state = self.inner.state.lock();
        for table in &tables {
            *state.pinned.entry(*table).or_default() += 1;
        }
        Pinned(Some((Arc::clone(&self.inner), tables)), UNNAMED_KEPT)
    }

    /// As [`Self::pin`], for a table that no other node knows of yet. The next sweep after the pin may remove it, so
    /// a load that has filled the disk frees it again.
    #[must_use]
    pub fn pin_draft(&self, table: TableName) -> Pinned {
        let mut pinned = self.pin(vec![table]);
        pinned.1 = Duration::ZERO;
        self.inner.state.lock().kept_until.entry(table).or_default();
        pinned
    }

    /// Has tables fetched from `from` that are not here; how many bytes are missing. To be called again
    /// until there are none: what nobody asks for is not fetched for long.
    pub async fn stage(&self, tables: Vec<TableRef>, from: NodeId) -> u64 {
        let staging = self.clone();
        let missing = move || staging.inner.missing(tables);
        let missing = self.inner.seams.blocking(missing).await;
        if missing.is_empty() || from == self.inner.peers.local() {
            return missing.iter().map(|table| table.bytes).sum();
        }
        let since = self.inner.seams.clock.monotonic();
        let mut state = self.inner.state.lock();
        let mut left = 0;
        for table in missing {
            let wanted = state.wanted.entry(table.name).or_insert(Wanted {
                table,
                from,
                since,
                received: 0,
            });
            (wanted.from, wanted.since) = (from, since);
            // One that has all its bytes is not on disk yet.
            left += (table.bytes - wanted.received.min(table.bytes)).max(1);
        }
        if !std::mem::replace(&mut state.fetches, true) {
            let staging = self.clone();
            let fetching = async move { staging.fetch_wanted().await };
            self.inner.seams.spawn("tables-fetch", fetching);
        }
        left
    }

    /// Where tables are written.
    #[must_use]
    pub fn storage(&self) -> &Arc<dyn Storage> {
        &self.inner.storage
    }
}

/// Keeps tables until it is dropped, and for this long afterwards.
pub struct Pinned(Option<(Arc<Inner>, Vec<TableName>)>, Duration);

impl Drop for Pinned {
    fn drop(&mut self) {
        let Some((inner, tables)) = &self.0 else {
            return;
        };
        let until = inner.seams.clock.monotonic() + self.1;
        let mut state = inner.state.lock();
        for table in tables {
            let kept = state.kept_until.entry(*table).or_default();
            *kept = until.max(*kept);
            if let Some(entries) = state.pinned.get_mut(table) {
                *entries -= 1;
                if *entries == 0 {
                    state.pinned.remove(table);
                }
            }
        }
    }
}

impl Inner {
    /// Blocks. Those that are not here; the others are of use now.
    fn missing(&self, mut tables: Vec<TableRef>) -> Vec<TableRef> {
        tables.retain(|table| !self.has(&table.name));
        tables
    }

    /// Blocks. Whether a table is here, which is of use now if it is.
    fn has(&self, table: &TableName) -> bool {
        let until = self.seams.clock.monotonic() + UNNAMED_KEPT;
        // Under the lock, so that it is not removed between the look and the note.
        let mut state = self.state.lock();
        let is_here = self.storage.tables().has(table);
        if is_here {
            state.kept_until.insert(*table, until);
        }
        is_here
    }
}
