//! Reads the records of a command's next operations in one sorted batch, which costs the store less than a lookup each.
//!
//! What must hold: it changes no outcome. A record counts as read only once an operation asks for it.

use super::step::Step;
use crate::by_hash::ByHash;
use crate::checkpoint::scaled;
use crate::command::Op;
use crate::edges::has_state;
use crate::keys;
use crate::partition::records::read;
use crate::planted::Limit;
use crate::storage::{Family, Reader, StorageError};
use crate::types::{EdgeKey, MemoryHash};

/// The operations whose records are read together.
pub const OPS_AHEAD: Limit = scaled(256, 3);
/// Fewer records are left to their operations.
const KEYS_MIN: Limit = scaled(8, 2);

/// Records of one family.
pub struct ReadAhead {
    family: Family,
    /// Ascending.
    keys: Vec<Vec<u8>>,
    /// `None` once it has been taken.
    values: Vec<Option<Option<Vec<u8>>>>,
    /// The position after the last key that was found. Most commands ask in order.
    next: usize,
}

impl ReadAhead {
    pub fn new(family: Family) -> Self {
        Self {
            family,
            keys: Vec::new(),
            values: Vec::new(),
            next: 0,
        }
    }

    /// An error is left to the operation that needs the record.
    fn fill(&mut self, reader: &dyn Reader, mut keys: Vec<Vec<u8>>) {
        keys.sort_unstable();
        keys.dedup();
        if keys.len() >= KEYS_MIN.get()
            && let Ok(values) = reader.get_sorted(self.family, &keys)
        {
            (self.keys, self.values) = (keys, values.into_iter().map(Some).collect());
        }
    }

    pub fn get(
        &mut self,
        reader: &dyn Reader,
        key: &[u8],
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let at = match self.keys.get(self.next) {
            Some(next) if next[..] == *key => Some(self.next),
            _ => self.keys.binary_search_by(|it| it[..].cmp(key)).ok(),
        };
        self.next = at.map_or(self.next, |at| at + 1);
        let known = at.and_then(|at| self.values[at].take());
        known.map_or_else(|| reader.get(self.family, key), Ok)
    }
}

impl Step<'_> {
    /// To be called before the operation at each position.
    pub fn read_ahead(&mut self, ops: &[(u32, Op)], position: usize) {
        if ops.len() < KEYS_MIN.get() || !position.is_multiple_of(OPS_AHEAD.get()) {
            return;
        }
        let (partition, mut memories, mut edges) = (self.partition, Vec::new(), Vec::new());
        let mut forgotten = Vec::new();
        for (_, op) in ops[position..].iter().take(OPS_AHEAD.get()) {
            match op {
                Op::Associate(it) => {
                    edges.push(keys::edge(
                        partition,
                        &EdgeKey::of(&it.from, &it.to, &it.relation),
                    ));
                }
                Op::PutEdge(it) => {
                    let key = EdgeKey::of(&it.from, &it.edge.to, &it.edge.relation);
                    edges.push(keys::edge(partition, &key));
                }
                Op::Forget(it) => forgotten.push(it.id.hash()),
                Op::Update(it) => memories.push(keys::memory(partition, it.id.hash())),
                _ => {
                    let hash = op.memory().map(|it| it.id.hash());
                    let unread = hash.filter(|it| !self.changes.memories.contains_key(it));
                    memories.extend(unread.map(|it| keys::memory(partition, it)));
                }
            }
        }
        memories.extend(forgotten.iter().map(|it| keys::memory(partition, *it)));
        forgotten.retain(|_| !self.skips_out_edges);
        self.out_edges_ahead = self.read_out_edges(forgotten).unwrap_or_default();
        self.memories_ahead.fill(self.reader, memories);
        self.edges_ahead.fill(self.reader, edges);
    }

    fn read_out_edges(
        &self,
        mut sources: Vec<MemoryHash>,
    ) -> Result<ByHash<Vec<EdgeKey>>, StorageError> {
        sources.sort_unstable();
        sources.dedup();
        let ranges = Vec::from_iter(
            sources
                .iter()
                .map(|it| keys::out_edges(self.partition, *it)),
        );
        let mut edges = vec![Vec::new(); sources.len()];
        read::visit::<StorageError>(self.reader, Family::Edges, &ranges, |number, key, value| {
            let key = keys::parse_edge(key).ok_or_else(|| read::bad_key("an edge"))?;
            edges[number].extend(has_state(value).then_some(key));
            Ok(())
        })?;
        Ok(sources.into_iter().zip(edges).collect())
    }

    /// Reads the sources whose ids history needs. On a branch and under sync, a commit cannot always name them.
    pub(crate) fn read_sources_ahead(&mut self, sources: impl Iterator<Item = MemoryHash>) {
        if self.history.settings.fork.is_none() && !self.history.has_sync_role {
            return;
        }
        let changes = &self.changes;
        let unread = sources
            .filter(|it| !changes.sources.contains_key(it) && !changes.memories.contains_key(it));
        let keys = unread.map(|it| keys::memory(self.partition, it)).collect();
        self.memories_ahead.fill(self.reader, keys);
    }

    pub(crate) fn read_edges_ahead<'k>(&mut self, edges: impl Iterator<Item = &'k EdgeKey>) {
        let keys = edges.map(|it| keys::edge(self.partition, it)).collect();
        self.edges_ahead.fill(self.reader, keys);
    }
}
