//! Takes the commit of a statement into the columns while its records are still decoded. More statements are likely
//! to follow, and the next one would have to read them all again.

use std::sync::Arc;

use super::ColumnIndex;
use super::catch_up::FETCHED_EDGES;
use super::row::Row;
use super::version::Version;
use crate::edges::{EdgeRecord, Properties};
use crate::partition::records::{MemoryRecord, StateRecord};
use crate::types::{EdgeKey, MemoryHash};

/// A version takes at most so many records in place, because no snapshot can be taken meanwhile.
const IN_PLACE_RECORDS_MAX: usize = 4 << 10;
/// So many records without a reader are a load, after which a new base costs less than following it.
const FOLLOWED_UNREAD_RECORDS: usize = 16 << 10;

/// Each subject that a command has changed, with its records as the command has left them.
pub struct NewRecords<'a> {
    pub memories: Vec<(MemoryHash, Option<&'a MemoryRecord>)>,
    pub edges: Vec<(&'a EdgeKey, Option<&'a EdgeRecord>, Option<&'a Properties>)>,
}

impl ColumnIndex {
    /// The subjects must be the last that were noted. Waits for no reader: whatever it leaves out, the next reader catches up on.
    pub fn follow(&self, records: NewRecords<'_>, state: &StateRecord) {
        let (Some(log), Some(_advancing)) = (&self.log, self.shared.advancing.try_lock()) else {
            return;
        };
        let count = records.memories.len() + records.edges.len();
        let is_next = |it: &Arc<Version>| {
            count > 0 && it.progress.position + count == log.end() && !it.progress.has_overlay()
        };
        let advance = |version: &mut Version| {
            version.take_in(records, state);
            version.progress.position = log.end();
        };
        let mut shared = self.shared.state.lock();
        if shared.followed_unread > FOLLOWED_UNREAD_RECORDS {
            return;
        }
        shared.followed_unread += count;
        let Some(latest) = shared.latest.as_mut().filter(|it| is_next(it)) else {
            return;
        };
        // Without readers nothing is copied.
        if let Some(version) = Arc::get_mut(latest).filter(|_| count <= IN_PLACE_RECORDS_MAX) {
            return advance(version);
        }
        let mut version = Version::clone(latest);
        drop(shared);
        advance(&mut version);
        self.offer(&Arc::new(version));
    }
}

impl Version {
    /// Removed edges come first, so that the removal of a hub need not visit them.
    fn take_in(&mut self, mut records: NewRecords<'_>, state: &StateRecord) {
        let (mut live, mut removed) = (Vec::new(), Vec::new());
        for (key, edge, properties) in records.edges {
            let value = edge.map(|it| (&it.to, it.state.value()));
            match value.filter(|it| it.1.is_live()) {
                Some(value) => live.push((key, value, properties)),
                None => removed.push(key),
            }
        }
        self.remove_edges(&removed);
        for (hash, record) in &mut records.memories {
            // A reader corrects this where its time says otherwise.
            record.take_if(|_| self.progress.has_expired(*hash));
        }
        self.set_memories(&records.memories);
        let mut row = Row::default();
        for edges in live.chunks(FETCHED_EDGES) {
            self.fetch_ends(edges.iter().map(|it| it.0));
            for &(key, (target, ref value), properties) in edges {
                let mut properties = properties.into_iter().flat_map(|it| it.iter());
                self.set_edge(key, (target, value), &mut properties, (state, &mut row));
            }
        }
    }
}
