//! Reads a parent and its branches as pages for their children, in rounds. The first round has all
//! records, and each later one those that were written since the round before it began.

use std::collections::VecDeque;
use std::sync::Arc;

use super::route::Routes;
use crate::keys::{self, KeyRange};
use crate::limits::SPLIT_PAGE_BYTES;
use crate::partition::Partition;
use crate::partition::changes::ChangedKeys;
use crate::partition::records::read;
use crate::split::CopiedRecord;
use crate::storage::{Family, StorageError};
use crate::types::SlotRange;

/// Why a copy has to start again.
#[derive(Clone, Debug, thiserror::Error)]
pub enum SourceError {
    #[error(transparent)]
    Storage(#[from] StorageError),
    #[error("the partition has changed more than the copy can follow")]
    Overrun,
    #[error("the replica that was being copied has been replaced")]
    Replaced,
}

/// Some records of one member of the family.
#[non_exhaustive]
pub struct SplitPage {
    pub member: usize,
    /// For each child, in slot order.
    pub records: Vec<Vec<CopiedRecord>>,
}

enum Work {
    Scan(Family, KeyRange),
    Keys(std::collections::btree_set::IntoIter<(Family, Vec<u8>)>),
}

/// The copy of a family: a partition, and those of its space's branches that have the same slots.
pub struct SplitSource {
    members: Vec<(Arc<Partition>, Arc<ChangedKeys>)>,
    routes: Routes,
    work: VecDeque<(usize, Work)>,
}

impl SplitSource {
    /// Begins the first round. The branches are in the store of `root`.
    #[must_use]
    pub fn new(
        root: Arc<Partition>,
        branches: Vec<Arc<Partition>>,
        children: Vec<SlotRange>,
    ) -> Self {
        let store = Arc::clone(&root.store);
        let track = |member: Arc<Partition>| {
            // No command is between noting its keys and writing them.
            let published = member.published.read();
            let changed = member.change_tracker.follow_keys();
            drop(published);
            (member, changed)
        };
        let members = Vec::from_iter([root].into_iter().chain(branches).map(track));
        let ids = Vec::from_iter(members.iter().map(|(member, _)| member.id));
        let scans = ids.iter().enumerate().flat_map(|(member, id)| {
            let scan = |family| (member, Work::Scan(family, keys::split::all(*id, family)));
            keys::split::FAMILIES.map(scan)
        });
        Self {
            work: scans.collect(),
            routes: Routes::new(store.view(), ids, children),
            members,
        }
    }

    /// Begins the next round once the last one has no more pages, and returns its number of keys.
    ///
    /// # Errors
    /// See [`SourceError`].
    pub fn next_round(&mut self) -> Result<usize, SourceError> {
        let mut count = 0;
        for (index, (member, changed)) in self.members.iter().enumerate() {
            let _published = member.published.read();
            let keys = changed.lock().as_mut().map(std::mem::take);
            let keys = keys.ok_or(SourceError::Overrun)?;
            count += keys.len();
            self.work.push_back((index, Work::Keys(keys.into_iter())));
        }
        self.routes.set_store(self.members[0].0.store.view());
        // After the view was taken, so that it is known not to show a snapshot's records.
        match self.members.iter().any(|(member, _)| member.is_retired()) {
            true => Err(SourceError::Replaced),
            false => Ok(count),
        }
    }

    /// `None` at the end of the round.
    ///
    /// # Errors
    /// See [`SourceError`].
    pub fn next_page(&mut self) -> Result<Option<SplitPage>, SourceError> {
        let Some((member, work)) = self.work.pop_front() else {
            return Ok(None);
        };
        let (id, store) = (self.members[member].0.id, self.routes.store());
        let mut records = vec![Vec::new(); self.routes.children()];
        let mut bytes = 0;
        let mut add = |family, key: &[u8], value: Option<&[u8]>| {
            let mut largest = value.map_or(0, <[u8]>::len);
            // The batch of a command also has keys of its group.
            if let Some(name) = key.strip_prefix(keys::split::prefix(id, family).as_slice()) {
                let mut send = |child: usize, record: CopiedRecord| {
                    // The change log of a load grows on its way.
                    largest = largest.max(record.value.as_ref().map_or(0, Vec::len));
                    records[child].push(record);
                };
                self.routes.route(id, (family, name), value, &mut send)?;
            }
            bytes += key.len() + largest;
            Ok::<_, StorageError>(bytes >= crate::planted::limit(SPLIT_PAGE_BYTES, 512).get())
        };
        let mut rest = None;
        match work {
            Work::Scan(family, range) => {
                for record in read::range(&*store, family, &range) {
                    let (key, value) = record?;
                    if add(family, &key, Some(&value))? {
                        rest = Some(Work::Scan(family, range.after(&key)));
                        break;
                    }
                }
            }
            Work::Keys(mut keys) => {
                while let Some((family, key)) = keys.next() {
                    if add(family, &key, store.get(family, &key)?.as_deref())? {
                        rest = Some(Work::Keys(keys));
                        break;
                    }
                }
            }
        }
        if let Some(rest) = rest {
            self.work.push_front((member, rest));
        }
        Ok(Some(SplitPage { member, records }))
    }
}
